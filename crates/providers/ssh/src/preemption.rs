//! Preemption between pools that share the same SSH hosts.
//!
//! If a launch finds no free host, the machine of a pool with a lower `priority` gets a termination notice, as for a
//! spot interruption. Once that machine is drained and terminated, its host stays reserved for the preempting pool.

use crate::inventory::{HostState, InventoryHost};
use ostler_model::{Millis, OfferingId, TerminationNotice, Timestamp, WorkloadId};
use ostler_provider::{ServedPool, now, tags};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the work on a preempted host may take to finish.
const NOTICE_PERIOD: Millis = Millis::secs(600);
/// How long a host stays reserved. A failed launch is retried within ten minutes (`launch_backoff_max`).
const RESERVATION_DURATION: Duration = Duration::from_secs(900);
/// Launches within this time of each other need one host each. A later launch may be a retry of an earlier one.
const BATCH_WINDOW: Duration = Duration::from_secs(5);

/// The pool that uses or requests a host, identified by its workload (the cluster) and its offering (the kind of
/// machine).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub(crate) workload: WorkloadId,
    pub(crate) offering: OfferingId,
}

impl Owner {
    pub(crate) fn from_pool(pool: &ServedPool) -> Self {
        Self { workload: pool.workload.clone(), offering: pool.offering.clone() }
    }
}

/// The request of a pool with a higher priority for a host.
#[derive(Debug, Clone)]
pub(crate) struct Preemption {
    preemptor: Owner,
    /// When the pool last requested the host.
    requested_at: Instant,
    /// The deadline in the termination notice of the current machine.
    deadline: Timestamp,
}

impl Preemption {
    fn is_expired(&self) -> bool {
        self.requested_at.elapsed() > RESERVATION_DURATION
    }
}

/// The `priority` in a pool's template, which is 0 by default. A higher value preempts a lower one.
pub(crate) fn priority(template: &Value) -> i64 {
    template.get("priority").and_then(Value::as_i64).unwrap_or_default()
}

impl HostState {
    fn active_preemption(&self) -> Option<&Preemption> {
        self.preemption.as_ref().filter(|preemption| !preemption.is_expired())
    }

    /// Whether `owner` may use the host once it is free, because it is not reserved for another pool.
    pub(crate) fn is_available_to(&self, owner: &Owner) -> bool {
        self.active_preemption().is_none_or(|preemption| preemption.preemptor == *owner)
    }

    /// The termination notice for the host's machine, if the host is being preempted.
    pub(crate) fn termination_notice(&self) -> Option<TerminationNotice> {
        let preemption = self.active_preemption()?;
        let Owner { workload, offering } = &preemption.preemptor;
        let reason = format!("pool {offering} of workload {workload} needs the host and has priority");
        Some(TerminationNotice { at: Some(preemption.deadline), reason, is_request: false })
    }

    /// The pool whose machine is on the host, if this installation of Ostler has one there.
    pub(crate) fn owner(&self) -> Option<Owner> {
        let record = self.record.as_ref().filter(|record| !record.terminated)?;
        let tag = |key| record.claim.tags.get(key).map(String::as_str);
        Some(Owner { workload: tag(tags::WORKLOAD)?.into(), offering: tag(tags::POOL)?.into() })
    }
}

/// Preempts one of `hosts` for `preemptor`, and returns the host's name. Returns `None` if no host is used by a pool
/// whose priority is below `own_priority`.
pub(crate) fn preempt_host<'s>(
    hosts: &[&'s Arc<InventoryHost>],
    preemptor: &Owner,
    own_priority: i64,
    priorities: &BTreeMap<Owner, i64>,
) -> Option<&'s str> {
    // A retried launch renews its earlier request, instead of preempting another host.
    let requested_earlier = hosts.iter().copied().find(|host| {
        let state = host.state();
        state.active_preemption().is_some_and(|preemption| {
            preemption.preemptor == *preemptor && preemption.requested_at.elapsed() > BATCH_WINDOW
        })
    });
    let host = requested_earlier.or_else(|| choose_victim(hosts, own_priority, priorities))?;

    // Renewing a request does not extend its deadline.
    let mut state = host.state();
    let deadline =
        state.active_preemption().map_or_else(|| now() + NOTICE_PERIOD, |preemption| preemption.deadline);
    state.preemption =
        Some(Preemption { preemptor: preemptor.clone(), requested_at: Instant::now(), deadline });
    Some(&host.name)
}

/// Chooses the first host of the pool with the lowest priority below `limit`, among hosts that are not preempted yet.
fn choose_victim<'s>(
    hosts: &[&'s Arc<InventoryHost>],
    limit: i64,
    priorities: &BTreeMap<Owner, i64>,
) -> Option<&'s Arc<InventoryHost>> {
    let mut victim = None;
    let mut lowest_priority = limit;
    for &host in hosts {
        let state = host.state();
        let Some(owner) = state.owner() else { continue };
        let priority = priorities.get(&owner).copied().unwrap_or_default();
        if priority < lowest_priority && state.active_preemption().is_none() {
            victim = Some(host);
            lowest_priority = priority;
        }
    }
    victim
}
