//! The archive: a history of node disruptions, and of each pool's daily cost and evictions, for operators to query
//! later. No scaling decision depends on it.
//!
//! The main loop updates the archive in memory through the [`ArchiveRecorder`], and the [`ArchiveSaver`] stores it in
//! the background. Drains and evictions also become journal entries, which are written with the workload's next commit.
//!
//! A *disruption* is the drain or the loss of one or more Kubernetes nodes. The *journal* is the log of decisions in
//! Ostler's store. The archive's `head` is the part that still changes: the daily costs, the current prices and the
//! recent disruptions.

mod costs;
mod disruptions;
mod known_nodes;
mod saver;
#[cfg(test)]
mod tests;

pub(crate) use disruptions::{ClusterView, termination_notices};
pub(crate) use saver::ArchiveSaver;

use crate::clock::now;
use known_nodes::KnownNodes;
use ostler_console::{DisruptionEvent, JournalLine, hourly_price};
use ostler_model::{Millis, NodeId, OfferingId, Price, Timestamp, WorkloadId};
use ostler_planner::{PoolReport, Report};
use ostler_store::JournalEntry;
use ostler_wire::DailyPoolCost;
use ostler_wire::archive::Archive;
use ostler_workload::Eviction;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// How soon accrued costs are saved. This can be long, because a new leader recomputes the rest from the stored prices.
const SAVE_COSTS_WITHIN: Millis = Millis::secs(15 * 60);
/// How soon a change of a pool's hourly price is saved.
const SAVE_PRICES_WITHIN: Millis = Millis::secs(10);
/// The most journal entries that wait for the next commit of one workload. Further ones are dropped.
const PENDING_ENTRIES_MAX: usize = 10_000;

/// Holds the leader's archive in memory, and records costs, drains and evictions in it.
#[derive(Debug)]
pub(crate) struct ArchiveRecorder(Mutex<State>);

/// The state that the [`ArchiveRecorder`] shares with the [`ArchiveSaver`].
#[derive(Debug)]
struct State {
    archive: Archive,
    /// When the archive must be saved next. `None` if it has no unsaved changes.
    save_at: Option<Timestamp>,
    /// Why the stored archive cannot be read or written. `None` while that works.
    storage_error: Option<String>,
    /// The journal entries that wait for the next commit of each workload.
    pending_entries: BTreeMap<WorkloadId, Vec<JournalEntry>>,
    /// The recent pods of each workload's nodes. They are not stored.
    known_nodes: BTreeMap<WorkloadId, KnownNodes>,
    /// The cost since this process became the leader, by workload and pool, for the metrics.
    costs: BTreeMap<(String, String), u64>,
}

impl Default for ArchiveRecorder {
    fn default() -> Self {
        Self(Mutex::new(State {
            archive: Archive::new(now()),
            save_at: None,
            storage_error: None,
            pending_entries: BTreeMap::new(),
            known_nodes: BTreeMap::new(),
            costs: BTreeMap::new(),
        }))
    }
}

impl ArchiveRecorder {
    /// Charges the time until now at the previous hourly prices, and switches to the prices in a plan's report.
    pub(crate) fn update_prices(&self, workload: &WorkloadId, report: &Report) {
        // The report has a row for each offering (a kind of machine), and the archive has one price for each pool.
        let mut pools: BTreeMap<String, Price> = BTreeMap::new();
        for row in report.pools.iter().filter(|row| !hourly_price(row).is_zero()) {
            let total = pools.entry(row.pool_name().to_owned()).or_default();
            total.0 = total.0.saturating_add(hourly_price(row).0);
        }

        let mut state = self.0.lock();
        state.accrue_costs(workload);
        let rates = state.archive.head.rates.entry(workload.clone()).or_default();
        rates.counted_until = now();
        if rates.pools != pools {
            rates.pools = pools;
            state.save_within(SAVE_PRICES_WITHIN);
        }
    }

    /// Charges the time until now. This is also called periodically, because a quiet cluster has few plans.
    pub(crate) fn accrue_costs(&self, workload: &WorkloadId) {
        self.0.lock().accrue_costs(workload);
    }

    /// Updates the disruptions after a plan. Returns a journal line for each drain that has begun, and for each pod
    /// that has left a node whose removal was not Ostler's choice.
    pub(crate) fn update_disruptions(&self, view: &ClusterView<'_>) -> Vec<JournalLine> {
        let mut state = self.0.lock();
        let State { archive, known_nodes, .. } = &mut *state;
        let known = known_nodes.entry(view.workload.clone()).or_default();
        let update = disruptions::update(&mut archive.head.recent, known, view);
        if update.has_changed {
            state.save_within(Millis(0));
        }

        let mut lines = Vec::new();
        for (at, event) in &update.events {
            lines.push(state.report_event(view.workload, event, *at));
        }
        lines
    }

