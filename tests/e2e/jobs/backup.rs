//! `tocsin backup` and `tocsin restore`.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::slice;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use super::{LIMIT, SECRET, assert_no_duplicates, config, post, run, with_alerts};
use crate::harness::node::{Node, QUIET, until_joined};
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, needs, under_load};

fn path(node: &Node, name: &str) -> PathBuf {
    node.directory.path().join(name)
}

/// A command on a host whose only units are those in the node's directory.
fn on(node: &Node, words: &str) -> Command {
    let mut command = tocsin();
    command.current_dir(&node.directory).env("SYSTEMD_UNIT_PATH", path(node, "units"));
    command.args(words.split(' '));
    command
}

fn shell(node: &Node, script: &str) -> String {
    run(Command::new("sh").current_dir(&node.directory).args(["-ec", script]), 0, "")
}

fn start(node: &mut Node) {
    node.start();
    until_joined(slice::from_ref(node));
}

/// A host with the packaged unit and configuration, moved into the node's directory.
fn packaged_host() -> Node {
    let mut node = Node::new(&[
        ("etc/tocsin/alertmanager.yml", include_str!("../../../packaging/etc/alertmanager.yml")),
        ("etc/default/tocsin-node", "ARGS=\"\"\n"),
        ("units/tocsin-node.service.d/user.conf", "[Service]\nUser=daemon\nGroup=daemon\n"),
    ]);
    let root = node.directory.path().display().to_string();
    let unit = include_str!("../../../packaging/systemd/tocsin-node.service");
    let unit = unit.replace("/var/lib/tocsin", &format!("{root}/data"));
    node.write("units/tocsin-node.service", &unit.replace("/etc/", &format!("{root}/etc/")));

    node.command.arg("--config.file=etc/tocsin/alertmanager.yml");
    node
}

#[test]
fn a_running_service_is_backed_up_and_restored_without_flags() {
    let sink = Sink::start();
    let mut old = packaged_host();
    old.write("etc/tocsin/alertmanager.yml", &(config(&sink) + "templates: ['templates/*']\n"));
    old.write("etc/tocsin/templates/ours.tmpl", "{{ define \"ours\" }}{{ end }}");
    old.write("etc/tocsin/web.yml", "{}");
    old.write("etc/tocsin/secret", SECRET);
    old.write(
        "etc/default/tocsin-node",
        "ARGS='--cluster.secret-file secret --web.config.file=web.yml'",
    );
    start(&mut old);
    assert_eq!(old.amtool("silence add a=b --comment=kept --author=me").0, Some(0));

    with_alerts(&sink, &[old.port], || {
        for _ in 0..5 {
            run(&mut on(&old, "backup b.tgz"), 0, "1 silences");
        }
        run(&mut on(&old, "restore b.tgz --force"), 1, "a node is running");
    });
    run(&mut on(&old, "backup etc/tocsin/secret"), 1, "exists and is not a backup");
    run(&mut on(&old, "backup b.tgz"), 0, "Not included:\n  the node's identity");
    let archive = path(&old, "b.tgz");
    assert_eq!(archive.metadata().expect("written").mode() & 0o777, 0o600);
    assert!(!shell(&old, "gzip -dc b.tgz").contains(SECRET));
    old.kill();
    shell(&old, "rm -r etc");

    let mut new = packaged_host();
    run(on(&new, "restore --check").arg(&archive), 0, &format!(" {} alerts", sink.count()));
    assert!(!path(&new, "data").exists());
    run(on(&new, "restore").arg(&archive), 0, "etc/default/tocsin-node");
    assert_eq!(shell(&new, "ls data/tocsin"), "lock\nrestored\nwal-000000000001\n");
    assert_eq!(shell(&new, "ls etc/tocsin"), "alertmanager.yml\ntemplates\nweb.yml\n");
    assert_eq!(shell(&new, "cat etc/default/*"), "ARGS=\"--web.config.file=web.yml\"\n");
    if needs::is_met(needs::root("the check of the restored files' owners")) {
        assert_eq!(shell(&new, "find data ! -user daemon"), "");
        let owners = shell(&new, "stat -c '%U:%G %a' etc/tocsin/templates etc/tocsin/templates/*");
        assert_eq!(owners, "root:daemon 750\nroot:daemon 640\n");
    }

    start(&mut new);
    assert!(new.get("/api/v2/silences").contains("kept"));
    assert_eq!(new.json("/api/v2/alerts").as_array().map(Vec::len), Some(sink.count()));
    assert_no_duplicates(&sink);

    new.kill();
    new.write("etc/tocsin/web.yml", "# edited");
    run(on(&new, "restore").arg(&archive), 1, "web.yml");
    run(on(&new, "restore --force --data-only").arg(&archive), 0, "Copies of the replaced files");
    assert_eq!(shell(&new, "cat etc/tocsin/web.yml"), "# edited");
    run(on(&new, "restore --force").arg(&archive), 0, "Copies of the replaced files");
    assert_eq!(
        shell(&new, "cat etc/tocsin/web.yml; find data -name web.yml -exec cat {} +"),
        "{}# edited"
    );
}

