//! A hundred posts of alerts while a node stands still or cannot be reached: none waits longer than one try, none is lost.
//! `tests/bench/frozen` measures how long that is.

use std::collections::BTreeSet;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use crate::harness::*;

const POSTS: usize = 100;
const SENDERS: usize = 5;
/// Whatever took that long has been tried at a node that did not answer: a try lasts two seconds or more.
const ONE_TRY: Duration = Duration::from_millis(1900);

/// A server in a process of its own, which can be stopped as a whole: it says its port, then each body that it has taken.
const SERVER: &str = r#"
import http.server, os, sys
class Node(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def answer(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
    do_GET = answer
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        os.write(1, f"{body}\n".encode())  # print() writes the line's end by itself, and another thread comes between
        self.answer()
    def log_message(self, *_):
        pass
server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Node)
print(server.server_address[1], flush=True)
server.serve_forever()
"#;

/// The process, and the bodies that it took.
struct Node {
    child: Child,
    port: u16,
    taken: std::sync::Arc<Mutex<BTreeSet<String>>>,
}

impl Node {
    fn start() -> Self {
        use std::io::{BufRead, BufReader};
        let mut child = Command::new("python3")
            .args(["-c", SERVER, &tocsin_testkit::free_port().to_string()])
            .stdout(Stdio::piped())
            .spawn()
            .expect("python3 is installed");
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let port = lines.next().expect("it says its port").unwrap().parse().unwrap();
        let taken = std::sync::Arc::<Mutex<BTreeSet<String>>>::default();
        let keep = taken.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                keep.lock().unwrap().insert(line);
            }
        });
        Node { child, port, taken }
    }

    fn freeze(&self) {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-STOP", &pid]).status().unwrap().success());
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// An address at which nothing answers, not even the kernel: its queue of connections is full.
struct BlackHole {
    _listener: socket2::Socket,
    _fill: Vec<std::net::TcpStream>,
    address: std::net::SocketAddr,
}

impl BlackHole {
    fn new() -> Self {
        let listener = socket2::Socket::new(
            socket2::Domain::IPV4,
            socket2::Type::STREAM,
            Some(socket2::Protocol::TCP),
        )
        .unwrap();
        let address = free_address();
        listener.set_reuse_address(true).unwrap();
        listener.bind(&address.into()).unwrap();
        listener.listen(0).unwrap();
        let connect =
            || std::net::TcpStream::connect_timeout(&address, Duration::from_millis(300)).ok();
        let fill = std::iter::from_fn(connect).collect();
        BlackHole { _listener: listener, _fill: fill, address }
    }
}

/// Posts from several senders at once, and `strike` after a quarter of them. Says how long each took; all must be answered with 200.
fn post_all(lb: &Lb, strike: impl FnOnce() + Send) -> Vec<Duration> {
    let done = AtomicUsize::new(0);
    let times = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for sender in 0..SENDERS {
            let (done, times) = (&done, &times);
            scope.spawn(move || {
                for n in 0..POSTS / SENDERS {
                    let began = Instant::now();
                    let body = format!("[\"{sender}-{n}\"]");
                    assert_eq!(lb.post("/api/v2/alerts", &body).status, 200, "{body}");
                    times.lock().unwrap().push(began.elapsed());
                    done.fetch_add(1, SeqCst);
                }
            });
        }
        scope.spawn(|| {
            eventually("a quarter is sent", || (done.load(SeqCst) >= POSTS / 4).then_some(()));
            strike();
        });
    });
    times.into_inner().unwrap()
}

#[track_caller]
fn check(times: &[Duration]) {
    let slow = times.iter().filter(|t| **t > ONE_TRY).count();
    let longest = times.iter().max().unwrap();
    assert_eq!(times.len(), POSTS);
    assert!(*longest < SOON, "{longest:?}");
    // Those under way when it happened, and no more: a third of all would be asked of it.
    assert!(slow <= 2 * SENDERS, "{slow} were let go");
}

/// Every body has been taken by somebody, who may be about to say so.
fn check_kept(taken: impl Fn() -> Vec<String>) {
    let all =
        (0..SENDERS).flat_map(|s| (0..POSTS / SENDERS).map(move |n| format!("[\"{s}-{n}\"]")));
    let all: BTreeSet<_> = all.collect();
    eventually("none is lost", || {
        let taken: BTreeSet<_> = taken().into_iter().collect();
        all.is_subset(&taken).then_some(())
    });
}

fn bodies(fakes: &[Fake]) -> Vec<String> {
    let seen = fakes.iter().flat_map(Fake::seen);
    seen.map(|s| String::from_utf8(s.body).unwrap()).collect()
}

#[test]
fn a_frozen_node_costs_a_post_one_try() {
    let fakes = [Fake::new(|_| ok("{}")), Fake::new(|_| ok("{}"))];
    let node = Node::start();
    let frozen = std::net::SocketAddr::from(([127, 0, 0, 1], node.port));
    let config = config(&[fakes[0].address, frozen, fakes[1].address]);
    let lb = Lb::start(without_long_timeouts(config));
    check(&post_all(&lb, || node.freeze()));
    check_kept(|| {
        let mut all = bodies(&fakes);
        all.extend(node.taken.lock().unwrap().iter().cloned());
        all
    });
}

#[test]
fn a_node_that_cannot_be_reached_costs_a_post_one_try() {
    let fakes = [Fake::new(|_| ok("{}")), Fake::new(|_| ok("{}"))];
    let hole = BlackHole::new();
    let config = config(&[fakes[0].address, hole.address, fakes[1].address]);
    let lb = Lb::start(without_long_timeouts(config));
    check(&post_all(&lb, || {}));
    check_kept(|| bodies(&fakes));
}
