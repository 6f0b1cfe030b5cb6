//! YAML with places, in the dialect of go-yaml v2 in strict mode. This module alone names the YAML crates.
//!
//! Two readers share the work. `saphyr-parser` gives events with places, of which the tree is built.
//! `serde_yaml`, whose parser is libyaml as go-yaml's is, must accept the same document: what only the
//! first one takes, upstream refuses. Only the first document of a text counts.
//! libyaml is unsafe and unmaintained, so it reads only the operator's files.

pub mod edit;
mod file;
mod flow;
mod redact;
mod repair;
mod scalar;
mod section;
mod show;
mod variables;

use std::collections::HashMap;
use std::sync::Arc;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, StrInput, Tag};
use serde::Deserialize;

pub use file::{decode, read_bytes, read_file};
pub use redact::without_quoted_tokens;
use repair::Repaired;
pub use scalar::{Resolved, Scalar};
pub use section::{Field, Reading, Report, Section};
pub use show::Value;
pub use variables::{Expanded, is_placeholder};

use crate::mistake::{Mistake, Mistakes, Place};

/// More than any real file has; the builder and every reader may recurse this deep.
const DEPTH_MAX: usize = 128;
/// Nodes of the tree with all aliases followed; more is a bomb.
const NODES_MAX: usize = 400_000;
/// Bytes of text that aliases may add to a document.
const EXPANSION_MAX_BYTES: usize = 64 << 20;
/// libyaml takes quadratic time in the number of open brackets.
const LIBYAML_BRACKETS_MAX: usize = 1024;

/// A value with its place. Copies share what is below.
#[derive(Debug, Clone)]
pub struct Node {
    place: Place,
    size: TreeSize,
    kind: Kind,
    runs_on: bool,
}

/// The size of a value with all aliases followed.
#[derive(Debug, Clone, Copy)]
struct TreeSize {
    nodes: usize,
    text_bytes: usize,
    depth: usize,
}

impl TreeSize {
    const EMPTY_COLLECTION: Self = Self { nodes: 1, text_bytes: 0, depth: 1 };

    fn merged(self, other: Self) -> Self {
        Self {
            nodes: self.nodes + other.nodes,
            text_bytes: self.text_bytes + other.text_bytes,
            depth: self.depth.max(other.depth),
        }
    }

    fn add_child(&mut self, child: Self) {
        *self = self.merged(Self { depth: child.depth + 1, ..child });
    }
}

/// What a value is.
#[derive(Debug, Clone)]
pub enum Kind {
    /// Text, number, truth value or nothing.
    Scalar(Scalar),
    /// Values in order.
    List(Arc<[Node]>),
    /// Values by key, in the order of the file; merge keys are already followed.
    Map(Arc<[Entry]>),
}

/// A key and its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The key, always a scalar.
    pub key: Scalar,
    /// Where the key is.
    pub place: Place,
    /// The value.
    pub value: Node,
}

impl Node {
    /// Whether the value may have swallowed the next line or key, which may hold a secret.
    #[must_use]
    pub fn runs_on(&self) -> bool {
        self.runs_on
    }

    /// Where it begins.
    #[must_use]
    pub fn place(&self) -> Place {
        self.place
    }

    /// What it is.
    #[must_use]
    pub fn kind(&self) -> &Kind {
        &self.kind
    }

    /// Whether it is `null`, `~` or nothing at all.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(&self.kind, Kind::Scalar(scalar) if scalar.is_null())
    }
}

/// The first document of a text.
#[derive(Debug, Clone)]
pub struct Document {
    report: Report,
    /// `None` when there is nothing but comments.
    root: Option<Node>,
}

