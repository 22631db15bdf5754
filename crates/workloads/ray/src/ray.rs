//! The contract, kept by a Ray cluster.

use crate::actors::{self, Actors};
use crate::auth::Credentials;
use crate::ceiling::cluster_config;
use crate::config::{Config, MESSAGE_BYTES_MAX};
use crate::error::permanent;
use crate::events;
use crate::gate::Gate;
use crate::greeting;
use crate::head::{ask_former_head, located};
use crate::link::{Link, Session, odd};
use crate::map::{self, unhex};
use crate::others::Others;
use crate::proto::autoscaler::autoscaler_state_service_client::AutoscalerStateServiceClient as Autoscaler;
use crate::proto::autoscaler::{
    DrainNodeReason, DrainNodeReply, DrainNodeRequest, GetClusterResourceStateRequest,
    ReportAutoscalingStateRequest, ReportClusterConfigRequest,
};
use crate::raylets;
use crate::report::autoscaling_state;
use crate::survey::Survey;
use crate::transport::Transport;
use async_trait::async_trait;
use ostler_model::whereabouts::Head;
use ostler_model::{Node, NodeId, Resources, Timestamp, WorkloadState};
use ostler_workload::{
    Capabilities, DrainAnswer, DrainCause, DrainRequest, Published, Workload, WorkloadError,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A Ray cluster, through its GCS.
#[derive(Debug)]
pub struct RayWorkload {
    link: Link,
    /// The highest generation that was told; an older one is ignored.
    told: AtomicU64,
    /// The address of the head as other nodes see it, once it has been looked at.
    head: Mutex<Option<String>>,
    /// The name of the session that was observed last.
    session: Mutex<Option<String>>,
    /// The raylet of an earlier head, while the plans ask about it.
    former_head: Mutex<Option<String>>,
    /// Those of the session that was observed last.
    credentials: Mutex<Credentials>,
    version_warning: Mutex<Option<String>>,
    others: tokio::sync::Mutex<Others>,
    actors: tokio::sync::Mutex<Actors>,
    gate: Gate,
    /// Set while the plans consolidate nodes.
    survey: Mutex<Option<Survey>>,
}

impl RayWorkload {
    /// A client of the GCS at an address. Connects with its first call.
    pub fn new(config: Config) -> Self {
        Self {
            link: Link::new(config),
            told: AtomicU64::new(0),
            head: Mutex::default(),
            session: Mutex::default(),
            former_head: Mutex::default(),
            credentials: Mutex::default(),
            version_warning: Mutex::default(),
            others: Default::default(),
            actors: Default::default(),
            gate: Gate::default(),
            survey: Mutex::default(),
        }
    }

    /// The version of Ray that answers, e.g. `2.60.0`.
    pub async fn ray_version(&self) -> Result<String, WorkloadError> {
        self.link.session().await.map(|session| session.greeting.ray_version.clone())
    }

    async fn cluster_state(&self) -> Result<WorkloadState, WorkloadError> {
        let look = |session: Arc<Session>| {
            let request = session.caller.request(GetClusterResourceStateRequest {});
            async move { client(&session).get_cluster_resource_state(request).await }
        };
        let reply = self.link.call("GetClusterResourceState", look).await?;
        let state = reply.cluster_resource_state.ok_or_else(|| odd(self.link.config(), "a cluster state"))?;
        Ok(map::workload_state(state))
    }

    async fn current_nodes(&self) -> Result<Vec<Node>, WorkloadError> {
        let mut nodes = self.cluster_state().await?.nodes.to_vec();
        actors::mark_afresh(&self.link.session().await?.caller, &mut nodes).await;
        Ok(nodes)
    }

    /// Why the node must not be drained at this moment. Ray itself only checks that an idle node is still idle.
    async fn objection(
        &self,
        node: &NodeId,
        cause: DrainCause,
    ) -> Result<Option<&'static str>, WorkloadError> {
        if cause.must_be_empty() || !cause.motive().is_choice() {
            return Ok(None);
        }
        if self.gate.rejects(node, self.current_nodes()).await? {
            return Ok(Some("it has actors or bundles of a placement group"));
        }
        if cause != DrainCause::Saving {
            return Ok(None);
        }

        let session = self.link.session().await?;
        Ok(raylets::objection(self.link.config(), &session.caller, node).await)
    }

    /// A head that registered after the greeting is asked for each time.
    async fn locate_head(&self) -> Result<Option<Head>, WorkloadError> {
        let session = self.link.session().await?;
        match &session.greeting.head {
            Some(head) => Ok(Some(head.clone())),
            None => Ok(located(&greeting::head(self.link.config(), &session.caller).await?)),
        }
    }

    async fn report(&self, status: &Published) -> Result<(), WorkloadError> {
        let generation = i64::try_from(status.generation).unwrap_or(i64::MAX);
        let send = |session: Arc<Session>| {
            let state = autoscaling_state(status, generation.max(session.greeting.report_floor));
            let request =
                session.caller.request(ReportAutoscalingStateRequest { autoscaling_state: Some(state) });
            async move { client(&session).report_autoscaling_state(request).await }
        };
        self.link.call("ReportAutoscalingState", send).await.map(drop)
    }

    /// `None` takes an earlier report back. A failure holds nothing else up, and the next plan tries again.
    async fn report_ceiling(&self, ceiling: Option<&Resources>) {
        let config = &ceiling.map(cluster_config).unwrap_or_default();
        let send = |session: Arc<Session>| async move {
            let mut told = session.cluster_config.lock().await;
            if told.take().as_ref() != Some(config) {
                let request = ReportClusterConfigRequest { cluster_config: Some(config.clone()) };
                client(&session).report_cluster_config(session.caller.request(request)).await?;
            }
            *told = Some(config.clone());
            Ok(tonic::Response::new(()))
        };

        if let Err(error) = self.link.call("ReportClusterConfig", send).await {
            tracing::debug!(%error, "could not tell Ray what the cluster can become");
        }
    }

    fn keep_survey(&self, is_wanted: bool) {
        let mut survey = self.survey.lock();
        *survey = is_wanted.then(|| survey.take().unwrap_or_default());
    }

    fn warn_of_version(&self, version: &str) {
        let warning = greeting::version_warning(version);
        let mut known = self.version_warning.lock();
        if let Some(new) = warning.as_ref().filter(|_| *known != warning) {
            tracing::warn!("{new}");
        }
        *known = warning;
    }

    async fn tell_events(&self, status: &Published) -> Result<(), WorkloadError> {
        if status.events.is_empty() {
            return Ok(());
        }
        let lines = events::lines(&status.events);
        let session = self.link.session().await?;
        if let Some(log) = &session.greeting.log {
            log.append(&lines).await;
        }
        match session.greeting.layout {
            Some(layout) if self.link.config().events_to_drivers => {
                let send = |session: Arc<Session>| {
                    let lines = lines.clone();
                    async move {
                        layout.publish(&session.caller, session.greeting.head_address.clone(), lines).await
                    }
                };
                self.link.call("GcsPublish", send).await.map(drop)
            }
            _ => Ok(()),
        }
    }
}

