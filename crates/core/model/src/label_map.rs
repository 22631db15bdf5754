//! The labels of a node, a pod or an offering (a kind of machine of a pool).
//!
//! A cluster can have over 100,000 offerings with 30 labels each, and most of those labels are the same for many
//! offerings. So a copy shares the whole list until it is changed, and a changed copy still shares each label.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};
use core::ops::Index;
use core::{fmt, iter, slice};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A key and its value.
type Label = Arc<(Arc<str>, Arc<str>)>;

/// The iterator over the keys and values of [`Labels`].
type Iter<'a> = iter::Map<slice::Iter<'a, Label>, fn(&'a Label) -> (&'a Arc<str>, &'a Arc<str>)>;

/// Label values by key. This behaves like a `BTreeMap`, also when it is compared, hashed or serialized.
#[derive(Clone, Default)]
pub struct Labels {
    /// The labels in the order of their keys. `None` saves the allocation of an empty list.
    sorted: Option<Arc<Vec<Label>>>,
}

impl Labels {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        Self { sorted: None }
    }

    pub fn len(&self) -> usize {
        self.as_slice().len()
    }

    pub fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }

    pub fn get(&self, key: &str) -> Option<&Arc<str>> {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub fn get_key_value(&self, key: &str) -> Option<(&Arc<str>, &Arc<str>)> {
        let index = self.position(key).ok()?;
        Some(key_and_value(&self.as_slice()[index]))
    }

    pub fn contains_key(&self, key: &str) -> bool {
        self.position(key).is_ok()
    }

    /// Iterates over the labels in the order of their keys.
    pub fn iter(&self) -> Iter<'_> {
        self.as_slice().iter().map(key_and_value)
    }

    pub fn keys(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &Arc<str>> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Sets a label. If it has that value already, the list stays shared.
    pub fn insert(&mut self, key: Arc<str>, value: Arc<str>) {
        match self.position(&key) {
            Ok(index) if self.as_slice()[index].1 == value => {}
            Ok(index) => self.to_mut()[index] = Arc::new((key, value)),
            Err(index) => self.to_mut().insert(index, Arc::new((key, value))),
        }
    }

    /// Adds those of the `defaults` whose keys are missing.
    pub fn add_missing(&mut self, defaults: &Self) {
        for label in defaults.as_slice() {
            if let Err(index) = self.position(&label.0) {
                self.to_mut().insert(index, label.clone());
            }
        }
    }

    /// Removes a label, and returns its value.
    pub fn remove(&mut self, key: &str) -> Option<Arc<str>> {
        let index = self.position(key).ok()?;
        Some(self.to_mut().remove(index).1.clone())
    }

    /// Keeps only the labels for whose key and value `keep` returns true.
    pub fn retain(&mut self, keep: impl Fn(&Arc<str>, &Arc<str>) -> bool) {
        if !self.iter().all(|(key, value)| keep(key, value)) {
            self.to_mut().retain(|label| keep(&label.0, &label.1));
        }
    }

    fn as_slice(&self) -> &[Label] {
        self.sorted.as_deref().map_or(&[], Vec::as_slice)
    }

    /// The list for a change, which is copied first if other maps share it.
    fn to_mut(&mut self) -> &mut Vec<Label> {
        Arc::make_mut(self.sorted.get_or_insert_default())
    }

    /// The index of the label with this key, or else the index at which it would be inserted.
    fn position(&self, key: &str) -> Result<usize, usize> {
        self.as_slice().binary_search_by(|label| (*label.0).cmp(key))
    }
}

fn key_and_value(label: &Label) -> (&Arc<str>, &Arc<str>) {
    (&label.0, &label.1)
}

/// Lets maps that were built separately share their equal labels.
#[derive(Debug, Default)]
pub struct LabelInterner(BTreeSet<Label>);

impl LabelInterner {
    /// Returns an equal map, which shares each label that an earlier result has too.
    pub fn intern(&mut self, labels: &Labels) -> Labels {
        let mut shared = Vec::with_capacity(labels.len());
        for label in labels.as_slice() {
            if let Some(known) = self.0.get(label) {
                shared.push(known.clone());
            } else {
                self.0.insert(label.clone());
                shared.push(label.clone());
            }
        }
        Labels { sorted: Some(Arc::new(shared)) }
    }
}

