//! Decides whether the worker processes on an SSH host belong to a given machine or are foreign. An unclaimed host may
//! run workers that were started by hand, and a claimed one may run other workers next to its machine's.
//!
//! A *machine* is one use of a host, which it holds through a *claim* file there; its [`ClaimRecord`] is Ostler's local
//! copy. The machine's processes are recognised by the launch token in their environment, or by their Ray node id.

use crate::claim::ClaimRecord;
use crate::inventory::HostState;
use ostler_install::{Raylet, Recipe};
use ostler_model::LaunchToken;
use serde_json::Value;

/// Whether installing with this template could stop other Ray nodes on the host: it runs `ray stop`, or uses Docker.
pub(crate) fn stops_ray(template: &Value) -> bool {
    let has_container =
        Recipe::from_template("", template).is_ok_and(|recipe| recipe.stop_command().is_some());
    has_container || template.to_string().contains("ray stop")
}

impl ClaimRecord {
    /// Whether processes with `token` belong to this machine. If a claim is lost and Ostler claims the running worker
    /// again, the new claim has a new token. The machine's id, `TOKEN@HOST`, then still has the token of its processes.
    pub(crate) fn has_token(&self, token: &LaunchToken) -> bool {
        let in_id = self.claim.id.as_str().split_once('@').map(|(token, _)| token);
        self.claim.token().as_ref() == Some(token) || in_id == Some(token.as_str())
    }

    fn owns(&self, raylet: &Raylet) -> bool {
        self.nodes.contains(&raylet.node) || raylet.token.as_ref().is_some_and(|token| self.has_token(token))
    }
}

impl HostState {
    /// Whether any process of `machine` is running on the host.
    pub(crate) fn has_processes_of(&self, machine: &ClaimRecord) -> bool {
        self.workers.raylets.iter().any(|raylet| machine.owns(raylet))
            || self.workers.tokens.iter().any(|token| machine.has_token(token))
    }

    /// Whether the raylet is the head of one of this Ostler's clusters.
    pub(crate) fn is_head(&self, raylet: &Raylet) -> bool {
        self.heads.values().any(|head| *head == raylet.node)
    }

    /// Describes a worker on the host that does not belong to `machine`, or any worker if `machine` is `None`.
    ///
    /// The head of one of this Ostler's clusters may share its host with a worker, so it counts only if `stops_ray`,
    /// which means that the caller's commands could stop it (see [`stops_ray`]).
    pub(crate) fn foreign_worker(&self, machine: Option<&ClaimRecord>, stops_ray: bool) -> Option<String> {
        let mut raylets =
            self.workers.raylets.iter().filter(|raylet| machine.is_none_or(|record| !record.owns(raylet)));
        if let Some(raylet) = raylets.find(|raylet| stops_ray || !self.is_head(raylet)) {
            let node: String = raylet.node.as_str().chars().take(8).collect();
            return Some(format!("Ray node {node} of the cluster at {}", raylet.gcs));
        }

        let mut tokens = self.workers.tokens.iter();
        let token = tokens.find(|token| machine.is_none_or(|record| !record.has_token(token)))?;
        Some(format!("the worker of launch {token}"))
    }
}
