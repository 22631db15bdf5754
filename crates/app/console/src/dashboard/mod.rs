//! The data that the web console displays: an overview, each machine with its pods, and the pending demand.
//!
//! A [`Dashboard`] is built from the status document, and every list in it has a size limit. The API calls it
//! `picture`. The scripts in `page/` read its JSON, and the history stores it, so serialized names must not change.
//!
//! A *pool* is a configured group of machines, and an *offering* is one kind of machine that it can launch. The
//! *journal* is the log of Ostler's decisions. A *demo* is the simulated cluster of `ostler demo`.

mod machines;
mod notes;
mod pending;

use crate::costs::{DayView, day_views};
use crate::demo::DemoState;
use crate::inventory::{self, Totals, Utilization};
use crate::language::{BilingualText, CodedText};
use crate::read_model::{Counters, JournalLine, ReadModel};
use crate::view::{not_planned_text, pool_problem};
use machines::MachineBuilder;
pub(crate) use machines::{Machine, Phase};
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Timestamp};
use ostler_planner::Vocabulary;
use ostler_wire::{ProviderStatus, Status, WorkloadStatus};
use pending::PendingGroup;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum length of the lists of problems, notes, pools and pending demand. Nobody would read more.
const LISTED_MAX: usize = 200;

/// Everything that the web console shows for one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dashboard {
    pub(crate) at: Timestamp,
    pub(crate) overview: Arc<Overview>,
    /// The machines, by `WORKLOAD/ID`.
    pub(crate) machines: BTreeMap<String, Machine>,
    /// The latest journal entries, newest first.
    pub(crate) log: Vec<JournalLine>,
}

/// The part of a dashboard that is sent as a whole whenever any of it changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Overview {
    /// The version of Ostler.
    ostler: String,
    started_at: Timestamp,
    /// Whether an admin token is configured, so that the web console can offer operator actions.
    #[serde(rename = "takes_actions")]
    actions_enabled: bool,
    counts: Counts,
    /// The utilization of CPUs, memory and GPUs over all nodes.
    utilization: Vec<Utilization>,
    /// The number of machines whose price is unknown, and so is missing from the price in `counts`.
    unpriced: usize,
    problems: Vec<Problem>,
    workloads: Vec<Workload>,
    pools: Vec<Pool>,
    #[serde(rename = "waiting")]
    pending: Vec<PendingGroup>,
    providers: Vec<Provider>,
    /// The cost and evictions of the last seven days.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    days: Vec<DayView>,
    /// The state of the demo's controls. `None` for a live cluster.
    #[serde(rename = "scene")]
    demo: Option<DemoState>,
}

/// Totals over all workloads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
struct Counts {
    /// Machines whose node is ready, including cordoned ones.
    ready: usize,
    /// Machines that are queued or booting.
    #[serde(rename = "coming")]
    starting: usize,
    /// Machines that are being drained or terminated.
    #[serde(rename = "leaving")]
    stopping: usize,
    /// Machines that have failed, or whose node is not ready.
    #[serde(rename = "troubled")]
    unhealthy: usize,
    /// Pending pods, Ray requests and Polars workers.
    #[serde(rename = "waiting")]
    pending: u64,
    /// The sum of the known hourly prices of all machines, in millionths of the currency unit.
    price: u64,
}

/// The values that the charts plot for one point in time.
#[derive(Debug, Serialize)]
struct ChartMetrics<'a> {
    #[serde(flatten)]
    counts: &'a Counts,
    /// The median age of the pending demand. `None` if nothing is pending.
    wait_p50: Option<Millis>,
    /// The 95th percentile of the age of the pending demand.
    wait_p95: Option<Millis>,
}

/// A warning at the top of the web console.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Problem {
    /// The affected workload. Empty if the problem does not belong to one.
    workload: String,
    #[serde(flatten)]
    reason: CodedText,
}

/// The heading of one workload in the web console.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Workload {
    name: String,
    kind: String,
    /// Whether an operator has paused all scaling, or only the disruption of running nodes.
    paused: bool,
    /// Whether only disruption is paused, so that nodes are still launched.
    only_disruption_paused: bool,
    /// The workload's term for a node, such as `worker`.
    node_term: &'static str,
    /// The workload's term for a pool, such as `node type`.
    pool_term: &'static str,
    /// Informational lines, such as the cost of the headroom.
    notes: Vec<BilingualText>,
}

