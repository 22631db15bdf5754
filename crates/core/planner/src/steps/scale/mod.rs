//! The step that decides which machines to launch and remove.
//!
//! It first updates the history of failed launches, and withdraws the queued launches that can no longer be sent. It
//! then calls the scaling code for the kind of workload: [`kubernetes`], [`ray`] or [`polars`]. The submodules hold
//! what those three share.

pub(crate) mod execute;
pub(crate) mod samples;
pub(crate) mod trials;

use crate::attempts::machines;
use crate::draft::Draft;
use crate::fleet::is_starting_or_running;
use crate::reason::Reason;
use crate::{kubernetes, polars, ray};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{OfferingId, RemovalCause, Scoring, Timestamp, WorkloadPolicy, WorkloadState};
use ostler_scaling::decision::Unfit;

/// Queues launches and starts removals as the workload's scaling policy decides. The policy is given all limits, so its
/// decision needs no correction afterwards.
pub(crate) fn scale(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) {
    machines::review(draft);
    withdraw_blocked_launches(draft);
    trials::review(draft);

    let snapshot = draft.snapshot;
    match (&snapshot.policy.workload, &state.cluster) {
        (WorkloadPolicy::Ray(policy), _) => ray::scale(draft, policy, state, observed_at),
        (WorkloadPolicy::Polars(_), _) => polars::scale(draft, observed_at),
        (WorkloadPolicy::Kubernetes(policy), Some(cluster)) => {
            kubernetes::scale(draft, policy, cluster, observed_at)
        }
        // Nothing can be decided without an observation of the pods.
        (WorkloadPolicy::Kubernetes(_), None) => {}
    }

    // This comes last, because it needs to know which demand the policy could not place.
    machines::record_usable_nodes(draft);
}

/// Withdraws the queued launches that cannot be sent. They would count as upcoming capacity, and so keep the scaling
/// policy from trying other offerings.
fn withdraw_blocked_launches(draft: &mut Draft<'_>) {
    let queued = draft.serials_where(|record| record.state().name() == StateName::Queued);
    if queued.is_empty() {
        return;
    }

    let snapshot = draft.snapshot;
    let offering_indexes = draft.offering_indexes();

    // Count the machines that will stay, and the queued launches of offerings that are still configured.
    let mut limits = draft.launch_limits(|record| {
        let state = record.state().name();
        let is_unconfigured = state == StateName::Queued && !offering_indexes.contains_key(record.offering());
        !is_unconfigured
            && is_starting_or_running(state)
            && draft.notices.termination_notice(record).is_none()
    });

    let is_kubernetes = snapshot.policy.kubernetes().is_some();
    let is_backing_off: Vec<bool> = snapshot
        .offerings
        .iter()
        .map(|offering| is_kubernetes && draft.active_backoff(&offering.id).is_some())
        .collect();
    // Ostler's policy for Ray queues launches that fit only once it has removed other machines. It withdraws those
    // itself if necessary.
    let may_exceed_limits = snapshot.policy.ray().is_some_and(|ray| ray.scoring == Scoring::Ray);

    // Go from the newest launch to the oldest, so that the oldest ones remain within a limit.
    for serial in queued.into_iter().rev() {
        let offering = offering_indexes.get(draft.instances[&serial].offering()).copied();
        let cause = match offering {
            None => RemovalCause::PoolGone,
            // A suspension lowers the maximum of the pool to the machines that it has.
            Some(offering) if draft.is_suspended(&snapshot.offerings[offering].id) => {
                RemovalCause::MaxPerPool
            }
            Some(offering) if is_backing_off[offering] => RemovalCause::PoolRefused,
            Some(offering) if limits.exceeds_weighted_limit(offering) && !may_exceed_limits => {
                RemovalCause::MaxTotal
            }
            Some(_) => continue,
        };
        if let Some(offering) = offering {
            limits.release(offering, 1);
        }
        draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
    }
}

/// Completes the reason why demand is too large for an offering. If the offering declares enough of the resource, and
/// only its real nodes have less, the reason also names the declared amount.
pub(crate) fn add_declared_amount(draft: &Draft<'_>, (offering, why): &mut (OfferingId, Unfit)) {
    let (resource, needed, declared) = match why {
        Unfit::TooLarge { resource, asked, declared, .. } => (resource, *asked, declared),
        Unfit::TakenByDaemons { resource, asked, taken, declared, .. } => {
            (resource, *asked + *taken, declared)
        }
        _ => return,
    };
    *declared = draft
        .offering(offering)
        .map(|offering| offering.resources.get(resource))
        .filter(|&amount| amount >= needed)
        .map(Into::into);
}
