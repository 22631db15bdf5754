//! Finds out which cluster a configuration points to, and whether another Ostler is running there. These checks only
//! read, and start no watch.

use crate::config::Config;
use crate::error::{request_error, to_workload_error};
use crate::lease::RELEASE_ANNOTATION;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::reflector::retry_delay;
use ostler_kube_client::{is_network_error, status_code};
use ostler_workload::WorkloadError;
use std::time::Duration;
use tokio::time::Instant;

/// The name of the Lease unless the configuration sets another.
const DEFAULT_LEASE_NAME: &str = "ostler";
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
/// The maximum time to wait for a renewal. A Lease with a longer duration is then judged by its `renewTime`.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(30);
/// How far the clock of a Lease's holder may be behind the local clock.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);

/// The address of the API server.
///
/// # Errors
/// `kubernetes.config` if the kubeconfig or the service account is unusable.
pub fn address(config: &Config) -> Result<String, WorkloadError> {
    let url = config.connection.config().map_err(to_workload_error)?.cluster_url;
    Ok(ostler_kube_client::address(&url))
}

/// Returns the id of the cluster, which is the UID of its namespace `kube-system`. Returns `None` if no attempt gets
/// any response within `deadline`.
///
/// # Errors
/// The credentials cannot be loaded, or a server responds but rejects the request.
pub async fn cluster_id(
    config: &Config,
    attempts: u32,
    deadline: Duration,
) -> Result<Option<String>, WorkloadError> {
    let namespaces: Api<Namespace> = Api::all(config.connection.client().map_err(to_workload_error)?);
    let system = ListParams::default().fields("metadata.name=kube-system");

    // Remember the last error that came from a server. A timeout or a network error counts as no response.
    let mut refusal = None;
    for attempt in 1..=attempts {
        let error = match tokio::time::timeout(deadline, namespaces.list(&system)).await {
            Ok(Ok(found)) => {
                return Ok(Some(found.items.first().and_then(ResourceExt::uid).unwrap_or_default()));
            }
            Ok(Err(error)) => error,
            Err(_) => continue,
        };
        if !is_network_error(&error) {
            refusal = Some(request_error("list namespaces", &error));
        }
        if attempt < attempts {
            tokio::time::sleep(retry_delay(&error, attempt).max(RETRY_DELAY_MIN)).await;
        }
    }
    refusal.map_or(Ok(None), Err)
}

/// Looks for another Ostler that is running in the cluster, and returns a sentence that names it and its Lease.
/// The Lease named `own_lease` in the configured namespace is ignored. To tell a live holder from a crashed one, this
/// waits up to 30 seconds for a renewal.
///
/// # Errors
/// The Leases cannot be read.
pub async fn find_running_ostler(
    config: &Config,
    own_lease: Option<&str>,
) -> Result<Option<String>, WorkloadError> {
    let client = config.connection.client().map_err(to_workload_error)?;
    let read_error = |error| request_error("read the Leases", &error);
    let is_own = |lease: &Lease| {
        lease.metadata.name.as_deref() == own_lease
            && lease.namespace().is_none_or(|namespace| namespace == config.namespace)
    };

    let mut leases = match list_leases(&client, &config.namespace).await {
        // The account may be limited to its own Lease, which the caller is about to take.
        Err(error) if status_code(&error) == Some(403) && own_lease.is_some() => Vec::new(),
        found => found.map_err(read_error)?,
    };
    leases.retain(|lease| is_held_by_ostler(lease) && !is_own(lease) && !has_expired(lease, CLOCK_SKEW_MAX));

    let read_at = Instant::now();
    for lease in leases {
        if is_renewed(&client, config, &lease, read_at).await.map_err(read_error)? {
            let namespace = lease.namespace().unwrap_or_else(|| config.namespace.clone());
            return Ok(Some(format!("{} holds the Lease {namespace}/{}", holder(&lease), lease.name_any())));
        }
    }
    Ok(None)
}

/// Lists the Leases of all namespaces, because the Helm chart puts the Lease into the namespace of its release, which
/// the user's configuration does not name. If listing is forbidden, tries to get the default Lease in `namespace`.
async fn list_leases(client: &Client, namespace: &str) -> Result<Vec<Lease>, kube::Error> {
    let except_node_leases = ListParams::default().fields("metadata.namespace!=kube-node-lease");
    match Api::<Lease>::all(client.clone()).list(&except_node_leases).await {
        Err(error) if status_code(&error) == Some(403) => {}
        listed => return listed.map(|list| list.items),
    }
    Api::<Lease>::namespaced(client.clone(), namespace).get_opt(DEFAULT_LEASE_NAME).await.map(Vec::from_iter)
}

/// Polls a Lease that was read at `read_at` until it changes or expires. Returns whether its holder is alive.
async fn is_renewed(
    client: &Client,
    config: &Config,
    lease: &Lease,
    read_at: Instant,
) -> Result<bool, kube::Error> {
    let namespace = lease.namespace().unwrap_or_else(|| config.namespace.clone());
    let leases: Api<Lease> = Api::namespaced(client.clone(), &namespace);
    loop {
        let is_last_poll = read_at.elapsed() >= lease_duration(lease).min(RENEWAL_WAIT_MAX);
        let Some(current) = leases.get_opt(&lease.name_any()).await? else { return Ok(false) };
        // Any change counts as a renewal, unless the holder has released the Lease.
        if current.resource_version() != lease.resource_version() {
            return Ok(!holder(&current).is_empty());
        }
        if is_last_poll {
            // An unchanged Lease has expired, unless it lasts too long to wait for. Then its `renewTime` decides.
            return Ok(lease_duration(lease) > RENEWAL_WAIT_MAX && !has_expired(lease, Duration::ZERO));
        }
        tokio::time::sleep(LEASE_POLL_INTERVAL).await;
    }
}

/// Whether an Ostler holds the Lease. Older versions of Ostler annotate a Lease only if they keep their state in the
/// cluster, but all versions use a holder identity of the form `HOST-PID-8_HEX_DIGITS`.
fn is_held_by_ostler(lease: &Lease) -> bool {
    let mut parts = holder(lease).rsplit('-');
    let has_hex_suffix =
        parts.next().is_some_and(|hex| hex.len() == 8 && u32::from_str_radix(hex, 16).is_ok());
    let has_process_id = parts.next().is_some_and(|process| process.parse::<u32>().is_ok());
    let has_ostler_identity = has_hex_suffix && has_process_id;

    let is_ostler_lease =
        lease.name_any() == DEFAULT_LEASE_NAME || lease.annotations().contains_key(RELEASE_ANNOTATION);
    has_ostler_identity || (is_ostler_lease && !holder(lease).is_empty())
}

fn holder(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}

fn lease_duration(lease: &Lease) -> Duration {
    let seconds = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or(0);
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

/// Whether the Lease expired more than `margin` ago by the local clock.
fn has_expired(lease: &Lease, margin: Duration) -> bool {
    let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
    let age = renewed.and_then(|at| Duration::try_from(Timestamp::now().duration_since(at.0)).ok());
    age.is_some_and(|age| age > lease_duration(lease) + margin)
}
