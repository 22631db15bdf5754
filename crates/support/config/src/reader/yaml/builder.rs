//! Builds the tree of [`Node`]s from the events of the YAML parser. It resolves anchors, aliases and merge keys,
//! reports duplicate keys, and enforces the limits on size and depth.

use super::{
    BYTES_PER_VALUE, Dialect, Entry, MAX_DEPTH, MAX_VALUES, Map, Node, Value, report_too_deep,
    report_too_many_values,
};
use crate::reader::diagnostic::{Code, Location};
use crate::reader::file::SourceFile;
use crate::reader::hints::comma_hint;
use crate::reader::lookalikes::Lookalike;
use crate::reader::scalar::{parse_plain_scalar, parse_scalar};
use granit_parser::{Event, ScalarStyle, Tag};
use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum CollectionKind {
    List,
    Map,
}

/// A list or mapping whose end has not been reached yet.
#[derive(Default)]
struct OpenCollection {
    location: Location,
    /// The parser's id for the anchor of the collection, or 0 if it has none.
    anchor: usize,
    is_map: bool,
    /// The items so far, if this is a list.
    items: Vec<Rc<Node>>,
    /// The entries so far, if this is a mapping.
    map: Map,
    /// The key whose value comes next. `None` if a key comes next.
    pending_key: Option<PendingKey>,
    /// The values of merge keys. They are applied at the end of the mapping, so that its own keys take precedence.
    merge_sources: Vec<Rc<Node>>,
}

/// A key of a mapping whose value has not been read yet.
struct PendingKey {
    text: String,
    location: Location,
    /// Whether this is the merge key, `<<`.
    is_merge: bool,
}

/// Receives the events of one YAML text in order, and assembles its tree.
pub(super) struct TreeBuilder<'n> {
    file: &'n SourceFile<'n>,
    dialect: Dialect,
    /// The open collections, with the innermost last.
    stack: Vec<OpenCollection>,
    /// The completed nodes that have an anchor, by its id.
    anchors: HashMap<usize, Rc<Node>>,
    /// The number of events and merged keys so far, which [`MAX_VALUES`] limits.
    value_count: usize,
    root: Option<Rc<Node>>,
    /// Where the current document starts.
    document_start: Location,
}

impl<'n> TreeBuilder<'n> {
    pub(super) fn new(file: &'n SourceFile<'n>, dialect: Dialect) -> Self {
        Self {
            file,
            dialect,
            stack: Vec::new(),
            anchors: HashMap::new(),
            value_count: 0,
            root: None,
            document_start: Location::START,
        }
    }

    /// The finished tree. `None` if the text has no document.
    pub(super) fn into_root(self) -> Option<Rc<Node>> {
        self.root
    }

    /// Adds one parser event to the tree. Returns `None` after reporting an error that makes it pointless to continue.
    pub(super) fn handle_event(&mut self, event: Event<'_>, location: Location) -> Option<()> {
        self.value_count += 1;
        if self.value_count > MAX_VALUES {
            report_too_many_values(self.file, location);
            return None;
        }

        // A value outside of any collection is the root of a document, and a file may have only one.
        let is_value =
            matches!(event, Event::Scalar { .. } | Event::SequenceStart { .. } | Event::MappingStart { .. });
        if is_value && self.stack.is_empty() {
            // Ignore the empty document that a stray `---` creates.
            if let Event::Scalar { value: text, style: ScalarStyle::Plain { .. }, .. } = &event
                && matches!(parse_plain_scalar(text), Value::Null)
            {
                return Some(());
            }
            if self.root.is_some() {
                let message = "a second document starts here, but there can be only one".to_owned();
                let hint = "remove it together with its `---`";
                self.file.error(Code::NotOneDocument, self.document_start, message, hint);
                return None;
            }
        }

        match event {
            Event::DocumentStart { .. } => self.document_start = location,
            Event::Alias { anchor_id, .. } => {
                // An anchor is registered when its node is complete, so it is missing only inside that node.
                let Some(node) = self.anchors.get(&anchor_id).cloned() else {
                    self.file.error(Code::TooLarge, location, "this alias contains itself".to_owned(), "");
                    return None;
                };
                self.add_node(node, location);
            }
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                self.add_scalar(value, style, anchor_id, tag.as_deref(), location)
            }
            Event::SequenceStart { anchor_id, .. } => {
                self.open_collection(location, anchor_id, CollectionKind::List)?
            }
            Event::MappingStart { anchor_id, .. } => {
                self.open_collection(location, anchor_id, CollectionKind::Map)?
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.close_collection(),
            _ => {}
        }
        Some(())
    }

