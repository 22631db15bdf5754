//! What becomes of a new claim. Karpenter launches it, or deletes it and says why in an event.

use crate::claim::is_launched;
use kube::api::DynamicObject;
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_kube_client::{Machines, condition};
use ostler_model::{FailureClass, Labels, Scope};
use ostler_provider::LaunchSpec;
use std::time::{Duration, Instant};

/// Between two looks at a claim.
const PAUSE: Duration = Duration::from_millis(250);
/// The event may come after the claim is gone.
const EVENT_DELAY: Duration = Duration::from_secs(3);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Launched,
    Refused(FailureClass, String),
    /// Karpenter has deleted the claim without an event, as it does when the node class is not ready.
    Deleted,
    /// Karpenter still tries. It may have said what the trouble is.
    Waiting(String),
}

/// Follows a claim for at most `patience`.
pub(crate) async fn follow(
    claims: &Machines,
    name: &str,
    patience: Duration,
) -> Result<Outcome, kube::Error> {
    let deadline = Instant::now() + patience;
    let mut last: Option<DynamicObject> = None;
    loop {
        match claims.get(name).await? {
            Some(claim) if is_launched(&claim) => return Ok(Outcome::Launched),
            Some(claim) if claim.metadata.deletion_timestamp.is_none() => last = Some(claim),
            gone => {
                // It was launched, and Ostler has ended it.
                if claims.was_deleted(name).await? {
                    return Ok(Outcome::Launched);
                }
                let refusal = match gone.or(last) {
                    Some(claim) => why(claims, &claim).await?,
                    None => None,
                };
                // As long as the claim is there, the launch cannot be repeated.
                while claims.was_created(name).await? && Instant::now() < deadline {
                    tokio::time::sleep(PAUSE).await;
                }
                return Ok(
                    refusal.map_or(Outcome::Deleted, |(class, reason)| Outcome::Refused(class, reason))
                );
            }
        }
        if Instant::now() >= deadline {
            let trouble = last.as_ref().and_then(|claim| condition(claim, "Launched"));
            return Ok(Outcome::Waiting(trouble.map(|trouble| trouble.message).unwrap_or_default()));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Why Karpenter has deleted a claim.
async fn why(
    claims: &Machines,
    claim: &DynamicObject,
) -> Result<Option<(FailureClass, String)>, kube::Error> {
    let deadline = Instant::now() + EVENT_DELAY;
    loop {
        let events = claims.events(claim).await?;
        if let Some(refusal) = events.iter().find_map(|(reason, message)| refusal(reason, message)) {
            return Ok(Some(refusal));
        }
        if Instant::now() >= deadline {
            return Ok(None);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// What else a refusal covers. Karpenter also reports a lack of capacity if a claim does not suit its node class, so only a
/// quota says something about other offerings.
pub(crate) fn scope(class: FailureClass, spec: &LaunchSpec) -> Option<Scope> {
    let capacity_type = spec.labels.get(CAPACITY_TYPE)?;
    let labels = Labels::from_iter([(CAPACITY_TYPE.into(), capacity_type.clone())]);
    let is_known = class == FailureClass::Quota && !spec.instance_type.is_empty();
    is_known.then(|| quota_scope(&spec.instance_type, &spec.resources, labels))
}

fn refusal(reason: &str, message: &str) -> Option<(FailureClass, String)> {
    let quota_words = ["LimitExceeded", "MaxSpotInstanceCountExceeded", "QuotaExceeded", "quota"];
    let class = match reason {
        "InsufficientCapacityError" if quota_words.iter().any(|word| message.contains(word)) => {
            FailureClass::Quota
        }
        "InsufficientCapacityError" => FailureClass::OutOfCapacity,
        "NodeClassNotReady" => FailureClass::Permanent,
        _ => return None,
    };
    Some((class, message.to_owned()))
}
