//! The Compose file and the Helm values have flags that the program accepts.

use tocsin_service::yaml::{self, Kind};

use crate::harness::node::{Node, QUIET};

const COMPOSE: &str = include_str!("../../../packaging/examples/compose.yml");
const VALUES: &str = include_str!("../../../packaging/examples/kube-prometheus-stack-values.yml");

fn parse(source: &str) -> yaml::Node {
    yaml::parse(source, "example").expect("YAML").root().expect("not empty").clone()
}

fn field<'a>(root: &'a yaml::Node, path: &[&str]) -> &'a yaml::Node {
    path.iter().fold(root, |parent, key| {
        let Kind::Map(entries) = parent.kind() else { panic!("{key} is not in a mapping") };
        &entries.iter().find(|entry| entry.key.text() == *key).expect(key).value
    })
}

fn items(value: &yaml::Node) -> &[yaml::Node] {
    let Kind::List(items) = value.kind() else { panic!("not a list: {value:?}") };
    items
}

fn text(value: &yaml::Node) -> &str {
    let Kind::Scalar(scalar) = value.kind() else { panic!("not a scalar: {value:?}") };
    scalar.text()
}

/// Runs `--config.check`, with a local file in place of the secret at `secret_path`.
#[track_caller]
fn check(arguments: &[String], secret_path: &str) {
    let mut node = Node::without_flags(&[QUIET, ("secret", &"0123456789abcdef".repeat(2))]);
    node.command.args(arguments.iter().map(|argument| argument.replace(secret_path, "secret")));

    let output = node.command.arg("--config.check").output().expect("the binary runs");
    assert!(output.status.success(), "{arguments:?}: {output:?}");
}

#[test]
fn commands_of_the_compose_file_pass_the_check() {
    let compose = parse(COMPOSE);

    for service in ["node1", "node2", "node3", "lb"] {
        let command = items(field(&compose, &["services", service, "command"]));
        let arguments = Vec::from_iter(command.iter().map(|word| text(word).to_owned()));
        check(&arguments, "/run/secrets/cluster");
    }
}

#[test]
fn flags_of_the_helm_values_pass_the_check() {
    let values = parse(VALUES);
    let spec = field(&values, &["alertmanager", "alertmanagerSpec"]);
    let secret = text(&items(field(spec, &["secrets"]))[0]);

    let flag =
        |item| format!("--{}={}", text(field(item, &["name"])), text(field(item, &["value"])));
    let flags = Vec::from_iter(items(field(spec, &["additionalArgs"])).iter().map(flag));
    check(&flags, &format!("/etc/alertmanager/secrets/{secret}/secret"));
}

#[test]
fn both_dockerfiles_assemble_the_image_alike() {
    let [source, release] = [
        include_str!("../../../Dockerfile"),
        include_str!("../../../packaging/container/Dockerfile"),
    ]
    .map(|text| text.split_once("COPY --from=tools").expect("the common part").1);

    assert_eq!(source, release);
}
