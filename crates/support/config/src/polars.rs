//! Polars workloads in `ostler.yaml`: the scaling service that the Polars scheduler calls, the readiness probe of the
//! workers, and the pools. This file declares and validates their settings, and converts them to a [`WorkloadConfig`].
//!
//! A workload is a cluster that Ostler scales. Each Polars pool has one kind of machine, which becomes its only
//! [`Offering`].
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::{OfferingConfig, WorkloadConfig, WorkloadKind};
use crate::limits;
use crate::pools::{
    CheckedPool, Tags, check_pool, retries_capacity_errors_periodically, start_timeouts,
    warn_if_minimums_exceed_max,
};
use crate::providers::{ProviderConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::reader::value::{Command, Named, Text, choices, text_values};
use crate::requirements::RequirementsSetting;
use crate::schedule::{self, ScheduleEntry};
use crate::service::DAY;
use ipnet::IpNet;
use ostler_model::{
    Labels, Millis, Offering, PolarsPolicy, Policy, Pool, Price, Resources, Timeouts, WorkloadId,
    WorkloadLimits, WorkloadPolicy,
};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

settings! {
    /// The service that the Polars scheduler asks to scale its cluster.
    struct PolarsConfig("workloads.NAME (kind: polars)") {
        /// The REST endpoint of the scaling service. Set this or `grpc`, or both.
        rest: Option<Rest> = ("no REST"), common;
        /// The gRPC endpoint of the scaling service.
        grpc: Option<Grpc> = ("no gRPC"), common;
        /// Serve REST and gRPC over TLS. The `uri` in the scheduler's configuration then starts with `https://`.
        tls: Option<Tls> = ("no TLS");
        /// Who may use the service. Required if other hosts can reach it.
        access: Access = ("this host only");
        /// Maximum size of a request in bytes. The list of workers to keep can be long.
        max_body_bytes: u32 [0..=1 << 30] = 4194304;
    }

    /// In the scheduler's configuration, this is `uri = "http://HOST:PORT/PATH"` under `[scaling.rest]`.
    struct Rest("workloads.NAME.rest (kind: polars)") {
        /// The address to listen on.
        listen: SocketAddr = required;
        /// The URL path in front of `/scale_config` and `/scale_to`, such as `/analytics`.
        path: Option<UrlPath> = ("none");
        /// File with a URL path, in place of `path`, that only the scheduler knows. It protects the service like a
        /// token.
        secret_path_file: Option<PathBuf> = ("none");
    }

    /// In the scheduler's configuration, this is `uri = "http://HOST:PORT"` under `[scaling.grpc]`.
    struct Grpc("workloads.NAME.grpc (kind: polars)") {
        /// The address to listen on. It can be the same as for REST.
        listen: SocketAddr = required;
    }

    /// Renewed certificates are picked up within 5 seconds, without a restart. If the new files are not valid, Ostler
    /// keeps using the previous ones and logs an error.
    struct Tls("workloads.NAME.tls (kind: polars)") {
        /// PEM file with the certificate, followed by any intermediate certificates.
        certificate_file: PathBuf = required;
        /// PEM file with the private key of the certificate.
        key_file: PathBuf = required;
        /// PEM file with certificate authorities. Clients must then present a certificate signed by one of them (mutual
        /// TLS).
        client_ca_file: Option<PathBuf> = ("clients need no certificate");
    }

    /// Ostler's own host can always use the scaling service. Other hosts need one of these settings, a `client_ca_file`
    /// under `tls`, or for REST a `secret_path_file`.
    struct Access("workloads.NAME.access (kind: polars)") {
        /// Networks that may connect, such as `10.1.0.0/16`.
        networks: Vec<IpNet> = ("all");
        /// File with the token that clients must send as `authorization: Bearer TOKEN`. The scheduler cannot send one,
        /// but a proxy in front of Ostler can add it.
        token_file: Option<PathBuf> = ("no token");
        /// Host names in the scheduler's `uri`, such as `my-scaler.internal`. Without a token, secret path or client
        /// certificate, requests to other names are refused, because a web page may have sent them. IP addresses and
        /// `localhost` always work.
        host_names: Option<Vec<HostName>> = ("none");
        /// Allow other hosts without any protection. Anyone who can reach the port can then scale the cluster.
        insecure: bool = false;
    }

    /// How to check that a worker is ready.
    struct Probe("") {
        /// What to check: `running` asks only the provider, `tcp` connects to `port`, `http` expects a 2xx answer for
        /// `path` on `port`, `command` runs `command` and expects exit code 0.
        probe: ProbeKind = "running";
        /// The worker's port for the `tcp` and `http` probes.
        port: Option<u16> = ("none");
        /// The URL path for the `http` probe.
        path: String = "/";
        /// The command that the `command` probe runs. Its environment has `OSTLER_INSTANCE_ID` and `OSTLER_ADDRESS`.
        command: Option<Command> = ("none");
        /// Time between two checks of a worker. Until a worker is ready for the first time, it is checked more often.
        interval: Millis [50..=DAY] = "1s";
        /// How long a check may take before it counts as failed.
        timeout: Millis [10..=DAY] = "1s";
    }

    /// When a worker counts as available, and when it is replaced.
    struct Ready("workloads.NAME.ready (kind: polars)") {
        /// How to check that a worker is ready.
        probe: Probe = flat;
        /// Replace a worker that is not ready this long after its machine started. Keep it below the scheduler's
        /// `scale_up_timeout` (5 minutes), so that the replacement can still be in time.
        start_deadline: Millis = "4min";
        /// Replace a worker that has not been ready for this long, unless the scheduler wants to keep it.
        lost_after: Millis = "30s";
    }

    /// Scales a Polars cluster: point `[scaling.rest]` or `[scaling.grpc]` of its scheduler to this service.
    struct Polars("workloads.NAME (kind: polars)") {
        /// The endpoints of the scaling service, and who may use them.
        service: PolarsConfig = flat;
        /// Only report what would be done, for example next to another autoscaler. Same as `ostler run --shadow`.
        shadow: bool = false;
        /// When a worker counts as available.
        ready: Ready = ("defaults"), common;
        /// Maximum number of workers in all pools together.
        max_workers: Option<u32> = ("the sum of the pools' `max`");
        /// Maximum number of launches in progress, over all pools.
        max_concurrent_launches: u32 = 100;
        /// How long to avoid a pool after a failed launch, or after a worker that stopped by itself before it had been
        /// ready for this long. Doubles with each failure in a row.
        launch_backoff: Millis = "5s";
        /// The upper limit for `launch_backoff`.
        launch_backoff_max: Millis = "1min";
        /// How long to wait for a launched machine to appear before launching another one.
        launch_timeout: Millis = "2min";
        /// How long a terminated machine may still be listed before it is terminated again.
        terminate_timeout: Millis = "5min";
        /// Limits on the resources and the cost of all machines together.
        limits: Option<WorkloadLimits> = ("no limits"), common;
        /// The largest percentage of a pool's cores that one instance type in one zone gets as spot machines. With
        /// `100`, only prices decide.
        max_spot_share: Option<u32> [5..=100] = ("a third");
        /// Tags for each machine, for example for cost reports. Machines that already exist keep the tags they have.
        tags: Tags = ("none");
        /// The pools of workers, each under a name of your choice, in order of preference.
        pools: Named<WorkerPool> = required;
    }

    /// Workers of one kind. New workers come from the first pool that has room. A pool whose launch failed is tried
    /// last.
    struct WorkerPool("workloads.NAME.pools.POOL (kind: polars)") {
        /// The name of the provider, from `providers`, that launches the pool's machines.
        provider: String = required, common;
        /// Minimum number of workers.
        min: u32 = 0, common;
        /// Higher minimums by day and hour, each under a name of your choice. Use it to have machines ready before
        /// people or nightly jobs need them.
        schedule: Named<ScheduleEntry> = ("none");
        /// Maximum number of workers.
        max: u32 = required, common;
        /// The `requirements` setting, which selects instance types.
        selection: RequirementsSetting = flat;
        /// Resources of each machine, for providers that need to know them.
        resources: Resources = ("none");
        /// Price of a machine per hour, in any currency as long as it is the same for all pools.
        price: Price = 0;
        /// Labels of each machine.
        labels: Labels = ("none");
        /// Replace a worker of this pool that is not ready this long after its machine started.
        start_timeout: Option<Millis> = ("`ready.start_deadline`");
        /// The provider's name for this type of machine.
        instance_type: Option<String> = ("none");
        /// Tags for each machine of this pool, in addition to those of the workload.
        tags: Tags = ("none");
        /// Settings for the provider. See the sections about templates.
        template: Json = ("the provider's defaults");
    }
}

/// How Ostler checks that a worker is ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeKind {
    /// The provider reports that the machine is running.
    Running,
    /// A port accepts connections.
    Tcp,
    /// A path answers with a 2xx status.
    Http,
    /// A command exits with 0.
    Command,
}

