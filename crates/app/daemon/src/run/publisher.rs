//! Sends each workload a status update after each plan: pending and failed launches, infeasible demand, and events. Ray
//! shows them in `ray status`; Kubernetes gets Events and a status ConfigMap.
//!
//! Each workload has a background task and a mailbox for one update, so a slow workload never blocks the main loop. A
//! newer update replaces one that is still waiting, but takes over its events, so that each event is delivered once.
//!
//! An update is built from the plan's report and from the *instance records*, Ostler's stored state of each machine. An
//! *offering* is one kind of machine, which Ray calls a node type.

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::status::kubernetes_status;
use crate::timeouts::with_timeout;
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{
    Demand, LaunchCause, Offering, OfferingId, RemovalCause, Timestamp, WorkloadId, WorkloadState,
};
use ostler_planner::{HoldReason, Report};
use ostler_workload::{Event, FailedLaunch, PendingInstance, PendingLaunch, StatusUpdate};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// An unchanged update is sent again after this long, because a control plane that was restarted has forgotten it.
const RESEND_AFTER: Duration = Duration::from_secs(5);
/// The most events that are queued for an unreachable workload. The oldest are dropped; the journal still has them.
const EVENTS_MAX: usize = 200;

/// Delivers status updates to the workloads. Dropping the publisher stops its tasks.
#[derive(Debug)]
pub(crate) struct Publisher {
    connections: Arc<Connections>,
    /// A workload gets its entry with its first update.
    deliveries: BTreeMap<WorkloadId, Delivery>,
}

/// The mailbox of one workload, and the task that empties it. Dropping the value stops the task.
#[derive(Debug)]
struct Delivery {
    mailbox: Arc<Mailbox>,
    task: tokio::task::JoinHandle<()>,
}

/// Holds the newest update that has not been sent yet.
#[derive(Debug, Default)]
struct Mailbox {
    update: Mutex<Option<StatusUpdate>>,
    /// Notified each time `update` is set.
    filled: Notify,
}

impl Publisher {
    pub(crate) fn new(connections: Arc<Connections>) -> Self {
        Self { connections, deliveries: BTreeMap::new() }
    }

    /// Stops the tasks of workloads that are no longer configured, and drops their undelivered updates.
    pub(crate) fn remove_unconfigured(&mut self) {
        self.deliveries.retain(|workload, _| self.connections.workload(workload).is_some());
    }

