//! The watched NodeClaims and NodePools of a cluster. The provider and the follower of NodePools read the same cache,
//! so each kind is watched once.

use crate::{claim, node_pool};
use kube::api::{DynamicObject, ObjectMeta};
use ostler_kube_client::{Connection, KubeError, SITE_LABEL, WatchCache, address};
use ostler_model::Access;
use ostler_model::kube::{CONVERTED_FROM, INSTANCE_TYPE, NODE_POOL};
use ostler_provider::tags;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// The labels of a claim that readers of the cache use.
const LABELS: [&str; 4] = [SITE_LABEL, NODE_POOL, CONVERTED_FROM, INSTANCE_TYPE];
/// The annotations of a claim that readers of the cache use.
const ANNOTATIONS: [&str; 9] = [
    tags::SITE,
    tags::WORKLOAD,
    tags::POOL,
    tags::INSTANCE,
    tags::ATTEMPT,
    tags::KIND,
    tags::TOKEN,
    claim::REQUESTED_TYPE,
    claim::TERMINATION_TIMESTAMP,
];
/// The conditions of a claim that readers of the cache use.
const CONDITIONS: [&str; 3] = ["Launched", "Ready", "Drifted"];

/// Karpenter's objects in one cluster.
#[derive(Debug)]
pub struct KarpenterCache {
    /// All NodeClaims, including those that are not Ostler's. Each has only the fields that listings need.
    pub claims: WatchCache<DynamicObject>,
    pub node_pools: WatchCache<Value>,
}

impl KarpenterCache {
    /// A warning if one of the kinds is listed again and again, because it may not be watched.
    pub(crate) fn permission_warning(&self) -> Option<String> {
        let kinds = match (self.claims.is_watch_forbidden(), self.node_pools.is_watch_forbidden()) {
            (true, true) => "NodeClaims and NodePools",
            (true, false) => "NodeClaims",
            (false, true) => "NodePools",
            (false, false) => return None,
        };
        Some(format!(
            "Ostler may not watch the {kinds}, so it lists them every few seconds, which loads the API server. Apply \
             deploy/karpenter.yaml [OSTLER-P635]"
        ))
    }
}

/// Hands out one [`KarpenterCache`] for each cluster. Clones share the caches, and a cache lives while it has a user.
#[derive(Debug, Clone, Default)]
pub struct KarpenterCaches(Arc<Mutex<Vec<CacheEntry>>>);

#[derive(Debug)]
struct CacheEntry {
    connection: Connection,
    /// The address of the API server. An edit of the kubeconfig can point the same connection to another cluster.
    server: String,
    cache: Weak<KarpenterCache>,
}

impl KarpenterCaches {
    /// Returns the cache of a cluster, or creates it without sending a request. Must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// There is no way to connect.
    pub fn open(&self, connection: &Connection) -> Result<Arc<KarpenterCache>, KubeError> {
        let connection =
            Connection { context: connection.context_name(), access: Access::ReadOnly, ..connection.clone() };
        let server = address(&connection.config()?.cluster_url);

        let mut entries = self.0.lock();
        entries.retain(|entry| entry.cache.strong_count() > 0);
        let existing = entries.iter().find(|entry| entry.connection == connection && entry.server == server);
        if let Some(cache) = existing.and_then(|entry| entry.cache.upgrade()) {
            return Ok(cache);
        }

        let client = connection.client()?;
        let cache = Arc::new(KarpenterCache {
            claims: WatchCache::new(client.clone(), &claim::api_resource(), trim_claim),
            node_pools: WatchCache::new(client, &node_pool::api_resource(), node_pool::with_type),
        });
        entries.push(CacheEntry { connection, server, cache: Arc::downgrade(&cache) });
        Ok(cache)
    }
}

/// Reduces a claim to the fields that listings need. Most of a whole claim is its list of allowed instance types.
///
/// This cannot fail, because a claim that is missing from the cache would count as terminated.
fn trim_claim(claim: Value) -> DynamicObject {
    let metadata = &claim["metadata"];
    let metadata = ObjectMeta {
        name: metadata["name"].as_str().map(str::to_owned),
        uid: metadata["uid"].as_str().map(str::to_owned),
        creation_timestamp: Deserialize::deserialize(&metadata["creationTimestamp"]).ok(),
        deletion_timestamp: Deserialize::deserialize(&metadata["deletionTimestamp"]).ok(),
        labels: Some(select_strings(&metadata["labels"], &LABELS)),
        annotations: Some(select_strings(&metadata["annotations"], &ANNOTATIONS)),
        ..ObjectMeta::default()
    };

    let all_conditions = claim["status"]["conditions"].as_array().into_iter().flatten();
    let conditions: Vec<&Value> =
        all_conditions.filter(|condition| CONDITIONS.iter().any(|kind| condition["type"] == *kind)).collect();
    let data = json!({
        "spec": {"nodeClassRef": claim["spec"]["nodeClassRef"], "expireAfter": claim["spec"]["expireAfter"]},
        "status": {"nodeName": claim["status"]["nodeName"], "conditions": conditions},
    });
    DynamicObject { types: None, metadata, data }
}

/// The entries of a JSON object that have one of these keys and a string as their value.
fn select_strings(object: &Value, keys: &[&str]) -> BTreeMap<String, String> {
    keys.iter().filter_map(|&key| Some((key.to_owned(), object[key].as_str()?.to_owned()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claim::to_machine;
    use crate::renewal::{drift, expires_at};

    #[test]
    fn a_trimmed_claim_is_small_and_is_the_same_machine() {
        let condition = |kind: &str| json!({"type": kind, "status": "True", "reason": kind, "lastTransitionTime": "2026-01-02T00:00:00Z"});
        let types: Vec<String> = (0..600).map(|number| format!("m{number}.large")).collect();
        let conditions = ["Launched", "Registered", "Initialized", "Ready", "Drifted"].map(condition);
        let whole = json!({
            "metadata": {
                "name": "i-1-1", "creationTimestamp": "2026-01-01T00:00:00Z", "deletionTimestamp": "2026-01-03T00:00:00Z",
                "labels": {SITE_LABEL: "here", INSTANCE_TYPE: "m6a.large", "team": "blue"},
                "annotations": {
                    tags::SITE: "here", tags::WORKLOAD: "prod", tags::POOL: "web/m6i.large-spot-a", tags::INSTANCE: "i-1",
                    tags::ATTEMPT: "1", tags::KIND: "worker", tags::TOKEN: "i-1.1", claim::REQUESTED_TYPE: "m6i.large",
                    claim::TERMINATION_TIMESTAMP: "2026-01-04T00:00:00Z", "note": "x".repeat(5000),
                },
            },
            "spec": {"expireAfter": "720h", "requirements": [{"key": INSTANCE_TYPE, "operator": "In", "values": types}]},
            "status": {"nodeName": "ip-10-0-0-2", "conditions": conditions, "capacity": {"cpu": "2"}},
        });
        let trimmed = trim_claim(whole.clone());
        let whole: DynamicObject = serde_json::from_value(whole).expect("a claim");

        let machine = to_machine("here", &trimmed, false).expect("it is ours").expect("it has all tags");
        assert_eq!(Some(Ok(machine)), to_machine("here", &whole, false));
        assert_eq!((drift(&trimmed), expires_at(&trimmed)), (drift(&whole), expires_at(&whole)));
        assert!(json!(trimmed).to_string().len() < 1200, "{}", json!(trimmed));
    }
}
