//! The [`Value`] trait, which converts a YAML node to the Rust type of a setting, and its implementations for numbers,
//! strings, collections and other general types.
//!
//! A *section* is a YAML mapping whose keys are declared with `settings!`. A [`Cursor`] points at the node to read, and
//! reports problems at its location. In a Ray cluster file (`is_for_ray_up`), whatever `ray up` accepts is valid, so
//! `clamp_for_ray` moves a number into its range instead of rejecting it.

mod text;

pub(crate) use text::{Address, Text, choices, read_choice, text_values};

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::document::section_schema;
use crate::reader::duration::{CENTURY, Never, parse_duration, read_duration};
use crate::reader::hints::variable_hint;
use crate::reader::quantity::{read_node_resource, read_quantity};
use crate::reader::settings::{Range, Section, Settings};
use crate::reader::yaml;
use ostler_model::{Labels, Millis, Price, Resources};
use serde::Deserialize;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// The maximum length of a pool, provider or workload name. Longer ones would not fit in DNS names and cloud tags.
const MAX_NAME_LENGTH: usize = 200;
/// The JSON schema pattern of a duration.
const DURATION_PATTERN: &str = r"^([0-9]+(\.[0-9]+)? ?(ms|s|min|m|h|d))+$";

/// A type that a setting can have.
pub(crate) trait Value: Sized {
    /// Describes the type to users, such as "a whole number". It completes the sentence "`key` must be …".
    fn description() -> String;

    /// The JSON schema of the type, limited to the setting's declared `range`.
    fn schema(range: Range) -> Json;

    /// The sections that the type contains, for the reference page.
    fn sections() -> Vec<Section> {
        Vec::new()
    }

