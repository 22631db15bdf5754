//! An in-memory mock server for Cluster Autoscaler's external gRPC protocol, for tests.
//!
//! The mock simulates slow and failing machines, injects faults into calls, and counts calls. Like real servers, it is
//! not idempotent: deleting a machine twice lowers the group's size twice.

use crate::proto as p;
use crate::proto::cloud_provider_server::{CloudProvider, CloudProviderServer};
use crate::proto::instance_status::InstanceState;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status};

/// A running mock server on a free loopback port. Dropping it stops the server.
#[derive(Debug)]
pub struct MockServer {
    address: SocketAddr,
    service: MockService,
    serving: JoinHandle<()>,
}

/// The state of the mock server, which tests can inspect and change.
#[derive(Debug, Default)]
pub struct MockState {
    /// The node groups, by id.
    pub groups: BTreeMap<String, MockGroup>,
    /// A log of the successful mutating calls, such as `increase g +1`, `delete g id` or `decrease g -1`.
    pub changes: Vec<String>,
    /// The nodes of all successful deletions, as the client sent them.
    pub deleted: Vec<p::ExternalGrpcNode>,
    /// The number of calls, by RPC name.
    pub calls: BTreeMap<&'static str, u32>,
    /// The faults for the next calls, by RPC name. Each call uses one.
    pub faults: BTreeMap<&'static str, VecDeque<Fault>>,
}

/// How one call of the mock server misbehaves.
#[derive(Debug, Clone, Copy)]
pub enum Fault {
    /// The call works normally.
    Nothing,
    /// The call has no effect, and fails with this status.
    Status(Code),
    /// The call has no effect, and never responds.
    Hang,
    /// The call takes effect, but never responds.
    LostResponse,
    /// The call takes effect after this delay, and never responds.
    Late(Duration),
}

/// A simulated node group.
#[derive(Debug, Clone)]
pub struct MockGroup {
    /// The minimum size.
    pub min: i32,
    /// The maximum size.
    pub max: i32,
    /// The target size.
    pub target: i32,
    pub machines: Vec<Machine>,
    /// The time from a size increase until the new machine is listed.
    pub listing_delay: Duration,
    /// The time from when a machine is first listed until it is running.
    pub boot_time: Duration,
    /// The time from an accepted deletion until the machine is listed as being deleted.
    pub deletion_delay: Duration,
    /// How long a machine is listed as being deleted before it is gone.
    pub shutdown_time: Duration,
    /// The delay until `NodeGroupTargetSize` reports a size change.
    pub lag: Duration,
    /// If set, the group creates no machines.
    pub is_out_of_capacity: bool,
    /// If set, new machines fail with this error code, message and error class.
    pub failing: Option<(&'static str, &'static str, i32)>,
    /// If set, listings omit the group's machines, as if the server's cache were still empty.
    pub hidden: bool,
    /// The simulation's internal state. It is public only so that tests can use struct update syntax.
    pub progress: Progress,
}

/// The changes that are in progress in a simulated node group.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    /// When each requested machine will be listed.
    appear_times: Vec<Instant>,
    /// The target sizes so far, each with the time when it was set.
    sizes: Vec<(Instant, i32)>,
    /// The number of machines created so far, which numbers their ids.
    created_count: u32,
}

/// A simulated machine.
#[derive(Debug, Clone)]
pub struct Machine {
    pub id: String,
    /// When the machine starts to run.
    pub ready_at: Instant,
    /// When the machine's deletion began, if it has.
    pub deleted_at: Option<Instant>,
    /// The error code, message and error class, if the machine could not be created.
    pub failed: Option<(&'static str, &'static str, i32)>,
}

impl Default for MockGroup {
    fn default() -> Self {
        let short_delay = Duration::from_millis(20);
        Self {
            min: 0,
            max: 100,
            target: 0,
            machines: Vec::new(),
            listing_delay: short_delay,
            boot_time: short_delay,
            deletion_delay: Duration::ZERO,
            shutdown_time: short_delay,
            lag: Duration::ZERO,
            is_out_of_capacity: false,
            hidden: false,
            failing: None,
            progress: Progress::default(),
        }
    }
}

