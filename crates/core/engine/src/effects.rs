//! Dispatches the effects, such as launches and drains, that a workload's committed records require. A *record* is
//! Ostler's stored state of one machine, and an *effect* is the call to a provider or a workload (the autoscaled
//! cluster) that the record's state requires.
//!
//! Each effect is identified by its record and that record's epoch (its number of state changes), and is dispatched
//! once its backoff has ended. The engine remembers dispatched effects only in memory. After a restart it dispatches
//! all of them again, which is harmless because effects are idempotent.

use crate::output::{Output, Source};
use crate::workload_session::WorkloadSession;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Effect, Instance, StateName, due_effect};
use ostler_model::{InstanceId, Millis, ProviderId, Timestamp};

/// The shortest interval between two early polls of a provider.
const EARLY_POLL_INTERVAL_MIN: Millis = Millis::secs(1);
/// A launch that was requested this long ago no longer causes early polls.
const EARLY_POLL_WINDOW: Millis = Millis::secs(60);

/// Remembers which effects have been dispatched, so that each is dispatched only once.
#[derive(Debug, Default)]
pub(crate) struct EffectTracker {
    /// For each record with a dispatched effect, the epoch of that effect.
    dispatched: BTreeMap<InstanceId, u32>,
}

/// The result of [`EffectTracker::take_due`].
struct DueEffects {
    /// The effects to dispatch now.
    ready: Vec<Effect>,
    /// When the next backoff ends. `None` if no effect is backing off.
    next_due_at: Option<Timestamp>,
}

impl EffectTracker {
    /// Returns the effects that the records require and that have not been dispatched, and marks them as dispatched.
    fn take_due<'i>(&mut self, records: impl Iterator<Item = &'i Instance>, now: Timestamp) -> DueEffects {
        let mut due = DueEffects { ready: Vec::new(), next_due_at: None };
        let mut dispatched = BTreeMap::new();
        for effect in records.filter_map(due_effect) {
            let was_dispatched = self.dispatched.get(&effect.instance) == Some(&effect.epoch);
            if !was_dispatched && effect.not_before > now {
                due.next_due_at =
                    Some(due.next_due_at.map_or(effect.not_before, |at| at.min(effect.not_before)));
                continue;
            }
            dispatched.insert(effect.instance.clone(), effect.epoch);
            if !was_dispatched {
                due.ready.push(effect);
            }
        }

        // Replacing the map forgets the effects that no record requires any longer.
        self.dispatched = dispatched;
        due
    }
}

impl WorkloadSession {
    /// Outputs the effects that are due, a wake-up for the next one, and early polls of providers. Effects that must
    /// wait because the cluster's identity is uncertain (`may_act_on`) are skipped. Shadow mode, a dry run, dispatches
    /// no effects, not even those that had begun before it was enabled.
    pub(crate) fn dispatch_effects(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        if self.setup.policy.is_shadow() {
            return;
        }

        // Move the tracker out for the call, because the filter borrows all of `self`.
        let mut tracker = core::mem::take(&mut self.effects);
        let due = tracker.take_due(self.records.values().filter(|record| self.may_act_on(record)), now);
        self.effects = tracker;

        for effect in due.ready {
            outputs.push(Output::Run { workload: self.setup.workload.clone(), effect });
        }
        if let Some(next_due_at) = due.next_due_at {
            outputs.push(Output::WakeAt(next_due_at));
        }
        self.poll_providers_early(now, outputs);
    }

    /// Polls providers ahead of their interval while launches are queued. Queued launches wait until the machines of
    /// earlier launches are listed, so this speeds up a large scale-up.
    ///
    /// Early polls stop when no launch is queued, or none that was requested within [`EARLY_POLL_WINDOW`] is still
    /// waiting for its machine.
    fn poll_providers_early(&mut self, now: Timestamp, outputs: &mut Vec<Output>) {
        if self.next_early_poll_at.is_some_and(|at| now < at) {
            return;
        }
        // If no early poll was scheduled, this call only schedules the first one.
        let is_poll_due = self.next_early_poll_at.take().is_some();

        let recent_launches = self.records.values().filter(|record| {
            record.state().name() == StateName::Requested && now.since(record.since()) < EARLY_POLL_WINDOW
        });
        let Some(latest_launch_at) = recent_launches.clone().map(Instance::since).max() else { return };
        if !self.records.values().any(|record| record.state().name() == StateName::Queued) {
            return;
        }

        if is_poll_due {
            let mut providers: BTreeSet<&ProviderId> = BTreeSet::new();
            for offering in &self.setup.offerings {
                if recent_launches.clone().any(|record| *record.offering() == offering.id) {
                    providers.insert(&offering.pool.provider);
                }
            }
            for provider in providers {
                outputs.push(Output::Observe(Source::Provider(provider.clone())));
            }
        }

        // Poll less often the longer the launches take: 10 seconds after the latest launch, wait another 5.
        let interval = Millis(now.since(latest_launch_at).0 / 2).max(EARLY_POLL_INTERVAL_MIN);
        let next_poll_at = now + interval;
        self.next_early_poll_at = Some(next_poll_at);
        outputs.push(Output::WakeAt(next_poll_at));
    }
}
