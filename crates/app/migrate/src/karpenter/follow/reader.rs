//! Reads the NodePools and Ostler's own NodeClaims from their watches, and polls the API server for the other inputs of
//! the conversion: node classes, GPU time slicing, Karpenter's settings, and the URL of its prices.

use crate::karpenter::convert::GPU_REPLICAS;
use crate::karpenter::installation::{self, Installation};
use crate::karpenter::service::{self, DEFAULT_METRICS_URL};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::fields::text;
use ostler_kube_client::{Connection, KubeError, status_code};
use ostler_model::WorkloadId;
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, label_value};
use ostler_provider::tags;
use ostler_provider_nodeclaims::{KarpenterCache, KarpenterCaches, claim};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The interval between searches for Karpenter's Service and pods, and for nodes with GPU time slicing. These are
/// costly in a large cluster.
const SEARCH_INTERVAL: Duration = Duration::from_secs(20);
/// The timeout of each stage of a poll: the NodeClaims, the NodePools, all node classes, and the search.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const PERMISSIONS: &str = "the permissions in docs/providers/karpenter.md";

/// The result of one poll of the cluster.
#[derive(Debug, Clone)]
pub struct Observation {
    /// All NodePools, or the reason why they could not be listed.
    pub(super) node_pools: Result<Vec<Value>, String>,
    /// The node classes of the NodePools. The key is the JSON text of [`class_reference`].
    pub(super) classes: BTreeMap<String, ClassLookup>,
    /// The nodes with GPU time slicing, reduced to the labels of their NodePool and slice count, without duplicates.
    pub(super) nodes: Vec<Value>,
    pub(super) installation: Installation,
    /// The URL of Karpenter's metrics. `None` if Karpenter exports no prices, or no search has finished yet.
    pub(super) prices_url: Option<String>,
    /// Ostler's machines by the name of their NodePool. `None` if this poll did not list them.
    pub(super) fleets: Option<BTreeMap<String, Fleet>>,
}

/// The result of reading a node class. Each string is a phrase that follows the name of the class in a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ClassLookup {
    Found(Value),
    /// The class does not exist, or Ostler may not read it.
    Absent(String),
    /// The API server has failed, so it is not known whether the class exists.
    Unknown(String),
}

/// Ostler's machines of one NodePool.
#[derive(Debug, Clone)]
pub(super) struct Fleet {
    /// The number of machines.
    pub(super) size: usize,
    /// The `nodeClassRef` of the first of their NodeClaims.
    pub(super) node_class: Value,
}

/// The group, kind and name of a NodePool's node class.
pub(super) fn class_reference(node_pool: &Value) -> Value {
    let reference = &node_pool["spec"]["template"]["spec"]["nodeClassRef"];
    json!({"group": reference["group"], "kind": reference["kind"], "name": reference["name"]})
}

impl Observation {
    /// Why the NodePools could not be listed.
    pub fn failure(&self) -> Option<&str> {
        self.node_pools.as_ref().err().map(String::as_str)
    }
}

/// Polls one cluster, and caches what rarely changes.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Reader {
    client: Client,
    cache: Arc<KarpenterCache>,
    /// Whether a poll has returned an observation.
    has_observed: bool,
    /// The provider's `site` setting, which identifies the NodeClaims of this Ostler installation.
    site: String,
    workload: WorkloadId,
    /// The discovered API resources of node classes, by their group and kind.
    kinds: BTreeMap<[String; 2], ApiResource>,
    /// When [`Self::search`] last ran.
    searched_at: Option<Instant>,
    /// The nodes with GPU time slicing, from the last successful search.
    time_sliced_nodes: Vec<Value>,
    /// Karpenter's settings, from the last successful search.
    installation: Installation,
    /// The URL of Karpenter's metrics, from the last search.
    prices_url: Option<String>,
}

impl Reader {
    /// Creates the client, without sending a request. Must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// There is no way to connect.
    pub fn open(
        connection: &Connection,
        site: String,
        workload: WorkloadId,
        caches: &KarpenterCaches,
    ) -> Result<Self, KubeError> {
        let client = connection.client()?;
        Ok(Self {
            client,
            cache: caches.open(connection)?,
            has_observed: false,
            site,
            workload,
            kinds: BTreeMap::new(),
            searched_at: None,
            time_sliced_nodes: Vec::new(),
            installation: Installation::default(),
            prices_url: None,
        })
    }

    /// Polls the cluster once. With `with_fleets`, it also lists Ostler's NodeClaims.
    ///
    /// # Errors
    /// The NodeClaims cannot be listed. Any other failure is recorded in the observation.
    pub async fn observe(&mut self, with_fleets: bool) -> Result<Observation, String> {
        let fleets = if with_fleets { Some(self.with_timeout(self.list_fleets()).await?) } else { None };
        let node_pools = self.with_timeout(self.list_node_pools()).await;
        self.has_observed = true;

        // Read each distinct node class once. All of them share one deadline.
        let mut classes = BTreeMap::new();
        let deadline = tokio::time::Instant::now() + READ_TIMEOUT;
        let references: BTreeMap<String, Value> = node_pools
            .iter()
            .flatten()
            .map(class_reference)
            .map(|reference| (reference.to_string(), reference))
            .collect();
        for (key, reference) in references {
            let class = tokio::time::timeout_at(deadline, self.read_class(&reference)).await;
            classes.insert(
                key,
                class.unwrap_or_else(|_| ClassLookup::Unknown("cannot be read in time".to_owned())),
            );
        }

        if self.searched_at.is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL) {
            self.searched_at = Some(Instant::now());
            // After a timeout, the results of the previous search stay valid.
            let _ = tokio::time::timeout(READ_TIMEOUT, self.search()).await;
        }

