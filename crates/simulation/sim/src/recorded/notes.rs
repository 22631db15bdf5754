//! What the figures of a trial leave out or assume, a sentence each.

use super::boots::{between, hours};
use super::nodes::Hold;
use super::pods::Remover;
use super::trial::Trial;
use ostler_savings::{Usage, prepaid_note};
use std::collections::BTreeMap;

impl Trial<'_> {
    pub fn omissions(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.history.is_sparse {
            lines.push(
                "The recording has only plan snapshots, so whatever happened between them is missing"
                    .to_owned(),
            );
        }

        self.about_nodes(&mut lines);
        self.about_pods(&mut lines);
        self.about_tasks(&mut lines);

        let timing = self.history.timing;
        if timing.is_assumed {
            lines.push(format!(
                "No node was launched for waiting work, so a new one is assumed to take {}",
                timing.start()
            ));
        }
        lines
    }

    fn about_nodes(&self, lines: &mut Vec<String>) {
        for (why, count) in &self.fleet.left_out {
            lines.push(format!("Nodes {why}, left out of the comparison: {count}"));
        }
        for pool in &self.fleet.unpriced {
            lines.push(format!("Machines of pool {pool} without a price are left out"));
        }
        lines.extend(counted(
            "Nodes that are on neither bill while they are stopped",
            self.history.stopped_nodes,
        ));

        lines.extend(prepaid_note(self.commitments().values().sum()));

        let mut held: BTreeMap<Hold, f64> = BTreeMap::new();
        for (_, node, offering) in self.members() {
            if let Some(hold) = node.hold {
                *held.entry(hold).or_default() += hours(self.lease(node, offering).length());
            }
        }
        for (hold, hours) in held {
            let state = match hold {
                Hold::Cordoned => "cordoned, as in an upgrade",
                Hold::NotReady => "not ready",
                Hold::Protected => "protected by an annotation",
            };
            lines.push(format!("Both sides pay for nodes while they are {state}: {hours:.2} node-hours"));
        }
    }

    fn about_pods(&self, lines: &mut Vec<String>) {
        let left_out = self.history.pods.lives.len() - self.pods().count();
        let displaced = self.pods().filter(|pod| pod.evicted_by() == Some(Remover::Other)).count();
        let waiting = self.pods().filter(|pod| self.keeps_waits() && self.has_waited_in_vain(pod)).count();

        lines.extend(counted("Pods that ran on nodes that are left out, left out with them", left_out));
        lines
            .extend(counted("Evictions from cordoned or lost nodes, which count on neither side", displaced));
        lines.extend(counted(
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

    fn about_tasks(&self, lines: &mut Vec<String>) {
        let tasks = &self.history.tasks;
        let guessed = tasks.guessed_percent();
        if guessed > 0 {
            lines.push(format!("The size of tasks that never waited is a guess: {guessed}% of the run time"));
        }
        if tasks.has_mixed_gangs {
            lines.push("A placement group with different bundles is simulated as several groups".to_owned());
        }
    }

    fn percent_without_requests(&self) -> f64 {
        let (mut all, mut without) = (0, 0);
        for (span, _, requests) in self.pods().flat_map(|pod| self.counted_stays(pod)) {
            let time = between(span.start, span.end).0;
            all += time;
            without += if requests == Usage::default() { time } else { 0 };
        }
        100.0 * without as f64 / all.max(1) as f64
    }
}

fn counted(what: &str, count: usize) -> Option<String> {
    (count > 0).then(|| format!("{what}: {count}"))
}
