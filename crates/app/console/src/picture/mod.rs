//! What the page draws: each machine with what runs on it, and what waits. Every list is bounded.

mod machines;
mod notes;
mod waiting;

use crate::costs::{DayView, day_views};
use crate::language::{Coded, Text};
use crate::read_model::{Counters, JournalLine, ReadModel};
use crate::stage::Scene;
use crate::view::pool_trouble;
use machines::Machines;
pub(crate) use machines::{Machine, Phase};
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Timestamp};
use ostler_planner::{PoolReport, Vocabulary};
use ostler_wire::{ProviderStatus, Status, WorkloadStatus};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use waiting::Waiting;

/// Notices, pools and groups of demand that are drawn. More would not be read.
const LISTED_MAX: usize = 200;

/// A cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Picture {
    pub(crate) at: Timestamp,
    pub(crate) head: Arc<Head>,
    /// By workload and id.
    pub(crate) machines: BTreeMap<String, Machine>,
    /// Newest first.
    pub(crate) log: Vec<JournalLine>,
}

/// Everything but the machines and the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Head {
    ostler: String,
    started_at: Timestamp,
    /// Whether there is an admin token.
    takes_actions: bool,
    counts: Counts,
    problems: Vec<Problem>,
    workloads: Vec<Workload>,
    pools: Vec<Pool>,
    waiting: Vec<Waiting>,
    providers: Vec<Provider>,
    /// The last week.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    days: Vec<DayView>,
    /// For a world to play with.
    scene: Option<Scene>,
}

/// What the whole comes to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
struct Counts {
    ready: usize,
    coming: usize,
    leaving: usize,
    /// Not ready, or failed.
    troubled: usize,
    waiting: u64,
    /// What all machines cost in an hour, in millionths.
    price: u64,
}

