//! Reads the cluster files of `ray up` (as of Ray 2.61.0), with Ray's defaults and environment variables. The cluster
//! becomes a *workload* in Ostler's configuration. Each node type becomes a pool with one *offering*, which is one kind
//! of machine.
//!
//! A file is *prepared* once `ray up` has completed it and copied it to the head. `ray-exact` is the mode in which
//! Ostler reproduces the decisions of Ray's own autoscaler.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::{
    Configuration, OfferingConfig, ProviderConfig, RayConfig, StoreConfig, WorkloadConfig, WorkloadKind,
};
use crate::hash::launch_hash;
use crate::pools::{check_bounds, check_tag, warn_if_minimums_exceed_max};
use crate::providers::interface::{PoolTemplate, ProviderSettings};
use crate::ray;
use crate::ray::options::RayOptions;
use crate::ray::prices::{NodeTypePrices, requests_spot};
use crate::ray::provider::{RayLogin, RayProcess, RayProvider};
use crate::ray::up;
use crate::ray::variables::RayVariables;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::file::SourceFile;
use crate::reader::quantity::check_ray_names;
use crate::reader::settings::{Settings, settings};
use crate::reader::value::{Address, Hundredths, Minutes, Named, Seconds, check_name, sanitize_name};
use crate::requirements::Expansion;
use crate::service;
use ostler_model::{
    Labels, Millis, Offering, OfferingId, Policy, Pool, PoolName, ProviderId, RayPolicy, Resources, Timeouts,
    WorkloadId, WorkloadPolicy,
};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::sync::Arc;

settings! {
    /// `ostler run --ray` reads the cluster files of `ray up` unchanged, with Ray's defaults.
    struct RayCluster("Ray cluster file") {
        /// The name of the cluster.
        cluster_name: String = required;
        /// Whether the cluster requires a token. Workers get this mode as `RAY_AUTH_MODE`.
        auth_mode: Option<ray::RayAuthMode> = ("`$RAY_AUTH_MODE`, or a token if there is one");
        /// Maximum number of workers of all node types together.
        max_workers: u32 = 2;
        /// How many nodes of a type to launch at once, as a multiple of those that are running. At least one. `ray up`
        /// fills in 1.0 by itself, so in its files that value counts as not set.
        upscaling_speed: Option<Hundredths> = ("no limit, or 1.0 with `ray-exact`");
        /// Remove nodes that have been idle for this many minutes.
        idle_timeout_minutes: Minutes = 5;
        /// The node types, by name.
        available_node_types: Named<ClusterNodeType> = ("**required**");
        /// The node type of the head.
        head_node_type: Option<String> = ("Ray's default for the provider, or the only node type");
        /// Where machines come from.
        provider: RayProvider = required;
        /// Commands to run first on a new machine, outside of the container.
        initialization_commands: Commands = ("none");
        /// Commands that install what every machine needs.
        setup_commands: Commands = ("none");
        /// Commands that install what the head needs. Only `ray up` runs them.
        head_setup_commands: Commands = ("none");
        /// Commands that install what workers need.
        worker_setup_commands: Commands = ("none");
        /// Commands that start Ray on the head. Only `ray up` runs them.
        head_start_ray_commands: Commands = ("none");
        /// Commands that start Ray on a worker.
        worker_start_ray_commands: Commands = ("`ray stop` and `ray start --address=$RAY_HEAD_IP:6379`");
        /// SSH settings for connecting to machines.
        auth: RayLogin = ("as `ssh` does");
        /// The Docker container in which the setup and start commands run.
        docker: Json = ("none");
        /// Files and directories to copy to each new machine.
        file_mounts: BTreeMap<Arc<str>, Arc<str>> = ("none");
        /// Files and directories to copy to the same path on each new machine.
        cluster_synced_files: Vec<Arc<str>> = ("none");
        /// Has no effect in Ostler, which copies files once.
        file_mounts_sync_continuously: Json = ("none");
        /// Patterns of files not to copy.
        rsync_exclude: Vec<Arc<str>> = ("none");
        /// Names of files that list patterns of files not to copy, such as `.gitignore`.
        rsync_filter: Vec<Arc<str>> = ("none");
        /// Your own data. Ostler does not read it.
        metadata: Json = ("none");
        /// Set by `ray up` in the copy of this file that it puts on the head.
        no_restart: Json = ("none");
        /// From old versions of Ray. Has no effect.
        head_node: Json = ("none");
        /// From old versions of Ray. Has no effect.
        worker_nodes: Json = ("none");
        /// Minimum number of workers with `type: local`. Otherwise it has no effect; set `min_workers` of a node type
        /// instead.
        min_workers: Option<u32> = ("all hosts");
    }

    /// A node type: machines with the same resources and launch settings.
    struct ClusterNodeType("available_node_types.NAME") {
        /// Resources of each machine.
        resources: Resources = ("**required**");
        /// Labels of each machine.
        labels: Labels = ("none");
        /// Minimum number of workers.
        min_workers: u32 = 0;
        /// Maximum number of workers, not counting the head.
        max_workers: Option<u32> = ("0 for the head's node type, otherwise the cluster's `max_workers`");
        /// Remove nodes of this type that have been idle for this many seconds.
        idle_timeout_s: Option<Seconds> = ("`idle_timeout_minutes`");
        /// Among node types that fit the work equally well, those with higher values are preferred.
        priority: i32 = 0;
        /// Settings for the provider.
        node_config: Json = ("the provider's defaults");
        /// Commands to run first on a new machine.
        initialization_commands: Commands = ("the cluster's");
        /// Commands that install what workers of this type need.
        worker_setup_commands: Commands = ("the cluster's `setup_commands` and `worker_setup_commands`");
        /// Settings that override the cluster's `docker` for this node type.
        docker: Json = ("none");
    }
}

