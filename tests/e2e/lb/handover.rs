//! The balancer under traffic while its file changes and while a new process takes over; sockets and rights that it is given.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use tempfile::TempDir;

use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http, needs, pause, under_load};
use tocsin_testkit::{Message, Process};

/// A server that answers every request with 200 as long as the test runs.
fn server() -> u16 {
    let listener = tocsin_testkit::listener();
    let port = listener.local_addr().expect("bound").port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || answer_all(stream));
        }
    });
    port
}

fn answer_all(mut stream: TcpStream) {
    let mut bytes = Vec::new();
    while Message::read(&mut stream, &mut bytes).is_some() {
        if stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").is_err() {
            return;
        }
    }
}

/// A balancer, whose process may be replaced by another.
struct Balancer {
    directory: TempDir,
    port: u16,
    stats: u16,
    first: Process,
}

impl Balancer {
    fn config(directory: &TempDir, port: u16, stats: u16, more: &str, servers: &[u16]) -> PathBuf {
        let path = directory.path().join("lb.yml");
        let line = |(n, port): (usize, &u16)| {
            format!("      - {{name: n{n}, address: \"127.0.0.1:{port}\"}}\n")
        };
        let servers: String = servers.iter().enumerate().map(line).collect();
        let text = format!(
            "global: {{threads: 2, log: [{{to: {log}}}]{more}}}\n\
             timeouts: {{http_keep_alive: 2s}}\n\
             admin_socket: {{path: {socket}}}\n\
             frontends: [{{name: f, bind: ['127.0.0.1:{port}']}}]\n\
             stats: {{bind: ['127.0.0.1:{stats}']}}\n\
             backends:\n  - name: b\n    servers:\n{servers}",
            log = directory.path().join("log").display(),
            socket = directory.path().join("s").display(),
        );
        std::fs::write(&path, text).expect("writable");
        path
    }

    fn start(servers: &[u16]) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let (port, stats) = (free_port(), free_port());
        let file = Self::config(&directory, port, stats, "", servers);
        let first = Process::start("balancer", tocsin().args(["lb", "--config.file"]).arg(file));
        let balancer = Self { directory, port, stats, first };
        eventually("it serves", Duration::from_secs(30), || {
            http::get(port, "/").ok().filter(|a| a.status == 200)
        });
        balancer
    }

    fn configure(&self, servers: &[u16]) {
        Self::config(&self.directory, self.port, self.stats, "", servers);
    }

    fn say(&self, command: &str) -> String {
        let path = self.directory.path().join("s");
        let mut stream =
            eventually("the socket", Duration::from_secs(20), || UnixStream::connect(&path).ok());
        stream.write_all(format!("{command}\n").as_bytes()).expect("it listens");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        answer
    }

    /// The process that answers now; none if it ends just then.
    fn try_pid(&self) -> Option<u32> {
        let mut stream = UnixStream::connect(self.directory.path().join("s")).ok()?;
        stream.write_all(b"show info\n").ok()?;
        let info = std::io::read_to_string(stream).ok()?;
        info.lines().find_map(|l| l.strip_prefix("Pid: "))?.parse().ok()
    }

    fn pid(&self) -> u32 {
        eventually("a process answers", Duration::from_secs(20), || self.try_pid())
    }

    /// A cell of the backend's row of this name in the statistics.
    fn cell(&self, row: &str, at: usize) -> String {
        let rows = http::get(self.stats, "/stats;csv").expect("the page").body;
        let row = rows.lines().find(|l| l.starts_with(&format!("b,{row},"))).expect("a row");
        row.split(',').nth(at).expect("a cell").to_owned()
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        // The process that took over is nobody's child any more.
        if let Some(pid) = self.try_pid() {
            let _gone = Command::new("kill").args(["-s", "KILL", &pid.to_string()]).status();
        }
    }
}

#[test]
fn the_admin_token_stays() {
    let servers = [server(), server()];
    let mut balancer = Balancer::start(&servers);
    let token = balancer.say("show admin-token");
    assert_eq!(token.trim().len(), 32, "{token}");

    assert_eq!(balancer.say("upgrade").trim(), "");
    balancer.first.wait_end(Duration::from_secs(60));
    assert_eq!(balancer.say("show admin-token"), token);
}

