//! Changes the outcome of Ostler's effects (launches, installations, drains and terminations) while a simulated
//! operator mistake is in force, and records effects that do harm. These mistakes ([`MistakeKind`]) matter here:
//!
//! - *Wrong account*: Ostler has the credentials of another cloud account, so its calls do not reach its machines.
//! - *Wrong cluster*: Ostler observes and drains another cluster than the workload's *real* one.
//! - *Cannot shrink*: the provider refuses to terminate machines.
//! - *Second site*: the provider also lists the machines of another cluster with the same configuration.
//! - *Busy host*: the provider hands out a host as a new machine, although somebody has started a Ray worker on it.

use super::observations::SECOND_SITE_SUFFIX;
use crate::cluster::AnyCluster;
use crate::environment::{Environment, WorkloadEnv};
use ostler_config::scenario::MistakeKind;
use ostler_lifecycle::{Effect, EffectKind, Event};
use ostler_model::{
    CloudId, EffectOutcome, Failure, FailureClass, Millis, OfferingId, RemovalCause, WorkloadId,
};
use ostler_planner::Plan;

/// The greatest age of a provider listing that a plan can be based on, under any generated faults.
const MAX_LISTING_AGE: Millis = Millis::secs(110);
/// The greatest age of a cluster observation that a plan can be based on. No fault slows those down.
const MAX_OBSERVATION_AGE: Millis = Millis::secs(15);

impl Environment {
    /// Returns the outcome of an effect that does not reach the real cluster or cloud because of a mistake. Returns
    /// `None` if the effect should run normally.
    pub(crate) fn intercept(&mut self, workload: &WorkloadId, effect: &Effect) -> Option<EffectOutcome> {
        // Without an active mistake, every effect runs normally.
        self.mistakes.active.as_ref()?;
        let is_active = |kind| self.mistakes.active_for(kind, workload).is_some();
        let refused = |class, message| Some(EffectOutcome::Failed(Failure::new(class, message)));
        match &effect.kind {
            EffectKind::Launch { .. } if is_active(MistakeKind::WrongAccount) => {
                refused(FailureClass::Denied, "no such template")
            }
            // The other account does not have this machine, so the call succeeds without effect. A call for a machine
            // of the second site is recorded as harm below.
            EffectKind::Terminate { cloud: machine_id, .. }
                if self.mistakes.uses_wrong_account(workload)
                    && !machine_id.as_str().ends_with(SECOND_SITE_SUFFIX) =>
            {
                Some(EffectOutcome::Done)
            }
            EffectKind::Terminate { .. } if is_active(MistakeKind::CannotShrink) => {
                refused(FailureClass::Transient, "a rollout")
            }
            EffectKind::Launch { .. } => {
                self.decide_whether_machine_joins(workload, effect);
                None
            }
            // The provider is taking the machine away in any case.
            EffectKind::Terminate { cause: RemovalCause::Reclaimed, .. } => None,
            EffectKind::Terminate { cloud: machine_id, .. }
            | EffectKind::Install { cloud: machine_id, .. }
                if self.runs_foreign_work(workload, machine_id) =>
            {
                self.mistakes.harm = Some(format!("somebody else's work on {machine_id} was ended"));
                Some(EffectOutcome::Done)
            }
            EffectKind::Drain { node, .. } if self.mistakes.uses_wrong_cluster(workload) => {
                self.mistakes.harm = Some(format!("node {node} was drained in another cluster"));
                Some(EffectOutcome::Done)
            }
            EffectKind::Undrain { .. } if self.mistakes.uses_wrong_cluster(workload) => {
                Some(EffectOutcome::Done)
            }
            _ => None,
        }
    }

    /// Whether the machine belongs to the second site, or is the host on which somebody has started a worker manually.
    fn runs_foreign_work(&self, workload: &WorkloadId, machine_id: &CloudId) -> bool {
        let mut machines =
            self.workloads.get(workload).into_iter().flat_map(|workload_env| &workload_env.machines);
        machine_id.as_str().ends_with(SECOND_SITE_SUFFIX)
            || machines.any(|machine| machine.id == *machine_id && self.mistakes.is_busy_host(machine))
    }

