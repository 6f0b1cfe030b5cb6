//! The users of a site: their hashes in `web.yml`, their grants, and the two password files.

use std::str::FromStr;

use tocsin_core::rights::Role;
use tocsin_service::web;
use tocsin_service::yaml::edit::Editor;

use super::directory::Directory;
use super::hosts::Host;
use super::{Result, access, settings, warn};
use crate::secret;

pub(super) const WEB_FILE: &str = "web.yml";
pub(super) const ACCESS_FILE: &str = "access.yml";
pub(super) const ADMIN_FILE: &str = "admin.password";

const PROMETHEUS_FILE: &str = "prometheus/tocsin.password";
/// The users whose passwords the site keeps.
const PASSWORD_FILES: [(&str, &str); 2] = [("admin", ADMIN_FILE), ("prometheus", PROMETHEUS_FILE)];
pub(super) const USERS: &str = "basic_auth_users";

/// The flags that change a user. A run takes one of them.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(super) struct UserFlags {
    /// Add a person as viewer, responder or admin; the password is read from the terminal or from
    /// standard input
    #[arg(long, value_name = "NAME=ROLE")]
    add_user: Option<NewUser>,
    /// Change a user's password, which is read in the same way
    #[arg(long, value_name = "NAME")]
    set_password: Option<String>,
    /// Remove a user and its grants
    #[arg(long, value_name = "NAME")]
    remove_user: Option<String>,
}

#[derive(Clone, Debug)]
struct NewUser {
    name: String,
    role: Role,
}

pub(super) struct People {
    pub(super) web: Editor,
    pub(super) access: Editor,
    /// Whether the site has the administrator's present password.
    pub(super) has_admin_password: bool,
}

impl UserFlags {
    fn is_given(&self) -> bool {
        self.add_user.is_some() || self.set_password.is_some() || self.remove_user.is_some()
    }

    /// What is left to do after the next apply.
    pub(super) fn next_steps(&self) -> &'static str {
        match (self.set_password.as_deref(), self.remove_user.as_deref()) {
            (Some("prometheus"), _) => "Give Prometheus its new password right after the hosts.\n",
            (_, Some("prometheus")) => "Give Prometheus another login first, or its alerts stop.\n",
            _ => "",
        }
    }
}

impl FromStr for NewUser {
    type Err = String;

    fn from_str(text: &str) -> Result<Self> {
        let (name, role) = text.split_once('=').unwrap_or((text, ""));
        let role = Role::ALL.into_iter().find(|known| known.as_str() == role);
        let role = role.ok_or("write NAME=viewer, NAME=responder or NAME=admin")?;

        if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || "._-@+".contains(it)) {
            return Err("a name has only letters, digits and the characters ._-@+".into());
        }
        Ok(Self { name: name.to_owned(), role })
    }
}

impl People {
    /// Creates the logins of a new site, and makes the change that the flags ask for.
    /// An access file that was copied from a node loses the tokens of the hosts that are `gone`.
    pub(super) fn update(site: &mut Directory, flags: &UserFlags, gone: &[&Host]) -> Result<Self> {
        let access = site.keep(ACCESS_FILE, |_| Ok(settings::ACCESS.to_owned()))?;
        let web = site.keep(WEB_FILE, |site| {
            Ok(settings::web(&first_hash(site, ADMIN_FILE)?, &first_hash(site, PROMETHEUS_FILE)?))
        })?;
        let [web, access] = [web, access].map(|text| Editor { text });
        let mut people = Self { web, access, has_admin_password: false };

        for name in gone.iter().map(|host| format!("{}{}", access::HOST_PREFIX, host.label())) {
            if people.access.names("tokens").contains(&name) {
                let removed = access::remove_token(&mut people.access, &name);
                removed.ok_or_else(|| cannot_edit(site, ACCESS_FILE))?;
                site.put(ACCESS_FILE, &people.access.text);
            }
        }

        if let Some(user) = &flags.add_user {
            people.add(site, user)?;
        }
        if let Some(name) = &flags.set_password {
            people.require(name)?;
            people.set_password(site, name)?;
        }
        if let Some(name) = &flags.remove_user {
            people.remove(site, name)?;
        }
        if flags.is_given() {
            site.put(WEB_FILE, &people.web.text);
            site.put(ACCESS_FILE, &people.access.text);
        }

        people.has_admin_password = people.has_password(site, PASSWORD_FILES[0])?;
        people.has_password(site, PASSWORD_FILES[1])?;
        Ok(people)
    }

