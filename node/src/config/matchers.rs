//! The matchers of a route, of one side of an inhibition rule, or of a silence in a file.

use tocsin_core::matcher::{
    BadMatcher, MatchOp, Matcher, MatcherLint, Matchers, NameRule, lint, parse_matchers,
};
use tocsin_service::yaml::Field;

use crate::config_reader::{Block, Warning};

/// Reads the three forms of matchers, and warns of matchers that cannot match as meant.
/// `inherited` are the matchers of enclosing routes.
pub(super) fn read(
    block: &mut Block<'_>,
    [equal, regex, list]: [&'static str; 3],
    inherited: &[Matcher],
) -> Matchers {
    let mut found = Vec::new();
    equal_matchers(block, equal, &mut found);
    regex_matchers(block, regex, &mut found);
    list_matchers(block, list, &mut found);
    checked(found, inherited)
}

/// As [`read`], where only the list form exists.
pub(super) fn read_list(block: &mut Block<'_>, key: &'static str) -> Matchers {
    let mut found = Vec::new();
    list_matchers(block, key, &mut found);
    checked(found, &[])
}

fn checked(found: Vec<(Matcher, Field<'_>)>, inherited: &[Matcher]) -> Matchers {
    let (mut matchers, fields): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    for MatcherLint { index, message, hint } in lint(&matchers, inherited) {
        fields[index].warn_with_hint(message, hint);
    }

    matchers.sort();
    Matchers(matchers)
}

/// Reads `=` matchers in their old form, a mapping; label names are always classic.
fn equal_matchers<'a>(
    block: &mut Block<'a>,
    key: &'static str,
    matchers: &mut Vec<(Matcher, Field<'a>)>,
) {
    for (name, field) in block.field(key).map_or_default(|field| field.entries()) {
        check_classic(name, &field);
        if field.is_null() {
            let hint = "write \"\" if that is intended";
            field.warn_with_hint("no value, so only alerts without this label match", hint);
        }
        let Some(value) = field.text() else { continue };
        matchers.push((Matcher::equal(name, value), field));
    }
    block.map(key);
}

/// Reads `=~` matchers in their old form, a mapping; keys of groups have the anchored expression.
fn regex_matchers<'a>(
    block: &mut Block<'a>,
    key: &'static str,
    matchers: &mut Vec<(Matcher, Field<'a>)>,
) {
    for (name, field) in block.field(key).map_or_default(|field| field.entries()) {
        check_classic(name, &field);
        // Alertmanager shows an empty expression as null.
        if field.is_null() && !block.rules.shown {
            field.mistake(format!("invalid regexp value for {:?}", field.shown_key()));
            continue;
        }
        let Some(value) = field.text() else { continue };
        match Matcher::new(name, MatchOp::Regex, format!("^(?:{value})$")) {
            Ok(matcher) => matchers.push((matcher, field)),
            Err(error) => field.mistake(error.to_string()),
        }
    }
    block.map(key);
}

fn check_classic(name: &str, field: &Field<'_>) {
    if !NameRule::Classic.allows(name) {
        let hint = "use `matchers`, where such a name can be quoted";
        let rest = if name.contains(':') { ":…" } else { "" };
        let shown = format!("{}{rest}", field.shown_key());
        field.mistake_with_hint(format!("invalid label name {shown:?}"), hint);
    }
}

/// Reads a list of texts with one or more matchers each.
fn list_matchers<'a>(
    block: &mut Block<'a>,
    key: &'static str,
    matchers: &mut Vec<(Matcher, Field<'a>)>,
) {
    let first = matchers.len();
    for field in block.section().list(key) {
        let Some(text) = field.text() else { continue };
        match parse_matchers(&text, block.rules.mode) {
            Ok(parsed) => {
                // Upstream warns also of texts without any matcher.
                match parsed.warning.filter(|_| !parsed.value.is_empty()) {
                    Some(_) if field.node().runs_on() => field.warn_with_hint(
                        "this matcher seems to include the next line or key",
                        "check the indentation, and put the matcher's value in double quotes",
                    ),
                    Some(warning) => {
                        let warning = Warning::of_matchers(field.path(), warning);
                        block.rules.warnings.borrow_mut().push(warning);
                    }
                    None => {}
                }
                matchers.extend(parsed.value.0.into_iter().map(|matcher| (matcher, field.clone())));
            }
            Err(error @ (BadMatcher::Regex(_) | BadMatcher::Create(_))) => {
                field.mistake(error.to_string());
            }
            Err(error) => {
                let hint = "write it as name=\"value\"; operators are =, !=, =~, !~";
                field.mistake_with_hint(error.to_string(), hint);
            }
        }
    }

    if !block.rules.silent {
        let mut found: Vec<_> = matchers[first..].iter().map(|(matcher, _)| matcher).collect();
        found.sort();
        let texts: Vec<String> = found.into_iter().map(Matcher::to_string).collect();
        block.show_texts(key, &texts);
    }
}
