//! Collects the templates in a configuration, which are tried when the template files are loaded.

use tocsin_service::mistake::Mistake;
use tocsin_service::secret::Secret;
use tocsin_service::yaml::Field;

use super::{Block, Rules};

/// A template in the configuration, with its place and its use.
#[derive(Clone, Debug)]
pub struct Text {
    /// The template; some are URLs that hold secrets.
    pub(crate) text: Secret,
    /// The place: a mistake without a message.
    pub(crate) place: Mistake,
    pub(crate) is_secret: bool,
    pub(crate) is_html: bool,
    /// Whether the template is also rendered for groups without firing alerts.
    pub(crate) gets_resolved: bool,
    /// The team whose file has the template.
    pub(crate) team: Option<String>,
}

impl Rules {
    /// Collects all templates in and below a field.
    pub(crate) fn note_templates(&self, field: &Field<'_>) {
        field.for_each_scalar(&mut |field, scalar| {
            if scalar.text().contains("{{") && !field.path().contains(".http_config.") {
                self.note_text(scalar.text(), field.mark());
            }
        });
    }

    fn note_text(&self, text: &str, place: Mistake) {
        let text = Text {
            text: text.into(),
            place,
            is_secret: false,
            is_html: false,
            gets_resolved: true,
            team: None,
        };
        self.texts.borrow_mut().push(text);
    }
}

impl Block<'_> {
    /// Collects the default template of an absent key, if a template file may have redefined it.
    pub(crate) fn note_default(&self, key: &'static str, default: &str) {
        if self.rules.has_template_files.get()
            && default.contains("{{")
            && self.field(key).is_none()
        {
            self.rules.note_text(default, self.section.mark_absent(key));
        }
    }

    /// Notes that a key is rendered as HTML, which can fail even without any action.
    pub(crate) fn note_html(&self, key: &'static str, html: &str) {
        if let Some(field) = self.given(key).filter(|_| !html.contains("{{")) {
            self.rules.note_text(html, field.mark());
        }
        self.each_text(|own_key, text| text.is_html |= own_key == key);
    }

    pub(super) fn note_secret_text(&self, key: &str) {
        self.each_text(|own_key, text| text.is_secret |= own_key == key);
    }

    /// Notes that no template of this block but those of `keys` is rendered for resolved groups.
    pub(crate) fn note_firing_only_except(&self, keys: &[&str]) {
        self.each_text(|key, text| text.gets_resolved &= keys.contains(&key));
    }

    /// Visits the templates of this block, which were collected last, with their keys.
    fn each_text(&self, visit: impl Fn(&str, &mut Text)) {
        for text in self.rules.texts.borrow_mut().iter_mut().rev() {
            let Some(rest) = text.place.path.strip_prefix(self.section.path()) else { break };
            let key = rest.trim_start_matches('.').to_owned();
            visit(&key, text);
        }
    }
}
