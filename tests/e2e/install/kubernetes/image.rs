//! The image's files as the root directory of its entry point, with the arguments and files of prometheus-operator 0.93.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::example;
use crate::harness::needs;
use crate::harness::node::{Node, QUIET, until, until_joined};
use crate::harness::sink::Sink;
use crate::harness::tocsin::firing;

/// All but ports and peers. Source: prometheus-operator, `pkg/alertmanager/statefulset.go`.
const OPERATOR_FLAGS: [&str; 11] = [
    "--config.file=/etc/alertmanager/config_out/alertmanager.env.yaml",
    "--storage.path=/alertmanager",
    "--data.retention=120h",
    "--web.route-prefix=/",
    "--web.config.file=/etc/alertmanager/web_config/web-config.yaml",
    "--web.timeout=30",
    "--silences.max-per-silence-bytes=65536",
    "--cluster.label=monitoring/main",
    "--cluster.reconnect-timeout=5m",
    "--cluster.tls-config=/tls.yml",
    "--log.format=json",
];

/// Lays the image out in the pod's directory, with the libraries of its base. Names are looked up in its `/etc/hosts` alone.
fn unpack(pod: &Node) {
    const SCRIPT: &str = r#"
        mkdir -p package/usr/bin package/etc/tocsin package/usr/share/doc/tocsin
        ln "$1" package/usr/bin/tocsin
        "$2/packaging/container/layout" package .
        for library in $(ldd "$1" | grep -o '/[^ ]*'); do install -D "$library" ".$library"; done
        cp /etc/ld.so.cache etc/
        echo 'hosts: files' >etc/nsswitch.conf"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", SCRIPT, "sh", env!("CARGO_BIN_EXE_tocsin"), env!("CARGO_MANIFEST_DIR")]);
    assert!(shell.current_dir(&pod.directory).status().expect("runs").success());
}

fn chroot(root: &Path, program: &str) -> Command {
    // Docker lets root change the root directory, but refuses `unshare`.
    let (tool, flags): (_, &[&str]) = if rustix::process::geteuid().is_root() {
        ("/usr/sbin/chroot", &[])
    } else {
        ("unshare", &["--map-root-user", "--root"])
    };

    let mut command = Command::new(tool);
    command.env_clear().env("PATH", "/usr/bin").args(flags).arg(root).arg(program);
    command
}

fn probe_chroot() -> Result<(), String> {
    let output = chroot(Path::new("/"), "/bin/true").output().expect("runs");
    if output.status.success() {
        return Ok(());
    }

    let error = String::from_utf8_lossy(&output.stderr);
    Err(format!("needs user namespaces, or root with CAP_SYS_CHROOT ({})", error.trim()))
}

fn inside(pod: &Node, program: &str) -> Command {
    chroot(pod.directory.path(), program)
}

fn entry_point() -> &'static str {
    let file = include_str!("../../../../packaging/container/Dockerfile");
    let found = file.lines().find_map(|line| line.strip_circumfix("ENTRYPOINT [\"", "\"]"));
    found.expect("the image has one")
}

/// A file for `--cluster.tls-config` with a new certificate that is its own authority.
fn self_signed() -> String {
    let key = rcgen::KeyPair::generate().expect("a key");
    let mut params = rcgen::CertificateParams::new(["peers".to_owned()]).expect("a name");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let (cert, key) = (params.self_signed(&key).expect("signed").pem(), key.serialize_pem());
    let server = json!({"cert": cert, "key": key, "client_ca": cert});
    let client = json!({"cert": cert, "key": key, "ca": cert, "server_name": "peers"});
    format!("tls_server_config: {server}\ntls_client_config: {client}\n")
}

