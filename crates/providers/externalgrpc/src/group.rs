//! Reconciles one node group with the pending launches and terminations, as an `ostler_replicas` service.
//!
//! A reconciliation reads the group from the server, decides, stores the decision in the state file, and only then
//! makes the calls that delete machines or change the size.
//!
//! The group's [`GroupRecord`] in that file has its *ledger*: the launches that wait for a machine, and the launch that
//! each machine belongs to. The record also has the calls whose outcome is unknown. The server implements Cluster
//! Autoscaler's `externalgrpc` protocol, in which a size changes by a delta, so such a call must not simply be
//! repeated.

use crate::client::Client;
use crate::config::{Config, GroupBinding, Timing};
use crate::error::{
    CREATION_FAILED, DELETION_STUCK, GROUP_FULL, LAUNCH_REPLACED, LAUNCH_TIMED_OUT, NO_RESPONSE, REFUSED,
};
use crate::increase::{IncreaseResult, IncreaseTracker};
use crate::listing::{GroupListing, MachineStatus};
use crate::state::{DeletionStep, GroupRecord, RecordedIncrease, Stage, UnconfirmedDecrease};
use crate::store::Store;
use async_trait::async_trait;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, Node, NodeKind, Timestamp, pluralize};
use ostler_provider::ProviderError;
pub(crate) use ostler_provider::now;
use ostler_replicas::{
    self as replicas, Member, Refusal, Replacements, Requests, Responses, Rules, Scaler, Service,
};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// The behaviour of node groups. [`decide`] overrides `launch_timeout` with [`Timing::give_up_after`].
const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    // The protocol does not allow `NodeGroupDecreaseTargetSize` to delete machines.
    picks_victims: false,
    adoption_grace: Millis(0),
    launch_timeout: None,
    // A launch that is not retried keeps its replica, and the next launch takes the replica over.
    abandon_after: None,
    max_removed_entries: 2_000,
};

/// The connection to the server, shared by all groups.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) client: Client,
    /// When the last successful `Refresh` call was started.
    refreshed: Mutex<Option<Instant>>,
}

impl Server {
    pub(crate) fn new(config: &Config) -> Result<Self, ProviderError> {
        Ok(Self { client: Client::new(config)?, refreshed: Mutex::default() })
    }

    /// Makes the server refresh its cache, unless a refresh was started at `since` or later.
    pub(crate) async fn refresh(&self, since: Instant) -> Result<(), ProviderError> {
        let mut last = self.refreshed.lock().await;
        if last.is_none_or(|began| began < since) {
            let began = Instant::now();
            self.client.refresh().await?;
            *last = Some(began);
        }
        Ok(())
    }
}

/// The reconciler of one node group. Clones share the `scaler`, so their reconciliations never overlap, even if they
/// use different connections.
#[derive(Debug, Clone)]
pub(crate) struct NodeGroup {
    pub(crate) binding: GroupBinding,
    pub(crate) timing: Timing,
    pub(crate) server: Arc<Server>,
    pub(crate) store: Store,
    /// Batches concurrent provider calls into shared reconciliations.
    pub(crate) scaler: Arc<Scaler<Observation>>,
    /// The result of the latest `NodeGroupIncreaseSize` call, which may finish in the background.
    pub(crate) increase: Arc<IncreaseTracker>,
    /// The nodes of the cluster that the group's machines join, as last observed. A node's `cloud` is its machine's id.
    pub(crate) nodes: Arc<parking_lot::Mutex<Arc<Vec<Node>>>>,
}

/// The outcome of a reconciliation: the group as the server reported it, and its updated record.
#[derive(Debug)]
pub(crate) struct Observation {
    pub(crate) listing: Arc<GroupListing>,
    pub(crate) record: Arc<GroupRecord>,
    /// The target size at the start of the reconciliation.
    target: i64,
}

impl Observation {
    /// Whether a cancelled launch no longer has a replica. The server may reject a decrease, so the target size is
    /// checked as well as the ledger.
    pub(crate) fn has_withdrawn(&self, launch: &LaunchToken) -> bool {
        let ledger = &self.record.ledger;
        ledger.has_withdrawn(launch)
            && self.target <= (self.listing.machines.len() + ledger.waiting.len()) as i64
    }
}

