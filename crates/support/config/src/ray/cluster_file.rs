//! Ray's own cluster files (Ray 2.61.0), with Ray's defaults and environment variables.

use crate::configuration::{
    Configuration, OfferingConfig, ProviderConfig, RayConfig, StoreConfig, WorkloadConfig, WorkloadKind,
};
use crate::hash::launch_hash;
use crate::pools::{check_bounds, check_tag, check_total};
use crate::providers::interface::{PoolTemplate, ProviderSettings};
use crate::ray;
use crate::ray::options::RayOptions;
use crate::ray::prices::{Prices, asks_for_spot};
use crate::ray::provider::{RayLogin, RayProcess, RayProvider};
use crate::ray::up;
use crate::ray::variables::RayVariables;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::file::File;
use crate::reader::quantity::check_ray_names;
use crate::reader::settings::{Settings, settings};
use crate::reader::value::{Address, Hundredths, Minutes, Named, Seconds, check_name, valid_name};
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
    /// `ostler run --ray` reads these files as they are, with Ray's defaults.
    struct RayCluster("Ray cluster file") {
        /// The name of the cluster.
        cluster_name: String = required;
        /// Whether the cluster asks for a token. Workers get it as `RAY_AUTH_MODE`.
        auth_mode: Option<ray::RayAuthMode> = ("`$RAY_AUTH_MODE`, or a token if there is one");
        /// Maximum number of workers of all node types together.
        max_workers: u32 = 2;
        /// How many nodes of a type to launch at once, as a multiple of those that are running. At least one. `ray up` fills in 1.0
        /// by itself, so in its files that value counts as not set.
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
        /// For `ray up`, which starts the head.
        head_setup_commands: Commands = ("none");
        /// Commands that install what workers need.
        worker_setup_commands: Commands = ("none");
        /// For `ray up`, which starts the head.
        head_start_ray_commands: Commands = ("none");
        /// Commands that start Ray on a worker.
        worker_start_ray_commands: Commands = ("`ray stop` and `ray start --address=$RAY_HEAD_IP:6379`");
        /// How to log in to machines.
        auth: RayLogin = ("as `ssh` does");
        /// The container that commands run in.
        docker: Json = ("none");
        /// Files and directories to copy to each new machine.
        file_mounts: BTreeMap<Arc<str>, Arc<str>> = ("none");
        /// More of them, with the same path on both sides.
        cluster_synced_files: Vec<Arc<str>> = ("none");
        /// Has no effect in Ostler, which copies files once.
        file_mounts_sync_continuously: Json = ("none");
        /// Patterns of files not to copy.
        rsync_exclude: Vec<Arc<str>> = ("none");
        /// Names of files that list such patterns.
        rsync_filter: Vec<Arc<str>> = ("none");
        /// Your own data. Ostler does not read it.
        metadata: Json = ("none");
        /// Set by `ray up` in the file for the head.
        no_restart: Json = ("none");
        /// From old versions of Ray. Has no effect.
        head_node: Json = ("none");
        /// From old versions of Ray. Has no effect.
        worker_nodes: Json = ("none");
        /// Minimum number of workers with `type: local`. Otherwise it has no effect; set `min_workers` of a node type instead.
        min_workers: Option<u32> = ("all hosts");
    }

    /// Machines of one kind.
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
        /// Higher values are preferred among node types that fit equally well.
        priority: i32 = 0;
        /// Settings for the provider.
        node_config: Json = ("the provider's defaults");
        /// Commands to run first on a new machine.
        initialization_commands: Commands = ("the cluster's");
        /// Commands that install what workers of this type need.
        worker_setup_commands: Commands = ("the cluster's `setup_commands` and `worker_setup_commands`");
        /// What differs from the cluster's `docker`.
        docker: Json = ("none");
    }
}

type Commands = Option<Vec<Arc<str>>>;

impl RayCluster {
    /// Has `ray up` completed the file, for the head?
    pub(crate) fn is_prepared(&self) -> bool {
        !self.no_restart.is_null()
    }
}

