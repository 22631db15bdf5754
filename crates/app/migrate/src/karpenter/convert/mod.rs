//! An `ostler.yaml` from NodePools. Pure, apart from [`node_pools`] and [`objects`].
//!
//! Whatever has no exact counterpart is converted in the way that removes fewer nodes, and gets a note.

mod budget;
mod kubelet;
mod node_class;
mod offerings;
mod pool;
pub(crate) mod requirement;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use pool::{NODES_MAX, is_of_cloud};
pub use types::InstanceTypes;

use crate::common::convert::{Converted, Invalid, seconds};
use crate::common::survey::Survey;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use ostler_config::NodeClass;
use ostler_config::write_settings;
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{Connection, KubeError};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// NVIDIA's label with the number of time slices of each GPU.
pub(crate) const GPU_REPLICAS: &str = "nvidia.com/gpu.replicas";
/// The fields that are converted, by the object that has them.
const FIELDS: [(&str, &[&str]); 5] = [
    ("/spec", &["template", "disruption", "limits", "weight", "replicas"]),
    ("/spec/disruption", &["consolidationPolicy", "consolidateAfter", "budgets"]),
    ("/spec/template", &["metadata", "spec"]),
    ("/spec/template/metadata", &["labels", "annotations"]),
    (
        "/spec/template/spec",
        &["nodeClassRef", "requirements", "taints", "startupTaints", "expireAfter", "terminationGracePeriod"],
    ),
];
const HEADER: &str = "\
# Converted from Karpenter's NodePools. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/providers/karpenter.md shows how to switch with `ostler handover`, and how to go back.
";

/// All NodePools, as the API server has them.
///
/// # Errors
/// There is no connection, no Karpenter, or no permission.
pub async fn node_pools(connection: &Connection) -> Result<Vec<Value>, KubeError> {
    let found =
        ostler_provider_nodeclaims::node_pool::api(connection.client()?).list(&ListParams::default()).await;
    let found = found
        .map_err(|error| KubeError::new("list the NodePools", &error, "to list nodepools.karpenter.sh"))?;
    let typed = |mut pool: Value| {
        (pool["apiVersion"], pool["kind"]) = ("karpenter.sh/v1".into(), "NodePool".into());
        pool
    };
    Ok(found.items.iter().map(|pool| typed(json!(pool))).collect())
}

/// All NodePools, and as far as they can be read, their node classes, Karpenter's Service and the nodes with time slices.
///
/// # Errors
/// As for [`node_pools`].
pub async fn objects(connection: &Connection) -> Result<Vec<Value>, KubeError> {
    let (mut objects, client) = (node_pools(connection).await?, connection.client()?);
    let classes = objects.iter().map(|pool| &pool["spec"]["template"]["spec"]["nodeClassRef"]);
    let classes: BTreeSet<_> = classes.filter_map(|class| NodeClass::deserialize(class).ok()).collect();
    for class in &classes {
        objects.extend(
            ostler_provider_nodeclaims::node_class::read(client.clone(), class)
                .await
                .map(|found| json!(found)),
        );
    }

    objects.extend(crate::karpenter::service::find(&client).await.ok().flatten());
    let sliced = Api::<Node>::all(client).list(&ListParams::default().labels(GPU_REPLICAS)).await;
    objects.extend(sliced.into_iter().flatten().map(|node| json!(node)));
    Ok(objects)
}

/// Converts the NodePools among the objects; `None` if there are none.
///
/// # Errors
/// A NodePool is invalid, ambiguous, or of an older version.
pub fn configuration(
    objects: &[Value],
    types: Option<&InstanceTypes>,
    pods: &Survey,
) -> Result<Option<Converted>, Invalid> {
    let (mut pools, mut budgets, mut notes) = (Map::new(), Vec::new(), Vec::new());
    let mut are_built_in = true;
    for (index, object) in objects.iter().enumerate() {
        let mut source = Source { index, object, is_followed: false, notes: &mut notes };
        match object["kind"].as_str().filter(|_| text(&object["apiVersion"]).starts_with("karpenter.sh/")) {
            Some("NodePool" | "Provisioner") => source.check(&pools)?,
            Some("NodeOverlay") => {
                source.note(
                    "it is left out. Use `discounts` or `prices` of the provider, and `resources` of a pool",
                );
                continue;
            }
            _ => continue,
        }
        let (own, pool) = (budget::of_pool(&mut source)?, pool::pool(&mut source, types, objects)?);
        are_built_in &= offerings::is_on_aws(object);
        if pool["scale_down"]["enabled"] != false {
            budgets.push((name(object).to_owned(), own));
        }
        pools.insert(name(object).to_owned(), pool);
    }
    if pools.is_empty() {
        return Ok(None);
    }
    let named = pools
        .values()
        .filter_map(|pool| pool["labels"][ostler_model::kube::NODE_POOL].as_str().map(str::to_owned));
    notes.extend(pods.tied_to_others(&named.collect()).map(|warning| format!("Workloads: {warning}")));

    let mut workload = workload(pools, &budgets);
    pods.add_schedulers(&mut workload, &mut notes);
    notes.push("Unlike Karpenter, Ostler lets Jobs finish and keeps pods without a controller. See `scale_down.let_jobs_finish` and `uncontrolled`".to_owned());
    let mut settings = String::from("workloads:\n  cluster:\n");
    write_settings(&mut settings, &workload, 4);
    settings.push_str(&types::provider(types, are_built_in, objects, &mut notes));
    Ok(Some(Converted::new(HEADER, &notes, &settings)))
}

