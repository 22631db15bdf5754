//! Lists a workload's nodes with their pool, kind of machine, utilization and price, and adds them up. `ostler status`
//! and the web console both show these rows.
//!
//! An *instance record* is Ostler's stored state of a machine that it manages, and a *node* is what the workload reports
//! once the machine has joined. A row joins the two, and either may be missing. An *offering* is one kind of machine of a
//! pool.

use crate::language::{Language, tr};
use ostler_lifecycle::StateName;
use ostler_model::kube::{CAPACITY_TYPE, INSTANCE_TYPE, ZONE};
use ostler_model::{CloudId, NodeId, NodeStatus, OfferingId, Price, Quantity, Resources, Timestamp};
use ostler_planner::{InstanceReport, PoolReport, Reason, Vocabulary};
use ostler_wire::{NodePreview, NodeStatusLine, PodStatusLine, PreviewVerdict, WorkloadStatus};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

/// One machine or node of a workload.
pub(crate) struct Row<'s> {
    workload: &'s WorkloadStatus,
    /// `None` for a node that Ostler does not manage.
    pub(crate) record: Option<&'s InstanceReport>,
    /// `None` until the machine has joined.
    pub(crate) line: Option<&'s NodeStatusLine>,
    /// The name of the pool, without the offering. Empty for a node of no pool.
    pub(crate) pool: &'s str,
    pub(crate) kind: MachineKind,
    /// The price per hour. `None` if it is unknown.
    pub(crate) price: Option<Price>,
    pods: Vec<&'s PodStatusLine>,
}

/// What a machine is. Each field is empty if it is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct MachineKind {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub instance_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// `spot`, `on-demand` or `reserved`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub capacity_type: String,
}

/// How much of one resource is in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Utilization {
    pub resource: String,
    pub percent: u16,
}

/// A pod, and how much of its node it takes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PodShare {
    name: String,
    /// The pod's request for the node's most utilized resource, in thousandths of the node's capacity.
    share: u16,
    /// Whether the pod has a negative priority, which marks a placeholder for overprovisioning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    placeholder: bool,
}

/// The sums over some rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// The number of machines, without launches that are still queued.
    pub machines: usize,
    /// The utilization of CPUs, memory and GPUs over all nodes.
    pub utilization: Vec<Utilization>,
    /// The sum of the known prices per hour.
    pub price: Price,
    /// The number of machines whose price is unknown.
    pub unpriced: usize,
}

/// One row for each instance record, followed by one for each live node that has none.
pub(crate) fn rows(workload: &WorkloadStatus) -> Vec<Row<'_>> {
    let mut pods: HashMap<&NodeId, Vec<&PodStatusLine>> = HashMap::new();
    for pod in &workload.pods {
        if let Some(node) = &pod.node {
            pods.entry(node).or_default().push(pod);
        }
    }
    let pools = workload.report.iter().flat_map(|report| &report.pools);
    let offerings: HashMap<&OfferingId, &PoolReport> = pools.map(|row| (&row.pool, row)).collect();

    let mut rows = Vec::new();
    for Pair { record, line } in pair_records_with_nodes(workload) {
        let offering = record.map(|record| &record.offering).or_else(|| line?.node.offering.as_ref());
        let pool_row = offering.and_then(|offering| offerings.get(offering));
        let mut pool = match pool_row {
            Some(row) => row.pool_name(),
            None => offering.map_or("", OfferingId::presumed_pool),
        };
        let mut price = pool_row.map_or(Price::ZERO, |row| row.price);
        if record.is_none()
            && let Some(preview) = line.and_then(|line| line.preview.as_ref())
        {
            pool = &preview.pool;
            price = preview.price;
        }

        rows.push(Row {
            workload,
            record,
            line,
            pool,
            kind: MachineKind::new(line, offering.and_then(|offering| offering.as_str().strip_prefix(pool))),
            price: if price.is_zero() { None } else { Some(price) },
            pods: line.and_then(|line| pods.remove(&line.node.id)).unwrap_or_default(),
        });
    }
    rows
}

/// The pods on one node, largest first, with placeholders at the end.
pub(crate) fn pods_on(workload: &WorkloadStatus, line: &NodeStatusLine) -> Vec<PodShare> {
    let pods = workload.pods.iter().filter(|pod| pod.node.as_ref() == Some(&line.node.id)).collect();
    let kind = MachineKind::default();
    Row { workload, record: None, line: Some(line), pool: "", kind, price: None, pods }.pod_shares()
}

/// An instance record and its node. At least one of them is set.
struct Pair<'s> {
    record: Option<&'s InstanceReport>,
    line: Option<&'s NodeStatusLine>,
}

