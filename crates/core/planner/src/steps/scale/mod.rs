//! The step that decides which machines to launch and remove.
//!
//! It first updates the history of failed launches, and withdraws the queued launches that can no longer be sent. It
//! then calls the scaling code for the kind of workload: [`kubernetes`], [`ray`] or [`polars`]. Each of those builds
//! the input of a stateless *scaling policy* in `ostler_scaling`, and applies its decision to the [`Draft`], the plan
//! being built. The submodules hold what the three share.
//!
//! An *offering* is one kind of machine of a pool, and a *record* is Ostler's stored state of one machine.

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

/// Queues launches and starts removals as the workload's scaling policy decides. The limits are part of the policy's
/// input. Only `ray-exact`, the copy of Ray's own autoscaler, cannot take all of them, so its launches are cut to the
/// limits afterwards.
pub(crate) fn scale(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) {
    // Count the machines that crashed or were reclaimed as failed launches, which may put their offerings into backoff.
    machines::record_launch_outcomes(draft);
    withdraw_blocked_launches(draft);
    // A trial is a single launch that tests whether an offering's nodes are still worse than it declares.
    trials::end_finished_trial(draft);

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

    // A node that runs work clears earlier failures of the kind "unusable node", unless other demand is left without a
    // node and may be what the failures were about. That is known only after the policy has run.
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

    // For Kubernetes, any backoff withdraws the queued launches, so that their pods can get other offerings. For Ray
    // and Polars, `effect_outcomes` withdraws them when a launch is refused.
    let is_kubernetes = snapshot.policy.kubernetes().is_some();
    let is_backing_off: Vec<bool> = snapshot
        .offerings
        .iter()
        .map(|offering| is_kubernetes && draft.active_backoff(&offering.id).is_some())
        .collect();
    // Ostler's default policy for Ray (`Scoring::Ray`) may queue launches that will fit the limits only after it has
    // removed other machines. It withdraws those launches itself if necessary.
    let may_exceed_limits = snapshot.policy.ray().is_some_and(|ray| ray.scoring == Scoring::Ray);

    // Go from the newest launch to the oldest, so that the oldest ones remain within a limit.
    for serial in queued.into_iter().rev() {
        let offering = offering_indexes.get(draft.instances[&serial].offering()).copied();
        let cause = match offering {
            None => RemovalCause::RemovedFromConfig,
            // A pool is suspended while another autoscaler runs it, which lowers its maximum to the machines that it
            // has.
            Some(offering) if draft.is_suspended(&snapshot.offerings[offering].id) => {
                RemovalCause::MaxPerPool
            }
            Some(offering) if is_backing_off[offering] => RemovalCause::PoolRefused,
            // A limit that offerings share, such as one on total CPUs, memory or cost.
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

/// Adds the configured amount to a "too large" reason, if the offering declares enough of the resource and only its
/// real nodes have less. For example, a pod requests 15.5 GiB, the offering declares 16, and its nodes have 15.2. The
/// pair is an entry of the report: an offering, and why some demand does not fit it.
pub(crate) fn add_declared_amount(draft: &Draft<'_>, (offering, why): &mut (OfferingId, Unfit)) {
    let (resource, needed, declared) = match why {
        Unfit::TooLarge { resource, asked, declared, .. } => (resource, *asked, declared),
        Unfit::TakenByDaemonSets { resource, asked, taken, declared, .. } => {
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
