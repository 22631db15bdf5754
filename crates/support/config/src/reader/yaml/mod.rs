//! Parses YAML into a tree in which every key and value has its location in the file.
//!
//! Ray reads its files with PyYAML, so this parser accepts what PyYAML accepts, and follows YAML 1.1 (`yes` is true).
//! Aliases share their nodes. The size of the tree with all aliases expanded is checked before anything walks it.

mod builder;

use crate::reader::diagnostic::{Code, Location};
use crate::reader::file::SourceFile;
use crate::reader::lookalikes::{Lookalike, replace_lookalikes};
pub(crate) use crate::reader::scalar::parse_plain_scalar;
use builder::TreeBuilder;
use granit_parser::{ErrorKind, Event, Parser, ScanError, Span, options};
use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

/// The maximum size of a file. Ray's largest examples have 10 KiB, and 10,000 pools fit.
pub(crate) const MAX_BYTES: usize = 4 << 20;
/// The maximum nesting depth. `ostler.yaml` needs 8 levels, and a pod template about 15.
const MAX_DEPTH: usize = 64;
/// The maximum number of values, both as written and with all aliases expanded. Ten lines of nested aliases can expand
/// to billions of values (the "billion laughs" attack).
pub(crate) const MAX_VALUES: usize = 500_000;
/// A string counts as one more value for each this many bytes. Otherwise, a few thousand aliases of a long string could
/// exhaust the memory.
const BYTES_PER_VALUE: usize = 100;

/// A value and its location in the file.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) location: Location,
    pub(crate) value: Value,
    /// The number of values in this subtree with all aliases expanded, as counted for [`MAX_VALUES`].
    pub(crate) expanded_size: usize,
    /// Whether the value is an integer that was written with a leading zero.
    pub(crate) is_octal: bool,
}

/// The content of a [`Node`].
#[derive(Debug)]
pub(crate) enum Value {
    Null,
    /// A boolean.
    Flag(bool),
    Integer(i128),
    /// A number with a decimal point. It is kept as written (without `_`), because a float would lose digits.
    Decimal(String),
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Map),
}

/// A YAML mapping with unique keys, in the order of the file.
#[derive(Debug, Default)]
pub(crate) struct Map {
    pub(crate) entries: Vec<Entry>,
    /// The position of each key in `entries`.
    index_by_key: HashMap<String, usize>,
}

/// A key of a mapping and its value.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) key_location: Location,
    pub(crate) value: Rc<Node>,
}

impl Entry {
    /// The [`Node::expanded_size`] of the value, plus that of a long key.
    fn expanded_size(&self) -> usize {
        self.value.expanded_size.saturating_add(self.key.len() / BYTES_PER_VALUE)
    }
}

impl Map {
    fn get_mut(&mut self, key: &str) -> Option<&mut Entry> {
        self.index_by_key.get(key).map(|&index| &mut self.entries[index])
    }

    fn insert_if_absent(&mut self, entry: Entry) {
        if !self.index_by_key.contains_key(&entry.key) {
            self.index_by_key.insert(entry.key.clone(), self.entries.len());
            self.entries.push(entry);
        }
    }
}

/// If a key occurs twice, the first entry wins.
impl FromIterator<Entry> for Map {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut map = Self::default();
        for entry in entries {
            map.insert_if_absent(entry);
        }
        map
    }
}

impl Node {
    pub(crate) fn new(location: Location, value: Value) -> Self {
        let expanded_size = match &value {
            Value::List(items) => items.iter().map(|item| item.expanded_size).fold(1, usize::saturating_add),
            Value::Map(map) => map.entries.iter().map(Entry::expanded_size).fold(1, usize::saturating_add),
            Value::Text(text) | Value::Decimal(text) => 1 + text.len() / BYTES_PER_VALUE,
            _ => 1,
        };
        Self { location, value, expanded_size, is_octal: false }
    }

    /// Builds a tree for a value that does not come from the file. Its problems are reported at `location`.
    pub(crate) fn from_json(json: &serde_json::Value, location: Location) -> Rc<Self> {
        use serde_json::Value as Json;
        let value = match json {
            Json::Null => Value::Null,
            Json::Bool(flag) => Value::Flag(*flag),
            Json::Number(number) => {
                let text = number.to_string();
                text.parse().map_or(Value::Decimal(text), Value::Integer)
            }
            Json::String(text) => Value::Text(text.clone()),
            Json::Array(items) => {
                Value::List(items.iter().map(|item| Self::from_json(item, location)).collect())
            }
            Json::Object(map) => {
                let entry = |(key, value): (&String, &Json)| Entry {
                    key: key.clone(),
                    key_location: location,
                    value: Self::from_json(value, location),
                };
                Value::Map(map.iter().map(entry).collect())
            }
        };
        Rc::new(Self::new(location, value))
    }

    /// The type of the value, to complete a message such as "must be a number, not …".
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

    /// The entry with this key. `None` if the key is missing, or the node is not a mapping.
    pub(crate) fn entry(&self, key: &str) -> Option<&Entry> {
        match &self.value {
            Value::Map(map) => map.index_by_key.get(key).map(|&index| &map.entries[index]),
            _ => None,
        }
    }