#[test]
fn operators_pods_find_each_other_by_names_that_appear_later() {
    if !needs::is_met(probe_chroot()) {
        return;
    }

    let (sink, tls) = (Sink::start(), self_signed());
    let config = format!(
        "route: {{receiver: hook, group_wait: 1s}}\nreceivers: [{{name: hook, webhook_configs: [{{url: '{}'}}]}}]\ntemplates: []\n",
        sink.url()
    );
    let files = [
        ("etc/alertmanager/config_out/alertmanager.env.yaml", config.as_str()),
        ("etc/alertmanager/web_config/web-config.yaml", ""),
        ("tls.yml", &tls),
    ];
    let mut pods = [(); 3].map(|()| Node::new(&files));
    let names = [0, 1, 2].map(|at| format!("alertmanager-main-{at}.alertmanager-operated"));
    let peers = [0, 1, 2].map(|at| format!("--cluster.peer={}:{}", names[at], pods[at].gossip));
    for (at, pod) in pods.iter_mut().enumerate() {
        unpack(pod);
        pod.command = inside(pod, entry_point());
        pod.command.args(OPERATOR_FLAGS).args(&peers).args([
            format!("--web.listen-address=127.0.0.1:{}", pod.port),
            format!("--cluster.listen-address=[127.0.0.1]:{}", pod.gossip),
            format!("--cluster.peer-name=alertmanager-main-{at}"),
        ]);
        pod.start();
    }
    until(&pods, "no name is known", |pod| pod.logged("cannot resolve") > 0);
    for pod in &pods {
        assert_eq!(pod.reload().status, 200, "the sidecar reloads right after the start");
        pod.write("etc/hosts", &format!("127.0.0.1 {}\n", names.join(" ")));
    }
    until_joined(&pods);
    assert_eq!(pods[0].post("/api/v2/alerts", &json!([firing("Down")])).status, 200);
    until(&pods, "all have the alert", |pod| pod.get("/api/v2/alerts").contains("Down"));
    pods[0].kill();
    until(&pods, "it is notified", |_| sink.heard().contains("Down"));

    let url = format!("--alertmanager.url=http://127.0.0.1:{}", pods[1].port);
    let said = |command: &mut Command| format!("{:?}", command.output().expect("runs"));
    assert!(said(inside(&pods[1], "amtool").args([&url, "alert"])).contains("Down"));
    assert!(
        said(inside(&pods[1], "alertmanager").arg("--version")).contains("alertmanager, version")
    );
}

#[test]
fn nodes_that_refuse_each_others_certificate_say_so() {
    let mut pods = [(); 2].map(|()| Node::new(&[QUIET, ("tls.yml", &self_signed())]));
    let peer = format!("--cluster.peer=127.0.0.1:{}", pods[0].gossip);
    for pod in &mut pods {
        pod.command.args(["--cluster.tls-config=tls.yml", &peer]);
        pod.start();
    }
    until(&pods, "both sides report it", |pod| {
        let shown = "certificate was refused in a handshake with 127.0.0.1";
        pod.logged("certificate refused") > 0 && pod.get("/status").contains(shown)
    });
}

#[test]
fn flags_of_the_manuals_resources_are_taken() {
    if !needs::is_met(probe_chroot()) {
        return;
    }

    let secret = "0123456789abcdef".repeat(2);
    let pod = Node::new(&[
        QUIET,
        ("etc/tocsin-cluster/secret", &secret),
        ("etc/alertmanager/secrets/tocsin-cluster/secret", &secret),
    ]);
    unpack(&pod);
    pod.write("etc/tocsin/alertmanager.yml", QUIET.1);
    for kind in ["kind: Alertmanager", "kind: StatefulSet"] {
        let text = example("getting-started/kubernetes.md", kind);
        for resource in text.split("\n---\n") {
            tocsin_service::yaml::parse(resource, kind).expect("YAML");
        }
        let flag = |line: &str| {
            let item = line.trim().strip_prefix("- ")?;
            let added = || item.strip_circumfix("{name: ", '}')?.split_once(", value: ");
            let added =
                added().map(|(name, value)| format!("--{name}={}", value.trim_matches('\'')));
            added.or_else(|| item.starts_with("--").then(|| item.to_owned()))
        };
        let flags: Vec<_> = text.lines().filter_map(flag).collect();
        let output = inside(&pod, entry_point()).args(&flags).arg("--config.check").output();
        let output = output.expect("runs");
        assert!(output.status.success() && !flags.is_empty(), "{flags:?}: {output:?}");
    }
}

#[test]
fn the_image_has_the_paths_of_alertmanagers_image() {
    if !needs::is_met(probe_chroot()) {
        return;
    }

    let mut pod = Node::without_flags(&[
        ("etc/alertmanager/alertmanager.yml", QUIET.1),
        ("package/etc/tocsin/alertmanager.yml", QUIET.1),
    ]);
    unpack(&pod);
    assert!(pod.directory.path().join("alertmanager").is_dir());

    let web = pod.web_flag();
    pod.command = inside(&pod, entry_point());
    pod.command.args([&web, "--cluster.listen-address="]);
    pod.command.env("TOCSIN_IN_IMAGE", "1").env("TOCSIN_STORAGE_PATH", "/alertmanager");
    pod.start();

    pod.wait_line("config_file=/etc/alertmanager/alertmanager.yml storage_path=/alertmanager");
    pod.wait_ready();
}
