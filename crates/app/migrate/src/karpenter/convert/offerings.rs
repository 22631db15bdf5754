//! Finds the offerings that a NodePool's requirements allow. An offering is one instance type, with a zone and a
//! capacity type.
//!
//! The catalogue is Ostler's list of instance types and prices. Those of EC2 are built in, and the user can pass others
//! in a table (`--instance-types`), with one type on each line. A [`Source`] is the NodePool that is being converted,
//! and its notes are warnings for the user.

use super::Source;
use super::types::InstanceTypes;
use ostler_catalogue::{
    AWS_LABEL_DOMAINS, CAPACITY_TYPE, CapacityType, Catalogue, CatalogueQuery, Excluded, Kubelet, Operator,
    PricedType, Requirement, ResourceModel, listed_values,
};
use ostler_model::Resources;
use ostler_model::kube::INSTANCE_TYPE;
use std::collections::BTreeSet;

/// Whether the NodePool launches EC2 instances. Those are the only instance types that Ostler has built in.
pub(super) fn is_on_aws(node_pool: &serde_json::Value) -> bool {
    // On AWS, the API group of a node class is also the domain of its nodes' labels.
    AWS_LABEL_DOMAINS.contains(&node_class_group(node_pool))
}

/// Whether the NodePool belongs to EKS Auto Mode, where AWS runs Karpenter.
pub(crate) fn is_auto_mode(node_pool: &serde_json::Value) -> bool {
    node_class_group(node_pool) == "eks.amazonaws.com"
}

fn node_class_group(node_pool: &serde_json::Value) -> &str {
    node_pool["spec"]["template"]["spec"]["nodeClassRef"]["group"].as_str().unwrap_or_default()
}

/// Returns the offerings that the NodePool allows, with their prices. The result is empty if no known type matches, or
/// if a requirement on AWS cannot be evaluated.
///
/// If there are offerings, `requirements` is extended so that Ostler chooses among the same machines as Karpenter.
pub(super) fn find_offerings(
    source: &mut Source<'_>,
    types: Option<&InstanceTypes>,
    has_reservations: bool,
    kubelet: Kubelet,
    requirements: &mut Vec<Requirement>,
) -> Vec<PricedType> {
    // A small table that the user wrote is also their choice of types. `table` is `None` for input that only supplies
    // prices, such as Karpenter's metrics.
    let table = types.filter(|types| types.restricts_types());

    // Without a requirement on the capacity type, Karpenter prefers reserved and then spot machines. Ostler would use
    // neither, so add the requirement.
    let mut preferred = Vec::new();
    if table.is_none_or(|table| table.prices.has_spot()) {
        preferred.push("spot");
    }
    if has_reservations {
        preferred.push("reserved");
    }
    let mut extended = requirements.clone();
    if extended.iter().all(|requirement| requirement.key != CAPACITY_TYPE) && !preferred.is_empty() {
        extended.push(Requirement::new(
            CAPACITY_TYPE,
            Operator::In,
            ["on-demand"].into_iter().chain(preferred),
        ));
    }

    let prices = types.map(|types| types.prices.clone()).unwrap_or_default();
    let catalogue = Catalogue {
        is_ec2: is_on_aws(source.object) && table.is_none(),
        own: prices,
        ..Catalogue::default()
    };
    // A node offers what the kubelet does not reserve. No resource is fixed by the configuration.
    let resource_model = ResourceModel::Node { fixed: Resources::default(), local_disks: false, kubelet };
    let query = CatalogueQuery {
        requirements: extended,
        shape: resource_model,
        by_zone: true,
        ..CatalogueQuery::default()
    };

    // A requirement may name a label that the catalogue does not know. On AWS, the pool then gets no offerings. On
    // other clouds, the user can add the label to the types' lines in the table.
    let requirements_on_unknown_labels = catalogue.undecided(&query);
    if let Some(requirement) = requirements_on_unknown_labels.first()
        && is_on_aws(source.object)
    {
        source.note(&format!("it is not known which instance types meet {requirement}"));
        return Vec::new();
    }
    for requirement in requirements_on_unknown_labels {
        source.note(&format!(
            "it is not known which instance types meet {requirement}; Karpenter refuses those that do not. Add `{}=VALUE` to their lines",
            requirement.key
        ));
    }

    let candidates = match catalogue.candidates(&query) {
        Ok(candidates) => candidates,
        Err(Excluded::NoTypes) => return Vec::new(),
        Err(excluded) => {
            source.note(&excluded.to_string());
            return Vec::new();
        }
    };
    *requirements = query.requirements;

    // Restrict the pool to the types in the user's table, so that built-in types are not launched too. That is not
    // needed if the requirements already allow no other type, or on Azure, for which no types are built in.
    let names: BTreeSet<&str> = candidates.iter().map(|offering| &*offering.machine.name).collect();
    let is_restricted = listed_values(requirements, INSTANCE_TYPE)
        .is_some_and(|allowed| allowed.iter().all(|name| names.contains(name)));
    let is_on_azure =
        source.at("/spec/template/spec/nodeClassRef/group") == ostler_provider_nodeclaims::claim::AZURE_GROUP;
    if table.is_some() && !is_restricted && !is_on_azure {
        requirements.push(Requirement::new(INSTANCE_TYPE, Operator::In, names));
    }
    // A following Ostler has no `--instance-types`, and needs no advice on it.
    let is_from_flag = table.is_some() && !source.is_followed;
    note_missing_data(source, &candidates, is_from_flag);
    candidates
}

/// Adds notes about zones, reservation sizes and accelerators that are not known for these offerings.
fn note_missing_data(source: &mut Source<'_>, candidates: &[PricedType], is_from_table: bool) {
    if is_from_table && candidates.iter().all(|offering| offering.identity.zone.is_empty()) {
        source.note(
            "--instance-types has no zones, so Ostler takes them from the node class or from the cluster",
        );
    }
    if candidates.iter().any(|offering| offering.identity.capacity == CapacityType::Reserved) {
        source.note(
            "the size of its capacity reservations is not known. Ostler uses each until Karpenter refuses it",
        );
    }
    let unknown: BTreeSet<&str> = candidates
        .iter()
        .filter(|offering| offering.machine.has_unknown_devices())
        .map(|offering| &*offering.machine.name)
        .collect();
    if let Some(first) = unknown.first() {
        let more = if unknown.len() > 1 { format!(" and {} more", unknown.len() - 1) } else { String::new() };
        source.note(&format!(
            "the accelerators of {first}{more} are not known. Add them to their lines, such as `nvidia.com/gpu=1`"
        ));
    }
}
