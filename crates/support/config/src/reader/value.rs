//! What the value of a setting may be: one `impl Value` for each type.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, any_of, suggest};
use crate::reader::document::section_schema;
use crate::reader::duration::{CENTURY, duration, parse_duration};
use crate::reader::quantity::{node_resource, quantity};
use crate::reader::settings::{Range, Section, Settings};
use crate::reader::slips::variable_hint;
use crate::reader::yaml;
use ostler_model::{Labels, Millis, Price, Resources};
use serde::Deserialize;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// Longest name of a pool, provider or workload: what a DNS name and the tags of clouds allow.
const MAX_NAME: usize = 200;
const DURATION: &str = r"^([0-9]+(\.[0-9]+)? ?(ms|s|min|m|h|d))+$";

/// The type of a setting.
pub(crate) trait Value: Sized {
    /// Completes "it must be …".
    fn what() -> String;
    fn schema(range: Range) -> Json;
    /// Sections within the value.
    fn sections() -> Vec<Section> {
        Vec::new()
    }
    /// `None` if the value is not valid, which is reported.
    fn read(at: &Cursor<'_>) -> Option<Self>;
    /// What holds if nothing is set, or nothing valid.
    fn unset(at: &Cursor<'_>) -> Self;
}

impl<T: Settings> Value for T {
    fn what() -> String {
        "a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        section_schema(&Section::of::<T>())
    }
    fn sections() -> Vec<Section> {
        vec![Section::of::<T>()]
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        at.section(None)
    }
    fn unset(at: &Cursor<'_>) -> Self {
        Settings::read(at)
    }
}

impl<T: Value> Value for Option<T> {
    fn what() -> String {
        T::what()
    }
    fn schema(range: Range) -> Json {
        T::schema(range)
    }
    fn sections() -> Vec<Section> {
        T::sections()
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        T::read(at).map(Some)
    }
    fn unset(_: &Cursor<'_>) -> Self {
        None
    }
}

/// Types with a `Default`, which holds if nothing is set.
macro_rules! values {
    ($($type:ty: $what:expr, $schema:expr, $read:expr;)+) => {$(
        impl Value for $type {
            fn what() -> String {
                $what.to_string()
            }
            fn schema(range: Range) -> Json {
                let schema: fn(Range) -> Json = $schema;
                schema(range)
            }
            fn read(at: &Cursor<'_>) -> Option<Self> {
                let read: fn(&Cursor<'_>) -> Option<Self> = $read;
                read(at)
            }
            fn unset(_: &Cursor<'_>) -> Self {
                Self::default()
            }
        }
    )+};
}

values! {
    bool: "`true` or `false`", |_| json!({ "type": "boolean" }), |at| match at.value()? {
        yaml::Value::Flag(flag) => Some(*flag),
        _ => at.not_a(&Self::what()),
    };
    u32: "a whole number", |range| whole_schema(range.unwrap_or(COUNT)), |at| {
        whole(at, at.range.unwrap_or(COUNT)).map(|n| n as Self)
    };
    u16: "a whole number", |_| whole_schema(PORT), |at| whole(at, PORT).map(|n| n as Self);
    i32: "a whole number", |_| json!({ "type": "integer" }), |at| {
        let n = at.clamped(at.integer(&Self::what())?, Self::MIN.into(), Self::MAX.into());
        Self::try_from(n).ok().or_else(|| at.out_of_range(Self::MIN, Self::MAX))
    };
    Price: "a number", number_schema, |at| number(at, 1_000_000, 1_000_000_000_000_000).map(Price);
    Hundredths: "a number", number_schema, |at| number(at, 100, 100_000_000).map(|n| Self(n as u32));
    Seconds: "a number of seconds", number_schema, |at| {
        number(at, 1000, at.range.map_or(CENTURY, |(_, most)| most)).map(|n| Self(Millis(n)))
    };
    Minutes: "a number of minutes", number_schema, |at| number(at, 60_000, CENTURY).map(|n| Self(Millis(n)));
    Millis: "a duration such as `30s`", |_| json!({ "type": "string", "pattern": DURATION }),
        |at| duration(at, false);
    OrNever: "a duration such as `30s`, or `never`",
        |_| json!({ "anyOf": [{ "const": "never" }, { "type": "string", "pattern": DURATION }] }),
        |at| match at.value()? {
            yaml::Value::Text(text) if text == "never" => Some(Self(None)),
            _ => duration(at, true).map(|limit| Self(Some(limit))),
        };
    String: "text", |_| json!({ "type": "string", "minLength": 1 }), |at| {
        let text = at.text()?;
        if text.trim().is_empty() {
            if !at.file.is_for_ray_up.get() {
                at.error(Code::BadForm, format!("{at} must not be empty"), "");
            }
            return None;
        }
        Some(text.to_owned())
    };
    PathBuf: "a path", String::schema, |at| String::read(at).map(|text| at.file.resolve(&text));
    Json: "anything", |_| json!({}), |at| Some(at.node?.to_json());
    Environment: "variables and their values", BTreeMap::<Arc<str>, Arc<str>>::schema, |at| {
        let valid = |name: &str| !name.is_empty() && !name.contains(['=', '\0']);
        for wrong in at.entries().into_iter().flatten().filter(|entry| !valid(entry.key)) {
            let message = format!("{at}: `{}` is not a valid variable name", wrong.key);
            wrong.file.error(Code::BadForm, wrong.key_at, message, "");
        }
        Value::read(at).map(Self)
    };
    Resources: "resources and their quantities", quantities_schema, |at| at.map_of::<Arc<str>, _, _>(quantity);
    NodeResources: "resources and their quantities", quantities_schema, |at| {
        at.map_of::<Arc<str>, _, _>(node_resource).map(Self)
    };
}

const COUNT: (u64, u64) = (0, 1_000_000);
const PORT: (u64, u64) = (0, 65_535);

fn whole_schema((least, most): (u64, u64)) -> Json {
    json!({ "type": "integer", "minimum": least, "maximum": most })
}

fn number_schema(_: Range) -> Json {
    json!({ "type": "number", "minimum": 0 })
}

fn quantities_schema(_: Range) -> Json {
    json!({ "type": "object", "additionalProperties": { "type": ["number", "string"], "minimum": 0 } })
}

fn whole(at: &Cursor<'_>, (least, most): (u64, u64)) -> Option<u64> {
    let n = at.clamped(at.integer("a whole number")?, least.into(), most.into());
    let n = u64::try_from(n).ok().filter(|n| (least..=most).contains(n));
    n.or_else(|| at.out_of_range(least, most))
}

/// A number times `each`, rounded.
fn number(at: &Cursor<'_>, each: u64, most: u64) -> Option<u64> {
    let number = match at.value()? {
        yaml::Value::Decimal(text) if text.eq_ignore_ascii_case(".inf") => f64::INFINITY,
        yaml::Value::Decimal(text) => text.parse().unwrap_or(f64::NAN),
        _ => at.integer("a number")? as f64,
    };
    let scaled = at.clamped((number * each as f64).round(), 0.0, most as f64);
    if (0.0..=most as f64).contains(&scaled) { Some(scaled as u64) } else { at.out_of_range(0, most / each) }
}

impl<'a> Cursor<'a> {
    fn value(&self) -> Option<&'a yaml::Value> {
        self.node.map(|node| &node.value)
    }

    /// A text, which may be empty.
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

    /// Commands, their arguments and scripts may have variables, because something else expands them.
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

    /// The same, for types that may also be written as a number: `3` or `10%`.
    pub(crate) fn scalar(&self) -> Option<String> {
        match self.value()? {
            yaml::Value::Integer(n) => Some(n.to_string()),
            _ => self.text().map(str::to_owned),
        }
    }

    pub(crate) fn out_of_range<T>(&self, least: impl fmt::Display, most: impl fmt::Display) -> Option<T> {
        self.error(Code::OutOfRange, format!("{self} must be between {least} and {most}"), "");
        None
    }

    /// A mapping, if all its entries are valid.
    fn map_of<K: for<'k> From<&'k str>, V, C: FromIterator<(K, V)>>(
        &self,
        read: impl Fn(&Cursor<'_>) -> Option<V>,
    ) -> Option<C> {
        let Some(entries) = self.entries() else {
            return self.mismatch("a section", "write `{NAME: VALUE}`");
        };
        all(entries.map(|entry| Some((entry.key.into(), read(&entry)?))))
    }
}

/// Everything or nothing, but every error.
fn all<T, C: FromIterator<T>>(read: impl Iterator<Item = Option<T>>) -> Option<C> {
    read.collect::<Vec<_>>().into_iter().collect()
}

/// A number with two decimals: 100 is 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Hundredths(pub(crate) u32);

/// A duration as Ray's files write it: a number of seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Seconds(pub(crate) Millis);

/// A duration as Ray's files write it: a number of minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Minutes(pub(crate) Millis);

/// A duration; `None` is `never`.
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
    /// The names and values, in the form that launches and commands take.
    pub fn variables(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, value)| (name.clone(), value.to_string())).collect()
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Resources of a Kubernetes node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeResources(pub Resources);

/// Text that may be empty, such as an argument or the value of a label.
impl Value for Arc<str> {
    fn what() -> String {
        "text".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "string" })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        at.text().map(Self::from)
    }
    fn unset(_: &Cursor<'_>) -> Self {
        "".into()
    }
}

