//! The text of a file, in any encoding in which people save YAML.

use std::io;
use std::path::Path;

/// Reads a file in UTF-8, or in UTF-16 with its mark, as PowerShell and Notepad write it.
/// # Errors
/// When it cannot be read, or is neither.
pub fn read_file(path: &Path) -> io::Result<String> {
    decode(std::fs::read(path)?)
}

/// Decodes the content of a file as [`read_file`] does. A byte order mark stays in the text.
/// # Errors
/// When it is neither UTF-8 nor UTF-16.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let unit: fn([u8; 2]) -> u16 = match bytes.get(..2) {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let good = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                let line = good.split(|byte| *byte == b'\n').count();
                let why = format!("not valid UTF-8 in line {line}");
                io::Error::new(io::ErrorKind::InvalidData, why)
            });
        }
    };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().map(|pair| unit(*pair)));
    let text = text.collect::<Result<String, _>>().ok().filter(|_| rest.is_empty());
    text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "not valid UTF-16"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_people_save_them() {
        let text = "\u{feff}a: größe 😀\r\n";
        let units = |to: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(to).collect::<Vec<_>>();
        for bytes in [text.into(), units(u16::to_le_bytes), units(u16::to_be_bytes)] {
            assert_eq!(decode(bytes).unwrap(), text);
        }
        let refused = |bytes: &[u8]| decode(bytes.to_vec()).unwrap_err().to_string();
        assert_eq!(refused(b"a: b\nc: \xe9\n"), "not valid UTF-8 in line 2");
        for cut in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xd8"] {
            assert_eq!(refused(cut), "not valid UTF-16");
        }
    }
}
