//! The scaling service of a Polars cluster on a provider that hangs, or that chooses itself which machine ends: the
//! real daemon with its real store and sockets. Only the provider is made for the test.

use async_trait::async_trait;
use ostler_config::{Configuration, Overrides, load};
use ostler_console::ReadModel;
use ostler_daemon::{
    Claims, Connect, Connected, Connections, DaemonError, Heartbeat, Options, Providers, RealOutside,
    StatusStore,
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

const PATIENCE: Duration = Duration::from_secs(30);

/// Machines in memory. While it hangs no call of it is ever answered.
#[derive(Debug)]
struct Scripted {
    hangs: watch::Sender<bool>,
    chooses: bool,
    machines: Mutex<BTreeMap<CloudId, CloudInstance>>,
    open_launches: Mutex<Vec<OpenLaunch>>,
}

impl Scripted {
    fn new(hangs: bool, chooses: bool) -> Arc<Self> {
        Arc::new(Self {
            hangs: watch::Sender::new(hangs),
            chooses,
            machines: Mutex::default(),
            open_launches: Mutex::default(),
        })
    }

    /// A call that is caught fails once the provider has recovered, as if its deadline had come just then.
    async fn answers(&self) -> Result<(), ProviderError> {
        if !*self.hangs.borrow() {
            return Ok(());
        }
        self.hangs.subscribe().wait_for(|hangs| !hangs).await.expect("the sender is ours");
        Err(ProviderError::new(FailureClass::Transient, "OSTLER-P001", "no answer"))
    }

    fn machines(&self) -> std::sync::MutexGuard<'_, BTreeMap<CloudId, CloudInstance>> {
        self.machines.lock().expect("nobody panics")
    }

    /// Names of the workers.
    fn names(&self) -> Vec<String> {
        self.machines().values().filter_map(|m| Some(m.launched_for.as_ref()?.0.to_string())).collect()
    }
}

#[async_trait]
impl Provider for Scripted {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            joins_by_itself: true,
            chooses_victims: self.chooses,
            answers_within: Millis::secs(5),
            appears_within: Millis(0),
            gone_within: Millis(0),
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        self.answers().await?;
        let open_launches = self.open_launches.lock().expect("nobody panics").clone();
        Ok(Listing {
            instances: self.machines().values().cloned().collect(),
            open_launches,
            ..Listing::default()
        })
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        self.answers().await?;
        let id = CloudId::from(token.as_str());
        let machine = CloudInstance {
            id: id.clone(),
            workload: spec.workload.clone(),
            pool: spec.pool.clone(),
            launched_for: Some((spec.instance.clone(), spec.attempt)),
            kind: spec.kind,
            phase: CloudPhase::Running,
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            cannot_end: None,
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
        self.answers().await?;
        self.machines().remove(id);
        Ok(())
    }
}

/// The real service, and the provider of the test.
#[derive(Debug)]
struct Outside(RealOutside, Arc<Scripted>);

