//! Converts the settings of a cluster's current autoscaler for `ostler savings` and `ostler record`, so that their
//! estimates use the configuration that a migration would install.
//!
//! A [`Conversion`] is the text of that configuration. A recording is the file of cluster state that `ostler record`
//! writes, and may contain a conversion. An offering is one kind of machine of a pool: an instance type, with a zone
//! and a capacity type.

use crate::cluster_autoscaler::convert as cluster_autoscaler;
use crate::common::survey::PodSurvey;
use crate::karpenter::convert as karpenter;
use ostler_catalogue::{LiveSource, NodeClass};
use ostler_config::{
    Configuration, NodePoolSettings, Overrides, WorkloadConfig, load_manifests, write_settings,
};
use ostler_kube_client::{Connection, ErrorCause};
use ostler_model::kube::{DeviceClasses, KubeNode, NODE_POOL, PodSpec, ZONE};
use ostler_model::{Offering, Policy, Price};
use ostler_wire::changes::{Autoscaler, Conversion};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout of the whole conversion.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for reading the Auto Scaling groups. Without AWS credentials, the search for them only ends by timeouts.
const AWS_TIMEOUT: Duration = Duration::from_secs(30);

/// Converts the cluster's NodePools, or else Cluster Autoscaler's flags and groups. Returns `None` if the cluster has
/// neither, or after a failure, which is passed to `warn`.
///
/// The schedulers of the pods are not looked up, because an estimate includes the pods of every scheduler anyway.
pub async fn read(connection: &Connection, warn: impl Fn(&str)) -> Option<Conversion> {
    let result = timeout(CONVERSION_TIMEOUT, from_any_autoscaler(connection, &warn)).await;
    match result.unwrap_or_else(|_| Err("the cluster does not answer".to_owned())) {
        Ok(conversion) => conversion,
        Err(why) => {
            let why = why.replace(char::is_control, " ");
            warn(&format!(
                "the estimate uses Ostler's defaults, and not the settings of your autoscaler: {why}"
            ));
            None
        }
    }
}

/// Tries Karpenter first, and then Cluster Autoscaler.
async fn from_any_autoscaler(
    connection: &Connection,
    warn: impl Fn(&str),
) -> Result<Option<Conversion>, String> {
    let karpenter_result = from_karpenter(connection).await;
    if matches!(karpenter_result, Ok(Some(_))) {
        return karpenter_result;
    }

    // An account that may not list NodePools gets an error even where Karpenter is not installed. So that error is
    // only returned if Cluster Autoscaler cannot be converted either.
    match from_cluster_autoscaler(connection, warn).await {
        Ok(Some(conversion)) => Ok(Some(conversion)),
        none_or_error => karpenter_result.and(none_or_error),
    }
}

/// Returns `None` if Karpenter is not installed or has no NodePools.
async fn from_karpenter(connection: &Connection) -> Result<Option<Conversion>, String> {
    let objects = match karpenter::objects(connection).await {
        Ok(objects) => objects,
        Err(error) if error.cause == ErrorCause::UnknownKind => return Ok(None),
        Err(error) => return Err(error.message),
    };

    let converted =
        karpenter::configuration(&objects, None, &PodSurvey::default()).map_err(|invalid| invalid.message)?;
    Ok(converted.map(|converted| Conversion { from: Autoscaler::Karpenter, configuration: converted.text }))
}

/// Returns `None` if Cluster Autoscaler is not installed. If its groups cannot be read, only its flags are converted.
async fn from_cluster_autoscaler(
    connection: &Connection,
    warn: impl Fn(&str),
) -> Result<Option<Conversion>, String> {
    let client = connection.client().map_err(|error| error.message)?;
    let objects = cluster_autoscaler::objects(&client).await.map_err(|error| error.message)?;
    let Some(settings) = cluster_autoscaler::workload_settings(&objects)? else { return Ok(None) };

    let converted =
        timeout(AWS_TIMEOUT, cluster_autoscaler::configuration(&objects, &PodSurvey::default())).await;
    let configuration = match converted.unwrap_or_else(|_| Err("AWS does not answer".to_owned())) {
        Ok(converted) => converted.text,
        Err(why) => {
            let why = why.replace(char::is_control, " ");
            warn(&format!("the estimate uses the flags of Cluster Autoscaler, but not its groups: {why}"));
            without_pools(settings)
        }
    };
    Ok(Some(Conversion { from: Autoscaler::ClusterAutoscaler, configuration }))
}

/// The text of a configuration with only the workload's settings. A placeholder pool makes the file valid.
fn without_pools(mut workload: Value) -> String {
    workload["pools"] = json!({"none": {"provider": "none", "max": 0}});
    let file = json!({"workloads": {"cluster": workload}, "providers": {"none": {"type": "kwok"}}});

    let mut text = String::new();
    write_settings(&mut text, &file, 0);
    text
}