/// Reads the settings as strictly as their provider asks for.
pub(crate) fn settings(root: &Cursor<'_>) -> Option<RayCluster> {
    let provider = up::provider_type(root);
    root.file.is_for_ray_up.set(!up::default_node_types(provider).is_empty());
    let mut settings: RayCluster = root.section_with_others(None, &[], |key| up::allows(root, key))?;
    if provider == "vsphere" && !root.key("max_workers").is_set() {
        settings.max_workers = 5;
    }
    Some(settings)
}

/// The short form: one cluster file is the whole configuration.
pub(crate) fn read(root: &Cursor<'_>) -> Option<Configuration> {
    let settings = settings(root)?;
    if !root.file.is_for_ray_up.get() {
        check_name(&root.key("cluster_name"), &settings.cluster_name);
    }
    // Ray allows any name, but that of a workload becomes part of paths. The provider gets the name as it is.
    let name = valid_name(&settings.cluster_name);
    let nothing = Cursor::root(root.file, None);
    let store = service::store(Settings::read(&nothing), root.file, &name);
    let poll_interval = RayVariables::of(root.file).AUTOSCALER_UPDATE_INTERVAL_S.seconds();
    let mut connection: ray::Ray = Settings::read(&nothing);
    if root.file.variable("RAY_ADDRESS").is_none_or(|address| address == "auto") {
        let port = up::gcs_port(&settings).filter(|_| root.file.is_for_ray_up.get());
        connection.address = port.map(|port| Address(format!("127.0.0.1:{port}")));
    }
    let reached =
        RayConfig { poll_interval, ..ray::connection_with(settings.auth_mode, &connection, root.file) };
    let id = WorkloadId::from(name.as_str());
    let (workload, provider) = cluster(settings, root, (id, reached), "", &store);
    Some(Configuration {
        workloads: vec![workload],
        providers: provider.into_iter().collect(),
        call_limits: BTreeMap::new(),
        chosen_sites: [].into(),
        store,
        api: service::api(Settings::read(&nothing), &nothing),
        deadlines: Settings::read(&nothing),
        warnings: Vec::new(),
        following: None,
    })
}

/// The cluster that a file describes, and its provider unless the cluster is only observed. The provider's name begins with `prefix`.
pub(crate) fn cluster(
    mut settings: RayCluster,
    root: &Cursor<'_>,
    (id, reached): (WorkloadId, RayConfig),
    prefix: &str,
    store: &StoreConfig,
) -> (WorkloadConfig, Option<(ProviderId, ProviderConfig)>) {
    let provider = settings.provider.clone();
    provider.check_rest(&settings, root);
    provider.settle(&mut settings, root);
    let head = head_type(&settings, root);
    let mut prices = Prices::default();
    let own_prices = match &provider {
        RayProvider::Process(ours) => {
            check_required(&settings, ours, root);
            Some(&ours.prices)
        }
        _ => None,
    };
    let maker = format!("{prefix}{}", provider.name());
    let config = provider.config(&maker, &settings, &root.key("provider"), store);
    let types = root.key("available_node_types");
    let offering = |(name, node_type): &(String, ClusterNodeType)| {
        let (at, is_head) = (types.key(name), head.as_ref() == Some(name));
        let most = node_type.max_workers.unwrap_or(if is_head { 0 } else { settings.max_workers });
        check_bounds(&at, ("min_workers", node_type.min_workers), ("`max_workers`", most));
        check_ray_names(&at.key("resources"));
        if root.file.overrides.look_only
            && !settings.is_prepared()
            && !is_head
            && node_type.resources.0.is_empty()
        {
            let message = format!("{at} has no `resources`, so no work fits on it");
            let hint = "use `~/ray_bootstrap_config.yaml` on the head, where `ray up` has filled them in";
            at.file.warning(Code::NotPrepared, at.key_at, message, hint);
        }
        if let Some(ProviderConfig::Process(process)) = &config {
            process.check_template(&PoolTemplate {
                template: &at.key("node_config"),
                at: &at,
                may_launch: most > 0,
            });
        }
        let mut offering = Offering {
            resources: node_type.resources.clone(),
            labels: node_type.labels.clone(),
            min: node_type.min_workers.min(most),
            max: most,
            launch_hash: hash(&settings, node_type, is_head),
            instance_type: instance_type(up::provider_type(root), &node_type.node_config),
            ..Offering::only_one_of(Pool {
                priority: node_type.priority,
                idle_timeout: node_type.idle_timeout_s.map(|limit| limit.0),
                ..Pool::new(PoolName::from(name.as_str()), id.clone(), maker.as_str().into())
            })
        };
        if let Some(&price) = own_prices.and_then(|prices| prices.get(name.as_str())) {
            prices.set(&mut offering, price);
        }
        if asks_for_spot(&node_type.node_config) {
            prices.spot.insert(offering.id.clone());
        }
        let (template, tags) = (provider.template(&settings, node_type), tags(&at.key("node_config")));
        OfferingConfig { offering, template, tags }
    };
    let mut offerings: Vec<OfferingConfig> = settings.available_node_types.0.iter().map(offering).collect();
    check_total(&root.key("max_workers"), Some(settings.max_workers), &offerings);
    let mut policy = policy(&settings, head, root.file);

    let in_provider = root.key("provider");
    let at = in_provider.key("ostler");
    if let Some(options) = at.section::<RayOptions>(None) {
        options.apply(&at, &mut policy, &mut offerings, &mut prices);
    }
    prices.list_machines(&mut offerings);
    prices.complete(offerings.iter_mut(), root.file);

    (
        WorkloadConfig {
            id,
            kind: WorkloadKind::Ray(reached),
            policy,
            offerings,
            expansion: Expansion::of_ray(prices),
        },
        config.map(|config| (maker.as_str().into(), config)),
    )
}

