//! Finds Cluster Autoscaler's Deployment in the cluster, and the AWS Auto Scaling groups that its flags select.

use crate::cluster_autoscaler::flags::{Flags, variables};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{KubeError, for_each_object, list_all};
use ostler_model::Access;
use ostler_provider_aws::{AutoScalingGroups, Group};
use serde_json::{Value, json};

/// The name of the ConfigMap of the priority expander.
pub(crate) const PRIORITY_CONFIG_MAP: &str = "cluster-autoscaler-priority-expander";

/// One installation of Cluster Autoscaler on AWS.
#[derive(Debug)]
pub(crate) struct Installation {
    pub(crate) deployment: Value,
    /// The flags that remain after those for the cloud provider and the groups have been read.
    pub(crate) flags: Flags,
    pub(crate) region: String,
    pub(crate) account: AutoScalingGroups,
    /// The groups that Cluster Autoscaler scales. A `--nodes` flag narrows the minimum and maximum of its group.
    pub(crate) groups: Vec<Group>,
}

/// Reads the Deployments that run Cluster Autoscaler, their priority expander ConfigMaps, and all nodes, as JSON.
///
/// # Errors
/// The API server refused or did not answer.
pub async fn objects(client: &Client) -> Result<Vec<Value>, KubeError> {
    let failed = |kind: &'static str| {
        move |error| KubeError::new(&format!("list the {kind}"), &error, &format!("to list {kind}"))
    };

    let mut objects = Vec::new();
    for_each_object(&Api::all(client.clone()), ListParams::default(), |deployment: Deployment| {
        let deployment = json!(deployment);
        if container(&deployment).is_some() {
            objects.push(deployment);
        }
    })
    .await
    .map_err(failed("deployments"))?;

    // The ConfigMap is in the namespace that `--namespace` names. It is optional, so errors are ignored.
    for deployment in objects.clone() {
        let namespace =
            container(&deployment).and_then(|container| Flags::parse(container).ok()?.take("namespace"));
        let config_maps: Api<ConfigMap> =
            Api::namespaced(client.clone(), namespace.as_deref().unwrap_or("kube-system"));
        if let Ok(config_map) = config_maps.get(PRIORITY_CONFIG_MAP).await {
            objects.push(json!(config_map));
        }
    }

    let nodes =
        list_all(&Api::<Node>::all(client.clone()), ListParams::default()).await.map_err(failed("nodes"))?;
    objects.extend(nodes.iter().map(|node| json!(node)));
    Ok(objects)
}

/// The container that runs Cluster Autoscaler. `None` if the object is not a Deployment with such a container.
pub(crate) fn container(deployment: &Value) -> Option<&Value> {
    if deployment["kind"] != "Deployment" {
        return None;
    }
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array()?;
    containers
        .iter()
        .find(|container| names_autoscaler(&container["image"]) || names_autoscaler(&container["command"][0]))
}

/// Whether an image or a command path ends in `cluster-autoscaler`, ignoring any tag or digest.
fn names_autoscaler(path: &Value) -> bool {
    text(path)
        .rsplit('/')
        .next()
        .and_then(|last| last.split([':', '@']).next())
        .is_some_and(|name| name.ends_with("cluster-autoscaler"))
}

impl Installation {
    /// Finds the only Cluster Autoscaler among the objects, and reads its groups from AWS.
    pub(crate) async fn find(objects: &[Value], access: Access) -> Result<Self, String> {
        let found: Vec<_> = objects.iter().filter_map(|object| Some((object, container(object)?))).collect();
        let (deployment, container) = match found[..] {
            [only] => only,
            [] => return Err("no Deployment runs Cluster Autoscaler".to_owned()),
            _ => {
                let names: Vec<&str> = found.iter().map(|(deployment, _)| name(deployment)).collect();
                return Err(format!(
                    "several Deployments run Cluster Autoscaler, and only one is supported: {}",
                    names.join(", ")
                ));
            }
        };

        let mut flags = Flags::parse(container)?;
        match flags.take("cloud-provider").as_deref() {
            None | Some("aws") => {}
            Some("clusterapi") => {
                return Err(
                    "it has --cloud-provider=clusterapi; use `ostler init --from-cluster-api`".to_owned()
                );
            }
            Some(other) => return Err(format!("it has --cloud-provider={other}, and only aws is supported")),
        }

        let region = region(container, objects)
            .ok_or("neither its Deployment nor a node names the region; set AWS_REGION")?;
        let account = AutoScalingGroups::open(&region, access).map_err(|error| error.to_string())?;
        let groups = select_groups(account.groups().await.map_err(|error| error.to_string())?, &mut flags)?;
        if groups.is_empty() {
            return Err(format!(
                "its flags match no Auto Scaling group in {region}. Are your credentials for the right account?"
            ));
        }
        Ok(Self { deployment: deployment.clone(), flags, region, account, groups })
    }
}

/// The AWS region from the container's environment, or else from a node's label, or else from this process's
/// environment.
fn region(container: &Value, objects: &[Value]) -> Option<String> {
    const NAMES: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
    let declared = NAMES.into_iter().find_map(|name| variables(container).get(name).copied());
    let from_nodes =
        objects.iter().find_map(|node| node["metadata"]["labels"]["topology.kubernetes.io/region"].as_str());
    let region = declared
        .or(from_nodes)
        .map(str::to_owned)
        .or_else(|| NAMES.into_iter().find_map(|name| std::env::var(name).ok()));

    // The region becomes a part of the host name to which signed requests are sent, so reject any other characters.
    region
        .filter(|region| !region.is_empty() && region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'))
}

/// Selects the groups that `--nodes` names, and those that have the tags of `--node-group-auto-discovery`.
fn select_groups(mut all: Vec<Group>, flags: &mut Flags) -> Result<Vec<Group>, String> {
    let mut selected = Vec::new();
    for value in flags.take_all("nodes") {
        let (min, max, name) =
            parse_nodes_flag(&value).ok_or_else(|| format!("--nodes={value} is not MIN:MAX:NAME"))?;
        let index = all
            .iter()
            .position(|group| group.name == name)
            .ok_or_else(|| format!("--nodes={value} names no Auto Scaling group"))?;

        // The flag can only narrow the group's own bounds: `--nodes=1:20:NAME` on a group of 2 to 10 gives 2 to 10.
        let mut group = all.remove(index);
        group.max = max.min(group.max);
        group.min = min.max(group.min).min(group.max);
        selected.push(group);
    }

    let discoveries = flags.take_all("node-group-auto-discovery");
    let mut tags = Vec::new();
    for value in &discoveries {
        let list = value
            .strip_prefix("asg:tag=")
            .ok_or_else(|| format!("--node-group-auto-discovery={value} does not begin with asg:tag="))?;
        tags.extend(list.split(',').map(|tag| tag.split_once('=').unwrap_or((tag, ""))));
    }

    // Cluster Autoscaler merges the tags of all discovery flags, so a group needs every one of them. A tag without a
    // value matches any value.
    let has_tag = |group: &Group, &(key, value): &(&str, &str)| {
        group.tags.get(key).is_some_and(|actual| value.is_empty() || actual == value)
    };
    if !tags.is_empty() {
        selected.extend(all.into_iter().filter(|group| tags.iter().all(|tag| has_tag(group, tag))));
    }
    Ok(selected)
}

/// Parses the `MIN:MAX:NAME` of a `--nodes` flag.
fn parse_nodes_flag(value: &str) -> Option<(i64, i64, &str)> {
    let mut parts = value.splitn(3, ':');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?))
}