impl Index<&str> for Labels {
    type Output = Arc<str>;

    fn index(&self, key: &str) -> &Arc<str> {
        self.get(key).expect("the label exists")
    }
}

impl From<BTreeMap<Arc<str>, Arc<str>>> for Labels {
    fn from(map: BTreeMap<Arc<str>, Arc<str>>) -> Self {
        if map.is_empty() {
            return Self::new();
        }
        Self { sorted: Some(Arc::new(map.into_iter().map(Arc::new).collect())) }
    }
}

impl<const N: usize> From<[(Arc<str>, Arc<str>); N]> for Labels {
    fn from(labels: [(Arc<str>, Arc<str>); N]) -> Self {
        labels.into_iter().collect()
    }
}

impl FromIterator<(Arc<str>, Arc<str>)> for Labels {
    fn from_iter<I: IntoIterator<Item = (Arc<str>, Arc<str>)>>(labels: I) -> Self {
        BTreeMap::from_iter(labels).into()
    }
}

impl Extend<(Arc<str>, Arc<str>)> for Labels {
    fn extend<I: IntoIterator<Item = (Arc<str>, Arc<str>)>>(&mut self, labels: I) {
        for (key, value) in labels {
            self.insert(key, value);
        }
    }
}

impl IntoIterator for Labels {
    type Item = (Arc<str>, Arc<str>);
    type IntoIter = iter::Map<alloc::vec::IntoIter<Label>, fn(Label) -> Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        let labels = self.sorted.map(Arc::unwrap_or_clone).unwrap_or_default();
        labels.into_iter().map(Arc::unwrap_or_clone)
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = (&'a Arc<str>, &'a Arc<str>);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl Eq for Labels {}
impl PartialEq for Labels {
    fn eq(&self, other: &Self) -> bool {
        core::ptr::eq(self.as_slice(), other.as_slice()) || self.as_slice() == other.as_slice()
    }
}

impl Ord for Labels {
    fn cmp(&self, other: &Self) -> Ordering {
        if core::ptr::eq(self.as_slice(), other.as_slice()) {
            return Ordering::Equal;
        }
        self.as_slice().cmp(other.as_slice())
    }
}
impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_slice().hash(state);
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl Serialize for Labels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}
impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fingerprint;
    use alloc::format;

    type Map = BTreeMap<Arc<str>, Arc<str>>;

    /// The store holds fingerprints of labels, so their hash must stay that of a map.
    #[test]
    fn labels_behave_like_a_map_after_each_change() {
        let mut labels = Labels::new();
        let mut map = Map::new();
        for step in 0..500_u32 {
            let previous_labels = labels.clone();
            let previous_map = map.clone();
            let choice = fingerprint(&step);
            let key: Arc<str> = format!("key-{}", choice % 11).into();
            let value: Arc<str> = format!("{}", choice % 3).into();
            match choice % 7 {
                0 | 1 => assert_eq!(labels.remove(&key), map.remove(&key)),
                2 => {
                    labels.retain(|_, own| *own != value);
                    map.retain(|_, own| *own != value);
                }
                3 => {
                    labels.add_missing(&Labels::from([(key.clone(), value.clone())]));
                    map.entry(key.clone()).or_insert(value);
                }
                _ => {
                    labels.insert(key.clone(), value.clone());
                    map.insert(key.clone(), value);
                }
            }

            assert_eq!(labels.get(&key), map.get(&key));
            assert_eq!(labels, Labels::from(map.clone()));
            assert_eq!(fingerprint(&labels), fingerprint(&map));
            assert_eq!(format!("{labels:?}"), format!("{map:?}"));
            assert_eq!(labels.cmp(&previous_labels), map.cmp(&previous_map));
            assert!(previous_labels.iter().eq(&previous_map), "a change leaves other copies alone");
        }
    }

    #[test]
    fn interned_maps_share_their_equal_labels() {
        let in_zone =
            |zone: &str| Labels::from([("os".into(), "linux".into()), ("zone".into(), zone.into())]);
        let mut interner = LabelInterner::default();
        let first = interner.intern(&in_zone("a"));
        let second = interner.intern(&in_zone("b"));

        assert_eq!(second, in_zone("b"));
        assert!(Arc::ptr_eq(&first["os"], &second["os"]));
    }
}