fn client(session: &Session) -> Autoscaler<Transport> {
    Autoscaler::new(session.caller.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

#[async_trait]
impl Workload for RayWorkload {
    fn capabilities(&self) -> Capabilities {
        Capabilities { undrain: false, rejects_busy_drain: true }
    }

    async fn observe(&self) -> Result<WorkloadState, WorkloadError> {
        let mut state = self.cluster_state().await?;

        let session = self.link.session().await?;
        self.credentials.lock().clone_from(&session.credentials);
        self.warn_of_version(&session.greeting.ray_version);

        let nodes = Arc::make_mut(&mut state.nodes).as_mut_slice();
        self.actors.lock().await.mark(&session.caller, nodes).await;
        if let Some(survey) = self.survey.lock().as_mut() {
            survey.mark(self.link.config(), &session, nodes);
        }

        if let Some(owner) = &self.link.config().owner
            && self.link.config().access.may_write()
        {
            let mut others = self.others.lock().await;
            state.other_autoscaler = others.look(self.link.config(), owner, &session, &state).await;
        }
        let head = state.nodes.iter().find(|node| node.head && node.status.is_up());
        if let Some(head) = head.filter(|head| !head.address.is_empty()) {
            *self.head.lock() = Some(head.address.clone());
            state.head = self.locate_head().await?;
        }
        *self.session.lock() = Some(state.session.clone());
        let former_head = self.former_head.lock().clone();
        if let Some(raylet) = former_head {
            state.former_head = Some(ask_former_head(&raylet).await);
        }
        Ok(state)
    }

    /// Both causes go to the autoscaler's own drain, which lets the work on the node end until the deadline.
    /// Ray's autoscaler ends busy nodes through another method, which kills what runs on them at once.
    async fn drain(&self, node: &NodeId, request: &DrainRequest) -> Result<DrainAnswer, WorkloadError> {
        let message = drain_request(node, request)?;
        if let Some(why) = self.objection(node, request.cause).await? {
            return Ok(DrainAnswer::Rejected(why.to_owned()));
        }

        let send = |session: Arc<Session>| {
            let request = session.caller.request(message.clone());
            async move { client(&session).drain_node(request).await }
        };
        let DrainNodeReply { is_accepted, rejection_reason_message } =
            self.link.call("DrainNode", send).await?;
        Ok(if is_accepted { DrainAnswer::Accepted } else { DrainAnswer::Rejected(rejection_reason_message) })
    }

    /// As Ray's own autoscaler gives it to commands that start workers. Other hosts cannot use an address that means this one.
    fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = self.credentials.lock().0.clone();
        let Some(head) = self.head.lock().clone() else { return variables };
        if let Some((host, port)) = self.link.config().address.rsplit_once(':')
            && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
        {
            variables.insert("RAY_ADDRESS".to_owned(), format!("{head}:{port}"));
        }
        variables.insert("RAY_HEAD_IP".to_owned(), head);
        variables
    }

    fn session(&self) -> Option<String> {
        self.session.lock().clone()
    }

    async fn publish(&self, status: &Published) -> Result<(), WorkloadError> {
        self.former_head.lock().clone_from(&status.former_head);
        self.keep_survey(status.consolidates_tasks);
        if status.generation < self.told.fetch_max(status.generation, Ordering::Relaxed) {
            return Ok(());
        }
        self.report(status).await?;
        self.report_ceiling(status.ceiling.as_ref()).await;
        self.tell_events(status).await
    }

    /// The next autoscaler may have other limits.
    async fn leave(&self) {
        if self.told.load(Ordering::Relaxed) > 0 {
            self.report_ceiling(None).await;
        }
    }

    fn warnings(&self) -> Vec<String> {
        self.version_warning.lock().iter().cloned().collect()
    }
}

fn drain_request(node: &NodeId, request: &DrainRequest) -> Result<DrainNodeRequest, WorkloadError> {
    let unreadable =
        || permanent("ray.node_id", format!("{node} is not the id of a Ray node: it is not hex"));
    let reason = match request.cause {
        DrainCause::Idle { .. } => DrainNodeReason::IdleTermination,
        DrainCause::Preemption | DrainCause::Saving | DrainCause::Renewal { .. } | DrainCause::Reclaimed => {
            DrainNodeReason::Preemption
        }
    };
    Ok(DrainNodeRequest {
        node_id: unhex(node.as_str()).filter(|bytes| !bytes.is_empty()).ok_or_else(unreadable)?,
        reason: reason.into(),
        reason_message: request.message.clone(),
        deadline_timestamp_ms: request
            .deadline
            .map_or(0, |Timestamp(ms)| i64::try_from(ms).unwrap_or(i64::MAX)),
    })
}