impl MockGroup {
    /// Adds running machines with these ids, and raises the target size to match.
    pub fn with_machines(mut self, ids: &[&str]) -> Self {
        let machine = |id: &&str| Machine {
            id: (*id).to_owned(),
            ready_at: Instant::now(),
            deleted_at: None,
            failed: None,
        };
        self.machines.extend(ids.iter().map(machine));
        self.target += ids.len() as i32;
        self
    }

    /// The machines that are not being deleted.
    pub fn alive(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.deleted_at.is_none())
    }

    /// Changes the target size, and records the change for [`Self::shown_target`].
    fn resize(&mut self, by: i32, now: Instant) {
        if self.progress.sizes.is_empty() {
            self.progress.sizes.push((now - self.lag, self.target));
        }
        self.target += by;
        self.progress.sizes.push((now, self.target));
    }

    /// The target size that the server reports, which lags behind the real one by `lag`.
    fn shown_target(&self, now: Instant) -> i32 {
        let old = self.progress.sizes.iter().rev().find(|(at, _)| *at + self.lag <= now);
        if self.lag.is_zero() { self.target } else { old.map_or(self.target, |(_, size)| *size) }
    }

    /// Advances the simulation to `now`: creates and deletes machines to approach the target size.
    fn tick(&mut self, group: &str, now: Instant) {
        let deletion_time = self.deletion_delay + self.shutdown_time;
        self.machines.retain(|machine| machine.deleted_at.is_none_or(|at| at + deletion_time > now));

        let alive = self.alive().count();
        let target = self.target.max(0) as usize;
        let missing = target.saturating_sub(alive);
        self.progress.appear_times.truncate(missing);
        self.progress.appear_times.resize(missing, now + self.listing_delay);
        if alive > target {
            // Like a real group, choose the machines to delete when the target size is too low.
            let victims = self.machines.iter_mut().filter(|machine| machine.deleted_at.is_none());
            for machine in victims.take(alive - target) {
                machine.deleted_at = Some(now);
            }
        }

        while !self.is_out_of_capacity && self.progress.appear_times.first().is_some_and(|at| *at <= now) {
            self.progress.appear_times.remove(0);
            self.progress.created_count += 1;
            let id = format!("cloud:///{group}/m-{}", self.progress.created_count);
            let machine =
                Machine { id, ready_at: now + self.boot_time, deleted_at: None, failed: self.failing };
            self.machines.push(machine);
        }
    }

    fn list(&self, now: Instant) -> Vec<p::Instance> {
        if self.hidden {
            return Vec::new();
        }
        let to_instance = |machine: &Machine| {
            let deleting = machine.deleted_at.is_some_and(|at| at + self.deletion_delay <= now);
            let state = if deleting {
                InstanceState::InstanceDeleting
            } else if machine.failed.is_some() || machine.ready_at > now {
                InstanceState::InstanceCreating
            } else {
                InstanceState::InstanceRunning
            };
            let error_info = machine.failed.map(|(code, message, class)| p::InstanceErrorInfo {
                error_code: code.into(),
                error_message: message.into(),
                instance_error_class: class,
            });
            let status = p::InstanceStatus { instance_state: state.into(), error_info };
            p::Instance { id: machine.id.clone(), status: Some(status) }
        };
        self.machines.iter().map(to_instance).collect()
    }
}

impl MockState {
    /// Queues `faults` for the next calls of the RPC named `call`.
    pub fn inject_faults(&mut self, call: &'static str, faults: &[Fault]) {
        self.faults.entry(call).or_default().extend(faults);
    }

    /// How often the RPC named `call` was called.
    pub fn count(&self, call: &str) -> u32 {
        self.calls.get(call).copied().unwrap_or_default()
    }

