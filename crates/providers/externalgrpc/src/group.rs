//! One node group as a group of replicas, and the calls that carry out each decision.

use crate::client::Client;
use crate::config::{Config, Group, Timing};
use crate::error::{FAILED, FULL, GIVEN_UP, NO_ANSWER, OVERTAKEN, REFUSED, STILL_THERE, refuse};
use crate::increase::{Answer, Increase};
use crate::look::{Look, Seen};
use crate::state::{Lowering, Raised, Record, Stage, Step};
use crate::store::Store;
use async_trait::async_trait;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis, Node, NodeKind, Timestamp, counted};
use ostler_provider::ProviderError;
pub(crate) use ostler_provider::now;
use ostler_replicas::{
    self as replicas, Answers, Member, Refusal, Replacements, Requests, Rules, Scaler, Service,
};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

const RULES: Rules = Rules {
    replacements: Replacements::Adopted,
    // The protocol forbids a decrease to delete machines.
    picks_victims: false,
    grace: Millis(0),
    patience: None,
    // A launch that nobody repeats keeps its replica, and the next launch takes that over.
    abandon_after: None,
    remembered: 2_000,
};

/// The server, and when it last refreshed what it knows.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) client: Client,
    refreshed: Mutex<Option<Instant>>,
}

impl Server {
    pub(crate) fn new(config: &Config) -> Result<Self, ProviderError> {
        Ok(Self { client: Client::new(config)?, refreshed: Mutex::default() })
    }

    /// Has the server refresh its cache, unless it has done so since `since`.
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

/// Clones share the scaler, so their passes take turns even if they use different connections.
#[derive(Debug, Clone)]
pub(crate) struct NodeGroup {
    pub(crate) group: Group,
    pub(crate) timing: Timing,
    pub(crate) server: Arc<Server>,
    pub(crate) store: Store,
    pub(crate) scaler: Arc<Scaler<Observed>>,
    pub(crate) increase: Arc<Increase>,
    /// The nodes of the group's workload, as they were last observed.
    pub(crate) nodes: Arc<parking_lot::Mutex<Arc<Vec<Node>>>>,
}

/// A group after a pass.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) look: Arc<Look>,
    pub(crate) record: Arc<Record>,
    /// The size at the start of the pass.
    target: i64,
}

impl Observed {
    /// A server may refuse a decrease, so only the size proves that the launch's replica is gone.
    pub(crate) fn has_withdrawn(&self, launch: &LaunchToken) -> bool {
        let ledger = &self.record.ledger;
        ledger.has_withdrawn(launch)
            && self.target <= (self.look.machines.len() + ledger.waiting.len()) as i64
    }
}

/// The change of the size that was recorded with a decision.
enum Resize {
    Up { by: i64, before: Option<Raised> },
    Down { by: i64 },
}

#[async_trait]
impl Service for NodeGroup {
    type State = Observed;

    async fn reconcile(&self, requests: &Requests) -> Result<(Observed, Answers), ProviderError> {
        let client = &self.server.client;
        let increased = self.increase.answer();
        self.server.refresh(ago(self.timing.poll)).await?;
        let look = Arc::new(client.look(self.id()).await?);
        let target = client.target(self.id()).await?;
        let mut group = replicas::Group::new(target, look.machines.iter().map(member).collect());
        if !requests.launches.is_empty() {
            if let Some(bounds) = client.bounds().await?.get(self.id()) {
                (group.min, group.max) = (bounds.min, bounds.max);
            } else {
                let text = format!("the server has no group {:?}; correct template.group", self.id());
                group.closed = Some(refuse(FailureClass::Permanent, REFUSED, text));
            }
        }
        let increase_within = self.timing.increase_within.max(client.timeout());
        let timing = Timing { increase_within, ..self.timing };
        let (seen, asked, max) = (look.clone(), requests.clone(), group.max);
        let decide = move |record: &mut Record| decide(record, group, &seen, asked, increased, &timing);
        let (refused, resize) = self.store.change(self.id(), decide).await?;
        let explain = |launch: &LaunchToken, refusal: &Refusal| self.explain(max, launch, refusal);
        let mut answers = Answers::new(&self.record().ledger, requests, &refused, explain);

        for id in self.deletions_due(&look, requests) {
            let known = self.record().deletion_errors.get(&id).cloned();
            let deleted = self.delete(&id).await;
            if let Err(error) = &deleted
                && error.code != NO_ANSWER
                && known.as_ref() != Some(error)
            {
                tracing::warn!(machine = %id, %error, "cannot delete a machine");
            }
            answers.terminations.insert(id, deleted);
        }
        match resize {
            Some(Resize::Up { by, before }) => self.increase(by, before, requests, &mut answers).await?,
            Some(Resize::Down { by }) => self.decrease(by).await?,
            None => {}
        }
        Ok((Observed { look, record: self.record(), target }, answers))
    }

