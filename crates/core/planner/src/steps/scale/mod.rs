//! The step that decides which machines should exist. It passes the plan on to [`kubernetes`], [`ray`] or [`polars`].
//!
//! The modules here serve more than one kind of workload.

pub(crate) mod carry_out;
pub(crate) mod samples;
pub(crate) mod trials;

use crate::attempts::machines;
use crate::draft::Draft;
use crate::fleet::stays;
use crate::reason::Reason;
use crate::{kubernetes, polars, ray};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{EndCause, Offering, OfferingId, Scoring, Timestamp, WorkloadPolicy, WorkloadState};
use ostler_scaling::decision::Unfit;

/// Launches and removes machines as the workload's policy decides. The policy knows every limit, and is asked once.
pub(crate) fn scale(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    machines::review(draft);
    withdraw_hopeless(draft);
    trials::review(draft);
    let snapshot = draft.snapshot;
    match (&snapshot.policy.workload, &state.cluster) {
        (WorkloadPolicy::Ray(policy), _) => ray::scale(draft, policy, state, seen_at),
        (WorkloadPolicy::Polars(_), _) => polars::scale(draft, seen_at),
        (WorkloadPolicy::Kubernetes(policy), Some(cluster)) => {
            kubernetes::scale(draft, policy, cluster, seen_at)
        }
        // Its pods were not observed.
        (WorkloadPolicy::Kubernetes(_), None) => {}
    }
    machines::count_useful_nodes(draft);
}

/// A queued launch that cannot be sent would only hide its demand from other offerings. The newest go first.
fn withdraw_hopeless(draft: &mut Draft<'_>) {
    let queued = draft.serials(|i| i.state().name() == StateName::Queued);
    if queued.is_empty() {
        return;
    }
    let places = draft.offering_places();
    // Our policy for Ray launches into the room of machines that it removes, so it withdraws such launches itself.
    let withdraws_itself = draft.snapshot.policy.ray().is_some_and(|ray| ray.scoring == Scoring::Ray);
    let is_of_former_offering = |i: &Instance| !places.contains_key(i.offering());
    let mut supply = draft.supply(|i: &Instance| match i.state().name() {
        StateName::Queued if is_of_former_offering(i) => false,
        state => stays(state) && draft.notices.get(i).is_none(),
    });
    let is_closed = |offering: &Offering| {
        draft.snapshot.policy.kubernetes().is_some() && draft.unavailable(&offering.id).is_some()
    };
    let closed: Vec<bool> = draft.snapshot.offerings.iter().map(is_closed).collect();
    for serial in queued.into_iter().rev() {
        let offering = places.get(draft.instances[&serial].offering()).copied();
        let cause = match offering {
            None => EndCause::PoolGone,
            // A suspension lowers the maximum of the pool to the machines that it has.
            Some(offering) if draft.is_suspended(&draft.snapshot.offerings[offering].id) => {
                EndCause::MaxPerPool
            }
            Some(offering) if closed[offering] => EndCause::PoolRefused,
            Some(offering) if supply.is_overdrawn(offering) && !withdraws_itself => EndCause::MaxTotal,
            Some(_) => continue,
        };
        offering.into_iter().for_each(|offering| supply.give_back(offering, 1));
        draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
    }
}

/// Adds the declared amount to the reason why demand is too large, if nodes as declared would have had enough.
pub(crate) fn add_declared_amount(draft: &Draft<'_>, (id, why): &mut (OfferingId, Unfit)) {
    let (resource, needed, declared) = match why {
        Unfit::TooLarge { resource, asked, declared, .. } => (resource, *asked, declared),
        Unfit::TakenByDaemons { resource, asked, taken, declared, .. } => {
            (resource, *asked + *taken, declared)
        }
        _ => return,
    };
    *declared = draft
        .offering(id)
        .map(|offering| offering.resources.get(resource))
        .filter(|&amount| amount >= needed)
        .map(Into::into);
}
