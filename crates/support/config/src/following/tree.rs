//! Edits a parsed YAML tree, to merge generated settings into a file. Nodes are immutable, so each operation returns a
//! new tree that shares the unchanged parts.

use crate::reader::diagnostic::Location;
use crate::reader::yaml::{Entry, Node, Value};
use serde_json::Value as Json;
use std::rc::Rc;

#[derive(Clone, Copy)]
pub(super) struct TreeEditor {
    /// The location that new keys and nodes get. Problems with them are reported there.
    location: Location,
}

impl TreeEditor {
    pub(super) fn new(location: Location) -> Self {
        Self { location }
    }

    /// Merges two trees recursively, like a Helm values file over its defaults. Where they are not both mappings,
    /// `upper` wins, unless it is missing or null.
    pub(super) fn overlay(self, upper: Option<&Rc<Node>>, lower: &Rc<Node>) -> Rc<Node> {
        let Some(upper) = upper.filter(|node| !matches!(node.value, Value::Null)) else {
            return lower.clone();
        };
        if !matches!((&upper.value, &lower.value), (Value::Map(_), Value::Map(_))) {
            return upper.clone();
        }

        let merged = entries(upper).into_iter().map(|entry| match child(Some(lower), &entry.key) {
            Some(lower_value) => Entry { value: self.overlay(Some(&entry.value), lower_value), ..entry },
            None => entry,
        });
        Rc::new(Self::new(upper.location).section(merged.chain(entries(lower))))
    }

    /// Sets the value at a non-empty `path`, or removes it if `value` is `None`. Missing mappings on the path are
    /// created.
    pub(super) fn set(self, section: Option<&Rc<Node>>, path: &[&str], value: Option<Rc<Node>>) -> Rc<Node> {
        // Keep a value that should have been a mapping, so that the reader reports it later.
        if let Some(node) = section
            && !matches!(node.value, Value::Map(_) | Value::Null)
        {
            return node.clone();
        }

        let key = path[0];
        let value =
            if path.len() > 1 { Some(self.set(child(section, key), &path[1..], value)) } else { value };

        let mut new_entries = section.map(|node| entries(node)).unwrap_or_default();
        match (new_entries.iter().position(|entry| entry.key == key), value) {
            (Some(index), Some(value)) => new_entries[index].value = value,
            (Some(index), None) => {
                new_entries.remove(index);
            }
            (None, Some(value)) => {
                new_entries.push(Entry { key: key.to_owned(), key_location: self.location, value })
            }
            (None, None) => {}
        }

        let location = section.map_or(self.location, |node| node.location);
        Rc::new(Self::new(location).section(new_entries))
    }

    /// Copies a mapping without the keys for which `should_remove` returns true.
    pub(super) fn remove_keys(self, section: &Node, should_remove: impl Fn(&str) -> bool) -> Rc<Node> {
        Rc::new(self.section(entries(section).into_iter().filter(|entry| !should_remove(&entry.key))))
    }

    /// Builds a mapping. If a key occurs twice, the first entry wins.
    pub(super) fn section(self, entries: impl IntoIterator<Item = Entry>) -> Node {
        Node::new(self.location, Value::Map(entries.into_iter().collect()))
    }

    /// Builds a tree from a JSON value.
    pub(super) fn node(self, value: &Json) -> Rc<Node> {
        Node::from_json(value, self.location)
    }
}

/// The value of `key` in a mapping. `None` if the mapping or the key is missing.
pub(super) fn child<'n>(section: Option<&'n Rc<Node>>, key: &str) -> Option<&'n Rc<Node>> {
    Some(&section?.entry(key)?.value)
}

/// A copy of the entries of a mapping. Empty for any other node.
pub(super) fn entries(section: &Node) -> Vec<Entry> {
    if let Value::Map(map) = &section.value { map.entries.clone() } else { Vec::new() }
}
