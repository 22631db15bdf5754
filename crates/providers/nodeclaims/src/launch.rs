//! Waits for the outcome of a new NodeClaim. Karpenter either launches the claim, or deletes it and records the reason
//! in a Kubernetes event.

use crate::claim::is_launched;
use kube::api::DynamicObject;
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_kube_client::{Machines, ObjectEvent, condition};
use ostler_model::{FailureClass, FailureScope, Labels};
use ostler_provider::LaunchSpec;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for Karpenter's event, which may arrive after the claim has been deleted.
const EVENT_DELAY: Duration = Duration::from_secs(3);

/// The state of a new claim when [`wait_for_launch`] returns.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Launched,
    /// Karpenter has deleted the claim, and recorded why.
    Refused(Refusal),
    /// Karpenter has deleted the claim without an event, as it does when the node class is not ready.
    Deleted,
    /// Karpenter is still trying. The string is the message of the `Launched` condition, and may be empty.
    Waiting(String),
}

/// Why Karpenter could not launch a claim.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) class: FailureClass,
    /// The message of Karpenter's event.
    pub(crate) message: String,
}

/// Polls a claim until it is launched or deleted, or until `timeout` has passed.
pub(crate) async fn wait_for_launch(
    claims: &Machines,
    name: &str,
    timeout: Duration,
) -> Result<Outcome, kube::Error> {
    let deadline = Instant::now() + timeout;
    let mut last_seen: Option<DynamicObject> = None;
    loop {
        match claims.get(name).await? {
            Some(claim) if is_launched(&claim) => return Ok(Outcome::Launched),
            Some(claim) if claim.metadata.deletion_timestamp.is_none() => last_seen = Some(claim),
            deleted => {
                // If Ostler deleted the claim itself, the machine was launched and then terminated.
                if claims.was_deleted(name).await? {
                    return Ok(Outcome::Launched);
                }
                let refusal = match deleted.or(last_seen) {
                    Some(claim) => wait_for_refusal(claims, &claim).await?,
                    None => None,
                };

                // A retry reuses the claim's name, so wait until the deleted claim has disappeared.
                while claims.was_created(name).await? && Instant::now() < deadline {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                return Ok(match refusal {
                    Some(refusal) => Outcome::Refused(refusal),
                    None => Outcome::Deleted,
                });
            }
        }

        if Instant::now() >= deadline {
            let launched = last_seen.as_ref().and_then(|claim| condition(claim, "Launched"));
            return Ok(Outcome::Waiting(launched.map(|condition| condition.message).unwrap_or_default()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the event that explains why Karpenter deleted a claim. `None` if none arrives within [`EVENT_DELAY`].
async fn wait_for_refusal(claims: &Machines, claim: &DynamicObject) -> Result<Option<Refusal>, kube::Error> {
    let deadline = Instant::now() + EVENT_DELAY;
    loop {
        let events = claims.events(claim).await?;
        if let Some(refusal) = events.iter().find_map(parse_refusal) {
            return Ok(Some(refusal));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The other offerings (instance types, with a zone and a capacity type) that would fail for the same reason, or `None`
/// if that is not known.
///
/// Only an exceeded quota has a known scope. Karpenter also reports insufficient capacity when a claim does not suit
/// its node class, so that error says nothing about other offerings.
pub(crate) fn failure_scope(class: FailureClass, spec: &LaunchSpec) -> Option<FailureScope> {
    let capacity_type = spec.labels.get(CAPACITY_TYPE)?;
    if class != FailureClass::Quota || spec.instance_type.is_empty() {
        return None;
    }
    let labels = Labels::from_iter([(CAPACITY_TYPE.into(), capacity_type.clone())]);
    Some(quota_scope(&spec.instance_type, &spec.resources, labels))
}

/// Classifies an event of a claim by its reason and message. `None` if the event does not report a failed launch.
fn parse_refusal(ObjectEvent { reason, message }: &ObjectEvent) -> Option<Refusal> {
    let quota_words = ["LimitExceeded", "MaxSpotInstanceCountExceeded", "QuotaExceeded", "quota"];
    let class = match reason.as_str() {
        "InsufficientCapacityError" if quota_words.iter().any(|word| message.contains(word)) => {
            FailureClass::Quota
        }
        "InsufficientCapacityError" => FailureClass::OutOfCapacity,
        "NodeClassNotReady" => FailureClass::Permanent,
        _ => return None,
    };
    Some(Refusal { class, message: message.clone() })
}
