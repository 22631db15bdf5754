//! YAML text to a tree in which every key and value knows its place.
//!
//! Ray reads its files with PyYAML, so this accepts what PyYAML accepts, and plain scalars mean the same (YAML 1.1:
//! `yes` is true). Aliases share nodes; how large they would be unfolded is limited before anything walks the tree.

use crate::reader::characters::{Lookalike, as_meant};
use crate::reader::diagnostic::{Code, Place};
use crate::reader::file::File;
pub(crate) use crate::reader::scalar::resolve;
use crate::reader::scalar::scalar;
use crate::reader::slips::comma_hint;
use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError, Span, options};
use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

/// Largest file. Ray's largest examples have 10 KiB; ten thousand pools fit.
pub(crate) const MAX_BYTES: usize = 4 << 20;
/// Deepest nesting. `ostler.yaml` needs 8 levels, a pod template about 15.
const MAX_DEPTH: usize = 64;
/// Most values, as written and once all aliases are unfolded: ten lines of nested aliases can stand for billions.
pub(crate) const MAX_VALUES: usize = 500_000;
/// Each so many bytes of a text count as one more value, or a few thousand aliases of a long text would fill the memory.
const TEXT_BYTES: usize = 100;

/// A value and its place.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) at: Place,
    pub(crate) value: Value,
    /// Number of values in it once all aliases are unfolded.
    pub(crate) weight: usize,
    /// It is a number that was written with a leading zero.
    pub(crate) is_octal: bool,
}

#[derive(Debug)]
pub(crate) enum Value {
    Null,
    Flag(bool),
    Integer(i128),
    /// A number with a point, as it is written (without `_`), since a float would lose digits.
    Decimal(String),
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Map),
}

/// Entries with unique keys, in the order of the file.
#[derive(Debug, Default)]
pub(crate) struct Map {
    pub(crate) entries: Vec<Entry>,
    /// Where each key is in `entries`.
    places: HashMap<String, usize>,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) key_at: Place,
    pub(crate) value: Rc<Node>,
}

impl Entry {
    fn weight(&self) -> usize {
        self.value.weight.saturating_add(self.key.len() / TEXT_BYTES)
    }
}

impl Map {
    fn get_mut(&mut self, key: &str) -> Option<&mut Entry> {
        self.places.get(key).map(|&place| &mut self.entries[place])
    }

    /// Adds an entry, unless its key is there already.
    fn add(&mut self, entry: Entry) {
        if !self.places.contains_key(&entry.key) {
            self.places.insert(entry.key.clone(), self.entries.len());
            self.entries.push(entry);
        }
    }
}

impl FromIterator<Entry> for Map {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut map = Self::default();
        entries.into_iter().for_each(|entry| map.add(entry));
        map
    }
}

impl Node {
    pub(crate) fn new(at: Place, value: Value) -> Self {
        let weight = match &value {
            Value::List(items) => items.iter().map(|item| item.weight).fold(1, usize::saturating_add),
            Value::Map(map) => map.entries.iter().map(Entry::weight).fold(1, usize::saturating_add),
            Value::Text(text) | Value::Decimal(text) => 1 + text.len() / TEXT_BYTES,
            _ => 1,
        };
        Self { at, value, weight, is_octal: false }
    }

    /// A value that is not written in the file. Its problems are reported at this place.
    pub(crate) fn of_json(json: &serde_json::Value, at: Place) -> Rc<Self> {
        use serde_json::Value as Json;
        let value = match json {
            Json::Null => Value::Null,
            Json::Bool(flag) => Value::Flag(*flag),
            Json::Number(number) => {
                let text = number.to_string();
                text.parse().map_or(Value::Decimal(text), Value::Integer)
            }
            Json::String(text) => Value::Text(text.clone()),
            Json::Array(items) => Value::List(items.iter().map(|item| Self::of_json(item, at)).collect()),
            Json::Object(map) => {
                let entry = |(key, value): (&String, &Json)| Entry {
                    key: key.clone(),
                    key_at: at,
                    value: Self::of_json(value, at),
                };
                Value::Map(map.iter().map(entry).collect())
            }
        };
        Rc::new(Self::new(at, value))
    }