fn pair_records_with_nodes(workload: &WorkloadStatus) -> Vec<Pair<'_>> {
    let by_id: HashMap<&NodeId, _> = workload.nodes.iter().map(|line| (&line.node.id, line)).collect();
    let live_nodes = workload.nodes.iter().filter(|line| line.node.status != NodeStatus::Dead);
    let by_machine: HashMap<&CloudId, _> =
        live_nodes.clone().filter_map(|line| Some((line.node.cloud.as_ref()?, line))).collect();

    let mut pairs = Vec::new();
    let mut managed = HashSet::new();
    for record in workload.report.iter().flat_map(|report| &report.instances) {
        // A record does not name its node while the node is booting or the machine is being terminated.
        let named = record.node.as_ref().and_then(|id| by_id.get(id));
        let line = named.or_else(|| by_machine.get(record.cloud.as_ref()?)).copied();
        if let Some(line) = line {
            managed.insert(&line.node.id);
        }
        pairs.push(Pair { record: Some(record), line });
    }
    for line in live_nodes.filter(|line| !managed.contains(&line.node.id)) {
        pairs.push(Pair { record: None, line: Some(line) });
    }
    pairs
}

impl MachineKind {
    /// Takes what the node reports, and the rest from `offering`, which is the part of an offering's id after the name
    /// of its pool, such as `/m7i.large-spot-us-east-1a`.
    fn new(line: Option<&NodeStatusLine>, offering: Option<&str>) -> Self {
        let mut kind = Self::default();
        let offering = offering.and_then(|offering| offering.strip_prefix('/')).unwrap_or_default();
        for capacity_type in ["spot", "on-demand", "reserved"] {
            if let Some((instance_type, zone)) = offering.split_once(&format!("-{capacity_type}")) {
                instance_type.clone_into(&mut kind.instance_type);
                capacity_type.clone_into(&mut kind.capacity_type);
                zone.trim_start_matches('-').clone_into(&mut kind.zone);
            }
        }

        let Some(NodeStatusLine { node, .. }) = line else { return kind };
        let fields = [
            (INSTANCE_TYPE, &mut kind.instance_type),
            (ZONE, &mut kind.zone),
            (CAPACITY_TYPE, &mut kind.capacity_type),
        ];
        for (label, field) in fields {
            if let Some(value) = node.labels.get(label) {
                *field = value.to_string();
            }
        }
        if !node.instance_type.is_empty() {
            kind.instance_type.clone_from(&node.instance_type);
        }
        kind
    }
}

impl Row<'_> {
    /// In shadow mode, what would become of this node of Karpenter.
    pub(crate) fn preview(&self) -> Option<&NodePreview> {
        if self.record.is_some() {
            return None;
        }
        self.line?.preview.as_ref()
    }

    /// The utilization of the node's most utilized resource, in thousandths. `None` without a node, and for a Polars
    /// worker, which reports no usage.
    pub(crate) fn load(&self) -> Option<u16> {
        let resource = self.most_utilized_resource()?;
        Some(thousandths(self.used(resource), self.line?.node.total.get(resource)))
    }

    /// The pods on the node, largest first, with placeholders at the end.
    pub(crate) fn pod_shares(&self) -> Vec<PodShare> {
        let resource = self.most_utilized_resource().unwrap_or_default();
        let capacity = self.line.map(|line| line.node.total.get(resource)).unwrap_or_default();

        let mut shares = Vec::new();
        for pod in &self.pods {
            let spec = self.workload.pod_specs.get(pod.spec.index());
            shares.push(PodShare {
                name: pod.name.clone(),
                share: spec.map_or(0, |spec| thousandths(spec.requests.get(resource), capacity)),
                placeholder: spec.is_some_and(|spec| spec.priority < 0),
            });
        }
        shares.sort_by_key(|pod| (pod.placeholder, Reverse(pod.share)));
        shares
    }

    fn reports_usage(&self) -> bool {
        Vocabulary::from_kind(&self.workload.kind) != Vocabulary::Polars
    }

    fn most_utilized_resource(&self) -> Option<&str> {
        if !self.reports_usage() {
            return None;
        }
        let resources = capacity_resources(&self.line?.node.total);
        let (name, _) = resources.max_by_key(|&(name, total)| thousandths(self.used(name), total))?;
        Some(name)
    }

    /// How much of a resource the node's pods request, or its tasks and actors hold.
    fn used(&self, resource: &str) -> Quantity {
        let Some(NodeStatusLine { node, .. }) = self.line else { return Quantity::default() };
        node.total.get(resource).saturating_sub(node.available.get(resource))
    }
}