/// A size change that has been recorded in the state file, and is yet to be sent to the server.
enum Resize {
    /// `before` is the previous value of [`GroupRecord::last_increase`], which is restored if the server rejects the
    /// increase.
    Up {
        by: i64,
        before: Option<RecordedIncrease>,
    },
    Down {
        by: i64,
    },
}

/// The result of [`decide`].
struct GroupDecision {
    /// The launches that will get no machine.
    refused: Vec<(LaunchToken, Refusal)>,
    resize: Option<Resize>,
}

#[async_trait]
impl Service for NodeGroup {
    type State = Observation;

    async fn reconcile(&self, requests: &Requests) -> Result<(Observation, Responses), ProviderError> {
        // Read the group. Its size limits are only needed for launches.
        let client = &self.server.client;
        let increase_result = self.increase.result();
        self.server.refresh(instant_ago(self.timing.poll)).await?;
        let listing = Arc::new(client.list_machines(self.id()).await?);
        let target = client.target_size(self.id()).await?;
        let mut group = replicas::Group::new(target, listing.machines.iter().map(to_member).collect());
        if !requests.launches.is_empty() {
            if let Some(bounds) = client.bounds().await?.get(self.id()) {
                group.min = bounds.min;
                group.max = bounds.max;
            } else {
                let message = format!("the server has no group {:?}; correct template.group", self.id());
                group.launch_blocker = Some(ProviderError::new(FailureClass::Permanent, REFUSED, message));
            }
        }

        // Decide, and store the decision before acting on it.
        let increase_within = self.timing.increase_within.max(client.timeout());
        let timing = Timing { increase_within, ..self.timing };
        let max = group.max;
        let update = {
            let listing = listing.clone();
            let requests = requests.clone();
            move |record: &mut GroupRecord| {
                decide(record, group, &listing, requests, increase_result, &timing)
            }
        };
        let GroupDecision { refused, resize } = self.store.change(self.id(), update).await?;
        let to_error = |launch: &LaunchToken, refusal: &Refusal| self.refusal_error(max, launch, refusal);
        let mut responses = Responses::new(&self.record().ledger, requests, &refused, to_error);

        for id in self.deletions_due(&listing, requests) {
            let previous_error = self.record().deletion_errors.get(&id).cloned();
            let deleted = self.delete(&id).await;
            // Do not log the same error at every poll.
            if let Err(error) = &deleted
                && error.code != NO_RESPONSE
                && previous_error.as_ref() != Some(error)
            {
                tracing::warn!(machine = %id, %error, "cannot delete a machine");
            }
            responses.terminations.insert(id, deleted);
        }

        match resize {
            Some(Resize::Up { by, before }) => self.increase(by, before, requests, &mut responses).await?,
            Some(Resize::Down { by }) => self.decrease(by).await?,
            None => {}
        }
        Ok((Observation { listing, record: self.record(), target }, responses))
    }

    fn poll_interval(&self) -> Duration {
        self.timing.poll
    }
}

/// Converts a listed machine to the form that the ledger reconciles against.
fn to_member((id, status): (&CloudId, &MachineStatus)) -> Member {
    let stage = match &status.creation_error {
        _ if status.is_deleting() => replicas::Stage::Terminating,
        Some(creation_error) => {
            let message = format!("the cloud could not create machine {id}: {}", creation_error.message);
            replicas::Stage::Failed(ProviderError::new(creation_error.class, CREATION_FAILED, message))
        }
        None => replicas::Stage::Up,
    };
    Member::new(id.clone(), Timestamp(0), stage)
}