    /// Completes "must be a number, not …".
    pub(crate) fn describe(&self) -> &'static str {
        match self.value {
            Value::Null => "nothing",
            Value::Flag(_) => "`true` or `false`",
            Value::Integer(_) => "a number",
            Value::Decimal(_) => "a decimal number",
            Value::Text(_) => "text",
            Value::List(_) => "a list",
            Value::Map(_) => "a section",
        }
    }

    /// The entry under a key, if this is a mapping that has it.
    pub(crate) fn entry(&self, key: &str) -> Option<&Entry> {
        match &self.value {
            Value::Map(map) => map.places.get(key).map(|&place| &map.entries[place]),
            _ => None,
        }
    }

    /// As JSON, for settings that Ostler only passes on.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        use serde_json::{Number, Value as Json};
        match &self.value {
            Value::Null => Json::Null,
            Value::Flag(flag) => Json::Bool(*flag),
            Value::Integer(n) => {
                Number::from_i128(*n).map_or_else(|| Json::String(n.to_string()), Json::Number)
            }
            // Infinities and NaN have no number in JSON.
            Value::Decimal(text) => text
                .parse()
                .ok()
                .and_then(Number::from_f64)
                .map_or_else(|| Json::String(text.clone()), Json::Number),
            Value::Text(text) => Json::String(text.clone()),
            Value::List(items) => items.iter().map(|item| item.to_json()).collect(),
            Value::Map(map) => {
                map.entries.iter().map(|entry| (entry.key.clone(), entry.value.to_json())).collect()
            }
        }
    }
}

/// Whose file it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Ostler,
    /// As for PyYAML, the last of several equal keys counts.
    Ray,
}

/// The only document of a text; `None` if it cannot be read, which is reported.
pub(crate) fn parse(text: &str, dialect: Dialect, file: &File<'_>) -> Option<Rc<Node>> {
    if text.len() > MAX_BYTES {
        let message = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        file.error(Code::TooLarge, Place::START, message, "");
        return None;
    }
    let text = &*with_spaced_comments(text);
    let mut builder = Builder {
        file,
        dialect,
        open: Vec::new(),
        anchors: HashMap::new(),
        values: 0,
        root: None,
        document_at: Place::START,
    };
    for event in events(text) {
        let (event, span) = match event {
            Ok(event) => event,
            Err(error) => {
                let at = place(Span::empty(*error.marker()));
                if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) {
                    too_deep(file, at);
                    return None;
                }
                broken(text, at, &error.info(), file);
                return None;
            }
        };
        builder.take(event, place(span))?;
    }
    let root = builder.root.filter(|root| !matches!(root.value, Value::Null));
    let Some(root) = root else {
        file.error(Code::NotOneDocument, Place::START, "the file is empty".to_owned(), "");
        return None;
    };
    if root.weight > MAX_VALUES {
        too_many_values(file, Place::START);
        return None;
    }
    Some(root)
}

/// PyYAML takes `[]#x` and `"a"#x` for values with comments, but the standard wants a space before the `#`.
fn with_spaced_comments(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    let may_lack_one = ["]#", "}#", "'#", "\"#", ",#", "[#", "{#"].iter().any(|pair| text.contains(pair));
    // Each repair parses the text once more.
    let repairs = if may_lack_one { (MAX_BYTES / text.len()).min(100) } else { 0 };
    for _ in 0..repairs {
        let error = events(&text).take(MAX_VALUES).find_map(Result::err);
        let error = error.filter(|error| matches!(error.kind(), ErrorKind::CommentNotSeparated));
        let at = error.and_then(|error| error.marker().byte_offset());
        let Some(at) = at.filter(|&at| text.as_bytes().get(at) == Some(&b'#')) else { break };
        text.to_mut().insert(at, ' ');
    }
    text
}

fn too_many_values(file: &File<'_>, at: Place) {
    let message = format!("with all aliases unfolded, the file is larger than {MAX_VALUES} values");
    file.error(Code::TooLarge, at, message, "shorten it, and use fewer aliases (`*name`) if it has any");
}

fn too_deep(file: &File<'_>, at: Place) {
    file.error(Code::TooLarge, at, format!("nested deeper than {MAX_DEPTH} levels"), "");
}

fn place(span: Span) -> Place {
    let one_line = span.end.line() == span.start.line();
    let length = if one_line { span.end.col().saturating_sub(span.start.col()) } else { usize::MAX };
    Place { line: span.start.line().max(1), column: span.start.col() + 1, length: length.max(1) }
}

fn events(text: &str) -> impl Iterator<Item = Result<(Event<'_>, Span), ScanError>> {
    // As PyYAML does, which adds no line break at the end of the file either.
    Parser::new_from_str_with_options(
        text,
        options! { block_scalar_eof_without_line_feed: true, emit_comments: false },
    )
}