impl Document {
    /// Whether there is nothing but comments, or `null`.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.root.as_ref().is_none_or(Node::is_null)
    }

    /// The start of a further document in the text, which is left out.
    #[must_use]
    pub fn second_document(&self) -> Option<Mistake> {
        let place = self.report.second_document()?;
        let message = "a second YAML document begins here and is ignored".to_owned();
        let hint = "remove this line, and merge the keys of both documents".to_owned();
        Some(self.report.at(Some(place), "", message, Some(hint)))
    }

    /// The tree.
    #[must_use]
    pub fn root(&self) -> Option<&Node> {
        self.root.as_ref()
    }

    /// Reads the root mapping; an empty document reads as an empty one.
    /// # Errors
    /// All mistakes that the reader and the sections have found.
    pub fn read<T>(&self, read: impl FnOnce(&Section<'_>) -> T) -> Result<Reading<T>, Mistakes> {
        self.read_whole(|root| read(&root))
    }

    /// As [`Document::read`], for a reader that takes the root mapping as any other.
    /// # Errors
    /// All mistakes that the reader and the sections have found.
    pub fn read_whole<T>(
        &self,
        read: impl FnOnce(Section<'_>) -> T,
    ) -> Result<Reading<T>, Mistakes> {
        section::read(&self.report, self.root.as_ref(), read)
    }
}

/// Builds the tree of the first document. The file's name is only for messages.
/// # Errors
/// What is not YAML in upstream's dialect: the first such place, or all duplicate keys.
pub fn parse(text: &str, file: &str) -> Result<Document, Mistakes> {
    parse_file(text, file, false)
}

/// The same for a format of our own, where `<<` means what YAML says: a mapping's own keys win, and nothing is united.
/// # Errors
/// As [`parse`].
pub fn parse_ours(text: &str, file: &str) -> Result<Document, Mistakes> {
    parse_file(text, file, true)
}

/// Parses text that may come from alerts. libyaml never sees the text, and repairs are limited.
/// # Errors
/// On invalid YAML, and on a long text that needs many repairs.
pub fn parse_untrusted(text: &str) -> Result<Document, Mistakes> {
    /// Takes some hundredths of a second.
    const REPAIRS_MAX_BYTES: usize = 1 << 20;

    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let report = Report::new("", text);
    let built = build(&report, text, REPAIRS_MAX_BYTES, false);
    document(report, built)
}

fn parse_file(text: &str, file: &str, ours: bool) -> Result<Document, Mistakes> {
    // YAML allows the mark, and the stored copy of a team's file may have it.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let report = Report::new(file, text);
    let built = build(&report, text, usize::MAX, ours);

    let is_bounded = match built {
        Ok(_) => true,
        Err(Stop::Deep(_) | Stop::Bomb(_) | Stop::Large(_) | Stop::Expansion(_)) => false,
        Err(_) => bracket_depth(text) <= LIBYAML_BRACKETS_MAX,
    };
    if is_bounded {
        check_by_libyaml(text).map_err(|(place, message)| report.broken(place, message))?;
    }

    document(report, built)
}

/// The root of a tree and its duplicate keys.
type Built = Result<(Option<Node>, Vec<Mistake>), Stop>;

fn document(report: Report, built: Built) -> Result<Document, Mistakes> {
    match built {
        Err(stop) => Err(stop.mistake(&report).into()),
        Ok((root, duplicates)) if duplicates.is_empty() => Ok(Document { report, root }),
        Ok((_, duplicates)) => Err(Mistakes::new(duplicates)),
    }
}

/// The deepest nesting of brackets, including brackets in quotes and comments.
fn bracket_depth(text: &str) -> usize {
    let depths = text.bytes().scan(0_usize, |depth, byte| {
        match byte {
            b'[' | b'{' => *depth += 1,
            b']' | b'}' => *depth = depth.saturating_sub(1),
            _ => {}
        }
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

/// Builds the tree, also of what only libyaml takes. Each repair reads the text again: `repairs_bytes` of it in all.
fn build(report: &Report, text: &str, repairs_bytes: usize, ours: bool) -> Built {
    let mut repaired = Repaired::new(text, repairs_bytes);
    if let Some(start) = flow::oversized(repaired.text(), NODES_MAX) {
        return Err(Stop::Large(repaired.place(start)));
    }

    loop {
        let built = Builder::new(report, &repaired, ours).build();
        match &built {
            // The scanner reads ahead, and may reach its own limit before the builder does.
            Err(Stop::Scan(place, error)) if error.info() == "recursion limit exceeded" => {
                return Err(Stop::Deep(*place));
            }
            Err(Stop::Scan(_, error)) if repaired.repair(error) => {}
            _ => return built,
        }
    }
}

/// What libyaml says about the first document.
fn check_by_libyaml(text: &str) -> Result<(), (Option<Place>, String)> {
    let Some(document) = serde_yaml::Deserializer::from_str(text).next() else { return Ok(()) };
    serde::de::IgnoredAny::deserialize(document).map(drop).map_err(|error| {
        let place = error.location().map(|at| place_of(at.line(), at.column()));
        let text = error.to_string();
        // The place is reported apart from the text.
        let message = text.split(" at line ").next().unwrap_or(&text);
        let message = message.strip_suffix(',').unwrap_or(message);
        let origin = origin(&text).filter(|(_, line)| place.is_none_or(|at| at.line != *line));
        let origin =
            origin.map(|(what, line)| format!(", while {what} that begins in line {line}"));

        (place, format!("not valid YAML: {message}{}", origin.unwrap_or_default()))
    })
}

/// What libyaml was reading and its first line, from `…, while parsing a flow sequence at line 3
/// column 13`. That text is libyaml's own, and quotes nothing.
fn origin(error: &str) -> Option<(&str, u32)> {
    let (_, context) = error.rsplit_once(", while ")?;
    let (what, place) = context.split_once(" at line ")?;

    Some((what, place.split(' ').next()?.parse().ok()?))
}

fn place_of(line: usize, column: usize) -> Place {
    let number = |count: usize| u32::try_from(count.max(1)).unwrap_or(u32::MAX);
    Place { line: number(line), column: number(column) }
}

/// Why the tree was not built.
enum Stop {
    Scan(Place, ScanError),
    Deep(Place),
    Bomb(Place),
    Large(Place),
    Expansion(Place),
    /// A collection where a key should be.
    Key(Place),
    Other(Place, String),
}

impl Stop {
    fn mistake(self, report: &Report) -> Mistake {
        let (place, message) = match self {
            Self::Scan(place, error) => {
                let message = format!("not valid YAML: {}", error.info());
                return report.broken(Some(place), message);
            }
            Self::Key(place) => {
                return report.broken(Some(place), "a key must be a string".to_owned());
            }
            Self::Deep(place) => (place, format!("nested deeper than {DEPTH_MAX} levels")),
            Self::Bomb(place) => (place, "document contains excessive aliasing".to_owned()),
            Self::Large(place) => (place, format!("the document has more than {NODES_MAX} values")),
            Self::Expansion(place) => {
                let mib = EXPANSION_MAX_BYTES >> 20;
                (place, format!("excessive aliasing: more than {mib} MiB of text from aliases"))
            }
            Self::Other(place, message) => (place, message),
        };
        report.at(Some(place), "", message, None)
    }
}

/// A collection that is not yet closed.
struct Open {
    anchor: usize,
    place: Place,
    size: TreeSize,
    content: Content,
}

enum Content {
    List(Vec<Node>),
    Map { entries: Vec<Entry>, key: Option<(Scalar, Place)> },
}

struct Builder<'a> {
    report: &'a Report,
    text: &'a Repaired<'a>,
    /// Of a format of our own.
    ours: bool,
    open: Vec<Open>,
    anchors: HashMap<usize, Node>,
    /// Text that aliases have added so far.
    expansion_bytes: usize,
    duplicates: Vec<Mistake>,
    root: Option<Node>,
    /// Length of the text in characters.
    letters: usize,
    /// The last line has no end.
    unfinished: bool,
}

impl<'a> Builder<'a> {
    fn new(report: &'a Report, text: &'a Repaired<'a>, ours: bool) -> Self {
        Self {
            report,
            text,
            ours,
            open: Vec::new(),
            anchors: HashMap::new(),
            expansion_bytes: 0,
            duplicates: Vec::new(),
            root: None,
            letters: text.text().chars().count(),
            unfinished: !text.text().ends_with('\n'),
        }
    }

    fn build(mut self) -> Built {
        let text = self.text;
        let mut parser: Parser<'_, StrInput<'_>> = Parser::new_from_str(text.text());
        while let Some(event) = parser.next_event() {
            let (event, span) =
                event.map_err(|error| Stop::Scan(text.place(*error.marker()), error))?;
            if matches!(event, Event::DocumentEnd | Event::StreamEnd) {
                break;
            }
            self.take(event, text.place(span.start), span.end)?;
        }
        Ok((self.root, self.duplicates))
    }

    fn take(&mut self, event: Event<'_>, place: Place, end: Marker) -> Result<(), Stop> {
        match event {
            Event::Scalar(mut text, style, anchor, tag) => {
                let block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
                // What libyaml does; the parser here makes up the missing end of the last line.
                if block && self.unfinished && self.letters <= end.index() && text.ends_with('\n') {
                    text.to_mut().pop();
                }
                let plain = style == ScalarStyle::Plain;
                let has_lines =
                    self.text.place(end).line > place.line && text.contains([' ', '\n']);
                let runs_on = match style {
                    ScalarStyle::Plain => {
                        has_lines || (!text.contains('"') && redact::has_key(&text))
                    }
                    _ => has_lines && redact::has_key(&text),
                };

                let scalar = Scalar::new(text, plain, tag.as_deref().map(tag_text));
                let size = TreeSize { nodes: 1, text_bytes: scalar.text().len(), depth: 0 };
                self.add(Node { place, size, kind: Kind::Scalar(scalar), runs_on }, anchor)
            }
            Event::SequenceStart(anchor, _) => self.begin(anchor, place, Content::List(Vec::new())),
            Event::MappingStart(anchor, _) => {
                self.begin(anchor, place, Content::Map { entries: Vec::new(), key: None })
            }
            Event::SequenceEnd | Event::MappingEnd => self.end(),
            Event::Alias(anchor) => {
                let Some(node) = self.anchors.get(&anchor).cloned() else {
                    let message = "an anchor cannot contain itself".to_owned();
                    return Err(Stop::Other(place, message));
                };

                self.expansion_bytes += node.size.text_bytes;
                if self.expansion_bytes > EXPANSION_MAX_BYTES {
                    return Err(Stop::Expansion(place));
                }
                if self.open.len() + node.size.depth > DEPTH_MAX {
                    return Err(Stop::Deep(place));
                }
                self.add(node, 0)
            }
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => Ok(()),
        }
    }

    fn begin(&mut self, anchor: usize, place: Place, content: Content) -> Result<(), Stop> {
        if self.open.len() == DEPTH_MAX {
            return Err(Stop::Deep(place));
        }
        if let Some(Open { content: Content::Map { key: None, .. }, .. }) = self.open.last() {
            return Err(Stop::Key(place));
        }
        self.open.push(Open { anchor, place, size: TreeSize::EMPTY_COLLECTION, content });
        Ok(())
    }

    fn end(&mut self) -> Result<(), Stop> {
        let Some(open) = self.open.pop() else { return Ok(()) };
        let kind = match open.content {
            Content::List(items) => Kind::List(items.into()),
            Content::Map { entries, .. } => {
                self.find_duplicates(&entries);
                Kind::Map(merged(entries, self.ours)?.into())
            }
        };
        self.add(Node { place: open.place, size: open.size, kind, runs_on: false }, open.anchor)
    }

    /// Puts a finished node where it belongs.
    fn add(&mut self, node: Node, anchor: usize) -> Result<(), Stop> {
        let too_many = if self.anchors.is_empty() { Stop::Large } else { Stop::Bomb };
        if node.size.nodes > NODES_MAX {
            return Err(too_many(node.place));
        }
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        let Some(open) = self.open.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };
        match &mut open.content {
            Content::List(items) => {
                open.size.add_child(node.size);
                items.push(node);
            }
            Content::Map { entries, key } => match key.take() {
                None => {
                    let Kind::Scalar(scalar) = node.kind else {
                        return Err(Stop::Key(node.place));
                    };
                    *key = Some((scalar, node.place));
                }
                Some((name, place)) => {
                    open.size.add_child(node.size);
                    open.size.text_bytes += name.text().len();
                    entries.push(Entry { key: name, place, value: node });
                }
            },
        }
        if open.size.nodes > NODES_MAX {
            return Err(too_many(open.place));
        }
        Ok(())
    }

    fn find_duplicates(&mut self, entries: &[Entry]) {
        /// Up to here comparing all with all is faster than hashing.
        const FEW: usize = 12;
        let same = |(at, entry): (usize, &Entry)| {
            entries[..at].iter().any(|before| before.key.text() == entry.key.text())
        };
        if entries.len() <= FEW && !entries.iter().enumerate().any(same) {
            return;
        }
        let mut seen: HashMap<&str, Place> = HashMap::with_capacity(entries.len());
        for entry in entries.iter().filter(|entry| !entry.key.is_merge()) {
            if let Some(first) = seen.insert(entry.key.text(), entry.place) {
                let message =
                    format!("key {:?} is already set in line {}", redact::key(entry), first.line);
                self.duplicates.push(self.report.at(Some(entry.place), "", message, None));
            }
        }
    }
}

/// The entries with what each `<<` brings in its place.
fn merged(mut entries: Vec<Entry>, ours: bool) -> Result<Vec<Entry>, Stop> {
    /// Lists that grow are copied for each.
    const SOURCES_MAX: usize = 32;
    if !entries.iter().any(|entry| entry.key.is_merge()) {
        return Ok(entries);
    }
    if ours {
        entries.sort_by_key(|entry| !entry.key.is_merge());
    }
    let (mut given, mut sources) = (Vec::new(), 0);
    for entry in &entries {
        let value = &entry.value;
        let brought = match &value.kind {
            _ if !entry.key.is_merge() => {
                given.push(entry);
                continue;
            }
            Kind::List(items) => items,
            Kind::Map(_) | Kind::Scalar(_) => std::slice::from_ref(value),
        };
        sources += brought.len();
        if SOURCES_MAX < sources {
            return Err(Stop::Bomb(value.place));
        }
        // The first of a list wins.
        for source in brought.iter().rev() {
            let Kind::Map(entries) = &source.kind else {
                let message = "map merge requires map or sequence of maps as the value";
                return Err(Stop::Other(source.place, message.to_owned()));
            };
            given.extend(entries.iter());
        }
    }
    Ok(united(given.into_iter(), ours))
}

/// One mapping of several: what is given later wins. As go-yaml fills upstream's types, mappings are united; not in our formats.
fn united<'a>(given: impl Iterator<Item = &'a Entry>, ours: bool) -> Vec<Entry> {
    let (mut known, mut united) = (HashMap::new(), Vec::<Entry>::new());
    for entry in given {
        let at = *known.entry(entry.key.text()).or_insert(united.len());
        match united.get_mut(at) {
            None => united.push(entry.clone()),
            Some(before) => {
                let value = if ours { entry.value.clone() } else { over(&before.value, entry) };
                *before = Entry { value, ..entry.clone() };
            }
        }
    }
    united
}

/// The value of a key that had one before.
fn over(before: &Node, entry: &Entry) -> Node {
    /// Lists to which upstream's types add.
    const GROWING: [&str; 3] = ["matchers", "source_matchers", "target_matchers"];
    /// Mappings that upstream's types begin anew.
    const NEW: [&str; 3] = ["http_config", "payload", "sigv4"];
    let (key, value) = (entry.key.text(), &entry.value);
    let kind = match (&before.kind, &value.kind) {
        (Kind::List(before), Kind::List(items)) if GROWING.contains(&key) => {
            Kind::List(before.iter().chain(items.iter()).cloned().collect())
        }
        (Kind::Map(before), Kind::Map(entries)) if !NEW.contains(&key) => {
            Kind::Map(united(before.iter().chain(entries.iter()), false).into())
        }
        _ => return value.clone(),
    };
    Node { place: value.place, size: before.size.merged(value.size), kind, runs_on: false }
}

fn tag_text(tag: &Tag) -> String {
    if tag.is_yaml_core_schema() { format!("!!{}", tag.suffix) } else { tag.to_string() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The tree in one line, quoted texts in quotes.
    fn print(node: &Node) -> String {
        match node.kind() {
            Kind::Scalar(scalar) if scalar.is_null() => "null".to_owned(),
            Kind::Scalar(scalar) => scalar.text().to_owned(),
            Kind::List(items) => {
                format!("[{}]", items.iter().map(print).collect::<Vec<_>>().join(","))
            }
            Kind::Map(entries) => {
                let entry = |entry: &Entry| format!("{}:{}", entry.key.text(), print(&entry.value));
                format!("{{{}}}", entries.iter().map(entry).collect::<Vec<_>>().join(","))
            }
        }
    }

    #[track_caller]
    fn check(text: &str, expected: &str) {
        let document = parse(text, "t.yml").unwrap();
        assert_eq!(document.root().map_or_default(print), expected);
    }

    #[track_caller]
    fn check_mistake(text: &str, expected: &str) {
        let mistakes = parse(text, "t.yml").unwrap_err();
        let found: Vec<_> = mistakes.iter().map(Mistake::headline).collect();
        assert_eq!(found.join("\n"), expected);
    }

    #[test]
    fn trees_are_read_as_written() {
        check("", "");
        check("# nothing\n", "");
        check("a: 012\nb: yes\nc: 09:00\nd: 1e3", "{a:012,b:yes,c:09:00,d:1e3}");
        check("a:\nb: ~", "{a:null,b:null}");
        check("a: [monday:friday, 'x', \"y\\n\"]", "{a:[monday:friday,x,y\n]}");
        check("a: |\n  one\n  two\nb: >-\n  three\n  four", "{a:one\ntwo\n,b:three four}");
        check("\u{feff}a: b", "{a:b}");
    }

    #[test]
    fn the_first_document_counts() {
        check("a: b\n---\nc: [", "{a:b}");
        check("---\na: b\n...\n%nonsense", "{a:b}");
        check("---\n---\na: b", "null");
    }

    /// Compared with Alertmanager 0.25, which refuses only what gives a key of `match` and the like twice.
    #[test]
    fn merge_keys_count_where_they_stand() {
        check("a: &x {p: 1, q: 2}\nb: {<<: *x, q: 3}", "{a:{p:1,q:2},b:{p:1,q:3}}");
        check("a: &x {p: 1, q: 2}\nb: {q: 3, <<: *x}", "{a:{p:1,q:2},b:{q:2,p:1}}");
        check(
            "a: &x {p: 1}\nc: &y {p: 2, r: 3}\nb: {<<: [*x, *y]}\nd: {<<: *x, <<: *y}",
            "{a:{p:1},c:{p:2,r:3},b:{p:1,r:3},d:{p:2,r:3}}",
        );
        check("b: {'<<': 1}", "{b:{<<:1}}");
        check_mistake(
            "b: {<<: 1}",
            "t.yml:1:9: map merge requires map or sequence of maps as the value",
        );
        let many = format!("a: &x {{p: 1}}\nb: {{<<: [{}]}}", "*x, ".repeat(100));
        check_mistake(&many, "t.yml:2:9: document contains excessive aliasing");
    }

    #[test]
    fn own_keys_win_in_our_formats() {
        let text = "a: &x {p: 1, m: {n: 1}}\nb: {p: 2, m: {o: 2}, <<: *x}\nc: {<<: *x, p: 3}";
        let document = parse_ours(text, "t.yml").unwrap();
        let expected = "{a:{p:1,m:{n:1}},b:{p:2,m:{o:2}},c:{p:3,m:{n:1}}}";
        assert_eq!(document.root().map(print).unwrap(), expected);
    }

    #[test]
    fn matchers_and_mappings_that_are_merged_grow() {
        let grown = |key: &str, first: &str, second: &str| {
            let text = format!("- &x {{{key}: {first}}}\n- {{<<: *x, {key}: {second}}}");
            let document = parse(&text, "t.yml").unwrap();
            let Some(Kind::List(items)) = document.root().map(Node::kind) else {
                panic!("no list")
            };
            print(&items[1])
        };
        assert_eq!(grown("matchers", "[a=b]", "[c=d]"), "{matchers:[a=b,c=d]}");
        assert_eq!(grown("source_matchers", "[a=b]", "[c=d]"), "{source_matchers:[a=b,c=d]}");
        assert_eq!(grown("matchers", "[a=b]", ""), "{matchers:null}");
        assert_eq!(grown("group_by", "[a, b]", "[c]"), "{group_by:[c]}");
        assert_eq!(grown("match", "{a: b}", "{c: d}"), "{match:{a:b,c:d}}");
        assert_eq!(grown("tls_config", "{a: b, c: d}", "{c: e}"), "{tls_config:{a:b,c:e}}");
        assert_eq!(grown("http_config", "{a: b, c: d}", "{c: e}"), "{http_config:{c:e}}");
    }

    /// libyaml does not mind where lines in brackets and quotes begin.
    #[test]
    fn lines_in_brackets_and_quotes_may_begin_anywhere() {
        check(
            "a:\n  b: \"one\ntwo\n\n  three \\\n four\"\n  c: d",
            "{a:{b:one two\nthree four,c:d}}",
        );
        check("a:\n  b: 'it''s\nhere'\n  c: d", "{a:{b:it's here,c:d}}");
        check("a:\n  b: [\n  c,\n'd',\n{\ne: f\n}\n]\n  g: h", "{a:{b:[c,d,{e:f}],g:h}}");
        check("a:\n- b: [\n  'c'\n  ]#d", "{a:[{b:[c]}]}");
        check("a:\n  >-\n  b\n  c\n", "{a:b c}");
        let document = parse("a:\n  b: [\n  c, 'd\ne', f ]", "t.yml").unwrap();
        let Some(Kind::Map(entries)) = document.root().map(Node::kind) else { panic!("no map") };
        let Kind::Map(inner) = entries[0].value.kind() else { panic!("no map") };
        let Kind::List(items) = inner[0].value.kind() else { panic!("no list") };
        let places: Vec<_> =
            items.iter().map(|item| (item.place.line, item.place.column)).collect();
        assert_eq!(places, [(3, 3), (3, 6), (4, 5)]);
    }

    #[test]
    fn aliases_are_followed() {
        check("a: &x [1, 2]\nb: *x", "{a:[1,2],b:[1,2]}");
        check_mistake("a: &x [1, *x]", "t.yml:1:11: an anchor cannot contain itself");
        check_mistake("a: *x", "t.yml:1:4: not valid YAML: unknown anchor");
    }

    #[test]
    fn an_error_names_the_line_in_which_the_slip_began() {
        for (slip, what) in [
            ("wait:4h", "scanning a simple key"),
            ("by: [secret, b", "parsing a flow sequence"),
            ("by: {secret: b", "parsing a flow mapping"),
            ("by: \"secret", "scanning a quoted scalar"),
        ] {
            let text = format!("a:\n  b: c\n  {slip}\n\n  # More.\n  d:\n  - e: f\n");

            for read in [parse, parse_ours] {
                let error = read(&text, "t.yml").unwrap_err().to_string();
                assert!(error.ends_with(&format!("while {what} that begins in line 3")), "{error}");
                assert!(!error.contains("secret") && !error.contains("4h"), "{error}");
            }
        }
    }

    #[test]
    fn duplicate_keys_are_all_named() {
        let expected = "t.yml:2:1: key \"a\" is already set in line 1\nt.yml:3:11: key \"c\" is already set in line 3";
        check_mistake("a: 1\na: 2\nb: {c: 1, c: 2}", expected);
    }

    #[test]
    fn wrong_quotes_around_a_template_have_a_hint() {
        for text in
            ["a: {{ .Status }}", "a: \"{{ template \"x\" . }}\"", "a: '{{ template 'x' . }}'"]
        {
            let mistakes = parse(text, "t.yml").unwrap_err().to_string();
            assert!(mistakes.contains("single quotes around the template"), "{mistakes}");
        }
        assert!(!parse("a: [", "t.yml").unwrap_err().to_string().contains("quotes"));
    }

    #[test]
    fn what_was_copied_or_indented_wrongly_has_a_hint() {
        for (text, hint) in [
            ("a:\n\tb: c\n", "begins with a tab"),
            ("```yaml\na: b\n```\n", "Markdown code fence"),
            ("a:\n  b:\u{a0}c\n  d: e\n", "line 2 has a no-break space"),
        ] {
            let mistakes = parse(text, "t.yml").unwrap_err().to_string();
            assert!(mistakes.contains(hint), "{mistakes}");
        }
    }

    #[test]
    fn yaml_bombs_are_refused_at_once() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for at in 1..12 {
            let of = format!("*a{}, ", at - 1).repeat(10);
            text.push_str(&format!("a{at}: &a{at} [{of}]\n"));
        }
        let mistakes = parse(&text, "t.yml").unwrap_err();
        assert!(mistakes.to_string().contains("excessive aliasing"));
    }

    #[test]
    fn a_text_from_outside_is_not_read_again_for_each_of_many_repairs() {
        let lines = |count| (0..count).map(|at| format!("a{at}: 'b'#c\n")).collect::<String>();
        assert!(parse(&lines(500), "").is_ok());
        assert!(parse_untrusted(&lines(100)).is_ok());
        assert!(parse_untrusted(&lines(500)).is_err());
    }

    #[test]
    fn untrusted_text_does_not_reach_libyaml() {
        // Only libyaml refuses an empty key.
        let text = ": value";

        assert!(check_by_libyaml(text).is_err());
        assert!(parse(text, "").is_err());
        assert!(parse_untrusted(text).is_ok());
    }

    #[test]
    fn depth_is_bounded() {
        assert!(parse(&"[".repeat(100_000), "t.yml").is_err());
        let deep = format!("{}{}", "[".repeat(100), "]".repeat(100));
        assert!(parse(&deep, "t.yml").is_ok());
        let block: String = (0..2_000).map(|depth| format!("{}a:\n", " ".repeat(depth))).collect();
        assert!(parse(&block, "t.yml").is_err());
    }

    #[test]
    fn places_count_from_one() {
        let document = parse("a:\n  - b: x\n    c: |\n      y\n", "t.yml").unwrap();
        let Some(Kind::Map(entries)) = document.root().map(Node::kind) else { panic!("no map") };
        assert_eq!(entries[0].place, Place { line: 1, column: 1 });
        let Kind::List(items) = entries[0].value.kind() else { panic!("no list") };
        let Kind::Map(inner) = items[0].kind() else { panic!("no map") };
        assert_eq!(inner[0].place, Place { line: 2, column: 5 });
        // A block begins with its indicator, as in libyaml.
        assert_eq!(inner[1].value.place(), Place { line: 3, column: 8 });
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "[-a-z0-9:{}\\[\\],&*!|>'\"%@#~<? \t\n]{0,60}") {
            let _ = parse(&text, "t.yml");
        }

        #[test]
        fn no_unicode_panics(text in any::<String>()) {
            let _ = parse(&text, "t.yml");
        }

        /// Both YAML readers see the same texts.
        #[test]
        fn readers_agree(text in "[-ab1:{}\\[\\],|>'\"# \n]{0,40}") {
            let text = format!("k: {text}");
            if let (Ok(document), Some(other)) = (parse(&text, ""), serde_yaml::Deserializer::from_str(&text).next()) {
                let other = serde_yaml::Value::deserialize(other);
                if let (Some(root), Ok(other)) = (document.root(), other) {
                    prop_assert!(same(root, &other), "{text:?}: {root:?} {other:?}");
                }
            }
        }
    }

    fn same(node: &Node, other: &serde_yaml::Value) -> bool {
        match (node.kind(), other) {
            (Kind::Scalar(scalar), serde_yaml::Value::String(text)) => scalar.text() == text,
            (Kind::Scalar(_), other) => !other.is_sequence() && !other.is_mapping(),
            (Kind::List(items), serde_yaml::Value::Sequence(others)) => {
                items.len() == others.len()
                    && items.iter().zip(others).all(|(item, other)| same(item, other))
            }
            (Kind::Map(entries), serde_yaml::Value::Mapping(others)) => {
                entries.len() == others.len()
                    && entries
                        .iter()
                        .zip(others.values())
                        .all(|(entry, other)| same(&entry.value, other))
            }
            (_, serde_yaml::Value::Tagged(tagged)) => same(node, &tagged.value),
            _ => false,
        }
    }

    #[track_caller]
    fn check_limit(text: &str, expected: &str) {
        let error = parse(text, "a.yml").unwrap_err().to_string();
        assert!(error.contains(expected), "{error:.300}");
    }

    #[test]
    fn deep_brackets_do_not_reach_libyaml() {
        let brackets = "[".repeat(100_000);
        check_limit(&format!("a: {brackets}"), "nested deeper than 128 levels");
        check_limit(&format!("[a]: b\nc: {brackets}"), "a key must be a string");
    }

    #[test]
    fn many_values_are_not_called_aliasing() {
        check_limit(&"- a\n".repeat(NODES_MAX), "more than 400000 values");
    }

    #[test]
    fn too_many_values_in_brackets_are_refused_before_they_are_buffered() {
        let text = format!(r#"{{"route":{{"group_by":[{}1]}}}}"#, "1,".repeat(2_000_000));

        let allocated = allocation_counter::measure(|| check_limit(&text, "more than 400000"));

        assert!(allocated.bytes_max < 4 * text.len() as u64, "{allocated:?}");
    }

    #[test]
    fn nesting_through_aliases_is_limited() {
        let nested = |inner| format!("{}{inner}{}", "[".repeat(100), "]".repeat(100));
        check_limit(&format!("a: &a {}\nb: {}", nested("x"), nested("*a")), "nested deeper");
    }

    #[test]
    fn text_from_aliases_is_limited() {
        let long = "x".repeat(100_000);
        let text = |value: &str, count| format!("a: &a {value}\nb: [{}]", "*a,".repeat(count));

        assert!(parse(&text(&long, 100), "").is_ok());
        check_limit(&text(&long, 1000), "64 MiB of text from aliases");
        check_limit(&text(&format!("{{? {long} : 1}}"), 1000), "excessive aliasing");
    }
}