choices! {
    ProbeKind: [
        ("running", ProbeKind::Running),
        ("tcp", ProbeKind::Tcp),
        ("http", ProbeKind::Http),
        ("command", ProbeKind::Command),
    ];
}

/// A URL path prefix such as `/analytics`, without a trailing slash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UrlPath(pub String);

/// A host name without a scheme or a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostName(pub String);

text_values! { HostName IpNet UrlPath }

impl Text for HostName {
    const NAME: &'static str = "host name";
    const EXAMPLE: &'static str = "my-scaler.internal";
    fn parse(text: &str) -> Option<Self> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        (!text.is_empty() && text.chars().all(is_allowed)).then(|| Self(text.to_owned()))
    }
}

impl Text for IpNet {
    const NAME: &'static str = "network";
    const EXAMPLE: &'static str = "10.1.0.0/16";
    fn parse(text: &str) -> Option<Self> {
        text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(Self::from))
    }
}

impl Text for UrlPath {
    const NAME: &'static str = "path";
    const EXAMPLE: &'static str = "/analytics";
    fn parse(text: &str) -> Option<Self> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "/-_.~".contains(c);
        let is_valid = text.starts_with('/') && !text.contains("//") && text.chars().all(is_allowed);
        is_valid.then(|| Self(text.trim_end_matches('/').to_owned()))
    }
}

