//! What providers have announced of their machines: that they will end, cannot be ended, or are outdated.

use crate::fleet;
use crate::polars::target_status::Listings;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, EndNotice, Motive, Node, OfferingId, Policy};
use ostler_scaling::fleet::Stage;

/// By machine and offering, since ids are unique within a provider only.
#[derive(Clone)]
pub(crate) struct Notices<'a> {
    ends: BTreeMap<(&'a CloudId, &'a OfferingId), &'a EndNotice>,
    refusals: BTreeMap<(&'a CloudId, &'a OfferingId), &'a str>,
    outdated: BTreeMap<(&'a CloudId, &'a OfferingId), &'a str>,
}

impl<'a> Notices<'a> {
    /// Ray's autoscaler knows of no announced ends, so its exact decisions ignore them.
    pub(crate) fn of(listings: &'a Listings, policy: &Policy) -> Self {
        let machines = listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let announced = machines.clone().filter(|_| !policy.is_ray_exact());
        Self {
            ends: announced.filter_map(|one| Some(((&one.id, &one.pool), one.notice.as_ref()?))).collect(),
            outdated: machines
                .clone()
                .filter_map(|one| Some(((&one.id, &one.pool), one.outdated.as_deref()?)))
                .collect(),
            refusals: machines
                .filter_map(|one| Some(((&one.id, &one.pool), one.cannot_end.as_deref()?)))
                .collect(),
        }
    }

    /// Leaves out the requests for machines whose node would not survive a drain. Such a machine stays in use.
    pub(crate) fn without_refused_requests(mut self, nodes: &[Node]) -> Self {
        if !self.ends.values().any(|notice| notice.is_request) {
            return self;
        }

        let staying = nodes.iter().filter(|node| !Motive::Renewal.may_drain(node));
        let staying: BTreeSet<&CloudId> = staying.filter_map(|node| node.cloud.as_ref()).collect();
        self.ends.retain(|(cloud, _), notice| !(notice.is_request && staying.contains(cloud)));
        self
    }

    /// Would the provider refuse to terminate the machine of this record?
    pub(crate) fn cannot_end(&self, instance: &Instance) -> bool {
        instance
            .state()
            .cloud()
            .is_some_and(|cloud| self.refusals.contains_key(&(cloud, instance.offering())))
    }

    /// The offerings with such machines, each with one of the provider's reasons.
    pub(crate) fn pools_that_cannot_shrink(&self) -> BTreeMap<&'a OfferingId, &'a str> {
        self.refusals.iter().map(|(&(_, offering), &why)| (offering, why)).collect()
    }

    /// Why the provider wants the machine of this record renewed.
    pub(crate) fn why_outdated(&self, instance: &Instance) -> Option<&'a str> {
        self.outdated.get(&(instance.state().cloud()?, instance.offering())).copied()
    }

    /// What was announced for the machine of this record.
    pub(crate) fn get(&self, instance: &Instance) -> Option<&'a EndNotice> {
        self.ends.get(&(instance.state().cloud()?, instance.offering())).copied()
    }

    /// How far the machine is, as policies should see it. One that will be taken away is no capacity any longer, so what
    /// needs it gets another.
    pub(crate) fn stage(&self, instance: &Instance) -> Stage {
        let stage = fleet::stage(instance.state().name());
        if self.get(instance).is_some() { stage.max(Stage::Draining) } else { stage }
    }
}
