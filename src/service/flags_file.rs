//! A file such as `/etc/default/tocsin-node`. A line is an error if systemd would misread it, or
//! would skip settings of Tocsin in it. No message quotes a line, which may hold a secret.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tocsin_service::optional;

use super::Result;
use crate::unit::{self, Assignment};

/// The variable that holds the flags.
pub(crate) const ARGS: &str = "ARGS";

const NOT_UTF8: &str = "systemd cannot read this encoding; save the file as UTF-8 without a BOM";
const NO_ASSIGNMENT: &str = "systemd ignores this line; write ARGS=\"--FLAG ...\", NAME=VALUE without `export`, or # COMMENT";

pub(crate) struct FlagsFile {
    path: PathBuf,
    pub bytes: Vec<u8>,
    /// With Unix line endings.
    pub text: String,
    /// The offsets of the harmless lines that systemd ignores.
    ignored: Vec<usize>,
}

impl FlagsFile {
    /// An absent file is empty.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        Self::parse(path, optional::present(path, std::fs::read(path))?.unwrap_or_default())
    }

    pub(crate) fn parse(path: &Path, bytes: Vec<u8>) -> Result<Self> {
        let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n");
        let file = Self { path: path.to_owned(), bytes, text, ignored: Vec::new() };

        match ignored_lines(&file.text) {
            Ok(ignored) => Ok(Self { ignored, ..file }),
            Err((offset, mistake)) => Err(format!("{}: {mistake}", file.location(offset))),
        }
    }

    /// `FILE:LINE` of the harmless lines that systemd ignores.
    pub(crate) fn ignored(&self) -> impl Iterator<Item = String> {
        self.ignored.iter().map(|offset| self.location(*offset))
    }

    /// `FILE:LINE` of the variables whose value includes what looks like a comment.
    pub(crate) fn commented(&self) -> impl Iterator<Item = String> {
        let commented = unit::assignments(&self.text).into_iter().filter(|set| set.has_comment);
        commented.map(|set| self.location(set.place.start))
    }

    fn location(&self, offset: usize) -> String {
        format!("{}:{}", self.path.display(), self.text[..offset].matches('\n').count() + 1)
    }

    fn flag_assignments(&self) -> Vec<Assignment> {
        unit::assignments(&self.text).into_iter().filter(|set| set.name == ARGS).collect()
    }

    /// `FILE:LINE` of a flag in force.
    pub(crate) fn location_of(&self, flag: &Flag) -> String {
        let place = self.flag_assignments().pop().map_or(0..0, |set| set.place);
        self.location(place.start + self.text[place].find(flag.name()).unwrap_or(0))
    }

    /// `FILE:LINE` of the flags that a later line overrides.
    pub(crate) fn overridden(&self) -> Vec<String> {
        let mut earlier = self.flag_assignments();
        earlier.pop();
        earlier.retain(|set| !set.value.is_empty());
        earlier.iter().map(|set| self.location(set.place.start)).collect()
    }

    /// All variables except the flags.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = unit::variables(&self.text);
        variables.remove(ARGS);
        variables
    }

    /// The file with other flags. Comments keep their encoding.
    pub(crate) fn with_words(&self, words: &[String]) -> Vec<u8> {
        let lines = self.bytes.split(|byte| b"\r\n".contains(byte));
        let originals =
            BTreeMap::from_iter(lines.map(|line| (String::from_utf8_lossy(line), line)));

        let text = unit::with_words(&self.text, ARGS, words);
        let lines =
            text.split('\n').map(|line| originals.get(line).copied().unwrap_or(line.as_bytes()));
        Vec::from_iter(lines).join(&b'\n')
    }
}

