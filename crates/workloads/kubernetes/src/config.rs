//! How to reach a cluster, and how to treat it.

use ostler_drain::Settings;
use ostler_kube_client::Connection;
use ostler_model::Millis;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// How to reach it.
    pub connection: Connection,
    /// Where Ostler's own objects are: the status ConfigMap and the Lease.
    pub namespace: String,
    /// How nodes are drained.
    pub drain: Settings,
    /// Pods are evicted only from the nodes that `permit_drains` has named, and not from every marked node.
    pub needs_permits: bool,
    /// The loop is woken once nothing has changed for this long …
    pub batch_idle: Duration,
    /// … and at the latest so long after the first change.
    pub batch_max: Duration,
    /// A look fails once the API server has been silent, or any kind has not been current, for this long.
    pub outage: Duration,
    /// The conditions of nodes that count as broken, as `TYPE=STATUS`.
    pub conditions: BTreeSet<Arc<str>>,
    /// If replicas get a `pod-deletion-cost`, this is `scale_down.unneeded`, which sets the pace of the writes.
    pub deletion_costs: Option<Millis>,
    /// Nothing is done by itself: nodes that are to be emptied are left to whoever marked them.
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
            outage: Duration::from_secs(15),
            conditions: BTreeSet::new(),
            deletion_costs: None,
            shadow: false,
        }
    }
}
