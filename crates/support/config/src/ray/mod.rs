//! Ray workloads (Ray clusters that Ostler scales). This file declares their settings in `ostler.yaml`, and converts
//! them to the planner's [`Policy`] and to one [`Offering`], a kind of machine, for each node type. The submodules
//! [`cluster_file`] and [`kuberay`] read Ray's own formats instead.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

pub(crate) mod cluster_file;
mod connection;
pub(crate) mod idle_stop;
pub(crate) mod kuberay;
pub(crate) mod options;
pub(crate) mod prices;
pub(crate) mod provider;
pub(crate) mod up;
pub(crate) mod variables;

pub(crate) use connection::{cluster_file_connection, resolve_connection};

use crate::configuration::{OfferingConfig, WorkloadConfig, WorkloadKind};
use crate::headroom::AutoSetting;
use crate::limits;
use crate::pools::{
    CheckedPool, Tags, check_pool, retries_capacity_errors_periodically, warn_if_minimums_exceed_max,
};
use crate::providers::aws;
use crate::providers::{ProviderConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::quantity::check_ray_names;
use crate::reader::settings::settings;
use crate::reader::value::{Address, Hundredths, Named, OrNever, choices};
use crate::requirements::Expansion;
use crate::requirements::RequirementsSetting;
use crate::service::{DAY, SECOND};
use idle_stop::IdleStopConfig;
use options::{PoolOptions, RayOptions};
use ostler_model::{
    Labels, Millis, Offering, OfferingId, Policy, Pool, RayPolicy, Resources, Scoring, Timeouts, WorkloadId,
    WorkloadLimits, WorkloadPolicy,
};
use prices::NodeTypePrices;
use serde_json::Value as Json;
use std::path::PathBuf;

settings! {
    /// Scales a Ray cluster.
    struct Ray("workloads.NAME (kind: ray)") {
        /// Address of the cluster's GCS.
        address: Option<Address> = ("`$RAY_ADDRESS` or `127.0.0.1:6379`"), common;
        /// Token authentication with the Ray cluster.
        auth: Auth = ("defaults");
        /// Certificates for clusters that encrypt their connections (`RAY_USE_TLS`).
        tls: Option<RayTls> = ("as `$RAY_USE_TLS` and its files say");
        /// Time between two polls of the cluster when nothing changes. Ray's own autoscaler waits 5 seconds.
        poll_interval: Millis [100..=DAY] = "1s";
        /// A Ray cluster file to use instead of `policy` and `pools`.
        cluster_yaml: Option<PathBuf> = ("none"), common;
        /// Only report what would be done, for example next to another autoscaler. Same as `ostler run --shadow`.
        shadow: bool = false;
        /// The limits, timeouts and rules for scaling the cluster.
        policy: PolicySettings = ("defaults");
        /// Stop the whole cluster when it is idle. Use it for clusters that people forget, whose head would otherwise
        /// keep running.
        idle_stop: Option<IdleStopConfig> = ("never");
        /// Limits on the resources and the cost of all machines together.
        limits: Option<WorkloadLimits> = ("no limits"), common;
        /// The largest percentage of a pool's cores that one instance type in one zone gets as spot machines. With
        /// `100`, only prices decide.
        max_spot_share: Option<u32> [5..=100] = ("a third");
        /// Spare capacity that adapts to the growth of demand. Use it if tasks often wait for a node to boot.
        headroom: Option<AutoSetting> = ("none");
        /// Close the nodes whose load fits on other nodes or on a cheaper type, so that they become idle. They are
        /// reopened when work waits. Leave it off if tasks or actors are pinned to a node's id. Needs Ray 2.55.
        consolidate: bool = false;
        /// Tags for each machine, for example for cost reports. Machines that already exist keep the tags they have.
        tags: Tags = ("none");
        /// The node types, each under a name of your choice.
        pools: Named<NodeType> = ("none");
    }

    /// Token authentication with a Ray cluster. The configuration never contains the token, only where to find it.
    struct Auth("workloads.NAME.auth") {
        /// `token` requires a token, `none` sends none. `auto` does what Ray does: it follows `$RAY_AUTH_MODE`, or if
        /// that is not set, sends a token if there is one.
        mode: AuthMode = "auto";
        /// File with Ray's authentication token.
        token_file: Option<PathBuf> = ("`$RAY_AUTH_TOKEN`, `$RAY_AUTH_TOKEN_PATH` or `~/.ray/auth_token`");
    }

    /// The certificates of a Ray cluster. In Ray, each member identifies itself with one. Ostler also tells the
    /// machines that it launches where the files are.
    struct RayTls("workloads.NAME.tls (kind: ray)") {
        /// PEM file with the authorities that may have signed certificates of the cluster (`$RAY_TLS_CA_CERT`).
        ca_file: PathBuf = required;
        /// PEM file with a certificate of the cluster (`$RAY_TLS_SERVER_CERT`).
        cert_file: PathBuf = required;
        /// PEM file with the private key of `cert_file` (`$RAY_TLS_SERVER_KEY`).
        key_file: PathBuf = required;
    }

    /// How to scale a Ray cluster.
    struct PolicySettings("workloads.NAME.policy") {
        /// How to choose node types. `ray` follows Ray's documented rules without their flaws, `ray-exact` decides
        /// exactly as Ray 2.60.0 does.
        scoring: Scoring = "ray";
        /// The node type of the head. Ostler does nothing until a head is running.
        head_pool: Option<String> = ("no head");
        /// Maximum number of workers of all node types together.
        max_workers: Option<u32> = ("no limit");
        /// Remove nodes that have been idle for this long.
        idle_timeout: OrNever = "5min", common;
        /// Cancel launches that have not been needed for this long. With `never`, machines that were requested from the
        /// provider may join, and launches that were not requested yet are dropped at once (except with `ray-exact`).
        pending_idle_timeout: Option<OrNever> = ("as `never`, but a node that nothing has needed for most of its boot is removed when it has joined");
        /// How many nodes of a type to launch at once, as a multiple of those that are running. At least one. It does
        /// not limit minimums, `request_resources` and placement groups.
        upscaling_speed: Option<Hundredths> = ("no limit, or 1.0 with `ray-exact`");
        /// Maximum number of launches in progress, over all node types.
        max_concurrent_launches: u32 = 10;
        /// Replace machines that were launched with an older configuration of their node type.
        replace_outdated: bool = false;
        /// Use machines with GPUs only as a last resort for work that needs none.
        conserve_gpu: bool = true;
        /// How long Ray may leave a task pending although it fits on a free node. After that, the node no longer counts
        /// as capacity. If the same happens with a second node, no more nodes are launched for the task.
        not_taken_after: Millis [SECOND..=DAY] = "5min";
        /// How long other node types are preferred after the machines of a type failed to start.
        availability_recovery: Millis = "10min";
        /// How long to avoid a node type after a failed launch, or after a machine that stopped by itself before it had
        /// been up for this long. Doubles with each failure in a row. Unless you set this or `launch_backoff_max`, a
        /// node type that is out of capacity is retried every three minutes while work is pending.
        launch_backoff: Millis = "30s";
        /// The upper limit for `launch_backoff`.
        launch_backoff_max: Millis = "10min";
        /// How long the work on a busy node may take to finish when the node is drained, as by `ostler drain`. A node
        /// that is outdated or above a maximum is closed instead if Ray allows it, and its work may then take any time.
        /// A node with actors or a placement group stays until they are gone, unless you drain it or its provider
        /// reclaims it.
        drain_grace: Millis = "10min";
        /// How long a machine may take to launch, join, drain and terminate.
        timeouts: Timeouts = ("defaults");
    }

    /// Machines of one kind. Ray calls this a node type.
    struct NodeType("workloads.NAME.pools.POOL (kind: ray)") {
        /// The name of the provider, from `providers`, that launches the pool's machines.
        provider: String = required, common;
        /// The `requirements` setting, which selects instance types.
        selection: RequirementsSetting = flat;
        /// Resources of each machine, such as `{CPU: 4, GPU: 1, memory: 16GiB}`.
        resources: Resources = ("those of the instance type, which `type: aws` knows; required for others"), common;
        /// Labels of each machine.
        labels: Labels = ("none");
        /// Minimum number of workers.
        min: u32 = 0, common;
        /// Maximum number of workers, not counting the head.
        max: u32 = required, common;
        /// The settings that cluster files and RayClusters accept too.
        options: PoolOptions = flat;
        /// Settings for the provider. See the sections about templates.
        template: Json = ("the provider's defaults");
    }
}

settings! {
    /// How long a machine may stay in each state. The defaults are Ray's, where it has such a limit.
    impl Timeouts("workloads.NAME.policy.timeouts") {
        /// How long to wait for a launched machine to appear before launching again.
        request: Millis = "10min";
        /// How many times to repeat a launch whose machine does not appear.
        request_retries: u32 [0..=1000] = 3;
        /// How long a machine may take to join the cluster.
        allocate: Millis = "1h";
        /// How long installing Ray on a machine may take.
        install: Millis = "30min";
        /// How long to wait for Ray to accept a drain. After that, the node goes back to work.
        drain_request: Millis = "5min";
        /// How long a terminated machine may still be listed before it is terminated again.
        terminate: Millis = "5min";
        /// How long a node may be missing from the cluster before it counts as lost. This gives a restarted head time
        /// to hear from its nodes; Ray itself does not wait.
        node_missing: Millis = "10s";
        /// How long a machine may stay in another transitional state, such as draining, before Ostler warns that it is
        /// stuck.
        warn: Millis = "90s";
    }
}

/// How to authenticate with Ray.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuthMode {
    /// Follow `$RAY_AUTH_MODE`. If it is not set, send a token if there is one.
    Auto,
    /// Send no token.
    None,
    /// Require a token.
    Token,
}

