//! Whose workers run on a host. A host without a claim is not therefore free, and not all that runs under a claim is its machine's. Pure.

use crate::inventory::State;
use crate::map::Record;
use ostler_install::{Raylet, Recipe};
use ostler_model::LaunchToken;
use serde_json::Value;

/// Would the commands of this template end another Ray node on the same host?
pub(crate) fn stops_ray(template: &Value) -> bool {
    let has_container = Recipe::of("", template).is_ok_and(|recipe| recipe.stop_command().is_some());
    has_container || template.to_string().contains("ray stop")
}

impl Record {
    /// A worker whose claim was lost is taken over under its old id, which begins with the token of its processes.
    pub(crate) fn has_token(&self, token: &LaunchToken) -> bool {
        let in_id = self.claim.id.as_str().split_once('@').map(|(token, _)| token);
        self.claim.token().as_ref() == Some(token) || in_id == Some(token.as_str())
    }

    fn owns(&self, raylet: &Raylet) -> bool {
        self.nodes.contains(&raylet.node) || raylet.token.as_ref().is_some_and(|token| self.has_token(token))
    }
}

impl State {
    /// Does anything of this machine still run?
    pub(crate) fn runs(&self, machine: &Record) -> bool {
        self.workers.raylets.iter().any(|raylet| machine.owns(raylet))
            || self.workers.tokens.iter().any(|token| machine.has_token(token))
    }

    pub(crate) fn is_head(&self, raylet: &Raylet) -> bool {
        self.heads.values().any(|head| *head == raylet.node)
    }

    /// Describes a worker that is not this machine's. The head of our own cluster may share its host with a worker, so it only counts
    /// against commands that would stop it.
    pub(crate) fn stranger(&self, machine: Option<&Record>, stops_ray: bool) -> Option<String> {
        let mut raylets = self.workers.raylets.iter().filter(|one| machine.is_none_or(|own| !own.owns(one)));
        if let Some(raylet) = raylets.find(|raylet| stops_ray || !self.is_head(raylet)) {
            let node: String = raylet.node.as_str().chars().take(8).collect();
            return Some(format!("Ray node {node} of the cluster at {}", raylet.gcs));
        }
        let mut tokens = self.workers.tokens.iter();
        let token = tokens.find(|token| machine.is_none_or(|own| !own.has_token(token)))?;
        Some(format!("the worker of launch {token}"))
    }
}
