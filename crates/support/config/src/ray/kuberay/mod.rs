//! A RayCluster of KubeRay as the whole configuration.

mod group;
mod manifests;

pub use manifests::load_kuberay_manifests;

use crate::configuration::{
    CallLimits, Configuration, KubeConnection, KubeRayConfig, OfferingConfig, Overrides, ProviderConfig,
    RayConfig, WorkloadConfig, WorkloadKind,
};
use crate::ray::prices::Prices;
use crate::ray::{self, cluster_file, options};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Diagnostic, Diagnostics};
use crate::reader::file::File;
use crate::reader::settings::Settings;
use crate::reader::value::OrNever;
use crate::requirements::Expansion;
use crate::{Loaded, finish, service};
use group::Group;
use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{Millis, Offering, Policy, Pool, Resources, WorkloadId, WorkloadPolicy};
use serde::Deserialize;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::Path;

/// What the RayCluster does not say.
#[derive(Debug, Clone)]
pub struct KubeRayOptions {
    /// See [`KubeRayConfig`]. By default, it depends on the number of worker groups.
    pub give_up_after: Option<OrNever>,
    /// See [`KubeRayConfig`].
    pub mark_busy: Option<bool>,
    /// See [`KubeRayConfig`].
    pub unmark_after: Option<OrNever>,
    /// How to reach the API server.
    pub connection: KubeConnection,
}

/// The name that Ray and KubeRay give to the group of the head.
const HEAD_GROUP: &str = "headgroup";
const PROVIDER: &str = "kuberay";
/// Ray's default for RayClusters.
const IDLE_TIMEOUT: Millis = Millis::secs(60);
/// For `upscalingMode` other than `Conservative`: no limit in practice.
const UNLIMITED_SPEED: u32 = 100_000;
/// All pods of a scale-up are requested with one number, so there is no need for Ray's limit of 10. The pods should also be there
/// together, so that the nodes for them are added together.
const LAUNCHES_AT_ONCE: u32 = 10_000;
const GIVE_UP_AFTER: Millis = Millis::secs(300);
const UNMARK_AFTER: Millis = Millis::secs(60);

