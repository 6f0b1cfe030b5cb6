//! Go's `text/template` language, and `html/template`'s escaping by context, over values of the caller's own.
//!
//! A set of [`Templates`] is filled with named texts, then renders others over a [`Value`]. The caller gives the
//! functions, [`standard`] being those of Alertmanager; types with fields and methods are [`Object`]s. Rendering is
//! bounded in steps, depth and output, and never panics.

mod builtin;
mod call;
mod condition;
mod duration;
mod eval;
mod expr;
mod format;
mod funcs;
mod html;
mod json;
mod layout;
mod lex;
mod lint;
mod method;
mod number;
mod parse;
mod print;
mod reading;
mod regexp;
mod time;
mod tree;
mod value;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use builtin::{html_escaped, index, query_escaped};
pub use call::{Body, Function, Functions, Signature, Type};
pub use eval::{Budget, Limits};
pub use funcs::standard;
pub use lint::{Flaw, FlawKind};
pub use time::{Duration, Time, parse_time};
pub use value::{CallError, Kind, List, Map, Object, SafeKind, Value};

use eval::{Lookup, Sink};
use tree::Template;

/// A template that cannot be parsed or rendered; the text is Go's, with name, line and column.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct TemplateError {
    text: String,
    is_conditional: bool,
}

impl TemplateError {
    fn new(text: String) -> Self {
        Self { text, is_conditional: false }
    }

    /// Whether other alerts with the same status might skip the failing action, or give one of its
    /// variables another type.
    #[must_use]
    pub fn is_conditional(&self) -> bool {
        self.is_conditional
    }

    /// Whether the rendering passed one of the [`Limits`] that less data may stay within.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        let causes = ["is too large", "makes too much data", "takes too many steps"];
        causes.iter().any(|cause| self.text.ends_with(cause))
    }

    /// Position and cause, without the source of the failing action, which may hold a secret.
    #[must_use]
    pub fn without_action(&self) -> String {
        match (self.text.split_once(": executing "), self.text.rsplit_once(">: ")) {
            (Some((position, _)), Some((_, cause))) => format!("{position}: {cause}"),
            _ => self.text.clone(),
        }
    }
}

/// Named templates that can call each other. Rendering is safe from many threads at once, and copies share them.
#[derive(Clone, Debug)]
pub struct Templates {
    named: Arc<parse::ByName>,
    known: Arc<BTreeSet<&'static str>>,
    limits: Limits,
    budget: Option<Arc<dyn Budget>>,
}

impl Templates {
    /// An empty set whose texts may call `functions`, beside Go's own.
    #[must_use]
    pub fn new(functions: impl IntoIterator<Item = &'static str>) -> Self {
        let known = Arc::new(functions.into_iter().collect());
        Self { named: Arc::default(), known, limits: Limits::default(), budget: None }
    }

    /// The same set with other limits.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// The same set, whose renderings fail once the budget is spent.
    #[must_use]
    pub fn with_budget(self, budget: Arc<dyn Budget>) -> Self {
        Self { budget: Some(budget), ..self }
    }

    /// Adds what `text` defines, and the text itself as `name`. The last definition of a name wins, but one of nothing
    /// than white space replaces none.
    /// # Errors
    /// [`TemplateError`] with name and line; nothing is added then.
    pub fn add(&mut self, name: &str, text: &str) -> Result<(), TemplateError> {
        let own = self.parse(name, text)?;
        let named = Arc::make_mut(&mut self.named);
        for (name, template) in own {
            match named.get(&name) {
                Some(old) if template.is_blank() && !old.is_blank() => {}
                _ => {
                    named.insert(name, template);
                }
            }
        }
        Ok(())
    }

    /// The names defined so far, in no order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.named.keys().map(|name| &**name)
    }

    /// The text that was added with the definition of `name` that holds.
    #[must_use]
    pub fn source(&self, name: &str) -> Option<&str> {
        Some(&self.named.get(name)?.source.text)
    }

    /// Whether `text` parses, with the functions of this set.
    /// # Errors
    /// [`TemplateError`] with the line.
    pub fn check(&self, text: &str) -> Result<(), TemplateError> {
        self.parse("", text).map(|_| ())
    }

    /// The first mistake that shows without data, in `text` or a template that it calls. Assumes
    /// the [`standard`] functions. Syntax errors are left to [`Templates::check`].
    #[must_use]
    pub fn flaw(&self, text: &str) -> Option<Flaw> {
        let own = self.parse("", text).ok()?;
        lint::first_flaw(own.get("")?, &Visible { named: &self.named, own: &own })
    }

    /// Renders `text` over `data`. Templates that it defines are visible in it alone.
    /// # Errors
    /// [`TemplateError`]; nothing that was produced so far is returned.
    pub fn text(
        &self,
        text: &str,
        data: &Value,
        functions: &Functions,
    ) -> Result<String, TemplateError> {
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        self.run(text, data, functions, false)
    }

    /// Renders `text` over `data` as HTML: every value is escaped by the context that it stands in.
    /// # Errors
    /// [`TemplateError`]; also when the text ends inside a tag, attribute or script.
    pub fn html(
        &self,
        text: &str,
        data: &Value,
        functions: &Functions,
    ) -> Result<String, TemplateError> {
        if text.is_empty() {
            return Ok(String::new());
        }
        self.run(text, data, functions, true)
    }

    fn parse(&self, name: &str, text: &str) -> Result<parse::ByName, TemplateError> {
        let is_function = |name: &str| self.known.contains(name) || builtin::find(name).is_some();
        parse::parse(name, text, &is_function).map_err(TemplateError::new)
    }

    fn run(
        &self,
        text: &str,
        data: &Value,
        functions: &Functions,
        html: bool,
    ) -> Result<String, TemplateError> {
        let own = self.parse("", text)?;
        let Some(main) = own.get("") else { return Ok(String::new()) };
        let visible = Visible { named: &self.named, own: &own };
        let sink = if html {
            html::check(main, &visible)?;
            Sink::Html(Box::new(html::Page::new(self.limits.output_bytes)))
        } else {
            Sink::Text(String::new())
        };
        let budget = self.budget.as_deref();
        match eval::run(main, data, &visible, functions, &self.limits, budget, sink)? {
            Sink::Text(text) => Ok(text),
            Sink::Html(page) => page.finish(),
        }
    }
}

/// The templates that are visible in one rendering; its own take precedence.
struct Visible<'t> {
    named: &'t parse::ByName,
    own: &'t parse::ByName,
}

impl Lookup for Visible<'_> {
    fn template(&self, name: &str) -> Option<&Template> {
        let found = match (self.own.get(name), self.named.get(name)) {
            (Some(own), Some(named)) if own.is_blank() && !named.is_blank() => Some(named),
            (own, named) => own.or(named),
        };
        found.map(AsRef::as_ref)
    }
}

#[cfg(test)]
mod tests;
