//! Ends that providers have announced: spot interruptions, maintenance, time limits.

use crate::fleet;
use crate::target_status::Listings;
use alloc::collections::BTreeMap;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, EndNotice, Policy, PoolId};
use ostler_packing::fleet::Stage;

/// By machine and pool, since ids are unique within a provider only.
#[derive(Clone)]
pub(crate) struct Notices<'a>(BTreeMap<(&'a CloudId, &'a PoolId), &'a EndNotice>);

impl<'a> Notices<'a> {
    /// Ray's autoscaler knows of none, so its exact decisions ignore them.
    pub(crate) fn of(listings: &'a Listings, policy: &Policy) -> Self {
        let machines = listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
        let announced = machines.filter(|_| !policy.is_ray_exact());
        Self(announced.filter_map(|one| Some(((&one.id, &one.pool), one.notice.as_ref()?))).collect())
    }

    /// What was announced for the machine of this record.
    pub(crate) fn get(&self, instance: &Instance) -> Option<&'a EndNotice> {
        self.0.get(&(instance.state().cloud()?, instance.pool())).copied()
    }

    /// How far the machine is, as policies should see it. One that will be taken away is no capacity any longer, so what
    /// needs it gets another.
    pub(crate) fn stage(&self, instance: &Instance) -> Stage {
        let stage = fleet::stage(instance.state().name());
        if self.get(instance).is_some() { stage.max(Stage::Draining) } else { stage }
    }
}
