//! Converts Cluster API's MachineDeployments and MachineSets to an `ostler.yaml`, using the annotations through which
//! Cluster Autoscaler is configured. Only [`objects`] calls the API server.

mod pool;
#[cfg(test)]
mod tests;

use crate::common::convert::{Converted, InvalidObject, format_duration};
use kube::api::{Api, DynamicObject};
use kube::discovery;
use ostler_config::ClusterApiConfig;
use ostler_config::write_settings;
use ostler_kube_client::fields::{name, text};
use ostler_model::Access;
use ostler_provider::ProviderError;
use ostler_provider_cluster_api::management_cluster::{
    MACHINE_DEPLOYMENT, MACHINE_SET, ManagementCluster, OPENSHIFT, SizeLimit,
};
use pool::Group;
use serde_json::{Map, Value, json};

/// The API group of upstream Cluster API. OpenShift has its own.
const STANDARD_GROUP: &str = "cluster.x-k8s.io";
const MACHINE_POOL: &str = "MachinePool";
const HEADER: &str = "\
# Nodes from Cluster API, see docs/providers/cluster-api.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
# Before you start Ostler without --shadow, stop Cluster Autoscaler.
";

/// Reads the MachineDeployments, MachineSets and MachinePools of a cluster, and their infrastructure templates.
///
/// # Errors
/// There is no connection, no Cluster API, or no permission, or a minimum or maximum size is not a number.
pub async fn objects(config: &ClusterApiConfig, selector: &str) -> Result<Vec<Value>, ProviderError> {
    let management = ManagementCluster::open(config, Access::ReadOnly)?;

    // The converter recognizes objects by their kind and API group, which the items of a list may lack.
    let with_type = |kind: &str, object: &DynamicObject| {
        let mut object = json!(object);
        object["apiVersion"] = format!("{}/", config.api_group).into();
        object["kind"] = kind.into();
        object
    };

    let mut found = Vec::new();
    for (kind, object) in management.groups(selector).await? {
        // Called only to check that the annotations are numbers.
        management.size_limit(&object, SizeLimit::Min)?;
        management.size_limit(&object, SizeLimit::Max)?;

        found.extend(read_infrastructure_template(&management, &object).await);
        found.push(with_type(kind, &object));
    }

    // MachinePools are only mentioned in a note, so it does not matter if they cannot be listed.
    let pools = management.list(MACHINE_POOL, selector).await.unwrap_or_default();
    found.extend(pools.iter().map(|pool| with_type(MACHINE_POOL, pool)));
    Ok(found)
}

/// Reads the infrastructure template of a MachineDeployment or MachineSet. `None` after any failure.
async fn read_infrastructure_template(
    management: &ManagementCluster,
    group: &DynamicObject,
) -> Option<Value> {
    let reference = &group.data["spec"]["template"]["spec"]["infrastructureRef"];
    let version = reference["apiVersion"].as_str().and_then(|version| version.split_once('/'));
    let api_group = reference["apiGroup"].as_str().or_else(|| Some(version?.0))?;
    let kinds = discovery::group(&management.client, api_group).await.ok()?;
    let (kind, _) = kinds.recommended_kind(reference["kind"].as_str()?)?;
    let templates: Api<DynamicObject> =
        Api::namespaced_with(management.client.clone(), &management.namespace, &kind);
    Some(json!(templates.get(reference["name"].as_str()?).await.ok()?))
}

