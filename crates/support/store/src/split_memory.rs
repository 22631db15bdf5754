//! Splits the planner's state (its *memory*), so that a commit writes only what has changed.
//!
//! Most of a large memory is in two tables with an entry for each offering (a kind of machine), and those entries
//! rarely change. A store keeps each entry as a record of its own. The rest, the *outline*, is written with every
//! commit.
//!
//! The outline is itself a valid memory, with empty tables. A release that knows nothing of the entries therefore still
//! reads all timers and overrides, and fills the tables again from the configuration and the nodes.

use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The beginning of an outline. An earlier release drops this field when it writes the memory, which shows that the
/// stored entries are outdated.
const OUTLINE_PREFIX: &str = r#"{"has_entries":true,"#;
/// A smaller memory is stored whole. Splitting it would save little, and earlier releases would read less of it.
const SPLIT_BYTES_MIN: usize = 16 * 1024;

/// The JSON text of each entry of a memory's tables. A key has the form `TABLE/OFFERING`.
pub type MemoryEntries = BTreeMap<String, String>;

/// A memory, separated into the part that changes often and the entries that rarely do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitMemory {
    /// The memory without the entries. It is the whole memory if that is small, or has another structure.
    pub outline: String,
    /// The entries that were taken out. Empty if the outline is the whole memory.
    pub entries: MemoryEntries,
}

/// The fields of a memory that lead to its tables.
#[derive(Deserialize)]
struct MemoryFields<'a> {
    #[serde(borrow)]
    known_pools: Option<&'a RawValue>,
    #[serde(borrow)]
    kube: Option<KubeFields<'a>>,
}

#[derive(Deserialize)]
struct KubeFields<'a> {
    #[serde(borrow)]
    learned: Option<&'a RawValue>,
}

/// One table, as a slice of a memory's text.
struct Table<'a> {
    /// The beginning of the keys of its entries.
    key_prefix: &'static str,
    /// The position of `text` in the memory.
    start: usize,
    text: &'a str,
}

impl SplitMemory {
    /// Splits the JSON text of a memory. [`Self::join`] restores it byte for byte.
    pub fn new(memory: &str) -> Self {
        let whole = || Self { outline: memory.to_owned(), entries: MemoryEntries::new() };
        if memory.len() < SPLIT_BYTES_MIN || !memory.starts_with("{\"") {
            return whole();
        }

        let entries = Self::entries_of(memory);
        let emptied = replace_tables(memory, &MemoryEntries::new());
        let outline = format!("{OUTLINE_PREFIX}{}", &emptied[1..]);

        // A table with unsorted keys or with spaces could not be restored exactly.
        if entries.is_empty() || Self::join(&outline, &entries) != memory {
            return whole();
        }
        Self { outline, entries }
    }

    /// The entries in the tables of a whole memory, whatever its size.
    pub fn entries_of(memory: &str) -> MemoryEntries {
        let mut entries = MemoryEntries::new();
        for table in find_tables(memory) {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(table.text).unwrap_or_default();
            for (offering, entry) in fields {
                entries.insert(format!("{}{offering}", table.key_prefix), entry.get().to_owned());
            }
        }
        entries
    }

    /// Whether a stored text is an outline, and so needs its entries.
    pub fn is_outline(stored: &str) -> bool {
        stored.starts_with(OUTLINE_PREFIX)
    }

    /// Restores the whole memory. If `stored` is whole already, the entries are ignored.
    pub fn join(stored: &str, entries: &MemoryEntries) -> String {
        match stored.strip_prefix(OUTLINE_PREFIX) {
            Some(fields) => replace_tables(&format!("{{{fields}"), entries),
            None => stored.to_owned(),
        }
    }

    /// What turns `stored` into this memory's entries: the new text of each entry that differs, or `None` to delete it.
    pub fn changes_from(&self, stored: &MemoryEntries) -> BTreeMap<String, Option<String>> {
        let mut changes = BTreeMap::new();
        for key in stored.keys().filter(|key| !self.entries.contains_key(*key)) {
            changes.insert(key.clone(), None);
        }
        for (key, entry) in self.entries.iter().filter(|(key, entry)| stored.get(*key) != Some(entry)) {
            changes.insert(key.clone(), Some(entry.clone()));
        }
        changes
    }
}

/// The tables of a memory, in the order of its text. A text with another structure has none.
fn find_tables(memory: &str) -> Vec<Table<'_>> {
    let Ok(fields) = serde_json::from_str::<MemoryFields<'_>>(memory) else { return Vec::new() };
    let learned = fields.kube.and_then(|kube| kube.learned);

    let mut tables = Vec::new();
    for (key_prefix, table) in [("known_pools/", fields.known_pools), ("learned/", learned)] {
        if let Some(text) = table.map(RawValue::get) {
            // The raw value borrows from `memory`, so the difference of the addresses is its position.
            tables.push(Table { key_prefix, start: text.as_ptr().addr() - memory.as_ptr().addr(), text });
        }
    }
    tables.sort_by_key(|table| table.start);
    tables
}

/// A copy of a memory in which the tables have exactly these entries.
fn replace_tables(memory: &str, entries: &MemoryEntries) -> String {
    let mut result = String::new();
    let mut copied_to = 0;
    for table in find_tables(memory) {
        result.push_str(&memory[copied_to..table.start]);
        copied_to = table.start + table.text.len();

        let mut fields = Vec::new();
        for (key, entry) in entries {
            if let Some(offering) = key.strip_prefix(table.key_prefix) {
                fields.push(format!("{}:{entry}", serde_json::Value::from(offering)));
            }
        }
        result.push_str(&format!("{{{}}}", fields.join(",")));
    }
    result + &memory[copied_to..]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory(serial: u32, known_pools: &str) -> String {
        let large = "x".repeat(SPLIT_BYTES_MIN);
        format!(
            r#"{{"serial":{serial},"kube":{{"learned":{{"a":"{large}"}},"n":1}},"known_pools":{known_pools},"z":0}}"#
        )
    }

    #[test]
    fn the_outline_has_empty_tables_and_the_entries_restore_them() {
        let whole = memory(1, r#"{"a":{"price":1},"b/\"é":{"price":2}}"#);
        let split = SplitMemory::new(&whole);
        assert_eq!(
            split.outline,
            r#"{"has_entries":true,"serial":1,"kube":{"learned":{},"n":1},"known_pools":{},"z":0}"#
        );
        assert_eq!(SplitMemory::join(&split.outline, &split.entries), whole);
    }

    #[test]
    fn only_changed_and_removed_entries_are_changes() {
        let old = SplitMemory::new(&memory(1, r#"{"a":1,"b":2,"c":3}"#));
        let new = SplitMemory::new(&memory(2, r#"{"a":1,"b":5,"d":4}"#));
        assert_eq!(
            serde_json::json!(new.changes_from(&old.entries)),
            serde_json::json!({"known_pools/b": "5", "known_pools/c": null, "known_pools/d": "4"})
        );
    }

    #[test]
    fn a_text_that_could_not_be_restored_stays_whole() {
        let tables = [r#"{"b":1,"a":2}"#, r#"{"a": 1}"#, "[1]", "{"];
        for whole in tables.map(|table| memory(1, table)).into_iter().chain(["é".repeat(SPLIT_BYTES_MIN)]) {
            let split = SplitMemory::new(&whole);
            assert!(split.outline == whole && split.entries.is_empty());
        }
    }
}