#[test]
fn after_a_handover_a_kept_connection_posts_to_the_new_server() {
    let [removed, added] = [Sink::start(), Sink::start()];
    let balancer = Balancer::start(&[removed.port]);
    let mut kept = TcpStream::connect(("127.0.0.1", balancer.port)).expect("it accepts");
    let mut post = |body: &str| {
        let head = "POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: 5\r\n\r\n";
        write!(kept, "{head}{body:?}").expect("it reads");
        Message::read(&mut kept, &mut Vec::new()).expect("a response").status()
    };
    assert_eq!(post("old"), 200);

    balancer.configure(&[added.port]);
    assert_eq!(balancer.say("upgrade").trim(), "");

    assert_eq!(post("new"), 200);
    assert!(added.heard().contains("new") && !removed.heard().contains("new"));
}

#[test]
fn the_new_process_keeps_the_state_file() {
    let servers = [server(), server()];
    let mut balancer = Balancer::start(&servers);
    let more =
        format!(", server_state_file: {}", balancer.directory.path().join("state").display());
    let file =
        Balancer::config(&balancer.directory, balancer.port, balancer.stats, &more, &servers);

    balancer.say("set server b/n0 state maint");
    assert_eq!(balancer.say("upgrade").trim(), "");
    balancer.first.wait_end(Duration::from_secs(60));

    let killed = Command::new("kill").args(["-s", "KILL", &balancer.pid().to_string()]).status();
    assert!(killed.expect("kill runs").success());
    eventually("the ports are free", Duration::from_secs(20), || {
        let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
        (is_free(balancer.port) && is_free(balancer.stats)).then_some(())
    });

    balancer.first = Process::start("balancer", tocsin().args(["lb", "--config.file"]).arg(file));
    assert_eq!(balancer.pid(), balancer.first.pid());
    assert_eq!(balancer.cell("n0", 17), "MAINT");
}

/// What they wanted to say may have been said elsewhere since, and been overtaken.
#[test]
fn who_left_while_the_balancer_stood_still_has_posted_nothing() {
    let node = Sink::start();
    let balancer = Balancer::start(&[node.port]);
    balancer.first.freeze();
    let mut stream = TcpStream::connect(("127.0.0.1", balancer.port)).expect("the kernel accepts");
    let post = "POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: 5\r\n\r\n\"old\"";
    stream.write_all(post.as_bytes()).expect("the kernel reads");
    drop(stream);
    // That is what a stall is.
    pause(Duration::from_secs(2));
    balancer.first.signal("CONT");
    let answer = http::post_json(balancer.port, "/api/v2/alerts", "\"new\"").expect("it answers");
    assert_eq!(answer.status, 200);
    let log = balancer.directory.path().join("log");
    eventually("both are over", Duration::from_secs(20), || {
        let lines = std::fs::read_to_string(&log).expect("readable");
        (lines.matches("POST /api").count() == 2).then_some(())
    });
    assert!(node.heard().contains("new") && !node.heard().contains("old"), "{}", node.heard());
}

/// Asks on one connection until the balancer says that it is the last answer; then on the next.
fn client(port: u16, stop: &AtomicBool, asked: &AtomicU64, failed: &AtomicU64, per: usize) {
    while !stop.load(SeqCst) {
        let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) else {
            failed.fetch_add(1, SeqCst);
            continue;
        };
        stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
        let mut bytes = Vec::new();
        for n in 1..=per {
            asked.fetch_add(1, SeqCst);
            let last = if n == per { "Connection: close\r\n" } else { "" };
            let request = format!("GET / HTTP/1.1\r\nHost: t\r\n{last}\r\n");
            let sent = stream.write_all(request.as_bytes());
            let response = sent.ok().and_then(|()| Message::read(&mut stream, &mut bytes));
            let Some(response) = response.filter(|response| response.status() == 200) else {
                failed.fetch_add(1, SeqCst);
                break;
            };
            if response.header("connection") == Some("close") || stop.load(SeqCst) {
                break;
            }
        }
    }
}

