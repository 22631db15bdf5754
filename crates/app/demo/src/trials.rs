//! What room to spare costs, and what it saves: the same bursts of work under several settings.

use ostler_console::Trial;
use ostler_model::{Millis, Timestamp};
use ostler_sim::World;
use ostler_sim::kube::VirtualKube;
use std::collections::BTreeMap;

/// The app whose pods count.
pub(crate) const APP: &str = "web";

/// The present trial, and what others came to.
#[derive(Debug, Default)]
pub(crate) struct Trials {
    results: BTreeMap<u32, Trial>,
    since: Timestamp,
    cost_before: u128,
    waits_before: usize,
}

impl Trials {
    /// A new trial begins.
    pub(crate) fn begin(&mut self, world: &World, kube: &VirtualKube) {
        self.since = world.now;
        self.cost_before = world.tally.cost_ms;
        self.waits_before = kube.waits.len();
    }

    /// Takes note of how the present one stands.
    pub(crate) fn measure(&mut self, value: u32, world: &World, kube: &VirtualKube) {
        let waits = kube.waits[self.waits_before..].iter().filter(|(app, _)| **app == *APP);
        let waits: Vec<u64> = waits.map(|(_, waited)| waited.0).collect();
        if waits.is_empty() {
            return;
        }
        let wait = Millis(waits.iter().sum::<u64>() / waits.len() as u64);
        let span = u128::from(world.now.since(self.since).0.max(1));
        let price = u64::try_from((world.tally.cost_ms - self.cost_before) / span).unwrap_or(u64::MAX);
        self.results.insert(value, Trial { value, wait, price });
    }

    pub(crate) fn results(&self) -> Vec<Trial> {
        self.results.values().cloned().collect()
    }
}