    /// Reads the value at the cursor. If it is invalid, reports a diagnostic and returns `None`.
    fn read(cursor: &Cursor<'_>) -> Option<Self>;

    /// The value of a setting that is missing or invalid, and has no declared default.
    fn fallback(cursor: &Cursor<'_>) -> Self;
}

impl<T: Settings> Value for T {
    fn description() -> String {
        "a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        section_schema(&Section::new::<T>())
    }
    fn sections() -> Vec<Section> {
        vec![Section::new::<T>()]
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        cursor.read_section()
    }
    fn fallback(cursor: &Cursor<'_>) -> Self {
        Settings::read(cursor)
    }
}

impl<T: Value> Value for Option<T> {
    fn description() -> String {
        T::description()
    }
    fn schema(range: Range) -> Json {
        T::schema(range)
    }
    fn sections() -> Vec<Section> {
        T::sections()
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        T::read(cursor).map(Some)
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        None
    }
}

/// Implements [`Value`] for types that fall back to their `Default`. Each entry is `Type: description, schema, read;`.
macro_rules! values {
    ($($type:ty: $description:expr, $schema:expr, $read:expr;)+) => {$(
        impl Value for $type {
            fn description() -> String {
                $description.to_string()
            }
            fn schema(range: Range) -> Json {
                let schema: fn(Range) -> Json = $schema;
                schema(range)
            }
            fn read(cursor: &Cursor<'_>) -> Option<Self> {
                let read: fn(&Cursor<'_>) -> Option<Self> = $read;
                read(cursor)
            }
            fn fallback(_: &Cursor<'_>) -> Self {
                Self::default()
            }
        }
    )+};
}

values! {
    bool: "`true` or `false`", |_| json!({ "type": "boolean" }), |cursor| match cursor.value()? {
        yaml::Value::Flag(flag) => Some(*flag),
        _ => cursor.scalar_mismatch(&Self::description()),
    };
    u32: "a whole number", |range| integer_schema(range.unwrap_or(COUNT_RANGE)), |cursor| {
        read_unsigned(cursor, cursor.range.unwrap_or(COUNT_RANGE)).map(|n| n as Self)
    };
    u16: "a whole number", |_| integer_schema(PORT_RANGE), |cursor| read_unsigned(cursor, PORT_RANGE).map(|n| n as Self);
    i32: "a whole number", |_| json!({ "type": "integer" }), |cursor| {
        let n = cursor.clamp_for_ray(cursor.integer(&Self::description())?, Self::MIN.into(), Self::MAX.into());
        Self::try_from(n).ok().or_else(|| cursor.out_of_range(Self::MIN, Self::MAX))
    };
    Price: "a number", number_schema, |cursor| {
        read_scaled(cursor, 1_000_000, 1_000_000_000_000_000).map(Price)
    };
    Hundredths: "a number", number_schema, |cursor| read_scaled(cursor, 100, 100_000_000).map(|n| Self(n as u32));
    Seconds: "a number of seconds", number_schema, |cursor| {
        read_scaled(cursor, 1000, cursor.range.map_or(CENTURY, |(_, max)| max)).map(|n| Self(Millis(n)))
    };
    Minutes: "a number of minutes", number_schema, |cursor| {
        read_scaled(cursor, 60_000, CENTURY).map(|n| Self(Millis(n)))
    };
    Millis: "a duration such as `30s`", |_| json!({ "type": "string", "pattern": DURATION_PATTERN }),
        |cursor| read_duration(cursor, Never::Rejected);
    OrNever: "a duration such as `30s`, or `never`",
        |_| json!({ "anyOf": [{ "const": "never" }, { "type": "string", "pattern": DURATION_PATTERN }] }),
        |cursor| match cursor.value()? {
            yaml::Value::Text(text) if text == "never" => Some(Self(None)),
            _ => read_duration(cursor, Never::Accepted).map(|limit| Self(Some(limit))),
        };
    String: "text", |_| json!({ "type": "string", "minLength": 1 }), |cursor| {
        let text = cursor.text()?;
        if text.trim().is_empty() {
            // Ray accepts empty strings, so in its files they count as not set.
            if !cursor.file.is_for_ray_up.get() {
                cursor.error(Code::BadForm, format!("{cursor} must not be empty"), "");
            }
            return None;
        }
        Some(text.to_owned())
    };
    PathBuf: "a path", String::schema, |cursor| String::read(cursor).map(|text| cursor.file.resolve_path(&text));
    Json: "anything", |_| json!({}), |cursor| Some(cursor.node?.to_json());
    Environment: "variables and their values", BTreeMap::<Arc<str>, Arc<str>>::schema, |cursor| {
        for entry in cursor.entries().into_iter().flatten() {
            if entry.key.is_empty() || entry.key.contains(['=', '\0']) {
                let message = format!("{cursor}: `{}` is not a valid variable name", entry.key);
                entry.error_at_key(Code::BadForm, message, "");
            }
        }
        Value::read(cursor).map(Self)
    };
    Resources: "resources and their quantities", quantities_schema, |cursor| {
        cursor.read_map::<Arc<str>, _, _>(read_quantity)
    };
    NodeResources: "resources and their quantities", quantities_schema, |cursor| {
        cursor.read_map::<Arc<str>, _, _>(read_node_resource).map(Self)
    };
}

/// The allowed values of a `u32` setting that declares no range.
const COUNT_RANGE: (u64, u64) = (0, 1_000_000);
const PORT_RANGE: (u64, u64) = (0, 65_535);

fn integer_schema((min, max): (u64, u64)) -> Json {
    json!({ "type": "integer", "minimum": min, "maximum": max })
}

fn number_schema(_: Range) -> Json {
    json!({ "type": "number", "minimum": 0 })
}

fn quantities_schema(_: Range) -> Json {
    json!({ "type": "object", "additionalProperties": { "type": ["number", "string"], "minimum": 0 } })
}

/// Reads a whole number in an inclusive range.
fn read_unsigned(cursor: &Cursor<'_>, (min, max): (u64, u64)) -> Option<u64> {
    let number = cursor.clamp_for_ray(cursor.integer("a whole number")?, min.into(), max.into());
    match u64::try_from(number) {
        Ok(number) if (min..=max).contains(&number) => Some(number),
        _ => cursor.out_of_range(min, max),
    }
}

/// Reads a number, multiplies it by `scale` and rounds it: `1.5` with a scale of 1000 is 1500. `max` limits the result.
fn read_scaled(cursor: &Cursor<'_>, scale: u64, max: u64) -> Option<u64> {
    let number = match cursor.value()? {
        yaml::Value::Decimal(text) if text.eq_ignore_ascii_case(".inf") => f64::INFINITY,
        yaml::Value::Decimal(text) => text.parse().unwrap_or(f64::NAN),
        _ => cursor.integer("a number")? as f64,
    };
    let scaled = cursor.clamp_for_ray((number * scale as f64).round(), 0.0, max as f64);
    if (0.0..=max as f64).contains(&scaled) {
        Some(scaled as u64)
    } else {
        cursor.out_of_range(0, max / scale)
    }
}

impl<'a> Cursor<'a> {
    fn value(&self) -> Option<&'a yaml::Value> {
        self.node.map(|node| &node.value)
    }

    /// Reads a string, which may be empty.
    pub(crate) fn text(&self) -> Option<&'a str> {
        match self.value()? {
            yaml::Value::Text(text) => {
                self.check_variables(text);
                Some(text)
            }
            yaml::Value::List(_) | yaml::Value::Map(_) | yaml::Value::Null => self.mismatch("text", ""),
            _ => self.mismatch("text", "put it in quotes"),
        }
    }

    /// Warns about a shell variable in a string, because Ostler does not expand it. Commands, list items (which may be
    /// arguments) and scripts are exempt, because a shell may expand theirs.
    fn check_variables(&self, text: &str) {
        let is_command =
            self.key.is_empty() || self.key.contains("command") || text.contains(char::is_whitespace);
        if !is_command
            && !self.file.is_for_ray_up.get()
            && let Some(hint) = variable_hint(text)
        {
            self.warning(Code::Unlikely, format!("{self} is used as it is written, with its `$`"), hint);
        }
    }

    /// Reads a string or an integer as a string, for settings that accept both `3` and `10%`.
    pub(crate) fn scalar(&self) -> Option<String> {
        match self.value()? {
            yaml::Value::Integer(n) => Some(n.to_string()),
            _ => self.text().map(str::to_owned),
        }
    }

    /// Reports that the value is not between `min` and `max`. Always returns `None`.
    pub(crate) fn out_of_range<T>(&self, min: impl fmt::Display, max: impl fmt::Display) -> Option<T> {
        self.error(Code::OutOfRange, format!("{self} must be between {min} and {max}"), "");
        None
    }

    /// Reads a mapping, with `read` for each value. Returns `None` if any value is invalid.
    fn read_map<K: for<'k> From<&'k str>, V, C: FromIterator<(K, V)>>(
        &self,
        read: impl Fn(&Cursor<'_>) -> Option<V>,
    ) -> Option<C> {
        let Some(entries) = self.entries() else {
            return self.mismatch("a section", "write `{NAME: VALUE}`");
        };
        collect_all(entries.map(|entry| Some((entry.key.into(), read(&entry)?))))
    }
}

/// Like `collect::<Option<C>>()`, but does not stop at the first `None`, so that every invalid item is reported.
fn collect_all<T, C: FromIterator<T>>(items: impl Iterator<Item = Option<T>>) -> Option<C> {
    items.collect::<Vec<_>>().into_iter().collect()
}

/// A fixed-point number with two decimals: `1.0` in the file is `Hundredths(100)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Hundredths(pub(crate) u32);

/// A duration that is written as a number of seconds, as in Ray's cluster files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Seconds(pub(crate) Millis);

/// A duration that is written as a number of minutes, as in Ray's cluster files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Minutes(pub(crate) Millis);

/// A duration, or the word `never`, which is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OrNever(pub Option<Millis>);

impl std::str::FromStr for OrNever {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "never" {
            return Ok(Self(None));
        }
        let duration = parse_duration(text)?;
        Ok(Self(Some(Millis(u64::try_from(duration.as_millis()).unwrap_or(CENTURY)))))
    }
}

/// Environment variables. Their values may be secrets, so `Debug` shows only the names.
#[derive(Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(transparent)]
pub struct Environment(pub BTreeMap<String, Arc<str>>);

impl Environment {
    /// The variables as owned strings, for launch requests and child processes.
    pub fn variables(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, value)| (name.clone(), value.to_string())).collect()
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Resources whose names and quantities are valid in Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeResources(pub Resources);

/// Unlike a `String` setting, an `Arc<str>` may be empty. It is used for arguments and label values.
impl Value for Arc<str> {
    fn description() -> String {
        "text".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "string" })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        cursor.text().map(Self::from)
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        "".into()
    }
}