    fn add(&mut self, site: &mut Directory, NewUser { name, role }: &NewUser) -> Result<()> {
        if self.has(name) {
            return Err(format!(
                "the site already has the user {name}; use --set-password, or edit {}",
                site.path(ACCESS_FILE).display()
            ));
        }

        let added = self.web.insert(USERS, &format!("\"{name}\""), "''");
        added.ok_or_else(|| cannot_edit(site, WEB_FILE))?;
        self.set_password(site, name)?;

        // An earlier user of this name may have been deleted from `web.yml` alone.
        let grant = format!("{{roles: [{}], users: [\"{name}\"]}}", role.as_str());
        let revoked = access::revoke(&mut self.access, "users", name);
        let granted = revoked.and_then(|()| self.access.push("grants", &grant));
        granted.ok_or_else(|| cannot_edit(site, ACCESS_FILE))
    }

    fn set_password(&mut self, site: &mut Directory, name: &str) -> Result<()> {
        let password = secret::read_password(&format!("New password for {name}"))
            .map_err(|error| format!("standard input: {error}"))?;
        let hash = web::hash(password.reveal()).ok_or("the password must have 1 to 72 bytes")?;

        if let Some(file) = password_file(name) {
            if password.reveal().trim() != password.reveal() {
                return Err("a password file cannot keep blanks around the password".into());
            }
            site.put(file, format!("{}\n", password.reveal()));
        }
        self.web.set(&format!("{USERS}/{name}"), &hash).ok_or_else(|| cannot_edit(site, WEB_FILE))
    }

    fn remove(&mut self, site: &mut Directory, name: &str) -> Result<()> {
        self.require(name)?;
        if self.web.names(USERS).len() == 1 {
            return Err(format!("{name} is the last user; add another user first"));
        }

        if let Some(file) = password_file(name) {
            site.remove(file);
        }
        self.web.remove_key(USERS, name).ok_or_else(|| cannot_edit(site, WEB_FILE))?;
        if let Some(index) = self.web.names("read_only_users").iter().position(|one| one == name) {
            self.web.remove("read_only_users", index).ok_or_else(|| cannot_edit(site, WEB_FILE))?;
        }
        access::revoke(&mut self.access, "users", name)
            .ok_or_else(|| cannot_edit(site, ACCESS_FILE))
    }

    /// Whether the file has the user's password. Warns of a file that has another password, since
    /// nobody can know which of the two is meant.
    fn has_password(&self, site: &Directory, (name, file): (&str, &str)) -> Result<bool> {
        let hash = self.web.get(&format!("{USERS}/{name}"));
        let Some((password, hash)) = site.read(file)?.zip(hash) else { return Ok(false) };

        let fits = |password| web::is_hash_of(password, hash.trim_matches(['"', '\'']));
        let is_right = fits(password.trim()) || fits(password.trim_end_matches('\n'));
        if !is_right {
            warn(&format!(
                "{} is not the password of {name}, and changes no login; if a colleague has \
                 changed the password, delete the file, or else use --set-password {name}",
                site.path(file).display()
            ));
        }
        Ok(is_right)
    }

    fn has(&self, name: &str) -> bool {
        self.web.names(USERS).iter().any(|user| user == name)
    }

    fn require(&self, name: &str) -> Result<()> {
        if self.has(name) {
            return Ok(());
        }
        Err(format!("the site has no user {name}; it has {}", self.web.names(USERS).join(", ")))
    }
}

fn password_file(name: &str) -> Option<&'static str> {
    PASSWORD_FILES.iter().find(|(user, _)| *user == name).map(|(_, file)| *file)
}

/// The hash of the password in a file, which a new site creates.
fn first_hash(site: &mut Directory, file: &str) -> Result<String> {
    let password = site.secret(file)?.ok_or_else(|| {
        let [web, file] = [WEB_FILE, file].map(|name| site.path(name).display().to_string());
        format!("{web} is missing; get it from a colleague, or write a new password into {file}")
    })?;

    web::hash(password.trim())
        .ok_or_else(|| format!("{} must have 1 to 72 bytes", site.path(file).display()))
}

fn cannot_edit(site: &Directory, file: &str) -> String {
    format!("cannot make this change in {}; edit the file", site.path(file).display())
}
