//! Which claims are due for renewal: those that have drifted, and adopted ones that Karpenter will expire. Pure.

use kube::api::DynamicObject;
use ostler_kube_client::convert::seconds;
use ostler_kube_client::{Condition, condition, created_at};
use ostler_model::{Millis, Timestamp};
use std::collections::BTreeMap;

/// A new node would differ from the NodePool in the same way, because Ostler follows its own configuration.
const OF_THE_NODE_POOL: [&str; 3] = ["NodePoolDrifted", "RequirementsDrifted", "InstanceTypeNotFound"];
/// Karpenter checks each claim at least every five minutes.
const CHECKED_WITHIN: Millis = Millis::secs(600);
const RETRY_AFTER: Millis = Millis::secs(24 * 3600);
const HOUR: Millis = Millis::secs(3600);

pub(crate) fn drift(claim: &DynamicObject) -> Option<Condition> {
    condition(claim, "Drifted").filter(|drifted| drifted.status == Some(true))
}

/// Such as a new image or another subnet.
pub(crate) fn is_of_the_cloud(drift: &Condition) -> bool {
    !OF_THE_NODE_POOL.contains(&&*drift.reason)
}

/// When Karpenter deletes the claim, whatever protects it. A claim's `expireAfter` cannot be changed.
pub(crate) fn expires_at(claim: &DynamicObject) -> Option<Timestamp> {
    Some(created_at(claim)? + Millis::secs(seconds(claim.data["spec"]["expireAfter"].as_str()?).ok()?))
}

/// The renewal begins in the last tenth of a claim's life, or in its last hour, but not in its first half.
pub(crate) fn expires_soon(claim: &DynamicObject, now: Timestamp) -> bool {
    expires_at(claim).zip(created_at(claim)).is_some_and(|(end, start)| {
        let life = end.since(start).0;
        end.since(now).0 <= (life / 10).max(HOUR.0).min(life / 2)
    })
}

/// The drifts of one pool, by their reason.
#[derive(Debug, Default)]
pub(crate) struct Drifts(BTreeMap<String, Drift>);

#[derive(Debug)]
struct Drift {
    began: Timestamp,
    /// A claim of this time was drifted from its launch, so renewing would never end.
    futile_since: Option<Timestamp>,
}

impl Drifts {
    pub(crate) fn follow(&mut self, claims: &[&DynamicObject], now: Timestamp) {
        let mut drifted: Vec<_> = claims
            .iter()
            .filter_map(|claim| Some((drift(claim).filter(is_of_the_cloud)?, created_at(claim)?)))
            .collect();
        drifted.sort_by_key(|(drift, _)| drift.since);
        self.0.retain(|reason, _| drifted.iter().any(|(drift, _)| drift.reason == *reason));

        for (drift, created) in drifted {
            let since = drift.since.unwrap_or(now);
            let known = self.0.entry(drift.reason).or_insert(Drift { began: since, futile_since: None });
            if created > known.began && since.since(created) < CHECKED_WITHIN {
                known.futile_since = known.futile_since.max(Some(created));
            }
        }

        let sound =
            claims.iter().filter(|claim| drift(claim).is_none()).filter_map(|claim| created_at(claim));
        let newest_sound = sound.filter(|&created| now.since(created) >= CHECKED_WITHIN).max();
        for known in self.0.values_mut() {
            if known
                .futile_since
                .is_some_and(|since| Some(since) < newest_sound || now.since(since) >= RETRY_AFTER)
            {
                *known = Drift { began: now, futile_since: None };
            }
        }
    }

    pub(crate) fn why_outdated(&self, claim: &DynamicObject) -> Option<String> {
        let reason = drift(claim)?.reason;
        self.0.get(&reason)?.futile_since.is_none().then(|| format!("Karpenter reports {reason}"))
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
            "metadata": {"creationTimestamp": time(created)}, "spec": {"expireAfter": "720h"}, "status": {"conditions": [drift]},
        });
        serde_json::from_value(claim).unwrap()
    }

    fn due(drifts: &mut Drifts, claims: &[&DynamicObject], minute: u64) -> usize {
        drifts.follow(claims, at(minute));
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
    fn a_claim_of_thirty_days_is_renewed_three_days_early() {
        assert_eq!(
            [26, 27, 31].map(|day| expires_soon(&claim(0, None), at(day * 24 * 60))),
            [false, true, true]
        );
    }
}
