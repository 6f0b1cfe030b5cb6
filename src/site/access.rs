//! Adds the tokens of a site's hosts to an access file.

use std::path::Path;

use tocsin_service::yaml::{self, edit::Editor};

use super::Result;

/// The access file with the tokens whose names it lacks, each with the role `admin`. All other
/// text stays. Each line of the file `tokens` has a name and a hash.
pub(crate) fn added_to(access: &Path, tokens: &Path) -> Result<String> {
    let read =
        |path: &Path| yaml::read_file(path).map_err(|error| format!("{}: {error}", path.display()));
    let mut editor = Editor { text: read(access)? };

    for (name, hash) in read(tokens)?.lines().filter_map(|line| line.split_once(' ')) {
        if let Some(present) = editor.get(&format!("tokens/{name}")) {
            warn_if_other(name, &present, hash);
        } else {
            add(&mut editor, name, hash).ok_or_else(|| {
                format!(
                    "{}: cannot add `{name}: {hash}` to tokens; edit the file",
                    access.display()
                )
            })?;
        }
    }
    Ok(editor.text)
}

fn warn_if_other(name: &str, present: &str, hash: &str) {
    if !present.contains(hash) {
        crate::say(&format!(
            "      warning: the token {name} stays, and differs from the site's; if that host has \
             the site's token, write {hash} in /etc/tocsin/access.yml\n"
        ));
    }
}

fn add(editor: &mut Editor, name: &str, hash: &str) -> Option<()> {
    if editor.get("tokens").is_some() {
        editor.insert("tokens", name, &format!("{hash:?}"))?;
    } else {
        let newline = editor.newline();
        editor.text += &format!("{newline}tokens:{newline}  {name}: {hash:?}{newline}");
    }

    editor.push("grants", &format!("{{roles: [admin], tokens: [{name}]}}"))
}
