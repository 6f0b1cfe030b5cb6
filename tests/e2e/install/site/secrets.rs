//! Copies of a site that lack secrets, or have outdated ones.

use std::fs;

use super::Copies;

#[test]
fn a_clone_changes_settings_and_people_and_makes_no_secret() {
    let copies = Copies::in_git();
    copies.write("bob/tocsin-node", "ARGS=--log.silences\n");
    copies.write("bob/lb.yml", &(copies.read("bob/lb.yml") + "# Mine.\n"));

    let said = copies.site("bob --add-user carol=viewer", 0);

    assert!(!said.contains("warning") && copies.secrets("bob").is_empty(), "{said}");
    assert!(copies.read("bob/hosts/n1/flags").contains("--log.silences"));
    for name in ["hosts/n1/tokens", "hosts/n2/tocsin.crt", "ca.crt", "browser-ca.crt"] {
        assert_eq!(copies.read(&format!("bob/{name}")), copies.read(&format!("ann/{name}")));
    }
}

#[test]
fn a_job_that_must_issue_a_certificate_fails_without_the_key_of_the_ca() {
    let copies = Copies::in_git();
    let before = copies.files("bob");

    for flags in ["--nodes n3", "--address alerts.example", "--replace-keys"] {
        assert!(copies.site(&format!("bob {flags}"), 1).contains("lacks the CA's present ca.key"));
    }
    assert!(copies.site_after_days(740, "bob", 1).contains("lacks the CA's present ca.key"));
    assert_eq!(copies.files("bob"), before);
}

#[test]
fn certificates_are_renewed_after_a_year_and_a_clone_only_warns() {
    let copies = Copies::in_git();
    copies.site_after_days(350, "ann", 0);
    assert_eq!(copies.git("ann", "status --porcelain"), "");

    let said = copies.site_after_days(380, "bob", 0);
    assert!(
        said.contains("warning: the certificates of n1, n2, lb1 are over a year old"),
        "{said}"
    );
    assert_eq!(copies.git("bob", "status --porcelain"), "");

    // The renewal needs no key but the CA's, and the hosts' keys fit its result.
    copies.write("bob/ca.key", &copies.read("ann/ca.key"));
    assert!(!copies.site_after_days(380, "bob", 0).contains("warning"));
    assert_eq!(copies.git("bob", "diff --name-only").matches("tocsin.crt\n").count(), 3);
    copies.commit("bob");
    copies.pull("ann", "bob");
    copies.site_after_days(380, "ann", 0);
    assert!(!copies.path("ann/hosts/n1/outdated").exists());
}

#[test]
fn replaced_secrets_do_not_return_from_a_colleague() {
    let copies = Copies::in_git();
    copies.copy_secrets("ann", "bob");
    let old = copies.secrets("ann");

    copies.site("ann --replace-keys", 0);
    for (name, secret) in copies.secrets("ann") {
        let is_of_host = name.ends_with("tocsin.key") || name.ends_with("host.token");
        assert_eq!(secret != old[&name], is_of_host, "{name}");
    }

    copies.commit("ann");
    copies.pull("bob", "ann");
    assert!(copies.site("bob", 0).contains("secrets of n1, n2, lb1 are outdated"));
    assert_eq!(copies.read("bob/hosts/lb1/outdated"), "tocsin.key\nhost.token\n");
    assert_eq!(copies.read("bob/hosts/n1/access.yml"), copies.read("ann/hosts/n1/access.yml"));
    assert_eq!(copies.git("bob", "status --porcelain"), "");

    copies.copy_secrets("ann", "bob");
    copies.site("bob", 0);
    assert!(!copies.path("bob/hosts/lb1/outdated").exists());
}

#[test]
fn a_host_that_returns_gets_new_secrets_although_a_pull_has_left_its_old_ones() {
    let copies = Copies::in_git();
    let old = copies.read("ann/hosts/n2/host.token");
    copies.site("bob --remove n2", 0);
    copies.commit("bob");
    copies.pull("ann", "bob");
    assert_eq!(copies.read("ann/hosts/n2/host.token"), old);

    copies.site("ann --nodes n2", 0);

    assert_ne!(copies.read("ann/hosts/n2/host.token"), old);
}

#[test]
fn a_copy_without_the_committed_credentials_makes_none_unless_it_is_told_to() {
    let copies = Copies::new();
    fs::remove_dir_all(copies.path("ann/hosts")).unwrap();
    assert!(copies.site("ann", 1).contains("no host has a certificate"));

    let old_key = copies.read("ann/ca.key");
    for name in ["ann/ca.key", "ann/ca.crt"] {
        fs::remove_file(copies.path(name)).unwrap();
    }
    assert!(copies.site("ann", 1).contains("ann/ca.crt is missing"));
    copies.site("ann --replace-keys", 0);

    for key in [&old_key, "$ANSIBLE_VAULT;1.1;AES256\n3132\n"] {
        copies.write("ann/ca.key", key);
        copies.site("ann", 0);
        assert!(copies.site("ann --nodes n3", 1).contains("lacks the CA's present ca.key"));
    }
}

#[test]
fn the_ca_for_browsers_changes_only_with_the_names() {
    let copies = Copies::new();
    let mut last = copies.read("ann/browser-ca.crt");

    for (flags, is_new) in
        [("--replace-keys", false), ("--address alerts.example", true), ("--remove n2", true)]
    {
        let said = copies.site(&format!("ann {flags}"), 0);
        let present = copies.read("ann/browser-ca.crt");

        assert_eq!(present != last, is_new, "{flags}");
        assert_eq!(said.contains("Browsers need"), flags.starts_with("--address"));
        last = present;
    }
}
