//! Walks through a file by the declared settings, and reports what is wrong at its place.

use crate::reader::diagnostic::{Code, Place, any_of, suggest};
use crate::reader::file::File;
use crate::reader::karpenter_hints;
use crate::reader::settings::{Default, Range, Section, Setting, Settings, Spec};
use crate::reader::slips::number_hint;
use crate::reader::value::Value;
use crate::reader::yaml::{self, Node, resolve};
use std::fmt;

/// A value in the file, and the way to it.
#[derive(Clone, Copy)]
pub(crate) struct Cursor<'a> {
    pub(crate) file: &'a File<'a>,
    parent: Option<&'a Cursor<'a>>,
    /// Empty for the whole file and for items of a list.
    pub(crate) key: &'a str,
    /// Where the key is; if it is not there, where the section is.
    pub(crate) key_at: Place,
    /// `None` if nothing is set.
    pub(crate) node: Option<&'a Node>,
    pub(crate) range: Range,
}

impl<'a> Cursor<'a> {
    pub(crate) fn root(file: &'a File<'a>, node: Option<&'a Node>) -> Self {
        let key_at = node.map_or(Place::START, |node| Place { length: 1, ..node.at });
        Self { file, parent: None, key: "", key_at, node, range: None }
    }

    /// The value under a key. One without a value (`docker:`) counts as not set.
    pub(crate) fn key<'b>(&'b self, key: &'b str) -> Cursor<'b> {
        let entry = self.node.and_then(|node| node.entry(key));
        let entry = entry.filter(|entry| !matches!(entry.value.value, yaml::Value::Null));
        let key_at = entry.map_or(self.key_at, |entry| entry.key_at);
        Cursor { key, key_at, node: entry.map(|entry| &*entry.value), ..self.below() }
    }

