//! Navigates the YAML tree, reads declared settings from it, and reports problems at the right location.
//!
//! A *section* is a YAML mapping whose keys are declared with `settings!`. `is_for_ray_up` marks a Ray cluster file, in
//! which whatever `ray up` accepts must be valid for Ostler too.

use crate::reader::diagnostic::{Code, Location, format_alternatives, suggest};
use crate::reader::file::SourceFile;
use crate::reader::hints::number_hint;
use crate::reader::karpenter_hints;
use crate::reader::settings::{DefaultValue, Range, Section, Setting, Settings, Spec};
use crate::reader::value::Value;
use crate::reader::yaml::{self, Node, parse_plain_scalar};
use std::fmt;

/// Points at a value in the file, or at a key that is not set. `Display` prints its path, for use in messages.
#[derive(Clone, Copy)]
pub(crate) struct Cursor<'a> {
    pub(crate) file: &'a SourceFile<'a>,
    parent: Option<&'a Cursor<'a>>,
    /// The last key of the path. Empty for the root and for the items of a list.
    pub(crate) key: &'a str,
    /// The location of the key, or of the enclosing section if the key is not set.
    pub(crate) key_location: Location,
    /// The value. `None` if the key is not set.
    pub(crate) node: Option<&'a Node>,
    /// The declared range of the setting that is being read.
    pub(crate) range: Range,
}

impl<'a> Cursor<'a> {
    /// Points at the whole file. Reading a section from a root without a `node` yields the defaults of that section.
    pub(crate) fn root(file: &'a SourceFile<'a>, node: Option<&'a Node>) -> Self {
        let key_location = node.map_or(Location::START, |node| Location { length: 1, ..node.location });
        Self { file, parent: None, key: "", key_location, node, range: None }
    }

    /// Points at the value of `key` in this section. A key with a null value (`docker:`) counts as not set.
    pub(crate) fn key<'b>(&'b self, key: &'b str) -> Cursor<'b> {
        let entry = self.node.and_then(|node| node.entry(key));
        let entry = entry.filter(|entry| !matches!(entry.value.value, yaml::Value::Null));
        let key_location = entry.map_or(self.key_location, |entry| entry.key_location);
        Cursor { key, key_location, node: entry.map(|entry| &*entry.value), ..self.child() }
    }