#[test]
fn reloads_and_handovers_fail_no_request() {
    let servers = [server(), server(), server()];
    let mut balancer = Balancer::start(&servers);
    let (port, asked, failed) = (balancer.port, &AtomicU64::new(0), &AtomicU64::new(0));
    balancer.say("set server b/n1 state drain");
    balancer.say("set weight b/n0 7");
    let old = balancer.pid();
    let clients =
        [1, 1, 50, 50].map(|per| move |stop: &AtomicBool| client(port, stop, asked, failed, per));
    let served = |balancer: &Balancer| {
        ["BACKEND", "n2"].map(|row| balancer.cell(row, 7).parse::<u64>().expect("stot"))
    };
    let mut by_first = [0; 2];
    under_load(clients, || {
        let more = |n: u64| {
            let wanted = asked.load(SeqCst) + n;
            eventually("traffic", Duration::from_secs(30), || {
                (asked.load(SeqCst) >= wanted).then_some(())
            });
        };
        for round in 0..10 {
            balancer.configure(&servers[..if round % 2 == 0 { 2 } else { 3 }]);
            assert_eq!(balancer.say("reload"), "Success=1\n\n");
            more(20);
        }
        by_first = eventually("the third server serves", Duration::from_secs(30), || {
            Some(served(&balancer)).filter(|[_, third]| *third > 0)
        });
        // Later processes can have its count only from the first.
        balancer.say("set server b/n2 state drain");
        balancer.first.signal("USR2");
        let new = eventually("another process answers", Duration::from_secs(30), || {
            Some(balancer.pid()).filter(|pid| *pid != old)
        });
        more(100);
        let end = balancer.first.wait_end(Duration::from_secs(30));
        assert!(end.success(), "{end}");
        // The one that took over hands over in its turn.
        let upgrade = tocsin()
            .args(["lb", "--upgrade", "--config.file"])
            .arg(balancer.directory.path().join("lb.yml"))
            .status();
        assert!(upgrade.expect("it runs").success());
        assert_ne!(balancer.pid(), new);
        more(100);
    });
    assert_eq!(failed.load(SeqCst), 0, "of {} requests", asked.load(SeqCst));
    assert!(balancer.cell("n1", 17).starts_with("DRAIN"), "{}", balancer.cell("n1", 17));
    assert_eq!(balancer.cell("n0", 18), "7");
    let [all, third] = served(&balancer);
    assert!(all > by_first[0] && third >= by_first[1], "{all} and {third} after {by_first:?}");
}

#[test]
fn a_new_process_that_cannot_serve_changes_nothing() {
    let servers = [server()];
    let balancer = Balancer::start(&servers);
    let pid = balancer.pid();
    let file = balancer.directory.path().join("lb.yml");
    let good = std::fs::read_to_string(&file).expect("readable");
    // The second is found out late, when addresses and socket are bound.
    let mistakes = [
        (good.clone() + "nonsense: 1\n", "nonsense"),
        (good.replace("/log}", "/nowhere/log}"), "/nowhere/log"),
    ];
    for (bad, reason) in mistakes {
        std::fs::write(&file, bad).expect("writable");
        let answer = balancer.say("upgrade");
        assert!(answer.contains("the new process failed to start"), "{answer}");
        assert!(answer.contains(reason), "{answer}");
        assert_eq!(balancer.pid(), pid);
        assert_eq!(http::get(balancer.port, "/").expect("it answers").status, 200);
    }
    std::fs::write(&file, good).expect("writable");
    assert_eq!(balancer.say("upgrade"), "\n");
    eventually("another process answers", Duration::from_secs(30), || {
        Some(balancer.pid()).filter(|now| *now != pid)
    });
}

#[test]
fn in_the_background_it_serves_when_the_command_ends() {
    let directory = TempDir::new().expect("a temporary directory");
    let (port, stats) = (free_port(), free_port());
    let pid_file = directory.path().join("pid");
    let more = format!(", daemon: true, pid_file: {}", pid_file.display());
    let file = Balancer::config(&directory, port, stats, &more, &[server()]);
    let first = Process::start("balancer", tocsin().args(["lb", "--config.file"]).arg(file));
    let mut balancer = Balancer { directory, port, stats, first };
    let end = balancer.first.wait_end(Duration::from_secs(30));
    assert!(end.success(), "{end}");
    assert_eq!(http::get(port, "/").expect("it answers").status, 200);
    let told = std::fs::read_to_string(pid_file).expect("readable");
    assert_eq!(told, format!("{}\n", balancer.pid()));
}

