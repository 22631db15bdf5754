//! Hosts go to the pools with the highest priority. A pool with a lower one is told that its machine will end, and the host is then kept for
//! the pool that asked.

use crate::inventory::{Spot, State};
use ostler_model::{EndNotice, Millis, OfferingId, Timestamp, WorkloadId};
use ostler_provider::{now, tags};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the work on a host may take to finish.
const NOTICE: Millis = Millis::secs(600);
/// A refused launch is repeated within ten minutes (`launch_backoff_max`). A host is kept a little longer.
const KEPT: Duration = Duration::from_secs(900);
/// Launches that come together need a host each. A later one may be the same, repeated.
const TOGETHER: Duration = Duration::from_secs(5);

/// A workload's pool.
pub(crate) type Owner = (WorkloadId, OfferingId);

/// A pool that needs the host, and has priority.
#[derive(Debug, Clone)]
pub(crate) struct Wanted {
    by: Owner,
    asked_at: Instant,
    ends_at: Timestamp,
}

impl Wanted {
    fn is_over(&self) -> bool {
        self.asked_at.elapsed() > KEPT
    }
}

pub(crate) fn priority(template: &Value) -> i64 {
    template.get("priority").and_then(Value::as_i64).unwrap_or_default()
}

impl State {
    /// May this pool have the host once it is free?
    pub(crate) fn is_for(&self, owner: &Owner) -> bool {
        self.wanted.as_ref().is_none_or(|wanted| wanted.by == *owner || wanted.is_over())
    }

    /// What the machine on the host is told.
    pub(crate) fn notice(&self) -> Option<EndNotice> {
        let wanted = self.wanted.as_ref().filter(|wanted| !wanted.is_over())?;
        let (workload, pool) = &wanted.by;
        let reason = format!("pool {pool} of workload {workload} needs the host and has priority");
        Some(EndNotice { at: Some(wanted.ends_at), reason, is_request: false })
    }

    pub(crate) fn owner(&self) -> Option<Owner> {
        let record = self.record.as_ref().filter(|record| !record.ended)?;
        let tag = |key| record.claim.tags.get(key).map(String::as_str);
        Some((tag(tags::WORKLOAD)?.into(), tag(tags::POOL)?.into()))
    }
}

/// Has the pool with the lowest priority give up a host, and says which. `None`: all have the same priority as this pool, or a higher one.
pub(crate) fn ask_for_one<'s>(
    spots: &[&'s Arc<Spot>],
    owner: &Owner,
    own: i64,
    priorities: &BTreeMap<Owner, i64>,
) -> Option<&'s str> {
    let is_coming = |spot: &&&'s Arc<Spot>| {
        let state = spot.state();
        let wanted = state.wanted.as_ref().filter(|wanted| wanted.by == *owner && !wanted.is_over());
        wanted.is_some_and(|wanted| wanted.asked_at.elapsed() > TOGETHER)
    };
    let priority = |spot: &&'s Arc<Spot>| {
        let state = spot.state();
        let other = state.owner().filter(|_| state.notice().is_none())?;
        Some(priorities.get(&other).copied().unwrap_or_default()).filter(|other| *other < own)
    };
    let lowest = || {
        let lower = spots.iter().filter_map(|spot| Some((priority(spot)?, spot)));
        lower.min_by_key(|(priority, _)| *priority).map(|(_, spot)| spot)
    };
    let spot = spots.iter().find(is_coming).or_else(lowest)?;
    let mut state = spot.state();
    let ends_at = state.notice().and_then(|notice| notice.at).unwrap_or_else(|| now() + NOTICE);
    state.wanted = Some(Wanted { by: owner.clone(), asked_at: Instant::now(), ends_at });
    Some(&spot.name)
}