impl<K: Ord + for<'a> From<&'a str>, V: Value> Value for BTreeMap<K, V> {
    fn description() -> String {
        format!("names, each with {}", V::description())
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "object", "additionalProperties": V::schema(None) })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        cursor.read_map(V::read)
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::new()
    }
}

type StringMap = BTreeMap<Arc<str>, Arc<str>>;

impl Value for Labels {
    fn description() -> String {
        StringMap::description()
    }
    fn schema(range: Range) -> Json {
        StringMap::schema(range)
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        StringMap::read(cursor).map(Self::from)
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::new()
    }
}

/// Implements [`Value`] for collections that are written as a YAML list.
macro_rules! lists {
    ($($list:ident<T: $($bound:ident)?>)+) => {$(
        impl<T: Value $(+ $bound)?> Value for $list<T> {
            fn description() -> String {
                "a list".to_owned()
            }
            fn schema(_: Range) -> Json {
                json!({ "type": "array", "items": T::schema(None) })
            }
            fn read(cursor: &Cursor<'_>) -> Option<Self> {
                let Some(items) = cursor.items() else { return cursor.mismatch("a list", "write `[A, B]`") };
                collect_all(items.map(|item| T::read(&item)))
            }
            fn fallback(_: &Cursor<'_>) -> Self {
                Self::new()
            }
        }
    )+};
}
lists! { Vec<T: > BTreeSet<T: Ord> }

