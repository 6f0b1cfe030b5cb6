//! Words of the shell commands that pages offer for copying.

use tocsin_core::matcher::Matcher;
use tocsin_service::terminal;

/// Quoted words as positional arguments of amtool, each after a space.
pub(crate) fn arguments(words: impl IntoIterator<Item = String>) -> String {
    let words = Vec::from_iter(words);

    // amtool reads `-name` as a flag and `@name` as a file of flags, except after `--`.
    let is_flag = |word: &String| word.trim_start_matches(['$', '\'']).starts_with(['-', '@']);
    let separator = if words.iter().any(is_flag) { " --" } else { "" };
    words.iter().fold(separator.to_owned(), |line, word| line + " " + word)
}

/// A matcher quoted for a shell, and so that older versions of amtool read it correctly.
pub(crate) fn word(matcher: &Matcher) -> String {
    let (name, value) = (matcher.name(), matcher.value());
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@%+".contains(&byte);
    if !name.is_empty() && !value.is_empty() && name.bytes().chain(value.bytes()).all(plain) {
        return shell(&format!("{name}{}{value}", matcher.op().as_str()));
    }
    shell(&matcher.to_string())
}

/// A text quoted for a shell.
pub(crate) fn shell(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@%+,=".contains(&byte);
    if !text.is_empty() && text.bytes().all(plain) {
        return text.to_owned();
    }
    if text.contains(terminal::is_control) {
        return format!("$'{}'", String::from_iter(text.bytes().map(ansi_c)));
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// A byte within `$'…'`. A quote is a number too, so a shell without that syntax sees one word.
fn ansi_c(byte: u8) -> String {
    match byte {
        b' '..=b'~' if !b"'\\!".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\{byte:03o}"),
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::matcher::MatchOp;

    use super::*;

    #[test]
    fn labels_never_become_flags() {
        let line = |name: &str| arguments([word(&Matcher::equal(name, "x"))]);

        assert_eq!(line("job"), " job=x");
        for name in ["--alertmanager.url", "-ü", "@file", "-\x03"] {
            assert!(line(name).starts_with(" -- "), "{name}");
        }
    }

    #[test]
    fn a_shell_reads_escaped_control_characters_back() {
        let text = "a\x031\x1b[201~\r\n\t'$(x)\\n!\u{9b}\u{202e}ü";
        let line = format!("printf %s {}", shell(text));
        assert!(!line.contains(terminal::is_control), "{line:?}");

        let output = std::process::Command::new("bash").args(["-c", &line]).output().unwrap();
        assert_eq!(output.stdout, text.as_bytes());
    }

    #[test]
    fn matchers_are_quoted_where_they_must_be() {
        for (name, op, value, expected) in [
            ("job", MatchOp::Equal, "api", "job=api"),
            ("job", MatchOp::Regex, "a-b", "'job=~a-b'"),
            ("job", MatchOp::Regex, "a|b\\.c", r#"'job=~"a|b\\.c"'"#),
            ("job", MatchOp::NotEqual, "", r#"'job!=""'"#),
            ("odd name", MatchOp::Equal, "x", r#"'"odd name"="x"'"#),
        ] {
            assert_eq!(word(&Matcher::new(name, op, value).unwrap()), expected);
        }
    }

    #[test]
    fn shell_words_are_one_word() {
        for (text, expected) in [
            ("a-b", "a-b"),
            ("", "''"),
            ("a b", "'a b'"),
            ("it's", "'it'\\''s'"),
            ("$(x)", "'$(x)'"),
        ] {
            assert_eq!(shell(text), expected);
        }
    }
}
