//! No edit of a site is ignored without a word.

use super::Copies;

#[test]
fn a_second_line_of_flags_is_refused_if_it_drops_a_flag() {
    let copies = Copies::new();

    copies.write("ann/tocsin-node", "ARGS=--notify.style=readable\nARGS=--log.silences\n");
    assert!(copies.site("ann", 1).contains("ann/tocsin-node:1: a later ARGS line replaces"));

    copies.write("ann/tocsin-node", "ARGS=--log.level=info\nARGS=--log.level=warn\n");
    assert!(copies.site("ann", 0).contains("warning: ann/tocsin-node:1: a later ARGS line"));
}

#[test]
fn a_path_prefix_is_refused_unless_the_balancers_check_it() {
    let copies = Copies::new();
    let with = |flags: &str, code| {
        copies.write("ann/tocsin-node", &format!("ARGS=\"{flags}\"\n"));
        copies.site("ann", code)
    };
    let url = "--web.external-url=https://example.org/alerts";

    assert!(with(url, 1).contains("add --web.route-prefix=/,"));
    assert!(with("--web.route-prefix /alerts", 1).contains("moves the nodes to /alerts"));
    assert!(!with(&format!("{url} --web.route-prefix=/"), 0).contains("warning"));

    let check = "    health_check: {path: /alerts/-/healthy}\n    servers:";
    copies.write("ann/lb.yml", &copies.read("ann/lb.yml").replace("    servers:", check));
    assert!(with(url, 0).contains("warning"));
}

#[test]
fn files_that_the_site_would_replace_are_named() {
    let copies = Copies::new();
    let names = ["node/web.yml", "node/access.yml", "node/ca.crt", "lb/lb.yml"];
    names.iter().for_each(|name| copies.write(&format!("ann/{name}"), "# Mine.\n"));

    let said = copies.site("ann", 0);

    assert!(names.iter().all(|name| said.contains(&format!("ann/{name} is not used"))), "{said}");
}

#[test]
fn broken_yaml_is_named_with_its_line() {
    for name in ["ann/node/alertmanager.yml", "ann/web.yml"] {
        let copies = Copies::new();
        copies.write(name, "a:\n\tb: c\n");

        let said = copies.site("ann --remove-user admin", 1);
        assert!(said.contains(&format!("{name}:2")), "{said}");
    }
}

/// Nodes compare their access files, so this makes doctor report an outdated password.
#[test]
fn a_new_password_changes_the_access_file_and_a_comment_does_not() {
    let copies = Copies::new();
    let access = || copies.read("ann/hosts/n1/access.yml");
    let first = access();

    copies.write("ann/web.yml", &(copies.read("ann/web.yml") + "# Mine.\n"));
    copies.site("ann", 0);
    assert_eq!(access(), first);

    copies.site("ann --set-password admin", 0);
    assert_ne!(access(), first);
}
