//! Ray clusters in `ostler.yaml`.

pub(crate) mod cluster_file;
pub(crate) mod idle_stop;
pub(crate) mod kuberay;
pub(crate) mod options;
pub(crate) mod prices;
pub(crate) mod provider;
pub(crate) mod up;
pub(crate) mod variables;

use crate::configuration::{OfferingConfig, RayAuth, RayConfig, WorkloadConfig, WorkloadKind};
use crate::headroom::Auto;
use crate::limits;
use crate::pools::{Tags, check_pool, check_total, probes_shortages};
use crate::providers::aws;
use crate::providers::{ProviderConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::file::File;
use crate::reader::quantity::check_ray_names;
use crate::reader::settings::settings;
use crate::reader::value::{Address, Hundredths, Named, OrNever, Text, choices};
use crate::requirements::Expansion;
use crate::requirements::Wishes;
use crate::service::{DAY, SECOND};
use idle_stop::IdleStopConfig;
use options::{PoolOptions, RayOptions};
use ostler_model::{
    Labels, Millis, Offering, OfferingId, Policy, Pool, RayPolicy, Resources, Scoring, Timeouts, Totals,
    WorkloadId, WorkloadPolicy,
};
use prices::Prices;
use serde_json::Value as Json;
use std::path::{Path, PathBuf};

settings! {
    /// Scales a Ray cluster.
    struct Ray("workloads.NAME (kind: ray)") {
        /// Address of the cluster's GCS.
        address: Option<Address> = ("`$RAY_ADDRESS` or `127.0.0.1:6379`"), common;
        /// How to authenticate.
        auth: Auth = ("defaults");
        /// For clusters that encrypt their connections (`RAY_USE_TLS`).
        tls: Option<RayTls> = ("as `$RAY_USE_TLS` and its files say");
        /// Time between two observations when nothing changes. Ray's own autoscaler waits 5 seconds.
        poll_interval: Millis [100..=DAY] = "1s";
        /// A Ray cluster file to use instead of `policy` and `pools`.
        cluster_yaml: Option<PathBuf> = ("none"), common;
        /// Only report what would be done, for example next to another autoscaler. Same as `ostler run --shadow`.
        shadow: bool = false;
        /// How to scale the cluster.
        policy: PolicySettings = ("defaults");
        /// Stop the whole cluster when it is idle. Use it for clusters that people forget, whose head would run on.
        idle_stop: Option<IdleStopConfig> = ("never");
        /// Limits on the resources and the cost of all machines together.
        limits: Option<Totals> = ("no limits"), common;
        /// The largest percentage of a pool's cores that one instance type in one zone gets as spot machines. With `100`,
        /// only prices decide.
        max_spot_share: Option<u32> [5..=100] = ("a third");
        /// Spare capacity that follows the growth of demand. Use it if tasks often wait for a boot.
        headroom: Option<Auto> = ("none");
        /// Drain nodes whose short tasks have fitted on other nodes, or on a cheaper type, for an idle timeout. Leave it off if
        /// tasks return references to the results of other tasks.
        consolidate: bool = false;
        /// Tags for each machine, for example for cost reports. Machines that already exist keep the tags they have.
        tags: Tags = ("none");
        /// The node types, each under a name of your choice.
        pools: Named<NodeType> = ("none");
    }

    /// The configuration never contains the token, only where to find it.
    struct Auth("workloads.NAME.auth") {
        /// `token` requires a token, `none` sends none. `auto` does what Ray does: it follows `$RAY_AUTH_MODE`, or if that is
        /// not set, sends a token if there is one.
        mode: AuthMode = "auto";
        /// File with the token.
        token_file: Option<PathBuf> = ("`$RAY_AUTH_TOKEN`, `$RAY_AUTH_TOKEN_PATH` or `~/.ray/auth_token`");
    }

    /// The certificates of a Ray cluster. In Ray, each member identifies itself with one. Ostler also tells the machines that it
    /// launches where the files are.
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
        /// How to choose node types. `ray` follows Ray's documented rules without their flaws, `ray-exact` decides exactly as
        /// Ray 2.60.0 does.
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
        /// How many nodes of a type to launch at once, as a multiple of those that are running. At least one. It does not limit
        /// minimums, `request_resources` and placement groups.
        upscaling_speed: Option<Hundredths> = ("no limit, or 1.0 with `ray-exact`");
        /// Maximum number of launches in progress, over all node types.
        max_concurrent_launches: u32 = 10;
        /// Replace machines that were launched with an older configuration of their node type.
        replace_outdated: bool = false;
        /// Use machines with GPUs only as a last resort for work that needs none.
        conserve_gpu: bool = true;
        /// How long a free node may ignore a pending task that fits on it. After that, it no longer counts as capacity. If a
        /// second node ignores the task too, no more nodes are launched for it.
        not_taken_after: Millis [SECOND..=DAY] = "5min";
        /// How long it takes until a node type whose machines failed to start is fully trusted again.
        availability_recovery: Millis = "10min";
        /// How long to avoid a node type after a failed launch, or after a machine that stopped by itself before it had been
        /// up for this long. Doubles with each failure in a row. Unless you set this or `launch_backoff_max`, a shortage is probed
        /// every three minutes while work waits.
        launch_backoff: Millis = "30s";
        /// The upper limit for `launch_backoff`.
        launch_backoff_max: Millis = "10min";
        /// How long the work on a busy node may take to finish when the node must be removed, for example because of a lower limit.
        /// A node with actors or a placement group stays until they are gone, unless you drain it or its provider takes it away.
        drain_grace: Millis = "10min";
        /// What to do with machines that make no progress.
        timeouts: Timeouts = ("defaults");
    }

    /// Machines of one kind. Ray calls this a node type.
    struct NodeType("workloads.NAME.pools.POOL (kind: ray)") {
        /// One of `providers`.
        provider: String = required, common;
        /// What it wants.
        wishes: Wishes = flat;
        /// Resources of each machine, such as `{CPU: 4, GPU: 1, memory: 16GiB}`.
        resources: Resources = ("those of the instance type, which `type: aws` knows; required for others"), common;
        /// Labels of each machine.
        labels: Labels = ("none");
        /// Minimum number of workers.
        min: u32 = 0, common;
        /// Maximum number of workers, not counting the head.
        max: u32 = required, common;
        /// What cluster files and RayClusters can set too.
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
        /// How many times to launch again before giving up.
        request_retries: u32 [0..=1000] = 3;
        /// How long a machine may take to join the cluster.
        allocate: Millis = "1h";
        /// How long installing Ray on a machine may take.
        install: Millis = "30min";
        /// How long to wait for Ray to accept a drain. After that, the node goes back to work.
        drain_request: Millis = "5min";
        /// How long a terminated machine may still be listed before it is terminated again.
        terminate: Millis = "5min";
        /// How long a node may be missing from the cluster before it counts as lost. This gives a restarted head time to hear
        /// from its nodes; Ray itself does not wait.
        node_missing: Millis = "10s";
        /// How long any other step may take before there is a warning.
        warn: Millis = "90s";
    }
}