    /// What is in a mapping, if it is one.
    pub(crate) fn entries<'b>(&'b self) -> Option<impl Iterator<Item = Cursor<'b>>> {
        let yaml::Value::Map(map) = &self.node?.value else { return None };
        let below = self.below();
        Some(map.entries.iter().map(move |entry| Cursor {
            key: &entry.key,
            key_at: entry.key_at,
            node: Some(&*entry.value),
            ..below
        }))
    }

    /// What is in a list, if it is one.
    pub(crate) fn items<'b>(&'b self) -> Option<impl Iterator<Item = Cursor<'b>>> {
        let yaml::Value::List(items) = &self.node?.value else { return None };
        let below = self.below();
        Some(items.iter().map(move |item| Cursor { key: "", key_at: item.at, node: Some(&**item), ..below }))
    }

    fn below<'b>(&'b self) -> Cursor<'b> {
        Cursor { parent: Some(self), range: None, ..*self }
    }

    /// Whether one of the sections around it has this key.
    pub(crate) fn is_under(&self, key: &str) -> bool {
        std::iter::successors(self.parent, |cursor| cursor.parent).any(|cursor| cursor.key == key)
    }

    /// Whether its own section has this key too.
    pub(crate) fn is_beside(&self, key: &str) -> bool {
        self.parent.is_some_and(|section| section.key(key).is_set())
    }

    pub(crate) fn is_set(&self) -> bool {
        self.node.is_some()
    }

    /// A setting of this section.
    pub(crate) fn get<T: Value>(&self, spec: Spec) -> T {
        if let Default::Flat = spec.default {
            return T::unset(self);
        }
        let at = Cursor { range: spec.range, ..self.key(spec.name) };
        if let Some(value) = at.node.and_then(|_| T::read(&at)) {
            return value;
        }
        if let Default::Is(text) = spec.default {
            let node = Node::new(Place::default(), resolve(text));
            let value = T::read(&Cursor { node: Some(&node), ..at });
            return value.unwrap_or_else(|| unreachable!("{at}: the default is not valid"));
        }
        if let (Default::Required, None, Some(_)) = (spec.default, at.node, self.node) {
            self.file.error(Code::MissingKey, at.key_at, format!("{at} is required"), spec.doc.trim());
        }
        T::unset(&Cursor { node: None, ..at })
    }

    /// Reads a section. `tag` is the key that has selected its kind.
    pub(crate) fn section<T: Settings>(&self, tag: Option<&str>) -> Option<T> {
        self.section_with(tag, &[])
    }

    /// The same, where these settings may stand too.
    pub(crate) fn section_with<T: Settings>(&self, tag: Option<&str>, common: &[Setting]) -> Option<T> {
        // Ray allows any key in this section.
        self.section_with_others(tag, common, |_| self.file.is_for_ray_up.get() && self.key == "provider")
    }

    /// The same, where an unknown key only gets a warning if it is meant for another program.
    pub(crate) fn section_with_others<T: Settings>(
        &self,
        tag: Option<&str>,
        common: &[Setting],
        is_for_another: impl Fn(&str) -> bool,
    ) -> Option<T> {
        if let Some(entries) = self.entries() {
            let section = Section::of::<T>();
            let settings = || section.settings.iter().chain(common);
            let known = || settings().map(|setting| setting.spec.name).chain(tag);
            let is_for_ray_up = self.file.is_for_ray_up.get();
            // As in Compose files, such keys only hold anchors.
            let is_extension = |key: &str| self.parent.is_none() && key.starts_with("x-") && !is_for_ray_up;
            for entry in
                entries.filter(|entry| known().all(|name| name != entry.key) && !is_extension(entry.key))
            {
                let message = format!("unknown setting {entry}");
                let hint = karpenter_hints::for_key(entry.key, known())
                    .unwrap_or_else(|| suggest(entry.key, known()));
                if is_for_another(entry.key) {
                    self.file.warning(
                        Code::NoEffect,
                        entry.key_at,
                        format!("{entry} has no effect in Ostler"),
                        hint,
                    );
                } else {
                    self.file.error(Code::UnknownKey, entry.key_at, message, hint);
                }
            }
        } else if self.node.is_some_and(|node| !matches!(node.value, yaml::Value::Null)) {
            return self.mismatch("a section", "write `key: value` below it, indented");
        }
        Some(T::read(self))
    }

    /// The word under `key`, which must be one of `names`.
    pub(crate) fn tag(
        &self,
        key: &str,
        names: &[&'static str],
        old: &[(&str, &'static str)],
        absent: &[&str],
        instead: &str,
    ) -> Option<&'static str> {
        let at = self.key(key);
        let Some(node) = at.node else {
            self.file.error(
                Code::MissingKey,
                self.key_at,
                format!("{at} is required"),
                format!("use {}", any_of(names)),
            );
            return None;
        };
        let yaml::Value::Text(word) = &node.value else {
            return at.mismatch(&any_of(names), "");
        };
        if let Some((_, new)) = old.iter().find(|(old, _)| old == word) {
            let message = format!("{at}: `{word}` is now called `{new}`");
            self.file.warning(Code::OldName, node.at, message, format!("write `{new}`"));
            return Some(new);
        }
        let found = names.iter().find(|name| *name == word);
        if found.is_none() && absent.contains(&word.as_str()) {
            let message = format!("{at}: `{word}` is not supported yet");
            let hint = if instead.is_empty() { format!("use {}", any_of(names)) } else { instead.to_owned() };
            at.error(Code::NotThereYet, message, hint);
        } else if found.is_none() {
            at.error(
                Code::UnknownChoice,
                format!("{at}: unknown {key} `{word}`"),
                suggest(word, names.iter().copied()),
            );
        }
        found.copied()
    }

    /// Reports an error at the value.
    pub(crate) fn error(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.error(code, self.node.map_or(self.key_at, |node| node.at), message, hint);
    }

    pub(crate) fn warning(&self, code: Code, message: String, hint: impl Into<String>) {
        self.file.warning(code, self.node.map_or(self.key_at, |node| node.at), message, hint);
    }

    /// Reports what stands where a number or a flag belongs, with a hint if it is a text that looks like one.
    pub(crate) fn not_a<T>(&self, what: &str) -> Option<T> {
        let hint = match self.node.map(|node| &node.value) {
            Some(yaml::Value::Text(text)) => number_hint(text),
            _ => None,
        };
        self.mismatch(what, &hint.unwrap_or_default())
    }

    /// The value if it is a whole number. YAML reads `010` as 8, which hardly anybody means.
    pub(crate) fn integer(&self, what: &str) -> Option<i128> {
        let node = self.node?;
        let n = match &node.value {
            yaml::Value::Integer(n) => *n,
            yaml::Value::Decimal(text) => {
                let whole = text.parse().ok().filter(|n: &f64| n.fract() == 0.0).map(|n| n as i128);
                return whole.or_else(|| self.not_a(what));
            }
            _ => return self.not_a(what),
        };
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

    /// Ray has no upper bounds, and no lower ones for minimums or within a node type. The nearest valid value has the same effect there.
    pub(crate) fn clamped<T: PartialOrd>(&self, value: T, least: T, most: T) -> T {
        match self.file.is_for_ray_up.get() {
            true if value > most => most,
            true if value < least && (self.key == "min_workers" || self.is_under("available_node_types")) => {
                self.warning(
                    Code::Unlikely,
                    format!("{self} is negative, so the lowest valid value applies"),
                    "",
                );
                least
            }
            _ => value,
        }
    }

    /// Reports a value of the wrong type.
    pub(crate) fn mismatch<T>(&self, what: &str, hint: &str) -> Option<T> {
        let found = self.node.map_or("nothing", Node::describe);
        self.error(Code::WrongType, format!("{self} must be {what}, not {found}"), hint);
        None
    }
}

/// `` `workloads.main.pools` ``
impl fmt::Display for Cursor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let chain = std::iter::successors(Some(self), |cursor| cursor.parent);
        let mut keys: Vec<&str> = chain.map(|cursor| cursor.key).filter(|key| !key.is_empty()).collect();
        keys.reverse();
        if keys.is_empty() { f.write_str("the file") } else { write!(f, "`{}`", keys.join(".")) }
    }
}
