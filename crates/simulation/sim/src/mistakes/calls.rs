//! What becomes of Ostler's calls during a mistake, and which of them do harm.

use super::shown::STRANGER;
use crate::cluster::AnyCluster;
use crate::world::World;
use ostler_config::scenario::MistakeKind;
use ostler_lifecycle::{Act, Effect, Event};
use ostler_model::{CloudId, EffectOutcome, EndCause, Failure, FailureClass, Millis, WorkloadId};
use ostler_planner::{Plan, Step};

/// No observation that a plan rests on is older, whatever the faults of a random day.
const KNOWN_AFTER: Millis = Millis::secs(110);
/// The same for an observation of the cluster, which is never slow.
const SEEN_AFTER: Millis = Millis::secs(15);

impl World {
    /// The outcome of an effect that a mistake keeps from the real cluster or cloud.
    pub(crate) fn intercept(&mut self, workload: &WorkloadId, effect: &Effect) -> Option<EffectOutcome> {
        self.mistakes.active.as_ref()?;
        let is = |kind| self.mistakes.is(kind, workload).is_some();
        let refused = |class, message| Some(EffectOutcome::Failed(Failure::new(class, message)));
        match &effect.act {
            Act::Launch { .. } if is(MistakeKind::WrongAccount) => {
                refused(FailureClass::Denied, "no such template")
            }
            Act::Terminate { cloud, .. }
                if self.mistakes.hides_machines(workload) && !cloud.as_str().ends_with(STRANGER) =>
            {
                Some(EffectOutcome::Done)
            }
            Act::Terminate { .. } if is(MistakeKind::CannotShrink) => {
                refused(FailureClass::Transient, "a rollout")
            }
            Act::Launch { .. } => {
                self.direct(workload, effect);
                None
            }
            Act::Terminate { cause: EndCause::Reclaimed, .. } => None,
            Act::Terminate { cloud, .. } | Act::Install { cloud, .. }
                if self.is_somebody_elses(workload, cloud) =>
            {
                self.mistakes.harm = Some(format!("somebody else's work on {cloud} was ended"));
                Some(EffectOutcome::Done)
            }
            Act::Drain { node, .. } if self.mistakes.misdirects(workload) => {
                self.mistakes.harm = Some(format!("node {node} was drained in another cluster"));
                Some(EffectOutcome::Done)
            }
            Act::Undrain { .. } if self.mistakes.misdirects(workload) => Some(EffectOutcome::Done),
            _ => None,
        }
    }

    fn is_somebody_elses(&self, workload: &WorkloadId, cloud: &CloudId) -> bool {
        let machines = self.sites.get(workload).into_iter().flat_map(|site| &site.machines);
        cloud.as_str().ends_with(STRANGER)
            || machines
                .filter(|machine| machine.id == *cloud)
                .any(|one| self.mistakes.is_on_the_busy_host(one))
    }

    /// Decides whether a new machine joins the real cluster.
    fn direct(&mut self, workload: &WorkloadId, effect: &Effect) {
        let Some(site) = self.sites.get(workload) else { return };
        let is_named = |name: &Option<_>| matches!(name, Some((id, _)) if *id == effect.instance);
        if site.machines.iter().any(|machine| is_named(&machine.launched_for)) {
            return;
        }
        let cloud = site.pool(&effect.pool).and_then(|pool| self.mistakes.clouds.get(&pool.pool.provider));
        let (in_a_group, knows_nodes) =
            cloud.map_or((false, false), |cloud| (cloud.groups, cloud.knows_nodes));
        let cannot_know = site.cannot_know_better(&effect.pool) || self.mistakes.loses_the_store(self.now);
        let is_astray = match &site.cluster {
            _ if !self.mistakes.misdirects(workload) => false,
            AnyCluster::Kube(_) if knows_nodes => false,
            // These join the real cluster whichever one Ostler observes. With a new store and an empty pool, no autoscaler
            // can tell that from a machine that never joins, so such a machine does not join here.
            AnyCluster::Kube(_) => cannot_know,
            AnyCluster::Ray(_) if in_a_group => cannot_know,
            // Ostler tells them where to join.
            AnyCluster::Ray(_) | AnyCluster::Polars(_) => true,
        };
        let gets_the_busy_host = self.mistakes.active.as_mut().filter(|active| {
            let is_free = active.kind == MistakeKind::BusyHost && active.occupied.is_none();
            is_free && active.workload == *workload && self.now.since(active.since) > SEEN_AFTER
        });
        let is_occupied =
            gets_the_busy_host.map(|active| active.occupied = Some(effect.instance.clone())).is_some();
        if is_astray || is_occupied {
            self.mistakes.astray.insert(effect.instance.clone());
        }
    }

    /// A drain is in vain if its machine exists, and the provider has long been unable to remove any.
    pub(crate) fn judge_drains(&mut self, workload: &WorkloadId, plan: &Plan) {
        let stuck = self.mistakes.is(MistakeKind::CannotShrink, workload);
        if stuck.is_none_or(|active| self.now.since(active.since) < KNOWN_AFTER) {
            return;
        }
        let drains = |event: &Event| matches!(event, Event::DrainRequested { cause, .. } if *cause != EndCause::Reclaimed);
        let exists = |step: &&Step| {
            let record = plan.changed.iter().find(|record| *record.id() == step.instance);
            let cloud = record.and_then(|record| record.state().cloud());
            self.machines().any(|machine| Some(&machine.id) == cloud)
        };
        if let Some(step) =
            plan.steps.iter().filter(exists).find(|step| step.event.as_ref().is_some_and(drains))
        {
            self.mistakes.harm =
                Some(format!("{} was drained, and its provider cannot remove it", step.instance));
        }
    }
}
