//! Implements [`Workload`] for a Ray cluster, mostly through the `AutoscalerStateService` of its GCS, which Ray's own
//! autoscaler v2 uses too.

use crate::actors::{self, ActorCache};
use crate::auth::Credentials;
use crate::closer::idle_times::IdleTimes;
use crate::closer::{self, Closer, ObservedCluster};
use crate::cluster_config::cluster_config;
use crate::config::{Config, MESSAGE_BYTES_MAX};
use crate::connection::{GcsConnection, Session, missing_field_error};
use crate::error::{permanent, timed_out};
use crate::events;
use crate::gate::{DrainGate, NodeState};
use crate::handshake;
use crate::head::{head_location, probe_former_head};
use crate::map::{self, decode_hex};
use crate::other_autoscalers::AutoscalerDetector;
use crate::proto::autoscaler::autoscaler_state_service_client::AutoscalerStateServiceClient as AutoscalerClient;
use crate::proto::autoscaler::{
    DrainNodeReason, DrainNodeReply, DrainNodeRequest, GetClusterResourceStateRequest,
    ReportAutoscalingStateRequest, ReportClusterConfigRequest,
};
use crate::raylets::{self, Raylets};
use crate::report::autoscaling_state;
use crate::task_scanner::TaskScanner;
use crate::transport::Transport;
use async_trait::async_trait;
use ostler_model::location::Head;
use ostler_model::{Node, NodeId, Resources, Timestamp, WorkloadState};
use ostler_workload::{Capabilities, DrainRequest, DrainResponse, StatusUpdate, Workload, WorkloadError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::time::Instant;

/// A client that observes a Ray cluster, closes and drains its nodes, and reports Ostler's status to it.
#[derive(Debug)]
pub struct RayWorkload {
    connection: GcsConnection,
    /// The highest generation of status updates so far. Older updates are ignored.
    last_generation: AtomicU64,
    /// The head's address as other nodes see it. `None` until a head has been observed.
    head_address: Mutex<Option<String>>,
    /// The name of Ray's session in the last observation.
    session_name: Mutex<Option<String>>,
    /// The raylet address of a previous head. After Ray's session name has changed, the planner has each observation
    /// test whether that port is still open, to tell a restarted cluster from a different one.
    former_head: Mutex<Option<String>>,
    /// The authentication variables for new workers, as of the last observation.
    credentials: Mutex<Credentials>,
    /// The warnings of the last observation, such as that Ray is newer than any version that Ostler was tested with.
    warnings: Mutex<Vec<String>>,
    other_autoscalers: tokio::sync::Mutex<AutoscalerDetector>,
    actors: tokio::sync::Mutex<ActorCache>,
    /// Rechecks a node for actors and placement group bundles just before a voluntary drain.
    gate: DrainGate,
    /// The raylets of the live workers. Empty unless this version of Ray supports closing.
    raylets: Mutex<Arc<Raylets>>,
    /// Whether the setting `consolidate` was on in the last status update.
    consolidates: AtomicBool,
    /// Whether the policy was `ray-exact` in the last status update.
    is_ray_exact: AtomicBool,
    /// Finds out what runs on the nodes, and what their workers own.
    task_scanner: TaskScanner,
    closer: Closer,
    idle_times: Mutex<IdleTimes>,
}

impl RayWorkload {
    /// Creates a client for the configured GCS. It connects on the first call.
    pub fn new(config: Config) -> Self {
        Self {
            closer: Closer::new(config.clone()),
            connection: GcsConnection::new(config),
            last_generation: AtomicU64::new(0),
            head_address: Mutex::default(),
            session_name: Mutex::default(),
            former_head: Mutex::default(),
            credentials: Mutex::default(),
            warnings: Mutex::default(),
            other_autoscalers: Default::default(),
            actors: Default::default(),
            gate: DrainGate::default(),
            raylets: Mutex::default(),
            idle_times: Mutex::default(),
            consolidates: AtomicBool::new(false),
            is_ray_exact: AtomicBool::new(false),
            task_scanner: TaskScanner::default(),
        }
    }

    /// The cluster's Ray version, such as `2.60.0`.
    pub async fn ray_version(&self) -> Result<String, WorkloadError> {
        self.connection.session().await.map(|session| session.gcs.ray_version.clone())
    }

    /// Reopens all nodes that Ostler has closed, even in another process.
    pub async fn reopen_nodes(&self) -> Result<(), WorkloadError> {
        self.observe().await?;
        self.closer.reopen_all().await
    }

    async fn cluster_state(&self) -> Result<WorkloadState, WorkloadError> {
        let fetch = |session: Arc<Session>| {
            let request = session.gcs_client.request(GetClusterResourceStateRequest {});
            async move { client(&session).get_cluster_resource_state(request).await }
        };
        let reply = self.connection.call("GetClusterResourceState", fetch).await?;
        let state = reply
            .cluster_resource_state
            .ok_or_else(|| missing_field_error(self.connection.config(), "a cluster state"))?;
        Ok(map::workload_state(state))
    }

    /// Fetches the nodes and their actors, bypassing the cache of actors.
    async fn current_nodes(&self) -> Result<Vec<Node>, WorkloadError> {
        let mut nodes = self.cluster_state().await?.nodes.to_vec();
        actors::mark_stateful_nodes_uncached(&self.connection.session().await?.gcs_client, &mut nodes).await;
        Ok(nodes)
    }

    /// Returns the reason why the node must not be drained now, if there is one. Ray itself checks only that an idle
    /// node is still idle.
    async fn reason_not_to_drain(
        &self,
        node: &NodeId,
        request: &DrainRequest,
    ) -> Result<Option<&'static str>, WorkloadError> {
        // Mandatory drains go ahead regardless. An idle node is left to Ray's own check if Ostler must decide exactly
        // as Ray's autoscaler does, or if this Ray is too old to close nodes.
        let raylet = self.raylets.lock().get(node).cloned();
        let is_voluntary = request.needs_idle_ray_node() || request.cause.motive().is_discretionary();
        let is_left_to_ray =
            request.cause.must_be_empty() && (raylet.is_none() || self.is_ray_exact.load(Ordering::Relaxed));
        if is_left_to_ray || !is_voluntary {
            return Ok(None);
        }
        match self.gate.check(node, self.current_nodes()).await? {
            NodeState::Stateful => return Ok(Some("it has actors or bundles of a placement group")),
            NodeState::Leaving => return Ok(None),
            NodeState::Stateless => {}
        }

        // Only the raylet knows about owners. A busy node could get a new one at any time, so asking would prove
        // nothing.
        let Some(raylet) = raylet else { return Ok(None) };
        if !request.needs_idle_ray_node() {
            return Ok(None);
        }
        let session = self.connection.session().await?;
        let config = self.connection.config();
        Ok(self.task_scanner.check_owners(config, &session.gcs_client, node, raylet.address).await)
    }

    /// Adds to the state which nodes are closed or could be, and what runs on them.
    async fn observe_closing(
        &self,
        session: &Session,
        state: &mut WorkloadState,
    ) -> Result<(), WorkloadError> {
        let config = self.connection.config();
        let gcs_client = &session.gcs_client;
        let nodes = Arc::make_mut(&mut state.nodes).as_mut_slice();

        // A record is written before its node is resized, so reading the records after the nodes misses none.
        let load = tokio::time::timeout(config.call_timeout, closer::records::load(config, gcs_client)).await;
        let records =
            load.map_err(|_| timed_out(&config.address, "InternalKVGet", config.call_timeout))??;
        if !config.access.may_write() {
            closer::annotate_nodes(&records, &Raylets::new(), nodes);
            return Ok(());
        }

        let known = self.raylets.lock().clone();
        let raylets = raylets::update(&known, gcs_client, nodes).await;
        self.raylets.lock().clone_from(&raylets);
        closer::annotate_nodes(&records, &raylets, nodes);
        self.idle_times.lock().correct(&records, nodes, Instant::now());
        let consolidates = self.consolidates.load(Ordering::Relaxed);
        self.task_scanner.continue_scanning(config, gcs_client, &raylets, &records, consolidates);
        self.task_scanner.annotate_nodes(nodes, consolidates);

        self.closer.update_cluster(ObservedCluster {
            at: Instant::now(),
            gcs_client: gcs_client.clone(),
            raylets,
            has_records: !records.is_empty(),
            has_other_autoscaler: state.other_autoscaler.as_ref().is_some_and(|other| other.launches),
        });
        Ok(())
    }

    /// Returns the head's location from the handshake, or queries the GCS if no head had registered by then.
    async fn locate_head(&self) -> Result<Option<Head>, WorkloadError> {
        let session = self.connection.session().await?;
        match &session.gcs.head {
            Some(head) => Ok(Some(head.clone())),
            None => Ok(head_location(
                &handshake::fetch_head_node(self.connection.config(), &session.gcs_client).await?,
            )),
        }
    }

    /// Sends the state that `ray status` and the dashboard show.
    async fn report_autoscaling_state(&self, status: &StatusUpdate) -> Result<(), WorkloadError> {
        let generation = i64::try_from(status.generation).unwrap_or(i64::MAX);
        let send = |session: Arc<Session>| {
            let state = autoscaling_state(status, generation.max(session.gcs.min_report_version));
            let request =
                session.gcs_client.request(ReportAutoscalingStateRequest { autoscaling_state: Some(state) });
            async move { client(&session).report_autoscaling_state(request).await }
        };
        self.connection.call("ReportAutoscalingState", send).await.map(drop)
    }

    /// Reports the cluster's maximum size, or withdraws an earlier report if `max_resources` is `None`. A failure is
    /// only logged, and the next status update retries.
    async fn report_max_resources(&self, max_resources: Option<&Resources>) {
        let config = &max_resources.map(cluster_config).unwrap_or_default();
        let send = |session: Arc<Session>| async move {
            // The cached value stays empty if the call fails or is cancelled, which forces the next report.
            let mut reported = session.reported_config.lock().await;
            if reported.take().as_ref() != Some(config) {
                let request = ReportClusterConfigRequest { cluster_config: Some(config.clone()) };
                client(&session).report_cluster_config(session.gcs_client.request(request)).await?;
            }
            *reported = Some(config.clone());
            Ok(tonic::Response::new(()))
        };

        if let Err(error) = self.connection.call("ReportClusterConfig", send).await {
            tracing::debug!(%error, "could not tell Ray what the cluster can become");
        }
    }

    /// Stores the warnings about Ray's version and about closed nodes, and logs those that are new.
    fn update_warnings(&self, version: &str, nodes: &[Node]) {
        let mut warnings = Vec::from_iter(handshake::version_warning(version));
        if self.consolidates.load(Ordering::Relaxed) && !raylets::supports_closing(version) {
            warnings.push(raylets::unsupported_version_warning(version));
        }
        if !self.connection.config().access.may_write() && nodes.iter().any(Node::is_closed) {
            let warning = "another Ostler has closed nodes. If it no longer runs, reopen them: see docs/reference/ray.md";
            warnings.push(format!("{warning} [ray.closed]"));
        }
        if self.closer.is_failing() {
            let warning = "Ray does not answer the calls that close or reopen a node. Ostler keeps trying";
            warnings.push(format!("{warning} [ray.closed]"));
        }

        let mut stored = self.warnings.lock();
        for warning in warnings.iter().filter(|warning| !stored.contains(warning)) {
            tracing::warn!("{warning}");
        }
        *stored = warnings;
    }

    /// Writes the scaling events to Ray's event log, and publishes them to drivers.
    async fn publish_events(&self, status: &StatusUpdate) -> Result<(), WorkloadError> {
        if status.events.is_empty() {
            return Ok(());
        }

        let lines = events::to_log_lines(&status.events);
        let session = self.connection.session().await?;
        if let Some(log) = &session.gcs.event_log {
            log.append(&lines).await;
        }

        if let Some(format) = session.gcs.log_format
            && self.connection.config().events_to_drivers
        {
            let send = |session: Arc<Session>| {
                let lines = lines.clone();
                async move { format.publish(&session.gcs_client, session.gcs.head_address.clone(), lines).await }
            };
            self.connection.call("GcsPublish", send).await?;
        }
        Ok(())
    }
}

