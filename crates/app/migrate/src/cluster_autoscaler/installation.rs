//! Cluster Autoscaler's Deployment, and the groups that it scales.

use crate::cluster_autoscaler::flags::{Flags, variables};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{KubeError, for_each_object, list_all};
use ostler_model::Access;
use ostler_provider_aws::{Account, Group};
use serde_json::{Value, json};

pub(crate) const PRIORITIES: &str = "cluster-autoscaler-priority-expander";

#[derive(Debug)]
pub(crate) struct Installation {
    pub(crate) deployment: Value,
    /// Without those that choose the groups.
    pub(crate) flags: Flags,
    pub(crate) region: String,
    pub(crate) account: Account,
    /// With the bounds of `--nodes` in place of their own.
    pub(crate) groups: Vec<Group>,
}

/// Cluster Autoscaler's Deployments and their priorities, and all nodes.
///
/// # Errors
/// The API server refused or did not answer.
pub async fn objects(client: &Client) -> Result<Vec<Value>, KubeError> {
    let failed = |kind: &'static str| {
        move |error| KubeError::new(&format!("list the {kind}"), &error, &format!("to list {kind}"))
    };

    let mut objects = Vec::new();
    let keep = |one: Deployment| objects.extend(Some(json!(one)).filter(|one| container(one).is_some()));
    for_each_object(&Api::all(client.clone()), ListParams::default(), keep)
        .await
        .map_err(failed("deployments"))?;

    for deployment in objects.clone() {
        let namespace = container(&deployment).and_then(|one| Flags::of(one).ok()?.take("namespace"));
        let maps: Api<ConfigMap> =
            Api::namespaced(client.clone(), namespace.as_deref().unwrap_or("kube-system"));
        objects.extend(maps.get(PRIORITIES).await.map(|map| json!(map)));
    }

    let nodes =
        list_all(&Api::<Node>::all(client.clone()), ListParams::default()).await.map_err(failed("nodes"))?;
    objects.extend(nodes.iter().map(|node| json!(node)));
    Ok(objects)
}

pub(crate) fn container(deployment: &Value) -> Option<&Value> {
    let is_named = |path: &Value| {
        text(path)
            .rsplit('/')
            .next()
            .and_then(|last| last.split([':', '@']).next())
            .is_some_and(|name| name.ends_with("cluster-autoscaler"))
    };
    let containers = deployment["spec"]["template"]["spec"]["containers"]
        .as_array()
        .filter(|_| deployment["kind"] == "Deployment")?;
    containers.iter().find(|one| is_named(&one["image"]) || is_named(&one["command"][0]))
}

impl Installation {
    pub(crate) async fn find(objects: &[Value], access: Access) -> Result<Self, String> {
        let found: Vec<_> = objects.iter().filter_map(|object| Some((object, container(object)?))).collect();
        let (deployment, container) = match found[..] {
            [one] => one,
            [] => return Err("no Deployment runs Cluster Autoscaler".to_owned()),
            _ => {
                let names: Vec<&str> = found.iter().map(|(deployment, _)| name(deployment)).collect();
                return Err(format!(
                    "several Deployments run Cluster Autoscaler, and only one is supported: {}",
                    names.join(", ")
                ));
            }
        };

        let mut flags = Flags::of(container)?;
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
        let account = Account::open(&region, access).map_err(|error| error.to_string())?;
        let groups = chosen(account.groups().await.map_err(|error| error.to_string())?, &mut flags)?;
        if groups.is_empty() {
            return Err(format!(
                "its flags match no Auto Scaling group in {region}. Are your credentials for the right account?"
            ));
        }
        Ok(Self { deployment: deployment.clone(), flags, region, account, groups })
    }
}

fn region(container: &Value, objects: &[Value]) -> Option<String> {
    const NAMES: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
    let declared = NAMES.into_iter().find_map(|name| variables(container).get(name).copied());
    let of_nodes =
        objects.iter().find_map(|node| node["metadata"]["labels"]["topology.kubernetes.io/region"].as_str());
    let region = declared
        .or(of_nodes)
        .map(str::to_owned)
        .or_else(|| NAMES.into_iter().find_map(|name| std::env::var(name).ok()));

    // It becomes a part of the host to which signed requests go.
    region
        .filter(|region| !region.is_empty() && region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'))
}

fn chosen(mut all: Vec<Group>, flags: &mut Flags) -> Result<Vec<Group>, String> {
    let mut chosen = Vec::new();
    for value in flags.take_all("nodes") {
        let (min, max, name) =
            bounds_and_name(&value).ok_or_else(|| format!("--nodes={value} is not MIN:MAX:NAME"))?;
        let at = all
            .iter()
            .position(|group| group.name == name)
            .ok_or_else(|| format!("--nodes={value} names no Auto Scaling group"))?;

        let mut group = all.remove(at);
        group.max = max.min(group.max);
        group.min = min.max(group.min).min(group.max);
        chosen.push(group);
    }

    let discoveries = flags.take_all("node-group-auto-discovery");
    let mut tags = Vec::new();
    for value in &discoveries {
        let list = value
            .strip_prefix("asg:tag=")
            .ok_or_else(|| format!("--node-group-auto-discovery={value} does not begin with asg:tag="))?;
        tags.push(list.split(',').map(|tag| tag.split_once('=').unwrap_or((tag, ""))).collect::<Vec<_>>());
    }

    // Cluster Autoscaler merges the tags of several such flags, so a group needs all of them.
    let has = |group: &Group, &(key, value): &(&str, &str)| {
        group.tags.get(key).is_some_and(|own| value.is_empty() || own == value)
    };
    chosen.extend(
        all.into_iter().filter(|group| !tags.is_empty() && tags.iter().flatten().all(|tag| has(group, tag))),
    );
    Ok(chosen)
}

fn bounds_and_name(value: &str) -> Option<(i64, i64, &str)> {
    let mut parts = value.splitn(3, ':');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?))
}