    fn poll(&self) -> Duration {
        self.timing.poll
    }
}

fn member((id, seen): (&CloudId, &Seen)) -> Member {
    let stage = match &seen.trouble {
        _ if seen.is_deleting() => replicas::Stage::Ending,
        Some(trouble) => {
            let text = format!("the cloud could not create machine {id}: {}", trouble.text);
            replicas::Stage::Failed(refuse(trouble.class, FAILED, text))
        }
        None => replicas::Stage::Up,
    };
    Member::new(id.clone(), Timestamp(0), stage)
}

/// Reconciles the ledger, and records the call that changes the size.
fn decide(
    record: &mut Record,
    mut group: replicas::Group,
    look: &Look,
    mut requests: Requests,
    increased: Option<Answer>,
    timing: &Timing,
) -> (Vec<(LaunchToken, Refusal)>, Option<Resize>) {
    let (target, now) = (group.replicas, now());
    group.failure = record.follow_increase(increased, target, now, millis(timing.settle));
    group.replicas = record.size(target, now, millis(timing.settle));
    // An increase can be taken back only once the size shows it.
    if target < group.replicas {
        requests.cancellations.clear();
    }
    let rules = Rules { patience: Some(millis(timing.give_up_after)), ..RULES };
    let decision = record.ledger.reconcile(&group, &rules, &requests, now);

    let ledger = &record.ledger;
    let heads = requests.specs.iter().filter(|(_, spec)| spec.kind == NodeKind::Head);
    record.heads.extend(heads.map(|(launch, _)| launch.clone()));
    record.heads.retain(|launch| ledger.is_waiting(launch) || ledger.machine_of(launch).is_some());
    record.deletions.retain(|id, _| look.machines.contains_key(id));
    record.deletion_errors.retain(|id, _| look.machines.contains_key(id));
    record.failures.retain(|id, _| look.machines.get(id).is_some_and(Seen::is_deleting));
    let failures =
        look.machines.iter().filter_map(|(id, seen)| Some((id.clone(), seen.trouble.as_ref()?.text.clone())));
    record.failures.extend(failures);

    // Each deletion lowers the size by itself. An increase waits for the pass after it, and for the
    // end of the increase before it.
    let change = decision.replicas - group.replicas + decision.remove.len() as i64;
    let resize = if change > 0 && decision.remove.is_empty() && !record.is_increasing(now) {
        let (by, before) = (change.min(ledger.waiting.len() as i64), record.raised);
        let unanswered = record.lowering.map_or(0, |lowering| lowering.by);
        record.moved_by(by);
        record.raised =
            Some(Raised { to: group.replicas + unanswered + by, at: now + millis(timing.increase_within) });
        Some(Resize::Up { by, before })
    } else if change < 0 && record.lowering.is_none() {
        record.lowering = Some(Lowering { to: target + change, by: -change, at: now });
        Some(Resize::Down { by: -change })
    } else {
        record.ledger.surplus -= change.min(0);
        None
    };
    (decision.refused, resize)
}

impl NodeGroup {
    fn id(&self) -> &str {
        &self.group.group
    }

    pub(crate) fn record(&self) -> Arc<Record> {
        self.store.state().groups.get(self.id()).cloned().unwrap_or_default()
    }

    pub(crate) async fn observe(&self, since: Instant) -> Result<Arc<Observed>, ProviderError> {
        self.scaler.observe(self, since).await
    }

    /// Machines that must go, that the server is not deleting, and for which a call may be needed.
    fn deletions_due(&self, look: &Look, requests: &Requests) -> Vec<CloudId> {
        let record = self.record();
        let is_due = |id: &&CloudId| {
            let is_old = |at| now().since(at) >= millis(self.timing.ask_again_after);
            let may_repeat = requests.terminations.contains(*id) || record.failures.contains_key(*id);
            look.machines.get(*id).is_some_and(|seen| !seen.is_deleting())
                && record
                    .deletions
                    .get(*id)
                    .is_none_or(|it| it.stage == Stage::Asked || may_repeat && is_old(it.at))
        };
        record.ledger.terminating().filter(is_due).cloned().collect()
    }

