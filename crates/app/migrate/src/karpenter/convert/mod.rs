//! Converts Karpenter's NodePools to an `ostler.yaml`. Only [`node_pools`] and [`objects`] call the API server.
//!
//! Each setting keeps its meaning wherever Ostler has a counterpart. The [`differences`] list those that have none, and
//! the converter adds notes about what it does not know, such as a new field.

mod budget;
mod kubelet;
mod node_class;
mod offerings;
mod pool;
pub(crate) mod requirement;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use budget::unreadable_schedule;
pub(crate) use offerings::is_auto_mode;
pub(crate) use pool::{NODES_MAX, is_cloud_label};
pub use types::InstanceTypes;

use super::differences::{self, Differences};
use super::installation::{self, Installation};
use crate::common::convert::{Converted, InvalidObject, parse_seconds};
use crate::common::survey::PodSurvey;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use ostler_config::MAX_POOLS;
use ostler_config::NodeClass;
use ostler_config::write_settings;
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{Connection, KubeError};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// NVIDIA's label with the number of time slices of each GPU.
pub(crate) const GPU_REPLICAS: &str = "nvidia.com/gpu.replicas";
/// The fields of a NodePool that the converter knows, by the JSON pointer of their parent.
const KNOWN_FIELDS: [(&str, &[&str]); 5] = [
    ("/spec", &["template", "disruption", "limits", "weight", "replicas"]),
    ("/spec/disruption", &["consolidationPolicy", "consolidateAfter", "budgets"]),
    ("/spec/template", &["metadata", "spec"]),
    ("/spec/template/metadata", &["labels", "annotations"]),
    (
        "/spec/template/spec",
        &["nodeClassRef", "requirements", "taints", "startupTaints", "expireAfter", "terminationGracePeriod"],
    ),
];
/// The node conditions, other than `Ready`, for which each of Karpenter's providers replaces a node with the feature
/// gate `NodeRepair`. The key is the API group of the provider's node classes.
const REPAIR_CONDITIONS: [(&str, &[&str]); 2] = [
    (
        "karpenter.k8s.aws",
        &[
            "AcceleratedHardwareReady=False",
            "ContainerRuntimeReady=False",
            "KernelReady=False",
            "NetworkingReady=False",
            "StorageReady=False",
        ],
    ),
    ("karpenter.kwok.sh", &["KWOKUnhealthy=True"]),
];
const HEADER: &str = "\
# Converted from Karpenter's NodePools. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/providers/karpenter.md shows how to switch with `ostler handover`, and how to go back.
";

/// Lists all NodePools as JSON.
///
/// # Errors
/// There is no Karpenter, or no permission.
pub async fn node_pools(client: &kube::Client) -> Result<Vec<Value>, KubeError> {
    let found = ostler_provider_nodeclaims::node_pool::api(client.clone()).list(&ListParams::default()).await;
    let found = found
        .map_err(|error| KubeError::new("list the NodePools", &error, "to list nodepools.karpenter.sh"))?;

    Ok(found.iter().map(|item| ostler_provider_nodeclaims::node_pool::with_type(json!(item))).collect())
}

/// Reads the input of [`configuration`]: all NodePools, and their [`related_objects`].
///
/// # Errors
/// There is no connection, no Karpenter, or no permission.
pub async fn objects(connection: &Connection) -> Result<Vec<Value>, KubeError> {
    let client = connection.client()?;
    let pools = node_pools(&client).await?;
    let related = related_objects(&client, &pools).await;
    Ok([pools, related].concat())
}

/// Reads the node classes of these NodePools, Karpenter's Service and pods, the NodeOverlays, and the nodes with GPU
/// time slicing. Objects that cannot be read are left out.
pub(super) async fn related_objects(client: &kube::Client, node_pools: &[Value]) -> Vec<Value> {
    let mut objects = Vec::new();
    let classes = node_pools.iter().map(|pool| &pool["spec"]["template"]["spec"]["nodeClassRef"]);
    let classes: BTreeSet<_> = classes.filter_map(|class| NodeClass::deserialize(class).ok()).collect();
    for class in &classes {
        if let Some(found) = ostler_provider_nodeclaims::node_class::read(client.clone(), class).await {
            objects.push(json!(found));
        }
    }

    objects.extend(crate::karpenter::service::find(client).await.ok().flatten());
    objects.extend(installation::list_objects(client).await.unwrap_or_default());
    let time_sliced =
        Api::<Node>::all(client.clone()).list(&ListParams::default().labels(GPU_REPLICAS)).await;
    objects.extend(time_sliced.into_iter().flatten().map(|node| json!(node)));
    objects
}

