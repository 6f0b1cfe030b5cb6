//! A new configuration under running traffic.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use crate::harness::*;

struct File {
    directory: tempfile::TempDir,
}

impl File {
    fn write(&self, servers: &[(&str, &Fake)], more: &str) -> std::path::PathBuf {
        self.write_with(2, servers, more)
    }

    fn write_with(
        &self,
        threads: usize,
        servers: &[(&str, &Fake)],
        more: &str,
    ) -> std::path::PathBuf {
        let path = self.directory.path().join("lb.yml");
        let line = |(name, fake): &(&str, &Fake)| {
            format!("      - {{name: {name}, address: \"{}\"}}\n", fake.address)
        };
        let servers: String = servers.iter().map(line).collect();
        let socket = self.directory.path().join("s");
        let log = self.directory.path().join("log");
        let text = format!(
            "global: {{threads: {threads}, log: [{{to: {}}}]}}\nadmin_socket: {{path: {}}}\nbackends:\n  \
             - name: b\n    servers:\n{servers}{more}",
            log.display(),
            socket.display()
        );
        std::fs::write(&path, text).unwrap();
        path
    }

    fn say(&self, command: &str) -> String {
        use std::io::{Read, Write};
        let path = self.directory.path().join("s");
        let mut stream =
            eventually("the socket", || std::os::unix::net::UnixStream::connect(&path).ok());
        stream.write_all(format!("{command}\n").as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }
}

#[test]
fn reloads_under_load_fail_no_request_and_keep_what_stays() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fakes = [Fake::new(|_| ok("1")), Fake::new(|_| ok("2")), Fake::new(|_| ok("3"))];
    let two = [("a", &fakes[0]), ("b", &fakes[1])];
    let three = [("a", &fakes[0]), ("b", &fakes[1]), ("c", &fakes[2])];
    let lb = Lb::from_file(&file.write(&two, ""));
    file.say("set server b/b state drain");
    let client = |stop: &AtomicBool| {
        let mut talk = lb.connect();
        while !stop.load(SeqCst) {
            assert_eq!(talk.ask("GET / HTTP/1.1\r\nHost: t\r\n\r\n").status, 200);
            assert_eq!(lb.get("/").status, 200);
        }
    };
    under_load([client; 4], || {
        for round in 0..20 {
            file.write(if round % 2 == 0 { &three } else { &two }, "");
            assert_eq!(file.say("reload"), "Success=1\n\n");
            let before = fakes[0].seen().len();
            eventually("traffic", || (fakes[0].seen().len() > before + 1).then_some(()));
        }
        file.write(&three, "");
        assert_eq!(file.say("reload"), "Success=1\n\n");
        eventually("the new server serves", || (lb.get("/").body == "3").then_some(()));
    });
    assert!(lb.field("b", "status").starts_with("DRAIN"));
    assert!(lb.field("a", "stot").parse::<u32>().unwrap() > 20);
    assert!(fakes[1].seen().is_empty());
}

#[test]
fn a_server_that_stays_is_known_after_a_reload() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fakes = [Fake::new(|_| ok("1")), Fake::new(|_| ok("2")), Fake::new(|_| ok("3"))];
    let [a, b, c] = &fakes;
    b.healthy.store(false, SeqCst);
    let checks = "    health_check: {interval: 100ms}\n";
    let lb = Lb::from_file(&file.write(&[("a", a), ("b", b), ("c", c)], checks));
    eventually("it is down", || (lb.field("b", "status") == "DOWN").then_some(()));
    // No check can find it out anew.
    file.say("disable health b/b");
    let moved = ([127, 0, 0, 2], tocsin_testkit::free_port()).into();
    let _other = Fake::at(moved, |_| ok("other"));
    let said = file.say(&format!("set server b/c addr {} port {}", moved.ip(), moved.port()));
    assert!(said.contains("IP changed from"), "{said}");

    // The first goes, so that the others move up.
    let path = file.write(&[("b", b), ("c", c)], checks);
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert_eq!((lb.field("b", "status"), lb.get("/").body), ("DOWN".into(), "other".into()));

    // They change, but for what was learnt and set.
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("- {name: ", "- {weight: 7, name: ")).unwrap();
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert_eq!((lb.field("b", "status"), lb.field("b", "weight")), ("DOWN".into(), "7".into()));
    assert_eq!((lb.field("b", "chkdown"), lb.get("/").body), ("1".into(), "other".into()));
}

