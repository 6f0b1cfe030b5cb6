//! Escaping by context, with the results of Go's `html/template`.
//!
//! A [`Page`] takes literal text and values while the template runs. The text between two values, a
//! passage, moves the context on, and the context chooses the escaping of the next value. A passage
//! is read once: when a loop comes to it again in the same context, the result is looked up.
//!
//! Go finds contexts before it runs, and refuses branches that end in different ones. Here only the
//! branches that are taken count, so the context is always that of the page itself.

mod context;
mod entity;
mod escape;
mod markup;
mod script;
mod style;

use std::collections::{HashMap, HashSet};

use tocsin_go::quote::quoted;

use crate::eval::Lookup;
use crate::tree::{Command, NodeKind, Op, Pipe, Template};
use crate::value::Value;
use crate::{TemplateError, print};
use context::{Context, Quote, Region};
use escape::Escaper;

/// A page remembers so many passages; further ones are read each time.
const PASSAGES_MAX: usize = 4096;
/// A passage of so many texts comes from a loop without values, and is not remembered.
const TEXTS_MAX: usize = 32;
/// An error quotes so many characters of a text.
const QUOTED_MAX: usize = 1024;

/// A page that is being written.
pub(crate) struct Page {
    out: String,
    /// The passage that is not read yet, and where it starts in `out`.
    passage: Passage,
    start: usize,
    /// For each passage the context after it, and what is written in its place if that differs.
    known: HashMap<Passage, (Context, Option<String>)>,
    /// Bytes of texts and values before escaping. They are bounded too, because a filter reads more than it writes.
    taken: usize,
    room: usize,
}

/// Literal text between two values.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Passage {
    context: Context,
    /// The addresses of its texts in their sources, which outlive the page.
    texts: Vec<usize>,
}

impl Page {
    /// An empty page of at most `room` bytes.
    pub(crate) fn new(room: usize) -> Self {
        let (passage, known) = Default::default();
        Self { out: String::new(), passage, start: 0, known, taken: 0, room }
    }

    /// Adds the text of an [`Op::Text`].
    pub(crate) fn text(&mut self, text: &str) -> Result<(), TemplateError> {
        self.take(text.len())?;
        self.out.push_str(text);
        if !text.is_empty() && self.passage.texts.len() < TEXTS_MAX {
            self.passage.texts.push(text.as_ptr().addr());
        }
        Ok(())
    }

    /// Adds the value of `pipe`; if that ends in an escaper, the value that goes into it.
    pub(crate) fn value(
        &mut self,
        value: &Value,
        template: &Template,
        pipe: &Pipe,
    ) -> Result<(), TemplateError> {
        self.end_passage()?;
        let context = &mut self.passage.context;
        context.meet_value();
        let own = pipe.cmds.last().and_then(escaper);
        if (own, context.region, context.quote) == (Some(Escaper::Html), Region::Plain, Quote::Bare)
        {
            return Err(disallowed(template, pipe, Escaper::Html));
        }
        let mut shown = String::new();
        let text = match value {
            Value::Nil => "",
            Value::Text(text) | Value::Safe(_, text) => text,
            _ if print::write_value(&mut shown, value, self.room) => &shown,
            _ => return Err(too_large()),
        };
        self.take(text.len())?;
        escape::write(&mut self.out, &self.passage.context, value, text, own, self.room)?;
        self.start = self.out.len();
        self.take(0)
    }

    /// The page, unless it ends inside of a tag, a comment or an element such as `<script>`.
    pub(crate) fn finish(mut self) -> Result<String, TemplateError> {
        self.end_passage()?;
        self.take(0)?;
        match &self.passage.context {
            Context { region: Region::Text, .. } => Ok(self.out),
            context => {
                Err(refusal(start(&format!("ends in a non-text context: {context}"), QUOTED_MAX)))
            }
        }
    }

    fn take(&mut self, bytes: usize) -> Result<(), TemplateError> {
        self.taken += bytes;
        if self.taken.max(self.out.len()) <= self.room { Ok(()) } else { Err(too_large()) }
    }

