//! Lines of a `haproxy.cfg`: words, quotes, comments, times.

use tocsin_service::secret::HIDDEN;

/// Words of a line.
pub(super) type Words = Vec<String>;

/// A line that has no equivalent, or another than one might think.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnconvertedLine {
    /// Its number, from 1; 0 where the whole file is meant.
    pub number: usize,
    /// The line.
    pub line: String,
    /// Why it was left out, or what became of it.
    pub why: String,
    /// What it is about.
    pub kind: LeftKind,
}

/// What a line is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeftKind {
    /// How the process runs.
    Operation,
    /// It was carried, in the form that suits our service.
    Adapted,
    /// What happens to requests.
    Traffic,
}

impl UnconvertedLine {
    /// The line as it may be printed.
    pub(super) fn directive(&self) -> String {
        without_secrets(&self.line)
    }
}

impl std::fmt::Display for UnconvertedLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let about = match self.kind {
            LeftKind::Operation => "omitted",
            LeftKind::Adapted => "converted differently",
            LeftKind::Traffic => "needs action",
        };
        match self.number {
            0 => f.write_str(&self.why),
            number => {
                write!(f, "line {number}: {} ({about}): {}", self.directive(), self.why)
            }
        }
    }
}

/// The line up to the first word that may be a credential.
fn without_secrets(line: &str) -> String {
    if let Some(at) = start_of_check_headers(line) {
        return format!("{} {HIDDEN}", line[..at].trim_end());
    }

    let words = Vec::from_iter(line.split_whitespace());
    let ends_public_part = |at: &usize| {
        let word = words[*at].to_ascii_lowercase();
        let is_header_name =
            *at > 0 && matches!(words[at - 1], "set-header" | "add-header" | "hdr");
        let is_secret_name =
            ["auth", "token", "key", "secret", "cookie"].iter().any(|part| word.contains(part));
        let is_login = word.ends_with("password") || words[..=*at].ends_with(&["stats", "auth"]);

        is_login || (is_header_name && is_secret_name)
    };

    match (0..words.len().saturating_sub(1)).find(ends_public_part) {
        Some(at) => format!("{} {HIDDEN}", words[..=at].join(" ")),
        None => line.to_owned(),
    }
}

/// In `option httpchk`, headers follow an escaped line break, which has several spellings.
fn start_of_check_headers(line: &str) -> Option<usize> {
    let line = line.to_ascii_lowercase();
    if !words(&line).iter().take(3).any(|word| word == "httpchk") {
        return None;
    }

    ["\\", "authorization"].iter().filter_map(|mark| line.find(mark)).min()
}

/// Splits a line at blanks; quotes and backslashes keep them, `#` begins a comment.
pub(super) fn words(line: &str) -> Words {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut letters = line.chars();
    while let Some(c) = letters.next() {
        match (c, quote) {
            ('\\', None | Some('"')) => {
                let letter = letters.next().map(|c| match c {
                    'r' => '\r',
                    'n' => '\n',
                    't' => '\t',
                    other => other,
                });
                word.get_or_insert_default().extend(letter);
            }
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (c, Some(q)) if c == q => quote = None,
            ('#', None) => break,
            (' ' | '\t' | '\r', None) => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// A time. What a plain number means is said in HAProxy's manual for each key: mostly milliseconds.
pub(super) fn duration(text: &str, plain: &str) -> Result<String, UnconvertedLine> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[digits.len()..];
    let number = digits.parse::<u64>().ok().filter(|_| !digits.starts_with('+'));
    match (number, unit) {
        (Some(_), "") => Ok(format!("{digits}{plain}")),
        (Some(_), "ms" | "s" | "m" | "h" | "d") => Ok(text.to_owned()),
        // There a timer has whole milliseconds, too.
        (Some(number), "us") => Ok(format!("{}ms", number.div_ceil(1000))),
        _ => {
            let why = format!("{text:?} is not a duration; use a value such as 500ms or 10s");
            Err(UnconvertedLine { number: 0, line: String::new(), why, kind: LeftKind::Traffic })
        }
    }
}

/// A text as YAML.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Whether a number or a time is nothing.
pub(super) fn is_zero(text: &str) -> bool {
    text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).parse() == Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_not_printed() {
        for line in
            ["http-request set-header X-Api-Key s3", "user ann password s3", "stats auth ann:s3"]
        {
            assert_eq!(
                without_secrets(line),
                format!("{} {HIDDEN}", line.rsplit_once(' ').unwrap().0)
            );
        }
        assert_eq!(
            without_secrets("http-request set-header Host a"),
            "http-request set-header Host a"
        );
    }

    #[test]
    fn words_are_haproxys() {
        assert_eq!(words("  a \"b c\" d\\ e # f"), ["a", "b c", "d e"]);
        assert_eq!(words("x 'y \" # z'"), ["x", "y \" # z"]);
        assert_eq!(words("a\\r\\nb:\\ c"), ["a\r\nb: c"]);
        assert!(words("# all").is_empty());
    }

    #[test]
    fn times_have_units() {
        assert_eq!(duration("1500", "ms").unwrap(), "1500ms");
        assert_eq!(duration("30", "s").unwrap(), "30s");
        assert_eq!(duration("10s", "ms").unwrap(), "10s");
        assert_eq!(duration("1001us", "ms").unwrap(), "2ms");
        assert!(duration("1s500", "ms").is_err() && duration("s", "ms").is_err());
    }
}
