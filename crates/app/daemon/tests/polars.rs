//! Tests the Polars scaling service with a provider that hangs, or that chooses itself which machine to terminate. The
//! daemon, its store and its sockets are real; only the provider is a fake.

use async_trait::async_trait;
use ostler_config::{Configuration, Overrides, load};
use ostler_console::ReadModel;
use ostler_daemon::{
    ClientFactory, Connect, ConnectedWorkload, Connections, DaemonError, Heartbeat, HeldLeases, Options,
    Providers, StatusStore,
};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, LaunchToken, Millis, ProviderId, WorkloadId,
};
use ostler_provider::{Capabilities, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError};
use ostler_store::SqliteStore;
use ostler_testkit::polars::http;
use ostler_testkit::ports::free_address;
use ostler_workload_polars::proto::{self, scaling_service_client::ScalingServiceClient};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::{oneshot, watch};
use tonic::transport::{Channel, Endpoint};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A fake provider that keeps its machines in memory. While `hangs` is set, its calls block. With `chooses`, it
/// declares that it chooses the machines to terminate.
#[derive(Debug)]
struct HangingProvider {
    hangs: watch::Sender<bool>,
    chooses: bool,
    machines: Mutex<BTreeMap<CloudId, CloudInstance>>,
    open_launches: Mutex<Vec<OpenLaunch>>,
}

impl HangingProvider {
    fn new(hangs: bool, chooses: bool) -> Arc<Self> {
        Arc::new(Self {
            hangs: watch::Sender::new(hangs),
            chooses,
            machines: Mutex::default(),
            open_launches: Mutex::default(),
        })
    }

    /// Blocks while the provider hangs. A blocked call fails when the provider recovers, as if it had just timed out.
    async fn wait_while_hanging(&self) -> Result<(), ProviderError> {
        if !*self.hangs.borrow() {
            return Ok(());
        }
        self.hangs.subscribe().wait_for(|hangs| !hangs).await.expect("the sender is ours");
        Err(ProviderError::new(FailureClass::Transient, "OSTLER-P001", "no answer"))
    }

    fn machines(&self) -> std::sync::MutexGuard<'_, BTreeMap<CloudId, CloudInstance>> {
        self.machines.lock().expect("nobody panics")
    }

    /// The names of the workers, which are the ids of their instance records.
    fn names(&self) -> Vec<String> {
        self.machines().values().filter_map(|m| Some(m.launched_for.as_ref()?.0.to_string())).collect()
    }
}

#[async_trait]
impl Provider for HangingProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: self.chooses,
            responds_within: Millis::secs(5),
            appears_within: Millis(0),
            gone_within: Millis(0),
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.wait_while_hanging().await?;
        let open_launches = self.open_launches.lock().expect("nobody panics").clone();
        Ok(Listing {
            instances: self.machines().values().cloned().collect(),
            open_launches,
            ..Listing::default()
        })
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        self.wait_while_hanging().await?;
        let id = CloudId::from(token.as_str());
        let machine = CloudInstance {
            id: id.clone(),
            workload: spec.workload.clone(),
            offering: spec.offering.clone(),
            launched_for: Some((spec.instance.clone(), spec.attempt)),
            kind: spec.kind,
            phase: CloudPhase::Running,
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
            created_at: None,
            address: String::new(),
        };
        self.machines().insert(id.clone(), machine);
        Ok(id)
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.open_launches.lock().expect("nobody panics").retain(|open| open != launch);
        Ok(())
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.wait_while_hanging().await?;
        self.machines().remove(id);
        Ok(())
    }
}

/// Creates the real scaling service, but the test's fake provider.
#[derive(Debug)]
struct TestFactory(ClientFactory, Arc<HangingProvider>);