/// How to authenticate with Ray.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuthMode {
    /// As Ray does.
    Auto,
    /// Send no token.
    None,
    /// Require a token.
    Token,
}

/// The same in the words of Ray's cluster files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RayAuthMode(AuthMode);

choices! {
    RayAuthMode: [("token", RayAuthMode(AuthMode::Token)), ("disabled", RayAuthMode(AuthMode::None))];
    AuthMode: [("auto", AuthMode::Auto), ("none", AuthMode::None), ("token", AuthMode::Token)];
    Scoring: [("ray", Scoring::Ray), ("ray-exact", Scoring::RayExact)];
}

pub(crate) fn workload(
    id: WorkloadId,
    settings: Ray,
    at: &Cursor<'_>,
    providers: &Providers,
) -> WorkloadConfig {
    let reached = connection(&settings, at.file);
    let named = at.key("pools");
    let offering = |(name, pool): (String, NodeType)| {
        let at = named.key(&name);
        let (provider, launch_hash) = check_pool(&at, &pool.provider, (pool.min, pool.max), providers);
        check_resources(&at, &pool, providers.get(&provider));
        let offering = Offering {
            resources: pool.resources,
            labels: pool.labels,
            min: pool.min,
            max: pool.max,
            launch_hash,
            ..Offering::only_one_of(Pool::new(name.into(), id.clone(), provider))
        };
        OfferingConfig { offering, template: pool.template, tags: settings.tags.0.clone() }
    };
    let mut offerings: Vec<OfferingConfig> = settings.pools.0.iter().cloned().map(offering).collect();
    let mut policy = Policy {
        limits: settings.limits,
        max_spot_share: settings.max_spot_share,
        ..policy(settings.policy, &at.key("policy"), &offerings)
    };

    let pools = Named(settings.pools.0.into_iter().map(|(name, pool)| (name, pool.options)).collect());
    let options = RayOptions { headroom: settings.headroom, consolidate: settings.consolidate, pools };
    let mut prices = Prices::default();
    options.apply(at, &mut policy, &mut offerings, &mut prices);
    limits::check(&policy, at, &offerings);
    let has_one_type =
        |one: &&mut OfferingConfig| !named.key(one.offering.id.as_str()).key("requirements").is_set();
    prices.complete(offerings.iter_mut().filter(has_one_type), at.file);

    idle_stop::apply(settings.idle_stop.as_ref(), at, &mut policy);
    if settings.shadow {
        policy.make_shadow();
    }
    WorkloadConfig {
        id,
        kind: WorkloadKind::Ray(reached),
        policy,
        offerings,
        expansion: Expansion::of_ray(prices),
    }
}