    /// Queues an update. If an earlier one is still waiting, only its events are kept.
    pub(crate) fn publish(&mut self, workload: &WorkloadId, mut update: StatusUpdate) {
        let connections = self.connections.clone();
        let Delivery { mailbox, .. } = self.deliveries.entry(workload.clone()).or_insert_with(|| {
            let mailbox = Arc::new(Mailbox::default());
            let task = tokio::spawn(deliver_updates(connections, workload.clone(), mailbox.clone()));
            Delivery { mailbox, task }
        });

        let mut waiting = mailbox.update.lock();
        if let Some(earlier) = waiting.take() {
            update.events = merge_events(earlier.events, update.events);
        }
        *waiting = Some(update);
        mailbox.filled.notify_one();
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Appends `newer` to `events`, and keeps the newest [`EVENTS_MAX`].
fn merge_events(mut events: Vec<Event>, newer: Vec<Event>) -> Vec<Event> {
    events.extend(newer);
    let surplus = events.len().saturating_sub(EVENTS_MAX);
    events.drain(..surplus);
    events
}

/// The update that a workload has last accepted, without its events.
struct SentUpdate {
    update: StatusUpdate,
    at: Instant,
}

/// Sends the updates that arrive in `mailbox` to one workload, until the task is aborted.
async fn deliver_updates(connections: Arc<Connections>, workload: WorkloadId, mailbox: Arc<Mailbox>) {
    let mut last_sent: Option<SentUpdate> = None;
    let mut undelivered_events: Vec<Event> = Vec::new();
    loop {
        mailbox.filled.notified().await;
        let Some(mut update) = mailbox.update.lock().take() else { continue };
        let Some(client) = connections.workload(&workload) else { continue };
        let Some(config) = connections.config() else { continue };
        update.events = merge_events(std::mem::take(&mut undelivered_events), update.events);

        // Skip an update that would only repeat a recent one.
        if let Some(last) = &last_sent
            && last.at.elapsed() < RESEND_AFTER
            && !has_news(&last.update, &update)
        {
            continue;
        }

        match with_timeout(config.deadlines.publish, client.workload.publish(&update)).await {
            Ok(()) => {
                update.events.clear();
                last_sent = Some(SentUpdate { update, at: Instant::now() });
            }
            // The next update carries the events of the one that failed.
            Err(failure) => {
                tracing::debug!(%workload, %failure, "could not be told the plan");
                undelivered_events = update.events;
            }
        }
    }
}

/// Whether `new` has events, or differs from `old` in more than its version numbers.
fn has_news(old: &StatusUpdate, new: &StatusUpdate) -> bool {
    let with_old_versions =
        StatusUpdate { generation: old.generation, workload_version: old.workload_version, ..new.clone() };
    !new.events.is_empty() || with_old_versions != *old
}

/// The launches of one offering that have no machine yet.
struct PendingGroup {
    count: u32,
    /// When the oldest of the records entered its state.
    since: Timestamp,
}

/// The launches of one offering that failed for the same reason.
struct FailedGroup {
    count: u32,
    first_requested_at: Timestamp,
    last_failed_at: Timestamp,
}

/// Builds the status update for a workload from a plan's report and the workload's instance records. `state` must be
/// the observation that the plan was made from.
pub(crate) fn build_status_update<'i>(
    state: &WorkloadState,
    report: &Report,
    offerings: &[Offering],
    records: impl Iterator<Item = &'i Instance>,
    events: Vec<Event>,
) -> StatusUpdate {
    let mut update = StatusUpdate {
        workload_version: state.version,
        generation: now().0,
        infeasible: infeasible_demand(&state.demand, report),
        events,
        pods: kubernetes_status::pod_events(state, report),
        nodes: kubernetes_status::node_events(report),
        scale_down_taints: kubernetes_status::desired_taints(report),
        emptying_order: report.node_order(),
        closed_nodes: report.closed_nodes.clone(),
        provisioning_requests: report.pods.iter().flat_map(|pods| pods.requests.clone()).collect(),
        status_text: kubernetes_status::config_map_text(report),
        // If the cluster may be a different one, ask the workload to check whether the previous Ray head still runs.
        former_head: match &report.hold {
            Some(HoldReason::OtherCluster { former_head, .. }) => former_head.clone(),
            _ => None,
        },
        ..StatusUpdate::default()
    };

    // Machines that are starting are listed one by one. Pending launches are grouped by offering, and failed ones by
    // offering and reason.
    let mut pending: BTreeMap<&OfferingId, PendingGroup> = BTreeMap::new();
    let mut failed: BTreeMap<(&OfferingId, &str), FailedGroup> = BTreeMap::new();
    for record in records {
        match record.state() {
            State::Requested => add_pending(&mut pending, record),
            // Like Ray's autoscaler, also report a queued launch once it has been attempted.
            State::Queued if record.attempt() > 0 => add_pending(&mut pending, record),
            State::Allocated { .. } | State::Installing { .. } => {
                update.pending_instances.push(PendingInstance {
                    instance: record.id().clone(),
                    offering: record.offering().clone(),
                    instance_type: instance_type(offerings, record.offering()),
                    address: String::new(),
                    details: startup_phase(record.state().name()).to_owned(),
                });
            }
            _ => add_if_failed(&mut failed, record),
        }
    }

    for (offering, group) in pending {
        update.pending_launches.push(PendingLaunch {
            offering: offering.clone(),
            instance_type: instance_type(offerings, offering),
            count: group.count,
            since: group.since,
        });
    }
    for ((offering, reason), group) in failed {
        update.failed_launches.push(FailedLaunch {
            offering: offering.clone(),
            instance_type: instance_type(offerings, offering),
            count: group.count,
            reason: reason.to_owned(),
            started: group.first_requested_at,
            failed: group.last_failed_at,
        });
    }
    update
}

/// Counts a record among the pending launches of its offering.
fn add_pending<'i>(pending: &mut BTreeMap<&'i OfferingId, PendingGroup>, record: &'i Instance) {
    let group = pending.entry(record.offering()).or_insert(PendingGroup { count: 0, since: record.since() });
    group.count += 1;
    group.since = group.since.min(record.since());
}

