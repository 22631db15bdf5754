//! Reads the NodePools, and what else their conversion depends on.

use crate::karpenter::convert::{self, GPU_REPLICAS};
use crate::karpenter::service::{self, USUAL_URL};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::fields::text;
use ostler_kube_client::{Connection, KubeError, Machines, status};
use ostler_model::WorkloadId;
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, label_value};
use ostler_provider::tags;
use ostler_provider_nodeclaims::claim;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Between two searches for Karpenter's Service and for nodes with time slices, which are costly in a large cluster.
const SEARCH_EVERY: Duration = Duration::from_secs(20);
/// For the NodePools, and for each other kind.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const PERMISSIONS: &str = "the permissions in docs/providers/karpenter.md";

/// What the cluster had at one time.
#[derive(Debug, Clone)]
pub struct Look {
    pub(super) node_pools: Result<Vec<Value>, String>,
    /// By the `nodeClassRef` of a NodePool, as JSON.
    pub(super) classes: BTreeMap<String, Class>,
    /// The labels of nodes with time slices.
    pub(super) nodes: Vec<Value>,
    pub(super) prices_url: Option<String>,
    /// Ostler's machines by their NodePool, if they were listed.
    pub(super) fleets: Option<BTreeMap<String, Fleet>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Class {
    Found(Value),
    /// It does not exist, or Ostler may not read it. The text continues a sentence that begins with its name.
    Absent(String),
    /// The API server has failed, so it is not known which.
    Unknown(String),
}

/// Ostler's machines of one NodePool.
#[derive(Debug, Clone)]
pub(super) struct Fleet {
    pub(super) size: usize,
    pub(super) node_class: Value,
}

pub(super) fn class_of(node_pool: &Value) -> Value {
    let reference = &node_pool["spec"]["template"]["spec"]["nodeClassRef"];
    json!({"group": reference["group"], "kind": reference["kind"], "name": reference["name"]})
}

impl Look {
    /// Why the NodePools could not be listed.
    pub fn failure(&self) -> Option<&str> {
        self.node_pools.as_ref().err().map(String::as_str)
    }
}

/// Looks at one cluster again and again.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Reader {
    connection: Connection,
    client: Client,
    site: String,
    workload: WorkloadId,
    /// The kinds of node classes, by their group and name.
    kinds: BTreeMap<[String; 2], ApiResource>,
    searched_at: Option<Instant>,
    nodes: Vec<Value>,
    prices_url: Option<String>,
}

impl Reader {
    /// Needs a Tokio runtime. Nothing is requested yet.
    ///
    /// # Errors
    /// There is no way to connect.
    pub fn open(connection: Connection, site: String, workload: WorkloadId) -> Result<Self, KubeError> {
        let client = connection.client()?;
        Ok(Self {
            connection,
            client,
            site,
            workload,
            kinds: BTreeMap::new(),
            searched_at: None,
            nodes: Vec::new(),
            prices_url: None,
        })
    }

    /// `with_fleets` also lists Ostler's NodeClaims.
    ///
    /// # Errors
    /// These cannot be listed. Any other failure is part of the look.
    pub async fn look(&mut self, with_fleets: bool) -> Result<Look, String> {
        let fleets = if with_fleets { Some(in_time(self.fleets()).await?) } else { None };
        let listed = async { convert::node_pools(&self.connection).await.map_err(|error| error.to_string()) };
        let node_pools = in_time(listed).await;

        let mut classes = BTreeMap::new();
        let deadline = tokio::time::Instant::now() + ANSWER_WITHIN;
        let references: BTreeMap<String, Value> =
            node_pools.iter().flatten().map(class_of).map(|one| (one.to_string(), one)).collect();
        for (key, reference) in references {
            let class = tokio::time::timeout_at(deadline, self.class(&reference)).await;
            classes
                .insert(key, class.unwrap_or_else(|_| Class::Unknown("cannot be read in time".to_owned())));
        }

        if self.searched_at.is_none_or(|at| at.elapsed() >= SEARCH_EVERY) {
            self.searched_at = Some(Instant::now());
            let _ = tokio::time::timeout(ANSWER_WITHIN, self.search()).await; // what was found before stays
        }
        // Only the provider for AWS exports prices.
        let has_prices = node_pools.as_ref().map_or(true, |all| {
            all.is_empty() || all.iter().any(|one| class_of(one)["kind"] == "EC2NodeClass")
        });
        let prices_url = self.prices_url.clone().filter(|_| has_prices);
        Ok(Look { node_pools, classes, nodes: self.nodes.clone(), prices_url, fleets })
    }

