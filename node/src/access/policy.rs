//! The content of the access file: tokens, the SSO proxy, and grants.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;

use http::HeaderName;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, MatcherLint, Mode, lint, parse_matchers};
use tocsin_core::rights::{Rights, Role};
use tocsin_service::mistake::{Mistakes, nearest};
use tocsin_service::yaml::{Field, Reading, Section};

use super::actor::Principal;
use super::{TokenHash, digest};
use crate::config::own;

/// Stands for all names in `users` and `proxy_users`.
const EVERY_USER: &str = "*";
const SECRET_HEADER: &str = "X-Tocsin-Proxy-Secret";

pub(crate) struct AccessPolicy {
    /// The names of tokens.
    pub(super) tokens: HashMap<TokenHash, String>,
    pub(super) proxy: Option<SsoProxy>,
    grants: Vec<AccessGrant>,
    /// Equal for files that say the same in another order or grouping.
    pub(super) digest: u64,
}

pub(super) struct SsoProxy {
    pub(super) secrets: Vec<TokenHash>,
    pub(super) secret_header: HeaderName,
    pub(super) user_header: HeaderName,
    /// Has no default: a proxy passes on the headers that it does not set itself.
    pub(super) groups_header: Option<HeaderName>,
}

struct AccessGrant {
    roles: Vec<Role>,
    scope: Labels,
    anonymous: bool,
    users: HashSet<String>,
    tokens: HashSet<String>,
    proxy_users: HashSet<String>,
    proxy_groups: HashSet<String>,
}

impl AccessPolicy {
    /// `users`: the names in `web.yml`.
    /// # Errors
    /// All mistakes.
    pub(super) fn load(path: &Path, users: &[String]) -> Result<Reading<Self>, Mistakes> {
        own::document(path)?.read(|root| Self::read(root, users))
    }

    /// The union of all grants that apply.
    pub(super) fn rights(&self, identity: &Principal, groups: &[&str]) -> Rights {
        let grants = self.grants.iter().filter(|grant| grant.applies(identity, groups));
        grants
            .flat_map(|grant| grant.roles.iter().map(|role| (*role, grant.scope.clone())))
            .collect()
    }

    fn read(root: &Section<'_>, users: &[String]) -> Self {
        let entries = root.field("tokens").map_or_default(|field| field.entries());
        let mut tokens = HashMap::new();
        for (name, field) in &entries {
            for hash in hashes(field) {
                if let Some(other) = tokens.insert(hash, (*name).to_owned()) {
                    field.mistake(format!(
                        "{other:?} has the same hash; create a token for each name"
                    ));
                }
            }
        }

        let names = Vec::from_iter(entries.iter().map(|(name, _)| *name));
        let proxy = root.section("proxy");
        let read = |field: &Field<'_>| {
            let section = field.section_or_empty();
            warn_of_unknown_users(&section, users);
            AccessGrant::read(&section, &names, proxy.as_ref())
        };
        let grants = Vec::from_iter(root.list("grants").iter().map(read));
        if grants.is_empty() {
            root.mistake("no grants, so every request would be refused; list at least one");
        }

        let proxy = proxy.as_ref().and_then(SsoProxy::read);
        let facts = tokens
            .iter()
            .map(|(hash, name)| digest::of_words(&["token", name, &hash.to_string()]))
            .chain(proxy.iter().flat_map(SsoProxy::facts))
            .chain(grants.iter().flat_map(AccessGrant::facts));
        let digest = digest::of_set(facts);

        Self { tokens, proxy, grants, digest }
    }
}

impl SsoProxy {
    /// A digest for each secret, with the headers that the secret vouches for.
    fn facts(&self) -> impl Iterator<Item = u64> {
        self.secrets.iter().map(|secret| {
            digest::of_words(&[
                "proxy",
                &secret.to_string(),
                self.secret_header.as_str(),
                self.user_header.as_str(),
                self.groups_header.as_ref().map_or("", HeaderName::as_str),
            ])
        })
    }

    /// `None` only after a mistake was reported.
    fn read(section: &Section<'_>) -> Option<Self> {
        for key in ["secret_hash", "user_header"].into_iter().filter(|key| !section.has(key)) {
            section.mistake(format!("{key:?} is missing"));
        }

        let mut used = HashSet::from([http::header::AUTHORIZATION]);
        let mut header = |key, default: Option<&str>| {
            let field = section.given(key);
            let text = field.as_ref().map_or(default.map(str::to_owned), Field::text)?;
            let name = HeaderName::try_from(text).ok().filter(|name| used.insert(name.clone()));
            if name.is_none() {
                field?.mistake("must be the name of a header that is used for nothing else");
            }
            name
        };
        let secret_header = header("secret_header", Some(SECRET_HEADER));
        let user_header = header("user_header", None);
        let groups_header = header("groups_header", None);

        Some(Self {
            secrets: hashes(&section.given("secret_hash")?),
            secret_header: secret_header?,
            user_header: user_header?,
            groups_header,
        })
    }
}