/// The cloud's name for the machines of a node type.
fn instance_type(provider: &str, config: &Json) -> String {
    let name = match provider {
        "aws" | "aliyun" => &config["InstanceType"],
        "gcp" => &config["machineType"],
        "azure" => &config["azure_arm_parameters"]["vmSize"],
        _ => return String::new(),
    };
    name.as_str().unwrap_or_default().to_owned()
}

/// Where Ray has the tags of EC2 instances and the labels of GCP instances.
fn tags(at: &Cursor<'_>) -> BTreeMap<String, String> {
    let config = at.node.map_or(Json::Null, |node| node.to_json());
    let lists = config["TagSpecifications"].as_array().into_iter().flatten();
    let lists =
        lists.filter(|list| list["ResourceType"] == "instance").filter_map(|list| list["Tags"].as_array());
    let aws = lists.flatten().filter_map(|tag| Some((tag["Key"].as_str()?, tag["Value"].as_str()?)));
    let gcp = config["labels"].as_object().into_iter().flatten();
    let gcp = gcp.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    let tags = aws.chain(gcp).map(|(name, value)| (name.to_owned(), value.to_owned()));
    tags.inspect(|(name, _)| check_tag(at, name)).collect()
}

/// For other providers Ray fills in what is missing, so only ours can ask for it.
fn check_required(settings: &RayCluster, ours: &RayProcess, root: &Cursor<'_>) {
    let required = |at: &Cursor<'_>, hint: &str| {
        if !at.is_set() {
            at.file.error(Code::MissingKey, at.key_at, format!("{at} is required"), hint);
        }
    };
    let (types, max_workers) = (root.key("available_node_types"), root.key("max_workers"));
    required(&types, "The node types, by name.");
    for (name, _) in &settings.available_node_types.0 {
        required(&types.key(name).key("resources"), "Resources of each machine, such as `{CPU: 4}`.");
    }
    if !max_workers.is_set() {
        let message =
            format!("{max_workers} is not set, so Ray's default of {} applies", settings.max_workers);
        root.file.warning(Code::RayDefault, root.key_at, message, "set `max_workers`");
    }
    let names = || settings.available_node_types.0.iter().map(|(name, _)| name.as_str());
    let provider = root.key("provider");
    let prices = provider.key("prices");
    for name in ours.prices.keys().filter(|price| names().all(|name| name != &***price)) {
        let at = prices.key(name);
        at.file.error(
            Code::UnknownPool,
            at.key_at,
            format!("{at}: there is no such node type"),
            suggest(name, names()),
        );
    }
}