/// Validates the settings of a Polars workload, and converts them.
pub(crate) fn build_workload(
    id: WorkloadId,
    settings: Polars,
    cursor: &Cursor<'_>,
    providers: &Providers,
) -> WorkloadConfig {
    check_endpoints(&settings.service, cursor);
    check_access(&settings.service, cursor);
    build_workload_without_service(id, settings, cursor, providers)
}

/// Like [`build_workload`], but does not validate the scaling service, which a simulated scheduler does not need.
pub(crate) fn build_workload_without_service(
    id: WorkloadId,
    settings: Polars,
    cursor: &Cursor<'_>,
    providers: &Providers,
) -> WorkloadConfig {
    check_probe(&settings.ready.probe, cursor, &settings.pools, providers);

    let pools_cursor = cursor.key("pools");
    let mut offerings = Vec::new();
    for (name, pool) in settings.pools.0.iter().cloned() {
        let CheckedPool { provider, launch_hash } =
            check_pool(&pools_cursor.key(&name), &pool.provider, pool.min, pool.max, providers);
        let offering = Offering {
            resources: pool.resources,
            labels: pool.labels,
            min: pool.min,
            max: pool.max,
            price: pool.price,
            launch_hash,
            instance_type: pool.instance_type.unwrap_or_default(),
            ..Offering::from_plain_pool(Pool::new(name.into(), id.clone(), provider))
        };
        offerings.push(OfferingConfig {
            offering,
            template: pool.template,
            tags: settings.tags.merged_with(&pool.tags),
        });
    }

    let timeouts = settings.pools.0.iter().map(|(name, pool)| (name.as_str(), pool.start_timeout));
    let policy = Policy {
        start_timeouts: start_timeouts(timeouts),
        // Unless the user has set a backoff, a pool that is out of capacity is retried every few minutes.
        probes_shortages: retries_capacity_errors_periodically(cursor),
        schedule: schedule::scheduled_minimums(
            &settings.pools,
            |pool| &pool.schedule,
            &pools_cursor,
            &offerings,
        ),
        limits: settings.limits.clone(),
        max_spot_share: settings.max_spot_share,
        ..base_policy(&settings)
    };
    limits::check(&policy, cursor, &offerings);
    warn_if_minimums_exceed_max(&cursor.key("max_workers"), settings.max_workers, &offerings);

    WorkloadConfig {
        id,
        kind: WorkloadKind::Polars(Box::new(settings.service), Box::new(settings.ready.probe)),
        policy,
        offerings,
        expansion: Default::default(),
    }
}

