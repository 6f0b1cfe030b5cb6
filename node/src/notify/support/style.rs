//! Replaces the default texts of unset keys under `--notify.style=readable`.

use tocsin_service::clock::local_zone;

use super::call::Call;
use crate::message::{Markup, Readable, is_mild, thread_title};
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
    /// The service keeps a group's messages together by their titles.
    pub(crate) is_threaded: bool,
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
        let message = self.readable.get_or_init(|| {
            let message = Readable::new(&self.data, self.now, &local_zone());
            if self.is_chat_with_styled_title() { message.with_brief_labels() } else { message }
        });

        Some(match part {
            Part::Title if self.wording.is_threaded => thread_title(&self.data),
            Part::Title => self.inert(message.title.clone()),
            Part::Heading => markup.text(&message.title),
            Part::Line => self.inert(message.line()),
            Part::Body => message.main_text(markup),
            Part::TitleAndBody => {
                [markup.text(&message.title), message.main_text(markup)].join(markup.line_break())
            }
            Part::Link => message.link().to_owned(),
            Part::Page => message.page(),
            Part::Colour => self.colour("danger", "warning", "good").to_owned(),
        })
    }

    /// The best cut of a main text that `fits`; `None` if the style has not written the text.
    pub(super) fn cut_styled(&self, text: &str, fits: impl Fn(&str) -> bool) -> Option<String> {
        let Wording { markup, unset, .. } = self.wording;
        let message = self.readable.get()?;
        let (field, _) =
            unset.iter().find(|(_, part)| matches!(part, Part::Body | Part::TitleAndBody))?;

        let head = text.strip_suffix(&message.body(*markup))?;
        let mut cuts = message.cut_bodies(*markup).map(|body| format!("{head}{body}"));
        cuts.find(|cut| fits(cut)).inspect(|_| self.warn_of_cut(field))
    }

    /// A user's own title may lack the labels that the style's title shows.
    fn is_chat_with_styled_title(&self) -> bool {
        let default_title = format!("{}.default.title", self.integration);
        let is_styled_title = |(key, part): &(&str, Part)| {
            *part == Part::TitleAndBody
                || (*key == "title" && self.parts.templates.is_built_in(&default_title))
        };

        self.wording.markup.chat.is_some() && self.wording.unset.iter().any(is_styled_title)
    }

    /// A default template that a file has redefined counts as the user's text.
    fn part(&self, field: &str, template: &str) -> Option<Part> {
        if self.parts.style != Style::Readable {
            return None;
        }

        let (_, part) = self.wording.unset.iter().find(|(key, _)| *key == field)?;
        let name = template.strip_circumfix("{{ template \"", "\" . }}")?;
        self.parts.templates.is_built_in(name).then_some(*part)
    }
}