/// Reports a syntax error by its cause, which may be lines above the place where the parser gave up.
fn broken(text: &str, at: Place, info: &str, file: &File<'_>) {
    let lookalike = (1..=at.line).rev().find_map(|line| Some((line, Lookalike::in_line(file.line(line))?)));
    let is_cause = |_: &(usize, Lookalike)| {
        let meant = as_meant(text);
        let error = events(&meant).take(MAX_VALUES).find_map(Result::err);
        error.is_none_or(|error| error.marker().line() > at.line)
    };
    if let Some((line, one)) = lookalike.filter(is_cause) {
        let message = format!("not valid YAML: this is {}", one.name());
        return file.error(
            Code::BrokenYaml,
            Place { line, column: one.column, length: 1 },
            message,
            one.advice(),
        );
    }
    let has_tab = |line| file.line(line).trim_start_matches(' ').starts_with('\t');
    let hint = if file.line(at.line).trim_start().starts_with("```") {
        "remove the lines that begin with three backticks: they belong to Markdown"
    } else if has_tab(at.line) || has_tab(at.line - 1) {
        "indent with spaces instead of tabs"
    } else if file.line(at.line).contains("${") {
        "Ostler does not expand variables: write the value itself, or run `envsubst` on the file first"
    } else {
        "check this line and the one above it for indentation, a missing `:`, or an open quote or bracket"
    };
    file.error(Code::BrokenYaml, at, format!("not valid YAML: {info}"), hint);
}

/// A list or mapping that is not closed yet.
#[derive(Default)]
struct Open {
    at: Place,
    anchor: usize,
    items: Vec<Rc<Node>>,
    map: Map,
    /// A mapping's key that waits for its value: its text, place, and whether it is the merge key.
    key: Option<(String, Place, bool)>,
    merged: Vec<Rc<Node>>,
    is_map: bool,
}

struct Builder<'n> {
    file: &'n File<'n>,
    dialect: Dialect,
    open: Vec<Open>,
    anchors: HashMap<usize, Rc<Node>>,
    /// Values looked at so far.
    values: usize,
    root: Option<Rc<Node>>,
    document_at: Place,
}

