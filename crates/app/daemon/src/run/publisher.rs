//! Telling each workload what is planned: the newest state, and every event once.

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::run::sources::within;
use crate::status::notices;
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{
    Demand, EndCause, LaunchCause, Offering, OfferingId, Timestamp, WorkloadId, WorkloadState,
};
use ostler_planner::{HoldReason, Report};
use ostler_workload::{Event, FailedLaunch, PendingInstance, PendingLaunch, Published};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// What has not changed is told again after this time: a workload whose control plane was restarted has
/// forgotten it.
const AGAIN_AFTER: Duration = Duration::from_secs(5);
/// Events that wait for a workload that does not answer; the oldest go. They are all in the journal.
const EVENTS_MAX: usize = 200;

/// One task for each workload that has been told something.
#[derive(Debug)]
pub(crate) struct Publisher {
    connections: Arc<Connections>,
    boxes: BTreeMap<WorkloadId, (Arc<Letterbox>, tokio::task::JoinHandle<()>)>,
}

#[derive(Debug, Default)]
struct Letterbox {
    waiting: Mutex<Option<Published>>,
    news: Notify,
}

impl Publisher {
    pub(crate) fn new(connections: Arc<Connections>) -> Self {
        Self { connections, boxes: BTreeMap::new() }
    }

    /// Replaces what waits to be told, except for events, which are added.
    pub(crate) fn publish(&mut self, workload: &WorkloadId, mut published: Published) {
        let connections = self.connections.clone();
        let (letterbox, _) = self.boxes.entry(workload.clone()).or_insert_with(|| {
            let letterbox = Arc::new(Letterbox::default());
            let task = tokio::spawn(deliver(connections, workload.clone(), letterbox.clone()));
            (letterbox, task)
        });
        let mut waiting = letterbox.waiting.lock();
        if let Some(earlier) = waiting.take() {
            published.events = bounded(earlier.events, published.events);
        }
        *waiting = Some(published);
        letterbox.news.notify_one();
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.boxes.values().for_each(|(_, task)| task.abort());
    }
}

fn bounded(mut events: Vec<Event>, newer: Vec<Event>) -> Vec<Event> {
    events.extend(newer);
    let surplus = events.len().saturating_sub(EVENTS_MAX);
    events.drain(..surplus);
    events
}

async fn deliver(connections: Arc<Connections>, workload: WorkloadId, letterbox: Arc<Letterbox>) {
    let mut told: Option<(Published, Instant)> = None;
    let mut undelivered: Vec<Event> = Vec::new();
    loop {
        letterbox.news.notified().await;
        let letter = letterbox.waiting.lock().take();
        let (Some(mut letter), Some(connected), Some(config)) =
            (letter, connections.workload(&workload), connections.config())
        else {
            continue;
        };
        letter.events = bounded(std::mem::take(&mut undelivered), letter.events);
        let fresh =
            told.as_ref().is_none_or(|(old, at)| at.elapsed() >= AGAIN_AFTER || differs(old, &letter));
        if !fresh {
            continue;
        }
        match within(config.deadlines.publish, connected.workload.publish(&letter)).await {
            Ok(()) => {
                letter.events.clear();
                told = Some((letter, Instant::now()));
            }
            Err(failure) => {
                tracing::debug!(%workload, %failure, "could not be told the plan");
                undelivered = letter.events;
            }
        }
    }
}

fn differs(old: &Published, new: &Published) -> bool {
    let same =
        Published { generation: old.generation, workload_version: old.workload_version, ..new.clone() };
    !new.events.is_empty() || same != *old
}

