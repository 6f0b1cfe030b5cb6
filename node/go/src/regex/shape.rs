//! How an anchored expression is matched: as a few words, as literals with wildcards between, or compiled.

use std::sync::OnceLock;

use regex_syntax::hir::literal::Extractor;
use regex_syntax::hir::{Class, Hir, HirKind, Look};
use regex_syntax::utf8::Utf8Sequences;

use super::automaton::Automaton;
use super::glob::Glob;
use super::translate::NEST_LIMIT;

/// More words than this are compiled.
const MOST_WORDS: usize = 512;
/// What a state of the compiled expression may take, generously.
const STATE_BYTES: usize = 64;
/// What a compiled expression takes besides its states.
const BASE_BYTES: usize = 4 << 10;

pub(super) enum Shape {
    /// Sorted.
    Words(Box<[Box<str>]>),
    /// One of these; never none.
    Globs(Box<[Glob]>),
    Compiled {
        pattern: Box<str>,
        /// Compiled for the first match: most silences are never tried.
        regex: OnceLock<Option<Box<Automaton>>>,
        /// Estimated memory once compiled.
        bytes: usize,
        /// Every match begins with these bytes.
        prefix: Box<[u8]>,
    },
}

impl Shape {
    /// Words with `|` between, the most common expressions, which need no parser.
    pub(super) fn of_plain(text: &str) -> Option<Self> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-/:|".contains(&byte);
        if text.len() > MOST_WORDS || !text.bytes().all(is_plain) {
            return None;
        }
        let mut words: Vec<Box<str>> = text.split('|').map(Box::from).collect();
        words.sort();
        words.dedup();
        Some(Self::Words(words.into()))
    }

    /// `None` when it is too large.
    pub(super) fn of(pattern: &str, size_limit_bytes: usize) -> Option<Self> {
        let inner = without_anchors(parse(pattern)?);
        if let Some(words) = words(&inner) {
            return Some(Self::Words(words));
        }
        if let Some(globs) = globs(&inner) {
            return Some(Self::Globs(globs));
        }

        let mut bytes = states(&inner).saturating_mul(STATE_BYTES).saturating_add(BASE_BYTES);
        if bytes > size_limit_bytes {
            bytes = Automaton::new(pattern, Some(size_limit_bytes))?.bytes();
        }

        let prefix = prefix(&inner);
        Some(Self::Compiled { pattern: pattern.into(), regex: OnceLock::new(), bytes, prefix })
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        match self {
            Self::Words(words) => words.binary_search_by(|word| (**word).cmp(text)).is_ok(),
            Self::Globs(globs) => globs.iter().any(|glob| glob.is_match(text)),
            Self::Compiled { pattern, regex, prefix, .. } => {
                text.as_bytes().starts_with(prefix) && {
                    let regex = regex.get_or_init(|| Automaton::new(pattern, None).map(Box::new));
                    debug_assert!(regex.is_some(), "{pattern} was parsed before");
                    regex.as_ref().is_some_and(|regex| regex.is_match(text))
                }
            }
        }
    }
}

pub(super) fn parse(pattern: &str) -> Option<Hir> {
    regex_syntax::ParserBuilder::new().nest_limit(NEST_LIMIT).build().parse(pattern).ok()
}

/// More states than the compiled expression has.
fn states(hir: &Hir) -> usize {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => 1,
        HirKind::Literal(literal) => literal.0.len() + 1,
        HirKind::Class(Class::Unicode(class)) => {
            let sequences =
                class.iter().flat_map(|range| Utf8Sequences::new(range.start(), range.end()));
            1 + sequences.map(|sequence| sequence.len()).sum::<usize>()
        }
        HirKind::Class(Class::Bytes(class)) => 1 + class.ranges().len(),
        HirKind::Repetition(repeat) => {
            let times = repeat.max.unwrap_or(repeat.min.saturating_add(1)).max(1);
            let times = usize::try_from(times).unwrap_or(usize::MAX);
            states(&repeat.sub).saturating_add(2).saturating_mul(times)
        }
        HirKind::Capture(capture) => states(&capture.sub).saturating_add(2),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().fold(2, |sum, part| sum.saturating_add(states(part)).saturating_add(1))
        }
    }
}

/// The expression between the anchors of a whole text.
fn without_anchors(hir: Hir) -> Hir {
    let HirKind::Concat(parts) = hir.kind() else { return hir };
    let is = |part: &Hir, look: Look| matches!(part.kind(), HirKind::Look(found) if *found == look);
    let from = parts.iter().take_while(|part| is(part, Look::Start)).count();
    let after = parts.iter().rev().take_while(|part| is(part, Look::End)).count();
    let inner = parts.get(from..parts.len() - after).unwrap_or_default();
    Hir::concat(inner.to_vec())
}

/// However many there are.
fn literals(inner: &Hir) -> Option<Vec<Box<str>>> {
    let HirKind::Alternation(parts) = inner.kind() else { return None };
    let literal = |part: &Hir| match part.kind() {
        HirKind::Literal(literal) => Some(str::from_utf8(&literal.0).ok()?.into()),
        _ => None,
    };
    parts.iter().map(literal).collect()
}

fn words(inner: &Hir) -> Option<Box<[Box<str>]>> {
    if let Some(mut words) = literals(inner) {
        words.sort();
        words.dedup();
        return Some(words.into());
    }
    if !inner.properties().look_set().is_empty() {
        return None; // The extractor ignores assertions such as `\b`.
    }
    if matches!(inner.kind(), HirKind::Alternation(parts) if MOST_WORDS < parts.len()) {
        return None; // It would take seconds to find that these are too many.
    }
    let mut extractor = Extractor::new();
    extractor.limit_total(MOST_WORDS).limit_literal_len(1024);
    let found = extractor.extract(inner);
    if !found.is_exact() {
        return None;
    }
    let words = found.literals()?.iter();
    let mut words: Vec<Box<str>> = words
        .map(|word| Some(str::from_utf8(word.as_bytes()).ok()?.into()))
        .collect::<Option<_>>()?;
    words.sort();
    words.dedup();
    Some(words.into())
}

fn globs(inner: &Hir) -> Option<Box<[Glob]>> {
    match inner.kind() {
        HirKind::Alternation(parts) => parts.iter().map(Glob::of).collect(),
        _ => Some([Glob::of(inner)?].into()),
    }
}

fn prefix(inner: &Hir) -> Box<[u8]> {
    let parts = match inner.kind() {
        HirKind::Alternation(parts) => parts.as_slice(),
        _ => std::slice::from_ref(inner),
    };
    let mut common: Option<Vec<u8>> = None;
    for part in parts {
        let found = Extractor::new().extract(part);
        let found = found.longest_common_prefix().unwrap_or_default();
        let known = common.get_or_insert_with(|| found.to_vec());
        known.truncate(known.iter().zip(found).take_while(|(a, b)| a == b).count());
        if known.is_empty() {
            break; // Ten thousand names in any case would take seconds.
        }
    }
    common.unwrap_or_default().into()
}
