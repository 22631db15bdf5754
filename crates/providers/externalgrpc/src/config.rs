//! The settings of the `externalgrpc` provider, and the mapping from pools to the server's node groups.

use crate::error::INVALID_CONFIG;
use ostler_config::ExternalGrpcConfig;
use ostler_model::{Access, FailureClass, OfferingId, WorkloadId};
use ostler_provider::{ProviderError, ServedPool};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The inputs of [`ExternalGrpcProvider::open`](crate::ExternalGrpcProvider::open).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The provider's section of the configuration file.
    pub settings: ExternalGrpcConfig,
    /// The contents of the certificate files that the settings name. With `None`, the connection is not encrypted.
    pub tls: Option<Tls>,
    /// The path of the state file, which records the launch of each machine and the calls whose outcome is unknown.
    /// Only one running Ostler may write it. The files `NAME.lock` and `NAME.new` are created next to it.
    pub state_file: PathBuf,
    pub timing: Timing,
    /// A read-only provider changes neither the groups nor the state file, so it can run next to the Ostler that does.
    pub access: Access,
}

/// The assignment of a node group to a pool. The pool is identified by its `workload` (the cluster that Ostler scales)
/// and its `offering` (the kind of machine).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupBinding {
    /// The server's id of the node group.
    pub(crate) id: String,
    pub(crate) workload: WorkloadId,
    pub(crate) offering: OfferingId,
}

/// The certificates and the key for TLS, all in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct Tls {
    /// The certificates of the authorities that may have signed the server's certificate.
    pub ca: Vec<u8>,
    /// The client certificate and its private key, for mutual TLS.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl fmt::Debug for Tls {
    /// Omits the private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("has_identity", &self.identity.is_some()).finish_non_exhaustive()
    }
}

/// The provider's intervals and time limits. The defaults suit real clouds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The time between two polls of a group while a launch waits for its machine.
    pub poll: Duration,
    /// How long a provider call may take before it fails with a transient error. The effective value is at least four
    /// times the timeout of a gRPC call.
    pub operation_timeout: Duration,
    /// How long the server may take to report a size change. A change whose response was lost is not repeated sooner.
    pub settle: Duration,
    /// How long an increase may go without a response before it counts as lost. Some servers create the machines within
    /// the call, and continue even if the client disconnects.
    pub increase_within: Duration,
    /// How long a launch waits for its machine before it is withdrawn.
    pub give_up_after: Duration,
    /// How long to wait before repeating an accepted deletion of a machine that is still listed.
    pub retry_deletion_after: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            poll: Duration::from_secs(1),
            operation_timeout: Duration::from_secs(20),
            settle: Duration::from_secs(30),
            increase_within: Duration::from_secs(5 * 60),
            give_up_after: Duration::from_secs(20 * 60),
            retry_deletion_after: Duration::from_secs(10 * 60),
        }
    }
}

/// The `template` of a pool that uses this provider.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Template {
    #[serde(default)]
    group: Option<String>,
}

/// The id of a pool's node group: `template.group`, or else the pool's name.
///
/// # Errors
/// `OSTLER-P301` if the template is invalid.
pub(crate) fn group_id(offering: &OfferingId, template: &serde_json::Value) -> Result<String, ProviderError> {
    if template.is_null() {
        return Ok(offering.to_string());
    }
    let template: Template = serde_json::from_value(template.clone())
        .map_err(|error| config_error(format!("pool {offering}: {error}")))?;
    Ok(template.group.unwrap_or_else(|| offering.to_string()))
}

/// Assigns a node group to each of `pools`.
///
/// # Errors
/// `OSTLER-P301` if a template is invalid, or two pools name the same group.
pub(crate) fn bind_groups(pools: &[ServedPool]) -> Result<Vec<GroupBinding>, ProviderError> {
    let mut used_ids = BTreeSet::new();
    let mut groups = Vec::new();
    for served in pools {
        let id = group_id(&served.offering, &served.template)?;
        if id.is_empty() || !used_ids.insert(id.clone()) {
            return Err(config_error(format!(
                "pool {}: group {id:?} is empty, or another pool uses it too. Each pool needs its own group",
                served.offering
            )));
        }
        groups.push(GroupBinding {
            id,
            workload: served.workload.clone(),
            offering: served.offering.clone(),
        });
    }
    Ok(groups)
}

impl Config {
    /// Reads the certificate files that `settings` name, and uses the default timing.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn new(settings: ExternalGrpcConfig, state_file: PathBuf, access: Access) -> Result<Self, String> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let identity = match (&settings.cert_file, &settings.key_file) {
            (Some(certificate), Some(key)) => Some((read(certificate)?, read(key)?)),
            _ => None,
        };
        let tls = settings.ca_file.as_deref().map(read).transpose()?.map(|ca| Tls { ca, identity });
        Ok(Self { settings, tls, state_file, timing: Timing::default(), access })
    }

    /// `HOST:PORT` of the server.
    pub(crate) fn address(&self) -> &str {
        &self.settings.address.0
    }

    /// The timeout of one gRPC call.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.settings.timeout.0)
    }

    /// The time limit of one provider call, which can consist of several gRPC calls.
    pub(crate) fn operation_timeout(&self) -> Duration {
        self.timing.operation_timeout.max(self.timeout().saturating_mul(4))
    }
}

pub(crate) fn config_error(message: String) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, INVALID_CONFIG, format!("externalgrpc provider: {message}"))
}
