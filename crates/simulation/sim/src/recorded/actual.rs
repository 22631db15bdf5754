//! The recorded side of a comparison: what its nodes cost, and how pods or tasks fared on them.

use super::boots::{between, hours};
use super::nodes::NodeLife;
use super::outcome::{Lease, Outcome, Service};
use super::pods::{PodLife, Remover};
use super::tasks::Request;
use super::trial::Trial;
use crate::ray;
use ostler_model::Millis;
use ostler_savings::Usage;
use std::ops::Range;

impl<'h> Trial<'h> {
    /// The recorded time at the prices of this trial.
    pub fn actual(&self) -> Outcome {
        let mut service = Service { usage: self.usage(), ..Service::default() };
        for pod in self.pods() {
            service.evictions += usize::from(pod.evicted_by() == Some(Remover::Autoscaler));
            if !pod.was_running {
                service.add_wait(pod.wait(self.history.length), pod.placed_at.is_some());
            }
        }
        for request in self.tasks() {
            (0..request.count)
                .for_each(|_| service.add_wait(self.wait_of(request), request.started_at.is_some()));
        }

        Outcome::new(self, &self.leases(), service)
    }

    /// Pods that ran only on nodes that do not count are left out with them.
    pub(super) fn counts(&self, pod: &PodLife) -> bool {
        pod.placed_at.is_none() || self.counted_stays(pod).next().is_some()
    }

    pub(super) fn pods(&self) -> impl Iterator<Item = &'h PodLife> {
        self.history.pods.lives.iter().filter(|pod| self.counts(pod))
    }

    /// The times for which the pod ran on a node that counts, each with that node and the pod's requests.
    pub(super) fn counted_stays(&self, pod: &PodLife) -> impl Iterator<Item = (Range<Millis>, usize, Usage)> {
        pod.stays(self.history.length).filter_map(|(span, stay)| {
            let node = stay.node.filter(|&node| self.offering_of(node).is_some())?;
            Some((span, node, Usage::of(&stay.spec.requests)))
        })
    }

    /// The requested resource-hours that ran on the nodes that count.
    pub(super) fn usage(&self) -> Usage {
        let stays = self.history.pods.lives.iter().flat_map(|pod| self.counted_stays(pod));
        let of_pods = stays.map(|(span, _, requests)| requests.times(hours(between(span.start, span.end))));
        let of_tasks = self.tasks().map(|request| usage_of(request, request.ran.unwrap_or_default()));

        of_pods.chain(of_tasks).sum()
    }

    /// The resource-hours that did not run, because work waited for longer than a launch takes.
    pub(super) fn missed_usage(&self) -> Usage {
        let pods = self.pods().filter(|pod| self.has_waited_in_vain(pod));
        let of_pods =
            pods.map(|pod| Usage::of(&pod.spec.requests).times(hours(pod.wait(self.history.length))));
        let tasks = self.tasks().filter(|request| self.is_unserved(request));

        of_pods.chain(tasks.map(|request| usage_of(request, self.wait_of(request)))).sum()
    }

    /// A Job that completed has made up for its wait.
    pub(super) fn has_waited_in_vain(&self, pod: &PodLife) -> bool {
        let has_completed = pod.runs_to_completion && pod.placed_at.is_some() && pod.ended_at.is_some();
        !has_completed && pod.wait(self.history.length) > self.history.timing.patience() && self.counts(pod)
    }

    pub(super) fn is_unserved(&self, request: &Request) -> bool {
        request.started_at.is_none() && self.wait_of(request) > self.history.timing.patience()
    }

    pub(super) fn wait_of(&self, request: &Request) -> Millis {
        between(request.arrived_at, request.started_at.unwrap_or(self.history.length))
    }

    /// The times of nodes for which both sides pay.
    pub(super) fn held_leases(&self) -> Vec<Lease> {
        let held = self.members().filter(|(_, node, _)| node.hold.is_some());
        held.map(|(_, node, offering)| self.lease(node, offering)).collect()
    }

    /// A machine is billed from its launch, which is before its node appears.
    pub(super) fn lease(&self, node: &NodeLife, offering: usize) -> Lease {
        let history = self.history;
        let unseen = if node.is_launched { history.timing.launch() } else { Millis(0) };
        let span = between(unseen, node.from)..node.to.unwrap_or(history.length);

        Lease { is_launched: node.is_launched, ..Lease::new(offering, span) }
    }

    fn leases(&self) -> Vec<Lease> {
        let mut busy = vec![Vec::new(); self.history.nodes.len()];
        for (span, node, _) in self.history.pods.lives.iter().flat_map(|pod| self.counted_stays(pod)) {
            busy[node].push(span);
        }

        let with_idle_time = |(place, node, offering): (usize, &NodeLife, usize)| {
            let mut lease = self.lease(node, offering);
            if node.hold.is_none() {
                busy[place].extend(node.activity.busy(lease.to));
                lease.idle = between(covered(&mut busy[place]), lease.length());
            }
            lease
        };
        self.members().map(with_idle_time).collect()
    }

    fn tasks(&self) -> impl Iterator<Item = &'h Request> {
        self.history.tasks.requests.iter().filter(|one| !matches!(one.kind, ray::Kind::Floor { .. }))
    }
}

fn usage_of(request: &Request, time: Millis) -> Usage {
    request.kind.requests().times(request.count as f64 * hours(time))
}

/// The time that lies in at least one of the spans.
fn covered(spans: &mut [Range<Millis>]) -> Millis {
    spans.sort_by_key(|span| span.start);

    let (mut total, mut reached) = (0, Millis(0));
    for span in spans {
        total += between(span.start.max(reached), span.end).0;
        reached = reached.max(span.end);
    }
    Millis(total)
}
