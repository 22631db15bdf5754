//! Controllers, and the scheduler.

use super::VirtualKube;
use ostler_config::scenario::Pods;
use ostler_model::kube::{
    AffinityTerm, Cluster, Eviction, KubeNode, LabelSelector, PODS, Pod, PodSpec, Spread, Taint, Toleration,
};
use ostler_model::{NodeId, Quantity, Timestamp};
use ostler_packing::pods::ledger::Ledger;
use std::collections::BTreeMap;
use std::sync::Arc;

/// So many equal pods, made again when one is evicted.
#[derive(Debug, Clone)]
pub struct App {
    /// What each asks for.
    pub spec: PodSpec,
    /// How many.
    pub replicas: usize,
    /// Its kind of controller; `None`: nothing makes them again.
    pub owner: Option<&'static str>,
    /// What speaks for and against moving them.
    pub eviction: Eviction,
    /// Why they wait for something else than room.
    pub ignored: Option<&'static str>,
    /// A PodDisruptionBudget: so many must be there.
    pub min_available: Option<usize>,
}

impl App {
    /// Pods of a ReplicaSet that ask for `cpu` thousandths of a core and `memory` MiB.
    pub fn new(name: &str, replicas: usize, cpu: i64, memory: i64) -> Self {
        let requests = [
            ("cpu", Quantity::ten_thousandths(i128::from(cpu) * 10)),
            ("memory", Quantity::units(memory << 20)),
            (PODS, Quantity::ONE),
        ];
        let spec = PodSpec {
            namespace: "default".into(),
            labels: [("app".into(), name.into())].into(),
            requests: requests.into_iter().collect(),
            scheduler: "default-scheduler".into(),
            ..PodSpec::default()
        };
        let (owner, eviction) = (Some("ReplicaSet"), Eviction::default());
        Self { spec, replicas, owner, eviction, ignored: None, min_available: None }
    }
}

/// Where the pods of an event may run; what it does not say is as before.
pub(super) fn constrain(spec: &mut PodSpec, event: &Pods) {
    let same_app = || Some(LabelSelector { labels: spec.labels.clone(), ..LabelSelector::default() });
    let apart = |topology: &String| AffinityTerm {
        selector: same_app(),
        namespaces: [spec.namespace.clone()].into(),
        namespace_selector: None,
        topology: topology.as_str().into(),
    };
    let even = |topology: &String| Spread {
        topology: topology.as_str().into(),
        max_skew: 1,
        min_domains: 0,
        selector: same_app(),
        honor_affinity: true,
        honor_taints: false,
    };
    let (anti_affinity, spread) = (event.anti_affinity.as_ref().map(apart), event.spread.as_ref().map(even));
    if let Some(term) = anti_affinity {
        spec.anti_affinity = vec![term];
    }
    if let Some(spread) = spread {
        spec.spread = vec![spread];
    }
    if !event.node_selector.is_empty() {
        spec.node_selector = event.node_selector.clone();
    }
    if !event.tolerations.is_empty() {
        let tolerated = |taint: &Taint| Toleration {
            key: Some(taint.key.clone()),
            value: Some(taint.value.clone()),
            effect: Some(taint.effect),
            compare: None,
        };
        spec.tolerations = event.tolerations.iter().map(tolerated).collect();
    }
}

/// A pod.
#[derive(Debug, Clone)]
pub struct PodState {
    pub(super) app: Arc<str>,
    pub(super) created_at: Timestamp,
    /// Where it is.
    pub node: Option<NodeId>,
}

