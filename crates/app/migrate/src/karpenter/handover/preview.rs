//! Shows what a handover that replaces the nodes would do, before it changes anything.

use super::old_node::OldNode;
use super::{Handover, NodePoolNames, Run, blocker, switch};
use crate::common::handover::{HandoverError, section, short_section};
use crate::karpenter::differences;
use ostler_kube_client::Connection;
use ostler_model::pluralize;

impl Handover {
    /// The lines that say which nodes would be drained, and how many pods that evicts. Neither autoscaler is asked, so
    /// the handover itself may still leave a node whose pods would get no other.
    ///
    /// # Errors
    /// A NodePool does not exist, or the API server refused or did not answer.
    pub async fn preview(
        &self,
        connection: &Connection,
        names: &NodePoolNames,
    ) -> Result<Vec<String>, HandoverError> {
        let mut run = Run::new(*self, connection.client()?, names, &|_| {});
        let pools = switch::read(&run.client).await?;
        run.selected = switch::select(&pools, names)?;

        let title = match (self.is_to_karpenter, names.is_empty()) {
            (true, _) => "NodePools to restore",
            (false, true) => "NodePools to stop, if Ostler has a pool for them",
            (false, false) => "NodePools to stop",
        };
        let mut lines = section(title, run.selected.iter().cloned());
        if !self.is_to_karpenter {
            lines.extend(differences::preview(&run.client, pools.with_names(&run.selected)).await);
        }
        if self.keep_nodes {
            lines.push("No node is drained.".to_owned());
            return Ok(lines);
        }

        let mut drained = Vec::new();
        let mut left = Vec::new();
        let mut pod_count = 0;
        for (name, claim) in run.old_claims().await? {
            let node = OldNode::read(&run.client, &claim).await?;
            if let Some(why) = blocker::find(&run.client, self, &node, &claim, &pools.0).await? {
                left.push(format!("nodeclaim/{name}: {why}"));
            } else {
                pod_count += node.pods.len();
                drained.push(format!("nodeclaim/{name}: {}", pluralize(node.pods.len(), "pod")));
            }
        }

        let summary = format!(
            "This evicts up to {} from {}. With --in-place, the nodes change hands as they are, and no pod is evicted.",
            pluralize(pod_count, "pod"),
            pluralize(drained.len(), "node")
        );
        lines.extend(short_section("Nodes to drain and delete", drained));
        lines.extend(short_section("Nodes to leave as they are", left));
        lines.push(summary);
        Ok(lines)
    }
}
