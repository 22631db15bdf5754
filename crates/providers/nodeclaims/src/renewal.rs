//! Which claims are due for renewal: those that have drifted, and adopted ones that Karpenter will expire. Pure.

use crate::node_class::Version;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{Condition, condition, created_at};
use ostler_model::kube::duration;
use ostler_model::{Millis, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const OLDER_THAN_NODE_POOL: &str = "NodePoolDrifted";
/// A new node would differ from the NodePool in the same way, because Ostler follows its own configuration.
const OF_THE_NODE_POOL: [&str; 3] = [OLDER_THAN_NODE_POOL, "RequirementsDrifted", "InstanceTypeNotFound"];
/// Karpenter checks each claim at least every five minutes.
const CHECKED_WITHIN: Millis = Millis::secs(600);
const RETRY_AFTER: Millis = Millis::secs(24 * 3600);
const HOUR: Millis = Millis::secs(3600);

pub fn drift(claim: &DynamicObject) -> Option<Condition> {
    condition(claim, "Drifted").filter(|drifted| drifted.status == Some(true))
}

/// Such as a new image or another subnet.
pub fn is_of_the_cloud(drift: &Condition) -> bool {
    !OF_THE_NODE_POOL.contains(&&*drift.reason)
}

/// When Karpenter deletes the claim, whatever protects it. A claim's `expireAfter` cannot be changed.
pub fn expires_at(claim: &DynamicObject) -> Option<Timestamp> {
    Some(created_at(claim)? + duration::millis(claim.data["spec"]["expireAfter"].as_str()?)?)
}

/// The renewal begins in the last tenth of a claim's life, or in its last hour, but not in its first half.
pub fn expires_soon(claim: &DynamicObject, now: Timestamp) -> bool {
    expires_at(claim).zip(created_at(claim)).is_some_and(|(end, start)| {
        let life = end.since(start).0;
        end.since(now).0 <= (life / 10).max(HOUR.0).min(life / 2)
    })
}

/// The drifts of one pool, by their reason.
#[derive(Debug, Default)]
pub(crate) struct Drifts {
    by_reason: BTreeMap<String, Drift>,
    /// That of the node class, when it was last read.
    class: Option<Version>,
}

#[derive(Debug)]
struct Drift {
    began: Timestamp,
    /// A claim of this time was drifted from its launch, so renewing would never end.
    futile_since: Option<Timestamp>,
    /// The names of the claims that had it in the last listing.
    claims: BTreeSet<String>,
}

impl Drift {
    fn since(began: Timestamp) -> Self {
        Self { began, futile_since: None, claims: BTreeSet::new() }
    }
}

impl Drifts {
    /// `heeds` says which drifts a renewal should end.
    pub(crate) fn follow(
        &mut self,
        claims: &[&DynamicObject],
        heeds: impl Fn(&Condition) -> bool,
        class: Option<Version>,
        now: Timestamp,
    ) {
        let mut drifted: Vec<_> = claims
            .iter()
            .filter_map(|claim| Some((drift(claim).filter(&heeds)?, created_at(claim)?, claim.name_any())))
            .collect();
        drifted.sort_by_key(|(drift, ..)| drift.since);
        self.by_reason.retain(|reason, _| drifted.iter().any(|(drift, ..)| drift.reason == *reason));

        let sound: Vec<&DynamicObject> =
            claims.iter().copied().filter(|claim| drift(claim).is_none()).collect();
        self.notice_changes(&sound, class, now);

        for (drift, created, name) in drifted {
            let since = drift.since.unwrap_or(now);
            let known = self.by_reason.entry(drift.reason).or_insert_with(|| Drift::since(since));
            known.claims.insert(name);
            if created > known.began && since.since(created) < CHECKED_WITHIN {
                known.futile_since = known.futile_since.max(Some(created));
            }
        }

        let launches = sound.into_iter().filter_map(created_at);
        let newest_sound = launches.filter(|&created| now.since(created) >= CHECKED_WITHIN).max();
        for known in self.by_reason.values_mut() {
            if known
                .futile_since
                .is_some_and(|since| Some(since) < newest_sound || now.since(since) >= RETRY_AFTER)
            {
                (known.began, known.futile_since) = (now, None);
            }
        }
    }

    /// After a rollback or another change, young claims drift although they were sound at their launch. Such a change shows
    /// in the node class, or in a drifted claim that is sound again.
    fn notice_changes(&mut self, sound: &[&DynamicObject], class: Option<Version>, now: Timestamp) {
        let has_other_class = class.is_some() && self.class.is_some() && class != self.class;
        self.class = class.or(self.class.take());

        for known in self.by_reason.values_mut() {
            let earlier = std::mem::take(&mut known.claims);
            if has_other_class || sound.iter().any(|claim| earlier.contains(&claim.name_any())) {
                *known = Drift::since(now);
            }
        }
    }

    pub(crate) fn why_outdated(&self, claim: &DynamicObject) -> Option<String> {
        let reason = drift(claim)?.reason;
        self.by_reason.get(&reason)?.futile_since.is_none().then(|| format!("Karpenter reports {reason}"))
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
        drifts.follow(claims, is_of_the_cloud, None, at(minute));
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
            drifts.follow(&[&old, &bad], is_of_the_cloud, class, at(minute));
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