    /// Converts the tree to JSON, for example for settings that Ostler only passes on.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        use serde_json::{Number, Value as Json};
        match &self.value {
            Value::Null => Json::Null,
            Value::Flag(flag) => Json::Bool(*flag),
            Value::Integer(n) => {
                Number::from_i128(*n).map_or_else(|| Json::String(n.to_string()), Json::Number)
            }
            Value::Decimal(text) => match text.parse().ok().and_then(Number::from_f64) {
                Some(number) => Json::Number(number),
                // JSON has no numbers for infinity and NaN.
                None => Json::String(text.clone()),
            },
            Value::Text(text) => Json::String(text.clone()),
            Value::List(items) => items.iter().map(|item| item.to_json()).collect(),
            Value::Map(map) => {
                map.entries.iter().map(|entry| (entry.key.clone(), entry.value.to_json())).collect()
            }
        }
    }
}

/// How to treat duplicate keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// A duplicate key is an error.
    Ostler,
    /// A duplicate key is a warning, and the last one wins, as in PyYAML.
    Ray,
}

/// Parses a text with exactly one YAML document. If that fails, reports the reason to `file` and returns `None`.
pub(crate) fn parse(text: &str, dialect: Dialect, file: &SourceFile<'_>) -> Option<Rc<Node>> {
    if text.len() > MAX_BYTES {
        let message = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        file.error(Code::TooLarge, Location::START, message, "");
        return None;
    }

    let text = &*insert_spaces_before_comments(text);
    let mut builder = TreeBuilder::new(file, dialect);
    for event in events(text) {
        match event {
            Ok((event, span)) => builder.handle_event(event, span_location(span))?,
            Err(error) => {
                let location = span_location(Span::empty(*error.marker()));
                if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) {
                    report_too_deep(file, location);
                } else {
                    report_syntax_error(text, location, &error.info(), file);
                }
                return None;
            }
        }
    }

    let Some(root) = builder.into_root().filter(|root| !matches!(root.value, Value::Null)) else {
        file.error(Code::NotOneDocument, Location::START, "the file is empty".to_owned(), "");
        return None;
    };
    if root.expanded_size > MAX_VALUES {
        report_too_many_values(file, Location::START);
        return None;
    }
    Some(root)
}

/// Rewrites `[]#x` and `"a"#x` as `[] #x` and `"a" #x`. PyYAML reads them as values with comments, but the YAML
/// standard requires the space.
fn insert_spaces_before_comments(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    if !["]#", "}#", "'#", "\"#", ",#", "[#", "{#"].iter().any(|pair| text.contains(pair)) {
        return text;
    }

    // Each repair parses the whole text again, so a longer text gets fewer repairs.
    let max_repairs = (MAX_BYTES / text.len()).min(100);
    for _ in 0..max_repairs {
        let Some(error) = first_syntax_error(&text) else { break };
        if matches!(error.kind(), ErrorKind::CommentNotSeparated)
            && let Some(offset) = error.marker().byte_offset()
            && text.as_bytes().get(offset) == Some(&b'#')
        {
            text.to_mut().insert(offset, ' ');
        } else {
            break;
        }
    }
    text
}

fn report_too_many_values(file: &SourceFile<'_>, location: Location) {
    let message = format!("with all aliases unfolded, the file is larger than {MAX_VALUES} values");
    file.error(
        Code::TooLarge,
        location,
        message,
        "shorten it, and use fewer aliases (`*name`) if it has any",
    );
}

fn report_too_deep(file: &SourceFile<'_>, location: Location) {
    file.error(Code::TooLarge, location, format!("nested deeper than {MAX_DEPTH} levels"), "");
}

/// Converts a span of the parser. A span of several lines is underlined to the end of its first line.
fn span_location(span: Span) -> Location {
    let is_single_line = span.end.line() == span.start.line();
    let length = if is_single_line { span.end.col().saturating_sub(span.start.col()) } else { usize::MAX };
    Location { line: span.start.line().max(1), column: span.start.col() + 1, length: length.max(1) }
}

fn events(text: &str) -> impl Iterator<Item = Result<(Event<'_>, Span), ScanError>> {
    // Like PyYAML, add no line break to a block scalar that ends at the end of the file.
    Parser::new_from_str_with_options(
        text,
        options! { block_scalar_eof_without_line_feed: true, emit_comments: false },
    )
}

fn first_syntax_error(text: &str) -> Option<ScanError> {
    events(text).take(MAX_VALUES).find_map(Result::err)
}

/// Reports a syntax error with its likely cause, which may be several lines above the `location` where the parser
/// stopped.
fn report_syntax_error(text: &str, location: Location, info: &str, file: &SourceFile<'_>) {
    // Blame the nearest Unicode lookalike if the parser gets past the failing line once all lookalikes are replaced.
    let nearest =
        (1..=location.line).rev().find_map(|line| Some((line, Lookalike::find_in_line(file.line(line))?)));
    if let Some((line, lookalike)) = nearest
        && first_syntax_error(&replace_lookalikes(text))
            .is_none_or(|error| error.marker().line() > location.line)
    {
        let message = format!("not valid YAML: this is {}", lookalike.name());
        let location = Location { line, column: lookalike.column, length: 1 };
        file.error(Code::BrokenYaml, location, message, lookalike.advice());
        return;
    }

    let has_tab = |line| file.line(line).trim_start_matches(' ').starts_with('\t');
    let hint = if file.line(location.line).trim_start().starts_with("```") {
        "remove the lines that begin with three backticks: they belong to Markdown"
    } else if has_tab(location.line) || has_tab(location.line - 1) {
        "indent with spaces instead of tabs"
    } else if file.line(location.line).contains("${") {
        "Ostler does not expand variables: write the value itself, or run `envsubst` on the file first"
    } else {
        "check this line and the one above it for indentation, a missing `:`, or an open quote or bracket"
    };
    file.error(Code::BrokenYaml, location, format!("not valid YAML: {info}"), hint);
}
