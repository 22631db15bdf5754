//! A copy-on-write map for resources. Every planning pass clones these maps for every node and modifies
//! hardly any, so clones share their entries until one is modified.

use alloc::collections::{BTreeMap, btree_map};
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::{Deref, DerefMut};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

type Entries<V> = BTreeMap<Arc<str>, V>;

/// A map with string keys that dereferences to a `BTreeMap` and is cheap to clone. `None` stands for an empty map.
#[derive(Clone)]
pub struct SharedMap<V: 'static>(Option<Arc<Entries<V>>>);

impl<V> SharedMap<V> {
    /// Creates an empty map without allocating.
    pub const fn new() -> Self {
        Self(None)
    }
}

impl<V> Default for SharedMap<V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<V> Deref for SharedMap<V> {
    type Target = Entries<V>;
    fn deref(&self) -> &Entries<V> {
        self.0.as_deref().unwrap_or(const { &BTreeMap::new() })
    }
}

impl<V: Clone> DerefMut for SharedMap<V> {
    fn deref_mut(&mut self) -> &mut Entries<V> {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl<V> From<Entries<V>> for SharedMap<V> {
    fn from(entries: Entries<V>) -> Self {
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }
}

impl<V, const N: usize> From<[(Arc<str>, V); N]> for SharedMap<V> {
    fn from(entries: [(Arc<str>, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<V> FromIterator<(Arc<str>, V)> for SharedMap<V> {
    fn from_iter<I: IntoIterator<Item = (Arc<str>, V)>>(entries: I) -> Self {
        Entries::from_iter(entries).into()
    }
}

impl<V: Clone + PartialEq> Extend<(Arc<str>, V)> for SharedMap<V> {
    fn extend<I: IntoIterator<Item = (Arc<str>, V)>>(&mut self, entries: I) {
        for (name, value) in entries {
            // Skip equal values, because any write copies the shared entries.
            if self.get(&name) != Some(&value) {
                self.insert(name, value);
            }
        }
    }
}

impl<V: Clone> IntoIterator for SharedMap<V> {
    type Item = (Arc<str>, V);
    type IntoIter = btree_map::IntoIter<Arc<str>, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.map(Arc::unwrap_or_clone).unwrap_or_default().into_iter()
    }
}

impl<'a, V> IntoIterator for &'a SharedMap<V> {
    type Item = (&'a Arc<str>, &'a V);
    type IntoIter = btree_map::Iter<'a, Arc<str>, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<V: Eq> Eq for SharedMap<V> {}
impl<V: Eq> PartialEq for SharedMap<V> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0 || (self.is_empty() && other.is_empty())
    }
}

impl<V: Ord> Ord for SharedMap<V> {
    fn cmp(&self, other: &Self) -> Ordering {
        let left: &Entries<V> = self;
        let right: &Entries<V> = other;
        if core::ptr::eq(left, right) { Ordering::Equal } else { left.cmp(right) }
    }
}
impl<V: Ord> PartialOrd for SharedMap<V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<V: Hash> Hash for SharedMap<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl<V: fmt::Debug> fmt::Debug for SharedMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<V: Serialize> Serialize for SharedMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}
impl<'de, V: Deserialize<'de>> Deserialize<'de> for SharedMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Entries::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_leaves_other_copies_alone() {
        let first = SharedMap::from([("cpu".into(), 1)]);
        let mut second = first.clone();
        second.remove("cpu");
        assert_eq!(first["cpu"], 1);
        assert_eq!(second, SharedMap::new());
        assert!(second < first);
    }
}
