//! Machines that can only end together, such as the hosts of a TPU slice.

use crate::draft::{Draft, Serial};
use crate::fleet::stays;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{CloudId, OfferingId};

/// The records of the machines that stay, slice by slice.
pub(super) struct Slices(Vec<Vec<Serial>>);

impl Slices {
    pub(super) fn of(draft: &Draft<'_>) -> Self {
        let machines =
            draft.snapshot.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let slices: BTreeMap<(&CloudId, &OfferingId), &str> =
            machines.filter_map(|one| Some(((&one.id, &one.pool), one.slice.as_deref()?))).collect();
        let mut records: BTreeMap<(&OfferingId, &str), Vec<Serial>> = BTreeMap::new();
        let staying = draft.instances.values().filter(|i| !slices.is_empty() && stays(i.state().name()));
        for instance in staying {
            let slice = instance.state().cloud().and_then(|cloud| slices.get(&(cloud, instance.offering())));
            if let Some(slice) = slice {
                records.entry((instance.offering(), slice)).or_default().push(instance.serial());
            }
        }
        Self(records.into_values().collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Vec<Serial>> {
        self.0.iter()
    }

    /// All machines that end with this one, itself included.
    pub(super) fn with(&self, serial: Serial) -> Vec<Serial> {
        self.0.iter().find(|slice| slice.contains(&serial)).cloned().unwrap_or_else(|| [serial].into())
    }

    /// Machines of slices that would only go in part.
    pub(super) fn split_by(&self, removed: &BTreeSet<Serial>) -> BTreeSet<Serial> {
        let whole = |slice: &&Vec<Serial>| slice.iter().all(|serial| removed.contains(serial));
        self.0.iter().filter(|slice| !whole(slice)).flatten().copied().collect()
    }
}