    /// Records the eviction of a pod, and returns its journal line. `report` is that of the workload's latest plan.
    pub(crate) fn record_eviction(
        &self,
        workload: &WorkloadId,
        eviction: Eviction,
        report: Option<&Report>,
    ) -> JournalLine {
        let mut state = self.0.lock();
        let head = &mut state.archive.head;

        // Count the eviction for the node's pool. If no disruption has the node, the report may still know its
        // offering. An offering without a row in the report is named `POOL/…`, from which its pool is guessed.
        let offering = disruptions::record_eviction(&mut head.recent, workload, &eviction)
            .or_else(|| offering_of_node(report?, &eviction.node));
        if let Some(offering) = offering {
            let row = report.and_then(|report| report.pools.iter().find(|row| row.pool == offering));
            let pool = row.map_or(offering.presumed_pool(), PoolReport::pool_name);
            costs::count_eviction(&mut head.days, workload, pool, eviction.at);
        }
        state.save_within(Millis(0));

        let Eviction { at, node, cause, pod, owner } = eviction;
        state.report_event(workload, &DisruptionEvent::Eviction { node, cause, pod, owner }, at)
    }

    /// The journal entries for the next commit of a workload. They stay pending until they are
    /// [confirmed](Self::confirm_journal_entries), so a failed commit loses none.
    pub(crate) fn pending_journal_entries(&self, workload: &WorkloadId) -> Vec<JournalEntry> {
        self.0.lock().pending_entries.get(workload).cloned().unwrap_or_default()
    }

    /// Removes the first `count` pending journal entries of a workload, after a commit has written them.
    pub(crate) fn confirm_journal_entries(&self, workload: &WorkloadId, count: usize) {
        if let Some(entries) = self.0.lock().pending_entries.get_mut(workload) {
            entries.drain(..count);
        }
    }

    /// A copy of the whole archive.
    pub(crate) fn snapshot(&self) -> Archive {
        self.0.lock().archive.clone()
    }

    /// The cost and the evictions of each pool on each day.
    pub(crate) fn days(&self) -> Vec<DailyPoolCost> {
        self.0.lock().archive.head.days.clone()
    }

    /// The cost since this process became the leader, by workload and pool.
    pub(crate) fn costs(&self) -> BTreeMap<(String, String), u64> {
        self.0.lock().costs.clone()
    }

    /// The notice for `ostler status` if the archive cannot be stored.
    pub(crate) fn notice(&self) -> Option<String> {
        let failure = self.0.lock().storage_error.clone()?;
        Some(format!(
            "Disruptions and daily costs are not stored, and will be lost with this process: {failure}"
        ))
    }
}

/// The offering of a node, if the report has an instance record for that node.
fn offering_of_node(report: &Report, node: &NodeId) -> Option<OfferingId> {
    let record = report.instances.iter().find(|record| record.node.as_ref() == Some(node))?;
    Some(record.offering.clone())
}

impl State {
    /// Charges a workload's pools for the time since they were last charged.
    fn accrue_costs(&mut self, workload: &WorkloadId) {
        let head = &mut self.archive.head;
        let Some(rates) = head.rates.get_mut(workload) else { return };
        for (pool, cost) in costs::accrue(&mut head.days, workload, rates, now()) {
            let total = self.costs.entry((workload.to_string(), pool)).or_default();
            *total = total.saturating_add(cost);
            self.save_within(SAVE_COSTS_WITHIN);
        }
    }

    /// Schedules a save after `delay`, unless one is due sooner.
    fn save_within(&mut self, delay: Millis) {
        let at = now() + delay;
        self.save_at = Some(self.save_at.map_or(at, |scheduled| scheduled.min(at)));
    }

    /// Logs a drain or an eviction, and queues its journal entry. Returns its line for the web console.
    fn report_event(&mut self, workload: &WorkloadId, event: &DisruptionEvent, at: Timestamp) -> JournalLine {
        let entries = self.pending_entries.entry(workload.clone()).or_default();
        if entries.len() < PENDING_ENTRIES_MAX {
            entries.push(event.entry(at));
        }

        let line = event.line(workload, at);
        tracing::info!(%workload, "{} [{}]", line.message, line.code);
        line
    }

    /// Switches to the stored archive, and adds to it what was recorded in memory before it could be read.
    fn merge_stored(&mut self, stored: Archive) {
        let unsaved = std::mem::replace(&mut self.archive, stored).head;
        let head = &mut self.archive.head;
        head.recent.extend(unsaved.recent);
        head.rates.extend(unsaved.rates);
        for day in unsaved.days {
            costs::add_row(&mut head.days, day);
        }
    }
}
