//! Measures the trade-off of overprovisioning in `ostler demo`: for each number of low-priority placeholder pods that
//! the user sets with a slider, how long the app's pods wait for a node, and what the cluster costs.

use ostler_console::SliderResult;
use ostler_model::{Millis, Timestamp};
use ostler_sim::Environment;
use ostler_sim::kube::SimKube;
use std::collections::BTreeMap;

/// The name of the app that the demo scales, and whose waiting times are measured.
pub(crate) const APP: &str = "web";

/// The results of all trials. A trial is the period in which the slider keeps one value.
#[derive(Debug, Default)]
pub(crate) struct Trials {
    /// The latest result for each value of the slider.
    results: BTreeMap<u32, SliderResult>,
    /// When the current trial began.
    started_at: Timestamp,
    /// The simulator's accumulated cost when the current trial began, in millionths per hour times milliseconds.
    cost_before: u128,
    /// The number of waiting times that the simulator had recorded when the current trial began.
    waits_before: usize,
}

impl Trials {
    /// Begins a new trial, from whose results all earlier cost and waiting is excluded.
    pub(crate) fn begin(&mut self, env: &Environment, kube: &SimKube) {
        self.started_at = env.now;
        self.cost_before = env.totals.cost_ms;
        self.waits_before = kube.waits.len();
    }

    /// Updates the result of the current trial, whose slider value is `value`, with the mean wait and the mean hourly
    /// price so far. Does nothing until a wait of the app has been recorded.
    pub(crate) fn measure(&mut self, value: u32, env: &Environment, kube: &SimKube) {
        let waits = kube.waits[self.waits_before..].iter().filter(|(app, _)| **app == *APP);
        let waits: Vec<u64> = waits.map(|(_, waited)| waited.0).collect();
        if waits.is_empty() {
            return;
        }
        let wait = Millis(waits.iter().sum::<u64>() / waits.len() as u64);
        let elapsed_ms = u128::from(env.now.since(self.started_at).0.max(1));
        let price = u64::try_from((env.totals.cost_ms - self.cost_before) / elapsed_ms).unwrap_or(u64::MAX);
        self.results.insert(value, SliderResult { value, wait, price });
    }

    /// The results, ordered by the slider's value.
    pub(crate) fn results(&self) -> Vec<SliderResult> {
        self.results.values().cloned().collect()
    }
}
