//! The table of nodes that `ostler status` prints: one row for each node, with what will happen to it.

use crate::humanize::format_duration;
use crate::inventory::{self, MachineKind, Row, Totals, percent, preview_text};
use crate::language::Language;
use ostler_lifecycle::StateName;
use ostler_model::{NodeStatus, Price, Timestamp};
use ostler_planner::{InstanceReport, KubeKeepReason, Reason, Vocabulary};
use ostler_scaling::ray::types::KeepReason;
use ostler_wire::{PreviewVerdict, WorkloadStatus};
use std::collections::HashMap;
use std::net::IpAddr;

/// The nodes of one workload, and their sums.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTable {
    pub totals: Totals,
    pub rows: Vec<NodeRow>,
}

/// One node, or a machine that has no node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRow {
    /// The shortest name that tells the node from the others, and that `ostler explain` accepts. For a machine without a
    /// node, the id of Ostler's record.
    pub name: String,
    /// The name of the pool, without the offering. Empty for a node of no pool.
    pub pool: String,
    pub kind: MachineKind,
    /// The utilization of the most utilized resource, in percent. `None` if the workload does not report it.
    pub utilization: Option<u16>,
    /// The price per hour. `None` if it is unknown.
    pub price: Option<Price>,
    /// The node's state unless it is running as usual, and what the planner has decided about it.
    pub outlook: String,
    pub attention: Attention,
    /// Whether this is one of Karpenter's nodes, for which a shadow shows what it would do.
    pub is_previewed: bool,
}

/// How much a node matters to an operator, the most important first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attention {
    /// The machine has failed, or its node is not ready.
    Failed,
    /// The machine is starting or being removed.
    Changing,
    /// The node is unneeded, or closed to new pods.
    Unneeded,
    Steady,
    /// Ostler does not manage the node.
    Unmanaged,
}

/// Builds the table for a workload, in English.
pub fn node_table(workload: &WorkloadStatus, now: Timestamp) -> NodeTable {
    let rows = inventory::rows(workload);
    let vocabulary = Vocabulary::from_kind(&workload.kind);

    let mut short_name_counts: HashMap<&str, usize> = HashMap::new();
    for line in &workload.nodes {
        *short_name_counts.entry(short_node_name(line.node.id.as_str())).or_default() += 1;
    }

    let mut table = NodeTable { totals: Totals::new(&rows), rows: Vec::new() };
    for row in &rows {
        let node = row.line.map(|line| &line.node.id).or_else(|| row.record?.node.as_ref());
        let name = match node.map(|node| node.as_str()) {
            Some(id) if short_name_counts.get(short_node_name(id)) == Some(&1) => short_node_name(id),
            Some(id) => id,
            None => row.record.map_or("", |record| record.instance.as_str()),
        };
        table.rows.push(NodeRow {
            name: name.to_owned(),
            pool: row.pool.to_owned(),
            kind: row.kind.clone(),
            utilization: row.load().map(percent),
            price: row.price,
            outlook: outlook(row, vocabulary, now),
            attention: attention(row),
            is_previewed: row.preview().is_some(),
        });
    }
    table
}

/// A node's name without its domain, as `ip-10-0-1-7` for `ip-10-0-1-7.ec2.internal`. Of a Ray node's id, which has 56
/// hexadecimal digits, the first twelve are left. All commands accept this form.
pub fn short_node_name(id: &str) -> &str {
    if id.len() > 40 && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return &id[..12];
    }
    match id.split_once('.') {
        Some((host, _)) if !host.is_empty() && id.parse::<IpAddr>().is_err() => host,
        _ => id,
    }
}

/// The node's state if that is unusual, followed by the planner's decision.
fn outlook(row: &Row<'_>, vocabulary: Vocabulary, now: Timestamp) -> String {
    let mut parts = Vec::new();
    if let Some(record) = row.record
        && record.state != StateName::Running
    {
        parts.push(format!("{} for {}", record.state, format_duration(now.since(record.since))));
    } else if row.line.is_some_and(|line| line.node.status == NodeStatus::NotReady) {
        parts.push("not ready".to_owned());
    } else if row.line.is_some_and(|line| line.cordoned) {
        parts.push("cordoned".to_owned());
    }

    if let Some(record) = row.record {
        parts.extend(decision(record, vocabulary, now));
    } else if let Some(preview) = row.preview() {
        parts.push(preview_text(preview, now, Language::English));
    } else if row.line.is_some_and(|line| line.node.head) {
        parts.push(Reason::Kept { why: KeepReason::Head }.text(vocabulary, now));
    } else {
        parts.push(Reason::NodeKept { why: KubeKeepReason::Unmanaged }.text(vocabulary, now));
    }
    parts.join("; ")
}

/// The planner's reasons for a record and its earliest removal. What happens next comes first, because a narrow table
/// cuts off the end.
fn decision(record: &InstanceReport, vocabulary: Vocabulary, now: Timestamp) -> Vec<String> {
    let kept = record.kept.map(|why| Reason::Kept { why });
    let reason = record.reason.as_ref().or(kept.as_ref()).map(|reason| reason.text(vocabulary, now));
    let closed = record.closed.as_ref().map(|reason| reason.text(vocabulary, now));

    let Some(removal_at) = record.removal_at else { return closed.into_iter().chain(reason).collect() };
    let removal = if removal_at > now {
        format!("removed in {} at the earliest", format_duration(removal_at.since(now)))
    } else {
        "may be removed at any time".to_owned()
    };
    reason.into_iter().chain([removal]).chain(closed).collect()
}

fn attention(row: &Row<'_>) -> Attention {
    use StateName as S;
    let Some(record) = row.record else {
        return match row.preview().map(|preview| &preview.verdict) {
            Some(PreviewVerdict::Refused { .. }) => Attention::Failed,
            Some(PreviewVerdict::Removed { .. }) => Attention::Unneeded,
            Some(PreviewVerdict::Kept { .. }) => Attention::Steady,
            None => Attention::Unmanaged,
        };
    };

    let is_unready = row.line.is_some_and(|line| line.node.status == NodeStatus::NotReady);
    let is_unneeded = record.removal_at.is_some() || record.removal_wait.is_some() || record.closed.is_some();
    match record.state {
        S::AllocationFailed | S::AllocationTimedOut | S::InstallFailed | S::TerminationFailed => {
            Attention::Failed
        }
        S::Running if is_unready => Attention::Failed,
        S::Running if is_unneeded => Attention::Unneeded,
        S::Running => Attention::Steady,
        _ => Attention::Changing,
    }
}

#[cfg(test)]
mod tests {
    use super::short_node_name;

    #[test]
    fn a_short_name_lacks_the_domain_or_the_end_of_a_ray_id() {
        assert_eq!(short_node_name("ip-10-0-123-45.eu-west-1.compute.internal"), "ip-10-0-123-45");
        assert_eq!(short_node_name(&"0a".repeat(28)), "0a".repeat(6));
        for name in ["10.0.0.1", ".hidden", "gke-production-general-purpose-pool-1a2b3c4d-x9yz"] {
            assert_eq!(short_node_name(name), name);
        }
    }
}