impl Connect for Outside {
    fn provider(
        &self,
        _: &Configuration,
        _: &ProviderId,
        _: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError> {
        Ok(self.1.clone())
    }

    fn workload(&self, config: &Configuration, id: &WorkloadId) -> Result<Connected, DaemonError> {
        self.0.workload(config, id)
    }
}

/// A daemon on threads of its own, as the binary runs it.
struct Daemon {
    rest: SocketAddr,
    grpc: SocketAddr,
    status: Arc<OnceLock<Arc<StatusStore>>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Daemon {
    fn start(provider: &Arc<Scripted>, dir: &Path) -> Self {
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
        let outside = Outside(RealOutside::default(), provider.clone());
        let (path, rescue) = (dir.join("s.db"), dir.join("rescue"));
        let (stop, stopped) = oneshot::channel::<()>();
        let status = Arc::new(OnceLock::new());
        let shared = status.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
            runtime.expect("a runtime").block_on(async {
                let lease = config.store.lease;
                let mut store = SqliteStore::open(&path, 1000).expect("a store");
                let term = ostler_daemon::acquire(&mut store, lease).await.expect("it is ours");
                let connections =
                    Arc::new(Connections::new(Arc::new(outside), config).expect("it can be used"));
                let reloads = tokio::sync::mpsc::channel(1).1; // it does not change
                let (store, claims, heartbeat) = (Box::new(store), Claims::default(), Heartbeat::default());
                let record = None;
                let options =
                    Options { connections, store, term, lease, claims, heartbeat, reloads, record, rescue };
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
        tokio::time::timeout(PATIENCE, asked).await.expect("an answer in time").expect("an answer")
    }

    async fn client(&self) -> ScalingServiceClient<Channel> {
        let endpoint =
            Endpoint::from_shared(format!("http://{}", self.grpc)).expect("a URI").timeout(PATIENCE);
        let begun = Instant::now();
        loop {
            let listens = tokio::net::TcpStream::connect(self.rest).await.is_ok();
            match endpoint.connect().await {
                Ok(channel) if listens => return ScalingServiceClient::new(channel),
                other => assert!(begun.elapsed() < PATIENCE, "REST: {listens}, gRPC: {other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Desired and available, over REST and over gRPC alike.
    async fn shown(&self, client: &mut ScalingServiceClient<Channel>) -> (u64, u64) {
        let (status, body) = self.rest("GET", "/scale_config", "").await;
        assert_eq!(status, 200, "{body}");
        let number = |key: &str| {
            let (_, rest) = body.split_once(&format!("\"{key}\":")).expect("it is there");
            rest.split([',', '}']).next().and_then(|text| text.parse::<u64>().ok()).expect("a number")
        };
        let stream = client.scale_config(proto::ScaleConfigRequest {}).await.expect("a stream");
        let first = tokio::time::timeout(PATIENCE, stream.into_inner().message()).await.expect("at once");
        assert!(first.expect("no error").is_some());
        (number("desired"), number("available"))
    }

    /// Waits until it has made so many further plans.
    async fn plans(&self, count: usize) {
        let newest = || Some(self.status.get()?.status().workloads.pop()?.report?.at);
        for _ in 0..count {
            let (before, begun) = (newest(), Instant::now());
            while newest() == before {
                assert!(begun.elapsed() < PATIENCE, "it plans no more");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    async fn until_shown(&self, client: &mut ScalingServiceClient<Channel>, wanted: (u64, u64)) {
        let begun = Instant::now();
        loop {
            let shown = self.shown(client).await;
            if shown == wanted {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "{shown:?} instead of {wanted:?}");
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

/// `make bench-polars` measures how long the answers take.
async fn answers_at_once(daemon: &Daemon, client: &mut ScalingServiceClient<Channel>) {
    for n in 0..100 {
        let body = format!("{{\"amount\": {}}}", 4 + n % 5);
        assert_eq!(daemon.rest("POST", "/scale_to", &body).await, (204, String::new()));
        client.scale_to(amount(9 + n % 7)).await.expect("accepted");
        assert_eq!(daemon.shown(client).await.0, u64::from(9 + n % 7), "the newest target at once");
    }
}

#[tokio::test]
async fn a_provider_that_hangs_delays_no_answer() {
    let dir = tempfile::tempdir().expect("a directory");
    // From the first moment: nothing has ever been listed.
    let provider = Scripted::new(true, false);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    assert_eq!(daemon.shown(&mut client).await, (0, 0));
    answers_at_once(&daemon, &mut client).await;
    client.scale_to(amount(3)).await.expect("accepted");
    provider.hangs.send_replace(false);
    daemon.until_shown(&mut client, (3, 3)).await;
    // With workers, and with launches and ends that are never answered.
    provider.hangs.send_replace(true);
    client.scale_to(amount(1)).await.expect("accepted");
    answers_at_once(&daemon, &mut client).await;
    // Another life of Ostler meanwhile: target and workers are there from the records.
    client.scale_to(amount(5)).await.expect("accepted");
    drop(daemon);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    assert_eq!(daemon.shown(&mut client).await.0, 5);
    answers_at_once(&daemon, &mut client).await;
    client.scale_to(amount(2)).await.expect("accepted");
    provider.hangs.send_replace(false);
    // A request for fewer workers counts for 15 s. If the recovery takes longer, the scheduler asks again.
    if tokio::time::timeout(Duration::from_secs(15), daemon.until_shown(&mut client, (2, 2))).await.is_err() {
        client.scale_to(amount(2)).await.expect("accepted");
        daemon.until_shown(&mut client, (2, 2)).await;
    }
    // A worker no longer counts once its end is decided, which is before the provider hears of it.
    let begun = Instant::now();
    while provider.names().len() != 2 {
        assert!(begun.elapsed() < PATIENCE, "{:?}", provider.names());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_provider_that_chooses_itself_is_not_asked_to_spare_anybody() {
    let dir = tempfile::tempdir().expect("a directory");
    let provider = Scripted::new(false, true);
    let daemon = Daemon::start(&provider, dir.path());
    let mut client = daemon.client().await;
    client.scale_to(amount(3)).await.expect("accepted");
    daemon.until_shown(&mut client, (3, 3)).await;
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
    // The first may have begun before the requests, and the third sees what the second has done.
    daemon.plans(3).await;
    assert_eq!(daemon.shown(&mut client).await, (3, 3));
    assert_eq!(provider.names(), names);
    // More may be asked for with somebody kept, and less with nobody.
    let more = keep.replace("\"amount\": 1", "\"amount\": 4");
    assert_eq!(daemon.rest("POST", "/scale_to", &more).await.0, 204);
    daemon.until_shown(&mut client, (4, 4)).await;
    assert_eq!(daemon.rest("POST", "/scale_to", "{\"amount\": 1}").await.0, 204);
    daemon.until_shown(&mut client, (1, 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_cancels_the_open_launches_of_its_workloads() {
    let text = "
workloads: {ours: {kind: polars, rest: {listen: '127.0.0.1:0'}, pools: {worker: {provider: here, max: 1}}}}
providers: {here: {type: process, command: 'true'}}
";
    let read = |_: &Path| Err("no files here".to_owned());
    let loaded = load(text, Path::new("/x/ostler.yaml"), &|_| None, &read, &Overrides::default());
    let open =
        |workload: &str| OpenLaunch { workload: workload.into(), pool: "worker".into(), token: "i.1".into() };
    let provider = Scripted::new(false, false);
    provider.open_launches.lock().expect("nobody panics").extend([open("ours"), open("theirs")]);

    let outside = Arc::new(Outside(RealOutside::default(), provider));
    let connections = Connections::new(outside, loaded.expect("no mistakes").configuration).expect("usable");
    let listed = async || connections.list_all().await.expect("a listing")["here"].open_launches.clone();
    assert_eq!(listed().await, [open("ours"), open("theirs")]);

    connections.cancel_open_launches().await.expect("they are cancelled");
    assert_eq!(listed().await, [open("theirs")]);
}
