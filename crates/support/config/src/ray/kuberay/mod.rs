//! Builds a whole configuration from a KubeRay RayCluster object, for when Ostler replaces the autoscaler sidecar of
//! the head. Each worker group becomes a pool with one offering (one kind of machine, here a pod). The provider, which
//! adds and removes the pods, is `kuberay`.

mod group;
mod manifests;

pub use manifests::load_kuberay_manifests;

use crate::configuration::{
    CallLimits, Configuration, KubeConnection, KubeRayConfig, OfferingConfig, Overrides, ProviderConfig,
    RayConfig, WorkloadConfig, WorkloadKind,
};
use crate::ray::prices::NodeTypePrices;
use crate::ray::{self, cluster_file, options};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, Diagnostics};
use crate::reader::file::SourceFile;
use crate::reader::settings::Settings;
use crate::reader::value::OrNever;
use crate::requirements::Expansion;
use crate::{Loaded, finish_loading, service};
use group::Group;
use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{Millis, Offering, Policy, Pool, Resources, WorkloadId, WorkloadPolicy};
use serde::Deserialize;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::Path;

/// The settings of the `kuberay` provider that a RayCluster does not contain. `None` selects the default.
#[derive(Debug, Clone)]
pub struct KubeRayOptions {
    /// How long a pod may wait for a node. The default is 5 minutes with several worker groups, and otherwise `never`.
    pub give_up_after: Option<OrNever>,
    /// Whether to annotate busy pods, so that node autoscalers do not evict them. The default is `true`.
    pub mark_busy: Option<bool>,
    /// How long a worker must be idle before that annotation is removed. The default is 1 minute.
    pub unmark_after: Option<OrNever>,
    /// How to reach the API server.
    pub connection: KubeConnection,
}

/// The name that Ray and KubeRay give to the group of the head.
const HEAD_GROUP: &str = "headgroup";
/// The name of the only provider.
const PROVIDER: &str = "kuberay";
/// Ray's default for `idleTimeoutSeconds`.
const DEFAULT_IDLE_TIMEOUT: Millis = Millis::secs(60);
/// The upscaling speed in percent unless `upscalingMode` is `Conservative`. In practice it is no limit.
const UNLIMITED_SPEED: u32 = 100_000;
/// Replaces Ray's limit of 10 concurrent launches. A scale-up is only a change of `replicas`, and its pods should
/// appear together, so that the node autoscaler adds their nodes together.
const MAX_CONCURRENT_LAUNCHES: u32 = 10_000;
/// The major and minor number of the oldest Ray that Ostler supports.
const OLDEST_RAY: (u32, u32) = (2, 48);
const DEFAULT_GIVE_UP_AFTER: Millis = Millis::secs(300);
const DEFAULT_UNMARK_AFTER: Millis = Millis::secs(60);

/// The fields of a RayCluster that Ostler reads.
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

/// The spec of a RayCluster. Its groups are parsed one by one later, so that an invalid one does not affect the others.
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

/// Reads a RayCluster as the whole configuration, with Ray's defaults and environment variables. An invalid worker
/// group is skipped with a warning.
///
/// # Errors
/// All problems, if the RayCluster as a whole or an environment variable is invalid.
pub fn load_kuberay(
    cluster: &Json,
    options: &KubeRayOptions,
    env: &dyn Fn(&str) -> Option<String>,
    overrides: &Overrides,
) -> Result<Loaded, Diagnostics> {
    let file = SourceFile::new(Path::new("RayCluster"), "", env, overrides);
    warn_of_ignored_settings(cluster, &file);
    warn_of_unsupported_ray(cluster, &file);
    let configuration = match RayCluster::deserialize(cluster) {
        Ok(cluster) => Some(build_configuration(&cluster, options, &file)),
        Err(error) => {
            file.external_error(
                "RayCluster",
                Code::BadForm,
                format!("the RayCluster cannot be read: {error}"),
                "",
            );
            None
        }
    };
    let mut loaded = finish_loading(configuration, file)?;

    // The sidecar runs unattended, so also show these warnings in `ostler status`.
    loaded.configuration.warnings = loaded
        .warnings
        .iter()
        .map(|warning| format!("{}; {} [{}]", warning.message, warning.hint, warning.code))
        .collect();
    Ok(loaded)
}

