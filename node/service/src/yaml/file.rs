//! The text of a file, in any encoding in which people save YAML.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use encoding_rs::{DecoderResult, UTF_8};

/// A configuration with 5,000 receivers has about 3 MiB.
const FILE_MAX_BYTES: u64 = 16 << 20;

/// Reads a file of a configuration without decoding it.
/// # Errors
/// When it cannot be read, or is larger than 16 MiB.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > FILE_MAX_BYTES {
        let why = format!("the file is larger than the limit of {} MiB", FILE_MAX_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }

    Ok(bytes)
}

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark, as PowerShell and Notepad write it.
/// # Errors
/// When it cannot be read, or is neither.
pub fn read_file(path: &Path) -> io::Result<String> {
    decode(&read_bytes(path)?)
}

/// Decodes the content of a file as [`read_file`] does. The text has no byte order mark.
/// # Errors
/// The encoding, and the line of the first invalid byte.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.ok_or(io::ErrorKind::FileTooLarge)?);

    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    if result != DecoderResult::InputEmpty {
        let line = text.split('\n').count();
        let why = format!("not valid {} in line {line}", decoder.encoding().name());
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }

    // A converted file may begin with the mark of its former encoding as well.
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_people_save_them() {
        let text = "a: größe 😀\r\n";
        let marked = format!("\u{feff}{text}");
        let units = |to: fn(u16) -> [u8; 2]| Vec::from_iter(marked.encode_utf16().flat_map(to));

        for bytes in
            [text.into(), marked.clone().into(), units(u16::to_le_bytes), units(u16::to_be_bytes)]
        {
            assert_eq!(decode(&bytes).unwrap(), text);
        }
    }

    #[test]
    fn invalid_bytes_are_refused_with_their_line() {
        for (bytes, expected) in [
            (&b"a: \xef\xbf\xbd\nc: \xe9\n"[..], "not valid UTF-8 in line 2"),
            (b"\xef", "not valid UTF-8 in line 1"),
            (b"\xff\xfea", "not valid UTF-16LE in line 1"),
            (b"\xfe\xff\x00\n\xd8\x00", "not valid UTF-16BE in line 2"),
        ] {
            assert_eq!(decode(bytes).unwrap_err().to_string(), expected);
        }
    }
}