impl<K: Ord + for<'a> From<&'a str>, V: Value> Value for BTreeMap<K, V> {
    fn what() -> String {
        format!("names, each with {}", V::what())
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "object", "additionalProperties": V::schema(None) })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        at.map_of(V::read)
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::new()
    }
}

type Texts = BTreeMap<Arc<str>, Arc<str>>;

impl Value for Labels {
    fn what() -> String {
        Texts::what()
    }
    fn schema(range: Range) -> Json {
        Texts::schema(range)
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        Texts::read(at).map(Self::from)
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::new()
    }
}

macro_rules! lists {
    ($($list:ident<T: $($bound:ident)?>)+) => {$(
        impl<T: Value $(+ $bound)?> Value for $list<T> {
            fn what() -> String {
                "a list".to_owned()
            }
            fn schema(_: Range) -> Json {
                json!({ "type": "array", "items": T::schema(None) })
            }
            fn read(at: &Cursor<'_>) -> Option<Self> {
                let Some(items) = at.items() else { return at.mismatch("a list", "write `[A, B]`") };
                all(items.map(|item| T::read(&item)))
            }
            fn unset(_: &Cursor<'_>) -> Self {
                Self::new()
            }
        }
    )+};
}
lists! { Vec<T: > BTreeSet<T: Ord> }

