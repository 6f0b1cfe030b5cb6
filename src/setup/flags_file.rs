//! A file such as `/etc/default/tocsin-node`. A line that systemd would skip or misread is an
//! error, because a rewrite would lose its flags. No error quotes a line, which may hold a secret.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tocsin_service::optional;

use super::Result;
use crate::unit::{self, Assignment};

/// The variable that holds the flags.
pub(super) const ARGS: &str = "ARGS";

const NOT_UTF8: &str = "systemd cannot read this encoding; save the file as UTF-8 without a BOM";
const NO_ASSIGNMENT: &str = "systemd ignores this line; write ARGS=\"--FLAG ...\", NAME=VALUE without `export`, or # COMMENT";

pub(super) struct FlagsFile {
    path: PathBuf,
    pub bytes: Vec<u8>,
    /// With Unix line endings.
    pub text: String,
}

impl FlagsFile {
    /// An absent file is empty.
    pub(super) fn read(path: &Path) -> Result<Self> {
        Self::parse(path, optional::present(path, std::fs::read(path))?.unwrap_or_default())
    }

    fn parse(path: &Path, bytes: Vec<u8>) -> Result<Self> {
        let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n");
        let file = Self { path: path.to_owned(), bytes, text };

        match first_mistake(&file.text) {
            Some((offset, mistake)) => Err(format!("{}: {mistake}", file.location(offset))),
            None => Ok(file),
        }
    }

    fn location(&self, offset: usize) -> String {
        format!("{}:{}", self.path.display(), self.text[..offset].matches('\n').count() + 1)
    }

    fn flag_assignments(&self) -> Vec<Assignment> {
        unit::assignments(&self.text).into_iter().filter(|set| set.name == ARGS).collect()
    }

    /// `FILE:LINE` of a flag in force.
    pub(super) fn location_of(&self, flag: &Flag) -> String {
        let place = self.flag_assignments().pop().map_or(0..0, |set| set.place);
        self.location(place.start + self.text[place].find(flag.name()).unwrap_or(0))
    }

    /// `FILE:LINE` of the flags that a later line overrides.
    pub(super) fn overridden(&self) -> Vec<String> {
        let mut earlier = self.flag_assignments();
        earlier.pop();
        earlier.retain(|set| !set.value.is_empty());
        earlier.iter().map(|set| self.location(set.place.start)).collect()
    }

    /// All variables except the flags.
    pub(super) fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = unit::variables(&self.text);
        variables.remove(ARGS);
        variables
    }

    /// The file with other flags. Comments keep their encoding.
    pub(super) fn with_words(&self, words: &[String]) -> Vec<u8> {
        let lines = self.bytes.split(|byte| b"\r\n".contains(byte));
        let originals =
            BTreeMap::from_iter(lines.map(|line| (String::from_utf8_lossy(line), line)));

        let text = unit::with_words(&self.text, ARGS, words);
        let lines =
            text.split('\n').map(|line| originals.get(line).copied().unwrap_or(line.as_bytes()));
        Vec::from_iter(lines).join(&b'\n')
    }
}

/// The offset and the description.
fn first_mistake(text: &str) -> Option<(usize, &'static str)> {
    if let Some(offset) = text.find('\0') {
        return Some((offset, NOT_UTF8));
    }

    let mut assignments = unit::assignments(text).into_iter().peekable();
    let mut offset = 0;
    let mut continues_comment = false;
    while let Some(line) = text[offset..].split_inclusive('\n').next() {
        let assignment = assignments.next_if(|set| set.place.start == offset);
        let content = line.trim_start_matches('\u{feff}').trim();

        let mistake = match &assignment {
            Some(_) if continues_comment => Some(
                "systemd before version 254 treats this line as part of the comment above; \
                 remove the backslash at the end of that comment",
            ),
            Some(set) => mistake_in(set, &text[set.place.clone()]),
            None if content.is_empty() || content.starts_with(['#', ';']) => None,
            None => Some(NO_ASSIGNMENT),
        };
        if let Some(mistake) = mistake {
            return Some((offset, mistake));
        }

        continues_comment = assignment.is_none() && line.ends_with("\\\n");
        offset = assignment.map_or(offset + line.len(), |set| set.place.end);
    }
    None
}

