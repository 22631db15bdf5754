//! How many ready replicas a drain must leave to an app that has no PodDisruptionBudget (PDB).
//!
//! An *app* is the pods of one Deployment or other controller. Without a PDB, it is treated as if it had
//! `maxUnavailable: 25%`, rounded up, so an app with 10 replicas keeps 7 ready. An app with several replicas always
//! keeps one.
//!
//! Replicas that were unready before Ostler began to move the app are *excused*: they count neither as replicas nor as
//! unavailable, so a crashing pod does not block a renewal. Any other unready replica counts, above all the *successor*
//! of an evicted pod. That stops a renewal whose new nodes cannot run the app. To tell the two apart, [`MovingApps`]
//! remembers each app from its first drain until its successors have been ready for a while.

use super::{Cluster, Pod, PodSpec};
use crate::cause::RemovalCause;
use crate::id::NodeId;
use crate::time::{Millis, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// One in this many replicas may be unavailable.
const REPLICAS_PER_UNAVAILABLE: u32 = 4;
/// How long a controller may take to create a successor. If a replica is missing for longer, the app was scaled down.
const SUCCESSOR_DELAY_MAX: Millis = Millis::secs(30);
/// How long an app is remembered after its successors are ready. A pod that crashes soon after its start looks ready
/// for a moment, and must not be excused at the next drain.
const PROBATION: Millis = Millis::secs(300);
/// A replica that is still unscheduled at this age counts as unschedulable.
pub const UNSCHEDULABLE_AFTER: Millis = Millis::secs(10);
/// The most apps that are remembered, which limits their state to about a megabyte.
const MOVING_APPS_MAX: usize = 5_000;

/// Identifies an app as `(namespace, name)`. The name is that of the Deployment, or else the controller's UID.
pub type App = (Arc<str>, Arc<str>);

/// What Ostler's control loop allows the drains of a cluster to do at the moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PermittedDrains {
    /// The nodes whose drains may proceed, each with the cause of its removal.
    pub nodes: BTreeMap<NodeId, RemovalCause>,
    /// How many replicas of each app without a PDB must stay ready during drains that Ostler has chosen.
    pub min_ready: BTreeMap<App, ReadyMinimum>,
}

/// How many replicas of an app must stay ready, as of the last plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadyMinimum {
    count: u32,
    excused: u32,
    excused_until: Timestamp,
}

impl ReadyMinimum {
    /// The minimum now, given the creation times of the replicas that are unready now. It is one higher for each
    /// excused replica that has become ready since the plan. If the plan saw 2 of 8 replicas ready and allowed one
    /// eviction, the drain must not evict 7 because the other 6 have started in the meantime.
    pub fn given_unready(self, created_at: impl Iterator<Item = Timestamp>) -> u32 {
        let still_excused = created_at.filter(|&at| at <= self.excused_until).count() as u32;
        self.count + self.excused.saturating_sub(still_excused)
    }
}

/// The replicas of one app. A terminating pod is among them only if it [awaits its successor](Pod::awaits_successor).
#[derive(Debug, Clone, Default)]
pub struct AppReplicas<'c> {
    /// Each replica, with its index in [`Cluster::pods`].
    pub pods: Vec<(usize, &'c Pod)>,
}

/// The nodes that matter for [`MovingApps::update`].
#[derive(Debug, Default)]
pub struct NodeRoles<'n> {
    /// The nodes in a drain that Ostler has chosen, for example to save money or to renew them.
    pub draining: BTreeSet<&'n NodeId>,
    /// The nodes of pools with `drain_first`, which are drained before their replacement is launched.
    pub drain_first: BTreeSet<&'n NodeId>,
}

/// The apps without a PDB whose replicas are being moved.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(App, MovingApp)>", into = "Vec<(App, MovingApp)>")]
pub struct MovingApps(pub BTreeMap<App, MovingApp>);

/// What is remembered of an app while its replicas are being moved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovingApp {
    /// The last time, before the first drain, at which a replica was created or became unready. Unlike the time of the
    /// drain, this is on the same clock as the pods with which it is compared.
    excused_until: Timestamp,
    /// How many replicas the app should have, without the excused ones.
    replicas: u32,
    /// How many replicas are excused.
    excused: u32,
    /// Since when the app has had fewer pods than `replicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_since: Option<Timestamp>,
    /// Since when no replica has been moving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done_since: Option<Timestamp>,
    /// Set from the drain of an excused replica until its successor is ready, which may well be never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    excused_successor: Option<ExcusedSuccessor>,
    /// How many replicas must stay ready.
    min_ready: u32,
}

/// What is known of the successor of an excused replica. A pod does not name its predecessor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ExcusedSuccessor {
    NotCreated,
    /// It is one of the replicas that were created by this time.
    CreatedBy(Timestamp),
}

/// The replicas of an app by state.
#[derive(Default)]
struct Counts {
    ready: u32,
    excused: u32,
    /// The replicas that are not ready, and not excused.
    unavailable: u32,
}