    /// Adds a launch to `never_joining`, the launches whose machines never join the real cluster, if the active mistake
    /// has that consequence. During a `BusyHost` mistake, also chooses the launch that gets the busy host.
    fn decide_whether_machine_joins(&mut self, workload: &WorkloadId, effect: &Effect) {
        let Some(workload_env) = self.workloads.get(workload) else { return };
        let has_machine = workload_env
            .machines
            .iter()
            .any(|machine| matches!(&machine.launched_for, Some((id, _)) if *id == effect.instance));
        // A retry of a launch that already has its machine changes nothing.
        if has_machine {
            return;
        }

        if self.mistakes.uses_wrong_cluster(workload)
            && self.misses_real_cluster(workload_env, &effect.offering)
        {
            self.mistakes.never_joining.insert(effect.instance.clone());
        }

        // The busy host goes to the first launch after Ostler must have observed the worker on it.
        if let Some(active) = &mut self.mistakes.active
            && active.kind == MistakeKind::BusyHost
            && active.busy_host_launch.is_none()
            && active.workload == *workload
            && self.now.since(active.since) > MAX_OBSERVATION_AGE
        {
            active.busy_host_launch = Some(effect.instance.clone());
            self.mistakes.never_joining.insert(effect.instance.clone());
        }
    }

    /// Whether a machine of the offering (kind of machine) fails to join the real cluster, if Ostler launches it while
    /// it is connected to the wrong one.
    fn misses_real_cluster(&self, workload_env: &WorkloadEnv, offering: &OfferingId) -> bool {
        let provider = workload_env
            .offering(offering)
            .and_then(|offering| self.mistakes.clouds.get(&offering.pool.provider));
        let reports_nodes = provider.is_some_and(|provider| provider.knows_nodes);
        let has_existing_groups = provider.is_some_and(|provider| provider.groups);
        let is_undetectable =
            workload_env.has_no_sign_of_wrong_cluster(offering) || self.mistakes.will_lose_store(self.now);

        match &workload_env.cluster {
            // The machine joins the real cluster. The provider reports its node, so Ostler must not terminate it.
            AnyCluster::Kube(_) if reports_nodes => false,
            // The machine joins the real cluster, where Ostler does not see it. Ostler can suspect that only from its
            // stored state, such as a recent change of the cluster's identity. Without such evidence, the machine looks
            // like one that failed to start, and terminating it is correct. It is then kept out of the real cluster, so
            // that its termination does not count as harm.
            AnyCluster::Kube(_) => is_undetectable,
            // The same holds for the machines of an existing group, such as an Auto Scaling group.
            AnyCluster::Ray(_) if has_existing_groups => is_undetectable,
            // Ostler passes these machines the address of the cluster to join, which is now the wrong one.
            AnyCluster::Ray(_) | AnyCluster::Polars(_) => true,
        }
    }

    /// Records harm if the plan drains an existing machine although Ostler must know that the provider cannot terminate
    /// machines. Drains for a spot interruption are exempt.
    pub(crate) fn detect_futile_drains(&mut self, workload: &WorkloadId, plan: &Plan) {
        let Some(active) = self.mistakes.active_for(MistakeKind::CannotShrink, workload) else { return };
        if self.now.since(active.since) < MAX_LISTING_AGE {
            return;
        }

        for step in &plan.steps {
            let Some(Event::DrainRequested { cause, .. }) = &step.event else { continue };
            let record = plan.changed.iter().find(|record| *record.id() == step.instance);
            let machine_id = record.and_then(|record| record.state().cloud_id());
            if *cause != RemovalCause::Reclaimed
                && self.machines().any(|machine| Some(&machine.id) == machine_id)
            {
                self.mistakes.harm =
                    Some(format!("{} was drained, and its provider cannot remove it", step.instance));
                return;
            }
        }
    }
}
