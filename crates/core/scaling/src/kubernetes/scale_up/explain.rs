//! Why a pod has no place: offering by offering.

use super::pending::PendingGroup;
use super::remedy;
use crate::decision::Unfit;
use crate::kubernetes::problem::Unplaced;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Daemon;
use ostler_model::{OfferingId, OfferingIx, Quantity, SpecIx};

/// Whether specs may share an answer: plain ones that ask the same.
type Key = (Vec<i64>, u32, Option<SpecIx>);

/// One entry for each group with pods that wait; leaving and lower pods that found none are no entry of their
/// own.
pub(super) fn all(sim: &mut Simulation<'_>, pending: &[PendingGroup]) -> Vec<Unplaced> {
    let mut known: BTreeMap<Key, Unplaced> = BTreeMap::new();
    let mut unplaced = Vec::new();
    for group in pending.iter().filter(|group| group.waiting() > 0) {
        let is_in_group = sim.ledger.spec(group.spec).is_some_and(|spec| spec.group.is_some());
        let own = (!sim.is_plain(group.spec) || is_in_group).then_some(group.spec);
        let key = (sim.ledger.request(group.spec).to_vec(), sim.ledger.nature(group.spec), own);
        let answer = known.entry(key).or_insert_with(|| {
            let offerings =
                sim.problem.each_offering().filter(|&offering| !sim.problem.offerings[offering].gone);
            let why = offerings.map(|offering| why(sim, group.spec, offering)).collect();
            Unplaced { spec: group.spec, count: 0, why, remedy: remedy::smallest(sim, group.spec) }
        });
        unplaced.push(Unplaced { spec: group.spec, count: group.waiting(), ..answer.clone() });
    }
    unplaced.sort_by_key(|one| (core::cmp::Reverse(priority(sim, one.spec)), sim.rank[one.spec]));
    unplaced
}

fn priority(sim: &Simulation<'_>, spec: SpecIx) -> i32 {
    sim.ledger.spec(spec).map_or(0, |spec| spec.priority)
}

/// What stands against one more machine of this offering: the machine itself, then whether it can be had.
pub(super) fn why(sim: &mut Simulation<'_>, spec: SpecIx, offering: OfferingIx) -> (OfferingId, Unfit) {
    let problem = sim.problem;
    let option = &problem.offerings[offering];
    let mark = sim.ledger.mark();
    let node = sim.ledger.add_node(&option.template);
    let fit = sim.ledger.fit(spec, node);
    let daemons = match &fit {
        Err(Unfit::NoRoom { resource, .. }) => daemons(sim, node, resource),
        _ => String::new(),
    };
    sim.ledger.back_to(mark);
    let unfit = match fit {
        // An empty machine has enough, but not with its daemon pods.
        Err(Unfit::NoRoom { resource, asked, free }) => {
            let has = option.template.allocatable.get(&resource);
            Unfit::TakenByDaemons { daemons, asked, has, taken: has - free, resource, declared: None }
        }
        Err(unfit) => unfit,
        Ok(()) => bound(sim, offering),
    };
    (option.id.clone(), unfit)
}

/// Daemons that are named; the rest are counted.
const NAMED: usize = 3;

/// The DaemonSets that take of a resource on a node, those that take the most first.
fn daemons(sim: &Simulation<'_>, node: NodeIx, resource: &str) -> String {
    let cluster = sim.problem.cluster;
    let takes = |daemon: &Daemon| {
        let runs = sim.ledger.pods_on(node).any(|(spec, _)| spec == daemon.spec);
        let asks = cluster.spec(daemon.spec).map(|spec| spec.requests.get(resource));
        asks.filter(|asks| runs && *asks > Quantity::ZERO)
    };
    let mut list: Vec<(Reverse<Quantity>, &str)> =
        cluster.daemons.iter().filter_map(|one| Some((Reverse(takes(one)?), &*one.name))).collect();
    list.sort_unstable();
    let names: Vec<&str> = list.iter().take(NAMED).map(|(_, name)| *name).collect();
    match list.len().saturating_sub(NAMED) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

/// Which bound keeps a machine away that would take the pod.
fn bound(sim: &Simulation<'_>, offering: OfferingIx) -> Unfit {
    if sim.problem.offerings[offering].unavailable {
        return Unfit::BackingOff;
    }
    sim.supply.blocker(offering).unwrap_or(Unfit::Strategy)
}