/// Groups the pods that the default limit protects by app. That excludes pods with a PDB or without a controller, those
/// that run to completion or move without an eviction, and those with a priority below `expendable_below`.
pub fn apps_without_pdb(
    cluster: &Cluster,
    expendable_below: i32,
    now: Timestamp,
) -> BTreeMap<App, AppReplicas<'_>> {
    let mut pdbs_by_namespace: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for pdb in &cluster.pdbs {
        pdbs_by_namespace.entry(&pdb.namespace).or_default().push(pdb);
    }
    let has_default_limit = |spec: &PodSpec| {
        let mut pdbs = pdbs_by_namespace.get(&*spec.namespace).into_iter().flatten();
        spec.priority >= expendable_below && !pdbs.any(|pdb| pdb.covers(spec))
    };
    let namespace_by_spec: Vec<Option<&Arc<str>>> =
        cluster.specs.iter().map(|spec| has_default_limit(spec).then_some(&spec.namespace)).collect();

    let mut apps: BTreeMap<(&Arc<str>, &Arc<str>), AppReplicas<'_>> = BTreeMap::new();
    for (index, pod) in cluster.pods.iter().enumerate() {
        let Some(&Some(namespace)) = namespace_by_spec.get(pod.spec.index()) else { continue };
        let Some(name) = pod.app_name() else { continue };
        let is_replica = pod.is_movable() || pod.awaits_successor(now);
        if is_replica && !pod.runs_to_completion() && !pod.has_replacement() {
            apps.entry((namespace, name)).or_default().pods.push((index, pod));
        }
    }
    apps.into_iter().map(|((namespace, name), pods)| ((namespace.clone(), name.clone()), pods)).collect()
}

impl Pod {
    /// The name in the pod's [`App`]. During a rollout, the pods of all ReplicaSets of a Deployment serve the same
    /// clients, so they share it. `None` for a pod without a controller.
    pub fn app_name(&self) -> Option<&Arc<str>> {
        let owner = self.owner.as_ref()?;
        Some(self.eviction.deployment.as_ref().unwrap_or(&owner.uid))
    }

    fn is_on(&self, nodes: &BTreeSet<&NodeId>) -> bool {
        self.node.as_ref().is_some_and(|node| nodes.contains(node))
    }

    /// When the pod was created or last became unready.
    fn last_change(&self) -> Timestamp {
        self.created_at.max(self.eviction.unready_since.unwrap_or_default())
    }
}

impl<'c> AppReplicas<'c> {
    fn iter(&self) -> impl Iterator<Item = &'c Pod> + Clone {
        self.pods.iter().map(|&(_, pod)| pod)
    }

    pub fn ready_count(&self) -> u32 {
        self.iter().filter(|pod| pod.is_ready()).count() as u32
    }
}

impl MovingApps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Begins to track the apps that have a replica on a draining node, updates all limits, and forgets the apps
    /// whose move is done. `apps` is the result of [`apps_without_pdb`].
    pub fn update(&mut self, apps: &BTreeMap<App, AppReplicas<'_>>, nodes: &NodeRoles<'_>, now: Timestamp) {
        for (app, replicas) in apps {
            let is_moving = replicas.iter().any(|pod| pod.is_on(&nodes.draining));
            if is_moving && replicas.pods.len() > 1 && self.0.len() < MOVING_APPS_MAX {
                self.0.entry(app.clone()).or_insert_with(|| MovingApp::new(replicas));
            }
        }

        let no_replicas = AppReplicas::default();
        self.0.retain(|app, moving| {
            let replicas = apps.get(app).unwrap_or(&no_replicas);
            moving.update(replicas, nodes, now);
            if !moving.is_done(replicas, nodes) {
                moving.done_since = None;
                return true;
            }
            now.since(*moving.done_since.get_or_insert(now)) < PROBATION
        });
    }

    /// How many replicas of the app must stay ready, whether or not its move has begun.
    pub fn min_ready(
        &self,
        app: &App,
        replicas: &AppReplicas<'_>,
        nodes: &NodeRoles<'_>,
        now: Timestamp,
    ) -> u32 {
        if let Some(moving) = self.0.get(app) {
            return moving.min_ready;
        }
        let mut first_move = MovingApp::new(replicas);
        first_move.update(replicas, nodes, now);
        first_move.min_ready
    }

    /// The value for [`PermittedDrains::min_ready`].
    pub fn min_ready_by_app(&self) -> BTreeMap<App, ReadyMinimum> {
        let minimum = |moving: &MovingApp| ReadyMinimum {
            count: moving.min_ready,
            excused: moving.excused,
            excused_until: moving.excused_until,
        };
        self.0.iter().map(|(app, moving)| (app.clone(), minimum(moving))).collect()
    }
}

impl MovingApp {
    /// The state before the first [`Self::update`]. The replicas that are unready now are excused.
    fn new(replicas: &AppReplicas<'_>) -> Self {
        let excused_until = replicas.iter().map(Pod::last_change).max().unwrap_or_default();
        Self {
            excused_until,
            replicas: 0,
            excused: 0,
            incomplete_since: None,
            done_since: None,
            excused_successor: None,
            min_ready: 0,
        }
    }

