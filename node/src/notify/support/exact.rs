//! Values that must not be guessed: destinations, secrets and custom payloads. Errors name the key.

use serde_json::Value;
use tocsin_template::TemplateError;
use url::Url;

use super::call::Call;
use super::purpose::Purpose;
use super::render::TextFormat;
use super::{directory, tree};
use crate::client::{SECRET_STAND_IN, read_secret, scrub};
use crate::config_reader::http::Source;
use crate::config_reader::tree::Tree;
use crate::message::sample;
use crate::notify::{SendError, parse_url, secret};

pub(crate) const URL_STAND_IN: &str = "https://sample.invalid/";

impl Call<'_> {
    /// Renders a value.
    /// # Errors
    /// On a template error, which no retry would mend.
    pub(crate) fn exact(&self, key: &str, template: &str) -> Result<String, SendError> {
        self.exact_like(key, template, "sample")
    }

    /// As [`Call::exact`], for a value with a syntax. `stand_in` is a valid one.
    /// # Errors
    /// As [`Call::exact`].
    pub(crate) fn exact_like(
        &self,
        key: &str,
        template: &str,
        stand_in: &str,
    ) -> Result<String, SendError> {
        let rendered = self.render(template, TextFormat::Plain);
        let is_rehearsal = self.purpose.is_rehearsal();

        // A check has warned of the template already, with its place.
        let is_known = rendered.is_err() && self.purpose == Purpose::Check;
        if is_known || (is_rehearsal && self.may_vary(template, &rendered)) {
            return Ok(stand_in.to_owned());
        }

        rendered.map_err(|error| {
            SendError::invalid(if key.ends_with("_file") {
                // The cause may quote a part of the secret.
                format!("{key}: the template in the file fails to render")
            } else if is_rehearsal {
                format!("{key}: {}", error.without_action())
            } else {
                format!("{error} (in {key})")
            })
        })
    }

    /// Whether other alerts might give another result.
    fn may_vary(&self, template: &str, rendered: &Result<String, TemplateError>) -> bool {
        let always_fails =
            |error: &TemplateError| !error.is_conditional() && !sample::may_be_at_fault(error);

        template.contains("{{")
            && !rendered.as_ref().is_err_and(always_fails)
            && self.rendering().without_data().text(template) != *rendered
    }

    /// Renders the text of a URL.
    /// # Errors
    /// As [`Call::exact`].
    pub(crate) fn exact_url(&self, key: &str, template: &str) -> Result<String, SendError> {
        if !self.purpose.is_rehearsal() {
            return self.exact(key, template);
        }

        let directory = directory::literal(template);
        let start = template.split("{{").next().unwrap_or_default().trim().to_lowercase();
        let may_be_url = |scheme: &str| scheme.starts_with(&start) || start.starts_with(scheme);

        let stand_in = match &directory {
            Some(directory) => directory.as_str(),
            None if ["http:", "https:"].into_iter().any(may_be_url) => URL_STAND_IN,
            // No value makes a URL of a text that begins so.
            None => "no URL",
        };
        self.exact_like(key, template, stand_in)
    }

    /// Renders a value whose texts are templates; see `tree.rs`.
    /// # Errors
    /// As [`Call::exact`].
    pub(crate) fn tree(&self, key: &str, tree: &Tree) -> Result<Value, SendError> {
        tree::expand(tree, &|template| self.exact(key, template))
    }

    /// Reads a secret.
    /// # Errors
    /// As [`secret`].
    pub(crate) async fn read(&self, source: &Source) -> Result<String, SendError> {
        secret(&self.parts.source(source, SECRET_STAND_IN)).await
    }

    /// Reads a secret of a service whose failures are all retried.
    /// # Errors
    /// As [`read_secret`].
    pub(crate) async fn read_retryable(&self, source: &Source) -> Result<String, SendError> {
        read_secret(&self.parts.source(source, SECRET_STAND_IN)).await
    }

    /// Reads a secret URL.
    /// # Errors
    /// As [`secret`], and on a text that is no URL.
    pub(crate) async fn read_url(&self, key: &str, source: &Source) -> Result<Url, SendError> {
        let text = secret(&self.parts.source(source, URL_STAND_IN)).await?;
        let url = match text.as_str() {
            "" => Err(SendError::invalid("the webhook's URL is empty")),
            text => parse_url(text),
        };
        url.map_err(|error| error.prefixed(&source.key(key)).of_secret(source))
    }

    /// Reads and renders a credential.
    /// # Errors
    /// As [`Call::read`] and [`Call::exact`].
    pub(crate) async fn secret(&self, key: &str, source: &Source) -> Result<String, SendError> {
        let template = self.read(source).await?;
        self.render_secret(key, source, &template)
    }

    /// Renders a credential that was read from `source`.
    /// # Errors
    /// As [`Call::exact`].
    pub(crate) fn render_secret(
        &self,
        key: &str,
        source: &Source,
        template: &str,
    ) -> Result<String, SendError> {
        self.exact(&source.key(key), template)
            .inspect(|value| scrub::note(value))
            .map_err(|error| error.of_secret_template(source, template))
    }
}