#[test]
fn open_connections_stay_with_their_frontend() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fakes = [Fake::new(|_| ok("open")), Fake::new(|_| ok("secret"))];
    let other = format!("  - {{name: s, servers: ['{}']}}\n", fakes[1].address);
    let front = |name, host, backend| {
        format!("  - {{name: {name}, bind: ['{host}:0'], default_backend: {backend}}}\n")
    };
    let open = front("open", "127.0.0.1", "b");
    let secret = front("secret", "127.0.0.2", "s");
    let write =
        |fronts: &str| file.write(&[("a", &fakes[0])], &format!("{other}frontends:\n{fronts}"));
    let lb = Lb::from_file(&write(&open));
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut talk = lb.connect();
    assert_eq!(talk.ask(get).body, "open");
    write(&(secret.clone() + &open));
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert_eq!(talk.ask(get).body, "open");
    write(&secret);
    assert_eq!(file.say("reload"), "Success=1\n\n");
    let last = talk.ask(get);
    assert_eq!((last.body.as_str(), last.value("connection")), ("open", Some("close")));
}

#[test]
fn a_frontend_that_was_shut_down_serves_again_after_a_reload() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fake = Fake::new(|_| ok("1"));
    let front = "frontends: [{name: f, bind: ['127.0.0.1:0']}]\n";
    let lb = Lb::from_file(&file.write(&[("a", &fake)], front));
    file.say("shutdown frontend f");
    assert_eq!(lb.field("FRONTEND", "status"), "STOP");
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert_eq!(lb.field("FRONTEND", "status"), "OPEN");
}

#[test]
fn addresses_logs_and_the_socket_change_in_the_running_process() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fake = Fake::new(|_| ok("1"));
    let [first, second] = [free_address(), free_address()];
    let front = |binds: &str, more: &str| {
        format!(
            "frontends: [{{name: f, bind: [{binds}]}}]\n{more}stats: {{bind: ['127.0.0.1:0']}}\n"
        )
    };
    let lb = Lb::from_file(&file.write(&[("a", &fake)], &front("'127.0.0.1:0'", "")));
    assert_eq!(lb.get("/").status, 200);
    let mut kept = lb.connect();
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    assert_eq!(kept.ask(get).status, 200);
    let reaches = |address| RawClient::try_to(address).is_ok_and(|mut t| t.ask(get).status == 200);
    file.write(&[("a", &fake)], &front(&format!("'{first}', '{second}'"), ""));
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert!(reaches(first) && reaches(second));
    // Whoever was connected stays so, though the address is gone.
    assert_eq!(kept.ask(get).status, 200);
    eventually("the old address is given up", || (!reaches(lb.address)).then_some(()));
    let text =
        std::fs::read_to_string(file.write(&[("a", &fake)], &front(&format!("'{second}'"), "")));
    let log = file.directory.path().join("log");
    let text = text.unwrap().replace(&log.display().to_string(), &format!("{}2", log.display()));
    let text = text.replace("/s}", "/s2}");
    std::fs::write(file.directory.path().join("lb.yml"), text).unwrap();
    assert_eq!(file.say("reload"), "Success=1\n\n");
    assert!(reaches(second));
    eventually("the first is given up", || (!reaches(first)).then_some(()));
    let moved = file.directory.path().join("s2");
    assert!(say(&moved, "show info").contains("Listeners: 3\n"), "{}", say(&moved, "show info"));
    let old_socket = file.directory.path().join("s");
    eventually("the old socket is removed", || (!old_socket.exists()).then_some(()));
    eventually("the new log is written", || {
        let text = std::fs::read_to_string(format!("{}2", log.display())).unwrap();
        text.contains("GET / HTTP/1.1").then_some(())
    });
}

