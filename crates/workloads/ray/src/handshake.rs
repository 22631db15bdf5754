//! The calls that Ostler makes once per connection to Ray's GCS, and so again after the GCS restarts. They read the
//! cluster's id and version, and register Ostler as its autoscaler.

use crate::config::{Config, MESSAGE_BYTES_MAX};
use crate::connection::{GcsClient, missing_field_error, status_converter};
use crate::error::transient;
use crate::events::{EventLog, LogPubSubFormat};
use crate::head::head_location;
use crate::map::encode_hex;
use crate::proto::autoscaler::GetClusterStatusRequest;
use crate::proto::autoscaler::autoscaler_state_service_client::AutoscalerStateServiceClient as AutoscalerClient;
use crate::proto::gcs::internal_kv_gcs_service_client::InternalKvGcsServiceClient as KvClient;
use crate::proto::gcs::node_info_gcs_service_client::NodeInfoGcsServiceClient as NodeInfoClient;
use crate::proto::gcs::{
    CheckAliveRequest, GcsNodeInfo, GetAllNodeInfoRequest, GetClusterIdRequest, InternalKvGetRequest,
    InternalKvPutRequest, NodeSelector,
};
use crate::raylets::NODE_ALIVE;
use ostler_model::location::Head;
use ostler_workload::WorkloadError;
use std::net::SocketAddr;
use std::path::PathBuf;

// Keys and namespaces in the internal key-value store of the GCS.
const V2_NAMESPACE: &[u8] = b"__autoscaler";
const V2_KEY: &[u8] = b"__autoscaler_v2_enabled";
const METRICS_KEY: &[u8] = b"AutoscalerMetricsAddress";
const SESSION_NAMESPACE: &[u8] = b"session";

/// The major and minor number of the newest Ray version that Ostler is tested with.
pub(crate) const NEWEST_TESTED_VERSION: (u32, u32) = (2, 61);