/// Reconciles the ledger in `record` with the group, and records the size change that is needed, if any.
/// `increase_result` is the server's response to the previous increase.
fn decide(
    record: &mut GroupRecord,
    mut group: replicas::Group,
    listing: &GroupListing,
    mut requests: Requests,
    increase_result: Option<IncreaseResult>,
    timing: &Timing,
) -> GroupDecision {
    // Plan with the size that the group will have once the earlier calls have taken effect.
    let target = group.replicas;
    let now = now();
    group.creation_failure = record.track_increase(increase_result, target, now, millis(timing.settle));
    group.replicas = record.expected_size(target, now, millis(timing.settle));
    // An increase can only be cancelled once the target size reflects it.
    if target < group.replicas {
        requests.cancellations.clear();
    }
    let rules = Rules { launch_timeout: Some(millis(timing.give_up_after)), ..RULES };
    let decision = record.ledger.reconcile(&group, &rules, &requests, now);

    // Update the per-launch and per-machine entries, and drop those that are no longer needed.
    let ledger = &record.ledger;
    // The protocol has no tags, so only the record can tell which machines were launched as head nodes.
    let heads = requests.specs.iter().filter(|(_, spec)| spec.kind == NodeKind::Head);
    record.heads.extend(heads.map(|(launch, _)| launch.clone()));
    record.heads.retain(|launch| ledger.is_waiting(launch) || ledger.machine_of(launch).is_some());
    record.deletions.retain(|id, _| listing.machines.contains_key(id));
    record.deletion_errors.retain(|id, _| listing.machines.contains_key(id));
    // The error of a machine that could not be created is kept while the server deletes the machine.
    record.failures.retain(|id, _| listing.machines.get(id).is_some_and(MachineStatus::is_deleting));
    for (id, status) in &listing.machines {
        if let Some(creation_error) = &status.creation_error {
            record.failures.insert(id.clone(), creation_error.message.clone());
        }
    }

    // Each deletion lowers the size by one, so `change` is only the rest. An increase is postponed while there are
    // deletions in this reconciliation, or while the previous increase may still be running.
    let change = decision.replicas - group.replicas + decision.remove.len() as i64;
    let resize = if change > 0 && decision.remove.is_empty() && !record.is_increasing(now) {
        let by = change.min(ledger.waiting.len() as i64);
        let before = record.last_increase;
        let unconfirmed_decrease = record.pending_decrease.map_or(0, |decrease| decrease.by);
        record.record_size_change(by);
        record.last_increase = Some(RecordedIncrease {
            to: group.replicas + unconfirmed_decrease + by,
            at: now + millis(timing.increase_within),
        });
        Some(Resize::Up { by, before })
    } else if change < 0 && record.pending_decrease.is_none() {
        record.pending_decrease = Some(UnconfirmedDecrease { to: target + change, by: -change, at: now });
        Some(Resize::Down { by: -change })
    } else {
        // A decrease that has to wait for the previous one is added to the ledger's `surplus`, by which a later
        // reconciliation lowers the size.
        record.ledger.surplus -= change.min(0);
        None
    };
    GroupDecision { refused: decision.refused, resize }
}

impl NodeGroup {
    fn id(&self) -> &str {
        &self.binding.id
    }

    /// The group's record in the state file.
    pub(crate) fn record(&self) -> Arc<GroupRecord> {
        self.store.state().groups.get(self.id()).cloned().unwrap_or_default()
    }

    /// The outcome of a reconciliation that was started at `since` or later. Runs one if necessary.
    pub(crate) async fn observe(&self, since: Instant) -> Result<Arc<Observation>, ProviderError> {
        self.scaler.observe(self, since).await
    }

    /// The machines that the ledger is terminating, that the server is not deleting yet, and that may need a call.
    fn deletions_due(&self, listing: &GroupListing, requests: &Requests) -> Vec<CloudId> {
        let record = self.record();
        let is_due = |id: &CloudId| {
            if listing.machines.get(id).is_none_or(MachineStatus::is_deleting) {
                return false;
            }
            let Some(deletion) = record.deletions.get(id) else { return true };

            // A call that got a response is only repeated after a while, and only if a caller is waiting for it or the
            // machine failed to be created.
            let may_repeat = requests.terminations.contains(id) || record.failures.contains_key(id);
            deletion.stage == Stage::Sent
                || may_repeat && now().since(deletion.at) >= millis(self.timing.retry_deletion_after)
        };
        record.ledger.terminating().filter(|id| is_due(id)).cloned().collect()
    }

