//! Changes single values in YAML text and leaves all other bytes, including comments, as they are.
//!
//! A path is keys and list indexes joined by `/`. New values are given in flow style. An edit of
//! an anchored value also changes its aliases, so callers must parse and check the result.

use std::ops::Range;

use saphyr_parser::{Event, Parser, ScalarStyle};

/// YAML text. Methods return `None` where the text's form prevents an edit, as behind an alias.
pub struct Editor {
    /// The current text, without a byte order mark.
    pub text: String,
}

/// A value and its bytes in the text.
#[derive(Clone)]
struct Located {
    bytes: Range<usize>,
    shape: Shape,
    is_flow: bool,
    /// The items of a list, or the keys and values of a mapping in turn.
    children: Vec<Located>,
}

#[derive(Clone, PartialEq)]
enum Shape {
    Scalar(String),
    Null,
    Alias,
    List,
    Map,
}

impl Editor {
    /// The value at `path`, on one line in flow style.
    #[must_use]
    pub fn get(&self, path: &str) -> Option<String> {
        Some(self.flow(&self.find(path)?))
    }

    /// Whether the value at `path` is a mapping.
    #[must_use]
    pub fn is_map(&self, path: &str) -> bool {
        self.find(path).is_some_and(|value| value.shape == Shape::Map)
    }

    /// Replaces or adds a value, and creates missing parents.
    pub fn set(&mut self, path: &str, value: &str) -> Option<()> {
        if let Some(old) = self.find(path) {
            let space = if old.bytes.is_empty() { " " } else { "" };
            self.text.replace_range(old.bytes, &format!("{space}{value}"));
            return Some(());
        }

        let (parent, step) = path.rsplit_once('/').unwrap_or(("", path));
        match step.parse::<usize>() {
            Ok(_) => self.push(parent, value),
            Err(_) => self.insert(parent, step, value),
        }
    }

    /// Adds a new key to the mapping at `path`.
    pub fn insert(&mut self, path: &str, key: &str, value: &str) -> Option<()> {
        let entry = format!("{key}: {value}");
        match self.find(path).filter(|map| map.shape != Shape::Null) {
            Some(map) if map.shape == Shape::Map => self.append(&map, &entry),
            None if !path.is_empty() => self.set(path, &format!("{{{entry}}}")),
            _ => None,
        }
    }

    /// Adds an item to the end of the list at `path`.
    pub fn push(&mut self, path: &str, item: &str) -> Option<()> {
        match self.find(path).filter(|list| list.shape != Shape::Null) {
            Some(list) if list.shape == Shape::List => self.append(&list, item),
            None if !path.is_empty() => self.set(path, &format!("[{item}]")),
            _ => None,
        }
    }

    /// Removes an item from the list at `path`.
    pub fn remove(&mut self, path: &str, index: usize) -> Option<()> {
        let list = self.find(path).filter(|list| list.shape == Shape::List)?;
        let Range { start, end } = list.children.get(index)?.bytes;

        let start = if list.is_flow { start } else { self.dash_before(start)? };
        self.cut(start..end, list.is_flow);
        Some(())
    }

    /// Removes a key from the mapping at `path`, which must not begin on the line of a dash.
    pub fn remove_key(&mut self, path: &str, key: &str) -> Option<()> {
        let map = self.find(path).filter(|map| map.shape == Shape::Map)?;
        let key = Shape::Scalar(key.to_owned());
        let entry = map.children.chunks(2).find(|entry| entry[0].shape == key)?;

        self.cut(entry[0].bytes.start..entry.get(1)?.bytes.end, map.is_flow);
        Some(())
    }

    /// The keys of the mapping at `path`, or the items of its list. Anything but a scalar is empty.
    #[must_use]
    pub fn names(&self, path: &str) -> Vec<String> {
        let Some(parent) = self.find(path) else { return Vec::new() };
        let step = if parent.shape == Shape::Map { 2 } else { 1 };

        let name = |child: Located| match child.shape {
            Shape::Scalar(text) => text,
            _ => String::new(),
        };
        parent.children.into_iter().step_by(step).map(name).collect()
    }

    /// Removes an entry with its comma, or with its lines.
    fn cut(&mut self, Range { start, end }: Range<usize>, is_flow: bool) {
        let bytes = if is_flow {
            let rest = &self.text[end..];
            let rest = rest.trim_start().strip_prefix(',').unwrap_or(rest);
            start..self.text.len() - rest.trim_start_matches(' ').len()
        } else {
            let next_line = self.text[end..].find('\n').map_or(self.text.len(), |at| end + at + 1);
            self.line_start(start)..next_line
        };
        self.text.replace_range(bytes, "");
    }

