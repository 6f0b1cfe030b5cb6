//! Numbers and JSON strings as text.

use std::io::Write as _;

use tocsin_service::terminal::json_string;

/// Appends a number in decimal.
pub(crate) fn push_int(out: &mut Vec<u8>, mut n: u64) {
    let mut digits = [0; 20];
    let mut at = digits.len();
    loop {
        at -= 1;
        digits[at] = b'0' + (n % 10) as u8;
        n /= 10;
        if n == 0 {
            break;
        }
    }
    out.extend_from_slice(&digits[at..]);
}

/// Appends the line with the size of an HTTP chunk.
pub(crate) fn push_chunk_size(out: &mut Vec<u8>, n: usize) {
    out.extend_from_slice(format!("{n:x}\r\n").as_bytes());
}

/// Appends a number in decimal with leading zeros.
pub(crate) fn push_padded(out: &mut Vec<u8>, n: u64, width: u32) {
    for place in (0..width).rev() {
        out.push(b'0' + (n / 10u64.pow(place) % 10) as u8);
    }
}

/// Appends `text` as a JSON string; invalid UTF-8 becomes the replacement character.
pub(crate) fn json_text(out: &mut Vec<u8>, text: &[u8]) {
    let _infallible = write!(out, "{}", json_string(&String::from_utf8_lossy(text)));
}
