//! The recorded side of a comparison between a recording of a real cluster and its replay under Ostler: what the
//! recorded nodes cost, how much work ran on them, and how long that work waited.
//!
//! A node is *compared* if it could be matched to an offering (a kind of machine with a price). Others, such as control
//! plane nodes, are left out of both sides.

use super::case::{ComparedNode, ReplayCase};
use super::outcome::{BilledSpan, Outcome, WorkStats};
use super::pods::{RecordedPod, Remover};
use super::tasks::RecordedWork;
use super::timing::{hours, saturating_sub, time_between};
use crate::ray;
use ostler_model::Millis;
use ostler_savings::Usage;
use std::ops::Range;

/// A period in which a pod ran on a node that takes part in the comparison.
pub(super) struct PodRun {
    pub(super) span: Range<Millis>,
    /// The index of the node in the history.
    node: usize,
    pub(super) requests: Usage,
}

impl<'h> ReplayCase<'h> {
    /// Bills what really happened, at the prices of this case.
    pub fn actual_outcome(&self) -> Outcome {
        let mut stats = WorkStats { usage: self.usage(), ..WorkStats::default() };
        for pod in self.compared_pods() {
            if pod.evicted_by() == Some(Remover::Autoscaler) {
                stats.evictions += 1;
            }
            if !pod.was_running {
                stats.add_wait(pod.wait(self.history.length), pod.placed_at.is_some());
            }
        }
        for request in self.tasks() {
            for _ in 0..request.count {
                stats.add_wait(self.wait_of(request), request.started_at.is_some());
            }
        }

        Outcome::new(self, &self.billed_spans(), stats)
    }

    /// Whether the pod takes part in the comparison. It does not if it ran only on nodes that are left out.
    pub(super) fn is_compared(&self, pod: &RecordedPod) -> bool {
        pod.placed_at.is_none() || self.compared_runs(pod).next().is_some()
    }

    /// The pods that take part in the comparison.
    pub(super) fn compared_pods(&self) -> impl Iterator<Item = &'h RecordedPod> {
        self.history.pods.entries.iter().filter(|pod| self.is_compared(pod))
    }

    /// The periods in which the pod ran on nodes that take part in the comparison.
    pub(super) fn compared_runs(&self, pod: &RecordedPod) -> impl Iterator<Item = PodRun> {
        pod.intervals(self.history.length).filter_map(|(span, interval)| {
            let node = interval.node.filter(|&node| self.offering_of(node).is_some())?;
            Some(PodRun { span, node, requests: Usage::from_resources(&interval.spec.requests) })
        })
    }

    /// The requested resource-hours that ran on the compared nodes.
    pub(super) fn usage(&self) -> Usage {
        let runs = self.history.pods.entries.iter().flat_map(|pod| self.compared_runs(pod));
        let of_pods = runs.map(|run| run.requests.times(hours(time_between(run.span.start, run.span.end))));
        let of_tasks =
            self.tasks().map(|request| resource_hours(request, request.run_time.unwrap_or_default()));

        of_pods.chain(of_tasks).sum()
    }

    /// The resource-hours that did not run, because work waited for longer than a launch takes.
    pub(super) fn missed_usage(&self) -> Usage {
        let pods = self.compared_pods().filter(|pod| self.has_lost_time_waiting(pod));
        let of_pods = pods
            .map(|pod| Usage::from_resources(&pod.spec.requests).times(hours(pod.wait(self.history.length))));
        let tasks = self.tasks().filter(|request| self.is_unserved(request));

        of_pods.chain(tasks.map(|request| resource_hours(request, self.wait_of(request)))).sum()
    }

    /// Whether a compared pod lost run time by waiting for longer than a launch takes. A Job that completed has lost
    /// none, because it only finished later.
    pub(super) fn has_lost_time_waiting(&self, pod: &RecordedPod) -> bool {
        let has_completed = pod.runs_to_completion && pod.placed_at.is_some() && pod.ended_at.is_some();
        !has_completed
            && pod.wait(self.history.length) > self.history.timing.longest_launch_wait()
            && self.is_compared(pod)
    }

    /// Whether Ray work never started, although it waited for longer than a launch takes.
    pub(super) fn is_unserved(&self, request: &RecordedWork) -> bool {
        request.started_at.is_none() && self.wait_of(request) > self.history.timing.longest_launch_wait()
    }

    /// How long Ray work waited, at most until the end of the recording.
    pub(super) fn wait_of(&self, request: &RecordedWork) -> Millis {
        time_between(request.arrived_at, request.started_at.unwrap_or(self.history.length))
    }

    /// The billed spans of the *held* nodes: those that no autoscaler could have removed, because they were cordoned,
    /// not ready or protected by an annotation. Both sides pay for them.
    pub(super) fn held_spans(&self) -> Vec<BilledSpan> {
        let held = self.compared_nodes().filter(|member| member.node.hold.is_some());
        held.map(|member| self.billed_span(member)).collect()
    }

    /// The time for which a recorded node is billed. That begins with its launch, which is before the node appears.
    pub(super) fn billed_span(&self, ComparedNode { node, offering, .. }: ComparedNode<'_>) -> BilledSpan {
        let history = self.history;
        let launch_time = if node.is_launched { history.timing.launch_time() } else { Millis(0) };
        let billed_from = saturating_sub(node.from, launch_time);
        let span = billed_from..node.to.unwrap_or(history.length);

        BilledSpan { is_launched: node.is_launched, ..BilledSpan::new(offering, span) }
    }

    /// The billed span of each compared node, with the time for which it was idle.
    fn billed_spans(&self) -> Vec<BilledSpan> {
        let mut busy_by_node = vec![Vec::new(); self.history.nodes.len()];
        for run in self.history.pods.entries.iter().flat_map(|pod| self.compared_runs(pod)) {
            busy_by_node[run.node].push(run.span);
        }

        let mut spans = Vec::new();
        for member in self.compared_nodes() {
            let mut billed = self.billed_span(member);
            if member.node.hold.is_none() {
                let busy = &mut busy_by_node[member.index];
                busy.extend(member.node.activity.busy_spans(billed.to));
                let busy_time = union_length(busy);
                billed.idle = saturating_sub(billed.length(), busy_time);
            }
            spans.push(billed);
        }
        spans
    }

    /// Ray's tasks and placement groups. `request_resources` is no work, and is left out.
    fn tasks(&self) -> impl Iterator<Item = &'h RecordedWork> {
        self.history
            .tasks
            .requests
            .iter()
            .filter(|request| !matches!(request.kind, ray::WorkKind::RequestResources { .. }))
    }
}

fn resource_hours(request: &RecordedWork, time: Millis) -> Usage {
    request.kind.requests().times(request.count as f64 * hours(time))
}

/// The total time that lies in at least one of the spans.
fn union_length(spans: &mut [Range<Millis>]) -> Millis {
    spans.sort_by_key(|span| span.start);

    let mut total = 0;
    let mut covered_until = Millis(0);
    for span in spans {
        total += time_between(span.start.max(covered_until), span.end).0;
        covered_until = covered_until.max(span.end);
    }
    Millis(total)
}
