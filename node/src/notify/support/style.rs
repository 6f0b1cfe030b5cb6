//! Replaces the default texts of unset keys under `--notify.style=readable`.

use tocsin_service::clock::local_zone;

use super::call::Call;
use crate::message::{Markup, Readable, is_mild};
use crate::options::Style;

/// What a key holds in the readable style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Title,
    /// A title that the service reads like its main text.
    Heading,
    /// The title and what is wrong, in one line.
    Line,
    Body,
    /// For a service without a title.
    TitleAndBody,
    Link,
    Page,
    /// A colour word of Slack's attachments.
    Colour,
}

/// How the texts of one integration are written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wording {
    pub(crate) markup: Markup,
    /// The keys that the style may fill, because the configuration leaves them unset.
    pub(crate) unset: Vec<(&'static str, Part)>,
}

impl Call<'_> {
    pub(crate) fn is_styled(&self, field: &str, template: &str) -> bool {
        self.part(field, template).is_some()
    }

    /// The colour of the message. Only the readable style tells warnings from critical alerts.
    pub(crate) fn colour<T>(&self, critical: T, warning: T, resolved: T) -> T {
        if !self.fires() {
            return resolved;
        }

        let is_warning = self.parts.style == Style::Readable && is_mild(&self.data.alerts);
        if is_warning { warning } else { critical }
    }

    /// The text that takes the place of a default template.
    pub(super) fn styled(&self, field: &str, template: &str) -> Option<String> {
        let part = self.part(field, template)?;
        let markup = self.wording.markup;
        let message =
            self.readable.get_or_init(|| Readable::new(&self.data, self.now, &local_zone()));

        Some(match part {
            Part::Title => self.inert(message.title.clone()),
            Part::Heading => markup.text(&message.title),
            Part::Line => self.inert(message.line()),
            Part::Body => message.body(markup),
            Part::TitleAndBody => {
                [markup.text(&message.title), message.body(markup)].join(markup.line_break())
            }
            Part::Link => message.link.clone(),
            Part::Page => message.page(),
            Part::Colour => self.colour("danger", "warning", "good").to_owned(),
        })
    }

    /// A default template that a file has redefined counts as the user's text.
    fn part(&self, field: &str, template: &str) -> Option<Part> {
        if self.parts.style != Style::Readable {
            return None;
        }

        let (_, part) = self.wording.unset.iter().find(|(key, _)| *key == field)?;
        let name = template.strip_prefix("{{ template \"")?.strip_suffix("\" . }}")?;
        self.parts.templates.is_built_in(name).then_some(*part)
    }
}
