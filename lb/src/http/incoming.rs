//! Corrects the bytes of a request before the parser reads them. Characters that HAProxy accepts and the parser refuses are
//! percent-encoded. Chunk sizes that the parser accepts though other servers would read another request there (request
//! smuggling) are replaced, so that the parser refuses them. Pure.

use bytes::BytesMut;

const ENCODING: &[u8] = b"transfer-encoding:";

/// Part of the request to which the next byte belongs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RequestPart {
    /// Empty lines before the request.
    Before,
    /// The request line, after `spaces` spaces.
    First { spaces: usize },
    /// A header line. `alike` is how many bytes of [`ENCODING`] it has matched; `None` if it is another field.
    Header { alike: Option<usize>, empty: bool },
    /// The size of a chunk; `empty` before its first digit.
    Size { size: u64, empty: bool },
    /// The rest of the line with the size.
    SizeEnd { size: u64, after_return: bool },
    /// Bytes left of a chunk and its line break.
    Chunk(u64),
    /// The byte after a line break that was replaced.
    Invalidated,
    /// Nothing more to correct.
    #[default]
    Done,
}

/// Filter for the bytes of one request.
#[derive(Debug, Default)]
pub(crate) struct RequestFilter {
    part: RequestPart,
    chunked: bool,
    illegal: bool,
    /// The request line has reached a CR, which only its LF may follow.
    after_return: bool,
}

impl RequestFilter {
    /// For a request whose first byte comes next. The default lets everything pass.
    pub(crate) fn begin() -> Self {
        RequestFilter { part: RequestPart::Before, ..Default::default() }
    }

    /// Whether the request line has control bytes or extra spaces, which the parser would silently correct.
    pub(crate) fn is_illegal(&self) -> bool {
        self.illegal
    }

    /// Passes the next bytes. Returns what replaces them, if some had to be encoded.
    pub(crate) fn pass(&mut self, bytes: &mut [u8]) -> Option<BytesMut> {
        let mut at = 0;
        if self.part == RequestPart::Before {
            at = bytes.iter().take_while(|b| matches!(b, b'\r' | b'\n')).count();
            if at == bytes.len() {
                return None;
            }
            self.part = RequestPart::First { spaces: 0 };
        }
        let RequestPart::First { spaces } = self.part else {
            self.go_on(bytes);
            return None;
        };
        let end = memchr::memchr(b'\n', &bytes[at..]).map_or(bytes.len(), |n| at + n);
        let encoded = self.first_line(&bytes[at..end], spaces);
        if end < bytes.len() {
            self.part = HEADER;
            self.go_on(&mut bytes[end + 1..]);
        }
        encoded.map(|line| [&bytes[..at], &line[..], &bytes[end..]].concat()[..].into())
    }

    fn first_line(&mut self, line: &[u8], mut spaces: usize) -> Option<Vec<u8>> {
        self.illegal |= self.after_return && !line.is_empty();
        self.after_return |= line.ends_with(b"\r");

        let text = line.strip_suffix(b"\r").unwrap_or(line);
        let before = spaces;
        spaces += memchr::memchr_iter(b' ', text).count();
        self.part = RequestPart::First { spaces };
        self.illegal |= spaces > 2 || !text.iter().all(|b| (b' '..=b'~').contains(b));
        memchr::memchr3(b'"', b'<', b'>', line).or_else(|| memchr::memchr(b'`', line))?;
        let mut encoded = Vec::with_capacity(line.len() + 32);
        let mut spaces = before;
        for byte in line {
            spaces += usize::from(*byte == b' ');
            match byte {
                b'"' | b'<' | b'>' | b'`' if spaces == 1 => {
                    encoded.extend_from_slice(format!("%{byte:02X}").as_bytes());
                }
                other => encoded.push(*other),
            }
        }
        Some(encoded)
    }

    /// Follows header and body.
    fn go_on(&mut self, bytes: &mut [u8]) {
        let mut at = 0;
        while at < bytes.len() && self.part != RequestPart::Done {
            at += match self.part {
                RequestPart::Header { alike, empty } => self.header(&bytes[at..], alike, empty),
                RequestPart::Chunk(left) => self.chunk(bytes.len() - at, left),
                _ => {
                    bytes[at] = self.size(bytes[at]);
                    1
                }
            };
        }
    }

    /// Returns how many of `bytes` belong to the present header line.
    fn header(&mut self, bytes: &[u8], alike: Option<usize>, empty: bool) -> usize {
        let end = memchr::memchr(b'\n', bytes);
        let line = &bytes[..end.unwrap_or(bytes.len())];
        let empty = empty && line.iter().all(|b| *b == b'\r');
        let alike = alike.and_then(|alike| {
            let wanted = &ENCODING[alike..ENCODING.len().min(alike + line.len())];
            line[..wanted.len()].eq_ignore_ascii_case(wanted).then_some(alike + wanted.len())
        });
        self.chunked |= alike == Some(ENCODING.len());
        self.part = match (end, empty) {
            (None, _) => RequestPart::Header { alike, empty },
            (Some(_), false) => HEADER,
            (Some(_), true) if self.chunked => SIZE,
            (Some(_), true) => RequestPart::Done,
        };
        line.len() + usize::from(end.is_some())
    }

