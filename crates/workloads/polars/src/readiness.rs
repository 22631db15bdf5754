//! Tracks which Polars workers are ready. The daemon passes on each provider's list of machines (a listing), and a
//! background task for each machine runs its readiness probe. The ready machines are the workload's nodes.

use crate::config::Probe;
use crate::probe::is_ready;
use ostler_model::{CloudId, CloudInstance, CloudPhase, Node, NodeId, NodeStatus, ProviderId};
use ostler_workload::ChangeSignal;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinHandle;

/// The initial delay between probes of a worker that is not ready. It grows by half each time, up to the interval.
const INITIAL_PROBE_DELAY: Duration = Duration::from_millis(50);
/// A ready worker becomes unready after this many consecutive failures. Fewer are tolerated, since it may be busy.
const FAILURE_THRESHOLD: u32 = 3;
const CONCURRENT_PROBES_MAX: usize = 32;

/// Probes the readiness of every listed machine. Dropping it stops the probes.
#[derive(Debug)]
pub(crate) struct ReadinessProber {
    shared: Arc<Shared>,
    /// The providers that must have been listed before the set of workers is known.
    providers: BTreeSet<ProviderId>,
    /// The probe task of each machine.
    tasks: Mutex<BTreeMap<MachineKey, JoinHandle<()>>>,
}

/// A provider, and its id for a machine.
type MachineKey = (ProviderId, CloudId);

/// The data that the probe tasks share with the prober.
#[derive(Debug)]
struct Shared {
    probe: Probe,
    /// Triggers a poll by the daemon when a worker becomes ready or unready.
    changes: Arc<ChangeSignal>,
    state: Mutex<State>,
    /// Wakes the callers of [`ReadinessProber::ready_nodes`] after a listing or a new probe result.
    state_changed: Notify,
    probe_permits: Semaphore,
}

#[derive(Debug, Default)]
struct State {
    /// The providers for which a listing has finished, successfully or not.
    listed_providers: BTreeSet<ProviderId>,
    workers: BTreeMap<MachineKey, Worker>,
    /// The nodes that were drained, until their machines disappear.
    draining: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Worker {
    machine: CloudInstance,
    /// `None` before the first probe.
    ready: Option<bool>,
}

impl ReadinessProber {
    pub(crate) fn new(probe: Probe, providers: BTreeSet<ProviderId>, changes: Arc<ChangeSignal>) -> Self {
        let shared = Shared {
            probe,
            changes,
            state: Mutex::default(),
            state_changed: Notify::new(),
            probe_permits: Semaphore::new(CONCURRENT_PROBES_MAX),
        };
        Self { shared: Arc::new(shared), providers, tasks: Mutex::default() }
    }

    /// Replaces the machines of a provider. `None` means that the listing failed, which keeps the known machines.
    pub(crate) fn update_machines(&self, provider: &ProviderId, listing: Option<&[CloudInstance]>) {
        let mut state = self.shared.state.lock();
        state.listed_providers.insert(provider.clone());
        if let Some(listing) = listing {
            state.apply_listing(provider, listing);
        }
        self.sync_probe_tasks(&state);
        drop(state);
        self.shared.state_changed.notify_waiters();
    }

    /// Aborts the probe tasks of removed machines, and starts one for each new machine.
    fn sync_probe_tasks(&self, state: &State) {
        let mut tasks = self.tasks.lock();
        for (_, task) in tasks.extract_if(.., |key, _| !state.workers.contains_key(key)) {
            task.abort();
        }
        for key in state.workers.keys() {
            if !tasks.contains_key(key) {
                tasks.insert(key.clone(), tokio::spawn(probe_loop(self.shared.clone(), key.clone())));
            }
        }
    }

    /// Returns the ready workers. It first waits until every provider has been listed (or has failed) and every machine
    /// has been probed, so that running workers are not reported as missing after a restart.
    pub(crate) async fn ready_nodes(&self) -> Vec<Node> {
        loop {
            // Register for the notification before checking, so that no change is missed in between.
            let state_changed = self.shared.state_changed.notified();
            tokio::pin!(state_changed);
            state_changed.as_mut().enable();
            if let Some(nodes) = self.try_ready_nodes() {
                return nodes;
            }
            state_changed.await;
        }
    }