/// Parses the major and minor number of a version such as `2.61.0rc1`.
pub(crate) fn parse_version(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Returns a warning if the version is newer than [`NEWEST_TESTED_VERSION`].
pub(crate) fn version_warning(version: &str) -> Option<String> {
    let (major, minor) = parse_version(version).filter(|&found| found > NEWEST_TESTED_VERSION)?;
    Some(format!(
        "Ray {major}.{minor} is newer than any that this Ostler was tested with (up to {}.{}). It is scaled as usual [ray.untested]",
        NEWEST_TESTED_VERSION.0, NEWEST_TESTED_VERSION.1
    ))
}

/// The facts about a GCS that the handshake has collected.
#[derive(Debug)]
pub(crate) struct GcsInfo {
    /// Ray's version, such as `2.60.0`.
    pub(crate) ray_version: String,
    /// The version of the last autoscaling state that the GCS had received. It drops reports with a lower version.
    pub(crate) min_report_version: i64,
    /// How to publish log lines to drivers. `None` if that is unknown for this Ray version.
    pub(crate) log_format: Option<LogPubSubFormat>,
    /// The head's address, given as the source of published log lines. Drivers on the head then print no source.
    pub(crate) head_address: String,
    /// The head's location. `None` if it had not registered yet.
    pub(crate) head: Option<Head>,
    /// Ray's event log. `None` if writing to it is disabled, or if it is on another host.
    pub(crate) event_log: Option<EventLog>,
}

/// Reads the cluster's id and version and, with write access, registers Ostler as its autoscaler. The returned
/// [`GcsClient`] sends the cluster id with every request.
pub(crate) async fn run(
    config: &Config,
    mut gcs_client: GcsClient,
) -> Result<(GcsClient, GcsInfo), WorkloadError> {
    gcs_client.cluster_id = Some(fetch_cluster_id(config, &gcs_client).await?);
    let ray_version = fetch_ray_version(config, &gcs_client).await?;
    let log_format = LogPubSubFormat::for_version(&ray_version);
    let head_node = fetch_head_node(config, &gcs_client).await?;

    if config.access.may_write() {
        enable_v2(config, &gcs_client).await?;
        if let Some(address) = &config.metrics_address {
            let address = resolve_metrics_address(address, config, &head_node);
            kv_put(config, &gcs_client, METRICS_KEY, b"", address.as_bytes()).await?;
        }
    }

    let event_log = match fetch_session_dir(config, &gcs_client, &head_node).await? {
        Some(dir) if config.events_to_log => EventLog::in_session_dir(&dir, log_format.is_some()),
        _ => None,
    };
    let min_report_version = fetch_last_report_version(config, &gcs_client).await?;
    tracing::info!(address = config.address, ray_version, "connected to Ray's GCS");

    let head = head_location(&head_node);
    let head_address = head_node.node_manager_address;
    Ok((gcs_client, GcsInfo { ray_version, min_report_version, log_format, head_address, head, event_log }))
}

/// Completes an address of the form `:PORT` with the head's IP address, or else with the host of the GCS.
fn resolve_metrics_address(address: &str, config: &Config, head: &GcsNodeInfo) -> String {
    let Some(port) = address.strip_prefix(':').and_then(|port| port.parse().ok()) else {
        return address.to_owned();
    };
    if let Ok(ip) = head.node_manager_address.parse() {
        return SocketAddr::new(ip, port).to_string();
    }

    let (gcs_host, _) = config.address.rsplit_once(':').unwrap_or_default();
    format!("{gcs_host}:{port}")
}

/// Fetches the cluster's id, as the value for the `ray_cluster_id` header.
async fn fetch_cluster_id(
    config: &Config,
    gcs_client: &GcsClient,
) -> Result<tonic::metadata::MetadataValue<tonic::metadata::Ascii>, WorkloadError> {
    let response = NodeInfoClient::new(gcs_client.channel.clone())
        .get_cluster_id(gcs_client.request(GetClusterIdRequest {}))
        .await;
    let id = response.map_err(status_converter(config, "GetClusterId"))?.into_inner().cluster_id;
    if id.is_empty() {
        return Err(missing_field_error(config, "a cluster id"));
    }
    encode_hex(&id).parse().map_err(|_| missing_field_error(config, "a cluster id"))
}

/// Fetches Ray's version, and fails if the GCS is a passive standby.
async fn fetch_ray_version(config: &Config, gcs_client: &GcsClient) -> Result<String, WorkloadError> {
    let response = NodeInfoClient::new(gcs_client.channel.clone())
        .check_alive(gcs_client.request(CheckAliveRequest {}))
        .await;
    let reply = response.map_err(status_converter(config, "CheckAlive"))?.into_inner();

    // A passive GCS lists no workers, so all of them would appear to be lost.
    if reply.is_leader == Some(false) {
        let message =
            format!("Ray's GCS at {} is passive. Scaling begins when it becomes the leader", config.address);
        return Err(transient("ray.passive", message));
    }

    Ok(reply.ray_version)
}

/// Fetches the version of the last reported autoscaling state. The GCS silently drops reports with a lower version,
/// and the last one may have come from Ray's own autoscaler or from an Ostler with a different clock.
async fn fetch_last_report_version(config: &Config, gcs_client: &GcsClient) -> Result<i64, WorkloadError> {
    let mut client =
        AutoscalerClient::new(gcs_client.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.get_cluster_status(gcs_client.request(GetClusterStatusRequest {})).await;
    let status = response.map_err(status_converter(config, "GetClusterStatus"))?.into_inner();
    Ok(status.autoscaling_state.map_or(0, |state| state.autoscaler_state_version))
}

/// Sets the flag for autoscaler v2 unless it is set. Without it, `ray status` does not show Ostler's reports, and
/// `request_resources` does not reach Ostler.
async fn enable_v2(config: &Config, gcs_client: &GcsClient) -> Result<(), WorkloadError> {
    if kv_get(config, gcs_client, V2_KEY, V2_NAMESPACE).await? == b"1" {
        return Ok(());
    }
    tracing::warn!(
        address = config.address,
        "the head was started without RAY_enable_autoscaler_v2=1. Turning autoscaler v2 on; programs that are already running may need a restart"
    );
    kv_put(config, gcs_client, V2_KEY, V2_NAMESPACE, b"1").await
}

/// Fetches the live head node. Returns an empty message if no head has registered yet.
pub(crate) async fn fetch_head_node(
    config: &Config,
    gcs_client: &GcsClient,
) -> Result<GcsNodeInfo, WorkloadError> {
    let request = GetAllNodeInfoRequest { node_selectors: vec![NodeSelector { is_head_node: true }] };
    let mut client =
        NodeInfoClient::new(gcs_client.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.get_all_node_info(gcs_client.request(request)).await;
    let nodes = response.map_err(status_converter(config, "GetAllNodeInfo"))?.into_inner().node_info_list;
    Ok(nodes.into_iter().find(|node| node.is_head_node && node.state == NODE_ALIVE).unwrap_or_default())
}

/// Finds the session's directory on the head, in its node info or else in the key-value store. Returns `None` unless
/// the path is absolute.
async fn fetch_session_dir(
    config: &Config,
    gcs_client: &GcsClient,
    head: &GcsNodeInfo,
) -> Result<Option<PathBuf>, WorkloadError> {
    let dir = match head.session_dir.as_str() {
        "" => String::from_utf8(kv_get(config, gcs_client, b"session_dir", SESSION_NAMESPACE).await?)
            .unwrap_or_default(),
        dir => dir.to_owned(),
    };
    Ok(Some(PathBuf::from(dir)).filter(|dir| dir.is_absolute()))
}

/// Reads a value from the internal key-value store of the GCS. A missing key yields an empty value.
pub(crate) async fn kv_get(
    config: &Config,
    gcs_client: &GcsClient,
    key: &[u8],
    namespace: &[u8],
) -> Result<Vec<u8>, WorkloadError> {
    let request = InternalKvGetRequest { key: key.to_vec(), namespace: namespace.to_vec() };
    let response =
        KvClient::new(gcs_client.channel.clone()).internal_kv_get(gcs_client.request(request)).await;
    Ok(response.map_err(status_converter(config, "InternalKVGet"))?.into_inner().value)
}

/// Writes a value to the internal key-value store of the GCS, overwriting any existing one.
pub(crate) async fn kv_put(
    config: &Config,
    gcs_client: &GcsClient,
    key: &[u8],
    namespace: &[u8],
    value: &[u8],
) -> Result<(), WorkloadError> {
    let request = InternalKvPutRequest {
        key: key.to_vec(),
        namespace: namespace.to_vec(),
        value: value.to_vec(),
        overwrite: true,
    };
    let response =
        KvClient::new(gcs_client.channel.clone()).internal_kv_put(gcs_client.request(request)).await;
    response.map(drop).map_err(status_converter(config, "InternalKVPut"))
}