    fn chunk(&mut self, here: usize, left: u64) -> usize {
        let taken = usize::try_from(left).map_or(here, |left| here.min(left));
        self.part = match left - taken as u64 {
            0 => SIZE,
            left => RequestPart::Chunk(left),
        };
        taken
    }

    /// Returns the byte to pass on for the next one of a size line. The parser takes an empty size for 0, and a bare LF for a
    /// line break.
    fn size(&mut self, byte: u8) -> u8 {
        let (part, byte) = match (self.part, byte, char::from(byte).to_digit(16)) {
            (RequestPart::Size { size, .. }, _, Some(digit)) => {
                let size = size.saturating_mul(16).saturating_add(digit.into());
                (RequestPart::Size { size, empty: false }, byte)
            }
            (RequestPart::Size { empty: true, .. }, ..) | (RequestPart::Invalidated, ..) => {
                (RequestPart::Done, b'!')
            }
            (RequestPart::SizeEnd { size: 0, after_return: true }, b'\n', _) => {
                (RequestPart::Done, byte)
            }
            (RequestPart::SizeEnd { size, after_return: true }, b'\n', _) => {
                (RequestPart::Chunk(size.saturating_add(2)), byte)
            }
            (RequestPart::Size { .. } | RequestPart::SizeEnd { .. }, b'\n', _) => {
                (RequestPart::Invalidated, b'\r')
            }
            (RequestPart::Size { size, .. } | RequestPart::SizeEnd { size, .. }, ..) => {
                (RequestPart::SizeEnd { size, after_return: byte == b'\r' }, byte)
            }
            (other, ..) => (other, byte),
        };
        self.part = part;
        byte
    }
}

const HEADER: RequestPart = RequestPart::Header { alike: Some(0), empty: true };
const SIZE: RequestPart = RequestPart::Size { size: 0, empty: true };

#[cfg(test)]
mod tests {
    use super::*;

    /// What the parser gets, and whether the request line is good, wherever the bytes are cut in two.
    #[track_caller]
    fn check(text: &str, expected: &str, good: bool) {
        for cut in 0..=text.len() {
            let mut filter = RequestFilter::begin();
            let (front, back) = text.as_bytes().split_at(cut);
            let mut got = Vec::new();
            for part in [front, back] {
                let mut part = part.to_vec();
                let encoded = filter.pass(&mut part);
                got.extend_from_slice(encoded.as_deref().unwrap_or(&part));
            }
            assert_eq!(String::from_utf8_lossy(&got), expected, "cut at {cut}");
            assert_eq!(!filter.is_illegal(), good, "cut at {cut}");
        }
    }

    fn passes(text: &str) {
        check(text, text, true);
    }

    #[test]
    fn a_request_passes_however_it_comes() {
        passes("\r\n\r\nGET /a?b HTTP/1.1\r\nHost: a b c d\r\n\r\nGET / HTTP/1.1\r\n\r\n");
        passes("POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\n\r\n\r\n");
        check("GET / a HTTP/1.1\r\n\r\n", "GET / a HTTP/1.1\r\n\r\n", false);
    }

    #[test]
    fn a_carriage_return_inside_the_request_line_is_illegal_wherever_a_read_ends() {
        for text in ["GET /a\rb HTTP/1.1\r\n\r\n", "GET / HTTP/1.1\r\r\n\r\n"] {
            check(text, text, false);
        }
    }

    #[test]
    fn quotes_of_the_target_are_encoded() {
        check(
            "GET /a?f=x=\"<`>\" HTTP/1.1\r\nHost: \"h\"\r\n\r\n",
            "GET /a?f=x=%22%3C%60%3E%22 HTTP/1.1\r\nHost: \"h\"\r\n\r\n",
            true,
        );
        passes("GE\"T / HTTP/1.1\r\n\r\n");
    }

    const POST: &str = "POST / HTTP/1.1\r\ntransfer-Encoding: chunked\r\nHost: h\r\n\r\n";

    #[test]
    fn chunks_pass() {
        passes(&format!(
            "{POST}5\r\n\r\n\r\nx\r\n0a;e=\"1\"\r\n0123456789\r\n0\r\n\r\nGET / HTTP/1.1\r\n\r\n"
        ));
    }

    #[test]
    fn a_chunk_without_a_size_is_made_invalid() {
        let invalidated = |body: &str, expected: &str| {
            check(&format!("{POST}{body}"), &format!("{POST}{expected}"), true);
        };
        invalidated("\r\n\r\nGET / HTTP/1.1\r\n\r\n", "!\n\r\nGET / HTTP/1.1\r\n\r\n");
        invalidated("1\r\nx\r\n\r\n0\r\n\r\n", "1\r\nx\r\n!\n0\r\n\r\n");
        invalidated(";\r\n\r\n", "!\r\n\r\n");
        invalidated("2;\nxx\r\n0\r\n\r\n", "2;\r!x\r\n0\r\n\r\n");
        invalidated("2;\n\n", "2;\r!");
    }
}
