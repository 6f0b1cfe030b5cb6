//! Renders the text fields of an integration for a preview. Knows no client and sends nothing.

use serde::{Deserialize, Serialize};
use tocsin_service::secret::HIDDEN;

use super::call::Call;
use super::render::TextFormat;
use super::warning::SendWarning;
use crate::config_reader::tree::Tree;
use crate::message::cut::TextLimit;

const TEXT_MAX: TextLimit = TextLimit::bytes(32 << 10);

/// A field whose name contains one of these words may get a credential from a template file.
const SECRET_NAMES: [&str; 7] = ["auth", "credential", "key", "passw", "secret", "sign", "token"];

/// A rendered text field, as the API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldPreview {
    /// The key in the configuration, such as `title` or `details.firing`.
    pub name: String,
    /// The text, before the receiver cuts it to the limits of its service.
    pub text: String,
    /// Why the text is not as configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Collects the fields of one integration. Empty fields are left out.
pub(crate) struct Previewer<'a> {
    pub(crate) call: Call<'a>,
    pub(crate) fields: Vec<FieldPreview>,
    /// The first warning of each kind.
    pub(crate) warnings: Vec<SendWarning>,
    /// Whether a template contains a secret.
    pub(crate) is_secret: &'a dyn Fn(&str) -> bool,
}

impl Previewer<'_> {
    pub(crate) fn title(&mut self, name: &str, template: &str) {
        self.add(name, template, |call| call.title(name, template));
    }

    pub(crate) fn body(&mut self, name: &str, template: &str) {
        self.body_as(name, template, TextFormat::Plain);
    }

    pub(crate) fn body_as(&mut self, name: &str, template: &str, format: TextFormat) {
        self.add(name, template, |call| call.body_as(name, template, format));
    }

    /// The main text with its footer. `title` names the field that readers see with it.
    pub(crate) fn main(&mut self, name: &str, template: &str, format: TextFormat, title: &str) {
        let title = self.text_of(title);
        self.add(name, template, |call| {
            let text = call.body_as(name, template, format);
            match format {
                TextFormat::HtmlPage => call.main_page(text, &title),
                _ => call.main_text(name, &text, &title, TextLimit::NONE),
            }
        });
    }

    /// The same for a message of one line.
    pub(crate) fn main_line(&mut self, name: &str, template: &str, shown: &str) {
        self.add(name, template, |call| {
            call.main_line(name, &call.title(name, template), shown, TextLimit::NONE)
        });
    }

    fn text_of(&self, name: &str) -> String {
        let field = self.fields.iter().find(|field| field.name == name);
        field.map_or_default(|field| field.text.clone())
    }

    /// Short texts by names that the user chooses.
    pub(crate) fn titles(&mut self, name: &str, entries: &[(String, String)]) {
        for (key, template) in entries {
            self.title(&format!("{name}.{key}"), template);
        }
    }

    /// The titles and values of a chat message's fields.
    pub(crate) fn pairs<'b>(
        &mut self,
        name: &str,
        pairs: impl Iterator<Item = (&'b String, &'b String)>,
    ) {
        for (index, (title, value)) in pairs.enumerate() {
            self.title(&format!("{name}.{index}.title"), title);
            self.title(&format!("{name}.{index}.value"), value);
        }
    }

    /// A value of a custom payload, which has no replacement. A constant may be a credential.
    pub(crate) fn payload(&mut self, name: &str, template: &str) {
        if template.contains("{{") {
            self.add(name, template, |call| call.optional(name, template));
        }
    }

    /// Adds each text of a tree by `add`.
    pub(crate) fn tree(&mut self, name: &str, tree: &Tree, add: fn(&mut Self, &str, &str)) {
        match tree {
            Tree::Text(template) => add(self, name, template),
            Tree::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.tree(&format!("{name}.{index}"), item, add);
                }
            }
            Tree::Map(entries) => {
                for (key, value) in entries {
                    if let Tree::Text(key) = key {
                        self.tree(&format!("{name}.{key}"), value, add);
                    }
                }
            }
            _ => {}
        }
    }

    fn add(&mut self, name: &str, template: &str, render: impl FnOnce(&Call<'_>) -> String) {
        let is_secret =
            !template.is_empty() && (is_secret_name(name) || (self.is_secret)(template));
        let text = if is_secret { HIDDEN.to_owned() } else { render(&self.call) };
        let warning = self.call.warnings.take().pop();
        let is_new = |one: &SendWarning| self.warnings.iter().all(|known| known.kind != one.kind);
        self.warnings.extend(warning.clone().filter(is_new));
        let warning = warning.map(|warning| warning.text);

        if !text.trim().is_empty() || warning.is_some() {
            let text = TEXT_MAX.cut(&text, " (preview cut)");
            self.fields.push(FieldPreview { name: name.to_owned(), text, warning });
        }
    }
}

/// Whether the name of a field suggests a credential.
pub(crate) fn is_secret_name(name: &str) -> bool {
    let lower = name.to_lowercase();
    SECRET_NAMES.iter().any(|word| lower.contains(word))
}
