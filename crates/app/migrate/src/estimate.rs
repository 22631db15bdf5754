//! The configuration that a switch from the cluster's autoscaler would install, for `ostler savings` and `ostler record`.

use crate::cluster_autoscaler::convert as cluster_autoscaler;
use crate::common::survey::Survey;
use crate::karpenter::convert as karpenter;
use ostler_catalogue::{Live, NodeClass};
use ostler_config::{
    Configuration, NodePoolSettings, Overrides, WorkloadConfig, load_manifests, write_settings,
};
use ostler_kube_client::{Cause, Connection};
use ostler_model::kube::{DeviceClasses, KubeNode, NODE_POOL, PodSpec, ZONE};
use ostler_model::{Offering, Policy, Price};
use ostler_wire::changes::{Autoscaler, Conversion};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

const READ_WITHIN: Duration = Duration::from_secs(60);
/// Without credentials, the search for them ends only by timeouts.
const GROUPS_WITHIN: Duration = Duration::from_secs(30);

/// Converts the NodePools, or else Cluster Autoscaler's flags and groups. `warn` hears why that has failed.
///
/// The pods are not surveyed, because an estimate follows every scheduler anyway.
pub async fn read(connection: &Connection, warn: impl Fn(&str)) -> Option<Conversion> {
    let either = async {
        let of_karpenter = from_karpenter(connection).await;
        if matches!(of_karpenter, Ok(Some(_))) {
            return of_karpenter;
        }

        // An account that may not list NodePools is refused even where Karpenter is not installed.
        match from_cluster_autoscaler(connection, &warn).await {
            Ok(Some(conversion)) => Ok(Some(conversion)),
            without => of_karpenter.and(without),
        }
    };

    let read =
        timeout(READ_WITHIN, either).await.unwrap_or_else(|_| Err("the cluster does not answer".to_owned()));
    read.unwrap_or_else(|why| {
        let why = why.replace(char::is_control, " ");
        warn(&format!("the estimate uses Ostler's defaults, and not the settings of your autoscaler: {why}"));
        None
    })
}

async fn from_karpenter(connection: &Connection) -> Result<Option<Conversion>, String> {
    let objects = match karpenter::objects(connection).await {
        Ok(objects) => objects,
        Err(error) if error.cause == Cause::UnknownKind => return Ok(None),
        Err(error) => return Err(error.message),
    };

    let converted =
        karpenter::configuration(&objects, None, &Survey::default()).map_err(|invalid| invalid.message)?;
    Ok(converted.map(|converted| Conversion { from: Autoscaler::Karpenter, configuration: converted.text }))
}

async fn from_cluster_autoscaler(
    connection: &Connection,
    warn: impl Fn(&str),
) -> Result<Option<Conversion>, String> {
    let client = connection.client().map_err(|error| error.message)?;
    let objects = cluster_autoscaler::objects(&client).await.map_err(|error| error.message)?;
    let Some(settings) = cluster_autoscaler::workload_settings(&objects)? else { return Ok(None) };

    let converted =
        timeout(GROUPS_WITHIN, cluster_autoscaler::configuration(&objects, &Survey::default())).await;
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

/// The pool only makes the file valid.
fn without_pools(mut workload: Value) -> String {
    workload["pools"] = json!({"none": {"provider": "none", "max": 0}});
    let file = json!({"workloads": {"cluster": workload}, "providers": {"none": {"type": "kwok"}}});

    let mut text = String::new();
    write_settings(&mut text, &file, 0);
    text
}

/// Gives a file that follows NodePools those of a recording. Any other file is returned as it is.
pub fn with_node_pools(file: Configuration, recorded: Option<&Conversion>) -> Result<Configuration, String> {
    let Some(following) = &file.following else { return Ok(file) };
    let conversion = recorded
        .filter(|conversion| conversion.from == Autoscaler::Karpenter)
        .ok_or("the recording has none. Use a file from `ostler init --from-karpenter`")?;

    let documents = load_manifests(&conversion.configuration, Path::new("converted"))
        .map_err(|mistakes| mistakes.to_string())?;
    let workload = documents.first().map(|converted| converted.object["workloads"]["cluster"].clone());
    let settings = NodePoolSettings { workload: workload.unwrap_or_default(), ..NodePoolSettings::default() };
    following.with(&settings).map(|loaded| loaded.configuration).map_err(|mistakes| mistakes.to_string())
}

/// A conversion, applied to the nodes and pods of its cluster.
#[derive(Debug)]
pub struct Converted {
    pub from: Autoscaler,
    pub policy: Policy,
    /// Without any, pools are found from the labels of the nodes.
    pub offerings: Vec<Offering>,
}

impl Converted {
    /// `None` if the autoscaler has none of the nodes. With `has_own_prices`, the offerings get no built-in ones.
    ///
    /// The text may be from a recording, so it can name no file or variable, and no source of prices is asked.
    pub fn of<'c>(
        conversion: &Conversion,
        nodes: &[&KubeNode],
        specs: impl Iterator<Item = &'c PodSpec> + Clone,
        has_own_prices: bool,
    ) -> Result<Option<Self>, String> {
        let in_use = labels(nodes, NODE_POOL);
        if conversion.from == Autoscaler::Karpenter && in_use.is_empty() {
            return Ok(None);
        }

        let no_file = |path: &Path| Err(format!("{} is not part of the conversion", path.display()));
        let overrides = Overrides { check_only: true, look_only: true, ..Overrides::default() };
        let loaded = ostler_config::load(
            &conversion.configuration,
            Path::new("converted"),
            &|_| None,
            &no_file,
            &overrides,
        );
        let workloads = loaded.map_err(|mistakes| mistakes.to_string())?.configuration.workloads;
        let mut workload = workloads
            .into_iter()
            .find(|one| one.policy.kubernetes().is_some())
            .ok_or("it has no Kubernetes cluster")?;

        workload.expansion.selected = workload.expansion.selected_by(specs, &DeviceClasses::default());
        let WorkloadConfig { policy, offerings, .. } = in_zones(&workload, labels(nodes, ZONE));

        let mut offerings = Vec::from_iter(offerings.into_iter().map(|configured| configured.offering));
        if !are_known(&offerings, &in_use) {
            offerings.clear();
        }
        if has_own_prices {
            offerings.iter_mut().for_each(|offering| offering.price = Price::ZERO);
        }
        Ok(Some(Self { from: conversion.from, policy, offerings }))
    }
}

fn labels(nodes: &[&KubeNode], key: &str) -> BTreeSet<String> {
    nodes.iter().filter_map(|node| Some(node.labels.get(key)?.to_string())).collect()
}

/// Every node class is taken to reach the zones that have nodes.
fn in_zones(workload: &WorkloadConfig, zones: BTreeSet<String>) -> WorkloadConfig {
    let class = NodeClass { zones, ..NodeClass::default() };
    let live = workload.expansion.pools().map(|offering| {
        let provider = &offering.pool.provider;
        let classes =
            workload.expansion.node_classes(provider).map(|named| (named.to_string(), class.clone()));
        (provider.clone(), Live { node_classes: classes.collect(), ..Live::default() })
    });
    workload.expanded(&live.collect(), &BTreeSet::new())
}

/// Outside of AWS, the converter knows no instance types. The types that run must then take their place.
fn are_known(offerings: &[Offering], pools_in_use: &BTreeSet<String>) -> bool {
    let (sized, unknown): (Vec<_>, Vec<_>) =
        offerings.iter().partition(|offering| !offering.resources.0.is_empty());
    !sized.is_empty() && unknown.iter().all(|offering| !pools_in_use.contains(offering.pool.name.as_str()))
}
