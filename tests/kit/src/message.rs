//! The HTTP/1 reader that all tests share.

use std::io::Read;

use httparse::Status;

/// A complete request or response.
#[derive(Clone, Debug)]
pub struct Message {
    /// The request line or status line.
    pub line: String,
    /// The headers in order, with names as sent.
    pub headers: Vec<(String, String)>,
    /// The body, without chunk framing.
    pub body: Vec<u8>,
}

impl Message {
    /// Reads the next message; `None` if the connection ends first. `buffer` keeps what follows.
    pub fn read(stream: &mut impl Read, buffer: &mut Vec<u8>) -> Option<Self> {
        let mut space = [0; 16 << 10];
        loop {
            if let Some(message) = Self::take(buffer) {
                return Some(message);
            }

            let count = stream.read(&mut space).ok().filter(|count| *count > 0)?;
            buffer.extend_from_slice(&space[..count]);
        }
    }

    /// Parses the response to a `method` request from all bytes of a closed connection.
    #[must_use]
    pub fn response(bytes: &[u8], method: &str) -> Option<Self> {
        let (mut message, rest) = Self::head(bytes)?;

        let has_framing = message.is_chunked() || message.header("content-length").is_some();
        if has_framing && method != "HEAD" {
            message.read_body(rest)?;
        } else {
            message.body = rest.to_vec();
        }
        Some(message)
    }

    /// The status code of a response.
    #[must_use]
    pub fn status(&self) -> u16 {
        let code = self.line.split(' ').nth(1).and_then(|code| code.parse().ok());
        code.unwrap_or_else(|| panic!("not a status line: {}", self.line))
    }

    /// The first value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// The body; invalid UTF-8 is replaced.
    #[must_use]
    pub fn text(&self) -> String {
        lossy(&self.body)
    }

    /// Removes the first message from `buffer`, if the message is complete.
    pub(crate) fn take(buffer: &mut Vec<u8>) -> Option<Self> {
        let (mut message, rest) = Self::head(buffer)?;
        let length = buffer.len() - message.read_body(rest)?.len();

        buffer.drain(..length);
        Some(message)
    }

    fn head(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let line_end = bytes.iter().position(|byte| *byte == b'\n')? + 1;
        let (line, rest) = bytes.split_at(line_end);

        let mut space = [httparse::EMPTY_HEADER; 256];
        let (length, headers) = complete(httparse::parse_headers(rest, &mut space))?;
        let headers = headers.iter().map(|header| (header.name.to_owned(), lossy(header.value)));

        let line = lossy(line.trim_ascii_end());
        Some((Self { line, headers: headers.collect(), body: Vec::new() }, &rest[length..]))
    }

    fn is_chunked(&self) -> bool {
        self.header("transfer-encoding") == Some("chunked")
    }

    /// Returns the bytes after the body.
    fn read_body<'a>(&mut self, mut bytes: &'a [u8]) -> Option<&'a [u8]> {
        if !self.is_chunked() {
            let length = self.header("content-length").unwrap_or("0").parse().ok()?;
            let (body, rest) = bytes.split_at_checked(length)?;
            self.body = body.to_vec();
            return Some(rest);
        }

        loop {
            let (start, size) = complete(httparse::parse_chunk_size(bytes))?;
            let (chunk, rest) = bytes[start..].split_at_checked(size.try_into().ok()?)?;
            self.body.extend_from_slice(chunk);

            bytes = rest.strip_prefix(b"\r\n")?;
            if chunk.is_empty() {
                return Some(bytes);
            }
        }
    }
}

fn complete<T, E>(parsed: Result<Status<T>, E>) -> Option<T> {
    match parsed {
        Ok(Status::Complete(value)) => Some(value),
        Ok(Status::Partial) | Err(_) => None,
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
