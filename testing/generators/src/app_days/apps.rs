//! Random Deployments and StatefulSets, and the events that create, scale and restart them.

use super::node_pools::{Cluster, DEDICATED_TAINT};
use ostler_config::scenario::to_flow_yaml;
use ostler_kube_sim::random::Random;
use serde_json::json;

const ZONE_SPREAD: &str = ", spread: topology.kubernetes.io/zone";
const HOST_SPREAD: &str = ", spread: kubernetes.io/hostname";
const ONE_PER_HOST: &str = ", anti_affinity: kubernetes.io/hostname";
/// What the apps request of each node of 8 CPUs.
const MILLICORES_PER_NODE: u64 = 6000;

/// A Deployment or a StatefulSet.
struct App {
    name: String,
    is_stateful_set: bool,
    replicas: u64,
    millicores: u64,
    /// The `maxUnavailable` of the app's PodDisruptionBudget, if it has one.
    max_unavailable: Option<u64>,
    startup: &'static str,
    grace_period: &'static str,
    /// Further keys of the app's first event, each after a comma.
    constraints: String,
}

impl App {
    fn new(random: &mut Random, number: usize) -> Self {
        let is_stateful_set = random.chance(25);
        let replicas_max = if is_stateful_set { 5 } else { random.one_of(&[4, 8, 24]) };
        let constraint = random.one_of(&["", "", "", ZONE_SPREAD, ZONE_SPREAD, HOST_SPREAD, ONE_PER_HOST]);
        let depends_on_hosts = [HOST_SPREAD, ONE_PER_HOST].contains(&constraint);
        Self {
            name: format!("app{number}"),
            is_stateful_set,
            replicas: random.between(2, if depends_on_hosts { replicas_max.min(8) } else { replicas_max }),
            millicores: random.one_of(&[500, 1000, 1000, 2000, 3000]),
            max_unavailable: random.one_of(&[None, None, None, Some(1), Some(2)]),
            startup: random.one_of(&["5s", "30s", "30s", "90s", "3min", "8min"]),
            grace_period: random.one_of(&["5s", "30s", "30s", "30s", "30s", "2min", "15min"]),
            constraints: constraint.to_owned(),
        }
    }

    /// The event that sets the number of replicas.
    fn scale_event(&self, minute: u64, replicas: u64) -> String {
        let event = format!("at: {minute}min, event: pods, app: {}, replicas: {replicas}", self.name);
        match self.max_unavailable {
            Some(count) => format!("{event}, min_available: {}", replicas.saturating_sub(count)),
            None => event,
        }
    }

    /// The events that create the app.
    fn creation_events(&self) -> Vec<String> {
        let mut events = Vec::new();
        if self.is_stateful_set {
            let labels = json!({"app": self.name});
            let manifest = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": self.name}, "spec": {
                "replicas": 0,
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "app"}]}},
            }}]);
            events.push(format!("at: 0s, event: apply, manifests: {}", to_flow_yaml(&manifest)));
        }

        let Self { millicores, startup, grace_period, constraints, .. } = self;
        events.push(format!(
            "{}, requests: {{cpu: {millicores}m, memory: {}Mi}}, startup: {startup}, grace_period: {grace_period}{constraints}",
            self.scale_event(0, self.replicas),
            millicores * 3,
        ));
        events
    }
}

/// Enough apps to fill the cluster's nodes, and one for the dedicated pool if there is one.
fn apps(seed: u64, cluster: &Cluster) -> Vec<App> {
    let random = &mut Random::stream(seed, "apps");
    let mut apps = Vec::new();
    let mut millicores = 0;
    while millicores < cluster.nodes * MILLICORES_PER_NODE {
        let app = App::new(random, apps.len());
        millicores += app.replicas * app.millicores;
        apps.push(app);
    }

    // A draining node restricts a topology spread over hosts only if every other host has a replica.
    if random.chance(35) {
        let replicas = random.between(cluster.nodes, 2 * cluster.nodes);
        let constraints = HOST_SPREAD.to_owned();
        apps.push(App {
            is_stateful_set: false,
            replicas,
            millicores: 100,
            constraints,
            ..App::new(random, apps.len())
        });
    }

    // These replicas are small, so that all of them would fit on the node of one zone.
    if cluster.has_dedicated_pool {
        let selector = "node_selector: {karpenter.sh/nodepool: dedicated}";
        let constraints = format!("{ZONE_SPREAD}, {selector}, tolerations: [\"{DEDICATED_TAINT}\"]");
        apps.push(App { replicas: 3, millicores: 500, constraints, ..App::new(random, apps.len()) });
    }
    apps
}

/// The events that create a DaemonSet and all apps.
pub(super) fn initial(seed: u64, cluster: &Cluster) -> Vec<String> {
    let mut events = vec!["at: 0s, event: daemon_set, requests: {cpu: 300m, memory: 500Mi}".to_owned()];
    events.extend(apps(seed, cluster).iter().flat_map(App::creation_events));
    events
}

/// The events that scale Deployments, and restart any app, during a day of this length.
pub(super) fn changes(seed: u64, cluster: &Cluster, minutes: u64) -> Vec<String> {
    let random = &mut Random::stream(seed, "changes");
    let mut events = Vec::new();
    for app in apps(seed, cluster) {
        for _ in 0..random.between(0, 2) {
            let minute = random.between(20, minutes - 30);
            if app.is_stateful_set || random.chance(25) {
                events.push(app.scale_event(minute, app.replicas) + ", rollout: true");
            } else {
                events.push(app.scale_event(minute, random.between(2, app.replicas * 3 / 2)));
            }
        }
    }
    events
}