/// Warns about the features of Ray's own autoscaler that Ostler does not have. A user who switches would expect them to
/// work.
fn warn_of_ignored_settings(cluster: &Json, file: &SourceFile<'_>) {
    if !cluster["spec"]["idleTerminationOptions"].is_null() {
        let message =
            "`idleTerminationOptions` has no effect: Ostler neither suspends nor deletes an idle RayCluster";
        let hint = "remove it, or keep Ray's own autoscaler for this cluster";
        file.general_warning(Code::NoEffect, message.to_owned(), hint);
    }
    if !cluster["metadata"]["annotations"]["ray.io/ippr"].is_null() {
        let message = "the annotation `ray.io/ippr` has no effect: Ostler does not resize pods";
        let hint = "add a worker group for tasks that fit only on a resized pod";
        file.general_warning(Code::NoEffect, message.to_owned(), hint);
    }
}

/// Warns if `rayVersion` names a Ray that is too old. The field is only a description and the image may be newer, so
/// this is no error. Text that is no version, such as `nightly`, is ignored.
fn warn_of_unsupported_ray(cluster: &Json, file: &SourceFile<'_>) {
    let version = cluster["spec"]["rayVersion"].as_str().unwrap_or_default();
    let mut numbers = version.split('.').map(str::parse::<u32>);
    let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) else { return };
    if (major, minor) < OLDEST_RAY {
        let (oldest_major, oldest_minor) = OLDEST_RAY;
        let message = format!(
            "`rayVersion` is {major}.{minor}, but Ostler needs Ray {oldest_major}.{oldest_minor} or newer"
        );
        let hint = "upgrade Ray, or correct `rayVersion` if the image is newer";
        file.general_warning(Code::Unlikely, message, hint);
    }
}

/// Converts a RayCluster to a configuration with one workload and one provider. Invalid worker groups are skipped.
fn build_configuration(
    cluster: &RayCluster,
    options: &KubeRayOptions,
    file: &SourceFile<'_>,
) -> Configuration {
    let id = WorkloadId::from(cluster.metadata.name.as_str());
    let groups: Vec<Group> =
        cluster.spec.worker_group_specs.iter().filter_map(|json| parse_worker_group(json, file)).collect();
    let head: Option<Group> = Group::deserialize(&cluster.spec.head_group_spec).ok();
    let head_resources = head.as_ref().and_then(|head| head.ray_resources().ok()).unwrap_or_default();
    let mut offerings = vec![head_offering(&id, head_resources)];
    offerings.extend(groups.iter().filter_map(|group| worker_offering(&id, group, file)));

    // Unless an address is given, connect to the GCS port of the head, which is in the same pod.
    let defaults = Cursor::root(file, None);
    let mut connection: RayConfig = ray::resolve_connection(&Settings::read(&defaults), file);
    if let Some(port) = head.as_ref().and_then(|head| head.ray_start_params.get("port"))
        && file.overrides.address.is_none()
        && file.env_var("RAY_ADDRESS").is_none()
    {
        connection.address = format!("127.0.0.1:{port}");
    }

    let mut policy = build_policy(&cluster.spec.autoscaler_options, &offerings, file);
    if let WorkloadPolicy::Ray(ray) = &mut policy.workload {
        let multi_host_groups = groups.iter().filter(|group| group.hosts() > 1);
        ray.hosts_per_slice =
            multi_host_groups.map(|group| (group.group_name.as_str().into(), group.hosts())).collect();
    }
    let mut offerings: Vec<OfferingConfig> = offerings
        .into_iter()
        .map(|offering| OfferingConfig { offering, template: Json::Null, tags: BTreeMap::new() })
        .collect();

    // Prices from the annotation `ostler.dev/settings` take precedence over list prices, and those over estimates.
    let mut prices = NodeTypePrices::default();
    for group in groups.iter().filter(|group| group.selects_spot()) {
        prices.spot.insert(group.group_name.as_str().into());
    }
    if let Some(annotations) = &cluster.metadata.annotations
        && let Some(text) = annotations.get(options::ANNOTATION)
    {
        options::apply_annotation(text, file, &mut policy, &mut offerings, &mut prices);
    }
    prices.set_pod_list_prices(&mut offerings);
    prices.estimate_and_warn(offerings.iter_mut(), file);

    // A launch call stays open until its pod has a node, and costs nothing meanwhile, so allow many at once.
    let call_limits =
        CallLimits { max_concurrent_calls: Some(MAX_CONCURRENT_LAUNCHES), ..CallLimits::default() };
    let provider = provider_config(&cluster.metadata, options, groups.len());
    Configuration {
        workloads: vec![WorkloadConfig {
            id,
            kind: WorkloadKind::Ray(connection),
            policy,
            offerings,
            expansion: Expansion::with_ray_prices(prices),
        }],
        providers: BTreeMap::from([(PROVIDER.into(), ProviderConfig::KubeRay(provider))]),
        call_limits: BTreeMap::from([(PROVIDER.into(), call_limits)]),
        providers_with_custom_site: [].into(),
        store: service::resolve_store(Settings::read(&defaults), file, &cluster.metadata.name),
        api: service::resolve_api(Settings::read(&defaults), &defaults),
        deadlines: Settings::read(&defaults),
        warnings: Vec::new(),
        following: None,
    }
}

