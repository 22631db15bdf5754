//! What headroom is kept, and what it costs.

use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::{Reason, Vocabulary};
use crate::report::{InstanceReport, Report};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::kube::PODS;
use ostler_model::{LaunchCause, OfferingId, PoolHeadroom, PoolRef, Price, counted};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::problem::Keep as NodeStays;
use ostler_scaling::ray::problem::Keep;
use serde::{Deserialize, Serialize};

/// A text names so many kinds of places.
const NAMED: usize = 3;

/// The headroom of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadroomReport {
    /// What is to be kept free.
    pub places: Vec<Places>,
    /// The machines that run or start only for that. Free room on the others costs nothing extra.
    pub machines: u64,
    /// What they cost per hour.
    pub price: Price,
}

/// Equal places that are to be kept free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Places {
    /// What fits into one, in words.
    pub shape: String,
    pub count: u64,
    /// The pool whose `headroom` they are; `None` for `headroom: auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolRef>,
}

impl HeadroomReport {
    /// `Headroom: 2 × {CPU: 4}, with 1 spare node for 0.42 per hour`
    pub fn text(&self, words: Vocabulary) -> String {
        let cost = if self.price.is_zero() { String::new() } else { format!(" for {} per hour", self.price) };
        match self.list() {
            None if self.machines == 0 => {
                "Headroom: none, because demand has not grown often enough".to_string()
            }
            places => {
                let places = places.unwrap_or_else(|| "none".to_string());
                let spares = counted(self.machines, &format!("spare {}", words.node()));
                format!("Headroom: {places}, with {spares}{cost}")
            }
        }
    }

    /// `2 × {CPU: 4} + 1 × {GPU: 1}`; `None` without places.
    pub fn list(&self) -> Option<String> {
        let named = self.places.iter().take(NAMED).map(|one| format!("{} × {}", one.count, one.shape));
        let parts: Vec<String> = named.chain((self.places.len() > NAMED).then(|| "…".to_string())).collect();
        (!parts.is_empty()).then(|| parts.join(" + "))
    }
}

impl Report {
    /// Counts the spare machines, once the records are filled in.
    pub(crate) fn add_up_headroom(&mut self) {
        let Some(mut headroom) = self.headroom.take() else { return };
        for spare in self.instances.iter().filter(|one| is_spare(one)) {
            headroom.machines += 1;
            headroom.price += self.price_of(&spare.pool);
        }
        self.headroom = Some(headroom);
    }
}

fn is_spare(record: &InstanceReport) -> bool {
    use StateName::{Allocated, Installing, Queued, Requested};
    match (record.kept, &record.reason) {
        (Some(Keep::Headroom), _) | (_, Some(Reason::NodeKept { why: NodeStays::Headroom })) => true,
        (Some(Keep::NeededByDemand | Keep::NeededByFloor), _) => false,
        _ => {
            record.launched_for == Some(LaunchCause::Headroom)
                && matches!(record.state, Queued | Requested | Allocated | Installing)
        }
    }
}

/// Reports the headroom of the pools and the places that `headroom: auto` has `found`, if any is configured.
pub(crate) fn begin(draft: &mut Draft<'_>, found: impl Iterator<Item = (String, u64)>) {
    let policy = &draft.snapshot.policy;
    let of_offering = |headroom: &PoolHeadroom| {
        let mut shape = headroom.shape.clone();
        shape.0.remove(PODS);
        let shape = Vocabulary::of(policy).resources(&shape);
        Places { shape, count: headroom.count.into(), pool: Some(headroom.pool.clone()) }
    };
    let of_offerings = policy.pool_headroom().iter().filter(|headroom| headroom.count > 0).map(of_offering);
    let places: Vec<Places> =
        of_offerings.chain(found.map(|(shape, count)| Places { shape, count, pool: None })).collect();
    if policy.auto_headroom.is_some() || !places.is_empty() {
        draft.report.headroom = Some(HeadroomReport { places, machines: 0, price: Price::ZERO });
    }
}

/// `why` is of one pool, or of each of its offerings.
pub(crate) fn warn(draft: &mut Draft<'_>, missing: u64, why: &[(OfferingId, Unfit)]) {
    if let Some((offering, _)) = why.first() {
        draft.warn(
            Subject::Pool(offering.as_str().into()),
            Reason::HeadroomShort { missing, why: why.to_vec() },
        );
    }
}
