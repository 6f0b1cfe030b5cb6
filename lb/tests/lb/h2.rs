//! Clients that speak HTTP/2: curl, and one that knows only how to be a nuisance.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tocsin_lb::config::{Balance, Config, TlsBind};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::harness::*;
use crate::stop::{stop_and_await_end, without_timeouts};
use crate::tls::{Pems, pems};

struct Secure {
    lb: Lb,
    own: Pems,
}

fn secure(fakes: &[&Fake], change: impl FnOnce(&mut Config)) -> Secure {
    let own = pems("lb.example");
    let mut config = config(&fakes.iter().map(|f| f.address).collect::<Vec<_>>());
    config.frontends[0].tls = Some(TlsBind::new(own.certificate.clone(), own.key.clone()));
    change(&mut config);
    Secure { lb: Lb::start(config), own }
}

impl Secure {
    /// What curl says: the version, the status and the body, parted by blanks.
    fn curl(&self, words: &[&str], path: &str) -> String {
        let host = self.lb.address.ip();
        let port = self.lb.address.port();
        let output = Command::new("curl")
            .args(["-s", "-m", "20", "--resolve", &format!("lb.example:{port}:{host}")])
            .arg("--cacert")
            .arg(&self.own.certificate)
            .args(["-w", "%{stderr}%{http_version} %{http_code} "])
            .args(words)
            .arg(format!("https://lb.example:{port}{path}"))
            .output()
            .expect("curl runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        text(&output.stderr) + &text(&output.stdout)
    }
}

#[test]
fn a_rejected_post_goes_to_the_other_server() {
    let outdated = Fake::new(|_| answer(401, "unknown"));
    let current = Fake::new(|seen| if seen.body == b"new" { ok("taken") } else { Act::Close });
    let s = secure(&[&outdated, &current], |config| config.backends[0].balance = Balance::First);
    let post = |body| s.curl(&["--http2", "--data-binary", body], "/api/v2/alerts");

    assert_eq!(post("new"), "2 200 taken");
    assert_eq!(post("bad"), "2 401 unknown");
}

#[test]
fn streams_are_served_like_requests() {
    let fake = Fake::new(|seen| ok(&format!("{}{}", seen.body.len(), "y".repeat(200_000))));
    let s = secure(&[&fake], |config| config.frontends[0].forwarded_proto = true);
    let text = s.curl(&["--http2", "-H", "Cookie: a=1"], "/a?b");
    assert!(text.starts_with("2 200 0yyy") && text.len() > 200_000, "{}", &text[..40]);
    let seen = &fake.seen()[0];
    assert_eq!(seen.line(), "GET /a?b HTTP/1.1");
    assert_eq!(seen.values("host"), [format!("lb.example:{}", s.lb.address.port())]);
    assert_eq!(
        (seen.values("x-forwarded-for"), seen.values("x-forwarded-proto")),
        (vec!["127.0.0.1"], vec!["https"])
    );
    assert_eq!(seen.values("cookie"), ["a=1"]);
    assert!(s.lb.log(1)[0].contains(" alertmanager_frontend~ "), "{:?}", s.lb.log(1));
    assert!(s.lb.log(1)[0].ends_with("\"GET /a?b HTTP/2.0\""), "{:?}", s.lb.log(1));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "z".repeat(300_000)).unwrap();
    let data = format!("@{}", file.path().display());
    let post = s.curl(&["--http2", "--data-binary", &data], "/api/v2/alerts");
    assert!(post.starts_with("2 200 300000y"), "{}", &post[..40]);
    let chunked = ["--http2", "-T", file.path().to_str().unwrap(), "-H", "Content-Length:"];
    assert!(s.curl(&chunked, "/up").starts_with("2 200 300000y"));
    assert_eq!(s.curl(&["--http2", "-I", "-o", "/dev/null"], "/h"), "2 200 ");
    assert_eq!(s.lb.field("FRONTEND", "req_tot"), "4");
    assert_eq!(s.lb.field("FRONTEND", "stot"), "4");
}

#[test]
fn the_same_rules_hold() {
    let fake = Fake::new(|_| ok("x"));
    let s = secure(&[&fake], |config| config.frontends[0].limits.body_bytes = 1000);
    let big = format!("X-Big: {}", "x".repeat(20_000));
    assert!(s.curl(&["--http2", "-H", &big], "/").contains(" 431 "));
    assert!(s.curl(&["--http2", "-d", &"x".repeat(2000)], "/").contains(" 413 "));
    assert!(s.curl(&["--http2", "-X", "TRACE"], "/").contains(" 405 "));
    assert!(s.curl(&["--http2", "-H", "Host: other"], "/").contains(" 200 "));
    let first = fake.seen();
    assert_eq!((first.len(), first[0].values("host")), (1, vec!["other"]));
}