#[test]
fn a_restored_node_keeps_its_logins_and_its_own_certificate() {
    let pem = |name| format!("-----BEGIN CERTIFICATE-----\n{name}=\n-----END CERTIFICATE-----\n");
    let config = "route: {receiver: a}\nreceivers: [{name: a}]\ntemplates: [node.crt]\n";
    let access_flag = "--web.access-file=etc/tocsin/access.yml";
    let mut old = packaged_host();
    old.write("etc/tocsin/alertmanager.yml", config);
    old.write("etc/tocsin/node.crt", &pem("old"));
    old.write("etc/tocsin/access.yml", "grants: [{roles: [viewer], anonymous: true}]");
    old.write("etc/default/tocsin-node", "ARGS=--web.access-file=access.yml --cluster.peer=a:1");
    start(&mut old);
    run(&mut on(&old, "backup b.tgz"), 0, "Wrote");

    let mut new = packaged_host();
    new.write("etc/tocsin/node.crt", &pem("new"));
    run(on(&new, "restore").arg(path(&old, "b.tgz")), 0, "Kept this host's own");
    assert_eq!(shell(&new, "cat etc/tocsin/node.crt"), pem("new"));
    assert_eq!(shell(&new, "cat etc/default/*"), "ARGS=\"--web.access-file=access.yml\"\n");

    new.write("etc/tocsin/node.crt", &pem("new")[..30]);
    run(on(&new, "restore --force").arg(path(&old, "b.tgz")), 0, "Restored");
    assert_eq!(shell(&new, "cat etc/tocsin/node.crt"), pem("old"), "a damaged file is repaired");

    // This command ignores the service's flags, as that of a container does.
    new.start();
    new.wait_line("the restored backup is of a node with logins");
    assert_eq!(new.process().wait_end(LIMIT).code(), Some(1));
    new.command.arg(access_flag);
    start(&mut new);
}

#[test]
fn backups_are_whole_during_compaction() {
    let mut node = Node::new(&[QUIET]);
    start(&mut node);
    assert!(post(node.port, "Kept"));

    let mut backup = on(&node, "backup b.tgz");
    let back_up = move |stop: &AtomicBool| {
        while !stop.load(SeqCst) {
            run(&mut backup, 0, " 1 alerts");
        }
    };
    under_load([back_up], || {
        // Each start adds a segment, and a write after too many segments causes a snapshot.
        eventually("the first segment is compacted", LIMIT, || {
            node.kill();
            start(&mut node);
            assert!(post(node.port, "Kept"));
            (!path(&node, "data/tocsin/wal-000000000001").exists()).then_some(())
        });
    });

    let piped = path(&node, "piped.tgz");
    run(on(&node, "backup -").stdout(File::create(&piped).expect("writable")), 0, " 1 alerts");
    let mut new = Node::new(&[QUIET]);
    start(&mut new);
    new.kill();
    run(on(&new, "restore -").stdin(File::open(&piped).expect("written")), 0, "Restored");
    start(&mut new);
    assert!(new.get("/api/v2/alerts").contains("Kept"));
}

#[test]
fn a_bad_archive_changes_nothing_and_none_writes_elsewhere() {
    let config = format!("{}templates: [../outside.tmpl, linked/a.tmpl]\n", QUIET.1);
    let mut node =
        Node::new(&[("etc/am.yml", &config), ("outside.tmpl", "x"), ("etc/linked/a.tmpl", "x")]);
    node.command.arg("--config.file=etc/am.yml");
    start(&mut node);
    assert!(post(node.port, "Kept"));
    run(&mut on(&node, "backup good --config.file=etc/am.yml"), 0, "outside.tmpl");
    node.kill();

    let restore = |name| {
        on(&node, &format!("restore {name} --config.file=new/am.yml --storage.path=new/data"))
    };
    let refused = |cause| {
        run(&mut restore("bad"), 1, cause);
        assert!(!path(&node, "new").exists());
    };

    let good = fs::read(path(&node, "good")).expect("written");
    for at in [0, good.len() / 2, good.len() - 1] {
        let mut flipped = good.clone();
        flipped[at] ^= 0xff;
        for bad in [&good[..at], &flipped] {
            fs::write(path(&node, "bad"), bad).expect("writable");
            refused("damaged or not a backup");
        }
    }

    for (change, cause) in [
        ("sed -i s/none/else/ $(grep am.yml list)", "checksums do not match"),
        ("sed -i /^data/d list", "checksums do not match"),
        ("sed -i 's/: 1,/: 2,/' *.json", "needs a newer Tocsin"),
        ("touch data/peers; sed -i '1a data/peers' list", "unexpected entry"),
        ("ln -s .. files/link; sed -i '1a files/link' list", "unexpected entry"),
        ("sed -i '1a files/../list' list", "unexpected entry"),
    ] {
        let unpack = "rm -rf x; mkdir x; cd x; tar -xvf ../good >list; sha256sum -c SHA256SUMS";
        shell(&node, &format!("{unpack}; {change}; tar -Pczf ../bad -T list"));
        refused(cause);
    }

    shell(&node, "rm outside.tmpl; mkdir new elsewhere; ln -s ../elsewhere new/linked");
    run(&mut restore("good"), 0, "Not installed");
    assert!(!path(&node, "outside.tmpl").exists() && !path(&node, "elsewhere/a.tmpl").exists());
    assert_eq!(shell(&node, "find new/data -name '*.tmpl' | wc -l"), "2\n");
}