fn provider_config(
    metadata: &Metadata,
    options: &KubeRayOptions,
    worker_group_count: usize,
) -> KubeRayConfig {
    // If a pod stays pending, Ostler can delete it and try another worker group. That helps only if there is one.
    let default_give_up_after = if worker_group_count > 1 { Some(DEFAULT_GIVE_UP_AFTER) } else { None };
    KubeRayConfig {
        cluster: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        give_up_after: options.give_up_after.unwrap_or(OrNever(default_give_up_after)),
        mark_busy: options.mark_busy.unwrap_or(true),
        unmark_after: options.unmark_after.unwrap_or(OrNever(Some(DEFAULT_UNMARK_AFTER))),
        connection: options.connection.clone(),
    }
}

/// The policy for a RayCluster. `upscalingMode: Conservative` limits a scale-up to 100% of the running pods.
fn build_policy(options: &AutoscalerOptions, offerings: &[Offering], file: &SourceFile<'_>) -> Policy {
    let idle_timeout = options.idle_timeout_seconds.map_or(DEFAULT_IDLE_TIMEOUT, Millis::secs);
    let from_env = cluster_file::policy_from_variables(Some(HEAD_GROUP.into()), idle_timeout, file);
    let has_launch_limit = file.env_var("AUTOSCALER_MAX_CONCURRENT_LAUNCHES").is_some();
    Policy {
        max_workers: Some(offerings.iter().fold(0, |sum, offering| offering.max.saturating_add(sum))),
        upscaling_speed_percent: if options.upscaling_mode == "Conservative" { 100 } else { UNLIMITED_SPEED },
        max_concurrent_launches: if has_launch_limit {
            from_env.max_concurrent_launches
        } else {
            MAX_CONCURRENT_LAUNCHES
        },
        replace_outdated: false,
        ..from_env
    }
}

/// Returns `None` for an invalid worker group, with a warning.
fn parse_worker_group(json: &Json, file: &SourceFile<'_>) -> Option<Group> {
    match Group::deserialize(json) {
        Ok(group) => Some(group),
        Err(error) => {
            warn_of_skipped_group(json["groupName"].as_str().unwrap_or("?"), &error.to_string(), file);
            None
        }
    }
}

fn warn_of_skipped_group(group: &str, reason: &str, file: &SourceFile<'_>) {
    let message = format!("worker group `{group}` is not scaled: {reason}");
    file.general_warning(Code::BadForm, message, "correct it in the RayCluster");
}

/// The offering for a worker group. Returns `None` if the resources of its pods cannot be determined, with a warning.
fn worker_offering(id: &WorkloadId, group: &Group, file: &SourceFile<'_>) -> Option<Offering> {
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
    let resources = match group.ray_resources() {
        Ok(resources) => resources,
        Err(reason) => {
            warn_of_skipped_group(&group.group_name, &reason, file);
            return None;
        }
    };

    // KubeRay counts replicas, but Ostler counts pods. A suspended group has none.
    let pods_per_replica = if group.suspend { 0 } else { group.hosts() };
    let min = group.min_replicas.saturating_mul(pods_per_replica);
    let max = group.max_replicas.unwrap_or(i32::MAX.unsigned_abs()).saturating_mul(pods_per_replica);
    Some(Offering {
        labels: group.ray_labels(&resources),
        instance_type: group.required_node_label(INSTANCE_TYPE).unwrap_or_default().to_owned(),
        min: min.min(max),
        max,
        resources,
        ..Offering::from_plain_pool(Pool {
            idle_timeout: group.idle_timeout_seconds.map(Millis::secs),
            priority: group.priority,
            ..Pool::new(group.group_name.as_str().into(), id.clone(), PROVIDER.into())
        })
    })
}

/// The offering that describes the head pod. Its maximum is zero, so Ostler never launches it.
fn head_offering(id: &WorkloadId, resources: Resources) -> Offering {
    Offering {
        resources,
        ..Offering::from_plain_pool(Pool::new(HEAD_GROUP.into(), id.clone(), PROVIDER.into()))
    }
}