/// Sections under names that the user chooses, such as `pools`. They keep the order of the file, and those that cannot
/// be read are omitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named<T>(pub(crate) Vec<(String, T)>);

impl<T: Value> Value for Named<T> {
    fn description() -> String {
        "names, each with a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "object", "additionalProperties": T::schema(None) })
    }
    fn sections() -> Vec<Section> {
        T::sections()
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let Some(entries) = cursor.entries() else {
            return cursor.mismatch(&Self::description(), "write `NAME:` below it, indented");
        };

        // `/` separates the pool from the offering in an id, but Ray allows it in the name of a node type.
        let is_allowed = |c: char| !c.is_control() && (c != '/' || cursor.file.is_for_ray_up.get());
        let mut sections = Vec::new();
        for entry in entries {
            if entry.key.trim().is_empty()
                || entry.key.len() > MAX_NAME_LENGTH
                || !entry.key.chars().all(is_allowed)
            {
                let hint = format!("use at most {MAX_NAME_LENGTH} characters, without `/` and line breaks");
                entry.error_at_key(Code::BadForm, format!("{entry}: the name is not valid"), hint);
            }
            if let Some(section) = T::read(&entry) {
                sections.push((entry.key.to_owned(), section));
            }
        }
        Some(Self(sections))
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self(Vec::new())
    }
}

/// Reports a workload or provider name that is not safe to use in file paths and tags.
pub(crate) fn check_name(cursor: &Cursor<'_>, name: &str) {
    if cursor.is_set() && sanitize_name(name) != name {
        let hint = "begin with a letter or digit, and use only letters, digits, `-`, `_` and `.`";
        cursor.error_at_key(Code::BadForm, format!("{cursor}: `{name}` is not a valid name"), hint);
    }
}

/// Makes a name safe for file paths and tags, by replacing or dropping characters. A valid name is returned unchanged.
pub(crate) fn sanitize_name(name: &str) -> String {
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '_' | '.') { c } else { '-' };
    let name: String =
        name.chars().take(MAX_NAME_LENGTH).map(sanitize).skip_while(|c| !c.is_ascii_alphanumeric()).collect();
    if name.is_empty() { "default".to_owned() } else { name }
}

/// A command line, in shell form or as a list of arguments.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum Command {
    /// A string for `/bin/sh -c`.
    Shell(String),
    /// A program and its arguments, without a shell.
    Words(Vec<String>),
}

impl Command {
    /// The command as it is written in the file: a string or a list.
    pub(crate) fn to_json(&self) -> Json {
        match self {
            Self::Shell(text) => json!(text),
            Self::Words(words) => json!(words),
        }
    }
}

impl Value for Command {
    fn description() -> String {
        "a command for the shell, or a list of words".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "anyOf": [String::schema(None), Vec::<Arc<str>>::schema(None)] })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        let Some(words) = cursor.items() else { return String::read(cursor).map(Self::Shell) };
        let words: Vec<String> = collect_all(words.map(|word| word.text().map(str::to_owned)))?;
        if words.is_empty() {
            cursor.error(Code::BadForm, format!("{cursor} must not be empty"), "");
            return None;
        }
        Some(Self::Words(words))
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::Words(Vec::new())
    }
}
