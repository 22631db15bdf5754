//! Interners give equal values equal ids, so that the `ray-exact` policy can compare and group values by id. Ids count
//! up from 0 in the order in which the values are first seen.

use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;

/// Interns slices of `T`, and can return the slice for an id.
#[derive(Debug)]
pub(super) struct SliceInterner<T> {
    ids: BTreeMap<Rc<[T]>, u32>,
    slices: Vec<Rc<[T]>>,
}

impl<T: Ord + Clone> SliceInterner<T> {
    pub(super) fn new() -> Self {
        Self { ids: BTreeMap::new(), slices: Vec::new() }
    }

    /// Returns the id of the slice, and stores a copy if it is new.
    pub(super) fn intern(&mut self, slice: &[T]) -> u32 {
        if let Some(&id) = self.ids.get(slice) {
            return id;
        }
        let id = self.slices.len() as u32;
        let slice = Rc::<[T]>::from(slice);
        self.ids.insert(slice.clone(), id);
        self.slices.push(slice);
        id
    }

    pub(super) fn resolve(&self, id: u32) -> &[T] {
        &self.slices[id as usize]
    }
}

/// Interns borrowed strings.
#[derive(Debug, Default)]
pub(super) struct NameInterner<'a> {
    ids: BTreeMap<&'a str, u32>,
}

impl<'a> NameInterner<'a> {
    pub(super) fn intern(&mut self, name: &'a str) -> u32 {
        let next_id = self.ids.len() as u32;
        *self.ids.entry(name).or_insert(next_id)
    }

    /// The id of a name. `None` if it was never interned.
    pub(super) fn get(&self, name: &str) -> Option<u32> {
        self.ids.get(name).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }
}

/// Interns small values that are cheap to compare.
#[derive(Debug)]
pub(super) struct KeyInterner<K> {
    ids: BTreeMap<K, u32>,
}

impl<K: Ord> KeyInterner<K> {
    pub(super) fn new() -> Self {
        Self { ids: BTreeMap::new() }
    }

    pub(super) fn intern(&mut self, key: K) -> u32 {
        let next_id = self.ids.len() as u32;
        *self.ids.entry(key).or_insert(next_id)
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }
}
