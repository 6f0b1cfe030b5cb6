//! What Tocsin's own files beside `alertmanager.yml` have in common.

use std::path::Path;

use jiff::Timestamp;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{self, Document, Field};

use crate::config_reader::file::{File, file};

/// Parses a file.
/// # Errors
/// When it cannot be read, is no YAML, or has a second document, which the parser would leave out.
pub fn document(path: &Path) -> Result<Document, Mistakes> {
    let File { text, name, .. } = file(path)?;
    parse(&text, &name)
}

/// As [`document`], for a text.
pub(super) fn parse(text: &str, name: &str) -> Result<Document, Mistakes> {
    let document = yaml::parse_ours(text, name)?;
    let Some(second) = document.second_document() else { return Ok(document) };
    let mistake =
        Mistake::of_file(name, "a second YAML document begins; put all entries into one list");
    Err(Mistake { place: second.place, ..mistake }.into())
}

/// Reads a time. It needs its offset: machines and people differ in their zones.
#[must_use]
pub fn moment(field: &Field<'_>) -> Option<Timestamp> {
    let text = field.text()?;
    let hint = "write it as 2030-01-31T22:00:00Z or 2030-01-31T22:00:00+01:00";
    let wrong = |_| {
        let message = format!("{text:?} is not a date and time with a UTC offset");
        field.mistake_with_hint(message, hint);
    };
    text.parse().map_err(wrong).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_marker_between_contents_begins_a_second_document() {
        let second_document = |text| Some(parse(text, "").err()?.iter().next()?.place?.line);

        assert_eq!(second_document("\u{feff}# c\n---\na: |\n  ---\n  b\n---\n# d\n"), None);
        assert_eq!(second_document("a: 1\r\n---\r\na: 2\r\n"), Some(2));
    }
}