impl VirtualKube {
    /// Controllers make what is missing and take what is too much, the youngest first.
    pub(super) fn reconcile(&mut self, now: Timestamp) {
        for (name, app) in &self.apps {
            let of = |pod: &PodState| pod.app == *name;
            if self.pods.values().filter(|pod| of(pod)).count() == app.replicas {
                continue;
            }
            let mut there: Vec<Arc<str>> =
                self.pods.iter().filter(|(_, pod)| of(pod)).map(|(name, _)| name.clone()).collect();
            while there.len() > app.replicas {
                // Waiting pods go before running ones, as the controller has it.
                let waits = there.iter().position(|name| self.pods[name].node.is_none());
                let gone = there.remove(waits.unwrap_or(there.len() - 1));
                self.pods.remove(&gone);
            }
            for _ in there.len()..app.replicas {
                self.made += 1;
                let pod = PodState { app: name.clone(), created_at: now, node: None };
                self.pods.insert(format!("{name}-{:05}", self.made).into(), pod);
            }
        }
        if self.pods.len() > self.apps.values().map(|app| app.replicas).sum() {
            self.pods.retain(|_, pod| self.apps.contains_key(&pod.app));
        }
    }

    /// One round of the scheduler: by priority, then age; on the node with the most CPU left.
    pub(super) fn schedule(&mut self, now: Timestamp) {
        let rests = self.scheduler_rests_until.is_some_and(|until| now < until);
        if rests || !self.may_place(now) {
            return;
        }
        let Some(cluster) = self.look(now).cluster else { return };
        let mut ledger = Ledger::new(&cluster, &self.policy);
        let mut waiting: Vec<&Pod> =
            cluster.pods.iter().filter(|pod| pod.node.is_none() && pod.ignored.is_none()).collect();
        let priority = |pod: &Pod| -cluster.specs[pod.spec as usize].priority;
        waiting
            .sort_by(|a, b| (priority(a), a.created_at, &a.name).cmp(&(priority(b), b.created_at, &b.name)));
        for &pod in &waiting {
            if cluster.specs[pod.spec as usize].group.is_some() && !self.admits(&cluster, &mut ledger, pod) {
                continue;
            }
            let nodes: Vec<_> = ledger.nodes().collect();
            let open = |n: usize| cluster.nodes.get(n).is_some_and(|node| node.ready && !node.draining);
            let mut best: Option<(i64, usize)> = None;
            for (n, node) in nodes.iter().enumerate() {
                if open(n) && !self.is_refused(pod, &cluster.nodes, n) && ledger.fits(pod.spec, *node) {
                    let free = ledger.free(*node).first().copied().unwrap_or(0);
                    if best.is_none_or(|(most, _)| free > most) {
                        best = Some((free, n));
                    }
                }
            }
            if let Some((_, n)) = best {
                ledger.place(pod.spec, nodes[n]);
                self.place(now, &pod.name, &cluster.nodes[n].id);
            } else if self.preempt(&cluster, &ledger, pod) {
                // The room is free from now on, and the waiting pod comes before those that had it.
                return self.schedule(now);
            }
        }
    }

    /// Has the pod's gang started, or is there room for all of it?
    fn admits(&self, cluster: &Cluster, ledger: &mut Ledger<'_>, pod: &Pod) -> bool {
        let members = || self.pods.values().filter(|one| one.app == self.pods[&pod.name].app);
        let open = ledger.nodes().zip(&cluster.nodes).filter(|(_, node)| node.ready && !node.draining);
        let (open, mark): (Vec<_>, _) = (open.map(|(node, _)| node).collect(), ledger.mark());
        let fits = members()
            .all(|_| open.iter().any(|&node| ledger.fits(pod.spec, node) && ledger.place(pod.spec, node)));
        ledger.back_to(mark);
        fits || members().any(|one| one.node.is_some())
    }

