//! The NodePools from which pools were converted. Ostler's claims carry their names, so that pods can select them and
//! Karpenter reports their drift.

use crate::claim::AZURE;
use crate::node_pool::{self, HASH, HASH_VERSION};
use crate::renewal::drift;
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};
use ostler_config::{NodeClaimsTemplate, NodePoolOrigin};
use ostler_kube_client::fields::name;
use ostler_kube_client::{created_at, timestamp};
use ostler_model::kube::NODE_POOL;
use ostler_model::{Labels, Millis};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const DRIFT_OF_AN_EDIT: [&str; 2] = ["NodePoolDrifted", "RequirementsDrifted"];
/// A launch that was planned with the earlier settings has its claim by then, also by the clock of the API server.
const LAUNCHED_WITHIN: Millis = Millis::secs(30);

/// Why a claim of a followed pool is due for renewal. Only those from before the NodePool's last change are, so the
/// renewals end even if new nodes drift too.
pub(crate) fn why_outdated(origin: &NodePoolOrigin, claim: &DynamicObject) -> Option<String> {
    let changed_at = timestamp(origin.changed_at.as_ref()?.parse().ok()?);
    let reason = drift(claim).filter(|drift| DRIFT_OF_AN_EDIT.contains(&&*drift.reason))?.reason;
    (created_at(claim)? < changed_at + LAUNCHED_WITHIN).then(|| format!("Karpenter reports {reason}"))
}

/// Whether the NodePool has changed since it was converted.
fn has_changed(origin: &NodePoolOrigin, pool: &Value) -> bool {
    let annotation = |key: &str| pool["metadata"]["annotations"][key].as_str();
    origin.hash.is_some()
        && origin.hash_version.as_deref() == annotation(HASH_VERSION)
        && origin.hash.as_deref() != annotation(HASH)
}

#[derive(Debug)]
pub struct NodePools(pub Vec<Value>);

impl NodePools {
    pub async fn read(client: &kube::Client) -> Result<Self, kube::Error> {
        let listed = node_pool::api(client.clone()).list(&ListParams::default()).await?;
        Ok(Self(listed.iter().map(|pool| json!(pool)).collect()))
    }

    pub fn get(&self, wanted: &str) -> Option<&Value> {
        self.0.iter().find(|pool| name(pool) == wanted)
    }

    pub fn names(&self, is_wanted: impl Fn(&Value) -> bool) -> BTreeSet<String> {
        self.0.iter().filter(|pool| is_wanted(pool)).map(|pool| name(pool).to_owned()).collect()
    }

    pub fn among(&self, names: &BTreeSet<String>) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(|pool| names.contains(name(pool)))
    }

    /// Whether the NodePool exists and is still as it was converted.
    pub(crate) fn is_unchanged(&self, origin: &NodePoolOrigin) -> bool {
        self.get(&origin.name).is_some_and(|pool| !has_changed(origin, pool))
    }

    /// The label that [`Self::vet`] will take off the claims of this template.
    pub(crate) fn withheld_label(&self, template: &NodeClaimsTemplate) -> Option<Labels> {
        let name = template.node_pool.as_ref().filter(|origin| !origin.followed)?.name.as_str();
        node_pool::objection(self.get(name), &json!(template.node_class))?;
        Some([(NODE_POOL.into(), name.into())].into())
    }

    /// Takes the NodePool's name off a new claim that must not have it.
    pub(crate) fn vet(&self, claim: &mut DynamicObject) {
        let Some(name) = claim.labels().get(NODE_POOL) else { return };
        let class = &claim.data["spec"]["nodeClassRef"];
        if node_pool::objection(self.get(name), class).is_none() {
            return;
        }

        if class["group"] == AZURE {
            claim.labels_mut().insert(NODE_POOL.to_owned(), String::new());
        } else {
            claim.labels_mut().remove(NODE_POOL);
        }
        if let Some(requirements) = claim.data["spec"]["requirements"].as_array_mut() {
            requirements.retain(|one| one["key"] != NODE_POOL);
        }
    }

    /// What has become of the NodePool since it was converted.
    pub(crate) fn warning(&self, template: &NodeClaimsTemplate) -> Option<String> {
        let origin = template.node_pool.as_ref().filter(|origin| !origin.followed)?;
        let (name, pool) = (&origin.name, self.get(&origin.name));
        if pool.is_some_and(node_pool::is_static) {
            return None;
        }

        if let Some(why) = node_pool::objection(pool, &json!(template.node_class)) {
            return Some(format!(
                "NodePool {name} {why}, so new nodes lack the label {NODE_POOL}, and their drift is not noticed. \
                 Pods that select this NodePool get no new node [OSTLER-P628]"
            ));
        }
        has_changed(origin, pool?).then(|| {
            format!("NodePool {name} has changed since it was converted, which also hides new images. Convert it again [OSTLER-P628]")
        })
    }

    /// A warning for each NodePool that should be stopped, because Ostler scales it or has stopped it before.
    pub(crate) fn rivals(&self, is_converted: impl Fn(&str) -> bool) -> Vec<String> {
        let should_rest = |pool: &&Value| {
            is_converted(name(pool)) && !node_pool::is_static(pool) || node_pool::is_handed_over(pool)
        };
        let warning = |pool: &Value| {
            format!(
                "NodePool {0} is not stopped, so Karpenter scales it too. Run `ostler handover --from-karpenter --in-place {0}`. If \
                 GitOps manages it, then add this to its manifest: {1} [OSTLER-P627]",
                name(pool),
                node_pool::patch_for_git(pool)
            )
        };
        self.0.iter().filter(should_rest).filter(|pool| !node_pool::is_stopped(pool)).map(warning).collect()
    }
}

/// These are the hashes that were converted, so that a later change of the NodePool is not hidden.
pub(crate) fn hashes(origin: &NodePoolOrigin) -> impl Iterator<Item = (String, String)> {
    let all = [(HASH, &origin.hash), (HASH_VERSION, &origin.hash_version)];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value.clone()?)))
}