impl Connect for TestFactory {
    fn provider(
        &self,
        _: &Configuration,
        _: &ProviderId,
        _: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError> {
        Ok(self.1.clone())
    }

    fn workload(&self, config: &Configuration, id: &WorkloadId) -> Result<ConnectedWorkload, DaemonError> {
        self.0.workload(config, id)
    }
}

/// A daemon that runs on threads of its own, as it does in the `ostler` binary.
struct Daemon {
    rest: SocketAddr,
    grpc: SocketAddr,
    status: Arc<OnceLock<Arc<StatusStore>>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Daemon {
    fn start(provider: &Arc<HangingProvider>, dir: &Path) -> Self {
        let (rest, grpc) = (free_address(), free_address());
        let text = format!(
            "
# A request that waited for a call of the provider would never be answered.
deadlines: {{list: 1d, launch: 1d, terminate: 1d}}
workloads:
  analytics:
    kind: polars
    rest: {{listen: '{rest}'}}
    grpc: {{listen: '{grpc}'}}
    # The slower the host, the more launches fail while the provider hangs, and the longer the pool would back off.
    launch_backoff_max: 5s
    pools: {{worker: {{provider: here, max: 1000}}}}
providers: {{here: {{type: process, command: 'true'}}}}
"
        );
        let read = |_: &Path| Err("no files here".to_owned());
        let loaded = load(&text, &dir.join("ostler.yaml"), &|_| None, &read, &Overrides::default());
        let config = loaded.expect("no mistakes").configuration;
        let factory = TestFactory(ClientFactory::default(), provider.clone());
        let (path, rescue) = (dir.join("s.db"), dir.join("rescue"));
        let (stop, stopped) = oneshot::channel::<()>();
        let status = Arc::new(OnceLock::new());
        let shared = status.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
            runtime.expect("a runtime").block_on(async {
                let lease = config.store.lease;
                let mut store = SqliteStore::open(&path, 1000).expect("a store");
                let term = ostler_daemon::acquire_store(&mut store, lease).await.expect("it is ours");
                let connections =
                    Arc::new(Connections::new(Arc::new(factory), config).expect("it can be used"));
                let reloads = tokio::sync::mpsc::channel(1).1; // it does not change
                let (store, claims, heartbeat) =
                    (Box::new(store), HeldLeases::default(), Heartbeat::default());
                let record = None;
                let options = Options {
                    connections,
                    store,
                    term,
                    lease_duration: lease,
                    leases: claims,
                    heartbeat,
                    reloads,
                    record_dir: record,
                    rescue_dir: rescue,
                };
                let shutdown = async { drop(stopped.await) };
                let ready = |status| drop(shared.set(status));
                ostler_daemon::run(options, ready, shutdown).await.expect("it runs to its end");
            });
        });
        Self { rest, grpc, status, stop: Some(stop), thread: Some(thread) }
    }

    async fn rest(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let kind = if body.is_empty() { "" } else { "application/json" };
        let asked = http(self.rest, method, path, kind, body);
        tokio::time::timeout(TIMEOUT, asked).await.expect("an answer in time").expect("an answer")
    }