    /// Does any node have the CPU for a pending pod, if pods of a lower priority make way?
    fn may_place(&self, now: Timestamp) -> bool {
        let spec = |pod: &PodState| &self.apps[&pod.app].spec;
        let pending = self.pods.values().filter(|pod| pod.node.is_none()).map(spec);
        let needs = pending.map(|spec| (spec.requests.get("cpu"), spec.priority));
        let Some((least, highest)) = needs.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) else { return false };
        let mut used: BTreeMap<&NodeId, Quantity> = BTreeMap::new();
        for (node, spec) in self.pods.values().filter_map(|pod| Some((pod.node.as_ref()?, spec(pod)))) {
            if spec.priority >= highest {
                *used.entry(node).or_default() += spec.requests.get("cpu");
            }
        }
        let ready = self.members.values().filter(|member| member.is_ready(now));
        let mut nodes = ready
            .map(|member| (&member.node, &member.allocatable))
            .chain(self.foreign.iter().map(|node| (&node.id, &node.allocatable)));
        nodes.any(|(node, has)| {
            least <= has.get("cpu").saturating_sub(used.get(node).copied().unwrap_or_default())
        })
    }

    fn place(&mut self, now: Timestamp, pod: &str, node: &NodeId) {
        let Some(pod) = self.pods.get_mut(pod) else { return };
        pod.node = Some(node.clone());
        self.waits.push((pod.app.clone(), now.since(pod.created_at)));
        let machine = self.members.iter().find(|(_, member)| member.node == *node).map(|(id, _)| id.clone());
        self.worked.extend(machine);
    }

    /// Evicts pods of a lower priority where that makes room for one that waits, as few as will do. Their controllers make
    /// them anew. Returns whether any went.
    fn preempt(&mut self, cluster: &ostler_model::kube::Cluster, ledger: &Ledger<'_>, pod: &Pod) -> bool {
        let (asked, priority) = (ledger.request(pod.spec), cluster.specs[pod.spec as usize].priority);
        if cluster.specs.iter().all(|spec| spec.priority >= priority) {
            return false;
        }
        let fits_otherwise = |node: &(usize, _)| ledger.static_fit(pod.spec, node.1);
        let victims = ledger.nodes().enumerate().filter(fits_otherwise).filter_map(|(n, node)| {
            let node_id = &cluster.nodes.get(n).filter(|node| node.ready && !node.draining)?.id;
            let mut free = ledger.free(node).to_vec();
            let is_lower = |other: &&Pod| cluster.specs[other.spec as usize].priority < priority;
            let here = cluster.pods.iter().filter(|other| other.node.as_ref() == Some(node_id));
            let mut lower = here.filter(is_lower);
            let mut victims: Vec<Arc<str>> = Vec::new();
            while asked.iter().zip(&free).any(|(asked, free)| *asked > 0 && asked > free) {
                let victim = lower.next()?;
                free.iter_mut().zip(ledger.request(victim.spec)).for_each(|(free, more)| *free += more);
                victims.push(victim.name.clone());
            }
            Some(victims)
        });
        let fewest = victims.filter(|victims| !victims.is_empty()).min_by_key(Vec::len);
        fewest.iter().flatten().for_each(|name| drop(self.pods.remove(name)));
        fewest.is_some()
    }

    fn is_refused(&self, pod: &Pod, nodes: &[KubeNode], n: usize) -> bool {
        let refused = self.pods.get(&pod.name).and_then(|state| self.refuses.get(&state.app));
        refused.is_some() && nodes[n].labels.get("kind") == refused
    }

    /// Takes note of how many pods are placed.
    pub(super) fn count(&mut self) {
        for (name, app) in &self.apps {
            let placed = self.placed(name);
            if placed >= app.replicas || self.fewest.contains_key(name) {
                let fewest = self.fewest.entry(name.clone()).or_insert(placed);
                *fewest = placed.min(*fewest);
            }
        }
    }

    /// Pods of an app that have a node.
    pub fn placed(&self, app: &str) -> usize {
        self.pods.values().filter(|pod| &*pod.app == app && pod.node.is_some()).count()
    }

    /// Pods without a node.
    pub fn waiting(&self) -> usize {
        self.pods.values().filter(|pod| pod.node.is_none()).count()
    }
}
