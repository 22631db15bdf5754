//! Indexes the notices that providers attach to listed machines: that a machine will be terminated (such as in a spot
//! interruption), that it cannot be terminated, or that it is outdated. A record, or instance, is Ostler's stored state
//! of one machine, and `cloud` is the provider's id of that machine.

use crate::fleet;
use crate::polars::snapshot_view::Listings;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, DrainMotive, Node, OfferingId, Policy, TerminationNotice};
use ostler_scaling::fleet::Stage;

/// Identifies a machine. Machine ids are unique only within a provider, so its offering (its kind of machine) is part
/// of the key.
type MachineKey<'a> = (&'a CloudId, &'a OfferingId);

/// The providers' notices, by machine.
#[derive(Clone, Default)]
pub(crate) struct Notices<'a> {
    /// Machines that the provider will terminate, or asks Ostler to remove.
    termination_notices: BTreeMap<MachineKey<'a>, &'a TerminationNotice>,
    /// Machines that the provider would refuse to terminate, each with its reason.
    unremovable: BTreeMap<MachineKey<'a>, &'a str>,
    /// Machines that the provider wants replaced, each with its reason.
    outdated: BTreeMap<MachineKey<'a>, &'a str>,
}

impl<'a> Notices<'a> {
    pub(crate) fn from_listings(listings: &'a Listings, policy: &Policy) -> Self {
        // `ray-exact` reproduces Ray's own autoscaler, which knows nothing of termination notices.
        let ignores_termination_notices = policy.is_ray_exact();

        let mut notices = Self::default();
        for machine in listings.values().flat_map(|listing| listing.result.iter().flatten()) {
            let key = (&machine.id, &machine.offering);
            if !ignores_termination_notices && let Some(notice) = &machine.notice {
                notices.termination_notices.insert(key, notice);
            }
            if let Some(why) = &machine.outdated {
                notices.outdated.insert(key, why);
            }
            if let Some(why) = &machine.termination_blocker {
                notices.unremovable.insert(key, why);
            }
        }
        notices
    }

    /// Drops the notices that only request a removal, and that the provider will not enforce, if the machine's node has
    /// work that a drain would destroy, such as Ray actors. Those machines stay in use.
    pub(crate) fn without_unsafe_removal_requests(mut self, nodes: &[Node]) -> Self {
        if !self.termination_notices.values().any(|notice| notice.is_request) {
            return self;
        }

        let undrainable: BTreeSet<&CloudId> = nodes
            .iter()
            // `Renewal` is the motive of a drain that replaces an outdated node.
            .filter(|node| !DrainMotive::Renewal.may_drain(node))
            .filter_map(|node| node.cloud.as_ref())
            .collect();
        self.termination_notices
            .retain(|(cloud, _), notice| !(notice.is_request && undrainable.contains(cloud)));
        self
    }

    /// Whether the provider would refuse to terminate the record's machine.
    pub(crate) fn cannot_terminate(&self, instance: &Instance) -> bool {
        let Some(cloud) = instance.state().cloud_id() else { return false };
        self.unremovable.contains_key(&(cloud, instance.offering()))
    }

    /// The offerings that have a machine that cannot be terminated, each with one of the provider's reasons.
    pub(crate) fn offerings_that_cannot_shrink(&self) -> BTreeMap<&'a OfferingId, &'a str> {
        self.unremovable.iter().map(|(&(_, offering), &why)| (offering, why)).collect()
    }

    /// Why the provider wants the record's machine replaced, if it does.
    pub(crate) fn why_outdated(&self, instance: &Instance) -> Option<&'a str> {
        self.outdated.get(&(instance.state().cloud_id()?, instance.offering())).copied()
    }

    /// The termination notice for the record's machine, if it has one.
    pub(crate) fn termination_notice(&self, instance: &Instance) -> Option<&'a TerminationNotice> {
        self.termination_notices.get(&(instance.state().cloud_id()?, instance.offering())).copied()
    }

    /// The stage in which the scaling policies should see the machine. A machine with a termination notice counts as
    /// draining, so that the policies launch a replacement for its work.
    pub(crate) fn stage(&self, instance: &Instance) -> Stage {
        let stage = fleet::stage(instance.state().name());
        // Stages are ordered along the lifecycle, so `max` turns every stage into `Draining`, except for `Terminating`.
        if self.termination_notice(instance).is_some() { stage.max(Stage::Draining) } else { stage }
    }
}