/// The offsets of the harmless ignored lines, or the offset and description of the first mistake.
fn ignored_lines(text: &str) -> std::result::Result<Vec<usize>, (usize, &'static str)> {
    if let Some(offset) = text.find('\0') {
        return Err((offset, NOT_UTF8));
    }

    let mut ignored = Vec::new();
    let mut assignments = unit::assignments(text).into_iter().peekable();
    let mut offset = 0;
    let mut continues_comment = false;
    while let Some(line) = text[offset..].split_inclusive('\n').next() {
        let assignment = assignments.next_if(|set| set.place.start == offset);
        let content = line.trim_start_matches('\u{feff}').trim();
        let is_comment = content.starts_with(['#', ';']);
        let end = assignment.as_ref().map_or(offset + line.len(), |set| set.place.end);

        let mistake = match &assignment {
            Some(_) if continues_comment => Some(
                "systemd before version 254 treats this line as part of the comment above; \
                 remove the backslash at the end of that comment",
            ),
            Some(set) => mistake_in(set, &text[set.place.clone()]),
            None if content.is_empty() || is_comment => None,
            None => Some(NO_ASSIGNMENT),
        };
        match mistake {
            Some(NO_ASSIGNMENT) if !has_settings(&text[offset..end]) => ignored.push(offset),
            Some(mistake) => return Err((offset, mistake)),
            None => {}
        }

        continues_comment = is_comment && line.ends_with("\\\n");
        offset = end;
    }
    Ok(ignored)
}

/// Whether a line was meant to configure Tocsin.
fn has_settings(line: &str) -> bool {
    let is_flag = |word: &str| {
        let name = word.strip_prefix("--");
        name.is_some_and(|name| name.starts_with(|first: char| first.is_ascii_alphabetic()))
    };
    let mut words = line.split(|letter: char| letter.is_whitespace() || "=\"'".contains(letter));

    line.contains(ARGS)
        || line.contains("TOCSIN_")
        || line.trim_start().starts_with('@')
        || words.any(is_flag)
}

fn mistake_in(set: &Assignment, written: &str) -> Option<&'static str> {
    let is_unicode_space = |letter: char| letter.is_whitespace() && !letter.is_ascii();

    if written.contains(['\u{feff}', char::REPLACEMENT_CHARACTER]) {
        Some(NOT_UTF8)
    } else if set.has_open_quote {
        Some("a quote is never closed; add the closing quote")
    } else if !set.has_valid_name() {
        Some(NO_ASSIGNMENT)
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
pub(crate) struct Flag {
    pub words: Vec<String>,
}

impl Flag {
    pub(crate) fn new(name: &str, value: &str) -> Self {
        Self { words: vec![format!("--{name}={value}")] }
    }

    pub(crate) fn list(words: impl IntoIterator<Item = String>) -> Vec<Self> {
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
    pub(crate) fn list_in(variables: &BTreeMap<String, String>) -> Vec<Self> {
        Self::list(unit::words(variables.get(ARGS).map_or("", String::as_str)))
    }

    /// Without `--` or `--no-`.
    pub(crate) fn name(&self) -> &str {
        let name = self.words[0].split('=').next().unwrap_or_default();
        name.trim_start_matches("--no-").trim_start_matches("--")
    }

    pub(crate) fn value(&self) -> Option<&str> {
        let attached = self.words[0].split_once('=').map(|(_, value)| value);
        attached.or(self.words.get(1).map(String::as_str))
    }

    pub(crate) fn as_one_word(&self) -> String {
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
            ("A='1\n2'\n  --hunter2", 3, "ignores"),
            ("export TOCSIN_KEY=hunter2", 1, "ignores"),
            ("export OPTIONS='--hunter2'", 1, "ignores"),
            ("export A='hunter2\n", 1, "never closed"),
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
    fn a_harmless_ignored_line_is_named_and_kept() {
        let lines = "export https_proxy=http://xn--a:3128\n# Mine.\nulimit -n 4096\n-----\n";
        let file = parse(format!("{lines}ARGS=--a\n").as_bytes()).unwrap();

        assert_eq!(Vec::from_iter(file.ignored()), ["flags:1", "flags:3", "flags:4"]);
        assert!(file.variables().is_empty());
        assert_eq!(file.with_words(&["--b".into()]), format!("{lines}ARGS=\"--b\"\n").as_bytes());
    }

    #[test]
    fn a_comment_behind_a_variable_is_named() {
        let file = parse(b"# Mine.\nTZ=UTC # for the logs\nKEY='a #b'\nARGS=--a\n").unwrap();
        assert_eq!(Vec::from_iter(file.commented()), ["flags:2"]);
    }

    #[test]
    fn a_comment_keeps_its_bytes_and_does_not_swallow_the_flags() {
        let file = parse(b"ARGS=--a\n# J\xfcrgen \\").unwrap();
        assert_eq!(file.with_words(&["--b".into()]), b"# J\xfcrgen \\\n\nARGS=\"--b\"\n");
    }
}
