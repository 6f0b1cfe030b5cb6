//! Notices that a silence has changed while its form was open.

use jiff::Timestamp;
use tocsin_core::silence::{Silence, SilenceInput};

use super::fields::SilenceForm;
use super::times::{field, zone};
use crate::ui::parts::shown::Version;
use crate::ui::parts::submission::ANNOTATION;

/// The question before `input` undoes a change; `None` if nothing would be undone.
pub(super) fn question(
    form: &SilenceForm,
    input: &SilenceInput,
    current: &Silence,
    now: Timestamp,
) -> Option<String> {
    let change = Version::parse(&form.version)?.change(current, now)?;
    if is_stored(input, current) {
        return None;
    }

    let sentence = change.sentence();
    if change.has_ended {
        return Some(format!("{sentence} Update again to create a new silence."));
    }

    let time = |at| field(at, &zone(&form.zone)).replace('T', " ");
    Some(format!(
        "{sentence} It now lasts from {} to {}, with the comment “{}”. Update again \
         to overwrite that change.",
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
