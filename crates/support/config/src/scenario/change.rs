//! Overrides settings of a scenario (an input file of the simulator) from the command line, so that the results of
//! different settings can be compared.

use super::events::ScenarioFile;
use crate::configuration::Overrides;
use crate::reader::diagnostic::{Code, Diagnostics, Location, suggest};
use crate::reader::file::SourceFile;
use crate::reader::settings::Section;
use crate::reader::yaml::{self, Dialect, Entry, Node, Value};
use serde_json::Value as Json;
use std::path::Path;
use std::rc::Rc;

/// An override of one setting of a scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// An absolute path, such as `workloads.train.policy.idle_timeout`, or a relative one that applies to all
    /// workloads, such as `policy.idle_timeout`.
    pub path: String,
    /// The new value. `null` unsets the setting.
    pub value: Json,
    /// Restricts a relative path to the workloads of this `kind`.
    pub kind: Option<&'static str>,
}

impl Change {
    /// Creates an override whose `value` is written in YAML, as in the file.
    ///
    /// # Errors
    /// `value` is not valid YAML.
    pub fn new(path: &str, value: &str, kind: Option<&'static str>) -> Result<Self, Diagnostics> {
        let overrides = Overrides::default();
        let file = SourceFile::new(Path::new("command line"), value, &|_| None, &overrides);
        let is_unset = matches!(value.trim(), "" | "~" | "null");
        let node = if is_unset { None } else { yaml::parse(value, Dialect::Ostler, &file) };
        file.into_result()?;
        Ok(Self { path: path.to_owned(), value: node.map_or(Json::Null, |node| node.to_json()), kind })
    }
}

/// Returns a copy of the scenario's YAML tree with the override applied.
pub(super) fn apply(root: &Rc<Node>, change: &Change, file: &SourceFile<'_>) -> Rc<Node> {
    let path: Vec<&str> = change.path.split('.').collect();
    // The default location marks a value that is not from the file, so its problems are reported for the command line.
    let value = Node::from_json(&change.value, Location::default());
    if is_top_level_key(path[0]) {
        return set_path(Some(root), &path, &value);
    }

    let Some(Value::Map(workloads)) = root.entry("workloads").map(|entry| &entry.value.value) else {
        return root.clone();
    };
    let mut targets: Vec<&Entry> = workloads
        .entries
        .iter()
        .filter(|workload| change.kind.is_none_or(|kind| has_kind(workload, kind)))
        .collect();

    // A setting of a pool applies only to the workloads that have this pool. It must not create the pool in others.
    if let ["pools", pool, _, ..] = path[..] {
        targets.retain(|workload| pool_names(workload).any(|name| name == pool));
        if targets.is_empty() {
            let message = format!("cannot set `{}`: there is no pool `{pool}`", change.path);
            let hint = suggest(pool, workloads.entries.iter().flat_map(pool_names));
            file.error(Code::UnknownPool, Location::default(), message, hint);
        }
    }

    let mut changed = root.clone();
    for workload in targets {
        let absolute_path = [&["workloads", workload.key.as_str()][..], &path].concat();
        changed = set_path(Some(&changed), &absolute_path, &value);
    }
    changed
}

/// Whether `key` is a setting of the scenario itself, such as `seed`. A path that begins with one is absolute, and any
/// other path is relative to the workloads.
fn is_top_level_key(key: &str) -> bool {
    Section::new::<ScenarioFile>().settings.iter().any(|setting| setting.spec.name == key)
}

fn has_kind(workload: &Entry, kind: &str) -> bool {
    let declared = workload.value.entry("kind").map(|entry| &entry.value.value);
    matches!(declared, Some(Value::Text(declared)) if declared == kind)
}

fn pool_names(workload: &Entry) -> impl Iterator<Item = &str> {
    let pools = match workload.value.entry("pools").map(|pools| &pools.value.value) {
        Some(Value::Map(pools)) => pools.entries.as_slice(),
        _ => &[],
    };
    pools.iter().map(|pool| pool.key.as_str())
}

/// Returns a copy of `section` with `value` at `path`, and creates the missing mappings on the way. Keys keep their
/// order, because it breaks ties between pools.
fn set_path(section: Option<&Node>, path: &[&str], value: &Rc<Node>) -> Rc<Node> {
    let Some((key, rest)) = path.split_first() else { return value.clone() };
    let location = section.map_or(Location::default(), |node| node.location);
    let mut entries = match section.map(|node| &node.value) {
        Some(Value::Map(map)) => map.entries.clone(),
        _ => Vec::new(),
    };

    if let Some(entry) = entries.iter_mut().find(|entry| entry.key == *key) {
        entry.value = set_path(Some(&entry.value), rest, value);
    } else {
        let value = set_path(None, rest, value);
        entries.push(Entry { key: (*key).to_owned(), key_location: Location::default(), value });
    }
    Rc::new(Node::new(location, Value::Map(entries.into_iter().collect())))
}
