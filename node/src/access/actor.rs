//! The identity behind a request, with its rights and address.

use std::fmt;
use std::net::IpAddr;

use tocsin_core::label::Lookup;
use tocsin_core::rights::{Rights, Role};
use tocsin_core::silence::{InvalidSilence, Silence};

/// The characters of a given name that are kept. Every changed silence stores that name.
const GIVEN_NAME_MAX: usize = 100;

/// An identity. Each kind has its own names, so a proxy user cannot pose as a user of `web.yml`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Principal {
    #[default]
    Anonymous,
    User(String),
    Token(String),
    Proxy(String),
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("anonymous"),
            Self::User(name) => write!(f, "user:{name}"),
            Self::Token(name) => write!(f, "token:{name}"),
            Self::Proxy(name) => write!(f, "proxy:{name}"),
        }
    }
}

/// Whoever asks for something. The default is anonymous and may do nothing.
#[derive(Debug, Clone, Default)]
pub struct Actor {
    pub(crate) identity: Principal,
    pub(crate) rights: Rights,
    /// Listed in `read_only_users`, which has reduced the rights.
    pub(crate) is_read_only: bool,
    /// The other end of the connection; `None` for the node itself.
    pub(crate) address: Option<IpAddr>,
    /// The end of `X-Forwarded-For`, which is not verified.
    pub(crate) forwarded_for: Option<String>,
    /// The header of `--web.creator-header`, which replaces `createdBy` and grants nothing.
    pub(crate) creator: Option<String>,
    /// The name that the visitor's browser remembers, for which nobody vouches.
    pub(crate) given_name: String,
}

impl Actor {
    /// The node itself, whose changes are not audited.
    pub(crate) fn node() -> Self {
        Self { rights: Rights::of(Role::Admin), ..Self::default() }
    }

    /// The authenticated name, without its kind.
    pub(crate) fn name(&self) -> Option<&str> {
        match &self.identity {
            Principal::Anonymous => None,
            Principal::User(name) | Principal::Token(name) | Principal::Proxy(name) => Some(name),
        }
    }

    /// The identity as silences store it; empty without a login.
    pub(crate) fn login(&self) -> String {
        self.name().map_or_default(|_| self.identity.to_string())
    }

    /// The name under which the actor's changes are shown to others; empty if none is known.
    pub(crate) fn shown_name(&self) -> &str {
        self.creator.as_deref().or(self.name()).unwrap_or(&self.given_name)
    }

    /// This actor with the name that a form has given.
    pub(crate) fn calling_itself(&self, name: &str) -> Self {
        Self { given_name: name.trim().chars().take(GIVEN_NAME_MAX).collect(), ..self.clone() }
    }

    /// Whether the actor may silence and acknowledge this alert.
    pub(crate) fn responds_to(&self, alert: &(impl Lookup + ?Sized)) -> bool {
        self.rights.covers_alert(Role::Responder, alert)
    }

    /// # Errors
    /// When the actor may not write this silence.
    pub(crate) fn check(&self, silence: &Silence) -> Result<(), InvalidSilence> {
        if self.rights.covers_silence(silence) { Ok(()) } else { Err(self.out_of_scope()) }
    }

    /// The error for a silence or an acknowledgement of another team.
    pub(crate) fn out_of_scope(&self) -> InvalidSilence {
        InvalidSilence::Forbidden(self.denial(Role::Responder))
    }

    /// What is missing, for an actor who lacks the role or has left its scope.
    pub(crate) fn denial(&self, role: Role) -> String {
        if self.is_read_only && role != Role::Viewer {
            let name = self.name().unwrap_or_default();
            return format!(
                "{name} is one of read_only_users in web.yml, and cannot change anything"
            );
        }

        let identity = &self.identity;
        let name = role.as_str();
        let scopes = Vec::from_iter(self.rights.scopes(role).map(ToString::to_string)).join(" or ");
        match role {
            _ if scopes.is_empty() && matches!(identity, Principal::Anonymous) => format!(
                "{identity} lacks the role {name}; log in, or use sudo on a host of the site"
            ),
            _ if scopes.is_empty() => {
                format!("{identity} lacks the role {name}, which --web.access-file can grant")
            }
            Role::Sender => format!("{identity} has the role {name} only for alerts with {scopes}"),
            _ => format!(
                "{identity} has the role {name} only for alerts and silences that contain {scopes}, with the operator ="
            ),
        }
    }
}