#[test]
fn hangup_during_the_start_reloads_after_it() {
    let directory = TempDir::new().expect("a temporary directory");
    let file = Balancer::config(&directory, free_port(), free_port(), "", &[server()]);
    // The start waits until somebody has written this.
    let pipe = directory.path().join("pipe.yml");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    let mut process = Process::start("balancer", tocsin().args(["lb", "--config.file"]).arg(&pipe));
    let writer = eventually("it reads its configuration", Duration::from_secs(30), || {
        use rustix::fs::{Mode, OFlags, open};
        open(&pipe, OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()
    });
    process.signal("HUP");
    let text = std::fs::read(&file).expect("readable");
    std::fs::rename(file, pipe).expect("a file for the reload");
    std::fs::File::from(writer).write_all(&text).expect("it still reads");
    process.wait_line("it reloads", |line| line.contains("configuration loaded").then_some(()));
}

#[test]
fn a_second_interrupt_ends_the_delay_of_a_stop() {
    let mut balancer = Balancer::start(&[server()]);
    let file = balancer.directory.path().join("lb.yml");
    let text = std::fs::read_to_string(&file).expect("readable");
    std::fs::write(file, text.replace("name: f,", "name: f, shutdown_delay: 1h,"))
        .expect("writable");
    assert_eq!(balancer.say("reload"), "Success=1\n\n");
    balancer.first.signal("INT");
    eventually("it is not ready", Duration::from_secs(30), || {
        http::get(balancer.stats, "/-/ready").ok().filter(|answer| answer.status == 503)
    });
    balancer.first.signal("INT");
    let end = balancer.first.wait_end(Duration::from_secs(30));
    assert!(end.success(), "{end}");
}

#[test]
fn sockets_of_the_service_manager_are_used() {
    let directory = TempDir::new().expect("a temporary directory");
    let listener = tocsin_testkit::listener();
    let port = listener.local_addr().expect("bound").port();
    let servers = [server()];
    // The address of the file is another: the socket has the frontend's name.
    let file = Balancer::config(&directory, free_port(), free_port(), "", &servers);
    let binary = env!("CARGO_BIN_EXE_tocsin");
    let script = format!(
        "exec 3<&0 </dev/null; export LISTEN_FDS=1 LISTEN_FDNAMES=f LISTEN_PID=$$; exec {binary} lb --config.file={}",
        file.display()
    );
    let mut command = Command::new("sh");
    command.args(["-c", &script]).stdin(Stdio::from(OwnedFd::from(listener)));
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().expect("sh runs");
    let answer = eventually("it serves", Duration::from_secs(30), || {
        http::get(port, "/").ok().filter(|a| a.status == 200)
    });
    child.kill().expect("ours");
    child.wait().expect("ends");
    assert_eq!(answer.body, "ok");
}

#[test]
fn rights_are_given_up_where_there_are_any() {
    let directory = TempDir::new().expect("a temporary directory");
    let port = free_port();
    let user = ", user: nobody";
    let file = Balancer::config(&directory, port, free_port(), user, &[server()]);
    let process = Process::start("balancer", tocsin().args(["lb", "--config.file"]).arg(file));
    eventually("it serves", Duration::from_secs(30), || {
        http::get(port, "/").ok().filter(|a| a.status == 200)
    });
    let tasks = std::fs::read_dir(format!("/proc/{}/task", process.pid())).expect("it lives");
    let root = needs::is_met(needs::root("the check of the switch to another user"));
    for task in tasks.flatten() {
        let status = std::fs::read_to_string(task.path().join("status")).expect("readable");
        let ids = status.lines().find(|l| l.starts_with("Uid:")).expect("a line").to_owned();
        let is_nobody = ids.split_whitespace().skip(1).all(|id| id == "65534");
        assert_eq!(is_nobody, root, "{ids}");
        assert_eq!(status.contains("NoNewPrivs:\t1"), root);
    }
}

#[test]
fn an_upgrade_names_the_added_servers_that_it_drops() {
    let node = Sink::start();
    let balancer = Balancer::start(&[node.port]);
    let first = balancer.pid();
    balancer.say(&format!("add server b/extra 127.0.0.1:{}", node.port));

    balancer.say("upgrade");
    eventually("a new process answers", Duration::from_secs(20), || {
        balancer.try_pid().filter(|pid| *pid != first)
    });
    eventually("the server is named", Duration::from_secs(20), || {
        let events = http::get(balancer.stats, "/api/v1/events").ok()?.body;
        events.contains("b/extra was added at run time").then_some(())
    });
}
