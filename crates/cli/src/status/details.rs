//! The tables that only `ostler status --verbose` prints: Ostler's record of each machine, and each node as its workload
//! reports it.

use super::layout::{Layout, dash_if_empty};
use crate::output::Output;
use ostler_console::{MachineView, NodeView, WorkloadView};
use std::io;

pub(super) fn print_tables(workload: &WorkloadView, layout: Layout, out: &mut Output) -> io::Result<()> {
    let pool_header = workload.pool_term.to_uppercase();

    let headers = ["ID", &pool_header, "STATE", "FOR", "LAUNCHED FOR", "MACHINE", "NODE"];
    let rows: Vec<_> = workload.machines.iter().map(machine_row).collect();
    layout.print_table(&headers, &rows, out)?;

    let headers = ["NODE", &pool_header, "STATUS", "IDLE", "ADDRESS", "USED", "ACTIVITY"];
    let rows: Vec<_> = workload.nodes.iter().map(node_row).collect();
    layout.print_table(&headers, &rows, out)
}

fn machine_row(machine: &MachineView) -> Vec<String> {
    let cause = machine.launched_for.map(|cause| cause.to_string());
    vec![
        machine.instance.clone(),
        machine.pool.clone(),
        machine.state.to_string(),
        machine.since.clone(),
        or_dash(cause.as_deref()),
        or_dash(machine.cloud.as_deref()),
        or_dash(machine.node.as_deref()),
    ]
}

fn node_row(node: &NodeView) -> Vec<String> {
    let name = if node.head { format!("{} (head)", node.node) } else { node.node.clone() };
    vec![
        name,
        dash_if_empty(&node.pool),
        node.status.clone(),
        or_dash(node.idle.as_deref()),
        dash_if_empty(&node.address),
        dash_if_empty(&node.used.join(", ")),
        dash_if_empty(&node.activity.join("; ")),
    ]
}

fn or_dash(text: Option<&str>) -> String {
    dash_if_empty(text.unwrap_or_default())
}