/// A list of shell commands. `None` means that the list is not set, which differs from an empty one.
type Commands = Option<Vec<Arc<str>>>;

impl RayCluster {
    /// Whether this is the file that `ray up` completes and copies to the head. Only that file has `no_restart`.
    pub(crate) fn is_prepared(&self) -> bool {
        !self.no_restart.is_null()
    }
}

/// Reads the settings of a cluster file. If its provider is one of Ray's own, whatever `ray up` accepts is valid;
/// otherwise Ostler's stricter rules apply.
pub(crate) fn read_settings(root: &Cursor<'_>) -> Option<RayCluster> {
    let provider = up::provider_type(root);
    // Only Ray's own providers have default node types.
    root.file.is_for_ray_up.set(!up::default_node_types(provider).is_empty());
    let mut settings: RayCluster =
        root.read_section_with_foreign_keys(None, &[], |key| up::ray_accepts_key(root, key))?;

    // Ray's vSphere provider has a default of its own.
    if provider == "vsphere" && !root.key("max_workers").is_set() {
        settings.max_workers = 5;
    }
    Some(settings)
}

/// Reads a cluster file as the whole configuration, as with `ostler run --ray`. Everything else has its default.
pub(crate) fn read(root: &Cursor<'_>) -> Option<Configuration> {
    let settings = read_settings(root)?;
    if !root.file.is_for_ray_up.get() {
        check_name(&root.key("cluster_name"), &settings.cluster_name);
    }

    // Ray allows any cluster name, but a workload name is used in file paths. The provider still gets the original
    // name.
    let name = sanitize_name(&settings.cluster_name);
    let defaults = Cursor::root(root.file, None);
    let store = service::resolve_store(Settings::read(&defaults), root.file, &name);
    let poll_interval = RayVariables::from_env(root.file).AUTOSCALER_UPDATE_INTERVAL_S.seconds();

    // Without an address in the environment, use the GCS port from the head's start command.
    let mut workload_settings: ray::Ray = Settings::read(&defaults);
    if root.file.env_var("RAY_ADDRESS").is_none_or(|address| address == "auto")
        && root.file.is_for_ray_up.get()
        && let Some(port) = up::gcs_port(&settings)
    {
        workload_settings.address = Some(Address(format!("127.0.0.1:{port}")));
    }
    let connection = RayConfig {
        poll_interval,
        ..ray::cluster_file_connection(settings.auth_mode, &workload_settings, root.file)
    };

    let id = WorkloadId::from(name.as_str());
    let Cluster { workload, provider } = build_cluster(settings, root, id, connection, "", &store);
    Some(Configuration {
        workloads: vec![workload],
        providers: provider.into_iter().collect(),
        call_limits: BTreeMap::new(),
        providers_with_custom_site: [].into(),
        store,
        api: service::resolve_api(Settings::read(&defaults), &defaults),
        deadlines: Settings::read(&defaults),
        warnings: Vec::new(),
        following: None,
    })
}

