//! What happens to instances without Ostler: ends that AWS announces, and instances that die while they start.
//!
//! A listing is of use without either, so a failure here is only a warning.

use crate::api::Api;
use crate::map::{ENDS, Instance, Reservation, SpotRequest, Status};
use ostler_model::{CloudPhase, EndNotice};
use ostler_provider::{ProviderError, one_line};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// For this long after its launch, an instance counts as new, and its failure is shown.
const NEW: Duration = Duration::from_secs(600);
/// A filter has at most this many values.
const IDS_MAX: usize = 200;

/// By the id of the instance.
type Notices = BTreeMap<String, EndNotice>;

#[derive(Debug)]
pub(crate) struct Events {
    ec2: Arc<Api>,
    /// The newest ones that AWS has answered with.
    notices: Mutex<Notices>,
    /// Instances that have not been seen running, by id: when they were launched, and why they have ended.
    starting: Mutex<BTreeMap<String, (Instant, Option<String>)>>,
}

impl Events {
    pub(crate) fn new(ec2: Arc<Api>) -> Self {
        Self { ec2, notices: Mutex::default(), starting: Mutex::default() }
    }

    /// Follows new instances until they run.
    pub(crate) fn watch<'a>(&self, instances: impl Iterator<Item = &'a str>) {
        self.starting.lock().extend(instances.map(|id| (id.to_owned(), (Instant::now(), None))));
    }

    /// Ostler terminates the instance, so its end is no failure.
    pub(crate) fn forget(&self, instance: &str) {
        self.starting.lock().retain(|id, (_, failure)| id != instance || failure.is_some());
    }

    /// Why a new instance has ended.
    pub(crate) fn failure(&self, instance: &str) -> Option<String> {
        self.starting.lock().get(instance)?.1.clone()
    }

    /// Tries the calls for notices.
    pub(crate) async fn check(&self) -> Result<(), ProviderError> {
        self.scheduled().await.and(self.interruptions().await).map(drop)
    }

    /// The notices and the warnings for a listing of these instances.
    pub(crate) async fn update(&self, instances: &[Instance]) -> (Notices, Vec<String>) {
        let scheduled = if instances.is_empty() { Ok(Notices::new()) } else { self.scheduled().await };
        let has_spot = instances.iter().any(Instance::is_spot);
        let interruptions = if has_spot { self.interruptions().await } else { Ok(Notices::new()) };
        let mut warnings = self.find_failures(instances).await;
        let mut notices = self.notices.lock();
        if scheduled.is_ok() && interruptions.is_ok() {
            notices.clear();
        }
        for answer in [scheduled, interruptions] {
            match answer {
                Ok(found) => notices.extend(found),
                Err(error) => {
                    warnings.push(format!("cannot find out which instances AWS will take away: {error}"))
                }
            }
        }
        (notices.clone(), warnings)
    }

    async fn scheduled(&self) -> Result<Notices, ProviderError> {
        let statuses: Vec<Status> = self.ec2.all("DescribeInstanceStatus", &[("event.code", &ENDS)]).await?;
        Ok(statuses.into_iter().filter_map(Status::notice).collect())
    }

    async fn interruptions(&self) -> Result<Notices, ProviderError> {
        let marked: &[&str] = &["marked-for-termination", "marked-for-stop"];
        let requests: Vec<SpotRequest> =
            self.ec2.all("DescribeSpotInstanceRequests", &[("status-code", marked)]).await?;
        Ok(requests.into_iter().filter_map(SpotRequest::notice).collect())
    }

    /// Asks for new instances that are missing or ending, and returns each reason once.
    async fn find_failures(&self, instances: &[Instance]) -> Vec<String> {
        let phases: BTreeMap<&String, _> =
            instances.iter().filter_map(|one| Some((&one.instance_id, one.phase()?))).collect();
        let missing: Vec<String> = {
            let mut starting = self.starting.lock();
            starting.retain(|id, (since, _)| {
                since.elapsed() < NEW && phases.get(id) != Some(&CloudPhase::Running)
            });
            let open = starting
                .iter()
                .filter(|(id, (_, why))| why.is_none() && phases.get(id) != Some(&CloudPhase::Pending));
            open.map(|(id, _)| id.clone()).take(IDS_MAX).collect()
        };
        let mut found: Vec<Reservation> = Vec::new();
        if !missing.is_empty() {
            let ids: Vec<&str> = missing.iter().map(String::as_str).collect();
            // The next listing asks again.
            found = self.ec2.all("DescribeInstances", &[("instance-id", &ids)]).await.unwrap_or_default();
        }
        let mut starting = self.starting.lock();
        for instance in found.iter().flat_map(|all| &all.instances.item) {
            let reason = &instance.state_reason;
            if reason.code.starts_with("Client.UserInitiated") {
                starting.remove(&instance.instance_id);
            } else if let Some((_, why)) =
                starting.get_mut(&instance.instance_id).filter(|_| reason.code.contains('.'))
            {
                let is_about_key = reason.code == "Client.InternalError" || reason.code.contains("KMS");
                let hint = if is_about_key {
                    ". If its volumes are encrypted, Ostler needs the KMS permissions in docs/providers/aws.md"
                } else {
                    ""
                };
                *why = Some(format!(
                    "a new instance ended while it started: {}{hint}",
                    one_line(&reason.message)
                ));
            }
        }
        let mut reasons: Vec<String> = starting.values().filter_map(|(_, why)| why.clone()).collect();
        reasons.sort();
        reasons.dedup();
        reasons
    }
}