    /// Deletes one machine, unless an earlier call has done so or may still do so. The call is recorded in the state
    /// file before it is made, and its outcome afterwards.
    async fn delete(&self, id: &CloudId) -> Result<(), ProviderError> {
        let target = self.server.client.target_size(self.id()).await?;
        let key = id.clone();
        let settle = millis(self.timing.settle);
        let retry_after = millis(self.timing.retry_deletion_after);
        let plan =
            move |record: &mut GroupRecord| record.plan_deletion(&key, target, now(), settle, retry_after);
        match self.store.change(self.id(), plan).await? {
            DeletionStep::Done => return Ok(()),
            DeletionStep::Stuck => {
                let message = format!(
                    "machine {id} is still listed {retry_after} after the server accepted its termination, although group \
                     {} no longer counts it. Check it in the cloud",
                    self.id()
                );
                return Err(ProviderError::new(FailureClass::Transient, DELETION_STUCK, message));
            }
            DeletionStep::Wait => {
                if let Some(error) = self.record().deletion_errors.get(id) {
                    return Err(error.clone());
                }
                let message = format!(
                    "machine {id}: the server has not answered the request to terminate it. Ostler tries again if it is still listed after {settle}"
                );
                return Err(ProviderError::new(FailureClass::Transient, NO_RESPONSE, message));
            }
            DeletionStep::Call => {}
        }

        let node = self.nodes.lock().iter().find(|node| node.cloud.as_ref() == Some(id)).cloned();
        let outcome = self.server.client.delete(self.id(), id, node).await;
        let stage = match &outcome {
            Ok(()) => Stage::Accepted,
            // The outcome is unknown, so the deletion stays in the stage `Sent`.
            Err(error) if error.class == FailureClass::Transient => {
                let entry = (id.clone(), error.clone());
                self.store.change(self.id(), move |record| record.deletion_errors.extend([entry])).await?;
                return outcome;
            }
            Err(_) => Stage::Refused,
        };
        let key = id.clone();
        self.store.change(self.id(), move |record| record.finish_deletion(&key, stage, now())).await?;
        outcome
    }

    /// Sends a recorded increase. If it fails, adds the error to `responses` for the affected launches.
    async fn increase(
        &self,
        by: i64,
        before: Option<RecordedIncrease>,
        requests: &Requests,
        responses: &mut Responses,
    ) -> Result<(), ProviderError> {
        let call = self.increase.call(&self.server.client, self.id(), by, self.timing.increase_within);
        let Err(error) = call.await else { return Ok(()) };

        // After a transient error the increase may have happened, so it stays recorded and the callers retry. After any
        // other error, roll it back and drop its launches.
        let affected = if error.class == FailureClass::Transient {
            requests
                .launches
                .iter()
                .filter(|launch| !responses.launches.contains_key(*launch))
                .cloned()
                .collect()
        } else {
            self.increase.forget();
            let undo = move |record: &mut GroupRecord| {
                record.record_size_change(-by);
                record.last_increase = before;
                record.ledger.drop_newest(usize::try_from(by).unwrap_or(0))
            };
            self.store.change(self.id(), undo).await?
        };
        responses.launches.extend(affected.into_iter().map(|launch| (launch, Err(error.clone()))));
        Ok(())
    }

    /// Sends a recorded decrease. If the server does not respond, the decrease stays recorded as unconfirmed.
    async fn decrease(&self, by: i64) -> Result<(), ProviderError> {
        let Err(error) = self.server.client.decrease(self.id(), by).await else {
            return self.store.change(self.id(), GroupRecord::confirm_decrease).await;
        };
        tracing::warn!(group = self.id(), by, %error, "cannot lower the size of a node group");
        if error.code == NO_RESPONSE {
            return Ok(());
        }
        self.store.change(self.id(), |record| record.pending_decrease = None).await
    }

    /// Converts the ledger's reason for refusing a launch to an error. `max` is the group's maximum size.
    fn refusal_error(&self, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
        match refusal {
            Refusal::Full => {
                let message = format!(
                    "group {} is at its maximum of {}. Raise it on the server",
                    self.id(),
                    pluralize(max, "machine")
                );
                ProviderError::new(FailureClass::Quota, GROUP_FULL, message)
            }
            Refusal::Replaced => ProviderError::new(
                FailureClass::Transient,
                LAUNCH_REPLACED,
                format!("launch {launch} was replaced by a newer attempt"),
            ),
            Refusal::TimedOut(after) => {
                let message = format!(
                    "no machine appeared within {after}, so Ostler withdrew the request. Check the cloud for the cause"
                );
                ProviderError::new(FailureClass::OutOfCapacity, LAUNCH_TIMED_OUT, message)
            }
            Refusal::Service(error) => error.clone(),
        }
    }
}

/// The instant `span` before now, or now if the clock cannot represent that.
pub(crate) fn instant_ago(span: Duration) -> Instant {
    let now = Instant::now();
    now.checked_sub(span).unwrap_or(now)
}

pub(crate) fn millis(span: Duration) -> Millis {
    Millis(span.as_millis().try_into().unwrap_or(u64::MAX))
}