/// The workload and the provider that a cluster file describes.
pub(crate) struct Cluster {
    pub(crate) workload: WorkloadConfig,
    /// `None` if the command only observes the cluster, and so needs no provider, or if the `provider` section is
    /// invalid.
    pub(crate) provider: Option<(ProviderId, ProviderConfig)>,
}

/// Validates the settings of a cluster file, and converts them. The provider's name starts with `provider_prefix`.
pub(crate) fn build_cluster(
    mut settings: RayCluster,
    root: &Cursor<'_>,
    id: WorkloadId,
    connection: RayConfig,
    provider_prefix: &str,
    store: &StoreConfig,
) -> Cluster {
    let provider = settings.provider.clone();
    provider.check_cluster(&settings, root);
    provider.fill_local_defaults(&mut settings, root);
    let head = head_node_type(&settings, root);
    if let RayProvider::Process(process) = &provider {
        check_process_cluster(&settings, process, root);
    }

    let provider_cursor = root.key("provider");
    let provider_name = format!("{provider_prefix}{}", provider.name());
    let provider_config = provider.config(&provider_name, &settings, &provider_cursor, store);

    let node_types = root.key("available_node_types");
    let mut prices = NodeTypePrices::default();
    let mut offerings = Vec::new();
    for (name, node_type) in &settings.available_node_types.0 {
        let cursor = node_types.key(name);
        let is_head = head.as_ref() == Some(name);
        let max = node_type.max_workers.unwrap_or(if is_head { 0 } else { settings.max_workers });
        check_bounds(&cursor, "min_workers", node_type.min_workers, "`max_workers`", max);
        check_ray_names(&cursor.key("resources"));
        if !is_head {
            warn_of_missing_resources(&settings, node_type, &cursor);
        }
        if let Some(ProviderConfig::Process(process)) = &provider_config {
            process.check_template(&PoolTemplate {
                template: &cursor.key("node_config"),
                cursor: &cursor,
                may_launch: max > 0,
            });
        }

        let pool = Pool {
            priority: node_type.priority,
            idle_timeout: node_type.idle_timeout_s.map(|limit| limit.0),
            ..Pool::new(PoolName::from(name.as_str()), id.clone(), provider_name.as_str().into())
        };
        let mut offering = Offering {
            resources: node_type.resources.clone(),
            labels: node_type.labels.clone(),
            min: node_type.min_workers.min(max),
            max,
            launch_hash: node_type_hash(&settings, node_type, is_head),
            instance_type: instance_type(up::provider_type(root), &node_type.node_config),
            ..Offering::from_plain_pool(pool)
        };
        if let RayProvider::Process(process) = &provider
            && let Some(&price) = process.prices.get(name.as_str())
        {
            prices.set(&mut offering, price);
        }
        if requests_spot(&node_type.node_config) {
            prices.spot.insert(offering.id.clone());
        }

        let template = provider.template(&settings, node_type);
        offerings.push(OfferingConfig { offering, template, tags: read_tags(&cursor.key("node_config")) });
    }
    warn_if_minimums_exceed_max(&root.key("max_workers"), Some(settings.max_workers), &offerings);

    // Prices from `provider.ostler` take precedence over list prices, and those over estimates.
    let mut policy = build_policy(&settings, head, root.file);
    let options_cursor = provider_cursor.key("ostler");
    if let Some(options) = options_cursor.read_section::<RayOptions>() {
        options.apply(&options_cursor, &mut policy, &mut offerings, &mut prices);
    }
    prices.set_instance_list_prices(&mut offerings);
    prices.estimate_and_warn(offerings.iter_mut(), root.file);

    Cluster {
        workload: WorkloadConfig {
            id,
            kind: WorkloadKind::Ray(connection),
            policy,
            offerings,
            expansion: Expansion::with_ray_prices(prices),
        },
        provider: provider_config.map(|config| (provider_name.as_str().into(), config)),
    }
}

/// For commands that only observe the cluster, warns about a worker type whose `resources` `ray up` has not filled in
/// yet.
fn warn_of_missing_resources(settings: &RayCluster, node_type: &ClusterNodeType, cursor: &Cursor<'_>) {
    if cursor.file.overrides.observe_only && !settings.is_prepared() && node_type.resources.0.is_empty() {
        let message = format!("{cursor} has no `resources`, so no work fits on it");
        let hint = "use `~/ray_bootstrap_config.yaml` on the head, where `ray up` has filled them in";
        cursor.warning_at_key(Code::NotPrepared, message, hint);
    }
}

