//! What Git gets of a site, and which copies the hosts accept.

use std::fs;

use serde_json::json;

use super::{Copies, HOSTS};

#[test]
fn a_commit_has_no_secret_even_if_the_site_is_a_folder_of_the_repository() {
    let copies = Copies::new();
    copies.git(".", "init -q");
    copies.git(".", "add -A ann");

    let staged = copies.git(".", "diff --cached");
    let secrets = copies.secrets("ann");

    assert_eq!(secrets.len(), 12, "{:?}", secrets.keys());
    assert!(staged.contains("ann/hosts/n1/token.hash") && !staged.contains("PRIVATE KEY"));
    assert!(secrets.values().all(|secret| !staged.contains(secret.trim())));
}

#[test]
fn a_repository_keeps_its_rules_and_gets_the_missing_lines_once() {
    let copies = Copies::empty();
    copies.git(".", "init -q ann");
    copies.write("ann/.gitignore", "*.swp\nca.key");

    copies.site(&format!("ann {HOSTS}"), 0);
    let rules = copies.read("ann/.gitignore");
    assert!(rules.starts_with("*.swp\nca.key\n") && rules.contains("\nhost.token\n"), "{rules}");
    assert_eq!(rules.matches("ca.key").count(), 1);

    let edited = rules.replace("admin.password\n", "");
    copies.write("ann/.gitignore", &edited);
    copies.site("ann", 0);
    assert_eq!(copies.read("ann/.gitignore"), edited);
}

#[test]
fn tracked_secrets_are_named_and_get_no_successors() {
    let copies = Copies::in_git();
    copies.git("ann", "add -f ca.key hosts/n2/host.token");
    let before = copies.secrets("ann");

    assert!(copies.site("ann", 0).contains("git rm --cached ca.key hosts/n2/host.token\n"));
    for flags in ["--replace-keys", "--remove n2 --nodes n2"] {
        assert!(copies.site(&format!("ann {flags}"), 1).contains("Git tracks secrets"), "{flags}");
    }
    assert_eq!(copies.secrets("ann"), before);
}

#[test]
fn tracked_generated_files_are_named() {
    let copies = Copies::in_git();
    copies.git("ann", "add -f hosts/n2/access.yml");

    assert!(copies.site("ann", 0).contains("git rm --cached hosts/n2/access.yml\n"));
}

#[test]
fn a_change_is_committed_whole_and_unconverted_whatever_the_users_git_does() {
    let copies = Copies::in_git();
    copies.write("ann/.git/info/exclude", "*.d\n");
    copies.write("ann/node/more.tmpl", "");
    assert!(copies.site("ann", 0).contains("Commit with `git add -A`"));
    copies.commit("ann");

    copies.git(".", "clone -q -c core.autocrlf=true ann carol");
    assert!(!copies.site("carol", 0).contains("Commit with"));
    assert_eq!(copies.git("carol", "status --porcelain"), "");
    assert!(copies.knows("carol", &copies.revision("ann")));
}

#[test]
fn a_shallow_clone_names_no_revision() {
    let copies = Copies::in_git();
    copies.change_routes("ann", "2h");
    copies.commit("ann");
    copies.git(".", "clone -q --no-local --depth 1 ann job");

    assert!(copies.site("job", 1).contains("git fetch --unshallow"));
}

#[test]
fn a_run_without_an_edit_changes_no_file() {
    let copies = Copies::in_git();

    // The first run after a commit or a clone records that commit in an ignored file.
    for copy in ["ann", "bob"] {
        copies.site(copy, 0);
        assert_eq!(copies.git(copy, "status --porcelain"), "");

        let before = copies.files(copy);
        copies.site(copy, 0);
        assert_eq!(copies.files(copy), before);
    }
}

#[test]
fn unrelated_changes_merge_and_both_copies_know_the_merge() {
    let copies = Copies::in_git();
    copies.change_routes("ann", "2h");
    copies.site("ann --nodes n3", 0);
    copies.site("bob --add-user carol=viewer", 0);
    let revisions = [copies.revision("ann"), copies.revision("bob")];
    assert!(!copies.knows("ann", &revisions[1]) && !copies.knows("bob", &revisions[0]));

    copies.commit("ann");
    copies.commit("bob");
    copies.pull("bob", "ann");
    copies.site("bob", 0);

    assert!(revisions.iter().all(|revision| copies.knows("bob", revision)));
    assert!(copies.read("bob/hosts/n3/web.yml").contains("carol"));
    assert_eq!(copies.git("bob", "status --porcelain"), "");

    let merge = copies.revision("bob");
    assert!(!copies.knows("ann", &merge));
    copies.pull("ann", "bob");
    copies.change_routes("ann", "3h");
    assert!(copies.knows("ann", &merge));
}

#[test]
fn a_revert_is_newer_than_the_commit_that_it_undoes() {
    let copies = Copies::in_git();
    copies.change_routes("ann", "2h");
    copies.commit("ann");
    copies.pull("bob", "ann");

    copies.git("bob", "revert --no-edit HEAD");
    copies.site("bob", 0);

    assert!(copies.knows("bob", &copies.revision("ann")));
    assert!(!copies.knows("ann", &copies.revision("bob")));
}

#[test]
fn a_revert_is_also_newer_in_a_copy_that_has_never_run_with_the_undone_commit() {
    let copies = Copies::in_git();
    copies.site("bob", 0);
    copies.change_routes("ann", "2h");
    copies.commit("ann");
    copies.pull("bob", "ann");

    copies.git("bob", "revert --no-edit HEAD");
    copies.site("bob", 0);

    assert!(!copies.knows("ann", &copies.revision("bob")));
}

#[test]
fn a_site_that_its_repository_ignores_names_each_change() {
    let copies = Copies::new();
    copies.git(".", "init -q");
    copies.commit(".");
    copies.write(".gitignore", "/ann\n");
    copies.git(".", "rm -qr --cached ann");
    copies.commit(".");

    copies.change_routes("ann", "2h");
    let first = copies.revision("ann");
    copies.change_routes("ann", "3h");

    assert!(copies.revision("ann") != first && copies.knows("ann", &first));
}

#[test]
fn a_clone_never_replaces_ignored_settings_with_the_defaults() {
    for name in ["tocsin-node", "lb.yml", "access.yml", "web.yml"] {
        let copies = Copies::in_git();
        copies.write("bob/.git/info/exclude", &format!("/{name}\n"));
        copies.git("bob", &format!("rm -q {name}"));

        assert!(copies.site("bob", 1).contains(&format!("bob/{name} is missing, and Git ignores")));
    }
}

/// Release 3.0.0 had no `.gitignore`, no `token.hash` and no `revisions.d`.
#[test]
fn a_site_of_the_previous_release_keeps_its_secrets_and_revisions() {
    let copies = Copies::new();
    let hash = copies.read("ann/hosts/lb1/token.hash");
    fs::remove_dir_all(copies.path("ann/revisions.d")).unwrap();
    for name in copies.files("ann").keys() {
        if [".gitignore", "token.hash", "last-run.json"].iter().any(|new| name.ends_with(new)) {
            fs::remove_file(copies.path("ann").join(name)).unwrap();
        }
    }
    copies.write("ann/revisions", "2027-01-05T10:00:00Z\n");
    fs::remove_file(copies.path("ann/hosts/lb1/host.token")).unwrap();
    let secrets = copies.secrets("ann");

    copies.site("ann", 0);

    assert_eq!((copies.secrets("ann"), copies.read("ann/hosts/lb1/token.hash")), (secrets, hash));
    assert!(copies.knows("ann", &json!("2027-01-05T10:00:00Z")));
}