impl AccessGrant {
    /// A grant for `anonymous` applies to everybody, who could also leave the credentials out.
    fn applies(&self, identity: &Principal, groups: &[&str]) -> bool {
        let lists =
            |users: &HashSet<String>, name| users.contains(name) || users.contains(EVERY_USER);
        self.anonymous
            || match identity {
                Principal::Anonymous => false,
                Principal::User(name) => lists(&self.users, name),
                Principal::Token(name) => self.tokens.contains(name),
                Principal::Proxy(name) => {
                    lists(&self.proxy_users, name)
                        || groups.iter().any(|group| self.proxy_groups.contains(*group))
                }
            }
    }

    /// A digest for each pair of a role and its holder.
    fn facts(&self) -> Vec<u64> {
        let lists = [
            ("users", &self.users),
            ("tokens", &self.tokens),
            ("proxy_users", &self.proxy_users),
            ("proxy_groups", &self.proxy_groups),
        ];
        let holders = lists
            .into_iter()
            .flat_map(|(key, names)| names.iter().map(move |name| (key, name.as_str())))
            .chain(self.anonymous.then_some(("anonymous", "")));

        let scope = &self.scope.to_string();
        let facts = holders.flat_map(|(key, name)| {
            self.roles.iter().map(move |role| digest::of_words(&[key, name, role.as_str(), scope]))
        });
        facts.collect()
    }

    fn read(section: &Section<'_>, tokens: &[&str], proxy: Option<&Section<'_>>) -> Self {
        let listed = section.list("roles");
        if listed.is_empty() {
            section.mistake("the grant has no roles; add for example roles: [viewer]");
        }

        let keys = ["users", "tokens", "proxy_users", "proxy_groups"];
        let anonymous = section.bool_or("anonymous", false);
        if !anonymous && !keys.iter().any(|key| section.has(key)) {
            section.mistake(format!(
                "the grant applies to nobody; add {} or anonymous: true",
                keys.join(", ")
            ));
        }

        let roles = Vec::from_iter(listed.iter().filter_map(role));
        let has_groups = proxy.is_some_and(|proxy| proxy.has("groups_header"));
        Self {
            scope: section.field("matchers").map_or_default(|field| scope(&field, &roles)),
            roles,
            anonymous,
            users: names(section, "users", |_| None),
            tokens: names(section, "tokens", |name| {
                (!tokens.contains(&name))
                    .then_some("unknown token; use a name from the `tokens` section")
            }),
            proxy_users: names(section, "proxy_users", |_| {
                proxy.is_none().then_some("requires a `proxy` section")
            }),
            proxy_groups: names(section, "proxy_groups", |name| match name {
                _ if !has_groups => Some("requires groups_header in the `proxy` section"),
                EVERY_USER => Some("for all users of the proxy, write proxy_users: [\"*\"]"),
                _ => name.contains(',').then_some("commas separate groups; list each on its own"),
            }),
        }
    }
}

/// No mistake, because `web.yml` may get the user later. The name is not quoted: it may be a
/// password.
fn warn_of_unknown_users(grant: &Section<'_>, users: &[String]) {
    for field in grant.list("users") {
        let Some(name) = field.text() else { continue };
        if users.is_empty() {
            let hint = "add `basic_auth_users` to the file of --web.config.file";
            field.warn_with_hint("web.yml has no users, so this entry matches nobody", hint);
        } else if name != EVERY_USER && !users.contains(&name) {
            let hint = match nearest(&name, users.iter().map(String::as_str)) {
                Some(user) => format!("did you mean {user:?}?"),
                None => "write one name from `basic_auth_users` in each entry".to_owned(),
            };
            field.warn_with_hint("web.yml has no such user", hint);
        }
    }
}

/// Reads a list of names; `mistake` says what is wrong with one.
fn names(
    section: &Section<'_>,
    key: &'static str,
    mistake: impl Fn(&str) -> Option<&'static str>,
) -> HashSet<String> {
    let read = |field: &Field<'_>| {
        let name = field.text()?;
        let empty = name.is_empty().then_some("the name is empty; remove this entry");
        if let Some(message) = empty.or_else(|| mistake(&name)) {
            field.mistake(message);
        }
        Some(name)
    };
    section.list(key).iter().filter_map(read).collect()
}

fn role(field: &Field<'_>) -> Option<Role> {
    let name = field.text()?;
    let role = Role::ALL.into_iter().find(|role| role.as_str() == name);
    if role.is_none() {
        let all = Role::ALL.map(Role::as_str);
        field.mistake_near(format!("must be one of {}", all.join(", ")), &name, all);
    }
    role
}

/// One hash, or several while a secret is rotated.
fn hashes(field: &Field<'_>) -> Vec<TokenHash> {
    let read = |field: &Field<'_>| {
        let hash = TokenHash::parse(&field.text()?);
        if hash.is_none() {
            let hint = "pipe the secret into: tocsin secret hash-token";
            field.mistake_with_hint("must be sha256: and 64 hexadecimal digits", hint);
        }
        hash
    };

    let items = if field.is_scalar() { vec![field.clone()] } else { field.list() };
    items.iter().filter_map(read).collect()
}