#[test]
fn it_is_not_spoken_where_it_is_not_offered() {
    let fake = Fake::new(|_| ok("x"));
    let s = secure(&[&fake], |config| config.frontends[0].bind[0].http2 = false);
    assert_eq!(s.curl(&["--http2"], "/"), "1.1 200 x");
    let plain = Lb::over(&[&fake]);
    let url = format!("http://{}/", plain.address);
    let output =
        Command::new("curl").args(["-s", "-m", "10", "--http2-prior-knowledge", &url]).output();
    assert!(!output.unwrap().status.success());
}

#[test]
fn a_failing_server_costs_no_stream() {
    let fakes = [Fake::new(|_| Act::Close), Fake::new(|_| ok("good"))];
    let s = secure(&fakes.each_ref(), |_| {});
    for _ in 0..4 {
        assert_eq!(s.curl(&["--http2"], "/"), "2 200 good");
    }
    let cut =
        Fake::new(|_| Act::Last(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf".to_vec()));
    let s = secure(&[&cut], |_| {});
    // The stream is reset: curl does not take half for the whole.
    let output = Command::new("curl")
        .args(["-sk", "--http2", "-m", "10", &format!("https://{}/", s.lb.address)])
        .output()
        .unwrap();
    assert!(!output.status.success());
    assert!(s.lb.log(1)[0].contains(" SD-- "), "{:?}", s.lb.log(1));
}

/// A connection that agreed on HTTP/2 and has said nothing yet.
async fn agreed(s: &Secure) -> tokio_rustls::client::TlsStream<tokio::net::TcpStream> {
    let mut roots = rustls::RootCertStore::empty();
    let pem = std::fs::read(&s.own.certificate).unwrap();
    use rustls::pki_types::pem::PemObject;
    roots.add(rustls::pki_types::CertificateDer::from_pem_slice(&pem).unwrap()).unwrap();
    let provider = Arc::new(tocsin_service::trust::crypto_provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tcp = tokio::net::TcpStream::connect(s.lb.address).await.unwrap();
    let name = "lb.example".try_into().unwrap();
    tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, tcp).await.unwrap()
}

/// Opens `count` streams at once and reads all answers at once: who reads one after the other may wait for one that has no room,
/// because those that nobody reads yet have taken the connection's.
async fn streams(s: &Secure, count: usize) -> Result<(), h2::Error> {
    let (mut client, connection) = h2::client::handshake(agreed(s).await).await?;
    tokio::spawn(connection);
    let mut reading = tokio::task::JoinSet::<Result<(), h2::Error>>::new();
    for _ in 0..count {
        client = client.ready().await?;
        let request = http::Request::get("https://lb.example/").body(()).unwrap();
        let answer = client.send_request(request, true)?.0;
        reading.spawn(async move {
            let mut body = answer.await?.into_body();
            while let Some(piece) = body.data().await {
                let piece: Bytes = piece?;
                let _ = body.flow_control().release_capacity(piece.len());
            }
            Ok(())
        });
    }
    while let Some(read) = reading.join_next().await {
        read.unwrap()?;
    }
    Ok(())
}

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[test]
fn many_streams_share_a_connection() {
    let fake = Fake::new(|_| {
        std::thread::sleep(Duration::from_millis(20));
        ok(&"x".repeat(1000))
    });
    let s = secure(&[&fake], |_| {});
    run(streams(&s, 90)).unwrap();
    assert_eq!(fake.seen().len(), 90);
    eventually("no stream is left", || (s.lb.field("BACKEND", "scur") == "0").then_some(()));
    assert!(s.curl(&["--http2"], "/").starts_with("2 200 xxx"));
}

#[test]
fn streams_count_as_connections() {
    let fake = Fake::new(|_| Act::Hang);
    let s = secure(&[&fake], |config| {
        *config = without_long_timeouts(config.clone());
        config.frontends[0].maxconn = 5;
    });

    let refusal = run(streams(&s, 6)).unwrap_err();
    assert_eq!(refusal.reason(), Some(h2::Reason::REFUSED_STREAM));
    assert!(fake.seen().len() <= 5);
}

#[test]
fn an_idle_connection_gives_way_to_who_waits() {
    let fake = Fake::new(|_| ok("x"));
    let s = secure(&[&fake], |config| {
        *config = without_long_timeouts(config.clone());
        config.frontends[0].maxconn = 1;
    });
    run(async {
        let _idle = Raw::connect(&s, &[]).await;
        tokio::time::timeout(SOON, streams(&s, 1)).await.expect("it gives way").unwrap();
    });
}

/// A frame as bytes: its kind, its flags, its stream, what it carries.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut out = vec![length[1], length[2], length[3], kind, flags];
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(payload);
    out
}

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
/// Flags of a header after which nothing comes.
const WHOLE: u8 = 5;

/// A client that writes frames by hand: one that follows the protocol would wait where this one must not.
struct Raw {
    reading: Reading,
    writing: tokio::io::WriteHalf<tokio_rustls::client::TlsStream<tokio::net::TcpStream>>,
}

type Reading = tokio::io::ReadHalf<tokio_rustls::client::TlsStream<tokio::net::TcpStream>>;

impl Raw {
    /// Connects with these settings.
    async fn connect(s: &Secure, settings: &[u8]) -> Self {
        let (reading, mut writing) = tokio::io::split(agreed(s).await);
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        bytes.extend(frame(SETTINGS, 0, 0, settings));
        writing.write_all(&bytes).await.unwrap();
        Raw { reading, writing }
    }

    /// The next frame: its kind, its stream, what it carries. None at the end.
    async fn next(reading: &mut Reading) -> Option<(u8, u32, Vec<u8>)> {
        let mut head = [0; 9];
        reading.read_exact(&mut head).await.ok()?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        reading.read_exact(&mut payload).await.ok()?;
        Some((head[3], stream, payload))
    }
}

/// `GET /` as a header block: three entries of the static table, and the name.
fn get() -> Vec<u8> {
    [&[0x82, 0x87, 0x84, 0x01, 10][..], b"lb.example"].concat()
}

#[test]
fn a_new_connection_is_not_sent_away_during_the_shutdown_delay() {
    let fake = Fake::new(|_| ok("x"));
    let s = secure(&[&fake], |config| config.frontends[0].shutdown_delay = SOON / 2);

    s.lb.stop();
    eventually("the delay has begun", || {
        let response = s.curl(&["--http1.1", "-i"], "/");
        response.contains("Connection: close").then_some(())
    });

    run(async {
        let mut raw = Raw::connect(&s, &[]).await;
        raw.writing.write_all(&frame(HEADERS, WHOLE, 1, &get())).await.unwrap();

        loop {
            let (kind, ..) = Raw::next(&mut raw.reading).await.expect("a response");
            assert_ne!(kind, GOAWAY);
            if kind == HEADERS {
                break;
            }
        }
    });
}

#[test]
fn a_request_whose_client_has_left_holds_no_stop_over_tls() {
    for version in ["--http2", "--http1.1"] {
        let fake = Fake::new(|_| Act::Hang);
        let s = secure(&[&fake], without_timeouts);
        eventually("a client has given up", || {
            s.curl(&[version, "-m", "1"], "/");
            fake.seen().first().map(drop)
        });

        stop_and_await_end(&s.lb);
    }
}

#[test]
fn a_flood_of_resets_ends_the_connection() {
    let fake = Fake::new(|_| {
        std::thread::sleep(Duration::from_millis(20));
        ok(&"x".repeat(1000))
    });
    let s = secure(&[&fake], |_| {});
    let farewell = run(async {
        let Raw { mut reading, mut writing } = Raw::connect(&s, &[]).await;
        let flood = async {
            for n in 0..3000 {
                let stream = 2 * n + 1;
                let mut bytes = frame(HEADERS, WHOLE, stream, &get());
                bytes.extend(frame(RST_STREAM, 0, stream, &[0, 0, 0, 8]));
                if writing.write_all(&bytes).await.is_err() {
                    break;
                }
                // Let the balancer see the stream before it goes.
                tokio::task::yield_now().await;
            }
        };
        // The reason that the balancer gives before it closes.
        let farewell = async {
            let mut reason = None;
            while let Some((kind, _, payload)) = Raw::next(&mut reading).await {
                reason = if kind == GOAWAY { payload.get(7).copied() } else { reason };
            }
            reason
        };
        tokio::join!(flood, tokio::time::timeout(PATIENCE, farewell)).1
    });
    // ENHANCE_YOUR_CALM, unless what was still on its way to the balancer made its kernel reset the connection.
    std::assert_matches!(farewell, Ok(Some(11) | None));
    eventually("no stream is left", || (s.lb.field("BACKEND", "scur") == "0").then_some(()));
    assert!(fake.seen().len() < 1000, "{}", fake.seen().len());
    assert!(s.curl(&["--http2"], "/").starts_with("2 200 xxx"));
}

#[test]
fn a_client_that_takes_no_answer_loses_it() {
    let fake = Fake::new(|_| ok(&"x".repeat(1000)));
    let s = secure(&[&fake], |config| {
        config.frontends[0].timeouts.client = SHORT;
    });
    run(async {
        // An initial window of nothing.
        let mut raw = Raw::connect(&s, &[0, 4, 0, 0, 0, 0]).await;
        raw.writing.write_all(&frame(HEADERS, WHOLE, 1, &get())).await.unwrap();
        let cancelled = async {
            loop {
                match Raw::next(&mut raw.reading).await.expect("the connection stays") {
                    (RST_STREAM, 1, reason) => return reason,
                    _ => continue,
                }
            }
        };
        let reason = tokio::time::timeout(PATIENCE, cancelled).await.expect("the stream is reset");
        assert_eq!(reason, [0, 0, 0, 8]);
    });
}
