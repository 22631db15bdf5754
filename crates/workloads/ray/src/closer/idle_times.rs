//! Keeps the idle times of nodes running through resizes. Ray restarts a node's idle time whenever its size changes, so
//! closing or reopening an idle node would otherwise delay its removal by up to a whole idle timeout.

use super::records::Records;
use ostler_model::{Millis, Node, NodeId, NodeStatus};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How much the start of one idle period can differ between two of Ray's reports.
const JITTER: Duration = Duration::from_secs(2);

/// The idle nodes of the last observation.
#[derive(Debug, Default)]
pub(crate) struct IdleTimes(BTreeMap<NodeId, IdlePeriod>);

#[derive(Debug, Clone, Copy)]
struct IdlePeriod {
    /// When the period began according to Ray.
    reported_start: Instant,
    /// By how much resizes have moved that start.
    hidden: Duration,
}

impl IdleTimes {
    /// Adds to each idle node the time that resizes have hidden. A node that has a record is closed or was just
    /// reopened, so a later start of its idle time is taken for a resize, and not for a task between two observations.
    pub(crate) fn correct(&mut self, records: &Records, nodes: &mut [Node], now: Instant) {
        let earlier = std::mem::take(&mut self.0);
        for node in nodes.iter_mut().filter(|node| node.status == NodeStatus::Idle) {
            let Some(reported_start) = now.checked_sub(Duration::from_millis(node.idle.0)) else { continue };
            let mut period = IdlePeriod { reported_start, hidden: Duration::ZERO };
            if let Some(earlier) = earlier.get(&node.id) {
                let moved_by = reported_start.saturating_duration_since(earlier.reported_start);
                if moved_by <= JITTER {
                    period = *earlier;
                } else if records.contains_key(&node.id) {
                    period.hidden = earlier.hidden + moved_by;
                }
            }
            node.idle = Millis(node.idle.0 + period.hidden.as_millis() as u64);
            self.0.insert(node.id.clone(), period);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::closer::records::Record;
    use crate::map::workload_state;
    use crate::proto::autoscaler::{self as ray, ClusterResourceState, NodeState};
    use ostler_model::Quantity;

    #[test]
    fn a_resize_does_not_restart_the_idle_time_but_a_task_does() {
        let start = Instant::now();
        let mut times = IdleTimes::default();
        // Each row has the second of an observation, whether the node has a record, and the reported and real idle
        // time.
        for (second, has_record, reported, expected) in [
            (10, false, 10, 10),
            (12, true, 1, 12),
            (60, true, 1, 60),
            (70, false, 11, 70),
            (80, false, 3, 3),
        ] {
            let status = ray::NodeStatus::Idle.into();
            let node = NodeState {
                node_id: vec![1],
                status,
                idle_duration_ms: reported * 1000,
                ..Default::default()
            };
            let state = ClusterResourceState { node_states: vec![node], ..Default::default() };
            let mut nodes = workload_state(state).nodes.to_vec();
            let mut records = Records::new();
            if has_record {
                records.insert(NodeId::new("01"), Record { cpus: Quantity::ONE, left: None });
            }

            times.correct(&records, &mut nodes, start + Duration::from_secs(second));
            assert_eq!(nodes[0].idle, Millis::secs(expected), "at {second} s");
        }
    }
}
