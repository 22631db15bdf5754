//! Applies a plan to its snapshot, and simulates what follows from it, so that a scenario can run several rounds.

use ostler_lifecycle::{EffectKind, Instance, due_effect};
use ostler_model::{CloudInstance, CloudPhase, Millis, Node, NodeKind, NodeStatus, Timestamp, WorkloadState};
use ostler_planner::{Plan, Snapshot};
use std::sync::Arc;

/// How far apart rounds are.
const ROUND: Millis = Millis::secs(5);

/// Takes over what a plan wrote. What was seen stays as it is.
pub(crate) fn apply(snapshot: &mut Snapshot, plan: &Plan) {
    for changed in &plan.changed {
        snapshot.instances.retain(|i| i.id() != changed.id());
        snapshot.instances.push(changed.clone());
    }
    snapshot.instances.retain(|i| !plan.forgotten.contains(i.id()));
    snapshot.instances.sort_by_key(Instance::serial);
    if let Some(memory) = &plan.memory {
        snapshot.memory = memory.clone();
    }
}

/// The next round: the plan is applied, its effects are done, and everybody is looked at again.
pub(crate) fn go_on(snapshot: &mut Snapshot, plan: &Plan) {
    apply(snapshot, plan);
    snapshot.reports.clear();
    snapshot.now = snapshot.now + ROUND;
    // Nodes follow the machines of the round before, machines follow what is asked for now.
    let (now, offerings) = (snapshot.now, snapshot.offerings.clone());
    if let Some(look) = &mut snapshot.state {
        look.at = now;
        if let Ok(state) = &mut look.result {
            join(state, &snapshot.instances, &offerings);
        }
    }
    for instance in snapshot.instances.clone() {
        if let Some(effect) = due_effect(&instance) {
            done(snapshot, &instance, effect.kind, now);
        }
    }
    snapshot.listings.values_mut().for_each(|look| look.at = now);
}

fn join(state: &mut WorkloadState, instances: &[Instance], offerings: &[ostler_model::Offering]) {
    for node in Arc::make_mut(&mut state.nodes) {
        if node.status == NodeStatus::Draining {
            node.status = NodeStatus::Dead;
        }
        if node.status == NodeStatus::Idle {
            node.idle = Millis(node.idle.0 + ROUND.0);
        }
    }
    for instance in instances.iter().filter(|i| i.state().name().code() == "allocated") {
        let (Some(cloud), Some(offering)) = (
            instance.state().cloud_id(),
            offerings.iter().find(|offering| offering.id == *instance.offering()),
        ) else {
            continue;
        };
        Arc::make_mut(&mut state.nodes).push(Node {
            id: format!("n-{}", instance.id()).into(),
            cloud: Some(cloud.clone()),
            offering: Some(offering.id.clone()),
            head: false,
            status: NodeStatus::Idle,
            idle: Millis(0),
            total: offering.resources.clone(),
            available: offering.resources.clone(),
            labels: offering.labels.clone(),
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
            is_stateful: false,
            bundles: Default::default(),
            only_tasks: None,
            closing: None,
        });
    }
}

fn done(snapshot: &mut Snapshot, instance: &Instance, act: EffectKind, now: Timestamp) {
    match act {
        EffectKind::Launch { attempt, .. } => {
            let Some(offering) =
                snapshot.offerings.iter().find(|offering| offering.id == *instance.offering())
            else {
                return;
            };
            let machine = CloudInstance {
                id: format!("c-{}", instance.id()).into(),
                workload: snapshot.workload.clone(),
                offering: offering.id.clone(),
                launched_for: Some((instance.id().clone(), attempt)),
                kind: NodeKind::Worker,
                phase: CloudPhase::Running,
                notice: None,
                slice: None,
                in_named_group: false,
                joined_as: None,
                outdated: None,
                termination_blocker: None,
                created_at: Some(now),
                address: String::new(),
            };
            if let Some(Ok(machines)) =
                snapshot.listings.get_mut(&offering.pool.provider).map(|l| &mut l.result)
            {
                machines.push(machine);
            }
        }
        EffectKind::Install { .. } => {}
        EffectKind::Drain { node: id, .. } => {
            if let Some(Ok(state)) = snapshot.state.as_mut().map(|look| &mut look.result) {
                let drained = Arc::make_mut(&mut state.nodes).iter_mut().find(|node| node.id == id);
                drained.into_iter().for_each(|node| node.status = NodeStatus::Draining);
            }
        }
        EffectKind::Undrain { node: id } => {
            if let Some(Ok(state)) = snapshot.state.as_mut().map(|look| &mut look.result) {
                let back = Arc::make_mut(&mut state.nodes).iter_mut().find(|node| node.id == id);
                back.into_iter().for_each(|node| node.status = NodeStatus::Running);
            }
        }
        EffectKind::Terminate { cloud, .. } => {
            for look in snapshot.listings.values_mut() {
                look.result.iter_mut().for_each(|machines| machines.retain(|machine| machine.id != cloud));
            }
        }
    }
}
