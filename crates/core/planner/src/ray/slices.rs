//! Groups machines that can only be terminated together, such as the hosts of a TPU slice. The provider's listing says
//! which slice a machine belongs to.

use crate::draft::{Draft, Serial};
use crate::fleet::is_starting_or_running;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{CloudId, OfferingId};

/// For each slice, the keys of Ostler's records of its starting and running machines.
pub(super) struct Slices(Vec<Vec<Serial>>);

impl Slices {
    pub(super) fn new(draft: &Draft<'_>) -> Self {
        let listed =
            draft.snapshot.listings.values().filter_map(|listing| listing.result.as_ref().ok()).flatten();
        // A machine is identified by the provider's id (`CloudId`) together with its offering, which is its kind of
        // machine.
        let slice_by_machine: BTreeMap<(&CloudId, &OfferingId), &str> = listed
            .filter_map(|machine| Some(((&machine.id, &machine.offering), machine.slice.as_deref()?)))
            .collect();
        if slice_by_machine.is_empty() {
            return Self(Vec::new());
        }

        let mut members: BTreeMap<(&OfferingId, &str), Vec<Serial>> = BTreeMap::new();
        for instance in
            draft.instances.values().filter(|instance| is_starting_or_running(instance.state().name()))
        {
            let Some(cloud) = instance.state().cloud_id() else { continue };
            if let Some(slice) = slice_by_machine.get(&(cloud, instance.offering())) {
                members.entry((instance.offering(), slice)).or_default().push(instance.serial());
            }
        }
        Self(members.into_values().collect())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Vec<Serial>> {
        self.0.iter()
    }

    /// All machines in the same slice as `serial`, including itself. For a machine outside of any slice, only itself.
    pub(super) fn slice_members(&self, serial: Serial) -> Vec<Serial> {
        self.0.iter().find(|slice| slice.contains(&serial)).cloned().unwrap_or_else(|| [serial].into())
    }

    /// All machines of the slices that have at least one member outside of `removed`.
    pub(super) fn members_of_remaining_slices(&self, removed: &BTreeSet<Serial>) -> BTreeSet<Serial> {
        self.0
            .iter()
            .filter(|slice| slice.iter().any(|serial| !removed.contains(serial)))
            .flatten()
            .copied()
            .collect()
    }
}