/// The section of a workload with these pools, and the budgets of each.
pub(crate) fn workload(pools: Map<String, Value>, budgets: &[(String, Vec<Value>)]) -> Value {
    let has_weight = pools.values().any(|pool| !pool["priority"].is_null());
    let mut workload = json!({
        "kind": "kubernetes",
        "expander": if has_weight { "priority" } else { "cost" },
        "buy_for_preferences": true,
        "pools": pools,
    });
    let budgets = budget::of_workload(budgets);
    // Karpenter moves pods whatever volumes they have.
    workload["scale_down"]["local_storage"] = true.into();
    if !budgets.is_empty() {
        workload["scale_down"]["budgets"] = budgets.into();
    }
    workload
}

/// The pool and the budgets of a NodePool that Ostler follows. `objects` are its node class and its nodes.
pub(crate) fn followed(
    node_pool: &Value,
    objects: &[Value],
    table: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<(Value, Vec<Value>), String> {
    let types =
        table.map(|text| InstanceTypes::of_provider(text, offerings::is_on_aws(node_pool))).transpose()?;
    let mut source = Source { index: 0, object: node_pool, is_followed: true, notes };
    let mut convert = || {
        source.check(&Map::new())?;
        Ok((budget::of_pool(&mut source)?, pool::pool(&mut source, types.as_ref(), objects)?))
    };

    let prefix = format!("NodePool {}: ", name(node_pool));
    let (budgets, mut pool) =
        convert().map_err(|invalid: Invalid| invalid.message.replacen(&prefix, "", 1))?;
    pool["template"]["node_pool"]["followed"] = true.into();
    Ok((pool, budgets))
}

/// The object that is being converted. Fields are named by JSON pointers.
struct Source<'a> {
    index: usize,
    object: &'a Value,
    /// Its settings replace earlier ones while the pool has nodes.
    is_followed: bool,
    notes: &'a mut Vec<String>,
}

impl<'a> Source<'a> {
    fn at(&self, field: &str) -> &'a Value {
        self.object.pointer(field).unwrap_or(&Value::Null)
    }

    fn invalid(&self, field: &str, problem: &str) -> Invalid {
        Invalid::new((self.index, self.object), field, problem)
    }

    fn note(&mut self, what: &str) {
        self.notes.push(format!("{} {}: {what}", text(&self.object["kind"]), name(self.object)));
    }

    /// Each item with its pointer.
    fn list(&self, field: &str) -> Result<Vec<(String, &'a Value)>, Invalid> {
        match self.at(field) {
            Value::Null => Ok(Vec::new()),
            Value::Array(items) => {
                Ok(items.iter().enumerate().map(|(n, item)| (format!("{field}/{n}"), item)).collect())
            }
            _ => Err(self.invalid(field, "must be a list")),
        }
    }

    fn count(&self, field: &str) -> Result<Option<u64>, Invalid> {
        let given = Some(self.at(field)).filter(|value| !value.is_null());
        given
            .map(|value| value.as_u64().ok_or_else(|| self.invalid(field, "must be a whole number")))
            .transpose()
    }

    fn seconds(&self, field: &str, value: &Value) -> Result<Option<u64>, Invalid> {
        let given = Some(value).filter(|value| !value.is_null());
        given.map(|value| seconds(&text(value)).map_err(|why| self.invalid(field, &why))).transpose()
    }

    /// Refuses what is no NodePool of today's Karpenter, and notes the fields that Ostler does not know.
    fn check(&mut self, earlier: &Map<String, Value>) -> Result<(), Invalid> {
        if self.object["apiVersion"] != "karpenter.sh/v1" {
            return Err(self.invalid("/apiVersion", "must be karpenter.sh/v1; upgrade Karpenter first"));
        }
        match name(self.object) {
            "" => return Err(self.invalid("/metadata/name", "is missing")),
            name if earlier.contains_key(name) => {
                return Err(self.invalid("/metadata/name", "is that of another NodePool too"));
            }
            _ => {}
        }
        for (parent, known) in FIELDS {
            if !matches!(self.at(parent), Value::Null | Value::Object(_)) {
                return Err(self.invalid(parent, "must have fields"));
            }
            for key in unknown(self.at(parent), known) {
                self.note(&format!(
                    "{}.{key} is left out, because Ostler does not know it",
                    parent[1..].replace('/', ".")
                ));
            }
        }
        Ok(())
    }
}

fn unknown<'a>(object: &'a Value, known: &'a [&str]) -> impl Iterator<Item = &'a str> {
    object.as_object().into_iter().flat_map(Map::keys).map(String::as_str).filter(|key| !known.contains(key))
}