/// Sections under names that the user chooses, in the order of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named<T>(pub(crate) Vec<(String, T)>);

impl<T: Value> Value for Named<T> {
    fn what() -> String {
        "names, each with a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "object", "additionalProperties": T::schema(None) })
    }
    fn sections() -> Vec<Section> {
        T::sections()
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        let Some(entries) = at.entries() else {
            return at.mismatch(&Self::what(), "write `NAME:` below it, indented");
        };
        let one = |entry: Cursor<'_>| {
            let valid = |c: char| !c.is_control() && (c != '/' || at.file.is_for_ray_up.get());
            if entry.key.trim().is_empty() || entry.key.len() > MAX_NAME || !entry.key.chars().all(valid) {
                let hint = format!("use at most {MAX_NAME} characters, without `/` and line breaks");
                entry.file.error(
                    Code::BadForm,
                    entry.key_at,
                    format!("{entry}: the name is not valid"),
                    hint,
                );
            }
            T::read(&entry).map(|value| (entry.key.to_owned(), value))
        };
        Some(Self(entries.filter_map(one).collect()))
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self(Vec::new())
    }
}

/// Names of workloads and providers become parts of paths and tags.
pub(crate) fn check_name(at: &Cursor<'_>, name: &str) {
    if at.is_set() && valid_name(name) != name {
        let hint = "begin with a letter or digit, and use only letters, digits, `-`, `_` and `.`";
        at.file.error(Code::BadForm, at.key_at, format!("{at}: `{name}` is not a valid name"), hint);
    }
}

/// The name itself if it is valid, and otherwise a similar one that is.
pub(crate) fn valid_name(name: &str) -> String {
    let fitting = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '_' | '.') { c } else { '-' };
    let name: String =
        name.chars().take(MAX_NAME).map(fitting).skip_while(|c| !c.is_ascii_alphanumeric()).collect();
    if name.is_empty() { "default".to_owned() } else { name }
}

/// How a process is started.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum Command {
    /// One text for `/bin/sh -c`.
    Shell(String),
    /// A program and its arguments, without a shell.
    Words(Vec<String>),
}

impl Command {
    /// As it is written in the file.
    pub(crate) fn to_json(&self) -> Json {
        match self {
            Self::Shell(text) => json!(text),
            Self::Words(words) => json!(words),
        }
    }
}