/// What charts show of one moment.
#[derive(Debug, Serialize)]
struct Numbers<'p> {
    #[serde(flatten)]
    counts: &'p Counts,
    /// How long pending pods have waited: the median, and what 95 % of them do not exceed.
    wait_p50: Option<Millis>,
    wait_p95: Option<Millis>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Problem {
    workload: String,
    #[serde(flatten)]
    why: Coded,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Workload {
    name: String,
    kind: String,
    paused: bool,
    /// What its users call a machine and a pool.
    node_term: &'static str,
    pool_term: &'static str,
    /// What it was asked for, what its last launch costs, and what would be done if anything might be.
    notes: Vec<Text>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Pool {
    workload: String,
    name: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_slash_in_name: bool,
    min: u32,
    max: u32,
    /// Machines that exist or are wanted.
    machines: u32,
    /// What each has.
    each: String,
    /// What each costs in an hour, in millionths.
    price: u64,
    trouble: Option<Text>,
    /// The maximum that an operator set.
    cap: Option<u32>,
    /// Launches that its provider refused since Ostler started.
    refused: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Provider {
    name: String,
    machines: usize,
    failure: Option<String>,
}

impl Picture {
    pub(crate) fn is_start_of_demo(&self) -> bool {
        self.head.scene.as_ref().is_some_and(|scene| scene.step == 0)
    }

    /// The terms of the workload with this name.
    pub(crate) fn vocabulary(&self, workload: &str) -> Vocabulary {
        Vocabulary::of_kind(
            self.head.workloads.iter().find(|one| one.name == workload).map_or("", |one| &one.kind),
        )
    }

    /// Nothing is scaled here: another Ostler leads.
    pub(crate) fn is_empty(&self) -> bool {
        self.head.workloads.is_empty()
    }

    /// What charts show of it, as JSON.
    pub(crate) fn numbers(&self) -> String {
        // Placeholders are meant to wait in place of real pods.
        let real = self.head.waiting.iter().filter(|group| !group.placeholder);
        let ages = real.filter_map(|group| Some((self.at.since(group.since?), group.count)));
        let mut ages: Vec<(Millis, u64)> = ages.collect();
        ages.sort_unstable();
        let all: u64 = ages.iter().map(|(_, count)| count).sum();
        let percentile = |percent: u64| {
            let mut before = 0;
            let is_there = |(_, count): &&(Millis, u64)| {
                before += count;
                before * 100 >= all * percent
            };
            ages.iter().find(is_there).map(|(age, _)| *age)
        };
        let numbers =
            Numbers { counts: &self.head.counts, wait_p50: percentile(50), wait_p95: percentile(95) };
        serde_json::to_string(&numbers).unwrap_or_default()
    }
}

/// Draws the present moment.
pub(crate) fn picture(model: &dyn ReadModel, before: Option<&Picture>, takes_actions: bool) -> Picture {
    // The scene first, so that nothing in the picture is older than its version.
    let scene = model.stage().map(|stage| stage.scene());
    let (status, counters) = (model.status(), model.counters());
    let machines = Machines::new(&status, &counters).drawn();
    let mut waiting: Vec<Waiting> = status.workloads.iter().flat_map(waiting::groups).collect();
    waiting::date(&mut waiting, before.map_or(&[], |before| &before.head.waiting), status.at);
    let mut pools: Vec<Pool> =
        status.workloads.iter().flat_map(|workload| pools(workload, &counters, status.at)).collect();
    if pools.len() > LISTED_MAX {
        // A pool with `requirements` has hundreds of offerings, and those in use must be among the ones that are drawn.
        pools.sort_by_key(|pool| pool.machines == 0 && pool.trouble.is_none());
    }
    let counts = counts(&machines, &pools, &waiting);
    let head = Head {
        takes_actions,
        counts,
        problems: notes::problems(&status).take(LISTED_MAX).collect(),
        workloads: status.workloads.iter().map(|one| workload(one, status.at)).collect(),
        pools: pools.into_iter().take(LISTED_MAX).collect(),
        waiting: waiting.into_iter().take(LISTED_MAX).collect(),
        providers: status.providers.iter().map(provider).collect(),
        days: week(&status),
        ostler: status.ostler,
        started_at: status.started_at,
        scene,
    };
    Picture { at: status.at, head: Arc::new(head), machines, log: model.recent() }
}

/// Costs are cut to hundredths, or the head would change and be sent again all the time.
fn week(status: &Status) -> Vec<DayView> {
    let mut days = day_views(status, 7);
    for day in &mut days {
        day.pools.truncate(LISTED_MAX);
        for cost in day.pools.iter_mut().map(|pool| &mut pool.cost).chain([&mut day.cost]) {
            *cost -= *cost % 10_000;
        }
    }
    days.retain(|day| day.cost > 0 || day.evictions > 0);
    days
}

fn counts(machines: &BTreeMap<String, Machine>, pools: &[Pool], waiting: &[Waiting]) -> Counts {
    let of = |phases: &[Phase]| machines.values().filter(|machine| phases.contains(&machine.phase)).count();
    Counts {
        ready: of(&[Phase::Ready, Phase::Cordoned]),
        coming: of(&[Phase::Queued, Phase::Booting]),
        leaving: of(&[Phase::Draining, Phase::Ending]),
        troubled: of(&[Phase::NotReady, Phase::Failed]),
        waiting: waiting.iter().map(|group| group.count).sum(),
        price: pools.iter().map(|pool| pool.price * u64::from(pool.machines)).sum(),
    }
}

fn workload(status: &WorkloadStatus, now: Timestamp) -> Workload {
    let words = Vocabulary::of_kind(&status.kind);
    let report = status.report.as_ref();
    Workload {
        name: status.workload.to_string(),
        kind: status.kind.clone(),
        paused: report.is_some_and(|report| report.overrides.has_a_pause()),
        node_term: words.node(),
        pool_term: words.pool(),
        notes: report.into_iter().flat_map(|report| notes::of(report, words, now)).take(LISTED_MAX).collect(),
    }
}

fn pools(workload: &WorkloadStatus, counters: &Counters, now: Timestamp) -> Vec<Pool> {
    let words = Vocabulary::of_kind(&workload.kind);
    let each = |pool: &PoolReport| {
        let mut resources = pool.resources.clone();
        resources.0.remove("pods");
        if resources.0.is_empty() { String::new() } else { words.resources(&resources) }
    };
    let launches =
        |pool: &PoolReport| counters.launches.get(&(workload.workload.to_string(), pool.pool.to_string()));
    let states = |pool: &PoolReport| {
        workload.report.as_ref().map(|report| report.states_of(pool)).into_iter().flatten()
    };
    let pool = |pool: &PoolReport| Pool {
        workload: workload.workload.to_string(),
        name: pool.pool.to_string(),
        has_slash_in_name: pool.has_slash_in_name,
        min: pool.min,
        max: pool.max,
        machines: states(pool).filter(|(state, _)| *state != StateName::Queued).map(|(_, n)| n).sum(),
        each: each(pool),
        price: pool.price.0,
        trouble: Some(Text::new(|language| pool_trouble(pool, words, now, language).unwrap_or_default()))
            .filter(|trouble| !trouble.text.is_empty()),
        cap: workload
            .report
            .as_ref()
            .and_then(|report| report.overrides.caps.get(pool.pool.as_str()))
            .copied(),
        refused: launches(pool).map_or(0, |launches| launches.refused),
    };
    workload.report.iter().flat_map(|report| &report.pools).map(pool).collect()
}

fn provider(provider: &ProviderStatus) -> Provider {
    Provider {
        name: provider.provider.to_string(),
        machines: provider.machines,
        failure: provider.failure.as_ref().map(ToString::to_string),
    }
}