impl Builder<'_> {
    /// `None` if there is no point in going on; the reason has been reported.
    fn take(&mut self, event: Event<'_>, at: Place) -> Option<()> {
        self.values += 1;
        if self.values > MAX_VALUES {
            too_many_values(self.file, at);
            return None;
        }
        let is_value =
            matches!(event, Event::Scalar(..) | Event::SequenceStart(..) | Event::MappingStart(..));
        if is_value && self.open.is_empty() {
            // A stray `---` makes an empty document.
            if matches!(&event, Event::Scalar(text, ScalarStyle::Plain, ..) if matches!(resolve(text), Value::Null))
            {
                return Some(());
            }
            if self.root.is_some() {
                let message = "a second document starts here, but there can be only one".to_owned();
                self.file.error(
                    Code::NotOneDocument,
                    self.document_at,
                    message,
                    "remove it together with its `---`",
                );
                return None;
            }
        }
        match event {
            Event::DocumentStart(..) => self.document_at = at,
            Event::Alias(anchor) => match self.anchors.get(&anchor).cloned() {
                Some(node) => self.add(node, at),
                None => {
                    let message = "this alias contains itself".to_owned();
                    self.file.error(Code::TooLarge, at, message, "");
                    return None;
                }
            },
            Event::Scalar(text, style, anchor, tag) => {
                let plain = style == ScalarStyle::Plain;
                let merge = plain && text == "<<";
                let value = scalar(&text, plain, tag.as_deref());
                let value = value.unwrap_or_else(|message| {
                    self.file.error(Code::WrongType, at, message, "");
                    Value::Text(text.clone().into_owned())
                });
                if plain
                    && !text.is_ascii()
                    && let Some(one) = Lookalike::in_plain(&text)
                {
                    let message = format!("this text contains {}", one.name());
                    self.file.warning(
                        Code::Unlikely,
                        at,
                        message,
                        format!("{}, or put the text in quotes", one.advice()),
                    );
                }
                let is_octal =
                    matches!(value, Value::Integer(_)) && matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]);
                let node = self.anchored(Node { is_octal, ..Node::new(at, value) }, anchor);
                // A key is its text, whatever it would be as a value.
                if self.key_is_next() {
                    self.take_key(text.into_owned(), at, merge);
                } else {
                    self.add(node, at);
                }
            }
            Event::SequenceStart(_, anchor, _) => self.begin(at, anchor, false)?,
            Event::MappingStart(_, anchor, _) => self.begin(at, anchor, true)?,
            Event::SequenceEnd | Event::MappingEnd => self.close(),
            _ => {}
        }
        Some(())
    }

    fn key_is_next(&self) -> bool {
        self.open.last().is_some_and(|open| open.is_map && open.key.is_none())
    }

    fn begin(&mut self, at: Place, anchor: usize, is_map: bool) -> Option<()> {
        if self.open.len() >= MAX_DEPTH {
            too_deep(self.file, at);
            return None;
        }
        if self.key_is_next() {
            let message = "a key must be text, not a list or a section".to_owned();
            self.file.error(Code::WrongType, at, message, "put it in quotes");
            return None;
        }
        let at = Place { length: 1, ..at };
        self.open.push(Open { at, anchor, is_map, ..Open::default() });
        Some(())
    }

    fn close(&mut self) {
        let Some(mut open) = self.open.pop() else { return };
        for from in std::mem::take(&mut open.merged) {
            self.merge(&from, &mut open);
        }
        let value = if open.is_map { Value::Map(open.map) } else { Value::List(open.items) };
        let node = self.anchored(Node::new(open.at, value), open.anchor);
        self.add(node, open.at);
    }

    /// `<<: *base` adds the keys that are not there yet.
    fn merge(&mut self, from: &Node, open: &mut Open) {
        match &from.value {
            Value::Map(Map { entries: more, .. }) => {
                // Counted, so that a thousand merges of a large section end as too many values.
                let keys = more.iter().map(|entry| 1 + entry.key.len() / TEXT_BYTES).sum();
                self.values = self.values.saturating_add(keys);
                if self.values <= MAX_VALUES {
                    more.iter().for_each(|entry| open.map.add(entry.clone()));
                }
            }
            Value::List(several) => several.iter().for_each(|one| self.merge(one, open)),
            _ => self.file.error(
                Code::WrongType,
                from.at,
                format!("`<<` must be a section, not {}", from.describe()),
                "write `<<: *name`",
            ),
        }
    }

    fn take_key(&mut self, text: String, at: Place, merge: bool) {
        if let Some(open) = self.open.last_mut() {
            open.key = Some((text, at, merge));
        }
    }

    fn anchored(&mut self, node: Node, anchor: usize) -> Rc<Node> {
        let node = Rc::new(node);
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        node
    }

    fn add(&mut self, node: Rc<Node>, at: Place) {
        let Some(open) = self.open.last_mut() else {
            self.root = Some(node);
            return;
        };
        if !open.is_map {
            open.items.push(node);
            return;
        }
        match open.key.take() {
            None => {
                // An alias as a key: its text is the key.
                let key = match &node.value {
                    Value::Text(text) => text.clone(),
                    _ => String::new(),
                };
                self.values += key.len() / TEXT_BYTES;
                open.key = Some((key, at, false));
            }
            Some((_, _, true)) => open.merged.push(node),
            Some((key, key_at, false)) => {
                let entry = Entry { key, key_at, value: node };
                if let Some(before) = open.map.entries.last()
                    && is_split_number(before, &entry, self.file)
                {
                    return;
                }
                let Some(first) = open.map.get_mut(&entry.key) else { return open.map.add(entry) };
                let message =
                    format!("duplicate key `{}`, first used in line {}", entry.key, first.key_at.line);
                if self.dialect == Dialect::Ray {
                    self.file.warning(Code::DuplicateKey, key_at, message, "Ray uses the last one");
                    *first = entry;
                } else {
                    self.file.error(Code::DuplicateKey, key_at, message, "remove one of them");
                }
            }
        }
    }
}

/// Reports `{price: 0,10}`, which YAML reads as a price of 0 and a key `10` without a value.
fn is_split_number(before: &Entry, entry: &Entry, file: &File<'_>) -> bool {
    let start = before.value.at;
    let may_be = matches!(
        (&before.value.value, &entry.value.value),
        (Value::Integer(_) | Value::Decimal(_), Value::Null)
    ) && entry.key.starts_with(|c: char| c.is_ascii_digit())
        && entry.key_at.line == start.line
        && (start.column..start.column + 40).contains(&entry.key_at.column);
    if !may_be || file.is_full() {
        return false;
    }
    let rest = file.line(start.line).chars().skip(start.column - 1);
    let text: String = rest.take_while(|c| c.is_ascii_alphanumeric() || matches!(c, ',' | '.')).collect();
    let text = text.trim_end_matches(',');
    let Some(hint) = comma_hint(text) else { return false };
    let message = format!("`{text}` is ambiguous: it may be one number, or two entries of this section");
    file.error(Code::BadForm, Place { length: text.len(), ..start }, message, hint);
    true
}
