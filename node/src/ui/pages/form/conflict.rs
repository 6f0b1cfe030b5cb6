//! Notices that a silence has changed while its form was open.

use jiff::Timestamp;
use tocsin_core::silence::{Silence, SilenceInput, State};

use super::fields::SilenceForm;
use super::times::{field, zone};
use crate::ui::parts::submission::ANNOTATION;

/// What the form remembers of the silence that it was opened with: `MILLISECONDS:AUTHOR`.
pub(super) fn version(silence: &Silence) -> String {
    format!("{}:{}", silence.updated_at.as_millisecond(), silence.created_by)
}

/// The question before `input` undoes a change; `None` if nothing would be undone.
pub(super) fn question(
    form: &SilenceForm,
    input: &SilenceInput,
    current: &Silence,
    now: Timestamp,
) -> Option<String> {
    let (_, former_author) = form.version.split_once(':')?;
    if form.version == version(current) || is_stored(input, current) {
        return None;
    }

    // A program with a shared login names its user as the author.
    let author = Some(&*current.created_by).filter(|name| !["", former_author].contains(name));
    let who = author.or(current.logins.updater()).unwrap_or("Somebody");

    if current.state(now) == State::Expired {
        return Some(format!(
            "{who} has expired or replaced this silence since you opened the form. \
             Update again to create a new silence."
        ));
    }

    let time = |at| field(at, &zone(&form.zone)).replace('T', " ");
    Some(format!(
        "{who} has changed this silence since you opened the form. It now lasts from {} to {}, \
         with the comment “{}”. Update again to overwrite that change.",
        time(current.starts_at),
        time(current.ends_at),
        current.comment
    ))
}

/// Whether the edit keeps all that the change has left, as after a double click. Changed matchers
/// need no comparison, because they expire the silence.
fn is_stored(input: &SilenceInput, current: &Silence) -> bool {
    let annotations = current.annotations.iter().filter(|(name, _)| *name != ANNOTATION);

    input.starts_at == Some(current.starts_at)
        && input.ends_at == Some(current.ends_at)
        && input.created_by == current.created_by
        && input.comment == current.comment
        && input.annotations.iter().eq(annotations)
}