/// A row of the table of pools. It describes a pool or one of its offerings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Pool {
    workload: String,
    name: String,
    /// Whether `name` contains a slash although it names a whole pool, and not `POOL/OFFERING`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_slash_in_name: bool,
    min: u32,
    max: u32,
    /// The number of machines that exist or have been requested from the provider.
    machines: u32,
    /// The resources of one machine, as text.
    #[serde(rename = "each")]
    resources: String,
    /// The hourly price of one machine, in millionths of the currency unit.
    price: u64,
    /// The current backoff, or the last failure to launch or terminate a machine.
    #[serde(rename = "trouble")]
    problem: Option<BilingualText>,
    /// The temporary maximum that an operator has set.
    cap: Option<u32>,
    /// The number of launches that the provider has refused since Ostler started.
    refused: u64,
}

/// A row of the table of providers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Provider {
    name: String,
    machines: usize,
    /// Why the last listing failed, if it did.
    failure: Option<String>,
}

impl Dashboard {
    /// Builds the dashboard for the current state. `previous` supplies the age of demand that has no creation time.
    pub(crate) fn build(model: &dyn ReadModel, previous: Option<&Self>, actions_enabled: bool) -> Self {
        // Read the demo's state first, so that nothing in the dashboard is older than the version in that state.
        let demo = model.demo().map(|demo| demo.state());
        let status = model.status();
        let counters = model.counters();
        let rows: Vec<_> = status.workloads.iter().map(inventory::rows).collect();
        let totals = Totals::new(rows.iter().flatten());
        let machines = MachineBuilder::new(&status, &counters).build_all(&rows);

        let mut pending: Vec<PendingGroup> =
            status.workloads.iter().flat_map(pending::pending_groups).collect();
        pending::fill_start_times(
            &mut pending,
            previous.map_or(&[], |previous| &previous.overview.pending),
            status.at,
        );

        let mut pools: Vec<Pool> =
            status.workloads.iter().flat_map(|workload| pool_rows(workload, &counters, status.at)).collect();
        if pools.len() > LISTED_MAX {
            // A pool with `requirements` has hundreds of offerings. Those with machines or problems must be listed.
            pools.sort_by_key(|pool| pool.machines == 0 && pool.problem.is_none());
        }

        let overview = Overview {
            actions_enabled,
            counts: Counts::new(&machines, &totals, &pending),
            utilization: totals.utilization,
            unpriced: totals.unpriced,
            problems: notes::problems(&status).into_iter().take(LISTED_MAX).collect(),
            workloads: status.workloads.iter().map(|workload| Workload::new(workload, status.at)).collect(),
            pools: pools.into_iter().take(LISTED_MAX).collect(),
            pending: pending.into_iter().take(LISTED_MAX).collect(),
            providers: status.providers.iter().map(Provider::new).collect(),
            days: last_week(&status),
            ostler: status.ostler,
            started_at: status.started_at,
            demo,
        };
        Self { at: status.at, overview: Arc::new(overview), machines, log: model.recent_entries() }
    }

    /// Whether the dashboard shows a demo that has not made its first step yet.
    pub(crate) fn is_start_of_demo(&self) -> bool {
        self.overview.demo.as_ref().is_some_and(|demo| demo.step == 0)
    }

    /// The terms for nodes and pools that the workload called `name` uses: those of Ray, Kubernetes or Polars.
    pub(crate) fn vocabulary(&self, name: &str) -> Vocabulary {
        let workload = self.overview.workloads.iter().find(|workload| workload.name == name);
        Vocabulary::from_kind(workload.map_or("", |workload| &workload.kind))
    }

    /// Whether the dashboard has no workloads, as on a standby replica.
    pub(crate) fn is_empty(&self) -> bool {
        self.overview.workloads.is_empty()
    }

    /// The values for the charts, as JSON.
    pub(crate) fn chart_metrics(&self) -> String {
        let mut ages = Vec::new();
        for group in &self.overview.pending {
            // Placeholder pods for overprovisioning are meant to wait, so they do not count.
            if !group.placeholder
                && let Some(since) = group.since
            {
                ages.push((self.at.since(since), group.count));
            }
        }
        ages.sort_unstable();

        let metrics = ChartMetrics {
            counts: &self.overview.counts,
            wait_p50: percentile(&ages, 50),
            wait_p95: percentile(&ages, 95),
        };
        serde_json::to_string(&metrics).unwrap_or_default()
    }
}