/// The instance type in the `node_config` of a node type. Empty if there is none, or the provider is not a known cloud.
fn instance_type(provider: &str, node_config: &Json) -> String {
    let name = match provider {
        "aws" | "aliyun" => &node_config["InstanceType"],
        "gcp" => &node_config["machineType"],
        "azure" => &node_config["azure_arm_parameters"]["vmSize"],
        _ => return String::new(),
    };
    name.as_str().unwrap_or_default().to_owned()
}

/// Reads the EC2 instance tags and the GCP labels in a `node_config`, and validates their names.
fn read_tags(cursor: &Cursor<'_>) -> BTreeMap<String, String> {
    let node_config = cursor.node.map_or(Json::Null, |node| node.to_json());
    let aws_tags = node_config["TagSpecifications"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|specification| specification["ResourceType"] == "instance")
        .filter_map(|specification| specification["Tags"].as_array())
        .flatten()
        .filter_map(|tag| Some((tag["Key"].as_str()?, tag["Value"].as_str()?)));
    let gcp_labels = node_config["labels"]
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));

    let mut tags = BTreeMap::new();
    for (name, value) in aws_tags.chain(gcp_labels) {
        check_tag(cursor, name);
        tags.insert(name.to_owned(), value.to_owned());
    }
    tags
}

/// Validates a file with `type: ostler-process`. Only here are the node types and their resources required, because for
/// Ray's own providers `ray up` fills them in.
fn check_process_cluster(settings: &RayCluster, process: &RayProcess, root: &Cursor<'_>) {
    let require = |cursor: &Cursor<'_>, hint: &str| {
        if !cursor.is_set() {
            cursor.error_at_key(Code::MissingKey, format!("{cursor} is required"), hint);
        }
    };
    let node_types = root.key("available_node_types");
    require(&node_types, "The node types, by name.");
    for (name, _) in &settings.available_node_types.0 {
        require(&node_types.key(name).key("resources"), "Resources of each machine, such as `{CPU: 4}`.");
    }

    let max_workers = root.key("max_workers");
    if !max_workers.is_set() {
        let message =
            format!("{max_workers} is not set, so Ray's default of {} applies", settings.max_workers);
        root.warning_at_key(Code::RayDefault, message, "set `max_workers`");
    }

    // Each entry of `provider.prices` must name a node type.
    let type_names = || settings.available_node_types.0.iter().map(|(name, _)| name.as_str());
    let provider = root.key("provider");
    let prices = provider.key("prices");
    for name in process.prices.keys() {
        if type_names().all(|type_name| type_name != &**name) {
            let cursor = prices.key(name);
            let hint = suggest(name, type_names());
            cursor.error_at_key(Code::UnknownPool, format!("{cursor}: there is no such node type"), hint);
        }
    }
}

/// The node type of the head: `head_node_type`, or else Ray's default for the provider, or else the only node type.
fn head_node_type(settings: &RayCluster, root: &Cursor<'_>) -> Option<String> {
    let declared: Vec<&str> = settings.available_node_types.0.iter().map(|(name, _)| name.as_str()).collect();
    let provider = up::provider_type(root);
    let defaults = up::default_node_types(provider);
    let cursor = root.key("head_node_type");

    if let Some(head) = &settings.head_node_type {
        // A file without node types gets Ray's defaults. For `type: local`, Ray replaces the head's node type too, so
        // any name is accepted then.
        let known = if declared.is_empty() && provider != "local" { defaults } else { &declared };
        if !known.is_empty() && !known.contains(&head.as_str()) {
            let hint = suggest(head, known.iter().copied());
            cursor.error(Code::UnknownPool, format!("{cursor}: there is no node type `{head}`"), hint);
        }
        return Some(head.clone());
    }

    if let Some(&default) = defaults.first()
        && declared.contains(&default)
    {
        return Some(default.to_owned());
    }
    match declared[..] {
        [] => None,
        [only] => Some(only.to_owned()),
        _ => {
            cursor.error(Code::MissingKey, format!("{cursor} is required"), "The node type of the head.");
            None
        }
    }
}

