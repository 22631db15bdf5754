//! Builds the input of `scaling::kubernetes` from the records, the memory and the observed cluster.
//!
//! The input is complete when [`question`] returns it. Nothing changes it afterwards.

use super::repair::Broken;
use super::{machines, offerings};
use crate::draft::{Draft, Serial};
use crate::supply::places;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubePolicy, PodSpec};
use ostler_model::{LaunchCause, Timestamp};
use ostler_scaling::kubernetes::problem::{Machine, Problem, Turn, WORK};
use ostler_scaling::kubernetes::tuning::Tuning;
use ostler_scaling::markets::Markets;

/// The input of one decision, and the record behind each of its machines.
pub(super) struct Question<'a> {
    pub(super) problem: Problem<'a>,
    /// One entry for each machine of the problem; `None` for a node that Ostler does not manage.
    pub(super) serials: Vec<Option<Serial>>,
}

pub(super) fn question<'q>(
    draft: &Draft<'_>,
    policy: &'q KubePolicy,
    cluster: &'q Cluster,
    broken: &Broken,
    auto_headroom: &[(PodSpec, u64)],
) -> Question<'q> {
    let snapshot = draft.snapshot;
    let memory = &draft.memory.kube;
    let tuning = Tuning::without(&policy.ablated_rules);

    let mut too_small = BTreeSet::new();
    if tuning.saves_the_last_places && cluster.pods.iter().any(|pod| pod.waits()) {
        too_small = places::too_small(draft);
    }
    let offerings = offerings::options(draft, cluster, &too_small);
    let (machines, serials) = machines::describe(draft, policy, cluster, &offerings, broken);
    let offerings = offerings::with_reserved_room(offerings, policy, &machines);

    let refuses_deletion_costs = snapshot.seen().is_some_and(|(state, _)| state.refuses_deletion_costs);
    let problem = Problem {
        now: snapshot.now,
        cluster,
        policy,
        tuning,
        quiet_until: newest_node(cluster, &machines).map(|created_at| created_at + policy.delay_after_add),
        offerings,
        machines,
        max_machines: snapshot.policy.max_workers.map(u64::from),
        allowances: draft.allowances(|_| true),
        markets: Markets::of(&snapshot.offerings, snapshot.policy.max_spot_share),
        too_many_unready: memory.partition.is_some(),
        moves: memory.moves(),
        is_growing: is_growing(draft, policy),
        sets_deletion_costs: policy.deletion_costs && !refuses_deletion_costs,
        auto_headroom: auto_headroom.to_vec(),
        disruptions: memory.recent_drains.clone(),
        work: WORK,
        turn: turn(draft),
    };
    Question { problem, serials }
}

/// When the newest of Ostler's nodes was created.
fn newest_node(cluster: &Cluster, machines: &[Machine]) -> Option<Timestamp> {
    let managed = machines.iter().filter(|machine| machine.offering.is_some());
    managed.filter_map(|machine| Some(cluster.nodes.get(machine.node?)?.created_at)).max()
}

/// Whether pending pods have needed a new machine within the `lifetime` of the cost policy.
fn is_growing(draft: &Draft<'_>, policy: &KubePolicy) -> bool {
    draft.instances.values().any(|instance| {
        let age = instance.history().first().map(|first| draft.snapshot.now.since(first.at));
        !instance.state().name().is_final()
            && instance.launched_for() == Some(LaunchCause::Demand)
            && age.is_some_and(|age| age < policy.cost.lifetime)
    })
}

/// Where this plan begins.
fn turn(draft: &Draft<'_>) -> Turn {
    let Some(taken) = &draft.memory.kube.turn else { return Turn::default() };
    if taken.at == draft.snapshot.now { taken.from.clone() } else { taken.next.clone() }
}