    async fn delete(&self, id: &CloudId) -> Result<(), ProviderError> {
        let target = self.server.client.target(self.id()).await?;
        let (key, settle, again) =
            (id.clone(), millis(self.timing.settle), millis(self.timing.ask_again_after));
        match self
            .store
            .change(self.id(), move |record| record.delete(&key, target, now(), settle, again))
            .await?
        {
            Step::Done => return Ok(()),
            Step::Stuck => {
                let text = format!(
                    "machine {id} is still listed {again} after the server accepted its termination, although group \
                     {} no longer counts it. Check it in the cloud",
                    self.id()
                );
                return Err(refuse(FailureClass::Transient, STILL_THERE, text));
            }
            Step::Wait => {
                if let Some(error) = self.record().deletion_errors.get(id) {
                    return Err(error.clone());
                }
                let text = format!(
                    "machine {id}: the server has not answered the request to terminate it. Ostler tries again if it is still listed after {settle}"
                );
                return Err(refuse(FailureClass::Transient, NO_ANSWER, text));
            }
            Step::Call => {}
        }

        let node = self.nodes.lock().iter().find(|node| node.cloud.as_ref() == Some(id)).cloned();
        let outcome = self.server.client.delete(self.id(), id, node).await;
        let stage = match &outcome {
            Ok(()) => Stage::Accepted,
            Err(error) if error.class == FailureClass::Transient => {
                let entry = (id.clone(), error.clone());
                self.store.change(self.id(), move |record| record.deletion_errors.extend([entry])).await?;
                return outcome;
            }
            Err(_) => Stage::Refused,
        };
        let key = id.clone();
        self.store.change(self.id(), move |record| record.deleted(&key, stage, now())).await?;
        outcome
    }

    async fn increase(
        &self,
        by: i64,
        before: Option<Raised>,
        requests: &Requests,
        answers: &mut Answers,
    ) -> Result<(), ProviderError> {
        let call = self.increase.call(&self.server.client, self.id(), by, self.timing.increase_within);
        let Err(error) = call.await else { return Ok(()) };

        let concerned = if error.class == FailureClass::Transient {
            requests
                .launches
                .iter()
                .filter(|launch| !answers.launches.contains_key(*launch))
                .cloned()
                .collect()
        } else {
            self.increase.forget();
            let undo = move |record: &mut Record| {
                record.moved_by(-by);
                record.raised = before;
                record.ledger.drop_newest(usize::try_from(by).unwrap_or(0))
            };
            self.store.change(self.id(), undo).await?
        };
        answers.launches.extend(concerned.into_iter().map(|launch| (launch, Err(error.clone()))));
        Ok(())
    }

    async fn decrease(&self, by: i64) -> Result<(), ProviderError> {
        let Err(error) = self.server.client.decrease(self.id(), by).await else {
            return self.store.change(self.id(), Record::lowered).await;
        };
        tracing::warn!(group = self.id(), by, %error, "cannot lower the size of a node group");
        if error.code == NO_ANSWER {
            return Ok(());
        }
        self.store.change(self.id(), |record| record.lowering = None).await
    }

    fn explain(&self, max: i64, launch: &LaunchToken, refusal: &Refusal) -> ProviderError {
        match refusal {
            Refusal::Full => {
                let text = format!(
                    "group {} is at its maximum of {}. Raise it on the server",
                    self.id(),
                    counted(max, "machine")
                );
                refuse(FailureClass::Quota, FULL, text)
            }
            Refusal::Replaced => refuse(
                FailureClass::Transient,
                OVERTAKEN,
                format!("launch {launch} was replaced by a newer attempt"),
            ),
            Refusal::TimedOut(after) => {
                let text = format!(
                    "no machine appeared within {after}, so Ostler withdrew the request. Check the cloud for the cause"
                );
                refuse(FailureClass::OutOfCapacity, GIVEN_UP, text)
            }
            Refusal::Service(error) => error.clone(),
        }
    }
}

pub(crate) fn ago(span: Duration) -> Instant {
    let now = Instant::now();
    now.checked_sub(span).unwrap_or(now)
}

pub(crate) fn millis(span: Duration) -> Millis {
    Millis(span.as_millis().try_into().unwrap_or(u64::MAX))
}
