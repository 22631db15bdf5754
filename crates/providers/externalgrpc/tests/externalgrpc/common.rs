//! Shared test helpers, which connect a provider to a mock server and a state file.

use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, CloudPhase, FailureClass, LaunchToken, NodeKind};
use ostler_provider::{LaunchSpec, Listing, Provider, ProviderError, ServedPool};
use ostler_provider_externalgrpc::mock::{MockGroup, MockServer};
use ostler_provider_externalgrpc::{Config, ExternalGrpcProvider, Timing};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What is waited for comes within this time even on a loaded machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

#[derive(Debug)]
pub(crate) struct Place {
    _dir: tempfile::TempDir,
    pub(crate) config: Config,
    pub(crate) cloud: MockServer,
}

impl Place {
    /// A cloud with one group, `g`, of pool `p`.
    pub(crate) async fn new(fleet: MockGroup) -> Self {
        let cloud = MockServer::start([
            ("g", fleet),
            ("theirs", MockGroup::default().with_machines(&["cloud:///theirs/m-1"])),
        ])
        .await;
        let dir = tempfile::tempdir().expect("a temporary directory");
        let config = config(&cloud.address(), &dir);
        Self { _dir: dir, config, cloud }
    }

    pub(crate) async fn open(&self) -> ExternalGrpcProvider {
        serving(ExternalGrpcProvider::open(self.config.clone()).await.expect("the ledger is free and good"))
    }

    pub(crate) fn target(&self) -> i32 {
        self.cloud.with_state(|world| world.groups["g"].target)
    }

    /// Machines of the group whose end nobody asked for.
    pub(crate) fn alive(&self) -> Vec<String> {
        self.cloud.with_state(|world| world.groups["g"].alive().map(|machine| machine.id.clone()).collect())
    }

    /// The launches that wait for a machine, according to the ledger.
    pub(crate) fn waiting(&self) -> usize {
        let stored = std::fs::read(&self.config.state_file).expect("a ledger");
        let state: serde_json::Value = serde_json::from_slice(&stored).expect("JSON");
        state["groups"]["g"]["ledger"]["waiting"].as_array().map_or(0, Vec::len)
    }

    pub(crate) fn fleet(&self, change: impl FnOnce(&mut MockGroup)) {
        self.cloud.with_state(|world| change(world.groups.get_mut("g").expect("it is there")));
    }

    pub(crate) fn changes(&self) -> Vec<String> {
        self.cloud.with_state(|world| world.changes.clone())
    }

    pub(crate) fn count(&self, call: &str) -> u32 {
        self.cloud.with_state(|world| world.count(call))
    }
}

/// The pool of group `g`.
pub(crate) fn pool() -> ServedPool {
    ServedPool { workload: "w".into(), offering: "p".into(), template: serde_json::json!({"group": "g"}) }
}

/// Told of its one pool.
pub(crate) fn serving(provider: ExternalGrpcProvider) -> ExternalGrpcProvider {
    provider.configure(&[pool()]).expect("a good pool");
    provider
}

pub(crate) fn config(address: &str, dir: &tempfile::TempDir) -> Config {
    let settings = provider_for_test(format!("{{type: externalgrpc, address: '{address}', timeout: 2s}}"));
    let state_file = dir.path().join("state/ledger.json");
    let mut config =
        Config::new(settings, state_file, Access::ReadWrite).expect("there are no files to read");
    config.timing = Timing {
        poll: ms(20),
        operation_timeout: ms(8_000),
        settle: ms(400),
        increase_within: ms(500),
        ..Timing::default()
    };
    config
}

pub(crate) fn spec(instance: &str) -> LaunchSpec {
    LaunchSpec {
        workload: "w".into(),
        offering: "p".into(),
        instance: instance.into(),
        attempt: 1,
        kind: NodeKind::Worker,
        instance_type: "small".into(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: BTreeMap::from([("team".into(), "blue".into())]),
        template: serde_json::json!({"group": "g"}),
        environment: BTreeMap::from([("JOIN_SECRET".into(), "a-secret".into())]),
    }
}

pub(crate) async fn try_launch(
    provider: &ExternalGrpcProvider,
    instance: &str,
    attempt: u32,
) -> Result<CloudId, ProviderError> {
    let spec = LaunchSpec { attempt, ..spec(instance) };
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}

/// As callers do it: what is transient is repeated.
pub(crate) async fn launch(provider: &ExternalGrpcProvider, instance: &str) -> CloudId {
    let until = Instant::now() + PATIENCE;
    loop {
        match try_launch(provider, instance, 1).await {
            Err(error) if error.class == FailureClass::Transient && Instant::now() < until => {}
            answer => return answer.expect("a good launch"),
        }
    }
}

/// Several launches at once.
pub(crate) async fn launch_all(provider: &ExternalGrpcProvider, instances: &[&str]) -> Vec<CloudId> {
    let mut tasks = tokio::task::JoinSet::new();
    for instance in instances {
        let (provider, instance) = (provider.clone(), (*instance).to_owned());
        tasks.spawn(async move { launch(&provider, &instance).await });
    }
    tasks.join_all().await
}

/// A busy host may miss the short deadlines of these tests, and is then asked again.
pub(crate) async fn listing(provider: &ExternalGrpcProvider) -> Listing {
    let until = Instant::now() + PATIENCE;
    loop {
        match provider.list().await {
            Err(error) if error.message.contains("no answer within") && Instant::now() < until => {}
            answer => return answer.expect("a listing"),
        }
    }
}

/// Each listed machine: its id, for whom, how far.
pub(crate) async fn listed(provider: &ExternalGrpcProvider) -> Vec<(String, Option<String>, CloudPhase)> {
    let listing = listing(provider).await;
    assert_eq!(listing.skipped, [""; 0]);
    let one = |m: ostler_model::CloudInstance| {
        (m.id.to_string(), m.launched_for.map(|(instance, _)| instance.to_string()), m.phase)
    };
    listing.instances.into_iter().map(one).collect()
}

pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !holds().await {
        assert!(Instant::now() < until, "{what}: not within {PATIENCE:?}");
        tokio::time::sleep(ms(10)).await;
    }
}
