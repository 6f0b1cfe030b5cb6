//! Reads the matchers that people type, for all pages.
//!
//! Alertmanager's parser takes all that follows the operator as the value, unless that begins with
//! a straight double quote. So `env=prod critical` asks for the value `prod critical`, and
//! `env='prod'` for a value with two apostrophes. Such a filter finds nothing, which reads as an
//! all-clear. The matcher keeps its meaning, because saved links and the API rely on that, but the
//! page must show a hint.

use tocsin_core::matcher::{Matcher, Matchers, Mode, lint, parse_matchers};

use super::words;

/// The quotes that people put around a value, and that the parser takes as part of the value.
const FOREIGN_QUOTES: [char; 10] = ['\'', '`', '‘', '’', '‚', '“', '”', '„', '«', '»'];

pub(crate) struct TypedMatchers {
    pub(crate) matchers: Matchers,
    /// Set if a value is probably not what was meant. It says how the value was read.
    pub(crate) hint: Option<String>,
}

/// # Errors
/// Why the text is no list of matchers.
pub(crate) fn read(text: &str, mode: Mode) -> Result<TypedMatchers, String> {
    let list = text.trim();
    let list = list.strip_suffix('}').unwrap_or(list);
    // For each matcher in its order: the value as typed, unless that is in straight double quotes.
    let unquoted = Vec::from_iter(words::between_commas(list).map(unquoted_value));
    let is_any_unquoted = |test: fn(&str) -> bool| unquoted.iter().flatten().any(|one| test(one));

    let matchers = match parse_matchers(text, mode) {
        Ok(parsed) => parsed.value,
        Err(_) if is_any_unquoted(|value| value.starts_with(FOREIGN_QUOTES)) => {
            return Err("put a value between straight double quotes".to_owned());
        }
        Err(error) => return Err(error.to_string()),
    };

    // Nobody means `a=b c=d` as one matcher.
    if !text.contains('"') && is_any_unquoted(|value| value.contains(' ') && value.contains('=')) {
        return Err("put commas between matchers".to_owned());
    }

    let mut suspects = matchers.iter().zip(&unquoted);
    let hint = suspects.find_map(|(matcher, value)| hint(matcher, (*value)?));
    Ok(TypedMatchers { matchers, hint })
}

/// The value of one typed matcher, unless it is in straight double quotes.
fn unquoted_value(matcher: &str) -> Option<&str> {
    let value = words::after_operator(matcher)?.trim_ascii();

    (!value.starts_with('"')).then_some(value)
}

/// What stands between the quotes of any kind with which a value begins; `None` without such quotes.
pub(crate) fn inside_quotes(value: &str) -> Option<&str> {
    let is_quote = |one| one == '"' || FOREIGN_QUOTES.contains(&one);
    let rest = value.strip_prefix(is_quote)?;

    Some(rest.rsplit_once(is_quote).map_or(rest, |(inner, _)| inner))
}

/// The hint for a matcher whose `value` was typed without straight double quotes.
fn hint(matcher: &Matcher, value: &str) -> Option<String> {
    let meant = |value: &str| format!("{}{}\"{value}\"", matcher.name(), matcher.op().as_str());

    if let Some(inner) = inside_quotes(value) {
        return Some(format!(
            "The value {value} includes its quotes. Only straight double quotes work: {}",
            meant(inner)
        ));
    }
    if let Some(rest) = value.strip_prefix('=') {
        let meant = meant(rest.trim_matches('"'));
        return Some(format!("The value {value} includes the equals sign. You may mean {meant}"));
    }

    let has_second_matcher = value.contains([';', '&']) && value.contains('=');
    if value.contains(char::is_whitespace) || has_second_matcher {
        return Some(format!(
            "All of {value} is read as one value. Put commas between matchers, and press Enter \
             between a matcher and a word. If it is one value, write {}",
            meant(value)
        ));
    }

    // The checks of a configuration know further mistakes, such as `env=prod|staging`.
    let found = lint(std::slice::from_ref(matcher), &[]).into_iter().next()?;
    Some(format!("{}; {}", found.message, found.hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_is_probably_misread_gets_a_hint_and_keeps_its_meaning() {
        for (text, expected) in [
            ("env=prod", ""),
            (" env = prod , team != db ", ""),
            (r#"{site="new york", note="it's, a=b c"}"#, ""),
            (r#"note="'quoted'""#, ""),
            ("owner=o'brien", ""),
            ("url=http://host/?a=b", ""),
            ("env=prod critical", "is read as one value"),
            ("env=prod\u{a0}critical", "is read as one value"),
            (r#"{team="db", env!~prod critical}"#, r#"env!~"prod critical""#),
            ("env='prod'", r#"quotes work: env="prod""#),
            (r#"team="db", env=~'a|b'"#, r#"quotes work: env=~"a|b""#),
            ("env=“prod”", r#"quotes work: env="prod""#),
            ("env=„prod“", r#"quotes work: env="prod""#),
            ("env=‘new york’", r#"quotes work: env="new york""#),
            ("env=`prod`", r#"quotes work: env="prod""#),
            (r"host=~'10\\.0\\..*'", r#"quotes work: host=~"10\\.0\\..*""#),
            ("site='new york' critical", r#"quotes work: site="new york""#),
            (r#"x="1", a=b c=d"#, "is read as one value"),
            ("env=prod;team=db", "is read as one value"),
            ("env=prod|staging", r#"env=~"prod|staging""#),
            ("env==prod", r#"You may mean env="prod""#),
        ] {
            let typed = read(text, Mode::Fallback).unwrap();
            let hint = typed.hint.unwrap_or_default();

            assert_eq!(typed.matchers, parse_matchers(text, Mode::Fallback).unwrap().value);
            assert!(hint.contains(expected), "{text}: {hint}");
            assert_eq!(hint.is_empty(), expected.is_empty(), "{text}: {hint}");
        }
    }

    #[test]
    fn a_text_that_is_no_list_of_matchers_is_refused_with_the_cause() {
        for (text, mode, expected) in [
            ("a=b c=d", Mode::Fallback, "put commas"),
            ("site='oslo, norway'", Mode::Fallback, "straight double quotes"),
            ("env='prod'", Mode::Utf8, "straight double quotes"),
        ] {
            let error = read(text, mode).err().unwrap();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