/// The `auth_mode` of a Ray cluster file, which says `disabled` instead of `none`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RayAuthMode(AuthMode);

choices! {
    RayAuthMode: [("token", RayAuthMode(AuthMode::Token)), ("disabled", RayAuthMode(AuthMode::None))];
    AuthMode: [("auto", AuthMode::Auto), ("none", AuthMode::None), ("token", AuthMode::Token)];
    Scoring: [("ray", Scoring::Ray), ("ray-exact", Scoring::RayExact)];
}

/// Validates the settings of a Ray workload that has no `cluster_yaml`, and converts them.
pub(crate) fn build_workload(
    id: WorkloadId,
    settings: Ray,
    cursor: &Cursor<'_>,
    providers: &Providers,
) -> WorkloadConfig {
    let connection = resolve_connection(&settings, cursor.file);

    let pools_cursor = cursor.key("pools");
    let mut offerings = Vec::new();
    for (name, pool) in settings.pools.0.iter().cloned() {
        let cursor = pools_cursor.key(&name);
        let CheckedPool { provider, launch_hash } =
            check_pool(&cursor, &pool.provider, pool.min, pool.max, providers);
        check_resources(&cursor, &pool, providers.get(&provider));
        let offering = Offering {
            resources: pool.resources,
            labels: pool.labels,
            min: pool.min,
            max: pool.max,
            launch_hash,
            ..Offering::from_plain_pool(Pool::new(name.into(), id.clone(), provider))
        };
        offerings.push(OfferingConfig { offering, template: pool.template, tags: settings.tags.0.clone() });
    }

    let mut policy = Policy {
        limits: settings.limits,
        max_spot_share: settings.max_spot_share,
        ..build_policy(settings.policy, &cursor.key("policy"), &offerings)
    };

    // Apply the settings that cluster files and RayClusters have too.
    let pools = Named(settings.pools.0.into_iter().map(|(name, pool)| (name, pool.options)).collect());
    let options = RayOptions { headroom: settings.headroom, consolidate: settings.consolidate, pools };
    let mut prices = NodeTypePrices::default();
    options.apply(cursor, &mut policy, &mut offerings, &mut prices);
    limits::check(&policy, cursor, &offerings);

    // A pool whose `requirements` select instance types gets their prices later, so it needs no estimate.
    let without_requirements = offerings
        .iter_mut()
        .filter(|config| !pools_cursor.key(config.offering.id.as_str()).key("requirements").is_set());
    prices.estimate_and_warn(without_requirements, cursor.file);

    idle_stop::apply(settings.idle_stop.as_ref(), cursor, &mut policy);
    if settings.shadow {
        policy.enable_shadow_mode();
    }
    WorkloadConfig {
        id,
        kind: WorkloadKind::Ray(connection),
        policy,
        offerings,
        expansion: Expansion::with_ray_prices(prices),
    }
}