/// Converts the objects that Cluster Autoscaler would scale: those with a minimum and a maximum size. `None` if there
/// are none.
///
/// # Errors
/// An annotation is invalid or ambiguous, or the objects belong to several clusters or namespaces.
pub fn configuration(
    config: &ClusterApiConfig,
    objects: &[Value],
) -> Result<Option<Converted>, InvalidObject> {
    let mut config = config.clone();
    let mut pools = Map::new();
    let mut notes = Vec::new();
    let mut first_converted: Option<&Value> = None;
    let mut longest_unready: Option<u64> = None;
    for (index, object) in objects.iter().enumerate().filter(|(_, object)| is_selected(&config, object)) {
        let mut group = Group { index, object, api_group: api_group(object), objects, notes: &mut notes };
        let Some(bounds) = group.bounds()? else { continue };
        if object["kind"] == MACHINE_POOL {
            group.note("Ostler cannot scale MachinePools. It keeps its size");
            continue;
        }

        // One provider serves one cluster in one namespace, so all objects must agree with the first.
        let first = *first_converted.get_or_insert(object);
        if object["metadata"]["namespace"] != first["metadata"]["namespace"] && config.namespace.is_none() {
            return Err(group.invalid(
                "/metadata/namespace",
                &format!("is not that of {}; choose one with --namespace", name(first)),
            ));
        }
        if cluster(object) != cluster(first) {
            return Err(group.invalid(
                "/spec/clusterName",
                &format!("is not that of {}; choose one with --cluster", name(first)),
            ));
        }
        if name(object).is_empty() || pools.contains_key(name(object)) {
            return Err(group.invalid("/metadata/name", "is missing, or is that of another object too"));
        }

        pools.insert(name(object).to_owned(), group.build_pool(bounds)?);
        longest_unready = longest_unready.max(group.unready_seconds()?);
    }
    let Some(first) = first_converted else { return Ok(None) };
    config.namespace =
        config.namespace.or_else(|| first["metadata"]["namespace"].as_str().map(str::to_owned));
    config.api_group = api_group(first).to_owned();

    let mut workload = json!({ "kind": "kubernetes", "pools": pools });
    if let Some(seconds) = longest_unready {
        workload["scale_down"]["unready"] = format_duration(seconds);
    }
    // On OpenShift, the machines join the cluster that has their objects. Elsewhere they may join another cluster.
    let kubeconfig = config.connection.kubeconfig.as_ref().map(|path| path.display().to_string());
    let connection = [("kubeconfig", kubeconfig), ("context", config.connection.context.clone())];
    if config.api_group == OPENSHIFT {
        set_present(&mut workload, connection.clone());
    } else {
        notes.push(kubeconfig_note(cluster(first).or(config.cluster.as_deref())));
    }

    let mut provider = json!({ "type": "cluster-api" });
    let settings = [
        ("namespace", config.namespace.clone()),
        ("cluster", config.cluster.clone()),
        ("api_group", Some(config.api_group.clone()).filter(|group| group != STANDARD_GROUP)),
    ];
    set_present(&mut provider, connection.into_iter().chain(settings));

    let mut text = String::from("workloads:\n  cluster:\n");
    write_settings(&mut text, &workload, 4);
    text.push_str("providers:\n");
    write_settings(&mut text, &json!({ "machines": provider }), 2);
    Ok(Some(Converted::new(HEADER, &notes, &text)))
}

/// Writes the settings that have a value into a JSON object.
fn set_present(object: &mut Value, settings: impl IntoIterator<Item = (&'static str, Option<String>)>) {
    for (name, value) in settings {
        if let Some(value) = value {
            object[name] = value.into();
        }
    }
}

/// The note that asks the user for a kubeconfig, since the objects do not say how to reach the workload cluster.
fn kubeconfig_note(cluster: Option<&str>) -> String {
    format!(
        "the workload has no `kubeconfig`, so Ostler watches the default context or the cluster that it runs in. If the machines join \
         another cluster, set it to a file from `clusterctl get kubeconfig {}`",
        cluster.unwrap_or("CLUSTER")
    )
}

/// The part of the object's `apiVersion` before the slash.
fn api_group(object: &Value) -> &str {
    object["apiVersion"].as_str().and_then(|version| version.split_once('/')).map_or("", |(group, _)| group)
}

/// The name of the cluster that the object's machines join. OpenShift has it only in a label.
fn cluster(object: &Value) -> Option<&str> {
    let label = |name: &str| object["metadata"]["labels"][format!("{}/{name}", api_group(object))].as_str();
    object["spec"]["clusterName"]
        .as_str()
        .or_else(|| label("cluster-name"))
        .or_else(|| label("cluster-api-cluster"))
}

/// Whether the object is a group of machines in the configured namespace, cluster and API group. A MachineSet that
/// belongs to a MachineDeployment is excluded, because it is scaled through its owner.
///
/// A namespace or cluster matches if the configuration or the object names none. [`STANDARD_GROUP`], the default,
/// matches every API group.
fn is_selected(config: &ClusterApiConfig, object: &Value) -> bool {
    let mut owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    let agrees = |configured: &Option<String>, actual: Option<&str>| {
        configured.as_deref().zip(actual).is_none_or(|(configured, actual)| configured == actual)
    };
    [MACHINE_DEPLOYMENT, MACHINE_SET, MACHINE_POOL].contains(&&*text(&object["kind"]))
        && owners.all(|owner| owner["kind"] != MACHINE_DEPLOYMENT)
        && agrees(&config.namespace, object["metadata"]["namespace"].as_str())
        && agrees(&config.cluster, cluster(object))
        && (config.api_group == STANDARD_GROUP || config.api_group == api_group(object))
}