/// Counts a record among the failed launches of its offering, if its launch has failed.
fn add_if_failed<'i>(failed: &mut BTreeMap<(&'i OfferingId, &'i str), FailedGroup>, record: &'i Instance) {
    let Some(reason) = launch_failure(record) else { return };
    let requested = record.history().iter().find(|entered| entered.state == StateName::Requested);
    let requested_at = requested.map_or(record.since(), |entered| entered.at);

    let group = failed.entry((record.offering(), reason)).or_insert(FailedGroup {
        count: 0,
        first_requested_at: requested_at,
        last_failed_at: record.since(),
    });
    group.count += 1;
    group.first_requested_at = group.first_requested_at.min(requested_at);
    group.last_failed_at = group.last_failed_at.max(record.since());
}

/// Why the launch of a record did not produce a node. `None` if it did, or still may.
fn launch_failure(record: &Instance) -> Option<&str> {
    if let State::AllocationFailed { failure } = record.state() {
        return Some(&failure.message);
    }
    let has_joined = || record.history().iter().any(|entered| entered.state == StateName::Running);
    match record.state().removal_cause()? {
        RemovalCause::NeverJoined => Some("its node never joined"),
        RemovalCause::InstallFailed => Some("its setup failed"),
        RemovalCause::Vanished | RemovalCause::NodeDead if !has_joined() => {
            Some("it stopped before its node joined")
        }
        _ => None,
    }
}

/// The instance type of an offering, or an empty string if the offering is no longer configured.
fn instance_type(offerings: &[Offering], id: &OfferingId) -> String {
    offerings
        .iter()
        .find(|offering| offering.id == *id)
        .map(|offering| offering.instance_type.clone())
        .unwrap_or_default()
}

/// Describes what a machine whose node has not joined yet is doing.
const fn startup_phase(state: StateName) -> &'static str {
    match state {
        StateName::Installing => "setting up",
        _ => "waiting for the node to join",
    }
}

/// The part of the workload's demand that no node could ever run. Ray cancels the tasks that are reported as
/// infeasible, so demand that only has to wait is left out.
fn infeasible_demand(demand: &Demand, report: &Report) -> Demand {
    let mut infeasible = Demand::default();
    for unplaced in report.unplaced.iter().filter(|unplaced| unplaced.impossible) {
        match unplaced.kind {
            LaunchCause::Gang => infeasible.gangs.extend(demand.gangs.get(unplaced.index).cloned()),
            LaunchCause::ExplicitRequest => {
                infeasible.explicit_requests.extend(demand.explicit_requests.get(unplaced.index).cloned())
            }
            LaunchCause::Demand
            | LaunchCause::Min
            | LaunchCause::PolarsTarget
            | LaunchCause::Headroom
            | LaunchCause::Replacement => {
                if let Some(task) = demand.tasks.get(unplaced.index) {
                    infeasible.tasks.push(ostler_model::Task { count: unplaced.count, ..task.clone() });
                }
            }
        }
    }
    infeasible
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::connect::ClientFactory;
    use crate::configuration::reload::tests::configuration;
    use ostler_lifecycle::Event;
    use ostler_model::NodeKind;

    #[test]
    fn a_machine_that_dies_before_it_joins_is_a_failed_launch() {
        let after = |events: &[Event]| {
            let mut record =
                Instance::adopted("i".into(), 1, "p".into(), NodeKind::Worker, "m".into(), Timestamp(0));
            for event in events {
                record.transition(event, Timestamp(1)).expect("it is legal");
            }
            launch_failure(&record).is_some()
        };
        let gone = || Event::MachineGone { cause: RemovalCause::Vanished };
        assert!(after(&[gone()]));
        assert!(!after(&[Event::NodeUp { node: "n".into() }, gone()]));
    }

    #[tokio::test]
    async fn the_task_of_a_removed_workload_is_stopped() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = configuration(&format!(
            "workloads: {{w: {{kind: ray, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
             providers: {{here: {{type: process, command: 'true', state_dir: {}}}}}",
            dir.path().display()
        ));
        let connections =
            Connections::new(Arc::new(ClientFactory::default()), config).expect("a usable configuration");
        let mut publisher = Publisher::new(Arc::new(connections));

        // The test never yields, so no task runs and no update is sent.
        publisher.publish(&"w".into(), StatusUpdate::default());
        publisher.publish(&"removed".into(), StatusUpdate::default());
        publisher.remove_unconfigured();

        let remaining: Vec<&str> = publisher.deliveries.keys().map(WorkloadId::as_str).collect();
        assert_eq!(remaining, ["w"]);
    }
}
