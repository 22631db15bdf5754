//! What operators ask about afterwards: each disruption, and the cost of each day. No decision depends on it.

mod costs;
mod disruptions;
mod saver;

pub(crate) use disruptions::Scene;
pub(crate) use saver::Saver;

use crate::clock::now;
use ostler_console::{JournalLine, Moment, hourly_price};
use ostler_model::{Millis, Price, Timestamp, WorkloadId};
use ostler_planner::{PoolReport, Report};
use ostler_store::JournalEntry;
use ostler_wire::Day;
use ostler_wire::archive::Archive;
use ostler_workload::Eviction;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// A new leader counts on from the stored prices, so unchanged ones need to be stored only rarely.
const SAVE_COSTS_WITHIN: Millis = Millis::secs(15 * 60);
const SAVE_PRICES_WITHIN: Millis = Millis::secs(10);
/// Entries that wait for a commit of their workload.
const UNJOURNALLED_MAX: usize = 10_000;

/// The archive of the leader, in memory.
#[derive(Debug)]
pub(crate) struct Archivist(Mutex<State>);

#[derive(Debug)]
struct State {
    archive: Archive,
    /// When the changes must be stored, if there are any.
    save_at: Option<Timestamp>,
    /// Why the stored archive cannot be read or written.
    failure: Option<String>,
    unjournalled: BTreeMap<WorkloadId, Vec<JournalEntry>>,
    /// What each pool has cost since this process began to lead.
    costs: BTreeMap<(String, String), u64>,
}

impl Default for Archivist {
    fn default() -> Self {
        let (unjournalled, costs) = Default::default();
        Self(Mutex::new(State {
            archive: Archive::new(now()),
            save_at: None,
            failure: None,
            unjournalled,
            costs,
        }))
    }
}

impl Archivist {
    /// Counts the cost until now, and goes on with the prices of this report.
    pub(crate) fn follow_prices(&self, workload: &WorkloadId, report: &Report) {
        let mut pools: BTreeMap<String, Price> = BTreeMap::new();
        for row in report.pools.iter().filter(|row| !hourly_price(row).is_zero()) {
            let sum = pools.entry(row.pool_name().to_owned()).or_default();
            sum.0 = sum.0.saturating_add(hourly_price(row).0);
        }

        let mut state = self.0.lock();
        state.count_costs(workload);
        let rates = state.archive.head.rates.entry(workload.clone()).or_default();
        rates.counted_until = now();
        if rates.pools != pools {
            rates.pools = pools;
            state.save_within(SAVE_PRICES_WITHIN);
        }
    }

    /// Counts the cost until now. A cluster in which nothing changes has few plans.
    pub(crate) fn count_costs(&self, workload: &WorkloadId) {
        self.0.lock().count_costs(workload);
    }

    /// Returns a line for each drain that has begun.
    pub(crate) fn follow_drains(&self, scene: &Scene<'_>) -> Vec<JournalLine> {
        let mut state = self.0.lock();
        let Some(begun) = disruptions::follow(&mut state.archive.head.recent, scene) else {
            return Vec::new();
        };
        state.save_within(Millis(0));
        begun.iter().map(|(at, moment)| state.tell(scene.workload, moment, *at)).collect()
    }

    /// Returns the line for it. `report` is that of the newest plan.
    pub(crate) fn evicted(
        &self,
        workload: &WorkloadId,
        eviction: Eviction,
        report: Option<&Report>,
    ) -> JournalLine {
        let mut state = self.0.lock();
        let head = &mut state.archive.head;
        let mut records = report.into_iter().flat_map(|report| &report.instances);
        let offering = disruptions::evicted(&mut head.recent, workload, &eviction)
            .or_else(|| Some(records.find(|one| one.node.as_ref() == Some(&eviction.node))?.pool.clone()));
        if let Some(offering) = offering {
            let row = report.into_iter().flat_map(|report| &report.pools).find(|row| row.pool == offering);
            let pool = row.map_or(offering.presumed_pool(), PoolReport::pool_name);
            costs::count_eviction(&mut head.days, workload, pool, eviction.at);
        }
        state.save_within(Millis(0));

        let Eviction { at, node, cause, pod, owner } = eviction;
        state.tell(workload, &Moment::Eviction { node, cause, pod, owner }, at)
    }

    /// The entries for the next commit of a workload. They stay until it is [confirmed](Self::journalled).
    pub(crate) fn unjournalled(&self, workload: &WorkloadId) -> Vec<JournalEntry> {
        self.0.lock().unjournalled.get(workload).cloned().unwrap_or_default()
    }

    pub(crate) fn journalled(&self, workload: &WorkloadId, count: usize) {
        if let Some(entries) = self.0.lock().unjournalled.get_mut(workload) {
            entries.drain(..count);
        }
    }

    pub(crate) fn archive(&self) -> Archive {
        self.0.lock().archive.clone()
    }

    pub(crate) fn days(&self) -> Vec<Day> {
        self.0.lock().archive.head.days.clone()
    }

    pub(crate) fn costs(&self) -> BTreeMap<(String, String), u64> {
        self.0.lock().costs.clone()
    }

    pub(crate) fn notice(&self) -> Option<String> {
        let failure = self.0.lock().failure.clone()?;
        Some(format!(
            "Disruptions and daily costs are not stored, and will be lost with this process: {failure}"
        ))
    }
}

impl State {
    fn count_costs(&mut self, workload: &WorkloadId) {
        let head = &mut self.archive.head;
        let Some(rates) = head.rates.get_mut(workload) else { return };
        for (pool, cost) in costs::count(&mut head.days, workload, rates, now()) {
            let sum = self.costs.entry((workload.to_string(), pool)).or_default();
            *sum = sum.saturating_add(cost);
            self.save_within(SAVE_COSTS_WITHIN);
        }
    }

    fn save_within(&mut self, span: Millis) {
        let at = now() + span;
        self.save_at = Some(self.save_at.map_or(at, |earlier| earlier.min(at)));
    }

    fn tell(&mut self, workload: &WorkloadId, moment: &Moment, at: Timestamp) -> JournalLine {
        let entries = self.unjournalled.entry(workload.clone()).or_default();
        if entries.len() < UNJOURNALLED_MAX {
            entries.push(moment.entry(at));
        }

        let line = moment.line(workload, at);
        tracing::info!(%workload, "{} [{}]", line.message, line.code);
        line
    }

    /// Goes on with the stored archive, and adds what has happened while it could not be read.
    fn continue_from(&mut self, stored: Archive) {
        let own = std::mem::replace(&mut self.archive, stored).head;
        let head = &mut self.archive.head;
        head.recent.extend(own.recent);
        head.rates.extend(own.rates);
        for day in own.days {
            costs::add(&mut head.days, day);
        }
    }
}