/// What to tell, from the records and the observation that the report was made from.
pub(crate) fn published<'i>(
    state: &WorkloadState,
    report: &Report,
    offerings: &[Offering],
    records: impl Iterator<Item = &'i Instance>,
    events: Vec<Event>,
) -> Published {
    let mut published = Published {
        workload_version: state.version,
        generation: now().0,
        infeasible: infeasible(&state.demand, report),
        events,
        pods: notices::pods(state, report),
        nodes: notices::nodes(report),
        closing: notices::closing(report),
        emptying: report.node_order(),
        requests: report.pods.iter().flat_map(|pods| pods.requests.clone()).collect(),
        status: notices::status(report),
        former_head: match &report.hold {
            Some(HoldReason::OtherCluster { former_head, .. }) => former_head.clone(),
            _ => None,
        },
        ..Published::default()
    };
    let mut pending: BTreeMap<&OfferingId, (u32, Timestamp)> = BTreeMap::new();
    let mut failed: BTreeMap<(&OfferingId, &str), (u32, Timestamp, Timestamp)> = BTreeMap::new();
    for record in records {
        match record.state() {
            State::Requested => count(&mut pending, record),
            // Ray reports a queued launch too once it has been asked for.
            State::Queued if record.attempt() > 0 => count(&mut pending, record),
            State::Allocated { .. } | State::Installing { .. } => {
                published.pending_instances.push(PendingInstance {
                    instance: record.id().clone(),
                    pool: record.offering().clone(),
                    instance_type: instance_type(offerings, record.offering()),
                    address: String::new(),
                    details: waiting_for(record.state().name()).to_owned(),
                });
            }
            _ => {
                let Some(why) = failure(record) else { continue };
                let asked = record.history().iter().find(|e| e.state == StateName::Requested);
                let started = asked.map_or(record.since(), |entered| entered.at);
                let entry = failed.entry((record.offering(), why)).or_insert((0, started, record.since()));
                *entry = (entry.0 + 1, entry.1.min(started), entry.2.max(record.since()));
            }
        }
    }
    published.pending_launches = pending
        .into_iter()
        .map(|(offering, (count, since))| PendingLaunch {
            pool: offering.clone(),
            instance_type: instance_type(offerings, offering),
            count,
            since,
        })
        .collect();
    published.failed_launches = failed
        .into_iter()
        .map(|((offering, reason), (count, started, failed))| FailedLaunch {
            pool: offering.clone(),
            instance_type: instance_type(offerings, offering),
            count,
            reason: reason.to_owned(),
            started,
            failed,
        })
        .collect();
    published
}

/// Why a launch gave no node, if it did not.
fn failure(record: &Instance) -> Option<&str> {
    if let State::AllocationFailed { failure } = record.state() {
        return Some(&failure.message);
    }
    let has_joined = || record.history().iter().any(|entered| entered.state == StateName::Running);
    match record.state().end_cause()? {
        EndCause::NeverJoined => Some("its node never joined"),
        EndCause::InstallFailed => Some("its setup failed"),
        EndCause::Vanished | EndCause::NodeDead if !has_joined() => Some("it stopped before its node joined"),
        _ => None,
    }
}

fn count<'i>(pending: &mut BTreeMap<&'i OfferingId, (u32, Timestamp)>, record: &'i Instance) {
    let entry = pending.entry(record.offering()).or_insert((0, record.since()));
    *entry = (entry.0 + 1, entry.1.min(record.since()));
}

fn instance_type(offerings: &[Offering], id: &OfferingId) -> String {
    offerings
        .iter()
        .find(|offering| offering.id == *id)
        .map(|offering| offering.instance_type.clone())
        .unwrap_or_default()
}

const fn waiting_for(state: StateName) -> &'static str {
    match state {
        StateName::Installing => "setting up",
        _ => "waiting for the node to join",
    }
}

/// The part of the demand that no node could ever run, in the workload's own words. Ray cancels tasks that are reported
/// here, so what only has to wait is not among them.
fn infeasible(demand: &Demand, report: &Report) -> Demand {
    let mut found = Demand::default();
    for unplaced in report.unplaced.iter().filter(|unplaced| unplaced.impossible) {
        match unplaced.kind {
            LaunchCause::Gang => found.gangs.extend(demand.gangs.get(unplaced.index).cloned()),
            LaunchCause::Floor => found.floors.extend(demand.floors.get(unplaced.index).cloned()),
            LaunchCause::Demand
            | LaunchCause::Min
            | LaunchCause::Target
            | LaunchCause::Headroom
            | LaunchCause::Replacement => {
                let task = demand.tasks.get(unplaced.index).cloned();
                found.tasks.extend(task.map(|task| ostler_model::Task { count: unplaced.count, ..task }));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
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
            failure(&record).is_some()
        };
        let gone = || Event::MachineGone { cause: EndCause::Vanished };
        assert!(after(&[gone()]));
        assert!(!after(&[Event::NodeUp { node: "n".into() }, gone()]));
    }
}
