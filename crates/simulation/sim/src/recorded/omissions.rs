//! The notes under a savings report: what the figures of a replay leave out or assume.
//!
//! The report compares two *sides*: a recording of a real cluster, and its replay in the simulator under Ostler.

use super::case::ReplayCase;
use super::nodes::NodeHold;
use super::pods::Remover;
use super::timing::{hours, time_between};
use ostler_savings::{Usage, prepaid_note};
use std::collections::BTreeMap;

impl ReplayCase<'_> {
    /// A sentence for each omission or assumption that applies to this case.
    pub fn omissions(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.history.is_sparse {
            lines.push(
                "The recording has only plan snapshots, so whatever happened between them is missing"
                    .to_owned(),
            );
        }

        self.add_node_notes(&mut lines);
        self.add_pod_notes(&mut lines);
        self.add_task_notes(&mut lines);

        let timing = self.history.timing;
        if timing.is_assumed {
            lines.push(format!(
                "No node was launched for waiting work, so a new one is assumed to take {}",
                timing.startup_time()
            ));
        }
        lines
    }

    fn add_node_notes(&self, lines: &mut Vec<String>) {
        for (why, count) in &self.fleet.left_out {
            lines.push(format!("Nodes {why}, left out of the comparison: {count}"));
        }
        for pool in &self.fleet.unpriced {
            lines.push(format!("Machines of pool {pool} without a price are left out"));
        }
        lines.extend(count_note(
            "Nodes that are on neither bill while they are stopped",
            self.history.stopped_nodes,
        ));

        lines.extend(prepaid_note(self.commitments().values().sum()));

        // Add up the node-hours in which no autoscaler could have removed a node, by reason.
        let mut held: BTreeMap<NodeHold, f64> = BTreeMap::new();
        for member in self.compared_nodes() {
            if let Some(hold) = member.node.hold {
                *held.entry(hold).or_default() += hours(self.billed_span(member).length());
            }
        }
        for (hold, hours) in held {
            let state = match hold {
                NodeHold::Cordoned => "cordoned, as in an upgrade",
                NodeHold::NotReady => "not ready",
                NodeHold::Protected => "protected by an annotation",
            };
            lines.push(format!("Both sides pay for nodes while they are {state}: {hours:.2} node-hours"));
        }
    }

    fn add_pod_notes(&self, lines: &mut Vec<String>) {
        let left_out = self.history.pods.entries.len() - self.compared_pods().count();
        let displaced = self.compared_pods().filter(|pod| pod.evicted_by() == Some(Remover::Other)).count();
        let waiting =
            self.compared_pods().filter(|pod| self.keeps_waits() && self.has_lost_time_waiting(pod)).count();

        lines.extend(count_note("Pods that ran on nodes that are left out, left out with them", left_out));
        lines.extend(count_note(
            "Evictions from cordoned or lost nodes, which count on neither side",
            displaced,
        ));
        lines.extend(count_note(
            "Pods that waited for longer than a launch takes, and wait on both sides",
            waiting,
        ));

        let percent = self.percent_without_requests();
        if percent >= 1.0 {
            lines.push(format!("Pods without requests, which are packed as if they used nothing: {percent:.0}% of the run time"));
        }
        for scheduler in &self.added_schedulers {
            lines.push(format!("This assumes that you add `{scheduler}` to the setting `schedulers`"));
        }
    }

    fn add_task_notes(&self, lines: &mut Vec<String>) {
        let tasks = &self.history.tasks;
        let guessed = tasks.guessed_percent();
        if guessed > 0 {
            lines.push(format!("The size of tasks that never waited is a guess: {guessed}% of the run time"));
        }
        if tasks.has_mixed_gangs {
            lines.push("A placement group with different bundles is simulated as several groups".to_owned());
        }
    }

    /// The share of all pods' run time that belongs to pods without requests, in percent.
    fn percent_without_requests(&self) -> f64 {
        let mut total = 0;
        let mut without_requests = 0;
        for run in self.compared_pods().flat_map(|pod| self.compared_runs(pod)) {
            let time = time_between(run.span.start, run.span.end).0;
            total += time;
            if run.requests == Usage::default() {
                without_requests += time;
            }
        }
        100.0 * without_requests as f64 / total.max(1) as f64
    }
}

/// A note with a count. `None` if the count is zero.
fn count_note(what: &str, count: usize) -> Option<String> {
    (count > 0).then(|| format!("{what}: {count}"))
}