/// Checks the names in a pool's `resources`, and requires that setting unless an instance type or `requirements` imply
/// it.
fn check_resources(pool: &Cursor<'_>, settings: &NodeType, provider: Option<&ProviderConfig>) {
    let cursor = pool.key("resources");
    check_ray_names(&cursor);

    let has_instance_type = match provider {
        Some(ProviderConfig::Aws(config)) => {
            aws::names_instance_type(config, &pool.key("template"), settings.options.instance_type.as_deref())
        }
        _ => false,
    };
    if !cursor.is_set() && pool.is_set() && !has_instance_type && !pool.key("requirements").is_set() {
        let hint = "Resources of each machine, such as `{CPU: 4, GPU: 1, memory: 16GiB}`.";
        cursor.error_at_key(Code::MissingKey, format!("{cursor} is required"), hint);
    }
}

/// Validates the `policy` section against the pools, and converts it.
fn build_policy(settings: PolicySettings, cursor: &Cursor<'_>, offerings: &[OfferingConfig]) -> Policy {
    let names = || offerings.iter().map(|config| config.offering.id.as_str());
    if let Some(head) = &settings.head_pool
        && names().all(|name| name != head)
    {
        let cursor = cursor.key("head_pool");
        cursor.error(
            Code::UnknownPool,
            format!("{cursor}: there is no pool `{head}`"),
            suggest(head, names()),
        );
    }
    warn_if_minimums_exceed_max(&cursor.key("max_workers"), settings.max_workers, offerings);

    Policy {
        workload: WorkloadPolicy::Ray(RayPolicy {
            scoring: cursor.file.overrides.scoring.unwrap_or(settings.scoring),
            head_pool: settings.head_pool.map(OfferingId::from),
            idle_timeout: settings.idle_timeout.0,
            pending_idle_timeout: settings.pending_idle_timeout.and_then(|timeout| timeout.0),
            // Unless that timeout is set, a node that was not needed for most of its boot is removed when it joins.
            removes_unneeded_on_join: settings.pending_idle_timeout.is_none(),
            conserve_gpu: settings.conserve_gpu,
            not_taken_after: settings.not_taken_after,
            ..RayPolicy::default()
        }),
        max_workers: settings.max_workers,
        upscaling_speed_percent: speed_percent(settings.upscaling_speed),
        max_concurrent_launches: settings.max_concurrent_launches,
        replace_outdated: settings.replace_outdated,
        availability_recovery: settings.availability_recovery,
        launch_backoff: settings.launch_backoff,
        launch_backoff_max: settings.launch_backoff_max,
        // Unless the user has set a backoff, a node type that is out of capacity is retried every few minutes.
        probes_shortages: retries_capacity_errors_periodically(cursor),
        drain_grace: settings.drain_grace,
        timeouts: settings.timeouts,
        ..Policy::default()
    }
}

/// Converts `upscaling_speed` to a percentage. An explicit speed stays below the value that means "no limit".
pub(crate) fn speed_percent(setting: Option<Hundredths>) -> u32 {
    setting.map_or(Policy::NO_SPEED_LIMIT, |speed| speed.0.min(Policy::NO_SPEED_LIMIT - 1))
}