/// The head's node type: as the file says, Ray's default for the provider, or the only one.
fn head_type(settings: &RayCluster, root: &Cursor<'_>) -> Option<String> {
    let own: Vec<&str> = settings.available_node_types.0.iter().map(|(name, _)| name.as_str()).collect();
    let (at, provider) = (root.key("head_node_type"), up::provider_type(root));
    let defaults = up::default_node_types(provider);
    // For `type: local`, Ray replaces the head's node type too.
    let names = if own.is_empty() && provider != "local" { defaults } else { &own };
    let default = defaults.first().filter(|default| own.contains(default));
    match (&settings.head_node_type, default, &own[..]) {
        (None, Some(&head), _) | (None, None, &[head]) => return Some(head.to_owned()),
        (None, None, [_, _, ..]) => {
            at.error(Code::MissingKey, format!("{at} is required"), "The node type of the head.");
        }
        (Some(head), ..) if !names.is_empty() && !names.contains(&head.as_str()) => {
            let hint = suggest(head, names.iter().copied());
            at.error(Code::UnknownPool, format!("{at}: there is no node type `{head}`"), hint);
        }
        _ => {}
    }
    settings.head_node_type.clone()
}

/// Everything that determines what a machine is. Its resources and labels do not: they are promises about it.
fn hash(settings: &RayCluster, own: &ClusterNodeType, is_head: bool) -> String {
    let provider = &settings.provider;
    if let RayProvider::Hosts(_) | RayProvider::Nodes(..) = provider {
        return launch_hash(
            &json!({ "provider": provider.parts(), "template": provider.template(settings, own) }),
        );
    }
    fn either<'a>(own: &'a Commands, general: &'a Commands) -> &'a Commands {
        if own.is_some() { own } else { general }
    }
    let (setup, start) = match is_head {
        true => (&settings.head_setup_commands, &settings.head_start_ray_commands),
        false => (
            either(&own.worker_setup_commands, &settings.worker_setup_commands),
            &settings.worker_start_ray_commands,
        ),
    };
    launch_hash(&json!({
        "node_config": own.node_config,
        "provider": provider.parts(),
        "initialization_commands": either(&own.initialization_commands, &settings.initialization_commands),
        "setup_commands": [&settings.setup_commands, setup],
        "start_ray_commands": start,
    }))
}

fn policy(settings: &RayCluster, head: Option<String>, file: &File<'_>) -> Policy {
    Policy {
        max_workers: Some(settings.max_workers),
        upscaling_speed_percent: ray::speed_percent(
            settings.upscaling_speed.filter(|speed| !(settings.is_prepared() && speed.0 == 100)),
        ),
        replace_outdated: settings.provider.replaces_outdated(),
        ..policy_from_variables(head.map(OfferingId::from), settings.idle_timeout_minutes.0, file)
    }
}

/// What Ray's environment variables say, and the defaults for the rest.
pub(crate) fn policy_from_variables(
    head_pool: Option<OfferingId>,
    idle_timeout: Millis,
    file: &File<'_>,
) -> Policy {
    let variables = RayVariables::of(file);
    let pending_idle = variables.RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S;
    let standard = Policy::default();
    Policy {
        workload: WorkloadPolicy::Ray(RayPolicy {
            scoring: file.overrides.scoring.unwrap_or_default(),
            head_pool,
            idle_timeout: Some(idle_timeout),
            pending_idle_timeout: (pending_idle.0 >= 0).then(|| pending_idle.seconds()),
            gives_up_unneeded: file.variable("RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S").is_none(),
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
            ..standard.timeouts
        },
        ..standard
    }
}
