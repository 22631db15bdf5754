//! Changes cluster observations and providers' lists of machines according to the simulated operator's active mistake,
//! whose kinds are described at [`MistakeKind`]. It also adds the details from which Ostler can detect a mistake, such
//! as the cluster's identity, and whether a machine is in a configured group like an Auto Scaling group.

use super::{Mistakes, ProviderFault};
use crate::cluster::AnyCluster;
use crate::environment::{Environment, WorkloadEnv};
use ostler_config::scenario::MistakeKind;
use ostler_model::location::{FormerHead, Head, PortState};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Millis, Node, NodeId, NodeKind, NodeStatus, Offering, ProviderId,
    Resources, WorkloadId, WorkloadState,
};
use ostler_planner::{HoldReason, Plan};
use std::borrow::Cow;
use std::sync::Arc;

/// The identity (`session`) of the cluster that Ostler is connected to by mistake. For Ray, that is the session name.
pub(super) const OTHER_SESSION: &str = "another-cluster";
/// The raylet address of that other cluster's head.
const OTHER_RAYLET: &str = "10.9.0.1:40000";
/// The address of the host on which somebody has started a worker manually.
const BUSY_HOST: &str = "10.0.9.9";
/// The suffix of the machine ids of the second site, which is another cluster that was created from the same
/// configuration file.
pub(super) const SECOND_SITE_SUFFIX: &str = "-of-the-second-site";

impl Environment {
    /// Turns the real state of a workload's cluster into the state that Ostler observes.
    pub(crate) fn distort_observation(
        &self,
        workload: &WorkloadId,
        mut state: WorkloadState,
    ) -> WorkloadState {
        let mistakes = &self.mistakes;
        if !mistakes.is_enabled {
            return state;
        }
        let Some(workload_env) = self.workloads.get(workload) else { return state };

        // The wrong cluster is an empty one with another identity.
        let is_wrong_cluster = mistakes.uses_wrong_cluster(workload);
        match &workload_env.cluster {
            AnyCluster::Kube(_) if is_wrong_cluster => {
                state = WorkloadState { cluster: Some(Arc::default()), ..WorkloadState::default() };
                OTHER_SESSION.clone_into(&mut state.session);
            }
            AnyCluster::Kube(_) => "the-cluster".clone_into(&mut state.session),
            AnyCluster::Ray(_) if is_wrong_cluster => {
                let head = Node { head: true, cloud: None, ..foreign_node("another-head", "") };
                state = WorkloadState { nodes: vec![head].into(), ..WorkloadState::default() };
                OTHER_SESSION.clone_into(&mut state.session);
                state.head = Some(Head { raylet: OTHER_RAYLET.to_owned(), is_local: false });
            }
            AnyCluster::Ray(ray) => state.head = Some(Head { raylet: ray.raylet_address(), is_local: false }),
            // Polars workers respond to the health checks of any Ostler, so the observation stays the same.
            AnyCluster::Polars(_) => {}
        }

        // When the cluster's identity changes, Ostler tries to connect to the previous head's raylet port. If that head
        // still runs, it was not replaced, and Ostler is observing a different cluster.
        if let AnyCluster::Ray(ray) = &workload_env.cluster {
            state.former_head = mistakes.probed_heads.get(workload).map(|raylet| {
                let port = match raylet.as_str() {
                    // The wrong cluster's head is gone once the mistake is corrected. A current head accepts the
                    // connection, and a replaced head of the real cluster does not respond.
                    OTHER_RAYLET if !is_wrong_cluster => PortState::Closed,
                    address if address == OTHER_RAYLET || address == ray.raylet_address() => PortState::Open,
                    _ => PortState::Silent,
                };
                FormerHead { raylet: raylet.clone(), port }
            });
        }

        if mistakes.active_for(MistakeKind::BusyHost, workload).is_some() {
            Arc::make_mut(&mut state.nodes).push(foreign_node("started-by-hand", BUSY_HOST));
        }
        state
    }

