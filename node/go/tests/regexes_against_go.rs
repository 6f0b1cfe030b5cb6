//! Ten thousand expressions with the verdicts of Go's `regexp` package, recorded by `golden/regexes.go`: accepted or refused alike, and
//! accepted ones match the same texts.

use tocsin_go::regex::{Regex, Search};

const RECORDED: &str = include_str!("golden/regexes.txt");

/// The texts that each expression is tried on, as in `golden/regexes.go`.
const TEXTS: [&str; 16] =
    ["", "a", "b", "ab", "aa", "abc", "A", "é", "1", "a.b", "a\nb", "-", "[", "aab", "k", "a1_"];

const TOO_LARGE: &str = "a short expression may take 1 MiB here, a search 10; Go has no such limit";

/// What is known to differ, and why.
const DIFFERENCES: [(&str, &str); 2] =
    [(r"\B&\p{^Lu}{1000}", TOO_LARGE), (r"\_.{\pN\pL{1000}\08", TOO_LARGE)];

/// Compares the file with what Tocsin says: `compile` reads an expression, `is_match` tries it on a text.
#[track_caller]
fn check<T>(compile: impl Fn(&str) -> Option<T>, is_match: impl Fn(&T, &str) -> bool) {
    let verdict = |compiled: T| {
        let bit = |text| u16::from(is_match(&compiled, text));
        format!("{:04x}", TEXTS.into_iter().fold(0, |bits, text| bits << 1 | bit(text)))
    };
    let mut count = 0;
    let mut differing = Vec::new();
    for line in RECORDED.lines() {
        let (recorded, expression) = line.split_once(' ').expect("a verdict and an expression");
        let ours = compile(expression).map_or("----".to_owned(), verdict);
        let known = DIFFERENCES.iter().find(|(text, _)| *text == expression).map(|(_, why)| why);
        if (recorded != ours) != known.is_some() {
            let why = known.map_or("for no known reason", |why| why);
            differing.push(format!("{expression}: Go {recorded}, Tocsin {ours}; {why}"));
        }
        count += 1;
    }
    assert!(count >= 10_000, "{count} expressions");
    assert!(differing.is_empty(), "{} differ:\n{}", differing.len(), differing.join("\n"));
}

#[test]
fn verdicts_on_whole_texts_are_those_of_go() {
    check(|expression| Regex::anchored(expression).ok(), Regex::is_match);
}

#[test]
fn verdicts_of_searches_are_those_of_go() {
    check(|expression| Search::new(&format!("^(?:{expression})$")).ok(), Search::is_match);
}