        // Only Karpenter's AWS provider exports prices. Assume AWS while there is no NodePool that shows the cloud.
        let has_prices = match &node_pools {
            Ok(pools) => {
                pools.is_empty() || pools.iter().any(|pool| class_reference(pool)["kind"] == "EC2NodeClass")
            }
            Err(_) => true,
        };
        let prices_url = if has_prices { self.prices_url.clone() } else { None };
        Ok(Observation {
            node_pools,
            classes,
            nodes: self.time_sliced_nodes.clone(),
            installation: self.installation.clone(),
            prices_url,
            fleets,
        })
    }

    /// Awaits a read of the cache. The first poll has no earlier result to fall back on, so it waits for a slow list.
    async fn with_timeout<T>(&self, read: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        if !self.has_observed {
            return read.await;
        }
        match tokio::time::timeout(READ_TIMEOUT, read).await {
            Ok(result) => result,
            Err(_) => Err(format!("the API server has not answered within {} s", READ_TIMEOUT.as_secs())),
        }
    }

    async fn list_node_pools(&self) -> Result<Vec<Value>, String> {
        match self.cache.node_pools.read().await {
            Ok(node_pools) => Ok(node_pools.into_iter().map(Arc::unwrap_or_clone).collect()),
            Err(error) => {
                Err(KubeError::new("list the NodePools", &error, "to list nodepools.karpenter.sh")
                    .to_string())
            }
        }
    }

    /// Counts the workload's NodeClaims in each pool that was converted from a NodePool.
    async fn list_fleets(&self) -> Result<BTreeMap<String, Fleet>, String> {
        let claims = self.cache.claims.read().await;
        let claims =
            claims.map_err(|error| KubeError::new("list the NodeClaims", &error, PERMISSIONS).to_string())?;

        let mut fleets = BTreeMap::new();
        for claim in claims.iter().filter(|claim| claim::belongs_to_site(claim, &self.site)) {
            let Some(Ok(tagged)) = tags::read(&self.site, claim.annotations()) else { continue };
            let pool = tagged.offering.presumed_pool();
            if tagged.workload == self.workload
                && claim.labels().get(CONVERTED_FROM) == Some(&label_value(pool))
            {
                let fleet = fleets.entry(pool.to_owned()).or_insert_with(|| Fleet {
                    size: 0,
                    node_class: claim.data["spec"]["nodeClassRef"].clone(),
                });
                fleet.size += 1;
            }
        }
        Ok(fleets)
    }

    async fn read_class(&mut self, reference: &Value) -> ClassLookup {
        let read = match self.discover_kind(reference).await {
            Ok(Some(kind)) => {
                Api::<DynamicObject>::all_with(self.client.clone(), &kind)
                    .get(&text(&reference["name"]))
                    .await
            }
            Ok(None) => return ClassLookup::Absent("is of a kind that the cluster does not have".to_owned()),
            Err(error) => Err(error),
        };

        match read {
            Ok(class) => ClassLookup::Found(json!(class)),
            Err(error) if status_code(&error) == Some(404) => {
                ClassLookup::Absent("does not exist".to_owned())
            }
            Err(error) if status_code(&error) == Some(403) => {
                ClassLookup::Absent(format!("cannot be read without {PERMISSIONS}"))
            }
            Err(error) => {
                ClassLookup::Unknown(format!("cannot be read: {}", ostler_kube_client::error_message(&error)))
            }
        }
    }

    /// The API resource of a node class, from the cache or from discovery. `None` if the cluster has no such kind.
    async fn discover_kind(&mut self, reference: &Value) -> Result<Option<ApiResource>, kube::Error> {
        let key = ["group", "kind"].map(|key| text(&reference[key]));
        if !self.kinds.contains_key(&key) {
            let group = match kube::discovery::group(&self.client, &key[0]).await {
                Err(kube::Error::Discovery(_)) => return Ok(None),
                group => group?,
            };
            if let Some((kind, _)) = group.recommended_kind(&key[1]) {
                self.kinds.insert(key.clone(), kind);
            }
        }
        Ok(self.kinds.get(&key).cloned())
    }

    /// Updates Karpenter's settings, the URL of its metrics, and the nodes with GPU time slicing. A failure keeps the
    /// earlier results.
    async fn search(&mut self) {
        if let Ok(Some(service)) = service::find(&self.client).await {
            self.prices_url = service::metrics_url(&service);
        } else if self.prices_url.is_none() {
            self.prices_url = Some(DEFAULT_METRICS_URL.to_owned());
        }

        if let Ok(objects) = installation::list_objects(&self.client).await {
            // Karpenter may have no pod for a moment, which does not change its feature gates.
            let earlier_node_repair = self.installation.node_repair;
            self.installation = Installation::from_objects(&objects);
            self.installation.node_repair = self.installation.node_repair.or(earlier_node_repair);
        }

        let time_sliced = ListParams::default().labels(GPU_REPLICAS).match_any();
        let Ok(nodes) = Api::<Node>::all(self.client.clone()).list(&time_sliced).await else { return };

        // Keep only the two labels that the conversion uses, so that other changes of the nodes do not trigger one.
        let distinct: BTreeSet<[Option<String>; 2]> = nodes
            .iter()
            .map(|node| [NODE_POOL, GPU_REPLICAS].map(|key| node.labels().get(key).cloned()))
            .collect();
        self.time_sliced_nodes = distinct
            .into_iter()
            .map(|[pool, slices]| json!({"kind": "Node", "metadata": {"labels": {NODE_POOL: pool, GPU_REPLICAS: slices}}}))
            .collect();
    }
}
