//! The settings of Ostler's adapter for a Kubernetes cluster. The daemon derives them from the user's configuration.

use ostler_drain::Settings;
use ostler_kube_client::Connection;
use ostler_model::Millis;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The settings of a [`KubernetesWorkload`](crate::KubernetesWorkload).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub connection: Connection,
    /// The namespace of Ostler's status ConfigMap and Lease.
    pub namespace: String,
    /// The timeouts and eviction rules of node drains.
    pub drain: Settings,
    /// Whether pods are evicted only from the nodes passed to `Workload::permit_drains`, instead of from every draining
    /// node. The daemon sets this, so that evictions continue only while its latest plan allows them.
    pub needs_permits: bool,
    /// After a change in the cluster, the daemon's main loop is woken once nothing has changed for this long.
    pub batch_idle: Duration,
    /// The maximum time from the first change of a burst until the main loop is woken.
    pub batch_max: Duration,
    /// Observations fail once the API server has not responded, or any cached kind has been stale, for this long.
    pub outage_limit: Duration,
    /// The node conditions that mark a node as broken, as `TYPE=STATUS`.
    pub broken_node_conditions: BTreeSet<Arc<str>>,
    /// The value of `scale_down.unneeded`: how long a node must be unneeded before it is removed. It paces the writes
    /// of the `pod-deletion-cost` annotation. `None` disables these writes.
    pub deletion_costs: Option<Millis>,
    /// Shadow mode: no background task writes to the cluster, and nodes that another Ostler drains are left to it.
    pub shadow: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            connection: Connection::default(),
            namespace: "ostler".to_owned(),
            drain: Settings::default(),
            needs_permits: false,
            batch_idle: Duration::from_secs(1),
            batch_max: Duration::from_secs(10),
            outage_limit: Duration::from_secs(15),
            broken_node_conditions: BTreeSet::new(),
            deletion_costs: None,
            shadow: false,
        }
    }
}
