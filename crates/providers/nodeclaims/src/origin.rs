//! Compares Ostler's pools with the Karpenter NodePools from which they were converted (their origins).
//!
//! Ostler's NodeClaims ("claims") carry the NodePool's name in the label `karpenter.sh/nodepool`, so that pods can
//! select it and Karpenter reports drift. This module decides when a claim must not have that label, and writes the
//! warnings about NodePools that have changed or that Karpenter should no longer scale.
//!
//! A pool is "followed" if Ostler converts it again whenever its NodePool changes (`follow_node_pools`). Other pools
//! were converted once into `ostler.yaml`, and can fall behind their NodePool. A NodePool is "stopped" if its limit and
//! disruption budget are zero, so that Karpenter neither launches nor removes its nodes. `ostler handover` stops a
//! NodePool when it transfers ("hands over") the NodePool to Ostler.

use crate::claim::AZURE_GROUP;
use crate::node_pool::{self, HASH, HASH_VERSION};
use crate::renewal::{NODE_POOL_DRIFTED, drift};
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};
use ostler_config::{NodeClaimsTemplate, NodePoolOrigin};
use ostler_kube_client::fields::name;
use ostler_kube_client::{created_at, timestamp};
use ostler_model::kube::NODE_POOL;
use ostler_model::{Labels, Millis};
use ostler_provider::tags;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The reasons of the `Drifted` condition that an edit of the NodePool causes.
const EDIT_DRIFT_REASONS: [&str; 2] = [NODE_POOL_DRIFTED, "RequirementsDrifted"];
/// A claim that is created up to this long after Ostler has seen an edit of the NodePool may still have the old spec,
/// because its launch was planned earlier. This also allows for the clock skew of the API server.
const LAUNCHED_WITHIN: Millis = Millis::secs(30);

/// Why a claim of a followed pool must be replaced after an edit of its NodePool, or `None` if it need not be.
///
/// Only adopted claims and those from before the last edit are replaced, to avoid an endless replacement loop if new
/// nodes drift too. An adopted claim can have drifted through an edit that Ostler has never seen.
pub(crate) fn why_outdated(origin: &NodePoolOrigin, claim: &DynamicObject) -> Option<String> {
    let reason = drift(claim).filter(|drift| EDIT_DRIFT_REASONS.contains(&&*drift.reason))?.reason;

    // Only a followed pool has `changed_at`: the time at which Ostler last saw the NodePool's template change.
    let changed_at = origin.changed_at.as_ref().and_then(|time| time.parse().ok()).map(timestamp);
    let is_older = changed_at
        .zip(created_at(claim))
        .is_some_and(|(changed, created)| created < changed + LAUNCHED_WITHIN);
    (is_older || (origin.followed && is_adopted(claim))).then(|| format!("Karpenter reports {reason}"))
}

/// Whether the claim has drifted for its hash, and a replacement would get that same hash. This lasts a moment after
/// each edit of a followed NodePool, because Karpenter can report the drift before Ostler has read the edit.
pub(crate) fn would_drift_again(origin: &NodePoolOrigin, claim: &DynamicObject) -> bool {
    drift(claim).is_some_and(|drift| drift.reason == NODE_POOL_DRIFTED)
        && origin.hash.as_ref().is_some_and(|hash| claim.annotations().get(HASH) == Some(hash))
}

/// Whether Ostler has the claim from a handover, which makes its name the instance id. The name of a claim that Ostler
/// has launched also contains the number of the attempt.
fn is_adopted(claim: &DynamicObject) -> bool {
    claim.annotations().get(tags::INSTANCE) == Some(&claim.name_any())
}

/// Whether the NodePool's hash has changed since it was converted. Hashes of different versions are not compared.
fn has_changed(origin: &NodePoolOrigin, pool: &Value) -> bool {
    let annotation = |key: &str| pool["metadata"]["annotations"][key].as_str();
    origin.hash.is_some()
        && origin.hash_version.as_deref() == annotation(HASH_VERSION)
        && origin.hash.as_deref() != annotation(HASH)
}