/// A percentile of `ages`, which is a sorted list of ages with the number of requests of each. `None` if it is empty.
fn percentile(ages: &[(Millis, u64)], percent: u64) -> Option<Millis> {
    let total: u64 = ages.iter().map(|(_, count)| count).sum();
    let mut cumulative = 0;
    for &(age, count) in ages {
        cumulative += count;
        if cumulative * 100 >= total * percent {
            return Some(age);
        }
    }
    None
}

/// The cost and evictions of the last seven days.
fn last_week(status: &Status) -> Vec<DayView> {
    // Round costs down to hundredths. Otherwise, the overview would change all the time, and be sent again.
    let round_down = |cost: u64| cost - cost % 10_000;

    let mut days = day_views(status, 7);
    for day in &mut days {
        day.cost = round_down(day.cost);
        day.pools.truncate(LISTED_MAX);
        for pool in &mut day.pools {
            pool.cost = round_down(pool.cost);
        }
    }
    days.retain(|day| day.cost > 0 || day.evictions > 0);
    days
}

impl Counts {
    fn new(machines: &BTreeMap<String, Machine>, totals: &Totals, pending: &[PendingGroup]) -> Self {
        let count =
            |phases: &[Phase]| machines.values().filter(|machine| phases.contains(&machine.phase)).count();
        Self {
            ready: count(&[Phase::Ready, Phase::Cordoned]),
            starting: count(&[Phase::Queued, Phase::Booting]),
            stopping: count(&[Phase::Draining, Phase::Terminating]),
            unhealthy: count(&[Phase::NotReady, Phase::Failed]),
            pending: pending.iter().map(|group| group.count).sum(),
            price: totals.price.0,
        }
    }
}

impl Workload {
    fn new(status: &WorkloadStatus, now: Timestamp) -> Self {
        let vocabulary = Vocabulary::from_kind(&status.kind);
        let report = status.report.as_ref();
        let mut notes = match report {
            Some(report) => notes::workload_notes(report, vocabulary, now),
            None => vec![BilingualText::new(|language| not_planned_text(language).to_owned())],
        };
        notes.truncate(LISTED_MAX);
        Self {
            name: status.workload.to_string(),
            kind: status.kind.clone(),
            paused: report.is_some_and(|report| report.overrides.is_paused_in_any_way()),
            only_disruption_paused: report.is_some_and(|report| report.overrides.disruption_paused),
            node_term: vocabulary.node(),
            pool_term: vocabulary.pool(),
            notes,
        }
    }
}

impl Provider {
    fn new(status: &ProviderStatus) -> Self {
        Self {
            name: status.provider.to_string(),
            machines: status.machines,
            failure: status.failure.as_ref().map(ToString::to_string),
        }
    }
}

/// One row for each pool and offering in the workload's latest plan.
fn pool_rows(workload: &WorkloadStatus, counters: &Counters, now: Timestamp) -> Vec<Pool> {
    let Some(report) = &workload.report else { return Vec::new() };
    let vocabulary = Vocabulary::from_kind(&workload.kind);

    let mut rows = Vec::with_capacity(report.pools.len());
    for pool in &report.pools {
        let mut resources = pool.resources.clone();
        resources.0.remove("pods");
        let states = report.states_of(pool);
        let problem =
            BilingualText::new(|language| pool_problem(pool, vocabulary, now, language).unwrap_or_default());
        let launches = counters.launches.get(&(workload.workload.to_string(), pool.pool.to_string()));
        rows.push(Pool {
            workload: workload.workload.to_string(),
            name: pool.pool.to_string(),
            has_slash_in_name: pool.has_slash_in_name,
            min: pool.min,
            max: pool.max,
            machines: states
                .into_iter()
                .filter(|(state, _)| *state != StateName::Queued)
                .map(|(_, count)| count)
                .sum(),
            resources: if resources.0.is_empty() { String::new() } else { vocabulary.resources(&resources) },
            price: pool.price.0,
            problem: if problem.text.is_empty() { None } else { Some(problem) },
            cap: report.overrides.caps.get(pool.pool.as_str()).copied(),
            refused: launches.map_or(0, |launches| launches.refused),
        });
    }
    rows
}