    fn add_scalar(
        &mut self,
        text: Cow<'_, str>,
        style: ScalarStyle,
        anchor: usize,
        tag: Option<&Tag>,
        location: Location,
    ) {
        let is_plain = matches!(style, ScalarStyle::Plain { .. });
        let value = match parse_scalar(&text, is_plain, tag) {
            Ok(value) => value,
            Err(message) => {
                self.file.error(Code::WrongType, location, message, "");
                Value::Text(text.to_string())
            }
        };

        if is_plain
            && !text.is_ascii()
            && let Some(lookalike) = Lookalike::find_in_plain_scalar(&text)
        {
            let message = format!("this text contains {}", lookalike.name());
            let hint = format!("{}, or put the text in quotes", lookalike.advice());
            self.file.warning(Code::Unlikely, location, message, hint);
        }

        let is_octal =
            matches!(value, Value::Integer(_)) && matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]);
        let node = self.register_anchor(Node { is_octal, ..Node::new(location, value) }, anchor);

        // A key is always a string, even if it would be a number or a boolean as a value.
        if self.expects_key() {
            let is_merge = is_plain && text == "<<";
            self.set_pending_key(PendingKey { text: text.into_owned(), location, is_merge });
        } else {
            self.add_node(node, location);
        }
    }

    /// Whether the next value is a key of the innermost mapping.
    fn expects_key(&self) -> bool {
        self.stack.last().is_some_and(|collection| collection.is_map && collection.pending_key.is_none())
    }

    fn set_pending_key(&mut self, key: PendingKey) {
        if let Some(collection) = self.stack.last_mut() {
            collection.pending_key = Some(key);
        }
    }

    /// Starts a list or a mapping. Returns `None` if none is allowed here, which is reported.
    fn open_collection(&mut self, location: Location, anchor: usize, kind: CollectionKind) -> Option<()> {
        if self.stack.len() >= MAX_DEPTH {
            report_too_deep(self.file, location);
            return None;
        }
        if self.expects_key() {
            let message = "a key must be text, not a list or a section".to_owned();
            self.file.error(Code::WrongType, location, message, "put it in quotes");
            return None;
        }

        let location = Location { length: 1, ..location };
        let is_map = kind == CollectionKind::Map;
        self.stack.push(OpenCollection { location, anchor, is_map, ..OpenCollection::default() });
        Some(())
    }

    /// Completes the innermost collection, and adds it to its parent.
    fn close_collection(&mut self) {
        let Some(mut collection) = self.stack.pop() else { return };
        for source in &collection.merge_sources {
            self.merge(source, &mut collection.map);
        }

        let value =
            if collection.is_map { Value::Map(collection.map) } else { Value::List(collection.items) };
        let node = self.register_anchor(Node::new(collection.location, value), collection.anchor);
        self.add_node(node, collection.location);
    }

    /// Applies a merge key: `<<: *source` adds the entries of `source` whose keys `target` does not have yet.
    fn merge(&mut self, source: &Node, target: &mut Map) {
        match &source.value {
            Value::Map(Map { entries, .. }) => {
                // Count the copied keys, so that many merges of a large mapping exceed `MAX_VALUES`.
                let copied = entries.iter().map(|entry| 1 + entry.key.len() / BYTES_PER_VALUE).sum();
                self.value_count = self.value_count.saturating_add(copied);
                if self.value_count <= MAX_VALUES {
                    for entry in entries {
                        target.insert_if_absent(entry.clone());
                    }
                }
            }
            Value::List(sources) => {
                for source in sources {
                    self.merge(source, target);
                }
            }
            _ => {
                let message = format!("`<<` must be a section, not {}", source.describe());
                self.file.error(Code::WrongType, source.location, message, "write `<<: *name`");
            }
        }
    }

    /// Wraps a completed node in an `Rc`, and makes it available to aliases if it has an anchor.
    fn register_anchor(&mut self, node: Node, anchor: usize) -> Rc<Node> {
        let node = Rc::new(node);
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        node
    }

    /// Adds a completed node to the innermost collection, or makes it the root. A duplicate key is reported: in Ray's
    /// dialect the last value wins, and otherwise the first.
    fn add_node(&mut self, node: Rc<Node>, location: Location) {
        let Some(collection) = self.stack.last_mut() else {
            self.root = Some(node);
            return;
        };
        if !collection.is_map {
            collection.items.push(node);
            return;
        }

        let Some(key) = collection.pending_key.take() else {
            // The node is an alias in the position of a key, so its string becomes the key.
            let text = match &node.value {
                Value::Text(text) => text.clone(),
                _ => String::new(),
            };
            self.value_count += text.len() / BYTES_PER_VALUE;
            collection.pending_key = Some(PendingKey { text, location, is_merge: false });
            return;
        };
        if key.is_merge {
            collection.merge_sources.push(node);
            return;
        }

        let entry = Entry { key: key.text, key_location: key.location, value: node };
        if let Some(previous) = collection.map.entries.last()
            && report_split_number(previous, &entry, self.file)
        {
            return;
        }

        let Some(existing) = collection.map.get_mut(&entry.key) else {
            collection.map.insert_if_absent(entry);
            return;
        };
        let message =
            format!("duplicate key `{}`, first used in line {}", entry.key, existing.key_location.line);
        if self.dialect == Dialect::Ray {
            self.file.warning(Code::DuplicateKey, entry.key_location, message, "Ray uses the last one");
            *existing = entry;
        } else {
            self.file.error(Code::DuplicateKey, entry.key_location, message, "remove one of them");
        }
    }
}

/// Reports a decimal comma as in `{price: 0,10}`, which YAML reads as a price of 0 and a key `10` without a value.
/// Returns whether it reported `entry` as the second half of such a number.
fn report_split_number(previous: &Entry, entry: &Entry, file: &SourceFile<'_>) -> bool {
    let start = previous.value.location;
    // The halves are a number and, at most 40 columns further on its line, a key that starts with a digit and has no
    // value.
    let may_be_split = matches!(previous.value.value, Value::Integer(_) | Value::Decimal(_))
        && matches!(entry.value.value, Value::Null)
        && entry.key.starts_with(|c: char| c.is_ascii_digit())
        && entry.key_location.line == start.line
        && (start.column..start.column + 40).contains(&entry.key_location.column);
    if !may_be_split || file.is_at_diagnostic_limit() {
        return false;
    }

    // Look at the source text, because `0, 10` with a space is not one number.
    let rest = file.line(start.line).chars().skip(start.column - 1);
    let text: String = rest.take_while(|c| c.is_ascii_alphanumeric() || matches!(c, ',' | '.')).collect();
    let text = text.trim_end_matches(',');
    let Some(hint) = comma_hint(text) else { return false };

    let message = format!("`{text}` is ambiguous: it may be one number, or two entries of this section");
    file.error(Code::BadForm, Location { length: text.len(), ..start }, message, hint);
    true
}
