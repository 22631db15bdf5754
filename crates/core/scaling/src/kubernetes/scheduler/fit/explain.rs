//! Puts a no into words.

use super::{No, node_affinity, taints};
use crate::decision::Unfit;
use crate::kubernetes::scheduler::ledger::{Ledger, NodeIx, unit_of};
use alloc::string::{String, ToString};
use ostler_model::kube::{PodSpec, VolumeNeed};
use ostler_model::{Quantity, SpecIx};

pub(super) fn unfit(ledger: &Ledger<'_>, number: SpecIx, node: NodeIx, no: No) -> Unfit {
    let Some(spec) = ledger.spec(number) else {
        return Unfit::CannotJudge { what: "a pod whose spec is not known".into() };
    };
    let topology = |label: Option<&str>| label.unwrap_or_default().to_string();
    match no {
        No::UnknownSpec => Unfit::CannotJudge { what: "a pod whose spec is not known".into() },
        No::UnknownNode => Unfit::CannotJudge { what: "a node that is not there".into() },
        No::Unjudged => Unfit::CannotJudge { what: spec.unjudged.as_deref().unwrap_or_default().into() },
        No::Unschedulable => Unfit::Unschedulable,
        No::Taint => Unfit::Taint { taint: taint(ledger, spec, node) },
        No::NodeAffinity => {
            let unmet =
                ledger.at(node).and_then(|node| node_affinity::unmet_labels(spec, node).into_iter().next());
            let (label, wanted) = unmet.unwrap_or_default();
            Unfit::NodeSelector { label: label.into(), wanted }
        }
        No::Port(port) => Unfit::Port { port },
        No::Resource(column) => resource(ledger, number, node, column),
        No::VolumeMissing(ix) => Unfit::VolumeMissing { what: volume(spec, ix) },
        No::VolumeInUse(ix) => Unfit::VolumeInUse { volume: volume(spec, ix) },
        No::VolumePlace(ix) => Unfit::VolumePlace { volume: volume(spec, ix) },
        No::VolumeLimit(ix) => Unfit::VolumeLimit { driver: driver(spec, ix) },
        No::Spread(ix) => Unfit::Spread { topology: topology(spec.spread.get(ix).map(|one| &*one.topology)) },
        No::Affinity(ix) => {
            Unfit::Affinity { topology: topology(spec.affinity.get(ix).map(|one| &*one.topology)) }
        }
        No::AntiAffinity(key) => Unfit::AntiAffinity { topology: topology(Some(ledger.topology_key(key))) },
        No::Feature => {
            let has = ledger.at(node).map(|node| &node.facts.features);
            let missing = spec.features.iter().find(|one| has.is_none_or(|has| !has.contains(*one)));
            Unfit::Feature { feature: topology(missing.map(|one| &**one)) }
        }
    }
}

fn taint(ledger: &Ledger<'_>, spec: &PodSpec, node: NodeIx) -> String {
    let taint = ledger.at(node).and_then(|node| taints::first_untolerated(&node.facts.taints, spec));
    taint.map(ToString::to_string).unwrap_or_default()
}

fn resource(ledger: &Ledger<'_>, number: SpecIx, node: NodeIx, column: usize) -> Unfit {
    let [asked, has] = [ledger.request(number), ledger.capacity(node)].map(|row| amount(ledger, row, column));
    if asked > has {
        return Unfit::TooLarge { resource: name(ledger, column).into(), asked, has, declared: None };
    }
    no_room(ledger, number, node, column)
}

pub(super) fn no_room(ledger: &Ledger<'_>, number: SpecIx, node: NodeIx, column: usize) -> Unfit {
    let [asked, free] = [ledger.request(number), ledger.free(node)].map(|row| amount(ledger, row, column));
    Unfit::NoRoom { resource: name(ledger, column).into(), asked, free }
}

fn name<'l>(ledger: &'l Ledger<'_>, column: usize) -> &'l str {
    ledger.resource_names().get(column).map_or("", |name| name)
}

fn amount(ledger: &Ledger<'_>, row: &[i64], column: usize) -> Quantity {
    let value = row.get(column).copied().unwrap_or(0);
    Quantity::ten_thousandths(i128::from(value) * unit_of(name(ledger, column)))
}

fn volume(spec: &PodSpec, ix: usize) -> String {
    spec.volumes.get(ix).map_or_else(String::new, |need| match need {
        VolumeNeed::Bound { volume, .. } | VolumeNeed::Zone { volume, .. } => volume.to_string(),
        VolumeNeed::Unbound { claim, .. } => claim.to_string(),
        VolumeNeed::Missing { what } => what.to_string(),
    })
}

fn driver(spec: &PodSpec, ix: usize) -> String {
    match spec.volumes.get(ix) {
        Some(VolumeNeed::Bound { driver, .. } | VolumeNeed::Unbound { driver, .. }) => driver.to_string(),
        _ => String::new(),
    }
}