    async fn fleets(&self) -> Result<BTreeMap<String, Fleet>, String> {
        let claims = Machines::new(self.client.clone(), claim::kind(), None, &self.site).list().await;
        let claims =
            claims.map_err(|error| KubeError::new("list the NodeClaims", &error, PERMISSIONS).to_string())?;

        let mut fleets = BTreeMap::new();
        for claim in &claims {
            let Some(Ok(tagged)) = tags::read(&self.site, claim.annotations()) else { continue };
            let pool = tagged.pool.presumed_pool();
            if tagged.workload == self.workload
                && claim.labels().get(CONVERTED_FROM) == Some(&label_value(pool))
            {
                let first = || Fleet { size: 0, node_class: claim.data["spec"]["nodeClassRef"].clone() };
                fleets.entry(pool.to_owned()).or_insert_with(first).size += 1;
            }
        }
        Ok(fleets)
    }

    async fn class(&mut self, reference: &Value) -> Class {
        let read = match self.kind(reference).await {
            Ok(Some(kind)) => {
                Api::<DynamicObject>::all_with(self.client.clone(), &kind)
                    .get(&text(&reference["name"]))
                    .await
            }
            Ok(None) => return Class::Absent("is of a kind that the cluster does not have".to_owned()),
            Err(error) => Err(error),
        };

        match read {
            Ok(class) => Class::Found(json!(class)),
            Err(error) if status(&error) == Some(404) => Class::Absent("does not exist".to_owned()),
            Err(error) if status(&error) == Some(403) => {
                Class::Absent(format!("cannot be read without {PERMISSIONS}"))
            }
            Err(error) => Class::Unknown(format!("cannot be read: {}", ostler_kube_client::reason(&error))),
        }
    }

    async fn kind(&mut self, reference: &Value) -> Result<Option<ApiResource>, kube::Error> {
        let key = ["group", "kind"].map(|key| text(&reference[key]));
        if !self.kinds.contains_key(&key) {
            let group = match kube::discovery::group(&self.client, &key[0]).await {
                Err(kube::Error::Discovery(_)) => return Ok(None),
                group => group?,
            };
            self.kinds.extend(group.recommended_kind(&key[1]).map(|(kind, _)| (key.clone(), kind)));
        }
        Ok(self.kinds.get(&key).cloned())
    }

    async fn search(&mut self) {
        match service::find(&self.client).await {
            Ok(Some(service)) => self.prices_url = service::metrics_url(&service),
            Ok(None) | Err(_) => _ = self.prices_url.get_or_insert_with(|| USUAL_URL.to_owned()),
        }

        let sliced = ListParams::default().labels(GPU_REPLICAS).match_any();
        let Ok(nodes) = Api::<Node>::all(self.client.clone()).list(&sliced).await else { return };
        let essence = |node: &Node| [NODE_POOL, GPU_REPLICAS].map(|key| node.labels().get(key).cloned());
        let kinds: std::collections::BTreeSet<_> = nodes.iter().map(essence).collect();
        let node = |[pool, slices]: [Option<String>; 2]| json!({"kind": "Node", "metadata": {"labels": {NODE_POOL: pool, GPU_REPLICAS: slices}}});
        self.nodes = kinds.into_iter().map(node).collect();
    }
}

async fn in_time<T>(request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let late = || Err(format!("the API server has not answered within {} s", ANSWER_WITHIN.as_secs()));
    tokio::time::timeout(ANSWER_WITHIN, request).await.unwrap_or_else(|_| late())
}