    /// Adds to a listing the details that only the provider knows, and adds or hides machines for the active mistake.
    pub(crate) fn distort_listing(&self, provider: &ProviderId, machines: &mut Vec<CloudInstance>) {
        let mistakes = &self.mistakes;
        let fault = mistakes.provider_fault;
        let Some(cloud) = mistakes.clouds.get(provider) else { return };

        machines.retain(|machine| !mistakes.uses_wrong_account(&machine.workload));
        for machine in machines.iter_mut() {
            machine.in_named_group = cloud.groups;
            if cloud.knows_nodes && fault != Some(ProviderFault::HidesNodes) {
                let cluster = self
                    .workloads
                    .get(&machine.workload)
                    .and_then(|workload_env| workload_env.cluster.kube());
                machine.joined_as = cluster.and_then(|cluster| cluster.node_of(self.now, &machine.id));
            }
            if mistakes.active_for(MistakeKind::CannotShrink, &machine.workload).is_some()
                && fault != Some(ProviderFault::HidesRefusals)
            {
                machine.termination_blocker = Some("its group is being rolled out".to_owned());
            }
            if mistakes.is_busy_host(machine) {
                BUSY_HOST.clone_into(&mut machine.address);
            }
        }

        // The second site has one machine of each offering (kind of machine) whose maximum is above zero.
        if let Some(active) = &mistakes.active
            && matches!(active.kind, MistakeKind::SecondSite | MistakeKind::DownElsewhere)
            && let Some(workload_env) = self.workloads.get(&active.workload)
        {
            let in_named_group = cloud.groups && fault == Some(ProviderFault::ClaimsByName);
            let offerings = workload_env
                .setup
                .offerings
                .iter()
                .filter(|offering| offering.pool.provider == *provider && offering.max > 0);
            for (index, offering) in offerings.enumerate() {
                machines.push(CloudInstance { in_named_group, ..self.second_site_machine(index, offering) });
            }
        }
    }

    /// A busy machine of the second site, with the same tags as the workload's own machines.
    fn second_site_machine(&self, index: usize, offering: &Offering) -> CloudInstance {
        CloudInstance {
            id: CloudId::new(format!("{}/{}{SECOND_SITE_SUFFIX}", offering.pool.provider, offering.id)),
            workload: offering.pool.workload.clone(),
            offering: offering.id.clone(),
            // A record id of the other installation, and its first launch attempt.
            launched_for: Some((format!("i-5ec0d517-{}", index + 1).into(), 1)),
            kind: NodeKind::Worker,
            phase: CloudPhase::Running,
            // Some providers do not report the creation time.
            created_at: if index.is_multiple_of(2) { Some(crate::START - Millis::secs(3600)) } else { None },
            address: String::new(),
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
        }
    }
}

impl Mistakes {
    /// Records to which previous Ray head, if any, a published plan wants a connection attempt in the next
    /// observations. The plan asks for one while it has stopped scaling because it suspects another cluster.
    pub(crate) fn record_former_head(&mut self, workload: &WorkloadId, plan: &Plan) {
        if let Some(HoldReason::OtherCluster { former_head: Some(raylet), .. }) = &plan.report.hold {
            self.probed_heads.insert(workload.clone(), raylet.clone());
        } else {
            self.probed_heads.remove(workload);
        }
    }

    /// Filters out the machines that a mistake keeps from joining the real cluster.
    pub(crate) fn joining_machines<'m>(&self, machines: &'m [CloudInstance]) -> Cow<'m, [CloudInstance]> {
        if self.never_joining.is_empty() {
            return machines.into();
        }
        machines
            .iter()
            .filter(|machine| {
                machine.launched_for.as_ref().is_none_or(|(id, _)| !self.never_joining.contains(id))
            })
            .cloned()
            .collect()
    }

    /// Whether the machine is the host on which somebody has started a worker manually.
    pub(super) fn is_busy_host(&self, machine: &CloudInstance) -> bool {
        let Some(active) = self.active_for(MistakeKind::BusyHost, &machine.workload) else { return false };
        let Some((instance, _)) = &machine.launched_for else { return false };
        active.busy_host_launch.as_ref() == Some(instance)
    }
}

impl WorkloadEnv {
    /// Whether nothing in Ostler's stored state suggests a wrong cluster. One sign would be a switch to another cluster
    /// that none of Ostler's machines has joined yet. The other would be a machine of this offering that has no node,
    /// and is not known to belong to this cluster.
    pub(super) fn has_no_sign_of_wrong_cluster(&self, offering: &ostler_model::OfferingId) -> bool {
        let identity = &self.memory.identity;
        let is_of_offering = |id| self.records.get(id).is_some_and(|record| record.offering() == offering);
        let has_unconfirmed_switch = identity.awaits_first_node_after_switch;
        !has_unconfirmed_switch && !identity.unconfirmed.iter().any(is_of_offering)
    }
}

/// A busy node that belongs to none of Ostler's machines.
fn foreign_node(id: &str, address: &str) -> Node {
    Node {
        id: NodeId::new(id),
        cloud: Some(CloudId::new(id)),
        offering: None,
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
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}
