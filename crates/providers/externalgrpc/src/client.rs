//! The gRPC client for Cluster Autoscaler's external provider protocol. Each call has a timeout, and its errors are
//! converted to [`ProviderError`]s.

use crate::config::{Config, Tls, config_error};
use crate::error::{NO_RESPONSE, RESPONSE_TOO_LARGE, status_error};
use crate::listing::{GroupListing, parse_listing};
use crate::proto::cloud_provider_client::CloudProviderClient;
use crate::proto::{self, ExternalGrpcNode};
use ostler_model::{Access, CloudId, FailureClass, Node};
use ostler_provider::ProviderError;
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Response, Status};

/// The largest accepted response in bytes: enough for the largest supported group, with an error for each machine.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// The interval of HTTP/2 pings, which detect a dead connection so that it is re-established.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// The calls that a read-only client may make. `Refresh` only renews the server's own cache.
const READ_ONLY_CALLS: [&str; 4] = ["NodeGroupNodes", "NodeGroupTargetSize", "NodeGroups", "Refresh"];

/// A client that connects on its first call, and reconnects after a failure. Clones share the connection.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    address: String,
    timeout: Duration,
    access: Access,
    inner: CloudProviderClient<Channel>,
}

/// The minimum and maximum size of a node group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) min: i64,
    pub(crate) max: i64,
}

