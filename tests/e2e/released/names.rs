//! Every name that a program may rely on still exists. A release's list has the names that the
//! release added, one on each line.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tocsin_service::yaml::{self, Kind};
use tocsin_testkit::Process;

use super::{file_to_record, files};
use crate::harness::node::Node;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http};

const LIST: &str = "names.txt";
const CONFIG: &str =
    "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [url: 'http://127.0.0.1:1/']}]";

type Names = BTreeSet<String>;

#[test]
fn no_name_of_a_release_is_missing() {
    let mut node = Node::new(&[("alertmanager.yml", CONFIG)]);
    node.start();
    node.wait_ready();

    let mut names = Names::new();
    add_command(&mut names, &[]);
    add_installer(&mut names);
    add_api(&mut names, &node.json("/api/v2/openapi.json"));
    add_metrics(&mut names, "node", &node.get("/metrics"));
    add_balancer(&mut names, &node);

    let mut added = names.clone();
    for file in files(LIST) {
        let text = std::fs::read_to_string(&file).expect("readable");
        let released = Names::from_iter(text.lines().map(str::to_owned));

        assert_eq!(&released - &names, Names::new(), "missing from {}", file.display());
        added = &added - &released;
    }

    if let Some(file) = file_to_record(LIST) {
        let text = String::from_iter(added.into_iter().map(|name| name + "\n"));
        std::fs::write(file, text).expect("writable");
    }
}

fn output(command: &mut Command) -> String {
    let output = command.output().expect("it runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// The words of a help text, in which flags keep their dashes.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && !"-.".contains(c)).filter(|word| !word.is_empty())
}

fn add_command(names: &mut Names, path: &[&str]) {
    let help = output(tocsin().args(path).arg("--help"));
    let name = if path.is_empty() { "tocsin".to_owned() } else { path.join(" ") };

    for line in help.lines().filter(|line| line.starts_with(' ')) {
        let flags = words(line).take_while(|word| word.starts_with('-') && word.len() > 1);
        names.extend(flags.map(|flag| format!("flag {name} {flag}")));
    }

    let listed =
        help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
    let commands = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for command in commands.filter(|command| !["", "help"].contains(command)) {
        names.insert(format!("command {name} {command}"));
        add_command(names, &[path, &[command]].concat());
    }
}

fn add_installer(names: &mut Names) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/tocsin-setup");
    let help = output(Command::new("bash").args([script, "--help"])).replace('.', " ");

    let flags =
        words(&help).filter(|word| word.starts_with("--") && word.contains(char::is_lowercase));
    names.extend(flags.map(|flag| format!("flag tocsin-setup {flag}")));
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn add_api(names: &mut Names, document: &Value) {
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods).filter(|(_, value)| value.is_object()) {
            let route = format!("api {} {path}", method.to_uppercase());

            for parameter in items(&operation["parameters"]).chain(items(&methods["parameters"])) {
                let name = parameter["name"].as_str().or(parameter["$ref"].as_str());
                names.insert(format!("{route} ?{}", name.expect("a name")));
            }
            names.insert(route);
        }
    }

    for (name, schema) in entries(&document["components"]["schemas"]) {
        let parts = items(&schema["allOf"]).chain([schema]);
        let fields = parts.flat_map(|part| entries(&part["properties"]));
        names.extend(fields.map(|(field, _)| format!("field {name}.{field}")));
    }
}

fn add_metrics(names: &mut Names, program: &str, metrics: &str) {
    let typed = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    names.extend(typed.map(|metric| format!("metric {program} {metric}")));
}

fn add_balancer(names: &mut Names, node: &Node) {
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("lb.sock");
    let [frontend, stats] = [free_port(), free_port()];
    let flags = [
        format!("--backend=127.0.0.1:{}", node.port),
        format!("--listen-address=127.0.0.1:{frontend}"),
        format!("--stats.listen-address=127.0.0.1:{stats}"),
        format!("--admin.socket={}", socket.display()),
    ];

    let _balancer = Process::start("lb", tocsin().arg("lb").args(&flags));
    let get = |port, path: &str| {
        let response = || http::get(port, path).ok().filter(|response| response.status == 200);
        eventually(path, Duration::from_secs(60), response).body
    };
    get(frontend, "/-/ready");

    // Some metrics appear with the first finished check.
    eventually("a check has passed", Duration::from_secs(60), || {
        get(stats, "/stats;csv").find("L7OK")
    });
    add_metrics(names, "lb", &get(stats, "/metrics"));

    let csv = get(stats, "/stats;csv");
    let header = csv.lines().next().expect("a header").trim_matches(['#', ' ', ',']);
    names.extend(header.split(',').map(|column| format!("csv {column}")));

    let mut help = String::new();
    let mut admin = UnixStream::connect(socket).expect("the admin socket");
    admin.write_all(b"help\n").and_then(|()| admin.read_to_string(&mut help)).expect("a response");
    for line in help.lines().filter(|line| line.starts_with(' ')) {
        let command = line.split(['[', '<', '(', ':']).next().unwrap_or(line);
        names.insert(format!("admin {}", command.trim()));
    }

    let shown = output(tocsin().args(["lb", &flags[0], "--config.show"]));
    add_keys(names, "lb.yml ", yaml::parse(&shown, "").expect("YAML").root().expect("not empty"));
}

fn add_keys(names: &mut Names, prefix: &str, node: &yaml::Node) {
    match node.kind() {
        Kind::Scalar(_) => {}
        Kind::List(items) => items.iter().for_each(|item| add_keys(names, prefix, item)),
        Kind::Map(entries) => {
            for entry in entries.iter() {
                let path = format!("{prefix}{}", entry.key.text());
                add_keys(names, &format!("{path}."), &entry.value);
                names.insert(path);
            }
        }
    }
}