/// The maximum, the launch settings and the timeouts of the policy.
fn base_policy(settings: &Polars) -> Policy {
    Policy {
        workload: WorkloadPolicy::Polars(PolarsPolicy { shadow: settings.shadow, ..PolarsPolicy::default() }),
        max_workers: settings.max_workers,
        max_concurrent_launches: settings.max_concurrent_launches,
        launch_backoff: settings.launch_backoff,
        launch_backoff_max: settings.launch_backoff_max,
        timeouts: Timeouts {
            request: settings.launch_timeout,
            // Repeating a launch would start a second worker with the same name. So give up on it instead; the launch
            // that replaces it gets a new name.
            request_retries: 0,
            allocate: settings.ready.start_deadline,
            node_missing: settings.ready.lost_after,
            terminate: settings.terminate_timeout,
            ..Timeouts::default()
        },
        ..Policy::default()
    }
}

/// Reports a service without any endpoint, and a REST endpoint with both a plain and a secret path.
fn check_endpoints(service: &PolarsConfig, cursor: &Cursor<'_>) {
    if service.rest.is_none()
        && service.grpc.is_none()
        && !cursor.key("rest").is_set()
        && !cursor.key("grpc").is_set()
    {
        let hint = "set the address that the scheduler asks, such as `rest: {listen: 127.0.0.1:4001}`";
        cursor.error_at_key(Code::MissingKey, format!("{cursor}: `rest` or `grpc` is required"), hint);
    }
    if let Some(Rest { path: Some(_), secret_path_file: Some(_), .. }) = service.rest {
        let rest = cursor.key("rest");
        let path = rest.key("path");
        let message = format!("{path} and `secret_path_file` exclude each other");
        path.error_at_key(Code::Conflict, message, "remove one of them");
    }
}

/// Reports an endpoint that other hosts could use without any protection.
fn check_access(service: &PolarsConfig, cursor: &Cursor<'_>) {
    // A client certificate or a token protects both endpoints.
    let access = &service.access;
    let has_mutual_tls = service.tls.as_ref().is_some_and(|tls| tls.client_ca_file.is_some());
    if has_mutual_tls || access.token_file.is_some() {
        return;
    }

    // A secret path protects only REST.
    let rest_address =
        service.rest.as_ref().filter(|rest| rest.secret_path_file.is_none()).map(|rest| rest.listen);
    let grpc_address = service.grpc.as_ref().map(|grpc| grpc.listen);
    let allows_other_hosts = !access.networks.is_empty() || access.insecure;
    for (key, address) in [("rest", rest_address), ("grpc", grpc_address)] {
        let Some(address) = address else { continue };
        if address.ip().is_loopback() {
            continue;
        }

        let cursor = cursor.key(key);
        if !allows_other_hosts {
            let message =
                format!("{cursor} would be open to other hosts on {address} without any protection");
            let hint = "set `networks` or `token_file` under `access`, `client_ca_file` under `tls`, or for REST \
                        `secret_path_file`; or allow it with `insecure: true` under `access`";
            cursor.error(Code::OpenApi, message, hint);
        } else if access.host_names.is_none() {
            let message = format!("{cursor} will refuse schedulers whose `uri` has a host name");
            let hint = "list the name, such as `access: {host_names: [my-scaler.internal]}`, or `[]` if the `uri` has an \
                        IP address";
            cursor.warning(Code::NoHostNames, message, hint);
        }
    }
}