/// Adds the NodePools of a recording to a configuration with `follow_node_pools`, which normally reads its pools from
/// the live cluster. Any other configuration is returned unchanged.
pub fn with_node_pools(file: Configuration, recorded: Option<&Conversion>) -> Result<Configuration, String> {
    let Some(following) = &file.following else { return Ok(file) };
    let conversion = recorded
        .filter(|conversion| conversion.from == Autoscaler::Karpenter)
        .ok_or("the recording has none. Use a file from `ostler init --from-karpenter`")?;

    let documents = load_manifests(&conversion.configuration, Path::new("converted"))
        .map_err(|diagnostics| diagnostics.to_string())?;
    let workload = documents.first().map(|converted| converted.object["workloads"]["cluster"].clone());
    let settings = NodePoolSettings { workload: workload.unwrap_or_default(), ..NodePoolSettings::default() };
    following
        .load_with(&settings)
        .map(|loaded| loaded.configuration)
        .map_err(|diagnostics| diagnostics.to_string())
}

/// The policy and offerings of a converted configuration, expanded for the nodes and pods of its cluster.
#[derive(Debug)]
pub struct Converted {
    pub from: Autoscaler,
    pub policy: Policy,
    /// If empty, the estimate derives its pools from the labels of the nodes.
    pub offerings: Vec<Offering>,
}

impl Converted {
    /// Loads a conversion. Returns `None` if it is from Karpenter, but no node belongs to a NodePool. `has_own_prices`
    /// means that the user supplies prices, so the offerings' built-in prices are set to zero. `choose_offerings`
    /// returns the offerings to use, which must include those of the nodes.
    ///
    /// The conversion may come from a recording, so it cannot read files or environment variables, and no prices are
    /// fetched.
    pub fn from_conversion<'c>(
        conversion: &Conversion,
        nodes: &[&KubeNode],
        specs: impl Iterator<Item = &'c PodSpec> + Clone,
        has_own_prices: bool,
        choose_offerings: impl FnOnce(&WorkloadConfig) -> Vec<Offering>,
    ) -> Result<Option<Self>, String> {
        let node_pools_in_use = label_values(nodes, NODE_POOL);
        if conversion.from == Autoscaler::Karpenter && node_pools_in_use.is_empty() {
            return Ok(None);
        }

        let no_variable = |_: &str| None;
        let no_file = |path: &Path| Err(format!("{} is not part of the conversion", path.display()));
        let overrides = Overrides { check_only: true, observe_only: true, ..Overrides::default() };
        let loaded = ostler_config::load(
            &conversion.configuration,
            Path::new("converted"),
            &no_variable,
            &no_file,
            &overrides,
        );
        let workloads = loaded.map_err(|diagnostics| diagnostics.to_string())?.configuration.workloads;
        let mut workload = workloads
            .into_iter()
            .find(|workload| workload.policy.kubernetes().is_some())
            .ok_or("it has no Kubernetes cluster")?;

        // Expand each pool's `requirements` to offerings, for the labels that pods select and the zones of the nodes.
        workload.expansion.selected = workload.expansion.selected_by(specs, &DeviceClasses::default());
        let workload = expand_in_zones(&workload, label_values(nodes, ZONE));

        let mut offerings = choose_offerings(&workload);
        if !are_types_known(&offerings, &node_pools_in_use) {
            offerings.clear();
        }
        if has_own_prices {
            for offering in &mut offerings {
                offering.price = Price::ZERO;
            }
        }
        Ok(Some(Self { from: conversion.from, policy: workload.policy, offerings }))
    }
}

/// The distinct values of one label on these nodes.
fn label_values(nodes: &[&KubeNode], key: &str) -> BTreeSet<String> {
    nodes.iter().filter_map(|node| Some(node.labels.get(key)?.to_string())).collect()
}

/// Expands the workload's offerings, assuming that every node class can launch in all of these zones.
fn expand_in_zones(workload: &WorkloadConfig, zones: BTreeSet<String>) -> WorkloadConfig {
    let class = NodeClass { zones, ..NodeClass::default() };
    let live = workload.expansion.pools().map(|offering| {
        let provider = &offering.pool.provider;
        let classes =
            workload.expansion.node_classes(provider).map(|named| (named.to_string(), class.clone()));
        (provider.clone(), LiveSource { node_classes: classes.collect(), ..LiveSource::default() })
    });
    workload.expanded(&live.collect(), &BTreeSet::new())
}

/// Whether some offering has known resources, and no pool in use has an offering without them. Outside of AWS the
/// converter knows no instance types, and the estimate must use the types of the running nodes instead.
fn are_types_known(offerings: &[Offering], pools_in_use: &BTreeSet<String>) -> bool {
    let (sized, unknown): (Vec<_>, Vec<_>) =
        offerings.iter().partition(|offering| !offering.resources.0.is_empty());
    !sized.is_empty() && unknown.iter().all(|offering| !pools_in_use.contains(offering.pool.name.as_str()))
}
