//! What a NodePool's requirements will expand to, and what is worth a note about that.

use super::Source;
use super::types::InstanceTypes;
use ostler_catalogue::{
    AWS, CAPACITY_TYPE, Capacity, Catalogue, Excluded, Kubelet, Operator, PricedType, Requirement, Shape,
    Wish, listed,
};
use ostler_model::Resources;
use ostler_model::kube::INSTANCE_TYPE;
use std::collections::BTreeSet;

/// Whether Ostler knows the types of this NodePool's cloud.
pub(super) fn is_on_aws(node_pool: &serde_json::Value) -> bool {
    AWS.iter().any(|group| node_pool["spec"]["template"]["spec"]["nodeClassRef"]["group"] == *group)
}

/// The offerings at today's prices. Adds the requirements that make Ostler choose among the same machines as Karpenter.
pub(super) fn offerings(
    source: &mut Source<'_>,
    types: Option<&InstanceTypes>,
    has_reservations: bool,
    kubelet: Kubelet,
    requirements: &mut Vec<Requirement>,
) -> Vec<PricedType> {
    let table = types.filter(|types| types.is_choice());
    let mut all = requirements.clone();
    // If nothing is said, Karpenter prefers reserved and then spot machines, while Ostler takes neither.
    let spot = table.is_none_or(|table| table.prices.has_spot()).then_some("spot");
    let preferred: Vec<&str> = spot.into_iter().chain(has_reservations.then_some("reserved")).collect();
    if all.iter().all(|one| one.key != CAPACITY_TYPE) && !preferred.is_empty() {
        all.push(Requirement::new(CAPACITY_TYPE, Operator::In, ["on-demand"].into_iter().chain(preferred)));
    }
    let own = types.map(|types| types.prices.clone()).unwrap_or_default();
    let catalogue =
        Catalogue { is_ec2: is_on_aws(source.object) && table.is_none(), own, ..Catalogue::default() };
    let shape = Shape::Node { fixed: Resources::default(), local_disks: false, kubelet };
    let wish = Wish { requirements: all, shape, by_zone: true, ..Wish::default() };
    let undecided = catalogue.undecided(&wish);
    if let Some(requirement) = undecided.first().filter(|_| is_on_aws(source.object)) {
        source.note(&format!("it is not known which instance types meet {requirement}"));
        return Vec::new();
    }
    for requirement in undecided {
        source.note(&format!(
            "it is not known which instance types meet {requirement}; Karpenter refuses those that do not. Add `{}=VALUE` to their lines",
            requirement.key
        ));
    }
    let found = match catalogue.candidates(&wish) {
        Ok(found) => found,
        Err(Excluded::NoTypes) => return Vec::new(),
        Err(excluded) => {
            source.note(&excluded.to_string());
            return Vec::new();
        }
    };
    *requirements = wish.requirements;
    let names: BTreeSet<&str> = found.iter().map(|one| &*one.machine.name).collect();
    let is_narrow =
        listed(requirements, INSTANCE_TYPE).is_some_and(|all| all.iter().all(|name| names.contains(name)));
    if table.is_some()
        && !is_narrow
        && !source.at("/spec/template/spec/nodeClassRef/group").eq(ostler_provider_nodeclaims::claim::AZURE)
    {
        requirements.push(Requirement::new(INSTANCE_TYPE, Operator::In, names));
    }
    review(source, &found, table.is_some());
    found
}

fn review(source: &mut Source<'_>, found: &[PricedType], is_table: bool) {
    if is_table && found.iter().all(|one| one.identity.zone.is_empty()) {
        source.note(
            "--instance-types has no zones, so Ostler takes them from the node class or from the cluster",
        );
    }
    if found.iter().any(|one| one.identity.capacity == Capacity::Reserved) {
        source.note(
            "the size of its capacity reservations is not known. Ostler uses each until Karpenter refuses it",
        );
    }
    let unknown: BTreeSet<&str> =
        found.iter().filter(|one| one.machine.has_unknown_devices()).map(|one| &*one.machine.name).collect();
    if let Some(first) = unknown.first() {
        let more = if unknown.len() > 1 { format!(" and {} more", unknown.len() - 1) } else { String::new() };
        source.note(&format!(
            "the accelerators of {first}{more} are not known. Add them to their lines, such as `nvidia.com/gpu=1`"
        ));
    }
}