    fn is_excused(&self, pod: &Pod) -> bool {
        !pod.is_ready() && !pod.terminating && pod.last_change() <= self.excused_until
    }

    fn count(&self, replicas: &AppReplicas<'_>) -> Counts {
        let mut counts = Counts::default();
        for pod in replicas.iter() {
            if pod.is_ready() {
                counts.ready += 1;
            } else if self.is_excused(pod) {
                counts.excused += 1;
            } else {
                counts.unavailable += 1;
            }
        }
        counts
    }

    /// Recomputes how many replicas must stay ready.
    fn update(&mut self, replicas: &AppReplicas<'_>, nodes: &NodeRoles<'_>, now: Timestamp) {
        let counts = self.count(replicas);
        self.update_replica_count(replicas, &counts, now);
        self.excused = counts.excused;

        // If the crashing replica of an app with three is evicted, its successor uses up the whole limit of one. The
        // limit is then two, so that the healthy replicas can still move one at a time.
        self.update_excused_successor(replicas, nodes);
        let mut max_unavailable = self.replicas.div_ceil(REPLICAS_PER_UNAVAILABLE);
        if self.excused_successor.is_some() && counts.excused == 0 {
            max_unavailable = max_unavailable.max(2);
        }

        // With `drain_first`, replicas without a node get one only after the drain, so waiting for them would deadlock.
        let mut others_to_wait_for = (self.replicas + counts.excused).saturating_sub(1);
        if replicas.iter().any(|pod| pod.is_on(&nodes.drain_first)) {
            let is_unschedulable =
                |pod: &&Pod| pod.is_pending() && now.since(pod.created_at) >= UNSCHEDULABLE_AFTER;
            for pod in replicas.iter().filter(is_unschedulable) {
                max_unavailable += u32::from(!self.is_excused(pod));
                others_to_wait_for = others_to_wait_for.saturating_sub(1);
            }
        }

        // The last ready replica stays for as long as another one could become ready.
        self.min_ready = self.replicas.saturating_sub(max_unavailable).max(others_to_wait_for.min(1));
    }

    /// Follows an excused replica from node to node, until one of its successors is ready.
    fn update_excused_successor(&mut self, replicas: &AppReplicas<'_>, nodes: &NodeRoles<'_>) {
        let previous = self.excused_successor;
        let may_be_successor = |pod: &Pod| {
            let is_old_enough =
                matches!(previous, Some(ExcusedSuccessor::CreatedBy(at)) if pod.created_at <= at);
            is_old_enough && !pod.is_ready() && !pod.terminating
        };
        let is_about_to_move =
            |pod: &Pod| pod.is_on(&nodes.draining) && (self.is_excused(pod) || may_be_successor(pod));
        let all_exist = self.incomplete_since.is_none() && !replicas.iter().any(|pod| pod.terminating);

        self.excused_successor = if replicas.iter().any(is_about_to_move) {
            Some(ExcusedSuccessor::NotCreated)
        } else if previous == Some(ExcusedSuccessor::NotCreated) && all_exist {
            let unready = replicas.iter().filter(|pod| !pod.is_ready());
            unready.map(|pod| pod.created_at).max().map(ExcusedSuccessor::CreatedBy)
        } else if previous == Some(ExcusedSuccessor::NotCreated) || replicas.iter().any(may_be_successor) {
            previous
        } else {
            None
        };
    }

    /// Follows a rising number of pods at once, but a falling one only when no successor can be missing.
    fn update_replica_count(&mut self, replicas: &AppReplicas<'_>, counts: &Counts, now: Timestamp) {
        let existing = counts.ready + counts.unavailable;

        // A StatefulSet creates its next missing pod only after the previous one is ready, however long that takes.
        let creates_pods_in_turn = counts.unavailable > 0 && replicas.iter().any(Pod::has_late_successor);
        if existing < self.replicas && creates_pods_in_turn {
            self.incomplete_since = None;
            return;
        }

        let incomplete_since = *self.incomplete_since.get_or_insert(now);
        if existing >= self.replicas || now.since(incomplete_since) >= SUCCESSOR_DELAY_MAX {
            self.replicas = existing;
            self.incomplete_since = None;
        }
    }

    /// Whether no replica is on a draining node, and the successors of all evicted ones exist and are ready.
    fn is_done(&self, replicas: &AppReplicas<'_>, nodes: &NodeRoles<'_>) -> bool {
        let is_moving = |pod: &Pod| {
            let may_be_successor = pod.created_at > self.excused_until;
            pod.terminating || pod.is_on(&nodes.draining) || (may_be_successor && !pod.is_ready())
        };
        self.incomplete_since.is_none() && !replicas.iter().any(is_moving)
    }
}

impl From<Vec<(App, MovingApp)>> for MovingApps {
    fn from(apps: Vec<(App, MovingApp)>) -> Self {
        Self(apps.into_iter().collect())
    }
}

impl From<MovingApps> for Vec<(App, MovingApp)> {
    fn from(apps: MovingApps) -> Self {
        apps.0.into_iter().collect()
    }
}

#[cfg(test)]
mod tests;
