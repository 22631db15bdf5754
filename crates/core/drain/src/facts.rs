//! What a drain must know of its node, of the pods on it, and of the rest of the cluster.

use crate::roster::Roster;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use ostler_model::kube::{Budget, Pod, PodSpec};
use ostler_model::{Motive, NodeId, Timestamp};

/// What is written on a node while it is drained. With these, a drain goes on after a restart.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Marks {
    pub motive: Motive,
    /// The last ready replicas do not wait for others that find no room (`drain_first`).
    pub goes_first: bool,
    /// The first release did not write this.
    pub began: Option<Timestamp>,
    /// The drain fails at this time, unless it has made progress.
    pub until: Timestamp,
    /// Since when the node has been out of external load balancers.
    pub excluded_at: Option<Timestamp>,
    pub roster: Roster,
}

impl Marks {
    /// When the provider takes the machine away, if it has announced that.
    pub fn machine_ends_at(&self) -> Option<Timestamp> {
        (self.motive == Motive::Notice).then_some(self.until)
    }
}

/// A node that is being drained.
#[derive(Debug, Clone)]
pub struct Drain {
    pub node: NodeId,
    pub marks: Marks,
    /// Nothing is heard of its kubelet.
    pub is_silent: bool,
    /// An annotation or another autoscaler keeps the node.
    pub is_held: bool,
    pub pods: Vec<DrainPod>,
    /// The name of a pod on it that cannot be read.
    pub unreadable: Option<String>,
}

/// A pod on such a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainPod {
    pub pod: Pod,
    pub spec: Arc<PodSpec>,
    pub app: Option<App>,
    pub is_ready: bool,
    /// Its `deletionTimestamp`, which is the end of its grace period.
    pub gone_by: Option<Timestamp>,
    /// It belongs to a DaemonSet, and asks to be evicted before its machine ends.
    pub evict_daemon: bool,
}

impl fmt::Display for DrainPod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod {}/{}", self.spec.namespace, self.pod.name)
    }
}

/// A namespace, and a name for the pods in it that serve the same clients.
pub type App = (Arc<str>, Arc<str>);

/// A pod of an app that is not terminating.
#[derive(Debug, Clone)]
pub struct Replica {
    pub uid: Arc<str>,
    pub node: Option<NodeId>,
    pub is_ready: bool,
    pub created_at: Timestamp,
}

/// The rest of the cluster. It is asked only when a decision needs it, because the answers take a pass over all pods.
pub trait Cluster {
    fn replicas(&self, apps: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>>;

    fn budgets(&self) -> Vec<Budget>;
}