fn client(session: &Session) -> AutoscalerClient<Transport> {
    AutoscalerClient::new(session.gcs_client.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

#[async_trait]
impl Workload for RayWorkload {
    fn capabilities(&self) -> Capabilities {
        Capabilities { undrain: false, rejects_busy_drain: true }
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        let mut state = self.cluster_state().await?;

        let session = self.connection.session().await?;
        self.credentials.lock().clone_from(&session.credentials);

        // The cluster state does not show what would be lost with a node, so add that from other sources.
        let nodes = Arc::make_mut(&mut state.nodes).as_mut_slice();
        self.actors.lock().await.mark_stateful_nodes(&session.gcs_client, nodes).await;

        // Detecting other autoscalers writes a lease to the GCS, so a read-only client skips it.
        if let Some(owner) = &self.connection.config().owner
            && self.connection.config().access.may_write()
        {
            let mut detector = self.other_autoscalers.lock().await;
            state.other_autoscaler = detector.detect(self.connection.config(), owner, &session, &state).await;
        }

        if raylets::supports_closing(&session.gcs.ray_version) {
            self.observe_closing(&session, &mut state).await?;
        }
        self.update_warnings(&session.gcs.ray_version, &state.nodes);

        if let Some(head) = state.nodes.iter().find(|node| node.head && node.status.is_up())
            && !head.address.is_empty()
        {
            *self.head_address.lock() = Some(head.address.clone());
            state.head = self.locate_head().await?;
        }
        *self.session_name.lock() = Some(state.session.clone());

        let former_head = self.former_head.lock().clone();
        if let Some(raylet) = former_head {
            state.former_head = Some(probe_former_head(&raylet).await);
        }
        Ok(state)
    }

    /// Always uses the autoscaler service's `DrainNode`, which lets running work finish until the deadline. Ray's own
    /// autoscaler removes busy nodes through another method, which kills their work immediately.
    async fn drain(&self, node: &NodeId, request: &DrainRequest) -> Result<DrainResponse, WorkloadError> {
        let message = drain_request(node, request)?;
        if let Some(reason) = self.reason_not_to_drain(node, request).await? {
            return Ok(DrainResponse::Rejected(reason.to_owned()));
        }

        let send = |session: Arc<Session>| {
            let request = session.gcs_client.request(message.clone());
            async move { client(&session).drain_node(request).await }
        };
        let DrainNodeReply { is_accepted, rejection_reason_message } =
            self.connection.call("DrainNode", send).await?;
        Ok(if is_accepted {
            DrainResponse::Accepted
        } else {
            DrainResponse::Rejected(rejection_reason_message)
        })
    }

    /// Returns the variables that Ray's own autoscaler passes to the start commands of workers.
    fn join_variables(&self) -> BTreeMap<String, String> {
        let mut variables = self.credentials.lock().0.clone();
        let Some(head) = self.head_address.lock().clone() else { return variables };

        // Ostler may reach the GCS over loopback, but workers on other hosts cannot.
        if let Some((host, port)) = self.connection.config().address.rsplit_once(':')
            && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
        {
            variables.insert("RAY_ADDRESS".to_owned(), format!("{head}:{port}"));
        }
        variables.insert("RAY_HEAD_IP".to_owned(), head);
        variables
    }

    fn session(&self) -> Option<String> {
        self.session_name.lock().clone()
    }

    async fn publish(&self, status: &StatusUpdate) -> Result<(), WorkloadError> {
        // The update also configures what later observations must look for.
        self.former_head.lock().clone_from(&status.former_head);
        self.consolidates.store(status.consolidates_tasks, Ordering::Relaxed);
        self.is_ray_exact.store(status.is_ray_exact, Ordering::Relaxed);
        if status.generation < self.last_generation.fetch_max(status.generation, Ordering::Relaxed) {
            return Ok(());
        }

        self.closer.set_closed(&status.closed_nodes);
        self.report_autoscaling_state(status).await?;
        self.report_max_resources(status.max_resources.as_ref()).await;
        self.publish_events(status).await
    }

    /// Reopens the closed nodes. Also withdraws the reported maximum size, because the next autoscaler may have other
    /// limits.
    async fn shut_down(&self) {
        if self.last_generation.load(Ordering::Relaxed) == 0 {
            return;
        }
        if self.closer.is_running()
            && let Err(error) = self.closer.reopen_all().await
        {
            tracing::warn!(%error, "closed nodes may stay closed, see docs/reference/ray.md");
        }
        self.report_max_resources(None).await;
    }

    fn warnings(&self) -> Vec<String> {
        self.warnings.lock().clone()
    }
}

/// Converts a drain request to Ray's message, in which a deadline of 0 means none.
fn drain_request(node: &NodeId, request: &DrainRequest) -> Result<DrainNodeRequest, WorkloadError> {
    let invalid_id =
        || permanent("ray.node_id", format!("{node} is not the id of a Ray node: it is not hex"));
    let reason = if request.needs_idle_ray_node() {
        DrainNodeReason::IdleTermination
    } else {
        DrainNodeReason::Preemption
    };
    Ok(DrainNodeRequest {
        node_id: decode_hex(node.as_str()).filter(|bytes| !bytes.is_empty()).ok_or_else(invalid_id)?,
        reason: reason.into(),
        reason_message: request.message.clone(),
        deadline_timestamp_ms: request
            .deadline
            .map_or(0, |Timestamp(ms)| i64::try_from(ms).unwrap_or(i64::MAX)),
    })
}
