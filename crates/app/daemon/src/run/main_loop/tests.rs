//! Tests that the real main loop reports a planner that hangs or panics, and fails the liveness probe. The tests move
//! the watchdog's clock forward instead of waiting.

use super::*;
use crate::clients::connect::ClientFactory;
use crate::configuration::reload::tests::configuration;
use ostler_console::ReadModel;
use ostler_store::MemoryStore;
use std::time::Duration;
use tokio::sync::oneshot;

const TIMEOUT: Duration = Duration::from_secs(60);
const TEN_MINUTES: Duration = Duration::from_secs(600);

/// A planner that hangs for the workload `hangs`, panics for the workload `panics`, and works for any other.
fn faulty_planner(snapshot: &Snapshot) -> Plan {
    match snapshot.workload.as_str() {
        "hangs" => loop {
            std::thread::park();
        },
        "panics" => panic!("the planner of this test always panics"),
        _ => ostler_planner::plan(snapshot),
    }
}

/// Runs the daemon with Polars workloads of these names until `check` returns.
fn with_daemon(workloads: &[&str], check: impl FnOnce(&StatusStore)) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut text = format!(
        "providers: {{here: {{type: process, state_dir: {}, command: 'true'}}}}\nworkloads:\n",
        dir.path().display()
    );
    for name in workloads {
        let listen = ostler_testkit::ports::free_address();
        text += &format!(
            "  {name}: {{kind: polars, rest: {{listen: '{listen}'}}, pools: {{p: {{provider: here, max: 1}}}}}}\n"
        );
    }

    let (status_sender, status) = std::sync::mpsc::channel();
    let (stop, stopped) = oneshot::channel::<()>();
    let rescue = dir.path().join("rescue");
    let daemon = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let result = runtime.block_on(async {
            let config = configuration(&text);
            let lease = config.store.lease;
            let mut store = MemoryStore::default();
            let term = crate::acquire_store(&mut store, lease).await.expect("nobody else has the store");
            let connections = Connections::new(Arc::new(ClientFactory::default()), config);
            let options = Options {
                connections: Arc::new(connections.expect("the configuration can be used")),
                store: Box::new(store),
                term,
                lease_duration: lease,
                leases: HeldLeases::default(),
                heartbeat: Heartbeat::default(),
                reloads: mpsc::channel(1).1,
                record_dir: None,
                rescue_dir: rescue,
            };
            let on_status = |status| status_sender.send(status).expect("the test waits for it");
            run_with_planner(faulty_planner, options, on_status, async { drop(stopped.await) }).await
        });
        runtime.shutdown_background();
        result
    });

    check(&status.recv_timeout(TIMEOUT).expect("the daemon starts"));
    drop(stop);
    daemon.join().expect("the main loop does not panic").expect("the daemon stops without an error");
}

fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < TIMEOUT, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn has_notice(status: &StatusStore, text: &str) -> bool {
    status.status().notices.iter().any(|notice| notice.contains(text))
}

/// Moves the clock forward in steps, because the plan may not have start yet.
fn skip_until_the_plan_is_reported(status: &StatusStore) {
    wait_until("the notice about the hung plan", || {
        status.watchdog.lock().skip(Duration::from_millis(200));
        has_notice(status, "Workload hangs is not being scaled: its plan has been running for")
    });
}

#[test]
fn a_plan_that_hangs_is_reported_and_then_fails_the_liveness_probe() {
    with_daemon(&["hangs"], |status| {
        skip_until_the_plan_is_reported(status);
        assert_eq!(status.liveness(), Ok(()));

        status.watchdog.lock().skip(TEN_MINUTES);
        assert!(status.liveness().is_err());
        assert!(status.counters().plan_delays["hangs"] > TEN_MINUTES);
    });
}

#[test]
fn plans_that_panic_are_reported_and_then_fail_the_liveness_probe() {
    with_daemon(&["panics"], |status| {
        wait_until("the notice about failed plans", || has_notice(status, "planning has been failing"));
        assert_eq!(status.liveness(), Ok(()));

        status.watchdog.lock().skip(TEN_MINUTES);
        wait_until("a failed probe", || status.liveness().is_err());
        assert!(status.counters().plan_delays["panics"] > TEN_MINUTES);
    });
}

#[test]
fn the_liveness_probe_passes_while_another_workload_is_planned() {
    with_daemon(&["hangs", "works"], |status| {
        skip_until_the_plan_is_reported(status);
        status.watchdog.lock().skip(TEN_MINUTES);

        wait_until("a plan of the other workload", || status.counters().plan_delays["works"].is_zero());
        assert_eq!(status.liveness(), Ok(()));
        assert!(has_notice(status, "Workload hangs") && !has_notice(status, "Workload works"));
    });
}
