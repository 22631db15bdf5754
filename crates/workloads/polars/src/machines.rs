//! The workers' machines, as the providers list them. A task for each machine probes whether its worker is ready.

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

/// The first pause between probes of a worker that is not ready yet. It grows up to the interval.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// A ready worker may fail fewer probes in a row than this, because it may be busy.
const FAILURES_MAX: u32 = 3;
/// Probes at the same time.
const AT_ONCE: usize = 32;

#[derive(Debug)]
pub(crate) struct Machines {
    shared: Arc<Shared>,
    providers: BTreeSet<ProviderId>,
    tasks: Mutex<BTreeMap<Key, JoinHandle<()>>>,
}

type Key = (ProviderId, CloudId);

#[derive(Debug)]
struct Shared {
    probe: Probe,
    changes: Arc<ChangeSignal>,
    state: Mutex<State>,
    moved: Notify,
    slots: Semaphore,
}

#[derive(Debug, Default)]
struct State {
    looked: BTreeSet<ProviderId>,
    machines: BTreeMap<Key, Seen>,
    /// Nodes that should go, until their machines are gone.
    draining: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Seen {
    machine: CloudInstance,
    /// `None` before the first probe.
    ready: Option<bool>,
}

impl Machines {
    pub(crate) fn new(probe: Probe, providers: BTreeSet<ProviderId>, changes: Arc<ChangeSignal>) -> Self {
        let state = Mutex::default();
        let shared = Shared { probe, changes, state, moved: Notify::new(), slots: Semaphore::new(AT_ONCE) };
        Self { shared: Arc::new(shared), providers, tasks: Mutex::default() }
    }

    /// Updates the machines of a provider. `None` means that listing them failed.
    pub(crate) fn listed(&self, provider: &ProviderId, listed: Option<&[CloudInstance]>) {
        let mut state = self.shared.lock();
        state.looked.insert(provider.clone());
        if let Some(listed) = listed {
            let alive = |machine: &&CloudInstance| machine.phase != CloudPhase::Stopping;
            let now: BTreeMap<&CloudId, &CloudInstance> =
                listed.iter().filter(alive).map(|machine| (&machine.id, machine)).collect();
            state.machines.retain(|(of, id), _| of != provider || now.contains_key(id));
            let State { machines, draining, .. } = &mut *state;
            draining.retain(|node| machines.values().any(|seen| name(&seen.machine) == node.as_str()));
            for (id, machine) in now {
                let key = (provider.clone(), id.clone());
                let seen = state
                    .machines
                    .entry(key)
                    .or_insert_with(|| Seen { machine: machine.clone(), ready: None });
                seen.machine = machine.clone();
            }
        }
        self.follow(&state);
        drop(state);
        self.shared.moved.notify_waiters();
    }

    /// Starts a task for each new machine and stops those of machines that are gone.
    fn follow(&self, state: &State) {
        let mut tasks = self.tasks.lock();
        tasks.retain(|key, task| {
            let stays = state.machines.contains_key(key);
            if !stays {
                task.abort();
            }
            stays
        });
        for key in state.machines.keys() {
            let task = || tokio::spawn(watch(self.shared.clone(), key.clone()));
            tasks.entry(key.clone()).or_insert_with(task);
        }
    }

    /// The ready workers. Waits until every provider has been listed, or has failed, and every machine has been probed.
    pub(crate) async fn ready(&self) -> Vec<Node> {
        loop {
            let moved = self.shared.moved.notified();
            tokio::pin!(moved);
            moved.as_mut().enable();
            if let Some(nodes) = self.known() {
                return nodes;
            }
            moved.await;
        }
    }

    fn known(&self) -> Option<Vec<Node>> {
        let state = self.shared.lock();
        let looked = self.providers.iter().all(|provider| state.looked.contains(provider));
        let asked = state.machines.values().all(|seen| seen.ready.is_some());
        let ready = state.machines.values().filter(|seen| seen.ready == Some(true));
        (looked && asked).then(|| ready.map(|seen| node(&seen.machine, &state.draining)).collect())
    }

    /// Reports a worker as draining from now on.
    pub(crate) fn drain(&self, node: &NodeId) {
        let mut state = self.shared.lock();
        if state.machines.values().any(|seen| name(&seen.machine) == node.as_str()) {
            state.draining.insert(node.clone());
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let tasks = self.tasks.get_mut();
        tasks.values().for_each(JoinHandle::abort);
    }
}

impl Shared {
    fn lock(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }

    fn machine(&self, key: &Key) -> Option<CloudInstance> {
        self.lock().machines.get(key).map(|seen| seen.machine.clone())
    }

    /// Saves the result of a probe, and wakes the loop if it has changed.
    fn note(&self, key: &Key, ready: bool) {
        let mut state = self.lock();
        let Some(seen) = state.machines.get_mut(key) else { return };
        let before = seen.ready.replace(ready);
        drop(state);
        if before != Some(ready) {
            self.moved.notify_waiters();
            if before.unwrap_or(false) != ready {
                self.changes.send();
            }
        }
    }
}

/// Probes a machine as long as it is listed.
async fn watch(shared: Arc<Shared>, key: Key) {
    let (mut ready, mut failures, mut pause) = (false, 0, FIRST_PAUSE);
    while let Some(machine) = shared.machine(&key) {
        let result = {
            let Ok(_slot) = shared.slots.acquire().await else { return };
            is_ready(&shared.probe, name(&machine), &machine).await
        };
        failures = match result {
            Some(true) => 0,
            Some(false) => failures + 1,
            None => failures,
        };
        ready = result == Some(true) || ready && failures < FAILURES_MAX;
        shared.note(&key, ready);
        pause = if ready { shared.probe.interval } else { (pause * 3 / 2).min(shared.probe.interval) };
        tokio::time::sleep(pause).await;
    }
}

/// The name that the worker registers with.
fn name(machine: &CloudInstance) -> &str {
    machine.launched_for.as_ref().map_or(machine.id.as_str(), |(instance, _)| instance.as_str())
}

fn node(machine: &CloudInstance, draining: &BTreeSet<NodeId>) -> Node {
    let id = NodeId::from(name(machine));
    // The scheduler decides which workers are idle, so there is no idle time here.
    let status = if draining.contains(&id) { NodeStatus::Draining } else { NodeStatus::Running };
    Node {
        id,
        cloud: Some(machine.id.clone()),
        pool: Some(machine.pool.clone()),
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
        only_tasks: None,
    }
}