/// Refuses whatever looks like a restriction and would not be one.
fn scope(field: &Field<'_>, roles: &[Role]) -> Labels {
    if roles.contains(&Role::Admin) {
        field.mistake("matchers cannot restrict an admin; grant responder and sender instead");
    } else if roles == [Role::Viewer] {
        field.mistake("matchers cannot restrict viewing; remove them");
    }

    let items = field.list();
    if items.is_empty() {
        field.mistake(
            "no matchers are listed; leave the key out for a grant that covers all alerts",
        );
    }

    let mut scope = BTreeMap::new();
    for item in items {
        let Some(text) = item.text() else { continue };
        match add_matchers(&text, &mut scope) {
            Ok(lints) => {
                let hint = "a grant compares values exactly; write one grant for each value";
                lints.into_iter().for_each(|lint| item.warn_with_hint(lint.message, hint));
            }
            Err(message) => item.mistake(message),
        }
    }
    Labels::new(scope)
}

fn add_matchers(
    text: &str,
    scope: &mut BTreeMap<String, String>,
) -> Result<Vec<MatcherLint>, &'static str> {
    const FORM: &str = "must be an equality matcher with a value, such as team=\"db\"";

    let parsed = parse_matchers(text, Mode::default()).ok();
    let matchers = parsed.filter(|parsed| !parsed.value.is_empty()).ok_or(FORM)?.value;
    for matcher in &matchers {
        let has_wrong_quotes = matcher.value().starts_with(['\'', '‘', '“', '„']);
        if matcher.op() != MatchOp::Equal || matcher.value().is_empty() || has_wrong_quotes {
            return Err(FORM);
        }
        if scope.insert(matcher.name().to_owned(), matcher.value().to_owned()).is_some() {
            return Err("a label is repeated; write one grant for each of its values");
        }
    }
    Ok(lint(&matchers.0, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(text: &str) -> Result<AccessPolicy, Mistakes> {
        let file = tempfile::NamedTempFile::new().unwrap();
        let hash = TokenHash::of("0123456789abcdef").unwrap().to_string();
        std::fs::write(&file, text.replace("HASH", &hash)).unwrap();
        AccessPolicy::load(file.path(), &[]).map(|reading| reading.value)
    }

    #[track_caller]
    fn check_refused(text: &str, expected: &str) {
        let error = load(text).err().expect(text).to_string();
        assert!(error.contains(expected) && !error.contains("PLAIN"), "{text}: {error}");
    }

    #[test]
    fn doubtful_grants_are_refused() {
        for (keys, expected) in [
            ("roles: [veiwer]", "did you mean \"viewer\""),
            ("roles: []", "no roles"),
            ("roles: [admin], matchers: [a=b]", "cannot restrict an admin"),
            ("roles: [viewer], matchers: [a=b]", "cannot restrict viewing"),
            ("roles: [sender], matcher: [a=b]", "unknown key"),
            ("roles: [sender], matchers: null", "no matchers"),
            ("roles: [sender], matchers: ['{}']", "equality matcher"),
            ("roles: [sender], matchers: [a=~b]", "equality matcher"),
            ("roles: [sender], matchers: [a='b']", "equality matcher"),
            ("roles: [sender], matchers: ['a=\"\"']", "equality matcher"),
            ("roles: [sender], matchers: [a=b, a=c]", "label is repeated"),
            ("roles: [sender], tokens: [PLAIN]", "unknown token"),
            ("roles: [sender], proxy_users: [a]", "requires a `proxy` section"),
            ("roles: [sender], proxy_groups: [a]", "requires groups_header"),
        ] {
            check_refused(&format!("grants: [{{users: [ann], {keys}}}]"), expected);
        }
    }

    #[test]
    fn incomplete_files_are_refused_without_showing_secrets() {
        check_refused("", "no grants");
        check_refused("grants: [{roles: [admin]}]", "applies to nobody");
        check_refused("tokens:\n  a: PLAIN", "hash-token");
        check_refused("tokens:\n  a: HASH\n  b: HASH", "same hash");
        check_refused("proxy: {user_header: a}", "\"secret_hash\" is missing");
        check_refused("proxy: {user_header: a, secret_header: A}", "used for nothing else");
    }

    #[test]
    fn names_count_only_for_their_kind_of_identity() {
        let policy = load(
            "grants: [{roles: [admin], users: [ann]}, {roles: [responder], users: ['*']},
              {roles: [viewer], anonymous: true}]",
        )
        .unwrap();
        let roles = |identity| Role::ALL.map(|role| policy.rights(&identity, &["ann"]).has(role));

        assert_eq!(roles(Principal::User("ann".into())), [true; 4]);
        assert_eq!(roles(Principal::User("bob".into())), [false, true, true, false]);
        for other in
            [Principal::Proxy("ann".into()), Principal::Token("ann".into()), Principal::Anonymous]
        {
            assert_eq!(roles(other), [false, true, false, false]);
        }
    }
}
