//! Literals that every match of an expression contains, by which expressions can be indexed.

use regex_syntax::hir::{Class, Hir, HirKind};

use super::{shape, translate};

/// Literals, none empty, of which a matching text contains at least one after [`fold_case`].
pub type AnyLiteral = Vec<String>;

/// Conditions that all hold for every text that an anchored expression matches.
#[must_use]
pub fn required_literals(text: &str) -> Vec<AnyLiteral> {
    let translated = translate::translate(&format!("^(?:{text})$")).ok();
    translated.and_then(|text| shape::parse(&text)).map_or_default(|hir| required(&hir))
}

/// Maps all cases of an ASCII letter to its lower case.
#[must_use]
pub fn fold_case(rune: char) -> char {
    match rune {
        '\u{212a}' => 'k',
        '\u{17f}' => 's',
        _ => rune.to_ascii_lowercase(),
    }
}

fn required(hir: &Hir) -> Vec<AnyLiteral> {
    match hir.kind() {
        HirKind::Concat(parts) => of_sequence(parts),
        HirKind::Alternation(parts) => of_alternatives(parts),
        HirKind::Repetition(repetition) if repetition.min > 0 => required(&repetition.sub),
        _ => Vec::from_iter(literal(hir).map(|text| vec![text])),
    }
}

fn of_sequence(parts: &[Hir]) -> Vec<AnyLiteral> {
    let mut conditions = Vec::new();
    let mut runs = Vec::new();
    let mut run = String::new();
    for part in parts {
        if let Some(text) = literal(part) {
            run += &text;
        } else {
            runs.push(std::mem::take(&mut run));
            conditions.extend(required(part));
        }
    }
    runs.push(run);

    conditions.extend(runs.into_iter().filter(|run| !run.is_empty()).map(|run| vec![run]));
    conditions
}

/// Unites the first conditions of all alternatives, then the second ones, and so on.
fn of_alternatives(parts: &[Hir]) -> Vec<AnyLiteral> {
    let alternatives = Vec::from_iter(parts.iter().map(required));
    let count = alternatives.iter().map(Vec::len).min().unwrap_or(0);
    (0..count).map(|at| alternatives.iter().flat_map(|one| one[at].clone()).collect()).collect()
}

/// The folded text, if the expression matches only cases of one text.
fn literal(hir: &Hir) -> Option<String> {
    match hir.kind() {
        HirKind::Literal(literal) => {
            Some(str::from_utf8(&literal.0).ok()?.chars().map(fold_case).collect())
        }
        HirKind::Class(Class::Unicode(class)) => {
            let mut runes =
                class.iter().flat_map(|range| range.start()..=range.end()).map(fold_case);
            let first = runes.next()?;
            runes.all(|rune| rune == first).then(|| first.to_string())
        }
        _ => None,
    }
}