/// Reports a probe without the setting that it needs, and warns if no probe was chosen.
fn check_probe(probe: &Probe, workload: &Cursor<'_>, pools: &Named<WorkerPool>, providers: &Providers) {
    let cursor = workload.key("ready");
    let required_key = match probe.probe {
        ProbeKind::Running => {
            // The `pods` provider reports a pod as running only once it passes its own readiness probe.
            let are_all_pods = pools
                .0
                .iter()
                .all(|(_, pool)| matches!(providers.get(&*pool.provider), Some(ProviderConfig::Pods(_))));
            if !cursor.key("probe").is_set() && !are_all_pods {
                let message = format!("{workload}: a worker counts as available as soon as its machine runs");
                let hint = "let Ostler ask the worker, such as `ready: {probe: tcp, port: PORT}`, or set `ready: {probe: running}`";
                workload.warning_at_key(Code::NoProbe, message, hint);
            }
            return;
        }
        ProbeKind::Tcp | ProbeKind::Http => "port",
        ProbeKind::Command => "command",
    };
    if !cursor.key(required_key).is_set() {
        let message = format!("{} is required for this probe", cursor.key(required_key));
        cursor.key("probe").error(Code::MissingKey, message, "");
    }
}

/// Reports Polars services whose listen addresses conflict with each other or with Ostler's API.
///
/// Services can share an address if their REST paths differ and at most one uses gRPC, which has no path. They also
/// need the same `tls`, because the handshake happens before a request shows which service it is for.
pub(crate) fn check_listen_addresses(
    workloads: &[WorkloadConfig],
    api: SocketAddr,
    workloads_cursor: &Cursor<'_>,
) {
    const HINT: &str = "use another port, or for REST another `path`";

    let mut rest_owners = BTreeMap::new();
    let mut grpc_owners = BTreeMap::new();
    let mut tls_by_address = BTreeMap::new();
    for WorkloadConfig { id, kind, .. } in workloads {
        let WorkloadKind::Polars(service, _) = kind else { continue };
        let report = |key: &str, message: &str, other: &WorkloadId, hint: &str| {
            let workload = workloads_cursor.key(id.as_str());
            let cursor = workload.key(key);
            cursor.error(Code::Conflict, format!("{cursor} {message} `{other}`"), hint);
        };
        let rest_address = service.rest.as_ref().map(|rest| rest.listen);
        let grpc_address = service.grpc.as_ref().map(|grpc| grpc.listen);

        for (key, address) in [("rest", rest_address), ("grpc", grpc_address)] {
            if address.is_some_and(|address| addresses_overlap(address, api)) {
                report(key, "has the same port as", &"api.listen".into(), "use another port");
            }
        }

        for address in rest_address.into_iter().chain(grpc_address) {
            let (other, tls) = tls_by_address.entry(address).or_insert((id, &service.tls));
            if *tls != &service.tls {
                report("tls", "differs from that of", other, "on the same address, `tls` must be the same");
            }
        }

        if let Some(rest) = &service.rest
            && let Some(other) = rest_owners.insert((rest.listen, &rest.path, &rest.secret_path_file), id)
        {
            report("rest", "is already used by", other, HINT);
        }
        if let Some(address) = grpc_address
            && let Some(other) = grpc_owners.insert(address, id)
        {
            report("grpc", "is already used by", other, HINT);
        }
    }
}

/// Whether two listeners would compete for a port. Port 0 picks a free port, and `0.0.0.0` covers every address.
fn addresses_overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let has_wildcard = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() == b.port() && b.port() != 0 && (has_wildcard || a.ip() == b.ip())
}