#[test]
fn a_wrong_file_changes_nothing_and_says_why() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fake = Fake::new(|_| ok("1"));
    let lb = Lb::from_file(&file.write(&[("a", &fake)], ""));
    assert_eq!(lb.get("/").status, 200);
    file.write(&[("a", &fake)], "    balence: x\n");
    let answer = file.say("reload");
    assert!(answer.starts_with("Success=0\n--\n") && answer.contains("unknown key"), "{answer}");
    assert_eq!(lb.get("/").status, 200);
    assert!(lb.page("/api/v1/status").body.contains("\"config_last_reload_successful\":false"));
    file.write(&[("a", &fake)], "frontends: [{name: f, bind: ['203.0.113.1:1']}]\n");
    // The socket would have changed, too.
    let path = file.directory.path().join("lb.yml");
    let text = std::fs::read_to_string(&path).unwrap().replace("/s}", "/s, mode: '0600'}");
    std::fs::write(&path, text).unwrap();
    assert!(file.say("reload").contains("cannot listen on 203.0.113.1:1"));
    assert_eq!(lb.get("/").status, 200);
    file.write_with(3, &[("a", &fake)], "");
    assert!(file.say("reload").contains("a reload cannot change global.threads"));
}

#[test]
fn a_request_with_the_token_reloads_and_names_what_is_wrong() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let fakes = [Fake::new(|_| ok("1")), Fake::new(|_| ok("2"))];
    let lb = Lb::from_file(&file.write(&[("a", &fakes[0])], ""));
    let bearer = format!("Authorization: Bearer {}\r\n", file.say("show admin-token").trim());
    file.write(&[("b", &fakes[1])], "no_such_key: 1\n");
    let refused = lb.tell("POST /-/reload", &bearer, "");
    assert!(refused.status == 422 && refused.body.contains("no_such_key"), "{}", refused.body);
    file.write(&[("b", &fakes[1])], "");
    assert_eq!(lb.tell("POST /-/reload", "", "").status, 401);
    assert_eq!(lb.get("/").body, "1");
    assert_eq!(lb.tell("POST /-/reload", &bearer, "").status, 200);
    eventually("the new server answers", || (lb.get("/").body == "2").then_some(()));
}

#[test]
fn an_added_server_may_use_tls_and_a_reload_names_it_when_it_is_dropped() {
    let file = File { directory: tempfile::tempdir().unwrap() };
    let plain = Fake::new(|_| ok("plain"));
    let hidden = Fake::new(|_| ok("tls"));
    let own = crate::tls::pems("node.example");
    let secure = crate::tls::inner(&hidden, &own, None);
    let lb = Lb::from_file(&file.write(&[("old", &plain)], ""));
    let add = |name: &str, words: &str| {
        file.say(&format!("add server b/{name} {} {words}", secure.address))
    };

    assert!(add("x", "ssl verify nonr").contains("expects 'none' or 'required'"));
    assert!(add("x", "verify none").contains("without 'ssl'"));
    assert!(add("x", "ssl ca-file /nowhere").contains("/nowhere cannot be read"));

    file.say("disable server b/old");
    let verified = format!("ssl sni str(node.example) ca-file {}", own.certificate.display());
    for (name, words) in [("lost", "ssl verify none"), ("kept", &verified)] {
        assert!(add(name, words).contains("New server registered"));
        file.say(&format!("enable server b/{name}"));
        assert_eq!(lb.get("/").body, "tls");
        file.say(&format!("disable server b/{name}"));
    }

    file.write(&[("kept", &plain)], "");
    let said = file.say("reload");
    assert!(said.starts_with("Success=1\n--\nserver b/lost was added at run time"), "{said}");
    assert!(!said.contains("b/kept") && !said.contains("b/old"), "{said}");
    assert!(file.say("show events").contains("b/lost was added at run time"));
    assert_eq!(file.say("reload").trim(), "Success=1");
}

#[test]
fn a_waiting_post_goes_to_the_server_that_a_reload_adds() {
    const PATIENT: &str = "    alerts: {deadline: 1h}\n";

    let file = File { directory: tempfile::tempdir().unwrap() };
    let old = Fake::new(|_| answer(503, "old"));
    let new = Fake::new(|_| ok("new"));
    let lb = Lb::from_file(&file.write(&[("old", &old)], PATIENT));
    let mut client = crate::waiting::begin_post(&lb, "[]");

    file.write(&[("new", &new)], PATIENT);
    file.say("reload");
    assert_eq!(client.reply(false).body, "new");
}
