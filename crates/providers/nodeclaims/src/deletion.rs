//! Finds out why somebody other than Ostler has deleted a NodeClaim, from Karpenter's events on that claim.

use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{Machines, ObjectEvent};
use ostler_model::{CloudInstance, Millis, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// For how long after a deletion an event may still arrive. Karpenter sends its events in the background.
const EVENT_DELAY: Millis = Millis::secs(15);
/// The most claims whose events one listing reads, so that a mass deletion does not slow it down.
const READS_PER_LISTING_MAX: usize = 20;

/// The reasons of Karpenter's events, each with what it means. The first one that a claim has is its cause.
const CAUSES: [(&str, &str); 6] = [
    ("SpotInterrupted", "Karpenter deleted its NodeClaim after a spot interruption"),
    ("InstanceUnhealthy", "Karpenter deleted its NodeClaim after a health warning for the instance"),
    ("InstanceStopping", "Karpenter deleted its NodeClaim because the instance is stopping"),
    ("InstanceTerminating", "Karpenter deleted its NodeClaim because the instance is terminating"),
    ("TerminatingOnInterruption", "Karpenter deleted its NodeClaim after an interruption"),
    ("DisruptionTerminating", "Karpenter's own disruption deleted its NodeClaim"),
];

/// The cause of a deletion that no event explains.
const NO_EVENT: &str = "its NodeClaim was deleted without an event from Karpenter, as by `kubectl delete`";

/// Remembers the cause of each deleted claim by its name, so that the events are not read for every listing.
#[derive(Debug, Default)]
pub(crate) struct DeletionCauses(Mutex<BTreeMap<String, &'static str>>);

impl DeletionCauses {
    /// Puts the cause into the termination notice of each machine. A machine keeps its general notice until the cause is
    /// known, and also if the events cannot be read.
    pub(crate) async fn explain(
        &self,
        api: &Machines,
        claims: &[&DynamicObject],
        machines: &mut [CloudInstance],
    ) {
        // Only the causes of claims that still exist are put back.
        let known = std::mem::take(&mut *self.0.lock());
        let mut reads = 0;
        for machine in machines {
            let Some(notice) = &mut machine.notice else { continue };
            let name = machine.id.as_str();

            let mut cause = known.get(name).copied();
            if cause.is_none() && reads < READS_PER_LISTING_MAX {
                reads += 1;
                if let Some(claim) = claims.iter().find(|claim| claim.name_any() == name)
                    && let Ok(events) = api.events(claim).await
                {
                    cause = cause_of(&events, ostler_kube_client::now().since(deleted_at(claim)));
                }
            }
            if let Some(cause) = cause {
                cause.clone_into(&mut notice.reason);
                self.0.lock().insert(name.to_owned(), cause);
            }
        }
    }
}

fn deleted_at(claim: &DynamicObject) -> Timestamp {
    let time = claim.metadata.deletion_timestamp.as_ref();
    time.map(|time| ostler_kube_client::timestamp(time.0)).unwrap_or_default()
}

/// The cause that the events of a deleted claim show. `None` while an event may still arrive.
fn cause_of(events: &[ObjectEvent], since_deletion: Millis) -> Option<&'static str> {
    for (reason, cause) in CAUSES {
        if events.iter().any(|event| event.reason == reason) {
            return Some(cause);
        }
    }
    (since_deletion >= EVENT_DELAY).then_some(NO_EVENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(reasons: &[&str], seconds: u64) -> Option<&'static str> {
        let event = |reason: &&str| ObjectEvent { reason: (*reason).to_owned(), message: String::new() };
        cause_of(&reasons.iter().map(event).collect::<Vec<_>>(), Millis::secs(seconds))
    }

    #[test]
    fn the_most_specific_event_is_the_cause() {
        let found = cause(&["Launched", "TerminatingOnInterruption", "SpotInterrupted"], 1);
        assert_eq!(found, Some("Karpenter deleted its NodeClaim after a spot interruption"));
    }

    #[test]
    fn a_deletion_is_blamed_on_a_user_only_when_no_event_has_come() {
        let unrelated = ["Launched", "SpotRebalanceRecommendation", "DisruptionBlocked"];
        assert_eq!([cause(&unrelated, 1), cause(&unrelated, 15)], [None, Some(NO_EVENT)]);
    }
}
