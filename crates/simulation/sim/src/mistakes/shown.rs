//! What clusters and providers show in a scenario with mistakes.

use super::{Careless, Mistakes};
use crate::cluster::AnyCluster;
use crate::world::{Site, World};
use ostler_config::scenario::MistakeKind;
use ostler_model::whereabouts::{FormerHead, Head, Port};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Millis, Node, NodeId, NodeKind, NodeStatus, Offering, ProviderId,
    Resources, WorkloadId, WorkloadState,
};
use ostler_planner::{HoldReason, Plan};
use std::borrow::Cow;
use std::sync::Arc;

pub(super) const OTHER_SESSION: &str = "another-cluster";
const OTHER_RAYLET: &str = "10.9.0.1:40000";
/// The address of the host on which somebody has started a worker by hand.
const BUSY_HOST: &str = "10.0.9.9";
/// Ends the ids of the second site's machines.
pub(super) const STRANGER: &str = "-of-the-second-site";

impl World {
    /// The state that Ostler gets in place of the workload's real one.
    pub(crate) fn shown_state(&self, workload: &WorkloadId, mut state: WorkloadState) -> WorkloadState {
        let mistakes = &self.mistakes;
        let Some(site) = self.sites.get(workload).filter(|_| mistakes.can_happen) else { return state };
        let is_misdirected = mistakes.misdirects(workload);
        match &site.cluster {
            AnyCluster::Kube(_) if is_misdirected => {
                state = WorkloadState { cluster: Some(Arc::default()), ..WorkloadState::default() };
                OTHER_SESSION.clone_into(&mut state.session);
            }
            AnyCluster::Kube(_) => "the-cluster".clone_into(&mut state.session),
            AnyCluster::Ray(_) if is_misdirected => {
                let head = Node { head: true, cloud: None, ..node("another-head", "") };
                state = WorkloadState { nodes: vec![head].into(), ..WorkloadState::default() };
                OTHER_SESSION.clone_into(&mut state.session);
                state.head = Some(Head { raylet: OTHER_RAYLET.to_owned(), is_local: false });
            }
            AnyCluster::Ray(ray) => state.head = Some(Head { raylet: ray.raylet(), is_local: false }),
            // Polars workers answer the probes of any Ostler.
            AnyCluster::Polars(_) => {}
        }
        if let AnyCluster::Ray(ray) = &site.cluster {
            state.former_head = mistakes.asked_about.get(workload).map(|raylet| {
                let port = match raylet.as_str() {
                    OTHER_RAYLET if !is_misdirected => Port::Closed,
                    asked if asked == OTHER_RAYLET || asked == ray.raylet() => Port::Open,
                    _ => Port::Silent,
                };
                FormerHead { raylet: raylet.clone(), port }
            });
        }
        if mistakes.is(MistakeKind::BusyHost, workload).is_some() {
            Arc::make_mut(&mut state.nodes).push(node("started-by-hand", BUSY_HOST));
        }
        state
    }

    /// Adds what only the provider knows, and what a mistake makes it list or leave out.
    pub(crate) fn shown_machines(&self, provider: &ProviderId, machines: &mut Vec<CloudInstance>) {
        let (mistakes, careless) = (&self.mistakes, self.mistakes.careless);
        let Some(cloud) = mistakes.clouds.get(provider) else { return };
        machines.retain(|machine| !mistakes.hides_machines(&machine.workload));
        for machine in machines.iter_mut() {
            machine.in_named_group = cloud.groups;
            if cloud.knows_nodes && careless != Some(Careless::HidesNodes) {
                let cluster = self.sites.get(&machine.workload).and_then(|site| site.cluster.kube());
                machine.joined_as = cluster.and_then(|cluster| cluster.node_of(self.now, &machine.id));
            }
            if mistakes.is(MistakeKind::CannotShrink, &machine.workload).is_some()
                && careless != Some(Careless::HidesRefusals)
            {
                machine.cannot_end = Some("its group is being rolled out".to_owned());
            }
            if mistakes.is_on_the_busy_host(machine) {
                BUSY_HOST.clone_into(&mut machine.address);
            }
        }
        let second_site = mistakes
            .active
            .as_ref()
            .filter(|active| matches!(active.kind, MistakeKind::SecondSite | MistakeKind::DownElsewhere));
        let offerings =
            second_site.and_then(|active| self.sites.get(&active.workload)).map(|site| &site.setup.offerings);
        let offerings = offerings
            .into_iter()
            .flatten()
            .filter(|offering| offering.pool.provider == *provider && offering.max > 0);
        let in_named_group = cloud.groups && careless == Some(Careless::ClaimsByName);
        machines.extend(
            offerings
                .enumerate()
                .map(|(n, offering)| CloudInstance { in_named_group, ..self.stranger(n, offering) }),
        );
    }

    /// A busy machine of another cluster that was made from the same file.
    fn stranger(&self, n: usize, offering: &Offering) -> CloudInstance {
        CloudInstance {
            id: CloudId::new(format!("{}/{}{STRANGER}", offering.pool.provider, offering.id)),
            workload: offering.pool.workload.clone(),
            pool: offering.id.clone(),
            launched_for: Some((format!("i-5ec0d517-{}", n + 1).into(), 1)),
            kind: NodeKind::Worker,
            phase: CloudPhase::Running,
            // Some providers do not say.
            created_at: n.is_multiple_of(2).then(|| crate::START - Millis::secs(3600)),
            address: String::new(),
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            cannot_end: None,
        }
    }
}

impl Mistakes {
    /// Takes note of the former head that a plan asks about.
    pub(crate) fn published(&mut self, workload: &WorkloadId, plan: &Plan) {
        match &plan.report.hold {
            Some(HoldReason::OtherCluster { former_head: Some(raylet), .. }) => {
                self.asked_about.insert(workload.clone(), raylet.clone());
            }
            _ => drop(self.asked_about.remove(workload)),
        }
    }

    /// The machines that join the site's real cluster.
    pub(crate) fn joining<'m>(&self, machines: &'m [CloudInstance]) -> Cow<'m, [CloudInstance]> {
        if self.astray.is_empty() {
            return machines.into();
        }
        let joins = |one: &&CloudInstance| {
            one.launched_for.as_ref().is_none_or(|(name, _)| !self.astray.contains(name))
        };
        machines.iter().filter(joins).cloned().collect()
    }

    pub(super) fn is_on_the_busy_host(&self, machine: &CloudInstance) -> bool {
        let occupied =
            self.is(MistakeKind::BusyHost, &machine.workload).and_then(|active| active.occupied.as_ref());
        occupied.is_some() && occupied == machine.launched_for.as_ref().map(|(name, _)| name)
    }
}

impl Site {
    /// Has the store known no other cluster than the wrong one, and found nothing in this pool that raises a doubt?
    pub(super) fn cannot_know_better(&self, pool: &ostler_model::OfferingId) -> bool {
        let identity = &self.memory.identity;
        let is_doubted = |id| self.records.get(id).is_some_and(|record| record.offering() == pool);
        !identity.awaits_a_node && !identity.unconfirmed.iter().any(is_doubted)
    }
}

/// A node at work that names no machine of ours.
fn node(id: &str, address: &str) -> Node {
    Node {
        id: NodeId::new(id),
        cloud: Some(CloudId::new(id)),
        pool: None,
        head: false,
        status: NodeStatus::Running,
        idle: Millis(0),
        total: Resources::default(),
        available: Resources::default(),
        labels: ostler_model::Labels::new(),
        address: address.to_owned(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        only_tasks: None,
    }
}