#[derive(Deserialize)]
struct RayCluster {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    namespace: String,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    head_group_spec: Json,
    #[serde(default)]
    worker_group_specs: Vec<Json>,
    #[serde(default)]
    autoscaler_options: AutoscalerOptions,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct AutoscalerOptions {
    idle_timeout_seconds: Option<u64>,
    upscaling_mode: String,
}

/// Reads a RayCluster as the whole configuration, with Ray's defaults and environment variables. A worker group that makes no sense is left
/// out with a warning.
///
/// # Errors
/// All problems, if the RayCluster as a whole or an environment variable makes no sense.
pub fn load_kuberay(
    cluster: &Json,
    options: &KubeRayOptions,
    env: &dyn Fn(&str) -> Option<String>,
    overrides: &Overrides,
) -> Result<Loaded, Diagnostics> {
    let file = File::new(Path::new("RayCluster"), "", env, overrides);
    warn_of_ignored_settings(cluster, &file);
    let configuration = match RayCluster::deserialize(cluster) {
        Ok(cluster) => Some(read(&cluster, options, &file)),
        Err(error) => {
            file.outside("RayCluster", Code::BadForm, format!("the RayCluster cannot be read: {error}"), "");
            None
        }
    };
    let mut loaded = finish(configuration, file)?;
    let warning = |one: &Diagnostic| format!("{}; {} [{}]", one.message, one.hint, one.code);
    loaded.configuration.warnings = loaded.warnings.iter().map(warning).collect();
    Ok(loaded)
}

/// Ray's own autoscaler acts on these, so somebody who switches would expect the same.
fn warn_of_ignored_settings(cluster: &Json, file: &File<'_>) {
    let ignored = [
        (
            &cluster["spec"]["idleTerminationOptions"],
            "`idleTerminationOptions` has no effect: Ostler neither suspends nor deletes an idle RayCluster",
            "remove it, or keep Ray's own autoscaler for this cluster",
        ),
        (
            &cluster["metadata"]["annotations"]["ray.io/ippr"],
            "the annotation `ray.io/ippr` has no effect: Ostler does not resize pods",
            "add a worker group for tasks that fit only on a resized pod",
        ),
    ];
    for (_, message, hint) in ignored.into_iter().filter(|(value, ..)| !value.is_null()) {
        file.general_warning(Code::NoEffect, message.to_owned(), hint);
    }
}

fn read(cluster: &RayCluster, options: &KubeRayOptions, file: &File<'_>) -> Configuration {
    let id = WorkloadId::from(cluster.metadata.name.as_str());
    let groups: Vec<Group> =
        cluster.spec.worker_group_specs.iter().filter_map(|json| group(json, file)).collect();
    let head: Option<Group> = Group::deserialize(&cluster.spec.head_group_spec).ok();
    let head_resources = head.as_ref().and_then(|head| head.ray_resources().ok()).unwrap_or_default();
    let mut offerings = vec![pool(&id, HEAD_GROUP, head_resources)];
    offerings.extend(groups.iter().filter_map(|group| worker_pool(&id, group, file)));

    let nothing = Cursor::root(file, None);
    let mut reached: RayConfig = ray::connection(&Settings::read(&nothing), file);
    let port = head.as_ref().and_then(|head| head.ray_start_params.get("port"));
    if let Some(port) =
        port.filter(|_| file.overrides.address.is_none() && file.variable("RAY_ADDRESS").is_none())
    {
        reached.address = format!("127.0.0.1:{port}");
    }
    let provider = KubeRayConfig {
        cluster: cluster.metadata.name.clone(),
        namespace: cluster.metadata.namespace.clone(),
        // Giving up helps only if another group can take over.
        give_up_after: options.give_up_after.unwrap_or(OrNever((groups.len() > 1).then_some(GIVE_UP_AFTER))),
        mark_busy: options.mark_busy.unwrap_or(true),
        unmark_after: options.unmark_after.unwrap_or(OrNever(Some(UNMARK_AFTER))),
        connection: options.connection.clone(),
    };
    // A launch takes until its pod has a node, and costs nothing meanwhile.
    let limits = CallLimits { max_concurrent_calls: Some(LAUNCHES_AT_ONCE), ..CallLimits::default() };
    let mut policy = policy(&cluster.spec.autoscaler_options, &offerings, file);
    if let WorkloadPolicy::Ray(ray) = &mut policy.workload {
        let sliced = groups.iter().filter(|group| group.hosts() > 1);
        ray.hosts_per_slice = sliced.map(|group| (group.group_name.as_str().into(), group.hosts())).collect();
    }
    let mut offerings: Vec<OfferingConfig> = offerings
        .into_iter()
        .map(|offering| OfferingConfig { offering, template: Json::Null, tags: BTreeMap::new() })
        .collect();

    let mut prices = Prices::default();
    prices.spot.extend(
        groups.iter().filter(|group| group.selects_spot()).map(|group| group.group_name.as_str().into()),
    );
    if let Some(text) = cluster.metadata.annotations.as_ref().and_then(|all| all.get(options::ANNOTATION)) {
        options::apply_annotation(text, file, &mut policy, &mut offerings, &mut prices);
    }
    prices.list_pods(&mut offerings);
    prices.complete(offerings.iter_mut(), file);

    Configuration {
        workloads: vec![WorkloadConfig {
            id,
            kind: WorkloadKind::Ray(reached),
            policy,
            offerings,
            expansion: Expansion::of_ray(prices),
        }],
        providers: BTreeMap::from([(PROVIDER.into(), ProviderConfig::KubeRay(provider))]),
        call_limits: BTreeMap::from([(PROVIDER.into(), limits)]),
        chosen_sites: [].into(),
        store: service::store(Settings::read(&nothing), file, &cluster.metadata.name),
        api: service::api(Settings::read(&nothing), &nothing),
        deadlines: Settings::read(&nothing),
        warnings: Vec::new(),
        following: None,
    }
}

fn policy(options: &AutoscalerOptions, offerings: &[Offering], file: &File<'_>) -> Policy {
    let idle_timeout = options.idle_timeout_seconds.map_or(IDLE_TIMEOUT, Millis::secs);
    let standard = cluster_file::policy_from_variables(Some(HEAD_GROUP.into()), idle_timeout, file);
    let is_limited = file.variable("AUTOSCALER_MAX_CONCURRENT_LAUNCHES").is_some();
    Policy {
        max_workers: Some(offerings.iter().fold(0, |sum, offering| offering.max.saturating_add(sum))),
        upscaling_speed_percent: if options.upscaling_mode == "Conservative" { 100 } else { UNLIMITED_SPEED },
        max_concurrent_launches: if is_limited { standard.max_concurrent_launches } else { LAUNCHES_AT_ONCE },
        replace_outdated: false,
        ..standard
    }
}

fn group(json: &Json, file: &File<'_>) -> Option<Group> {
    let group = Group::deserialize(json);
    group
        .inspect_err(|error| left_out(json["groupName"].as_str().unwrap_or("?"), &error.to_string(), file))
        .ok()
}

fn left_out(group: &str, why: &str, file: &File<'_>) {
    let message = format!("worker group `{group}` is not scaled: {why}");
    file.general_warning(Code::BadForm, message, "correct it in the RayCluster");
}

fn worker_pool(id: &WorkloadId, group: &Group, file: &File<'_>) -> Option<Offering> {
    if group.label_refs.as_ref().is_some_and(|refs| !refs.is_empty()) {
        let message = format!(
            "worker group `{}` does not grow for work that selects its `labelRefs`, because they depend on the node",
            group.group_name
        );
        file.general_warning(
            Code::NoEffect,
            message,
            "use one worker group for each value, and set it under `labels`",
        );
    }
    let resources = group.ray_resources().inspect_err(|why| left_out(&group.group_name, why, file)).ok()?;
    let hosts = group.hosts();
    let max = group.max_replicas.unwrap_or(i32::MAX.unsigned_abs()).saturating_mul(hosts);
    let (min, max) = if group.suspend { (0, 0) } else { (group.min_replicas.saturating_mul(hosts), max) };
    Some(Offering {
        labels: group.ray_labels(&resources),
        instance_type: group.selected(INSTANCE_TYPE).unwrap_or_default().to_owned(),
        min: min.min(max),
        max,
        resources,
        ..Offering::only_one_of(Pool {
            idle_timeout: group.idle_timeout_seconds.map(Millis::secs),
            priority: group.priority,
            ..Pool::new(group.group_name.as_str().into(), id.clone(), PROVIDER.into())
        })
    })
}

fn pool(id: &WorkloadId, name: &str, resources: Resources) -> Offering {
    Offering { resources, ..Offering::only_one_of(Pool::new(name.into(), id.clone(), PROVIDER.into())) }
}