impl Value for Command {
    fn what() -> String {
        "a command for the shell, or a list of words".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "anyOf": [String::schema(None), Vec::<Arc<str>>::schema(None)] })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        let Some(words) = at.items() else { return String::read(at).map(Self::Shell) };
        let words: Vec<String> = all(words.map(|word| word.text().map(str::to_owned)))?;
        if words.is_empty() {
            at.error(Code::BadForm, format!("{at} must not be empty"), "");
            return None;
        }
        Some(Self::Words(words))
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::Words(Vec::new())
    }
}

/// Types that are written as one text.
pub(crate) trait Text: Sized {
    const NAME: &'static str;
    const EXAMPLE: &'static str;
    const SCHEMA: fn() -> Json = || json!({ "type": "string" });
    fn parse(text: &str) -> Option<Self>;

    /// What to write in place of a value that has the form of another program.
    fn instead_of(_value: &Json) -> Option<String> {
        None
    }
}

macro_rules! texts {
    ($($type:ty)+) => {$(
        impl $crate::reader::value::Value for $type {
            fn what() -> String {
                use $crate::reader::value::Text;
                let article = if Self::NAME.starts_with(['a', 'e', 'i', 'o']) { "an" } else { "a" };
                format!("{article} {} such as `{}`", Self::NAME, Self::EXAMPLE)
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                <Self as $crate::reader::value::Text>::SCHEMA()
            }
            fn read(at: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                use $crate::reader::value::Text;
                if let Some(hint) = at.node.and_then(|node| Self::instead_of(&node.to_json())) {
                    return at.mismatch("text", &hint);
                }
                let text = at.scalar()?;
                Self::parse(&text).or_else(|| {
                    let message = format!("{at}: `{text}` is not a valid {}", Self::NAME);
                    at.error($crate::reader::diagnostic::Code::BadForm, message, format!("write it like `{}`", Self::EXAMPLE));
                    None
                })
            }
            fn unset(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                <Self as $crate::reader::value::Text>::parse(Self::EXAMPLE).expect("the example is valid")
            }
        }
    )+};
}
pub(crate) use texts;

texts! { SocketAddr Address }

impl Text for SocketAddr {
    const NAME: &'static str = "address with a port";
    const EXAMPLE: &'static str = "127.0.0.1:4001";
    const SCHEMA: fn() -> Json = || json!({ "type": "string", "pattern": ":[0-9]+$" });
    fn parse(text: &str) -> Option<Self> {
        text.replace("localhost:", "127.0.0.1:").parse().ok()
    }
}

/// `HOST:PORT`, an IPv6 address in brackets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(pub String);

impl Text for Address {
    const NAME: &'static str = "address with a port";
    const EXAMPLE: &'static str = "127.0.0.1:6379";
    const SCHEMA: fn() -> Json = SocketAddr::SCHEMA;
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let bracketed = host.starts_with('[') && host.ends_with(']');
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        let valid = !host.is_empty() && (bracketed || host.chars().all(fits)) && port.parse::<u16>().is_ok();
        valid.then(|| Self(text.to_owned()))
    }
}

/// Types of which the user writes one of several words.
macro_rules! choices {
    ($($type:ty: $words:expr;)+) => {$(
        impl $crate::reader::value::Value for $type {
            fn what() -> String {
                $crate::reader::diagnostic::any_of(&$words.map(|(word, _)| word))
            }
            fn schema(_: $crate::reader::settings::Range) -> serde_json::Value {
                serde_json::json!({ "enum": $words.map(|(word, _)| word) })
            }
            fn read(at: &$crate::reader::cursor::Cursor<'_>) -> Option<Self> {
                $crate::reader::value::choose(at, &$words)
            }
            fn unset(_: &$crate::reader::cursor::Cursor<'_>) -> Self {
                $words[0].1
            }
        }
    )+};
}
pub(crate) use choices;

pub(crate) fn choose<T: Copy>(at: &Cursor<'_>, words: &[(&'static str, T)]) -> Option<T> {
    let names: Vec<&str> = words.iter().map(|(name, _)| *name).collect();
    let yaml::Value::Text(text) = at.value()? else { return at.mismatch(&any_of(&names), "") };
    let found = words.iter().find(|(name, _)| name == text).map(|(_, value)| *value);
    if found.is_none() {
        at.error(Code::UnknownChoice, format!("{at}: `{text}` is not a valid value"), suggest(text, names));
    }
    found
}
