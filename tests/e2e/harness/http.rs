//! A small HTTP/1.1 client over a plain socket: one connection a request, every wait bounded.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;
use tocsin_testkit::Message;

/// A debug build takes long for a page of a storm, and a small node makes one page at a time.
const PATIENCE: Duration = Duration::from_secs(180);

/// What came back.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|e| panic!("{e} in {:?}", self.body))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, v)| v.as_str())
    }
}

pub(crate) fn get(port: u16, path: &str) -> std::io::Result<Answer> {
    request(port, "GET", path, &[], "")
}

pub(crate) fn post_json(port: u16, path: &str, body: &str) -> std::io::Result<Answer> {
    request(port, "POST", path, &[("Content-Type", "application/json")], body)
}

pub(crate) fn request(
    port: u16,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> std::io::Result<Answer> {
    let mut bytes = Vec::new();
    send(port, method, path, headers, body)?.read_to_end(&mut bytes)?;

    let response = Message::response(&bytes, method).ok_or_else(|| {
        let text = String::from_utf8_lossy(&bytes);
        std::io::Error::other(format!("not a complete HTTP response: {text:?}"))
    })?;
    Ok(Answer { status: response.status(), body: response.text(), headers: response.headers })
}

/// Reads only the status, so the body may be an endless stream.
pub(crate) fn status(port: u16, method: &str, path: &str, headers: &[(&str, &str)]) -> u16 {
    let mut start = *b"HTTP/1.1 000";
    send(port, method, path, headers, "")
        .and_then(|mut stream| stream.read_exact(&mut start))
        .expect("answers");
    String::from_utf8_lossy(&start[9..]).parse().expect("a status")
}

/// Sends a request and leaves the answer unread.
pub(crate) fn send(
    port: u16,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> std::io::Result<TcpStream> {
    let address = std::net::SocketAddr::from(([127, 0, 0, 1], port));
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    let mut head = format!("{method} {path} HTTP/1.1\r\nConnection: close\r\n");
    if !headers.iter().any(|(name, _)| *name == "Host") {
        head.push_str(&format!("Host: 127.0.0.1:{port}\r\n"));
    }
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    if !body.is_empty() || method == "POST" {
        head.push_str(&format!("Content-Length: {}\r\n", body.len()));
    }
    head.push_str("\r\n");
    // In one write: a server that refuses the head may close before a second one.
    stream.write_all((head + body).as_bytes())?;
    Ok(stream)
}
