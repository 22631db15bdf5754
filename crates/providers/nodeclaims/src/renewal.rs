//! Decides which NodeClaims must be replaced (renewed): those that have drifted, and those that will soon expire. Only
//! the claims that Ostler has taken over from Karpenter can expire, since its own have `expireAfter: Never`.
//!
//! If new claims drift for the same reason as the old ones, replacing them would never end. [`Drifts`] detects that
//! loop, and pauses the replacements.

use crate::node_class::Version;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{Condition, condition, created_at};
use ostler_model::kube::duration;
use ostler_model::{Millis, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The drift reason of a claim whose hash differs from that of its NodePool.
pub(crate) const NODE_POOL_DRIFTED: &str = "NodePoolDrifted";
/// The drift reasons that compare a claim with its NodePool. A new claim would drift in the same way, because Ostler
/// builds it from its own configuration.
const NODE_POOL_DRIFT_REASONS: [&str; 3] = [NODE_POOL_DRIFTED, "RequirementsDrifted", "InstanceTypeNotFound"];
/// Karpenter has checked a new claim for drift within this time of its creation, since it checks at least every five
/// minutes.
const CHECKED_WITHIN: Millis = Millis::secs(600);
/// How long replacements stay paused at most.
const RETRY_AFTER: Millis = Millis::secs(24 * 3600);
const HOUR: Millis = Millis::secs(3600);

/// The claim's `Drifted` condition, if it is true.
pub fn drift(claim: &DynamicObject) -> Option<Condition> {
    condition(claim, "Drifted").filter(|drifted| drifted.status == Some(true))
}

/// Whether the drift comes from the cloud or the node class, such as a new image or another subnet.
pub fn is_cloud_drift(drift: &Condition) -> bool {
    !NODE_POOL_DRIFT_REASONS.contains(&&*drift.reason)
}

/// When the claim expires, or `None` if it never does. Nothing prevents that: Karpenter deletes an expired claim even
/// if it has `do-not-disrupt`, and `expireAfter` is immutable.
pub fn expires_at(claim: &DynamicObject) -> Option<Timestamp> {
    Some(created_at(claim)? + duration::parse_millis(claim.data["spec"]["expireAfter"].as_str()?)?)
}

/// Whether the claim has reached the last tenth or the last hour of its lifetime, and also at least half of it.
///
/// For example, a claim that expires after 30 days is replaced from day 27 on, one that expires after 4 hours from hour
/// 3 on, and one that expires after an hour from minute 30 on.
pub fn expires_soon(claim: &DynamicObject, now: Timestamp) -> bool {
    let Some((expiry, created)) = expires_at(claim).zip(created_at(claim)) else { return false };
    let lifetime = expiry.since(created).0;
    let wanted_lead_time = (lifetime / 10).max(HOUR.0);
    let lead_time = wanted_lead_time.min(lifetime / 2);
    expiry.since(now).0 <= lead_time
}

/// Tracks the drift of one pool's claims across listings.
#[derive(Debug, Default)]
pub(crate) struct Drifts {
    by_reason: BTreeMap<String, Drift>,
    /// The version of the pool's node class when it was last read.
    class_version: Option<Version>,
}

/// The state of the replacements for one drift reason.
#[derive(Debug)]
struct Drift {
    /// When the drift first appeared, or when the replacements last restarted.
    started_at: Timestamp,
    /// The creation time of the newest claim that was drifted from its launch. While this is set, no claim is replaced.
    paused_since: Option<Timestamp>,
    /// The names of the claims that had this drift in the last listing.
    claims: BTreeSet<String>,
}

impl Drift {
    fn new(started_at: Timestamp) -> Self {
        Self { started_at, paused_since: None, claims: BTreeSet::new() }
    }
}

/// A claim with a drift that a replacement should fix.
struct DriftedClaim {
    name: String,
    created_at: Timestamp,
    drift: Condition,
}

impl Drifts {
    /// Records a listing of the pool's claims. `is_fixable` selects the drifts that a replacement should fix.
    /// `class_version` is `None` if the node class was not read.
    pub(crate) fn update(
        &mut self,
        claims: &[&DynamicObject],
        is_fixable: impl Fn(&Condition) -> bool,
        class_version: Option<Version>,
        now: Timestamp,
    ) {
        let mut drifted = Vec::new();
        for claim in claims {
            if let Some(drift) = drift(claim).filter(&is_fixable)
                && let Some(created_at) = created_at(claim)
            {
                drifted.push(DriftedClaim { name: claim.name_any(), created_at, drift });
            }
        }
        drifted.sort_by_key(|claim| claim.drift.since);
        self.by_reason.retain(|reason, _| drifted.iter().any(|claim| claim.drift.reason == *reason));

        let undrifted: Vec<&DynamicObject> =
            claims.iter().copied().filter(|claim| drift(claim).is_none()).collect();
        self.restart_after_change(&undrifted, class_version, now);

        // Pause if a claim was created after the drift appeared, and drifted at its first check.
        for DriftedClaim { name, created_at, drift } in drifted {
            let drifted_at = drift.since.unwrap_or(now);
            let state = self.by_reason.entry(drift.reason).or_insert_with(|| Drift::new(drifted_at));
            state.claims.insert(name);
            if created_at > state.started_at && drifted_at.since(created_at) < CHECKED_WITHIN {
                state.paused_since = state.paused_since.max(Some(created_at));
            }
        }

        // Resume once a later claim has passed Karpenter's check, or after a day.
        let creation_times = undrifted.into_iter().filter_map(created_at);
        let newest_checked = creation_times.filter(|&created| now.since(created) >= CHECKED_WITHIN).max();
        for state in self.by_reason.values_mut() {
            if let Some(paused_since) = state.paused_since
                && (Some(paused_since) < newest_checked || now.since(paused_since) >= RETRY_AFTER)
            {
                state.started_at = now;
                state.paused_since = None;
            }
        }
    }

    /// Restarts the replacements if the node class has changed, or if a drifted claim is no longer drifted.
    ///
    /// After a rollback or another change, recently launched claims drift although they were correct at their launch.
    /// That must not count as an endless loop.
    fn restart_after_change(
        &mut self,
        undrifted: &[&DynamicObject],
        class_version: Option<Version>,
        now: Timestamp,
    ) {
        let has_class_changed =
            class_version.is_some() && self.class_version.is_some() && class_version != self.class_version;
        if class_version.is_some() {
            self.class_version = class_version;
        }

        for state in self.by_reason.values_mut() {
            let previously_drifted = std::mem::take(&mut state.claims);
            if has_class_changed
                || undrifted.iter().any(|claim| previously_drifted.contains(&claim.name_any()))
            {
                *state = Drift::new(now);
            }
        }
    }

    /// Why the claim must be replaced. `None` if it has no fixable drift, or the replacements are paused.
    pub(crate) fn why_outdated(&self, claim: &DynamicObject) -> Option<String> {
        let reason = drift(claim)?.reason;
        self.by_reason.get(&reason)?.paused_since.is_none().then(|| format!("Karpenter reports {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn at(minute: u64) -> Timestamp {
        Timestamp(minute * 60_000)
    }

    fn claim(created: u64, drift: Option<(&str, u64)>) -> DynamicObject {
        let time = |minute: u64| format!("1970-01-01T00:{minute:02}:00Z");
        let drift = drift.map(|(reason, since)| json!({"type": "Drifted", "status": "True", "reason": reason, "lastTransitionTime": time(since)}));
        let claim = json!({
            "metadata": {"name": created.to_string(), "creationTimestamp": time(created)},
            "spec": {"expireAfter": "720h"}, "status": {"conditions": [drift]},
        });
        serde_json::from_value(claim).unwrap()
    }

    fn due(drifts: &mut Drifts, claims: &[&DynamicObject], minute: u64) -> usize {
        drifts.update(claims, is_cloud_drift, None, at(minute));
        claims.iter().filter_map(|claim| drifts.why_outdated(claim)).count()
    }

    #[test]
    fn only_the_drift_of_the_cloud_renews_a_node() {
        for (reason, expected) in
            [("AMIDrift", 1), ("NodeClassDrift", 1), ("NodePoolDrifted", 0), ("RequirementsDrifted", 0)]
        {
            assert_eq!(due(&mut Drifts::default(), &[&claim(0, Some((reason, 1)))], 2), expected, "{reason}");
        }
    }

    #[test]
    fn renewals_stop_while_new_nodes_are_drifted_too() {
        let (old, new, sound) =
            (claim(0, Some(("AMIDrift", 20))), claim(21, Some(("AMIDrift", 21))), claim(30, None));
        let drifts = &mut Drifts::default();

        assert_eq!(due(drifts, &[&old], 20), 1);
        assert_eq!(due(drifts, &[&old, &new], 22), 0);
        assert_eq!(
            [due(drifts, &[&old], 23), due(drifts, &[&new], 23)],
            [0, 0],
            "whichever of them is removed"
        );
        assert_eq!(due(drifts, &[&new, &sound], 31), 0, "Karpenter may not have checked it yet");
        assert_eq!([41, 42].map(|minute| due(drifts, &[&new, &sound], minute)), [1, 1]);
    }

    #[test]
    fn a_rollback_renews_the_nodes_that_were_launched_before_it() {
        let (old, recovered) = (claim(0, Some(("AMIDrift", 20))), claim(0, None));
        let bad = claim(21, Some(("AMIDrift", 23)));

        for is_bad_one_checked_first in [false, true] {
            let drifts = &mut Drifts::default();
            assert_eq!(due(drifts, &[&old], 20), 1);
            if is_bad_one_checked_first {
                assert_eq!(due(drifts, &[&old, &bad], 23), 0);
            }
            assert_eq!([24, 25].map(|minute| due(drifts, &[&recovered, &bad], minute)), [1, 1]);
            assert_eq!(
                due(drifts, &[&bad, &claim(26, Some(("AMIDrift", 26)))], 27),
                0,
                "the guard still works"
            );
        }
    }

    #[test]
    fn another_version_of_the_node_class_begins_a_new_renewal() {
        let (old, bad) = (claim(0, Some(("NodeClassDrift", 20))), claim(21, Some(("NodeClassDrift", 23))));
        let mut drifts = Drifts::default();
        let mut is_due = |generation: Option<i64>, minute| {
            let class = generation.map(|_| Version { generation, ids: BTreeSet::new() });
            drifts.update(&[&old, &bad], is_cloud_drift, class, at(minute));
            drifts.why_outdated(&bad).is_some()
        };
        assert_eq!([is_due(Some(2), 23), is_due(None, 24), is_due(Some(3), 25)], [false, false, true]);
    }

    #[test]
    fn a_claim_of_thirty_days_is_renewed_three_days_early() {
        assert_eq!(
            [26, 27, 31].map(|day| expires_soon(&claim(0, None), at(day * 24 * 60))),
            [false, true, true]
        );
    }
}
