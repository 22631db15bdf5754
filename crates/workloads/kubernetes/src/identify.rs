//! Which cluster a configuration leads to, and whether an Ostler is at work there. This only reads, and starts no watch.

use crate::config::Config;
use crate::error::{explain, translate};
use crate::follow::pause_after;
use crate::lease::RELEASE;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{is_silence, status};
use ostler_workload::WorkloadError;
use std::time::Duration;
use tokio::time::Instant;

/// What the Lease is called unless the configuration says otherwise.
const USUAL_NAME: &str = "ostler";
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(1);
/// A Lease that lasts longer than this is judged by its timestamp instead of being waited for.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How far the clock of a Lease's holder may be behind ours.
const SKEW_MAX: Duration = Duration::from_secs(300);

/// The address of the API server.
///
/// # Errors
/// `kubernetes.config`
pub fn address(config: &Config) -> Result<String, WorkloadError> {
    let url = config.connection.config().map_err(translate)?.cluster_url;
    Ok(ostler_kube_client::address(&url))
}

/// Returns the id of the cluster, which is the UID of its namespace `kube-system`, or `None` if no attempt
/// gets any answer within `deadline`.
///
/// # Errors
/// The credentials cannot be had, or a server is there and does not tell.
pub async fn cluster_id(
    config: &Config,
    attempts: u32,
    deadline: Duration,
) -> Result<Option<String>, WorkloadError> {
    let namespaces: Api<Namespace> = Api::all(config.connection.client().map_err(translate)?);
    let system = ListParams::default().fields("metadata.name=kube-system");

    let mut refusal = None;
    for attempt in 1..=attempts {
        let error = match tokio::time::timeout(deadline, namespaces.list(&system)).await {
            Ok(Ok(found)) => {
                return Ok(Some(found.items.first().and_then(ResourceExt::uid).unwrap_or_default()));
            }
            Ok(Err(error)) => error,
            Err(_) => continue,
        };
        if !is_silence(&error) {
            refusal = Some(explain("list namespaces", &error));
        }
        if attempt < attempts {
            tokio::time::sleep(pause_after(&error, attempt).max(BETWEEN_ATTEMPTS)).await;
        }
    }
    refusal.map_or(Ok(None), Err)
}

/// Says who holds which Lease, if an Ostler renews one. The Lease called `own` in the configured namespace does not count.
///
/// # Errors
/// The API server cannot be asked.
pub async fn live_ostler(config: &Config, own: Option<&str>) -> Result<Option<String>, WorkloadError> {
    let client = config.connection.client().map_err(translate)?;
    let failed = |error| explain("read the Leases", &error);
    let is_own = |lease: &Lease| {
        lease.metadata.name.as_deref() == own && lease.namespace().is_none_or(|its| its == config.namespace)
    };

    let mut leases = match leases(&client, &config.namespace).await {
        // The account may be limited to its own Lease, which the caller is about to take.
        Err(error) if status(&error) == Some(403) && own.is_some() => Vec::new(),
        found => found.map_err(failed)?,
    };
    leases.retain(|lease| is_of_an_ostler(lease) && !is_own(lease) && !has_run_out(lease, SKEW_MAX));
    let begun = Instant::now();
    for lease in leases {
        if is_renewed(&client, config, &lease, begun).await.map_err(failed)? {
            let namespace = lease.namespace().unwrap_or_else(|| config.namespace.clone());
            return Ok(Some(format!("{} holds the Lease {namespace}/{}", holder(&lease), lease.name_any())));
        }
    }
    Ok(None)
}

/// The chart puts the Lease into the namespace of its release, which the user's file does not name. An account that may
/// not list Leases can often still read the usual one.
async fn leases(client: &Client, namespace: &str) -> Result<Vec<Lease>, kube::Error> {
    let not_of_nodes = ListParams::default().fields("metadata.namespace!=kube-node-lease");
    match Api::<Lease>::all(client.clone()).list(&not_of_nodes).await {
        Err(error) if status(&error) == Some(403) => {}
        listed => return listed.map(|list| list.items),
    }
    Api::<Lease>::namespaced(client.clone(), namespace).get_opt(USUAL_NAME).await.map(Vec::from_iter)
}

/// Watches a Lease that was read at `begun` until it changes or runs out.
async fn is_renewed(
    client: &Client,
    config: &Config,
    lease: &Lease,
    begun: Instant,
) -> Result<bool, kube::Error> {
    let namespace = lease.namespace().unwrap_or_else(|| config.namespace.clone());
    let leases: Api<Lease> = Api::namespaced(client.clone(), &namespace);
    loop {
        let is_last_look = begun.elapsed() >= lasts(lease).min(WAIT_MAX);
        let Some(now) = leases.get_opt(&lease.name_any()).await? else { return Ok(false) };
        if now.resource_version() != lease.resource_version() {
            return Ok(!holder(&now).is_empty());
        }
        if is_last_look {
            return Ok(lasts(lease) > WAIT_MAX && !has_run_out(lease, Duration::ZERO));
        }
        tokio::time::sleep(BETWEEN_LOOKS).await;
    }
}

/// Released Ostlers mark no Lease as theirs unless their store is in the cluster, but all sign as `HOST-PID-8_HEX_DIGITS`.
fn is_of_an_ostler(lease: &Lease) -> bool {
    let mut parts = holder(lease).rsplit('-');
    let is_signed =
        parts.next().is_some_and(|unique| unique.len() == 8 && u32::from_str_radix(unique, 16).is_ok())
            && parts.next().is_some_and(|process| process.parse::<u32>().is_ok());
    let is_marked = lease.name_any() == USUAL_NAME || lease.annotations().contains_key(RELEASE);
    is_signed || is_marked && !holder(lease).is_empty()
}

fn holder(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}

fn lasts(lease: &Lease) -> Duration {
    let seconds = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or(0);
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

/// Did it run out more than `margin` ago, by our clock?
fn has_run_out(lease: &Lease, margin: Duration) -> bool {
    let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
    let age = renewed.and_then(|at| Duration::try_from(Timestamp::now().duration_since(at.0)).ok());
    age.is_some_and(|age| age > lasts(lease) + margin)
}
