//! Edits an access file: the tokens of a site's hosts, and the grants of people. All other text
//! stays.

use std::path::Path;

use ring::digest;
use tocsin_node::notify::hex;
use tocsin_service::yaml::{self, edit::Editor};

use super::Result;
use super::people::USERS;

/// Begins the name of a host's token.
pub(super) const HOST_PREFIX: &str = "host-";

/// The name of the entry that stands for the users' passwords.
const PASSWORDS_TOKEN: &str = "site-passwords";

const HOLDERS: [&str; 4] = ["users", "tokens", "proxy_users", "proxy_groups"];

/// As [`with_host_tokens`], for two files.
pub(crate) fn file_with_host_tokens(access: &Path, tokens: &Path) -> Result<String> {
    let read =
        |path: &Path| yaml::read_file(path).map_err(|error| format!("{}: {error}", path.display()));

    with_host_tokens(read(access)?, &read(tokens)?, access)
}

/// The text with the tokens of exactly these hosts, each with the role `admin`. Each line of
/// `tokens` has a name and a hash.
pub(super) fn with_host_tokens(text: String, tokens: &str, path: &Path) -> Result<String> {
    let failed = |name: &str| format!("{}: cannot change the token {name}", path.display());
    let tokens = Vec::from_iter(tokens.lines().filter_map(|line| line.split_once(' ')));
    let mut editor = Editor { text };

    // Additions come first, so that no list is ever empty.
    for (name, hash) in &tokens {
        set_token(&mut editor, name, hash).ok_or_else(|| failed(name))?;
    }

    for name in editor.names("tokens") {
        if is_host_token(&editor, &name) && tokens.iter().all(|(current, _)| *current != name) {
            remove_token(&mut editor, &name).ok_or(failed(&name))?;
        }
    }
    Ok(editor.text)
}

/// The text with a digest of the password hashes in `web`.
///
/// A node that was down during a change of passwords still accepts the old ones. Nodes compare
/// their tokens' hashes, but not their password hashes, which differ by their salt outside a site.
/// The digest is therefore listed as a token's hash. That token has no grant, and does not exist:
/// tokens are hashed with another function than this digest.
pub(super) fn with_passwords_digest(text: String, web: &Editor, path: &Path) -> Result<String> {
    let login = |name: &String| {
        let hash = web.get(&format!("{USERS}/{name}")).unwrap_or_default();
        format!("{name} {}\n", hash.trim_matches(['"', '\'']))
    };
    let logins = String::from_iter(web.names(USERS).iter().map(login));
    let digest = hex(digest::digest(&digest::SHA512_256, logins.as_bytes()).as_ref());

    let mut editor = Editor { text };
    set_hash(&mut editor, PASSWORDS_TOKEN, &format!("sha256:{digest}"))
        .ok_or_else(|| format!("{}: cannot change the token {PASSWORDS_TOKEN}", path.display()))?;
    Ok(editor.text)
}

/// Removes a token with its grants, however these are written.
pub(super) fn remove_token(editor: &mut Editor, name: &str) -> Option<()> {
    editor.remove_key("tokens", name)?;

    revoke(editor, "tokens", name)
}

/// Removes a name from the list `key` of every grant, and the grants that then apply to nobody.
pub(super) fn revoke(editor: &mut Editor, key: &str, name: &str) -> Option<()> {
    for index in (0..editor.names("grants").len()).rev() {
        let path = |key: &str| format!("grants/{index}/{key}");
        while let Some(position) = editor.names(&path(key)).iter().position(|one| one == name) {
            let holders: usize = HOLDERS.iter().map(|key| editor.names(&path(key)).len()).sum();
            if holders == 1 && editor.get(&path("anonymous")).is_none() {
                editor.remove("grants", index)?;
                break;
            }

            editor.remove(&path(key), position)?;
        }
    }
    Some(())
}

/// Sets a host's hash, and gives a new host its grant.
fn set_token(editor: &mut Editor, name: &str, hash: &str) -> Option<()> {
    let is_new = editor.get(&format!("tokens/{name}")).is_none();
    set_hash(editor, name, hash)?;

    if is_new { editor.push("grants", &host_grant(name)) } else { Some(()) }
}

fn set_hash(editor: &mut Editor, name: &str, hash: &str) -> Option<()> {
    let path = format!("tokens/{name}");

    match editor.get(&path) {
        Some(present) if present.contains(hash) => Some(()),
        Some(_) => editor.set(&path, &format!("{hash:?}")),
        None if editor.get("tokens").is_some() => {
            editor.insert("tokens", name, &format!("{hash:?}"))
        }
        None => {
            let newline = editor.newline();
            editor.text += &format!("{newline}tokens:{newline}  {name}: {hash:?}{newline}");
            Some(())
        }
    }
}

/// A user's own token may have the prefix too, but hardly the same grant.
fn is_host_token(editor: &Editor, name: &str) -> bool {
    let mut grants = (0..).map_while(|index| editor.get(&format!("grants/{index}")));

    name.starts_with(HOST_PREFIX) && grants.any(|grant| grant == host_grant(name))
}

fn host_grant(name: &str) -> String {
    format!("{{roles: [admin], tokens: [{name}]}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_tokens_follow_the_site_and_all_other_text_stays() {
        let with = |text: &str, tokens| with_host_tokens(text.into(), tokens, Path::new("a"));
        let own = "tokens:\n  host-checks: c # Mine.\n\
                   grants:\n- roles: [sender]\n  tokens: [host-checks]\n";

        let before = with(own, "host-a 1\nhost-b 2\n").unwrap();
        let after = with(&before, "host-b 3\n").unwrap();

        assert_eq!(after, with(own, "host-b 3\n").unwrap());
        assert_eq!(with(&after, "").unwrap(), own);
    }

    #[test]
    fn a_grant_goes_with_its_last_holder() {
        let text = "grants:\n\
                    - {roles: [admin], users: ['ann']}\n\
                    - {roles: [viewer], users: [ann, ann, bob]}\n\
                    - {roles: [sender], users: [ann], tokens: [ann]}\n";
        let mut editor = Editor { text: text.into() };

        revoke(&mut editor, "users", "ann").unwrap();

        let expected = "grants:\n\
                        - {roles: [viewer], users: [bob]}\n\
                        - {roles: [sender], users: [], tokens: [ann]}\n";
        assert_eq!(editor.text, expected);
    }
}
