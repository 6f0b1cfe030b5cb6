//! What the tests of the reference pages share: reading tables, and comparing names.

use std::collections::BTreeSet;
use std::path::Path;

pub(super) type Names = BTreeSet<String>;

/// The text below a heading such as `## Data`, with its subsections.
pub(super) fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("\n{heading}\n")).expect(heading);
    let level = heading.find(' ').expect("a heading");
    let ends = (2..=level).filter_map(|level| rest.find(&format!("\n{} ", "#".repeat(level))));
    &rest[..ends.min().unwrap_or(rest.len())]
}

/// The cells of each table row that begins with code.
pub(super) fn rows(text: &str) -> Vec<Vec<String>> {
    let cell = |cell: &str| cell.trim().replace("\\|", "|");
    let lines = text.lines().filter(|line| line.starts_with("| `"));
    lines.map(|line| line[1..].split_terminator(" |").map(cell).collect()).collect()
}

/// The code spans of a cell.
pub(super) fn spans(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// The content of a cell that is code rather than prose.
pub(super) fn literal(cell: &str) -> Option<&str> {
    cell.strip_circumfix('`', '`')
}

/// The code spans in the first column of all tables.
pub(super) fn first_column(text: &str) -> Names {
    rows(text).iter().flat_map(|row| spans(&row[0])).map(str::to_owned).collect()
}

/// The quoted words in these folders, outside tests. The program cannot list the names that it
/// accepts, so tests ask the program about each of these candidates.
pub(super) fn quoted_words(folders: &[&str]) -> Names {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut paths: Vec<_> = folders.iter().map(|folder| root.join(folder)).collect();
    let mut words = Names::new();

    while let Some(path) = paths.pop() {
        if path.is_file() {
            let text = std::fs::read_to_string(path).expect("readable");
            let code = text.split("mod tests {").next().unwrap_or_default();
            words.extend(code.split('"').filter(|word| is_word(word)).map(str::to_owned));
        } else if !path.ends_with("tests") && !path.ends_with("golden") {
            let entries = path.read_dir().expect("a folder");
            paths.extend(entries.map(|entry| entry.expect("readable").path()));
        }
    }
    words
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c))
}

#[track_caller]
pub(super) fn assert_same(subject: &str, documented: &Names, actual: &Names) {
    let missing = actual - documented;
    let surplus = documented - actual;
    assert!(
        missing.is_empty() && surplus.is_empty(),
        "{subject}: the manual lacks {missing:?}, the program lacks {surplus:?}"
    );
}