/// All NodePools of a cluster, as JSON.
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

    /// The names of the NodePools that satisfy a predicate.
    pub fn names(&self, is_wanted: impl Fn(&Value) -> bool) -> BTreeSet<String> {
        self.0.iter().filter(|pool| is_wanted(pool)).map(|pool| name(pool).to_owned()).collect()
    }

    pub fn with_names(&self, names: &BTreeSet<String>) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(|pool| names.contains(name(pool)))
    }

    /// Whether the NodePool exists and is still as it was converted.
    pub(crate) fn is_unchanged(&self, origin: &NodePoolOrigin) -> bool {
        self.get(&origin.name).is_some_and(|pool| !has_changed(origin, pool))
    }

    /// The label that [`Self::strip_invalid_label`] will remove from the claims of this template. `None` if the claims
    /// keep it, as those of a followed pool always do.
    pub(crate) fn withheld_label(&self, template: &NodeClaimsTemplate) -> Option<Labels> {
        let name = template.node_pool.as_ref().filter(|origin| !origin.followed)?.name.as_str();
        // Return `None` if nothing prevents the claims from belonging to the NodePool.
        node_pool::membership_blocker(self.get(name), &json!(template.node_class))?;
        Some([(NODE_POOL.into(), name.into())].into())
    }

    /// Removes the NodePool label and requirement from a new claim that [cannot belong](node_pool::membership_blocker)
    /// to that NodePool.
    pub(crate) fn strip_invalid_label(&self, claim: &mut DynamicObject) {
        let Some(name) = claim.labels().get(NODE_POOL) else { return };
        let class = &claim.data["spec"]["nodeClassRef"];
        if node_pool::membership_blocker(self.get(name), class).is_none() {
            return;
        }

        // Karpenter's Azure provider lists only machines that have the label, so there it stays with an empty value.
        if class["group"] == AZURE_GROUP {
            claim.labels_mut().insert(NODE_POOL.to_owned(), String::new());
        } else {
            claim.labels_mut().remove(NODE_POOL);
        }
        if let Some(requirements) = claim.data["spec"]["requirements"].as_array_mut() {
            requirements.retain(|requirement| requirement["key"] != NODE_POOL);
        }
    }

    /// A warning if the template's NodePool was deleted or changed after the conversion. A followed pool gets none,
    /// because it is converted again. Nor does a static NodePool, whose label Ostler's claims never have.
    pub(crate) fn change_warning(&self, template: &NodeClaimsTemplate) -> Option<String> {
        let origin = template.node_pool.as_ref().filter(|origin| !origin.followed)?;
        let name = &origin.name;
        let pool = self.get(name);
        if pool.is_some_and(node_pool::is_static) {
            return None;
        }

        if let Some(why) = node_pool::membership_blocker(pool, &json!(template.node_class)) {
            return Some(format!(
                "NodePool {name} {why}, so new nodes lack the label {NODE_POOL}, and their drift is not noticed. \
                 Pods that select this NodePool get no new node [OSTLER-P628]"
            ));
        }
        // Karpenter reports only one drift reason. Once the hash differs, it no longer reports that a newer image
        // exists.
        has_changed(origin, pool?).then(|| {
            format!("NodePool {name} has changed since it was converted, which also hides new images. Convert it again [OSTLER-P628]")
        })
    }

    /// A warning for each NodePool that Karpenter still scales, although Ostler scales it too, or although a handover
    /// has stopped it (GitOps may have reverted that).
    pub(crate) fn not_stopped_warnings(&self, is_scaled_by_ostler: impl Fn(&str) -> bool) -> Vec<String> {
        let mut warnings = Vec::new();
        for pool in &self.0 {
            let name = name(pool);
            // Karpenter may keep running a static NodePool, because Ostler launches nothing for it meanwhile.
            let should_be_stopped =
                (is_scaled_by_ostler(name) && !node_pool::is_static(pool)) || node_pool::is_handed_over(pool);
            if should_be_stopped && !node_pool::is_stopped(pool) {
                warnings.push(format!(
                    "NodePool {0} is not stopped, so Karpenter scales it too. Run `ostler handover --from-karpenter --in-place {0}`. If \
                     GitOps manages it, then add this to its manifest: {1} [OSTLER-P627]",
                    name,
                    node_pool::stop_patch(pool)
                ));
            }
        }
        warnings
    }
}

/// The hash annotations of a new claim. They have the values from the time of the conversion, so that Karpenter reports
/// a later change of the NodePool as drift.
pub(crate) fn hash_annotations(origin: &NodePoolOrigin) -> impl Iterator<Item = (String, String)> {
    let all = [(HASH, &origin.hash), (HASH_VERSION, &origin.hash_version)];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value.clone()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(followed: bool) -> NodePoolOrigin {
        NodePoolOrigin {
            name: "general".into(),
            hash: None,
            hash_version: None,
            renew_drifted: true,
            followed,
            changed_at: None,
        }
    }

    #[test]
    fn drift_from_before_the_handover_is_renewed_but_not_that_of_new_claims() {
        let is_outdated = |name: &str, instance: &str, followed: bool| {
            let drifted = json!({"type": "Drifted", "status": "True", "reason": "NodePoolDrifted"});
            let metadata = json!({"name": name, "annotations": {tags::INSTANCE: instance}});
            let claim = json!({"metadata": metadata, "status": {"conditions": [drifted]}});
            why_outdated(&origin(followed), &serde_json::from_value(claim).unwrap()).is_some()
        };

        assert!(is_outdated("general-x7k2p", "general-x7k2p", true));
        assert!(!is_outdated("general-x7k2p", "general-x7k2p", false));
        assert!(!is_outdated("i-1-1", "i-1", true));
    }

    #[test]
    fn a_replacement_would_drift_too_until_the_new_hash_is_known() {
        let drifted = json!({"type": "Drifted", "status": "True", "reason": "NodePoolDrifted"});
        let metadata = json!({"name": "adopted", "annotations": {tags::INSTANCE: "adopted", HASH: "old"}});
        let claim = json!({"metadata": metadata, "status": {"conditions": [drifted]}});
        let claim = serde_json::from_value(claim).unwrap();

        for (hash, drifts_again) in [("old", true), ("new", false)] {
            let origin = NodePoolOrigin { hash: Some(hash.into()), ..origin(true) };
            assert_eq!(would_drift_again(&origin, &claim), drifts_again, "{hash}");
        }
    }
}