    /// A cursor for each entry of a mapping. `None` if the value is not a mapping.
    pub(crate) fn entries<'b>(&'b self) -> Option<impl Iterator<Item = Cursor<'b>>> {
        let yaml::Value::Map(map) = &self.node?.value else { return None };
        let child = self.child();
        Some(map.entries.iter().map(move |entry| Cursor {
            key: &entry.key,
            key_location: entry.key_location,
            node: Some(&*entry.value),
            ..child
        }))
    }

    /// A cursor for each item of a list. `None` if the value is not a list.
    pub(crate) fn items<'b>(&'b self) -> Option<impl Iterator<Item = Cursor<'b>>> {
        let yaml::Value::List(items) = &self.node?.value else { return None };
        let child = self.child();
        Some(items.iter().map(move |item| Cursor {
            key: "",
            key_location: item.location,
            node: Some(&**item),
            ..child
        }))
    }

    /// The base of a cursor one level down. The caller fills in the key and the node.
    fn child<'b>(&'b self) -> Cursor<'b> {
        Cursor { parent: Some(self), range: None, ..*self }
    }

    /// Whether any ancestor has the name `key`. For example, `pools.a.max` is under `pools`.
    pub(crate) fn is_under(&self, key: &str) -> bool {
        std::iter::successors(self.parent, |cursor| cursor.parent).any(|cursor| cursor.key == key)
    }

    /// Whether `key` is set in the section that contains this value.
    pub(crate) fn has_sibling(&self, key: &str) -> bool {
        self.parent.is_some_and(|section| section.key(key).is_set())
    }

    pub(crate) fn is_set(&self) -> bool {
        self.node.is_some()
    }

    /// Reads one declared setting of this section. If it is missing or invalid, returns its default, so that reading
    /// can continue and find further problems.
    pub(crate) fn get<T: Value>(&self, spec: Spec) -> T {
        // A `flat` field has no key of its own. The fallback of its struct reads that struct's settings from this
        // section.
        if let DefaultValue::Flat = spec.default {
            return T::fallback(self);
        }

        let cursor = Cursor { range: spec.range, ..self.key(spec.name) };
        if let Some(value) = cursor.read_if_set() {
            return value;
        }

        // A default is read like a value in the file, so that both have the same syntax.
        if let DefaultValue::Literal(text) = spec.default {
            let node = Node::new(Location::default(), parse_plain_scalar(text));
            let value = T::read(&Cursor { node: Some(&node), ..cursor });
            return value.unwrap_or_else(|| unreachable!("{cursor}: the default is not valid"));
        }

        // A setting is only required if its section exists.
        if matches!(spec.default, DefaultValue::Required) && !cursor.is_set() && self.is_set() {
            self.file.error(
                Code::MissingKey,
                cursor.key_location,
                format!("{cursor} is required"),
                spec.doc.trim(),
            );
        }
        T::fallback(&Cursor { node: None, ..cursor })
    }

    /// Reads the value as a `T`. Returns `None` if it is not set, or if it is invalid, which is reported.
    pub(crate) fn read_if_set<T: Value>(&self) -> Option<T> {
        if self.is_set() { T::read(self) } else { None }
    }

    /// Reads a section, and reports its unknown keys and invalid values. A section that is not set or null gives the
    /// defaults. Returns `None` if the value is anything else than a mapping, which is reported.
    pub(crate) fn read_section<T: Settings>(&self) -> Option<T> {
        self.read_section_with(None, &[])
    }

    /// Reports the problems of a section whose settings the caller does not need.
    pub(crate) fn check_section<T: Settings>(&self) {
        self.read_section::<T>();
    }

    /// Like [`Self::read_section`], but also accepts the key `tag`, such as `type`, which selected the variant of the
    /// section, and the keys of `common`: the settings that all variants have.
    pub(crate) fn read_section_with<T: Settings>(&self, tag: Option<&str>, common: &[Setting]) -> Option<T> {
        // Ray allows any key in the `provider` section of a cluster file.
        self.read_section_with_foreign_keys(tag, common, |_| {
            self.file.is_for_ray_up.get() && self.key == "provider"
        })
    }

    /// Like [`Self::read_section_with`], but an unknown key is only a warning if `is_foreign` says that it is meant for
    /// another program.
    pub(crate) fn read_section_with_foreign_keys<T: Settings>(
        &self,
        tag: Option<&str>,
        common: &[Setting],
        is_foreign: impl Fn(&str) -> bool,
    ) -> Option<T> {
        let Some(entries) = self.entries() else {
            if self.node.is_some_and(|node| !matches!(node.value, yaml::Value::Null)) {
                return self.mismatch("a section", "write `key: value` below it, indented");
            }
            return Some(T::read(self));
        };

        let section = Section::new::<T>();
        let known_keys = || section.settings.iter().chain(common).map(|setting| setting.spec.name).chain(tag);
        let is_for_ray_up = self.file.is_for_ray_up.get();
        for entry in entries {
            // As in Docker Compose files, top-level `x-` keys exist only to hold YAML anchors.
            let is_extension = self.parent.is_none() && entry.key.starts_with("x-") && !is_for_ray_up;
            if is_extension || known_keys().any(|name| name == entry.key) {
                continue;
            }

            let hint = karpenter_hints::for_key(entry.key, known_keys())
                .unwrap_or_else(|| suggest(entry.key, known_keys()));
            if is_foreign(entry.key) {
                let message = format!("{entry} has no effect in Ostler");
                self.file.warning(Code::NoEffect, entry.key_location, message, hint);
            } else {
                self.file.error(
                    Code::UnknownKey,
                    entry.key_location,
                    format!("unknown setting {entry}"),
                    hint,
                );
            }
        }
        Some(T::read(self))
    }

    /// Reads the `key` that selects the variant of this section, and returns one of `names`. Returns `None` if the key
    /// is missing or invalid, which is reported.
    ///
    /// `deprecated` maps old names to current ones. A name in `unsupported` is rejected with `unsupported_hint`, or
    /// with the list of `names` if that hint is empty.
    pub(crate) fn read_tag(
        &self,
        key: &str,
        names: &[&'static str],
        deprecated: &[(&str, &'static str)],
        unsupported: &[&str],
        unsupported_hint: &str,
    ) -> Option<&'static str> {
        let cursor = self.key(key);
        let Some(node) = cursor.node else {
            let hint = format!("use {}", format_alternatives(names));
            self.error_at_key(Code::MissingKey, format!("{cursor} is required"), hint);
            return None;
        };
        let yaml::Value::Text(word) = &node.value else {
            return cursor.mismatch(&format_alternatives(names), "");
        };

        if let Some((_, new)) = deprecated.iter().find(|(old, _)| old == word) {
            let message = format!("{cursor}: `{word}` is now called `{new}`");
            self.file.warning(Code::OldName, node.location, message, format!("write `{new}`"));
            return Some(new);
        }
        if let Some(name) = names.iter().find(|name| *name == word) {
            return Some(name);
        }

        if unsupported.contains(&word.as_str()) {
            let message = format!("{cursor}: `{word}` is not supported yet");
            let hint = if unsupported_hint.is_empty() {
                format!("use {}", format_alternatives(names))
            } else {
                unsupported_hint.to_owned()
            };
            cursor.error(Code::NotThereYet, message, hint);
        } else {
            let hint = super::karpenter_hints::for_choice(word, names)
                .unwrap_or_else(|| suggest(word, names.iter().copied()));
            cursor.error(Code::UnknownChoice, format!("{cursor}: unknown {key} `{word}`"), hint);
        }
        None
    }

    /// Reports an error at the value, or at the enclosing section if the value is not set.
    pub(crate) fn error(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.error(code, self.node.map_or(self.key_location, |node| node.location), message, hint);
    }

    /// Reports a warning at the value, or at the enclosing section if the value is not set.
    pub(crate) fn warning(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.warning(code, self.node.map_or(self.key_location, |node| node.location), message, hint);
    }

    /// Reports an error at the key instead of the value, or at the enclosing section if the key is not set.
    pub(crate) fn error_at_key(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.error(code, self.key_location, message, hint);
    }

    /// Reports a warning at the key instead of the value, or at the enclosing section if the key is not set.
    pub(crate) fn warning_at_key(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.warning(code, self.key_location, message, hint);
    }

    /// Like [`Self::mismatch`], where a number or a boolean is expected. Adds a hint if the value is a string that
    /// resembles one, such as `"5"` or `1,000`.
    pub(crate) fn scalar_mismatch<T>(&self, expected: &str) -> Option<T> {
        let hint = match self.node.map(|node| &node.value) {
            Some(yaml::Value::Text(text)) => number_hint(text),
            _ => None,
        };
        self.mismatch(expected, &hint.unwrap_or_default())
    }

    /// Reads a whole number, which may be written as `5.0`. `expected` names the type in the error message.
    pub(crate) fn integer(&self, expected: &str) -> Option<i128> {
        let node = self.node?;
        let n = match &node.value {
            yaml::Value::Integer(n) => *n,
            yaml::Value::Decimal(text) => {
                return match text.parse::<f64>() {
                    Ok(number) if number.fract() == 0.0 => Some(number as i128),
                    _ => self.scalar_mismatch(expected),
                };
            }
            _ => return self.scalar_mismatch(expected),
        };

        // YAML 1.1 reads `010` as the octal number 8, which is rarely intended. Ray accepts it, so its files only warn.
        if node.is_octal && n >= 8 {
            let hint = format!("write `{n:o}`, or `{n}` if you mean the octal number");
            if !self.file.is_for_ray_up.get() {
                self.error(Code::BadForm, format!("{self}: `0{n:o}` is ambiguous"), hint);
                return None;
            }
            self.warning(Code::Unlikely, format!("{self}: Ray reads `0{n:o}` as {n}"), hint);
        }
        Some(n)
    }

    /// In a file for `ray up`, clamps a value that Ray accepts but Ostler would reject. Other files are not affected.
    ///
    /// Ray has no upper bounds, and no lower bounds for `min_workers` or inside a node type. Ostler uses the nearest
    /// valid value instead, which has the same effect.
    pub(crate) fn clamp_for_ray<T: PartialOrd>(&self, value: T, min: T, max: T) -> T {
        if !self.file.is_for_ray_up.get() {
            return value;
        }
        if value > max {
            return max;
        }
        if value < min && (self.key == "min_workers" || self.is_under("available_node_types")) {
            self.warning(
                Code::Unlikely,
                format!("{self} is negative, so the lowest valid value applies"),
                "",
            );
            return min;
        }
        value
    }

    /// Reports that the value does not have the `expected` type. Always returns `None`.
    pub(crate) fn mismatch<T>(&self, expected: &str, hint: &str) -> Option<T> {
        let found = self.node.map_or("nothing", Node::describe);
        self.error(Code::WrongType, format!("{self} must be {expected}, not {found}"), hint);
        None
    }
}

/// Prints the path in backticks, such as `` `workloads.main.pools` ``.
impl fmt::Display for Cursor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let chain = std::iter::successors(Some(self), |cursor| cursor.parent);
        let mut keys: Vec<&str> = chain.map(|cursor| cursor.key).filter(|key| !key.is_empty()).collect();
        keys.reverse();
        if keys.is_empty() { f.write_str("the file") } else { write!(f, "`{}`", keys.join(".")) }
    }
}