/// Converts the NodePools among the objects. `None` if there are none. `types` is the user's `--instance-types`.
///
/// # Errors
/// A NodePool is invalid, ambiguous, or of an older version.
pub fn configuration(
    objects: &[Value],
    types: Option<&InstanceTypes>,
    pods: &PodSurvey,
) -> Result<Option<Converted>, InvalidObject> {
    let mut pools = Map::new();
    let mut budgets = Vec::new();
    let mut are_types_built_in = true;
    let installation = Installation::from_objects(objects);
    let mut pool_notes = Differences::default();
    for (index, object) in objects.iter().enumerate() {
        let is_node_pool = matches!(object["kind"].as_str(), Some("NodePool" | "Provisioner"));
        if !is_node_pool || !text(&object["apiVersion"]).starts_with("karpenter.sh/") {
            continue;
        }

        let mut source = Source::new(index, object, &installation);
        source.check(&pools)?;
        let pool_budgets = budget::convert(&mut source)?;
        let pool = pool::convert(&mut source, types, objects)?;
        let earlier_with_requirements = pools.values().filter(|pool| !pool["requirements"].is_null()).count();
        if earlier_with_requirements == MAX_POOLS && !pool["requirements"].is_null() {
            let problem =
                format!("is that of one NodePool too many: Ostler manages at most {MAX_POOLS} NodePools");
            return Err(source.invalid("/metadata/name", &problem));
        }
        are_types_built_in &= offerings::is_on_aws(object);
        for note in source.notes.into_iter().chain(differences::notes(object, &installation)) {
            pool_notes.add_note(object, &note);
        }
        budgets.push((name(object).to_owned(), pool_budgets));
        pools.insert(name(object).to_owned(), pool);
    }
    if pools.is_empty() {
        return Ok(None);
    }

    let mut notes = Vec::from_iter(pool_notes.into_vec().iter().map(ToString::to_string));

    // Warn about workloads that select a NodePool whose label no pool has.
    let served = pools
        .values()
        .filter_map(|pool| pool["labels"][ostler_model::kube::NODE_POOL].as_str().map(str::to_owned));
    if let Some(warning) = pods.unserved_workloads_warning(&served.collect()) {
        notes.push(format!("Workloads: {warning}"));
    }

    let mut workload = build_workload(pools, &budgets, &installation);
    pods.add_schedulers(&mut workload, &mut notes);
    notes.push("Unlike Karpenter, Ostler lets Jobs finish and keeps pods without a controller. See `scale_down.let_jobs_finish` and `uncontrolled`".to_owned());
    notes.push("Nodes that have drifted from their NodePool are renewed only with `replace_outdated`, also if they did so before the switch".to_owned());

    let mut settings = String::from("workloads:\n  cluster:\n");
    write_settings(&mut settings, &workload, 4);
    settings.push_str(&types::provider_section(types, are_types_built_in, objects, &mut notes));
    Ok(Some(Converted::new(HEADER, &notes, &settings)))
}

/// Builds the workload's section of the configuration from the pools, and the budgets of each pool by its name.
pub(crate) fn build_workload(
    pools: Map<String, Value>,
    budgets: &[(String, Vec<Value>)],
    installation: &Installation,
) -> Value {
    let mut conditions: BTreeSet<&str> = BTreeSet::new();
    for (group, of_cloud) in REPAIR_CONDITIONS {
        if pools.values().any(|pool| pool["template"]["node_class"]["group"] == group) {
            conditions.extend(of_cloud);
        }
    }
    let has_weight = pools.values().any(|pool| !pool["priority"].is_null());
    let mut workload = json!({
        "kind": "kubernetes",
        "expander": if has_weight { "priority" } else { "cost" },
        // Like Karpenter, launch nodes to satisfy pods' preferred constraints, and not only their required ones.
        "buy_for_preferences": true,
        "pools": pools,
    });
    // Ostler's nodes have `do-not-repair`, so Ostler must take over the repairs that Karpenter has done so far.
    if installation.node_repair == Some(true) && !conditions.is_empty() {
        workload["repair"]["conditions"] = json!(conditions);
    }
    let budgets = budget::workload_section(budgets);
    // Karpenter moves pods whatever volumes they have.
    workload["scale_down"]["local_storage"] = true.into();
    if !budgets.is_empty() {
        workload["scale_down"]["budgets"] = budgets.into();
    }
    workload
}

/// The settings that one NodePool is converted to.
pub(crate) struct ConvertedNodePool {
    /// The pool's section of the configuration.
    pub(crate) pool: Value,
    /// The pool's entries in `scale_down.budgets`.
    pub(crate) budgets: Vec<Value>,
    /// What could not be converted, apart from the known [`differences`].
    pub(crate) notes: Vec<String>,
}