    fn group_mut(&mut self, id: &str) -> Result<&mut MockGroup, Status> {
        self.groups.get_mut(id).ok_or_else(|| Status::not_found(format!("no group {id:?}")))
    }
}

impl MockServer {
    /// Starts a server with these groups.
    pub async fn start(groups: impl IntoIterator<Item = (&'static str, MockGroup)>) -> Self {
        Self::serve(groups, None).await
    }

    /// Starts a server with these groups that requires TLS.
    pub async fn start_tls(
        groups: impl IntoIterator<Item = (&'static str, MockGroup)>,
        tls: ServerTlsConfig,
    ) -> Self {
        Self::serve(groups, Some(tls)).await
    }

    async fn serve(
        groups: impl IntoIterator<Item = (&'static str, MockGroup)>,
        tls: Option<ServerTlsConfig>,
    ) -> Self {
        let groups = groups.into_iter().map(|(id, group)| (id.to_owned(), group)).collect();
        let service = MockService(Arc::new(Mutex::new(MockState { groups, ..MockState::default() })));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let mut server = Server::builder();
        if let Some(tls) = tls {
            server = server.tls_config(tls).expect("certificates of the test are good");
        }
        let router = server.add_service(CloudProviderServer::new(service.clone()));
        let serving = tokio::spawn(async move {
            let served = router.serve_with_incoming(TcpIncoming::from(listener)).await;
            served.expect("the server serves");
        });
        Self { address, service, serving }
    }

    /// The server's address as `HOST:PORT`.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Runs `action` on the server's current state.
    pub fn with_state<T>(&self, action: impl FnOnce(&mut MockState) -> T) -> T {
        action(&mut self.service.lock_current())
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// The gRPC service, which shares the server's state with the test.
#[derive(Debug, Clone)]
struct MockService(Arc<Mutex<MockState>>);

impl MockService {
    /// Locks the state, and advances all groups to the current time.
    fn lock_current(&self) -> MutexGuard<'_, MockState> {
        let mut state = self.0.lock();
        let now = Instant::now();
        for (id, group) in &mut state.groups {
            group.tick(id, now);
        }
        state
    }

    /// Counts a call of the RPC `name`, and runs `action` under the next queued fault, if any.
    async fn call<T>(
        &self,
        name: &'static str,
        action: impl FnOnce(&mut MockState) -> Result<T, Status> + Send + 'static,
    ) -> Result<Response<T>, Status> {
        let fault = {
            let mut state = self.lock_current();
            *state.calls.entry(name).or_default() += 1;
            state.faults.get_mut(name).and_then(VecDeque::pop_front)
        };
        match fault {
            Some(Fault::Status(code)) => return Err(Status::new(code, "as it was told to")),
            Some(Fault::Hang) => std::future::pending().await,
            Some(Fault::Late(after)) => {
                let service = self.clone();
                // A separate task lets the call take effect even if the client disconnects.
                drop(tokio::spawn(async move {
                    tokio::time::sleep(after).await;
                    drop(action(&mut service.lock_current()));
                }));
                return std::future::pending().await;
            }
            Some(Fault::LostResponse | Fault::Nothing) | None => {}
        }
        let result = action(&mut self.lock_current());
        // Let the groups react to the change at once.
        drop(self.lock_current());
        if matches!(fault, Some(Fault::LostResponse)) {
            std::future::pending::<()>().await;
        }
        result.map(Response::new)
    }
}

#[tonic::async_trait]
impl CloudProvider for MockService {
    async fn node_groups(
        &self,
        _: Request<p::NodeGroupsRequest>,
    ) -> Result<Response<p::NodeGroupsResponse>, Status> {
        let to_node_group = |(id, group): (&String, &MockGroup)| p::NodeGroup {
            id: id.clone(),
            min_size: group.min,
            max_size: group.max,
            debug: String::new(),
        };
        self.call("NodeGroups", move |state| {
            Ok(p::NodeGroupsResponse { node_groups: state.groups.iter().map(to_node_group).collect() })
        })
        .await
    }

    async fn refresh(&self, _: Request<p::RefreshRequest>) -> Result<Response<p::RefreshResponse>, Status> {
        self.call("Refresh", move |_| Ok(p::RefreshResponse {})).await
    }

    async fn node_group_target_size(
        &self,
        request: Request<p::NodeGroupTargetSizeRequest>,
    ) -> Result<Response<p::NodeGroupTargetSizeResponse>, Status> {
        let id = request.into_inner().id;
        self.call("NodeGroupTargetSize", move |state| {
            let target_size = state.group_mut(&id)?.shown_target(Instant::now());
            Ok(p::NodeGroupTargetSizeResponse { target_size })
        })
        .await
    }

    async fn node_group_increase_size(
        &self,
        request: Request<p::NodeGroupIncreaseSizeRequest>,
    ) -> Result<Response<p::NodeGroupIncreaseSizeResponse>, Status> {
        let p::NodeGroupIncreaseSizeRequest { id, delta } = request.into_inner();
        self.call("NodeGroupIncreaseSize", move |state| {
            let group = state.group_mut(&id)?;
            if delta <= 0 {
                return Err(Status::invalid_argument("the delta must be positive"));
            }
            if group.target + delta > group.max {
                return Err(Status::out_of_range("beyond the group's maximum"));
            }
            group.resize(delta, Instant::now());
            state.changes.push(format!("increase {id} +{delta}"));
            Ok(p::NodeGroupIncreaseSizeResponse {})
        })
        .await
    }

    async fn node_group_delete_nodes(
        &self,
        request: Request<p::NodeGroupDeleteNodesRequest>,
    ) -> Result<Response<p::NodeGroupDeleteNodesResponse>, Status> {
        let p::NodeGroupDeleteNodesRequest { id, nodes } = request.into_inner();
        self.call("NodeGroupDeleteNodes", move |state| {
            let group = state.group_mut(&id)?;
            let now = Instant::now();
            for node in &nodes {
                let known = group.machines.iter_mut().find(|machine| machine.id == node.provider_id);
                let machine = known.ok_or_else(|| Status::invalid_argument("a node of another group"))?;
                if group.target <= group.min {
                    return Err(Status::failed_precondition("the group's minimum is reached"));
                }
                machine.deleted_at.get_or_insert(now);
                group.resize(-1, now);
            }
            state.changes.extend(nodes.iter().map(|node| format!("delete {id} {}", node.name)));
            state.deleted.extend(nodes);
            Ok(p::NodeGroupDeleteNodesResponse {})
        })
        .await
    }

    async fn node_group_decrease_target_size(
        &self,
        request: Request<p::NodeGroupDecreaseTargetSizeRequest>,
    ) -> Result<Response<p::NodeGroupDecreaseTargetSizeResponse>, Status> {
        let p::NodeGroupDecreaseTargetSizeRequest { id, delta } = request.into_inner();
        self.call("NodeGroupDecreaseTargetSize", move |state| {
            let group = state.group_mut(&id)?;
            if delta >= 0 {
                return Err(Status::invalid_argument("the delta must be negative"));
            }
            if group.target + delta < group.alive().count() as i32 {
                return Err(Status::failed_precondition("that would end machines"));
            }
            group.resize(delta, Instant::now());
            state.changes.push(format!("decrease {id} {delta}"));
            Ok(p::NodeGroupDecreaseTargetSizeResponse {})
        })
        .await
    }

    async fn node_group_nodes(
        &self,
        request: Request<p::NodeGroupNodesRequest>,
    ) -> Result<Response<p::NodeGroupNodesResponse>, Status> {
        let id = request.into_inner().id;
        self.call("NodeGroupNodes", move |state| {
            let instances = state.group_mut(&id)?.list(Instant::now());
            Ok(p::NodeGroupNodesResponse { instances })
        })
        .await
    }
}
