//! The event recorder and Kafka: librdkafka's broker for tests and its consumer, both in `kcat`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

use super::events::{ROUTES, check_refused, drops, kinds, node, recorded};
use super::world::{TestNode, World, hms, poll_in_real_time};
use crate::notify::testing::authority;

/// A broker with a topic `events` of four partitions. It forgets all when it is dropped.
struct Broker {
    process: Child,
    port: u16,
}

impl Broker {
    fn start() -> Self {
        let mut process = Command::new("kcat")
            .args(["-P", "-t", "events", "-b", "none", "-X", "test.mock.num.brokers=1"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("kcat runs: Debian's package of that name is needed");
        let mut lines =
            BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        let port = lines.find_map(|line| line.rsplit_once("127.0.0.1:")?.1.trim().parse().ok());
        // What it says further must not fill the pipe.
        std::thread::spawn(move || lines.for_each(drop));
        Self { process, port: port.expect("kcat says where its broker is") }
    }

    /// What a topic holds, in the words of `format`.
    async fn read(&self, topic: &str, format: &str) -> Vec<u8> {
        let broker = format!("127.0.0.1:{}", self.port);
        let output = tokio::process::Command::new("kcat")
            .args([
                "-C",
                "-e",
                "-q",
                "-X",
                "fetch.wait.max.ms=10",
                "-o",
                "beginning",
                "-b",
                &broker,
                "-t",
                topic,
                "-f",
                format,
            ])
            .output();
        output.await.unwrap().stdout
    }

    async fn events(&self, topic: &str) -> Vec<Value> {
        let text = String::from_utf8(self.read(topic, "%s\n").await).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Waits until the topic holds so many events, and answers their kinds.
    async fn until(&self, topic: &str, count: usize) -> Vec<String> {
        poll_in_real_time("the events arrive", async || self.events(topic).await.len() >= count)
            .await;
        kinds(&self.events(topic).await).into_iter().map(str::to_owned).collect()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// An address that stays while brokers come and go behind it. They think that it is theirs.
struct Door {
    port: u16,
    /// The broker's port; 0 when there is none.
    broker: Arc<AtomicU16>,
    connections: Arc<Mutex<Vec<AbortHandle>>>,
}

impl Door {
    async fn open(tls: Option<TlsAcceptor>) -> Self {
        let listener = tocsin_testkit::async_listener().await;
        let port = listener.local_addr().unwrap().port();
        let (broker, connections) = (Arc::<AtomicU16>::default(), Arc::<Mutex<Vec<_>>>::default());
        let door =
            Self { port, broker: Arc::clone(&broker), connections: Arc::clone(&connections) };
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (tls, broker) = (tls.clone(), broker.load(Ordering::SeqCst));
                let task = tokio::spawn(async move {
                    match tls {
                        Some(tls) => pass(tls.accept(stream).await?, port, broker).await,
                        None => pass(stream, port, broker).await,
                    }
                });
                connections.lock().unwrap().push(task.abort_handle());
            }
        });
        door
    }

    fn lead_to(&self, broker: &Broker) {
        self.broker.store(broker.port, Ordering::SeqCst);
    }

    /// Ends all connections.
    fn cut(&self) {
        self.connections.lock().unwrap().drain(..).for_each(|connection| connection.abort());
    }

    fn output(&self, more: &str) -> String {
        output(self.port, more)
    }
}

fn output(port: u16, more: &str) -> String {
    format!("  kafka_outputs: [{{brokers: ['127.0.0.1:{port}'], topic: events{more}}}]")
}

async fn pass(client: impl AsyncRead + AsyncWrite, port: u16, broker: u16) -> std::io::Result<()> {
    let (mut questions, mut to_client) = tokio::io::split(client);
    let (mut answers, mut to_broker) =
        TcpStream::connect(("127.0.0.1", broker)).await?.into_split();
    let address = |port: u16| [b"127.0.0.1".as_slice(), &u32::from(port).to_be_bytes()].concat();
    let (own, shown) = (address(broker), address(port));
    let back = async {
        loop {
            let mut answer = vec![0; answers.read_u32().await? as usize];
            answers.read_exact(&mut answer).await?;
            if let Some(place) = answer.windows(own.len()).position(|part| part == own) {
                answer[place..place + own.len()].copy_from_slice(&shown);
            }
            to_client.write_u32(u32::try_from(answer.len()).unwrap()).await?;
            to_client.write_all(&answer).await?;
            to_client.flush().await?;
        }
    };
    tokio::select! {
        ended = tokio::io::copy(&mut questions, &mut to_broker) => ended.map(drop),
        ended = back => ended,
    }
}

/// Failed attempts of that kind.
fn errors(node: &TestNode, kind: &str) -> u64 {
    let text = node.handle.cluster().registry().text();
    let name = "alertmanager_event_kafka_produce_errors_total";
    let start = format!("{name}{{error_type=\"{kind}\",");
    let lines = text.lines().filter(|line| line.starts_with(&start));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test(start_paused = true)]
async fn events_are_in_the_topic() {
    let (world, broker) = (World::new().await, Broker::start());
    let node = node(&world, &output(broker.port, "")).await;
    node.silence("Down", hms(1, 0, 0)).await;
    let created = ["alertmanagerStartupEvent", "silenceCreated"];
    assert_eq!(broker.until("events", 2).await, created);
    let host = broker.events("events").await[0]["instance"].clone();
    let keys = String::from_utf8(broker.read("events", "%k\n").await).unwrap();
    assert_eq!(keys.lines().collect::<Vec<_>>(), [host.as_str().unwrap(); 2]);
    let name = format!("kafka:127.0.0.1:{}/events", broker.port);
    assert_eq!(recorded(&node, "silence_created", &name), Some(1));
    // Whatever the settings, what follows is there too.
    let settings = [
        ", compression: gzip",
        ", compression: snappy",
        ", compression: lz4, acks: none",
        ", compression: zstd, acks: all",
        ", compression: none, acks: leader, client_id: me, buffer_size: 5, format: json",
    ];
    for (count, more) in (3..).zip(settings) {
        world.configure(&format!("{ROUTES}{}", output(broker.port, more)));
        node.handle.reload().await.unwrap();
        node.silence("Down", hms(1, 0, 0)).await;
        assert_eq!(broker.until("events", count).await.last().unwrap(), "silenceCreated", "{more}");
    }
    node.stop().await;
    let last = broker.until("events", 3 + settings.len()).await.pop();
    assert_eq!(last.unwrap(), "alertmanagerShutdownEvent");
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_is_made_later_gets_binary_events_that_waited() {
    let (world, broker) = (World::new().await, Broker::start());
    let outputs = output(broker.port, ", format: protobuf").replace("topic: events", "topic: late");
    let node = node(&world, &outputs).await;
    world.until_recorded(&node, |node| errors(node, "broker") > 0).await;
    // To ask for a topic makes it.
    poll_in_real_time("the events arrive", async || !broker.read("late", "%s").await.is_empty())
        .await;
    let event = broker.read("late", "%s").await;
    // The moment first: 10:00 of the day on which all tests begin, as seconds in a field of a field.
    assert_eq!(event[..8], [10, 6, 8, 0xa0, 0xc0, 0x95, 0xd8, 6]);
    let version = crate::version::VERSION.as_bytes();
    assert!(event.windows(version.len()).any(|part| part == version));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_comes_back_gets_what_waited() {
    let (world, door) = (World::new().await, Door::open(None).await);
    let node = node(&world, &door.output("")).await;
    world.until_recorded(&node, |node| errors(node, "network") > 0).await;
    let broker = Broker::start();
    door.lead_to(&broker);
    assert_eq!(broker.until("events", 1).await, ["alertmanagerStartupEvent"]);
    // A broker that closes a connection which was idle is not away.
    let before = errors(&node, "network");
    door.cut();
    let id = node.silence("Down", hms(1, 0, 0)).await;
    assert_eq!(broker.until("events", 2).await[1], "silenceCreated");
    assert_eq!(errors(&node, "network"), before);
    drop(broker);
    node.handle.expire_silence(&id).await.unwrap();
    world.until_recorded(&node, |node| errors(node, "network") > before).await;
    node.silence("Down", hms(1, 0, 0)).await;
    let broker = Broker::start();
    door.lead_to(&broker);
    assert_eq!(broker.until("events", 2).await, ["silenceUpdated", "silenceCreated"]);
    let text = node.handle.cluster().registry().text();
    assert!(!text.contains("alertmanager_event_output_drops_total"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_never_answers_holds_up_nobody() {
    let world = World::new().await;
    let deaf = tocsin_testkit::listener();
    let port = deaf.local_addr().unwrap().port();
    let node = node(&world, &output(port, ", buffer_size: 2")).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    // Start, created, grouped, notified: two wait, two are dropped.
    let name = format!("kafka:127.0.0.1:{port}/events");
    world.until_recorded(&node, |node| drops(node, &name) == Some(2)).await;
    let stopped = tokio::spawn(node.stop());
    poll_in_real_time("the events arrive", async || stopped.is_finished()).await;
}

#[tokio::test(start_paused = true)]
async fn tls_is_spoken_with_a_broker_whose_certificate_is_good() {
    let (world, broker) = (World::new().await, Broker::start());
    let authority = authority("127.0.0.1", false);
    let door = Door::open(Some(TlsAcceptor::from(Arc::new(authority.server)))).await;
    door.lead_to(&broker);
    let node = node(&world, &door.output(", tls_config: {}")).await;
    world.until_recorded(&node, |node| errors(node, "network") > 0).await;
    std::fs::write(world.dir.path().join("ca.pem"), authority.ca).unwrap();
    let trusting = door.output(", tls_config: {ca_file: ca.pem}");
    world.configure(&format!("{ROUTES}{trusting}"));
    node.handle.reload().await.unwrap();
    node.silence("Down", hms(1, 0, 0)).await;
    assert_eq!(broker.until("events", 1).await, ["silenceCreated"]);
}

#[test]
fn what_the_library_cannot_do_is_refused() {
    check_refused("{brokers: ['[::1]:9093'], topic: a, tls_config: {}}", "name or an IPv4 address");
}
