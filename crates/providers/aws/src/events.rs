//! Tracks what AWS does to instances on its own: spot interruptions, scheduled retirements, and failed starts.
//!
//! The information is refreshed with each *listing*, the provider's periodic poll of its instances. A listing is useful
//! without it, so a failed call here never fails the listing.

use crate::api::Api;
use crate::instances::{Instance, Reservation, SpotRequest, StateReason, Status, TERMINATING_EVENT_CODES};
use ostler_model::{CloudPhase, TerminationNotice};
use ostler_provider::{ProviderError, one_line};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long after its launch an instance is watched for a failed start, and such a failure is reported.
const STARTUP_WINDOW: Duration = Duration::from_secs(600);
/// The most values that EC2 accepts in a filter.
const IDS_MAX: usize = 200;

/// Termination notices by EC2 instance id.
type Notices = BTreeMap<String, TerminationNotice>;

/// The termination notices and failed starts that are known so far. Refreshed with each listing.
#[derive(Debug)]
pub(crate) struct Events {
    ec2: Arc<Api>,
    /// The latest notices from AWS. They are kept if a later call fails.
    notices: Mutex<Notices>,
    /// New instances that have not been seen running, by EC2 instance id.
    starting: Mutex<BTreeMap<String, StartingInstance>>,
}

#[derive(Debug)]
struct StartingInstance {
    launched_at: Instant,
    /// Why AWS terminated the instance, or `None` if no failure is known.
    failure: Option<String>,
}

impl Events {
    pub(crate) fn new(ec2: Arc<Api>) -> Self {
        Self { ec2, notices: Mutex::default(), starting: Mutex::default() }
    }

    /// Watches new instances until they are running.
    pub(crate) fn watch<'a>(&self, instances: impl Iterator<Item = &'a str>) {
        let mut starting = self.starting.lock();
        for id in instances {
            starting.insert(id.to_owned(), StartingInstance { launched_at: Instant::now(), failure: None });
        }
    }

    /// Stops watching an instance that Ostler is about to terminate. A failure that is already known is kept.
    pub(crate) fn unwatch(&self, instance: &str) {
        self.starting.lock().retain(|id, watched| id != instance || watched.failure.is_some());
    }

    /// Why a new instance failed to start, if it did.
    pub(crate) fn failure(&self, instance: &str) -> Option<String> {
        self.starting.lock().get(instance)?.failure.clone()
    }

    /// Tests the two calls that fetch termination notices.
    pub(crate) async fn check(&self) -> Result<(), ProviderError> {
        self.scheduled().await.and(self.interruptions().await).map(drop)
    }

    /// Fetches the termination notices for a listing of `instances`. Also returns warnings about failed starts and
    /// calls.
    pub(crate) async fn update(&self, instances: &[Instance]) -> (Notices, Vec<String>) {
        let scheduled = if instances.is_empty() { Ok(Notices::new()) } else { self.scheduled().await };
        let has_spot = instances.iter().any(Instance::is_spot);
        let interruptions = if has_spot { self.interruptions().await } else { Ok(Notices::new()) };
        let mut warnings = self.find_failures(instances).await;

        // Keep the old notices unless both calls succeeded, so that a failed call does not hide an interruption.
        let mut notices = self.notices.lock();
        if scheduled.is_ok() && interruptions.is_ok() {
            notices.clear();
        }
        for response in [scheduled, interruptions] {
            match response {
                Ok(found) => notices.extend(found),
                Err(error) => {
                    warnings.push(format!("cannot find out which instances AWS will take away: {error}"))
                }
            }
        }
        (notices.clone(), warnings)
    }

    /// Notices from scheduled events, such as the retirement of an instance.
    async fn scheduled(&self) -> Result<Notices, ProviderError> {
        let statuses: Vec<Status> =
            self.ec2.describe("DescribeInstanceStatus", &[("event.code", &TERMINATING_EVENT_CODES)]).await?;
        Ok(statuses.into_iter().filter_map(Status::notice).collect())
    }

    /// Notices from spot interruptions.
    async fn interruptions(&self) -> Result<Notices, ProviderError> {
        let marked: &[&str] = &["marked-for-termination", "marked-for-stop"];
        let requests: Vec<SpotRequest> =
            self.ec2.describe("DescribeSpotInstanceRequests", &[("status-code", marked)]).await?;
        Ok(requests.into_iter().filter_map(SpotRequest::notice).collect())
    }

    /// Looks up the watched instances that are missing from `instances` or are shutting down, and records why. Returns
    /// the distinct failures of all watched instances.
    async fn find_failures(&self, instances: &[Instance]) -> Vec<String> {
        let phases: BTreeMap<&String, _> = instances
            .iter()
            .filter_map(|instance| Some((&instance.instance_id, instance.phase()?)))
            .collect();
        let missing: Vec<String> = {
            let mut starting = self.starting.lock();
            starting.retain(|id, watched| {
                watched.launched_at.elapsed() < STARTUP_WINDOW && phases.get(id) != Some(&CloudPhase::Running)
            });
            let unexplained = starting.iter().filter(|(id, watched)| {
                watched.failure.is_none() && phases.get(id) != Some(&CloudPhase::Pending)
            });
            unexplained.map(|(id, _)| id.clone()).take(IDS_MAX).collect()
        };

        let mut found: Vec<Reservation> = Vec::new();
        if !missing.is_empty() {
            let ids: Vec<&str> = missing.iter().map(String::as_str).collect();
            // Ignore an error, because the next listing tries again.
            found =
                self.ec2.describe("DescribeInstances", &[("instance-id", &ids)]).await.unwrap_or_default();
        }

        let mut starting = self.starting.lock();
        for instance in found.iter().flat_map(|reservation| &reservation.instances.item) {
            let reason = &instance.state_reason;
            // A termination on request is not a failure. The codes of failures look like `Server.InternalError`.
            if reason.code.starts_with("Client.UserInitiated") {
                starting.remove(&instance.instance_id);
            } else if reason.code.contains('.')
                && let Some(watched) = starting.get_mut(&instance.instance_id)
            {
                watched.failure = Some(failure_message(reason));
            }
        }

        let mut failures: Vec<String> =
            starting.values().filter_map(|watched| watched.failure.clone()).collect();
        failures.sort();
        failures.dedup();
        failures
    }
}

/// Describes a failed start for the user, with a hint if a missing KMS permission may be the cause.
fn failure_message(reason: &StateReason) -> String {
    let may_be_kms = reason.code == "Client.InternalError" || reason.code.contains("KMS");
    let hint = if may_be_kms {
        ". If its volumes are encrypted, Ostler needs the KMS permissions in docs/providers/aws.md"
    } else {
        ""
    };
    format!("a new instance ended while it started: {}{hint}", one_line(&reason.message))
}
