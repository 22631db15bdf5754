//! How to reach a cluster, and how to treat it.

use crate::map::Farewell;
use ostler_kube_client::Connection;
use ostler_model::Millis;
use ostler_model::kube::DrainRules;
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
    /// After a node was tainted for a drain, the scheduler is given this long to see it before the last
    /// check.
    pub settle: Duration,
    /// What a machine is kept for after its node was drained.
    pub farewell: Farewell,
    /// For how long pods are evicted before a drain is given up, if nobody says another time.
    pub drain_timeout: Duration,
    /// The loop is woken once nothing has changed for this long …
    pub batch_idle: Duration,
    /// … and at the latest so long after the first change.
    pub batch_max: Duration,
    /// A look fails once the API server has been silent, or any kind has not been current, for this long.
    pub outage: Duration,
    /// Which pods may be moved.
    pub rules: DrainRules,
    /// Pods of a lower priority keep no node.
    pub expendable_below: i32,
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
            // The scheduler sees a taint within milliseconds of its watch; a binding that was decided
            // before takes some more. Karpenter waits 15 s between two simulations, Cluster Autoscaler 5 s
            // after its taint.
            settle: Duration::from_secs(2),
            farewell: Farewell { load_balancers: Millis::secs(10), detach: Millis::secs(120) },
            drain_timeout: Duration::from_secs(15 * 60),
            batch_idle: Duration::from_secs(1),
            batch_max: Duration::from_secs(10),
            outage: Duration::from_secs(15),
            rules: DrainRules { let_jobs_finish: true, ..DrainRules::default() },
            expendable_below: i32::MIN,
            conditions: BTreeSet::new(),
            deletion_costs: None,
            shadow: false,
        }
    }
}