    /// The line ending that the text uses.
    #[must_use]
    pub fn newline(&self) -> &'static str {
        if self.text.contains("\r\n") { "\r\n" } else { "\n" }
    }

    fn append(&mut self, parent: &Located, child: &str) -> Option<()> {
        let Some(last) = parent.children.last() else {
            self.text.insert_str(parent.bytes.start + 1, child);
            return Some(());
        };
        let end = last.bytes.end;
        if parent.is_flow {
            self.text.insert_str(end, &format!(", {child}"));
            return Some(());
        }

        let first = parent.children[0].bytes.start;
        let (start, dash) = match parent.shape {
            Shape::List => (self.dash_before(first)?, "- "),
            _ => (first, ""),
        };
        let indent = " ".repeat(start - self.line_start(start));
        let line_end = self.text[end..].find(['\r', '\n']).map_or(self.text.len(), |at| end + at);
        self.text.insert_str(line_end, &format!("{}{indent}{dash}{child}", self.newline()));
        Some(())
    }

    fn line_start(&self, at: usize) -> usize {
        self.text[..at].rfind('\n').map_or(0, |newline| newline + 1)
    }

    /// The dash that opens the list item at `item`.
    fn dash_before(&self, item: usize) -> Option<usize> {
        let mut dashes = self.text[..item].rmatch_indices('-').map(|(at, _)| at);
        dashes.find(|at| self.text[self.line_start(*at)..*at].trim().is_empty())
    }

    fn flow(&self, value: &Located) -> String {
        let children: Vec<_> = value.children.iter().map(|child| self.flow(child)).collect();
        match value.shape {
            Shape::List => format!("[{}]", children.join(", ")),
            Shape::Map => {
                let entries: Vec<_> = children.chunks(2).map(|entry| entry.join(": ")).collect();
                format!("{{{}}}", entries.join(", "))
            }
            _ => self.text[value.bytes.clone()].to_owned(),
        }
    }

    fn find(&self, path: &str) -> Option<Located> {
        let root = locate(&self.text)?;
        path.split_terminator('/').try_fold(&root, Located::child).cloned()
    }
}

impl Located {
    fn child(&self, step: &str) -> Option<&Self> {
        if self.shape == Shape::List {
            return self.children.get(step.parse::<usize>().ok()?);
        }

        let key = Shape::Scalar(step.to_owned());
        self.children.chunks(2).find(|entry| entry[0].shape == key)?.get(1)
    }
}

/// The root of the first document.
fn locate(text: &str) -> Option<Located> {
    // The parser counts characters.
    let offsets: Vec<_> = text.char_indices().map(|(at, _)| at).collect();
    let offset = |index: usize| offsets.get(index).copied().unwrap_or(text.len());
    let leaf = |bytes, shape| Located { bytes, shape, is_flow: false, children: Vec::new() };

    let mut open: Vec<Located> = Vec::new();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.ok()?;
        let start = offset(span.start.index());
        let end = offset(span.end.index());

        let value = match event {
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                let is_list = matches!(event, Event::SequenceStart(..));
                let (shape, bracket) = if is_list { (Shape::List, '[') } else { (Shape::Map, '{') };
                let is_flow = start < end && text[start..].starts_with(bracket);
                open.push(Located { is_flow, ..leaf(start..end, shape) });
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let mut closed = open.pop()?;
                closed.bytes.end = match closed.is_flow {
                    true => start + text[start..].find([']', '}'])? + 1,
                    false => closed.children.last()?.bytes.end,
                };
                closed
            }
            Event::Scalar(value, ScalarStyle::Plain, ..)
                if matches!(&*value, "" | "~" | "null") =>
            {
                if text[start..end] == value && start < end {
                    leaf(start..end, Shape::Null)
                } else {
                    // An omitted value belongs directly after its key's colon.
                    let key_end = open.last()?.children.last()?.bytes.end;
                    let at = key_end + text[key_end..].find(':')? + 1;
                    leaf(at..at, Shape::Null)
                }
            }
            Event::Scalar(value, ..) => {
                leaf(start..start + text[start..end].trim_end().len(), Shape::Scalar(value.into()))
            }
            Event::Alias(_) => leaf(start..end, Shape::Alias),
            _ => continue,
        };

        match open.last_mut() {
            Some(parent) => parent.children.push(value),
            None => return Some(value),
        }
    }
    None
}