impl Client {
    pub(crate) fn new(config: &Config) -> Result<Self, ProviderError> {
        let scheme = if config.tls.is_some() { "https" } else { "http" };
        let invalid_address =
            |error: &dyn std::fmt::Display| config_error(format!("address {:?}: {error}", config.address()));
        let mut endpoint = Endpoint::from_shared(format!("{scheme}://{}", config.address()))
            .map_err(|error| invalid_address(&error))?
            .connect_timeout(config.timeout())
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(config.timeout())
            .keep_alive_while_idle(false);
        if let Some(tls) = &config.tls {
            // The error can be shown, because it does not contain the private key.
            endpoint = endpoint.tls_config(tls_config(tls)?).map_err(|error| {
                config_error(format!(
                    "ca_file, cert_file or key_file cannot be used: {}",
                    source_message(&error)
                ))
            })?;
        }
        let inner =
            CloudProviderClient::new(endpoint.connect_lazy()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        Ok(Self {
            address: config.address().to_owned(),
            timeout: config.timeout(),
            access: config.access,
            inner,
        })
    }

    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// A client on the same connection whose timeout is at least `timeout`.
    pub(crate) fn with_min_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.max(self.timeout), ..self.clone() }
    }

    pub(crate) async fn refresh(&self) -> Result<(), ProviderError> {
        let mut inner = self.inner.clone();
        self.call("Refresh", inner.refresh(proto::RefreshRequest {})).await.map(|_| ())
    }

    /// The size limits of all node groups of the server, by group id.
    pub(crate) async fn bounds(&self) -> Result<BTreeMap<String, Bounds>, ProviderError> {
        let mut inner = self.inner.clone();
        let reply = self.call("NodeGroups", inner.node_groups(proto::NodeGroupsRequest {})).await?;
        let bounds = |group: proto::NodeGroup| {
            (group.id, Bounds { min: group.min_size.into(), max: group.max_size.into() })
        };
        Ok(reply.node_groups.into_iter().map(bounds).collect())
    }

    /// Lists the machines of `group`.
    pub(crate) async fn list_machines(&self, group: &str) -> Result<GroupListing, ProviderError> {
        let mut inner = self.inner.clone();
        let request = proto::NodeGroupNodesRequest { id: group.to_owned() };
        let reply = self.call("NodeGroupNodes", inner.node_group_nodes(request)).await?;
        parse_listing(group, reply.instances)
    }

    pub(crate) async fn target_size(&self, group: &str) -> Result<i64, ProviderError> {
        let mut inner = self.inner.clone();
        let request = proto::NodeGroupTargetSizeRequest { id: group.to_owned() };
        let reply = self.call("NodeGroupTargetSize", inner.node_group_target_size(request)).await?;
        Ok(reply.target_size.into())
    }

    pub(crate) async fn increase(&self, group: &str, by: i64) -> Result<(), ProviderError> {
        let mut inner = self.inner.clone();
        let request = proto::NodeGroupIncreaseSizeRequest { delta: to_i32(by), id: group.to_owned() };
        self.call("NodeGroupIncreaseSize", inner.node_group_increase_size(request)).await.map(|_| ())
    }

    /// Lowers the target size of `group`. `by` must be positive.
    pub(crate) async fn decrease(&self, group: &str, by: i64) -> Result<(), ProviderError> {
        let mut inner = self.inner.clone();
        let request = proto::NodeGroupDecreaseTargetSizeRequest { delta: to_i32(-by), id: group.to_owned() };
        self.call("NodeGroupDecreaseTargetSize", inner.node_group_decrease_target_size(request))
            .await
            .map(|_| ())
    }

    /// Deletes a machine. `joined` is its node in the cluster, if it has one: some servers find the machine by the
    /// node's name or labels.
    pub(crate) async fn delete(
        &self,
        group: &str,
        id: &CloudId,
        joined: Option<Node>,
    ) -> Result<(), ProviderError> {
        let mut inner = self.inner.clone();
        let name = id.as_str().rsplit('/').next().unwrap_or_default().to_owned();
        let mut node = ExternalGrpcNode { provider_id: id.to_string(), name, ..ExternalGrpcNode::default() };
        if let Some(joined) = joined {
            node.name = joined.id.to_string();
            node.labels =
                joined.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        }

        let request = proto::NodeGroupDeleteNodesRequest { nodes: vec![node], id: group.to_owned() };
        self.call("NodeGroupDeleteNodes", inner.node_group_delete_nodes(request)).await.map(|_| ())
    }

    /// Awaits the RPC `name` with a timeout. A read-only client rejects a mutating call without sending it.
    async fn call<T>(
        &self,
        name: &str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, ProviderError> {
        if !self.access.may_write() && !READ_ONLY_CALLS.contains(&name) {
            return Err(ProviderError::read_only(name));
        }

        match tokio::time::timeout(self.timeout, call).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            // tonic reports an oversized response as `OutOfRange`, which servers also use for an excessive group size.
            Ok(Err(status))
                if status.code() == Code::OutOfRange && status.message().contains("message length") =>
            {
                let message = format!(
                    "{}: {name}: the answer is larger than {} MiB; split the group",
                    self.address,
                    RESPONSE_BYTES_MAX >> 20
                );
                Err(ProviderError::new(FailureClass::Permanent, RESPONSE_TOO_LARGE, message))
            }
            Ok(Err(status)) => Err(status_error(&self.address, name, &status)),
            Err(_) => {
                let message = format!(
                    "{}: {name}: no answer within {:?}. Check the server, or raise `timeout`",
                    self.address, self.timeout
                );
                Err(ProviderError::new(FailureClass::Transient, NO_RESPONSE, message))
            }
        }
    }
}

fn tls_config(tls: &Tls) -> Result<ClientTlsConfig, ProviderError> {
    let contains = |pem: &[u8], what: &str| String::from_utf8_lossy(pem).contains(what);
    if !contains(&tls.ca, "BEGIN CERTIFICATE") {
        return Err(config_error("ca_file contains no PEM certificate. Use the certificate of the authority that signed the server's".into()));
    }
    let mut config = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&tls.ca));
    if let Some((cert, key)) = &tls.identity {
        if !contains(cert, "BEGIN CERTIFICATE") || !contains(key, "PRIVATE KEY") {
            return Err(config_error("cert_file or key_file contains no PEM certificate or key".into()));
        }
        config = config.identity(Identity::from_pem(cert, key));
    }
    Ok(config)
}

fn source_message(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}

/// Converts a size change to the protocol's `int32`. Real values always fit.
fn to_i32(by: i64) -> i32 {
    by.clamp(i32::MIN.into(), i32::MAX.into()) as i32
}