    async fn client(&self) -> ScalingServiceClient<Channel> {
        let endpoint =
            Endpoint::from_shared(format!("http://{}", self.grpc)).expect("a URI").timeout(TIMEOUT);
        let start = Instant::now();
        loop {
            let listens = tokio::net::TcpStream::connect(self.rest).await.is_ok();
            match endpoint.connect().await {
                Ok(channel) if listens => return ScalingServiceClient::new(channel),
                other => assert!(start.elapsed() < TIMEOUT, "REST: {listens}, gRPC: {other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Reads the desired and the available number of workers over REST, and checks that gRPC responds too.
    async fn read_scale(&self, client: &mut ScalingServiceClient<Channel>) -> (u64, u64) {
        let (status, body) = self.rest("GET", "/scale_config", "").await;
        assert_eq!(status, 200, "{body}");
        let number = |key: &str| {
            let (_, rest) = body.split_once(&format!("\"{key}\":")).expect("it is there");
            rest.split([',', '}']).next().and_then(|text| text.parse::<u64>().ok()).expect("a number")
        };
        let stream = client.scale_config(proto::ScaleConfigRequest {}).await.expect("a stream");
        let first = tokio::time::timeout(TIMEOUT, stream.into_inner().message()).await.expect("at once");
        assert!(first.expect("no error").is_some());
        (number("desired"), number("available"))
    }

    /// Waits until the daemon has made `count` more plans.
    async fn wait_for_plans(&self, count: usize) {
        let newest = || Some(self.status.get()?.status().workloads.pop()?.report?.at);
        for _ in 0..count {
            let (before, start) = (newest(), Instant::now());
            while newest() == before {
                assert!(start.elapsed() < TIMEOUT, "it plans no more");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Waits until the desired and the available number of workers are `wanted`.
    async fn wait_for_scale(&self, client: &mut ScalingServiceClient<Channel>, wanted: (u64, u64)) {
        let start = Instant::now();
        loop {
            let scale = self.read_scale(client).await;
            if scale == wanted {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{scale:?} instead of {wanted:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        drop(self.stop.take());
        let ended = self.thread.take().map(std::thread::JoinHandle::join);
        assert!(std::thread::panicking() || matches!(ended, Some(Ok(()))), "the daemon panicked");
    }
}

fn amount(amount: u32) -> proto::ScaleToRequest {
    proto::ScaleToRequest { amount, ..Default::default() }
}

/// Sends 200 scale requests, and checks that each is accepted and that the new target can be read at once.
/// `make bench-polars` measures the latency.
async fn check_requests_are_accepted(daemon: &Daemon, client: &mut ScalingServiceClient<Channel>) {
    for n in 0..100 {
        let body = format!("{{\"amount\": {}}}", 4 + n % 5);
        assert_eq!(daemon.rest("POST", "/scale_to", &body).await, (204, String::new()));
        client.scale_to(amount(9 + n % 7)).await.expect("accepted");
        assert_eq!(daemon.read_scale(client).await.0, u64::from(9 + n % 7), "the newest target at once");
    }
}

#[tokio::test]
async fn a_provider_that_hangs_delays_no_answer() {
    let dir = tempfile::tempdir().expect("a directory");
    // The provider hangs from the start, so it has never been listed.
    let provider = HangingProvider::new(true, false);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    assert_eq!(daemon.read_scale(&mut client).await, (0, 0));
    check_requests_are_accepted(&daemon, &mut client).await;
    client.scale_to(amount(3)).await.expect("accepted");
    provider.hangs.send_replace(false);
    daemon.wait_for_scale(&mut client, (3, 3)).await;
    // The provider hangs while workers exist, so launches and terminations get no response.
    provider.hangs.send_replace(true);
    client.scale_to(amount(1)).await.expect("accepted");
    check_requests_are_accepted(&daemon, &mut client).await;
    // Ostler restarts while the provider hangs, and restores the target and the workers from its store.
    client.scale_to(amount(5)).await.expect("accepted");
    drop(daemon);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    assert_eq!(daemon.read_scale(&mut client).await.0, 5);
    check_requests_are_accepted(&daemon, &mut client).await;
    client.scale_to(amount(2)).await.expect("accepted");
    provider.hangs.send_replace(false);
    // A request for fewer workers counts for 15 s. If the recovery takes longer, the scheduler asks again.
    if tokio::time::timeout(Duration::from_secs(15), daemon.wait_for_scale(&mut client, (2, 2)))
        .await
        .is_err()
    {
        client.scale_to(amount(2)).await.expect("accepted");
        daemon.wait_for_scale(&mut client, (2, 2)).await;
    }
    // A worker stops counting as soon as its termination is planned, so wait for the provider to catch up.
    let start = Instant::now();
    while provider.names().len() != 2 {
        assert!(start.elapsed() < TIMEOUT, "{:?}", provider.names());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn workers_to_keep_is_refused_if_the_provider_chooses_which_machine_to_terminate() {
    let dir = tempfile::tempdir().expect("a directory");
    let provider = HangingProvider::new(false, true);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    client.scale_to(amount(3)).await.expect("accepted");
    daemon.wait_for_scale(&mut client, (3, 3)).await;
    let names = provider.names();
    let keep = format!("{{\"amount\": 1, \"workers_to_keep\": [\"{}\"]}}", names[0]);
    for _ in 0..3 {
        let (status, problem) = daemon.rest("POST", "/scale_to", &keep).await;
        assert_eq!(status, 409, "{problem}");
        for word in ["\"code\":\"OSTLER-L025\"", "\"status\":409", "worker", "nothing has changed"] {
            assert!(problem.contains(word), "no {word}: {problem}");
        }
        let values = vec![names[0].clone()];
        let workers_to_keep = Some(proto::scale_to_request::ValueList { values });
        let request = proto::ScaleToRequest { amount: 1, workers_to_keep, workers_to_delete: None };
        let status = client.scale_to(request).await.expect_err("refused");
        assert_eq!(status.code(), tonic::Code::FailedPrecondition, "{status}");
    }
    // Wait for three plans: the first may have begun before the requests, and the third sees the second's effects.
    daemon.wait_for_plans(3).await;
    assert_eq!(daemon.read_scale(&mut client).await, (3, 3));
    assert_eq!(provider.names(), names);
    // A scale-up may name workers to keep, and a scale-down is accepted if it names none.
    let more = keep.replace("\"amount\": 1", "\"amount\": 4");
    assert_eq!(daemon.rest("POST", "/scale_to", &more).await.0, 204);
    daemon.wait_for_scale(&mut client, (4, 4)).await;
    assert_eq!(daemon.rest("POST", "/scale_to", "{\"amount\": 1}").await.0, 204);
    daemon.wait_for_scale(&mut client, (1, 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_cancels_the_open_launches_of_its_workloads() {
    let text = "
workloads: {ours: {kind: polars, rest: {listen: '127.0.0.1:0'}, pools: {worker: {provider: here, max: 1}}}}
providers: {here: {type: process, command: 'true'}}
";
    let read = |_: &Path| Err("no files here".to_owned());
    let loaded = load(text, Path::new("/x/ostler.yaml"), &|_| None, &read, &Overrides::default());
    let open = |workload: &str| OpenLaunch {
        workload: workload.into(),
        offering: "worker".into(),
        token: "i.1".into(),
    };
    let provider = HangingProvider::new(false, false);
    provider.open_launches.lock().expect("nobody panics").extend([open("ours"), open("theirs")]);

    let factory = Arc::new(TestFactory(ClientFactory::default(), provider));
    let connections = Connections::new(factory, loaded.expect("no mistakes").configuration).expect("usable");
    let listed = async || connections.list_all().await.expect("a listing")["here"].open_launches.clone();
    assert_eq!(listed().await, [open("ours"), open("theirs")]);

    connections.cancel_open_launches().await.expect("they are cancelled");
    assert_eq!(listed().await, [open("theirs")]);
}