fn check_resources(pool: &Cursor<'_>, settings: &NodeType, provider: Option<&ProviderConfig>) {
    let at = pool.key("resources");
    check_ray_names(&at);
    let is_known = match provider {
        Some(ProviderConfig::Aws(config)) => {
            aws::knows_size(config, &pool.key("template"), settings.options.instance_type.as_deref())
        }
        _ => false,
    };
    if !at.is_set() && pool.is_set() && !is_known && !pool.key("requirements").is_set() {
        let hint = "Resources of each machine, such as `{CPU: 4, GPU: 1, memory: 16GiB}`.";
        at.file.error(Code::MissingKey, at.key_at, format!("{at} is required"), hint);
    }
}

fn policy(settings: PolicySettings, at: &Cursor<'_>, offerings: &[OfferingConfig]) -> Policy {
    let names = || offerings.iter().map(|one| one.offering.id.as_str());
    if let Some(head) = settings.head_pool.as_deref().filter(|head| names().all(|name| name != *head)) {
        let at = at.key("head_pool");
        at.error(Code::UnknownPool, format!("{at}: there is no pool `{head}`"), suggest(head, names()));
    }
    check_total(&at.key("max_workers"), settings.max_workers, offerings);
    Policy {
        workload: WorkloadPolicy::Ray(RayPolicy {
            scoring: at.file.overrides.scoring.unwrap_or(settings.scoring),
            head_pool: settings.head_pool.map(OfferingId::from),
            idle_timeout: settings.idle_timeout.0,
            pending_idle_timeout: settings.pending_idle_timeout.and_then(|timeout| timeout.0),
            gives_up_unneeded: settings.pending_idle_timeout.is_none(),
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
        probes_shortages: probes_shortages(at),
        drain_grace: settings.drain_grace,
        timeouts: settings.timeouts,
        ..Policy::default()
    }
}

pub(crate) fn speed_percent(setting: Option<Hundredths>) -> u32 {
    setting.map_or(Policy::NO_SPEED_LIMIT, |speed| speed.0.min(Policy::NO_SPEED_LIMIT - 1))
}

/// The same for a cluster file. Its `auth_mode` counts unless `auth.mode` is set.
pub(crate) fn connection_with(auth_mode: Option<RayAuthMode>, settings: &Ray, file: &File<'_>) -> RayConfig {
    let mut settings = settings.clone();
    if let (AuthMode::Auto, Some(RayAuthMode(mode))) = (settings.auth.mode, auth_mode) {
        settings.auth.mode = mode;
    }
    connection(&settings, file)
}

pub(crate) fn connection(settings: &Ray, file: &File<'_>) -> RayConfig {
    RayConfig {
        address: gcs(settings.address.as_ref(), file),
        auth: auth(&settings.auth, file),
        tls: settings.tls.clone().or_else(|| tls(file)),
        poll_interval: settings.poll_interval,
        metrics_port: file.overrides.metrics_port,
        idle_stop: settings.idle_stop.clone().map(Box::new),
    }
}

/// The GCS from the command line, the file, `$RAY_ADDRESS`, or Ray's own port on this host.
fn gcs(in_file: Option<&Address>, file: &File<'_>) -> String {
    let (source, name, text) = match (&file.overrides.address, in_file, file.variable("RAY_ADDRESS")) {
        (Some(text), ..) => ("command line", "--address", text.clone()),
        (None, Some(address), _) => return address.0.clone(),
        (None, None, Some(text)) if text != "auto" => ("environment", "RAY_ADDRESS", text),
        _ => return Address::EXAMPLE.to_owned(),
    };
    if text.starts_with("ray://") || Address::parse(&text).is_none() {
        let what = if text.starts_with("ray://") { "is for Ray clients" } else { "is not valid" };
        let hint = format!("use the address of the GCS, such as `{}`", Address::EXAMPLE);
        file.outside(source, Code::BadVariable, format!("`{name}`: the address `{text}` {what}"), hint);
    }
    text
}

/// The certificates that Ray itself would use.
fn tls(file: &File<'_>) -> Option<RayTls> {
    let wanted = file.variable("RAY_USE_TLS")?.to_lowercase();
    if !["1", "true"].contains(&wanted.as_str()) {
        return None;
    }
    let path = |name: &str| {
        let path = file.variable(name).map(PathBuf::from);
        if path.is_none() {
            let message = format!("`RAY_USE_TLS` is set, but `{name}` is not");
            file.outside(
                "environment",
                Code::MissingKey,
                message,
                "set all variables that Ray needs for TLS",
            );
        }
        path
    };
    let files = (path("RAY_TLS_CA_CERT"), path("RAY_TLS_SERVER_CERT"), path("RAY_TLS_SERVER_KEY"));
    let (Some(ca_file), Some(cert_file), Some(key_file)) = files else { return None };
    Some(RayTls { ca_file, cert_file, key_file })
}

/// Where KubeRay mounts the service account token for Kubernetes token authentication.
const KUBERNETES_TOKEN: &str = "/var/run/secrets/ray.io/serviceaccount/token";

/// Where the token is: as the file says, or where Ray itself looks for it.
fn auth(settings: &Auth, file: &File<'_>) -> RayAuth {
    let required =
        match (settings.mode, file.variable("RAY_AUTH_MODE").map(|mode| mode.to_lowercase()).as_deref()) {
            (AuthMode::None, _) | (AuthMode::Auto, Some("disabled")) => return RayAuth::None,
            (AuthMode::Token, _) | (AuthMode::Auto, Some("token")) => true,
            (AuthMode::Auto, None) => false,
            (AuthMode::Auto, Some(other)) => {
                let message = format!("`RAY_AUTH_MODE`: `{other}` is not a valid value");
                file.outside("environment", Code::BadVariable, message, "use `token` or `disabled`");
                false
            }
        };
    if let Some(path) = &settings.token_file {
        return RayAuth::File(path.clone());
    }
    if file.variable("RAY_AUTH_TOKEN").is_some() {
        return RayAuth::Variable("RAY_AUTH_TOKEN".to_owned());
    }
    if let Some(path) = file.variable("RAY_AUTH_TOKEN_PATH") {
        return RayAuth::File(path.into());
    }
    if file
        .variable("RAY_ENABLE_K8S_TOKEN_AUTH")
        .is_some_and(|on| on == "1" || on.eq_ignore_ascii_case("true"))
    {
        return RayAuth::File(KUBERNETES_TOKEN.into());
    }
    let default = file.variable("HOME").map(|home| Path::new(&home).join(".ray/auth_token"));
    match default {
        Some(path) if required => RayAuth::File(path),
        Some(path) => RayAuth::FileIfThere(path),
        None => {
            if required {
                let message = "a token is required, but there is none".to_owned();
                file.outside("environment", Code::MissingKey, message, "set `RAY_AUTH_TOKEN_PATH`");
            }
            RayAuth::None
        }
    }
}