    /// Returns `None` while a provider's first listing or a machine's first probe is outstanding.
    fn try_ready_nodes(&self) -> Option<Vec<Node>> {
        let state = self.shared.state.lock();
        let all_listed = self.providers.iter().all(|provider| state.listed_providers.contains(provider));
        let all_probed = state.workers.values().all(|worker| worker.ready.is_some());
        if !all_listed || !all_probed {
            return None;
        }

        let ready = state.workers.values().filter(|worker| worker.ready == Some(true));
        Some(ready.map(|worker| to_node(&worker.machine, &state.draining)).collect())
    }

    /// Reports a worker as draining from now on. Unknown nodes are ignored.
    pub(crate) fn mark_draining(&self, node: &NodeId) {
        let mut state = self.shared.state.lock();
        if state.workers.values().any(|worker| worker_name(&worker.machine) == node.as_str()) {
            state.draining.insert(node.clone());
        }
    }
}

impl Drop for ReadinessProber {
    fn drop(&mut self) {
        for task in self.tasks.get_mut().values() {
            task.abort();
        }
    }
}

impl State {
    /// Makes the provider's workers match its listing. A machine that is stopping counts as removed.
    fn apply_listing(&mut self, provider: &ProviderId, listing: &[CloudInstance]) {
        let current: BTreeMap<&CloudId, &CloudInstance> = listing
            .iter()
            .filter(|machine| machine.phase != CloudPhase::Stopping)
            .map(|machine| (&machine.id, machine))
            .collect();

        self.workers.retain(|(owner, id), _| owner != provider || current.contains_key(id));
        self.draining
            .retain(|node| self.workers.values().any(|worker| worker_name(&worker.machine) == node.as_str()));

        // Known machines keep their probe result.
        for (id, machine) in current {
            let key = (provider.clone(), id.clone());
            let ready = self.workers.get(&key).and_then(|worker| worker.ready);
            self.workers.insert(key, Worker { machine: machine.clone(), ready });
        }
    }
}

impl Shared {
    fn machine(&self, key: &MachineKey) -> Option<CloudInstance> {
        self.state.lock().workers.get(key).map(|worker| worker.machine.clone())
    }

    /// Stores a worker's readiness, and sends the notifications if it has changed.
    fn set_ready(&self, key: &MachineKey, ready: bool) {
        let mut state = self.state.lock();
        let Some(worker) = state.workers.get_mut(key) else { return };
        let previous = worker.ready.replace(ready);
        drop(state);

        if previous != Some(ready) {
            self.state_changed.notify_waiters();
        }
        // A failed first probe leaves the set of ready nodes as it was, so it needs no extra poll.
        if previous.unwrap_or(false) != ready {
            self.changes.send();
        }
    }
}

/// Probes a machine repeatedly, for as long as it is listed.
async fn probe_loop(shared: Arc<Shared>, key: MachineKey) {
    let mut ready = false;
    let mut failures = 0;
    let mut delay = INITIAL_PROBE_DELAY;
    while let Some(machine) = shared.machine(&key) {
        let result = {
            let Ok(_permit) = shared.probe_permits.acquire().await else { return };
            is_ready(&shared.probe, worker_name(&machine), &machine).await
        };

        // A probe that this host could not run counts neither way.
        failures = match result {
            Some(true) => 0,
            Some(false) => failures + 1,
            None => failures,
        };
        ready = result == Some(true) || (ready && failures < FAILURE_THRESHOLD);
        shared.set_ready(&key, ready);

        delay = if ready { shared.probe.interval } else { (delay * 3 / 2).min(shared.probe.interval) };
        tokio::time::sleep(delay).await;
    }
}

/// The name under which a worker registers with the scheduler: the id that Ostler gave the machine at its launch, or
/// else the provider's id.
fn worker_name(machine: &CloudInstance) -> &str {
    machine.launched_for.as_ref().map_or(machine.id.as_str(), |(instance, _)| instance.as_str())
}

fn to_node(machine: &CloudInstance, draining: &BTreeSet<NodeId>) -> Node {
    let id = NodeId::from(worker_name(machine));
    // The scheduler decides which workers are idle, so there is no idle time here.
    let status = if draining.contains(&id) { NodeStatus::Draining } else { NodeStatus::Running };
    Node {
        id,
        cloud: Some(machine.id.clone()),
        offering: Some(machine.offering.clone()),
        head: false,
        status,
        idle: ostler_model::Millis(0),
        total: ostler_model::Resources::default(),
        available: ostler_model::Resources::default(),
        labels: ostler_model::Labels::default(),
        address: machine.address.clone(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}
