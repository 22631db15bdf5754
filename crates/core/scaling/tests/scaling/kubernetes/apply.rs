//! Test helpers that render a decision as text, and apply it to the test cluster.

use super::fixture::World;
use ostler_model::OfferingIx;
use ostler_scaling::decision::Unfit;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::scheduler::cluster::SimulatedCluster;
use ostler_scaling::kubernetes::types::{Decision, PlannedNode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// What was decided, line by line.
pub(crate) fn text(world: &World, decision: &Decision) -> String {
    let name = |machine: MachineIx| &*world.machines[machine].name;
    let pool = |pool: OfferingIx| world.offerings[pool].id.as_str();
    let mut out = String::new();
    for launch in &decision.launches {
        let cause = word(&launch.cause);
        writeln!(out, "launch {} x{} for {cause}", pool(launch.offering), launch.count).unwrap();
    }
    for replacement in &decision.replacements {
        let old: Vec<&str> = replacement.remove.iter().map(|&machine| name(machine)).collect();
        let new: Vec<String> =
            replacement.add.iter().map(|&(of, count)| format!("{} x{count}", pool(of))).collect();
        writeln!(out, "replace {} by {}", old.join(" "), new.join(" ")).unwrap();
    }
    for removal in &decision.removals {
        writeln!(out, "remove {} as {}", name(removal.machine), word(&removal.cause)).unwrap();
    }
    for &machine in &decision.cancelled_drains {
        writeln!(out, "{} is to stay", name(machine)).unwrap();
    }
    let leaves: BTreeSet<MachineIx> = decision.removals.iter().map(|removal| removal.machine).collect();
    for (machine, keep) in decision.kept.iter().filter(|(machine, _)| !leaves.contains(machine)) {
        let unneeded = if decision.unneeded.contains(machine) { ", unneeded" } else { "" };
        writeln!(out, "keep {}: {}{unneeded}", name(*machine), word(keep)).unwrap();
    }
    for (place, count) in places(decision) {
        let place = match place {
            PlannedNode::Machine(machine) => name(machine).to_string(),
            PlannedNode::New(of, nth) => format!("new {} {nth}", pool(of)),
        };
        writeln!(out, "{count} pods to {place}").unwrap();
    }
    for unplaced in &decision.unplaced {
        let app = &world.cluster.specs[unplaced.spec].labels["app"];
        writeln!(out, "no place for {} of {app}", unplaced.count).unwrap();
        for (pool, why) in &unplaced.reasons {
            writeln!(out, "  {pool}: {}", word(why)).unwrap();
        }
    }
    for answer in &decision.provisioning_statuses {
        writeln!(out, "request: {}", word(answer)).unwrap();
    }
    for (place, count) in &decision.missing_headroom {
        writeln!(out, "headroom {place} lacks {count}").unwrap();
    }
    out
}

/// The stored word of something, without the marks of JSON.
fn word<T: serde::Serialize>(value: &T) -> String {
    serde_json::to_string(value).expect("words can be written").replace(['"', '{', '}'], "").replace(':', " ")
}

fn places(decision: &Decision) -> BTreeMap<PlannedNode, usize> {
    let mut places = BTreeMap::new();
    decision.placed.iter().for_each(|&(_, place)| *places.entry(place).or_default() += 1);
    places
}

/// The world once everything that was decided has come to pass, what was coming is up, and the scheduler has done as was
/// thought.
pub(crate) fn apply(world: &World, decision: &Decision) -> World {
    let mut made = world.made;
    let name = |pool: OfferingIx| {
        made += 1;
        format!("new-{}-{}", world.offerings[pool].id, 100 + made).into()
    };
    let (cluster, machines) = ostler_kube_sim::apply(&world.problem(), decision, name);
    World { cluster, machines, made, turn: decision.scan_cursor.clone(), ..world.clone() }
}

/// Why the judge does not allow a pod where it is, all others where they are.
pub(crate) fn why_not(world: &World, name: &str) -> Option<Unfit> {
    let mut ledger = SimulatedCluster::new(&world.cluster, &world.policy);
    let pod = world.cluster.pods.iter().find(|pod| &*pod.name == name).expect("the pod is there");
    let node = pod.node.as_ref().and_then(|node| ledger.node_by_name(node.as_str()))?;
    assert!(ledger.unplace(pod.spec, node), "{} is on its node", pod.name);
    ledger.check_fit(pod.spec, node).err()
}