fn mistake_in(set: &Assignment, written: &str) -> Option<&'static str> {
    let is_name = set.name.starts_with(|first: char| !first.is_ascii_digit())
        && set.name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    let is_unicode_space = |letter: char| letter.is_whitespace() && !letter.is_ascii();

    if written.contains(['\u{feff}', char::REPLACEMENT_CHARACTER]) {
        Some(NOT_UTF8)
    } else if !is_name {
        Some(NO_ASSIGNMENT)
    } else if set.has_open_quote {
        Some("a quote is never closed; add the closing quote")
    } else if set.name != ARGS {
        set.name
            .eq_ignore_ascii_case(ARGS)
            .then_some("variable names are case-sensitive; write ARGS in capitals")
    } else if set.value.split(is_unicode_space).skip(1).any(|rest| rest.starts_with("--")) {
        Some("systemd does not split flags at a non-breaking space; use a plain space")
    } else if set.has_comment {
        Some("systemd treats the comment as part of the flags; move it to a line of its own")
    } else if unit::words(&format!("{} end", set.value)).pop().is_none_or(|last| last != "end") {
        Some("a quote inside ARGS is never closed; add the closing quote")
    } else if Flag::list(unit::words(&set.value)).iter().any(Flag::is_stray) {
        Some("a word in ARGS is not a flag; write --NAME=VALUE, and quote a value that has spaces")
    } else {
        None
    }
}

/// A flag as it is written: one word, or a name and a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Flag {
    pub words: Vec<String>,
}

impl Flag {
    pub(super) fn new(name: &str, value: &str) -> Self {
        Self { words: vec![format!("--{name}={value}")] }
    }

    pub(super) fn list(words: impl IntoIterator<Item = String>) -> Vec<Self> {
        let mut flags = Vec::<Self>::new();
        for word in words {
            let is_value = !word.starts_with("--") && !word.starts_with('@');
            match flags.last_mut() {
                Some(last) if is_value && last.value().is_none() => last.words.push(word),
                _ => flags.push(Self { words: vec![word] }),
            }
        }
        flags
    }

    /// The flags among a service's variables.
    pub(super) fn list_in(variables: &BTreeMap<String, String>) -> Vec<Self> {
        Self::list(unit::words(variables.get(ARGS).map_or("", String::as_str)))
    }

    /// Without `--` or `--no-`.
    pub(super) fn name(&self) -> &str {
        let name = self.words[0].split('=').next().unwrap_or_default();
        name.trim_start_matches("--no-").trim_start_matches("--")
    }

    pub(super) fn value(&self) -> Option<&str> {
        let attached = self.words[0].split_once('=').map(|(_, value)| value);
        attached.or(self.words.get(1).map(String::as_str))
    }

    pub(super) fn as_one_word(&self) -> String {
        self.words.join("=")
    }

    fn is_stray(&self) -> bool {
        !self.words[0].starts_with(['-', '@'])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(bytes: &[u8]) -> Result<FlagsFile> {
        FlagsFile::parse(Path::new("flags"), bytes.to_vec())
    }

    #[test]
    fn every_form_that_systemd_reads_gives_the_same_flags() {
        for text in [
            "   ARGS=\"--a=1 --b\"\t\n",
            "ARGS = '--a 1 --b'",
            "ARGS=\"--a=1\n  --b\n\"\n",
            "\u{feff}# Mine.\r\nARGS=--a=1 \\\r\n --b\r\n",
            "ARGS=--c\r; Mine.\rARGS=--a=1 --b\r",
            "# ARGS=--c \\\n#  --d\nARGS=--a=1 --b\nKEY='x\nARGS=y'\n",
        ] {
            let flags = Flag::list_in(&unit::variables(&parse(text.as_bytes()).unwrap().text));
            assert_eq!(Vec::from_iter(flags.iter().map(Flag::as_one_word)), ["--a=1", "--b"]);
        }
    }

    #[test]
    fn a_line_that_would_be_lost_is_named_but_not_quoted() {
        for (text, line, hint) in [
            ("\nexport ARGS=--hunter2", 2, "ignores"),
            ("ARGS=--a\n--b=hunter2", 2, "ignores"),
            ("A='1\n2'\nhunter2", 3, "ignores"),
            ("\u{a0}ARGS=--a", 1, "ignores"),
            ("\u{feff}ARGS=--a", 1, "UTF-8"),
            ("A\0R\0", 1, "UTF-8"),
            ("ARGS=--a=1\u{a0}--b", 1, "plain space"),
            ("args=--a", 1, "capitals"),
            ("ARGS=\"--a\nB=hunter2\n", 1, "never closed"),
            ("ARGS=\"--a=it's --b\"", 1, "never closed"),
            ("ARGS=\"--a=1\" #hunter2", 1, "comment"),
            ("ARGS=\"$ARGS --a\"", 1, "not a flag"),
            ("# Mine \\\nARGS=--a", 2, "backslash"),
        ] {
            let error = parse(text.as_bytes()).err().expect(text);
            assert!(error.starts_with(&format!("flags:{line}: ")), "{text}: {error}");
            assert!(error.contains(hint) && !error.contains("hunter2"), "{text}: {error}");
        }
    }

    #[test]
    fn a_comment_keeps_its_bytes_and_does_not_swallow_the_flags() {
        let file = parse(b"ARGS=--a\n# J\xfcrgen \\").unwrap();
        assert_eq!(file.with_words(&["--b".into()]), b"# J\xfcrgen \\\n\nARGS=\"--b\"\n");
    }
}