/// The launch hash of a node type: a hash of the settings from which its machines are created. It omits `resources` and
/// `labels`, which only describe the machines. Changing its input makes all running machines outdated.
fn node_type_hash(settings: &RayCluster, node_type: &ClusterNodeType, is_head: bool) -> String {
    // For Ray's own providers, the template already contains all commands.
    let provider = &settings.provider;
    if let RayProvider::Hosts(_) | RayProvider::NodeProvider(..) = provider {
        return launch_hash(
            &json!({ "provider": provider.hashed_settings(), "template": provider.template(settings, node_type) }),
        );
    }

    let initialization =
        node_type.initialization_commands.as_ref().or(settings.initialization_commands.as_ref());
    let setup = if is_head {
        settings.head_setup_commands.as_ref()
    } else {
        node_type.worker_setup_commands.as_ref().or(settings.worker_setup_commands.as_ref())
    };
    let start = if is_head { &settings.head_start_ray_commands } else { &settings.worker_start_ray_commands };
    launch_hash(&json!({
        "node_config": node_type.node_config,
        "provider": provider.hashed_settings(),
        "initialization_commands": initialization,
        "setup_commands": [&settings.setup_commands, setup],
        "start_ray_commands": start,
    }))
}

fn build_policy(settings: &RayCluster, head: Option<String>, file: &SourceFile<'_>) -> Policy {
    // `ray up` writes `upscaling_speed: 1.0` if it is not set, so in a prepared file that value counts as not set.
    let upscaling_speed = match settings.upscaling_speed {
        Some(Hundredths(100)) if settings.is_prepared() => None,
        speed => speed,
    };
    Policy {
        max_workers: Some(settings.max_workers),
        upscaling_speed_percent: ray::speed_percent(upscaling_speed),
        replace_outdated: settings.provider.replaces_outdated(),
        ..policy_from_variables(head.map(OfferingId::from), settings.idle_timeout_minutes.0, file)
    }
}

/// Builds a Ray policy from the environment variables of Ray's autoscaler, with the defaults for everything else.
pub(crate) fn policy_from_variables(
    head_pool: Option<OfferingId>,
    idle_timeout: Millis,
    file: &SourceFile<'_>,
) -> Policy {
    let variables = RayVariables::from_env(file);
    let pending_idle = variables.RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S;
    let pending_idle_timeout = if pending_idle.0 >= 0 { Some(pending_idle.seconds()) } else { None };
    let defaults = Policy::default();
    Policy {
        workload: WorkloadPolicy::Ray(RayPolicy {
            scoring: file.overrides.scoring.unwrap_or_default(),
            head_pool,
            idle_timeout: Some(idle_timeout),
            pending_idle_timeout,
            // Unless that timeout is set, a node that was not needed for most of its boot is removed when it joins.
            removes_unneeded_on_join: file.env_var("RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S").is_none(),
            conserve_gpu: variables.AUTOSCALER_CONSERVE_GPU_NODES.0 != 0,
            ..RayPolicy::default()
        }),
        max_concurrent_launches: variables.AUTOSCALER_MAX_CONCURRENT_LAUNCHES.count(),
        availability_recovery: variables.RAY_AUTOSCALER_AVAILABILITY_RECOVERY_S.seconds(),
        timeouts: Timeouts {
            request: variables.RAY_AUTOSCALER_RECONCILE_REQUEST_STATUS_TIMEOUT_S.seconds(),
            request_retries: variables.RAY_AUTOSCALER_RECONCILE_MAX_NUM_RETRY_REQUEST_TO_ALLOCATE.count(),
            allocate: variables.RAY_AUTOSCALER_RECONCILE_ALLOCATE_STATUS_TIMEOUT_S.seconds(),
            install: variables.RAY_AUTOSCALER_RECONCILE_RAY_INSTALL_STATUS_TIMEOUT_S.seconds(),
            drain_request: variables.RAY_AUTOSCALER_RECONCILE_RAY_STOP_REQUESTED_STATUS_TIMEOUT_S.seconds(),
            terminate: variables.RAY_AUTOSCALER_RECONCILE_TERMINATING_STATUS_TIMEOUT_S.seconds(),
            warn: variables.RAY_AUTOSCALER_RECONCILE_TRANSIENT_STATUS_WARN_INTERVAL_S.seconds(),
            ..defaults.timeouts
        },
        ..defaults
    }
}
