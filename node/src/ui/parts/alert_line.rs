//! What the row of an alert shows in a list, and what a tap opens.

use tocsin_core::label::Labels;

use super::labels::{AlertRow, Chip};
use crate::message::cut::TextLimit;

/// The number of colours for environments in `alerts.css`.
const COLOURS: usize = 7;
/// The beginning of a text that a row shows even on a phone.
const VISIBLE_TEXT: TextLimit = TextLimit::chars(100);

pub(crate) struct AlertLine<'a> {
    pub(crate) environments: Vec<&'a Chip>,
    /// What is failing, after the alert's name if the group's heading lacks that. `None` if the
    /// heading says everything.
    pub(crate) subject: Option<String>,
    /// Further labels that name the alert, or tell it from the other rows.
    pub(crate) labels: Vec<&'a Chip>,
    pub(crate) text: &'a str,
    /// The summary or description that the line does not show.
    pub(crate) folded_text: &'a str,
    pub(crate) folded_labels: Vec<&'a Chip>,
}

impl<'a> AlertLine<'a> {
    /// `heading` has the group's labels, and `above_list` those that stand above the list.
    pub(crate) fn new(row: &'a AlertRow, heading: &Labels, above_list: &[Chip]) -> Self {
        let (mut environments, mut labels): (Vec<_>, Vec<_>) =
            row.place.iter().partition(|chip| chip.is_environment());
        let [text, folded_text] = match row.error() {
            Some(error) if error != row.summary => [error, &row.summary],
            _ => by_relevance(&row.summary, row.description(), &labels),
        };

        // Any other label may be a guess, whose value says nothing without its name.
        let position = labels.iter().position(|chip| row.subject.as_ref() == Some(&chip.name));
        let subject = match position.map(|position| labels.remove(position)) {
            chip if is_named(heading) => chip.map(|chip| chip.value.clone()),
            Some(chip) if !heading.has(&chip.name) => Some(format!("{} {}", row.name, chip.value)),
            _ => Some(row.name.clone()),
        };

        let visible = VISIBLE_TEXT.prefix(text);
        labels.retain(|chip| {
            let is_shown = heading.has(&chip.name) || has_word(visible, &chip.value);
            row.telling.contains(&chip.name) || !is_shown
        });
        for chips in [&mut environments, &mut labels] {
            chips.retain(|chip| !above_list.contains(chip));
        }

        let is_folded = |chip: &&Chip| !labels.contains(chip) && !environments.contains(chip);
        let folded_labels = row.chips.iter().filter(is_folded).collect();
        Self { environments, subject, labels, text, folded_text, folded_labels }
    }

    /// Whether the closed row has this label as a badge or chip.
    pub(crate) fn shows(&self, chip: &Chip) -> bool {
        self.environments.contains(&chip) || self.labels.contains(&chip)
    }
}

/// Whether the heading of a group with these labels is the name of its alerts.
pub(crate) fn is_named(heading: &Labels) -> bool {
    !heading.get("alertname").is_empty()
}

/// The description comes first, unless only the summary says what is failing.
fn by_relevance<'a>(summary: &'a str, description: &'a str, place: &[&Chip]) -> [&'a str; 2] {
    let names_place = |text: &str| place.iter().any(|chip| has_word(text, &chip.value));

    if description.is_empty() || (names_place(summary) && !names_place(description)) {
        return [summary, description];
    }
    [description, summary]
}

/// Whether the text has the value other than as a part of a longer word or number.
fn has_word(text: &str, value: &str) -> bool {
    text.match_indices(value).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + value.len()..].starts_with(char::is_alphanumeric)
    })
}

/// The number of an environment's colour, which is the same on every page and node.
///
/// Unlike a hash, a sum keeps `prod` and `staging` apart whatever else the two names share.
/// The divisor 17 also separates the other usual pairs, which the test lists.
pub(crate) fn colour(environment: &str) -> usize {
    environment.bytes().map(|byte| usize::from(byte % 17)).sum::<usize>() % COLOURS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn production_has_another_colour_than_its_neighbours() {
        for production in ["prod", "production"] {
            for other in ["staging", "stage", "stg", "preprod", "test", "qa", "uat", "dev"] {
                assert_ne!(colour(&format!("{production}-eu1")), colour(&format!("{other}-eu1")));
            }
        }

        for (one, other) in [
            ("prod-eu1", "prod-eu2"),
            ("prod-eu1", "prod-us1"),
            ("prod-eu1", "prod-ap1"),
            ("us-east-1", "us-west-1"),
            ("prd", "stg"),
            ("prd", "dev"),
            ("prod", "nonprod"),
        ] {
            assert_ne!(colour(one), colour(other), "{one} and {other}");
        }
    }

    #[test]
    fn a_value_within_a_word_is_not_shown_by_that_word() {
        for (text, expected) in [("Full by Tuesday", false), ("sda1", false), ("/dev/sda.", true)] {
            assert_eq!(has_word(text, "sda"), expected, "{text}");
        }
    }

    #[test]
    fn the_text_that_names_the_subject_is_shown() {
        for (summary, description, expected) in [
            ("A disk is full.", "db-1 has 2 % left.", "db-1 has 2 % left."),
            ("A disk is full.", "2 % are left.", "2 % are left."),
            ("db-1 is full.", "Read the runbook.", "db-1 is full."),
            ("A disk is full.", "", "A disk is full."),
        ] {
            let [shown, _] = by_relevance(summary, description, &[&Chip::whole("host", "db-1")]);
            assert_eq!(shown, expected);
        }
    }
}
