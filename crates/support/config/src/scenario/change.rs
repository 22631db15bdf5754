//! Settings that are changed from outside of the file, to compare what comes of them.

use crate::configuration::Overrides;
use crate::reader::diagnostic::{Code, Diagnostics, Place, suggest};
use crate::reader::file::File;
use crate::reader::yaml::{self, Dialect, Entry, Node, Value};
use serde_json::Value as Json;
use std::path::Path;
use std::rc::Rc;

/// The sections of a scenario; any other path begins in a workload.
const SECTIONS: [&str; 7] = ["seed", "end", "workloads", "providers", "speed", "timeline", "expect"];

/// A setting and its new value.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// `workloads.train.policy.idle_timeout`; or what follows a workload's name, for all of them.
    pub path: String,
    /// The value, `null` for none.
    pub value: Json,
    /// Only workloads of this kind, for a path that begins in them.
    pub kind: Option<&'static str>,
}

impl Change {
    /// The value is written as in the file.
    ///
    /// # Errors
    /// It is not valid YAML.
    pub fn new(path: &str, value: &str, kind: Option<&'static str>) -> Result<Self, Diagnostics> {
        let (overrides, no_variables) = (Overrides::default(), |_: &str| None);
        let file = File::new(Path::new("command line"), value, &no_variables, &overrides);
        let is_unset = matches!(value.trim(), "" | "~" | "null");
        let node = if is_unset { None } else { yaml::parse(value, Dialect::Ostler, &file) };
        file.verdict()?;
        Ok(Self { path: path.to_owned(), value: node.map_or(Json::Null, |node| node.to_json()), kind })
    }
}

/// The file with a changed setting.
pub(super) fn apply(root: &Rc<Node>, change: &Change, file: &File<'_>) -> Rc<Node> {
    let path: Vec<&str> = change.path.split('.').collect();
    let value = Node::of_json(&change.value, Place::default());
    if SECTIONS.contains(&path[0]) {
        return put(Some(root), &path, &value);
    }
    let workloads = root.entry("workloads").map(|entry| entry.value.clone());
    let Some(Value::Map(workloads)) = workloads.as_deref().map(|node| &node.value) else {
        return root.clone();
    };
    let is_meant = |entry: &&Entry| {
        let kind = entry.value.entry("kind").map(|kind| &kind.value.value);
        change.kind.is_none_or(|wanted| matches!(kind, Some(Value::Text(kind)) if kind == wanted))
    };
    let mut meant: Vec<&Entry> = workloads.entries.iter().filter(is_meant).collect();
    if let ["pools", pool, _, ..] = path[..] {
        meant.retain(|workload| pools(workload).any(|name| name == pool));
        if meant.is_empty() {
            let message = format!("cannot set `{}`: there is no pool `{pool}`", change.path);
            file.error(
                Code::UnknownPool,
                Place::default(),
                message,
                suggest(pool, workloads.entries.iter().flat_map(pools)),
            );
        }
    }
    meant.into_iter().fold(root.clone(), |root, workload| {
        let path = [&["workloads", workload.key.as_str()][..], &path].concat();
        put(Some(&root), &path, &value)
    })
}

fn pools(workload: &Entry) -> impl Iterator<Item = &str> {
    let pools = match workload.value.entry("pools").map(|pools| &pools.value.value) {
        Some(Value::Map(pools)) => pools.entries.as_slice(),
        _ => &[],
    };
    pools.iter().map(|pool| pool.key.as_str())
}

/// A copy of a section in which one value is another. Keys keep their order, which decides ties between pools.
fn put(section: Option<&Node>, path: &[&str], value: &Rc<Node>) -> Rc<Node> {
    let Some((key, rest)) = path.split_first() else { return value.clone() };
    let (at, mut entries) = match section.map(|node| (node.at, &node.value)) {
        Some((at, Value::Map(map))) => (at, map.entries.clone()),
        Some((at, _)) => (at, Vec::new()),
        None => (Place::default(), Vec::new()),
    };
    let place = entries.iter().position(|entry| entry.key == *key);
    let below = put(place.map(|n| &*entries[n].value), rest, value);
    match place {
        Some(n) => entries[n].value = below,
        None => entries.push(Entry { key: (*key).to_owned(), key_at: Place::default(), value: below }),
    }
    Rc::new(Node::new(at, Value::Map(entries.into_iter().collect())))
}