impl Totals {
    pub(crate) fn new<'r>(rows: impl IntoIterator<Item = &'r Row<'r>>) -> Self {
        let mut totals = Self::default();
        let mut used = BTreeMap::<&str, Quantity>::new();
        let mut capacity = BTreeMap::<&str, Quantity>::new();
        for row in rows {
            if row.record.is_some_and(|record| record.state == StateName::Queued) {
                continue;
            }
            totals.machines += 1;
            match row.price {
                Some(price) => totals.price += price,
                None => totals.unpriced += 1,
            }

            let Some(line) = row.line else { continue };
            if !row.reports_usage() {
                continue;
            }
            for (name, amount) in line.node.total.iter() {
                let Some(title) = summed_resource(name) else { continue };
                *used.entry(title).or_default() += row.used(name);
                *capacity.entry(title).or_default() += amount;
            }
        }

        for title in ["CPU", "memory", "GPU"] {
            if let Some(&amount) = capacity.get(title)
                && !amount.is_zero()
            {
                let percent = percent(thousandths(used[title], amount));
                totals.utilization.push(Utilization { resource: title.to_owned(), percent });
            }
        }
        totals
    }
}

/// The title under which a resource of Ray or Kubernetes is added up. `None` if it is left out of the totals.
fn summed_resource(name: &str) -> Option<&'static str> {
    match name {
        "cpu" | "CPU" => Some("CPU"),
        "memory" => Some("memory"),
        _ if name == "GPU" || name.ends_with("/gpu") => Some("GPU"),
        _ => None,
    }
}

/// Describes what would become of one of Karpenter's nodes after a handover.
pub(crate) fn preview_text(preview: &NodePreview, now: Timestamp, language: Language) -> String {
    let text = |reason: &Reason| language.reason(reason, Vocabulary::Kubernetes, now);
    match &preview.verdict {
        PreviewVerdict::Kept { reason: None } => tr!(language, "would be kept", "実運用なら残す"),
        PreviewVerdict::Kept { reason: Some(reason) } => {
            let why = text(reason);
            tr!(language, "would be kept: {why}", "実運用なら残す: {why}")
        }
        PreviewVerdict::Removed { reason } => {
            let why = text(reason);
            tr!(language, "would be removed or replaced: {why}", "実運用なら削除か置き換え: {why}")
        }
        PreviewVerdict::Refused { why } => {
            tr!(language, "would not be adopted: {why}", "引き継げない: {why}")
        }
    }
}

/// The resources that count towards utilization. This excludes the pod limit, Ray's object store, and Ray's internal
/// resources.
pub(crate) fn capacity_resources(total: &Resources) -> impl Iterator<Item = (&str, Quantity)> {
    total.iter().map(|(name, total)| (&**name, total)).filter(|(name, _)| {
        !is_ray_internal_resource(name) && !["pods", "object_store_memory"].contains(name)
    })
}

/// Whether Ray adds `resource` to identify a node, as with `node:10.0.0.1`, or as an alias for what a placement group
/// has reserved, as with `CPU_group_0_ID`.
pub(crate) fn is_ray_internal_resource(resource: &str) -> bool {
    let id = resource.rsplit('_').next().unwrap_or_default();
    let ends_with_id = id.len() >= 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    resource.starts_with("node:") || resource.contains("_group_") && ends_with_id
}

/// `part` in thousandths of `whole`, saturating at `u16::MAX`. If `whole` is zero, any nonzero `part` saturates.
pub(crate) fn thousandths(part: Quantity, whole: Quantity) -> u16 {
    match (part.as_ten_thousandths() * 1000).checked_div(whole.as_ten_thousandths().max(0)) {
        Some(share) => u16::try_from(share).unwrap_or(u16::MAX),
        None if part.is_zero() => 0,
        None => u16::MAX,
    }
}

/// Rounds thousandths to the nearest percent.
pub(crate) const fn percent(thousandths: u16) -> u16 {
    thousandths.saturating_add(5) / 10
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group's alias is fully used as soon as its actor runs, even if the node has many free CPUs.
    #[test]
    fn placement_groups_do_not_count_as_capacity() {
        let id = "5c1f0b7a9d3e4f6a8b2c4d6e8f0a01000000";
        let aliases = [format!("CPU_group_{id}"), format!("CPU_group_0_{id}"), format!("bundle_group_{id}")];
        let names = aliases.iter().map(String::as_str).chain(["CPU", "node:10.0.0.1", "user_group_a"]);
        let total: Resources = names.map(|name| (name, Quantity::units(1))).collect();

        let counted: Vec<&str> = capacity_resources(&total).map(|(name, _)| name).collect();

        assert_eq!(counted, ["CPU", "user_group_a"]);
    }
}