/// Converts one NodePool for `follow_node_pools`, with which the daemon converts a NodePool again whenever it changes.
/// `objects` are its node class and the nodes with GPU time slicing, and `table` is the provider's table of instance
/// types.
pub(crate) fn convert_followed(
    node_pool: &Value,
    objects: &[Value],
    table: Option<&str>,
    installation: &Installation,
) -> Result<ConvertedNodePool, String> {
    let types =
        table.map(|text| InstanceTypes::from_provider(text, offerings::is_on_aws(node_pool))).transpose()?;
    let mut source = Source { is_followed: true, ..Source::new(0, node_pool, installation) };

    // The caller's warning already names the NodePool.
    let prefix = format!("NodePool {}: ", name(node_pool));
    let without_name = |invalid: InvalidObject| invalid.message.replacen(&prefix, "", 1);

    source.check(&Map::new()).map_err(without_name)?;
    let budgets = budget::convert(&mut source).map_err(without_name)?;
    let mut pool = pool::convert(&mut source, types.as_ref(), objects).map_err(without_name)?;
    pool["template"]["node_pool"]["followed"] = true.into();
    Ok(ConvertedNodePool { pool, budgets, notes: source.notes })
}

/// The notes that [`convert_followed`] would have, as far as they are known without the provider's settings.
pub(super) fn notes_for_preview(
    node_pool: &Value,
    objects: &[Value],
    installation: &Installation,
) -> Vec<String> {
    // The items of a list may lack their type.
    let mut node_pool = node_pool.clone();
    node_pool["apiVersion"] = "karpenter.sh/v1".into();

    let mut source = Source { is_followed: true, ..Source::new(0, &node_pool, installation) };
    if let Err(invalid) = source.check(&Map::new()).and_then(|()| budget::convert(&mut source)) {
        source.note(&invalid.message);
    }

    // Only the instance types of AWS are built in. If none of them suits the NodePool, the provider may list others.
    let notes_on_fields = source.notes.clone();
    if offerings::is_on_aws(&node_pool) && pool::convert(&mut source, None, objects).is_ok() {
        source.notes
    } else {
        notes_on_fields
    }
}

/// The object that is being converted, with accessors that name its fields by JSON pointers.
struct Source<'a> {
    /// The index of the object in the converter's input.
    index: usize,
    object: &'a Value,
    /// Whether the daemon converts the NodePool again on each change (`follow_node_pools`), instead of once for a file.
    /// The result then replaces earlier settings while the pool has nodes.
    is_followed: bool,
    installation: &'a Installation,
    /// The remarks for the user so far. Each follows the name of the NodePool.
    notes: Vec<String>,
}

impl<'a> Source<'a> {
    const fn new(index: usize, object: &'a Value, installation: &'a Installation) -> Self {
        Self { index, object, is_followed: false, installation, notes: Vec::new() }
    }

    /// The value of a field, or `null` if it is missing.
    fn at(&self, field: &str) -> &'a Value {
        self.object.pointer(field).unwrap_or(&Value::Null)
    }

    /// The error for an invalid field. `problem` is a phrase that follows the field's name.
    fn invalid(&self, field: &str, problem: &str) -> InvalidObject {
        InvalidObject::new(self.index, self.object, field, problem)
    }

    /// Adds a note about this object for the user.
    fn note(&mut self, what: &str) {
        self.notes.push(what.to_owned());
    }

    /// The items of a list field, each with its JSON pointer. A missing field has no items.
    fn list(&self, field: &str) -> Result<Vec<(String, &'a Value)>, InvalidObject> {
        match self.at(field) {
            Value::Null => Ok(Vec::new()),
            Value::Array(items) => {
                Ok(items.iter().enumerate().map(|(n, item)| (format!("{field}/{n}"), item)).collect())
            }
            _ => Err(self.invalid(field, "must be a list")),
        }
    }

    /// Reads a field that is a whole number. `None` if it is missing.
    fn count(&self, field: &str) -> Result<Option<u64>, InvalidObject> {
        let value = self.at(field);
        if value.is_null() {
            return Ok(None);
        }
        value.as_u64().map(Some).ok_or_else(|| self.invalid(field, "must be a whole number"))
    }

    /// Parses `value` as a duration in seconds, and names `field` in an error. `None` if the value is `null`.
    fn seconds(&self, field: &str, value: &Value) -> Result<Option<u64>, InvalidObject> {
        if value.is_null() {
            return Ok(None);
        }
        parse_seconds(&text(value)).map(Some).map_err(|why| self.invalid(field, &why))
    }

    /// Checks that the object is a v1 NodePool whose name is not among the `earlier` pools, and notes unknown fields.
    fn check(&mut self, earlier: &Map<String, Value>) -> Result<(), InvalidObject> {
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
        for (parent, known) in KNOWN_FIELDS {
            if !matches!(self.at(parent), Value::Null | Value::Object(_)) {
                return Err(self.invalid(parent, "must have fields"));
            }
            for key in unknown_keys(self.at(parent), known) {
                self.note(&format!(
                    "{}.{key} is left out, because Ostler does not know it",
                    parent[1..].replace('/', ".")
                ));
            }
        }
        Ok(())
    }
}

/// The keys of a JSON object that are not in `known`.
fn unknown_keys<'a>(object: &'a Value, known: &'a [&str]) -> impl Iterator<Item = &'a str> {
    object.as_object().into_iter().flat_map(Map::keys).map(String::as_str).filter(|key| !known.contains(key))
}