    fn end_passage(&mut self) -> Result<(), TemplateError> {
        let Self { out, passage, start, known, .. } = self;
        // Only open braces make a context large.
        let is_small = passage.texts.len() < TEXTS_MAX && passage.context.braces.is_empty();
        if let Some((after, changed)) = is_small.then(|| known.get(passage)).flatten() {
            passage.context.clone_from(after);
            if let Some(text) = changed {
                out.replace_range(*start.., text);
            }
        } else {
            let key = (is_small && known.len() < PASSAGES_MAX).then(|| passage.clone());
            let text = markup::read(&mut passage.context, &out[*start..])?;
            let changed = (text != out[*start..]).then_some(text);
            if let Some(text) = &changed {
                out.replace_range(*start.., text);
            }
            known.extend(key.map(|key| (key, (passage.context.clone(), changed))));
        }
        passage.texts.clear();
        Ok(())
    }
}

/// Checks what Go checks of an HTML template before it runs: that every template called is there,
/// reached or not, and that a pipeline is escaped by the template itself at its end alone.
///
/// # Errors
/// Go's message.
pub(crate) fn check(main: &Template, lookup: &dyn Lookup) -> Result<(), TemplateError> {
    let mut seen = HashSet::from([std::ptr::from_ref(main)]);
    let mut open = vec![(main, 0)];
    while let Some((template, next)) = open.pop() {
        let Some(op) = template.ops.get(next) else { continue };
        open.push((template, next + 1));
        match op {
            Op::Action(pipe) if pipe.decl.is_empty() => {
                if let Some(early) = pipe.cmds[..pipe.cmds.len() - 1].iter().find_map(escaper) {
                    return Err(disallowed(template, pipe, early));
                }
            }
            Op::Call { pos, name, .. } => match lookup.template(name) {
                None => {
                    let text = format!("no such template {}", quoted(name));
                    return Err(refusal_at(template, *pos, &text));
                }
                Some(called) if seen.insert(std::ptr::from_ref(called)) => open.push((called, 0)),
                Some(_) => {}
            },
            _ => {}
        }
    }
    Ok(())
}

/// The escaper that a command calls.
pub(crate) fn escaper(command: &Command) -> Option<Escaper> {
    let NodeKind::Function(name) = &command.args[0].kind else { return None };
    [Escaper::Html, Escaper::UrlQuery].into_iter().find(|escaper| escaper.name() == &**name)
}

fn disallowed(template: &Template, pipe: &Pipe, escaper: Escaper) -> TemplateError {
    let text = format!("predefined escaper {:?} disallowed in template", escaper.name());
    refusal_at(template, pipe.pos, &text)
}

fn refusal_at(template: &Template, pos: usize, text: &str) -> TemplateError {
    TemplateError::new(format!("html/template:{}: {text}", template.source.place(pos)))
}

fn refusal(text: &str) -> TemplateError {
    TemplateError::new(format!("html/template: {text}"))
}

fn refusal_of(what: &str, text: &str) -> TemplateError {
    refusal(&format!("{what} {}", quoted(start(text, QUOTED_MAX))))
}

fn start(text: &str, chars: usize) -> &str {
    text.char_indices().nth(chars).map_or(text, |(at, _)| &text[..at])
}

fn too_large() -> TemplateError {
    refusal("output is too large")
}

/// What follows `start`, which is compared in any case.
fn after<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    let (found, rest) = text.split_at_checked(start.len())?;
    found.eq_ignore_ascii_case(start).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_passage_is_read_once_in_each_context() {
        let mut page = Page::new(usize::MAX);
        let (open, close) = ("<a title='", "'><!-- note -->");
        for text in [open, close].repeat(100) {
            page.text(text).unwrap();
            page.end_passage().unwrap();
            page.start = page.out.len();
        }
        assert_eq!(page.known.len(), 2);
        assert_eq!(page.finish().unwrap(), "<a title=''>".repeat(100));
    }
}
