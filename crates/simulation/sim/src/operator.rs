//! Simulates a human operator who pauses Ostler, protects or drains a node, caps a pool or changes the policy. When the
//! last `operate` event has expired, the operator undoes everything that is still in force.
//!
//! A pause, a protection and a cap are *overrides*: Ostler keeps them in its state store until they are undone.

use crate::simulation::Simulation;
use ostler_config::scenario::{Operate, Operation};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{DrainBudget, KubePolicy, NodeAllowance};
use ostler_model::{Labels, WorkloadId, WorkloadPolicy};
use ostler_planner::{Action, Overrides};

impl Simulation {
    /// Applies an `operate` event of the scenario.
    pub(crate) fn apply_operator_action(&mut self, workload: &WorkloadId, event: &Operate) {
        let until = self.env.now + event.lasts;
        self.env.operator_actions_until = self.env.operator_actions_until.max(Some(until));
        self.env.faults_until = self.env.faults_until.max(until);

        let record = self.target_record(workload, event);
        let id = record.as_ref().map(|record| record.id().clone());
        let action = match event.action {
            Operation::Pause => Some(Action::Pause),
            Operation::PauseDisruption => Some(Action::PauseDisruption),
            Operation::Protect => id.map(Action::Protect),
            Operation::Drain => id.map(Action::Drain),
            Operation::Cap => Some(Action::Cap { pool: event.pool.as_str().into(), max: event.max }),
            Operation::Annotate => return self.annotate(workload, record.as_ref()),
            Operation::DisableScaleDown => {
                return self.change_policy(workload, |policy| policy.scale_down = false);
            }
            Operation::ZeroBudget => {
                return self.change_policy(workload, |policy| policy.drain_budgets.push(zero_budget()));
            }
        };
        if let Some(action) = action {
            self.send_action(workload, action);
        }
    }

    /// Chooses the machine that an action applies to, and returns Ostler's record of it. That is the oldest running
    /// machine in the event's pool, unless there is a draining one whose drain the action can stop.
    fn target_record(&self, workload: &WorkloadId, event: &Operate) -> Option<Instance> {
        let workload_env = self.env.workloads.get(workload)?;
        let offerings = self.env.matching_offerings(workload, &event.pool, &Labels::default());
        let oldest_in_state = |state: StateName| {
            workload_env
                .records
                .values()
                .filter(|record| offerings.contains(record.offering()) && record.state().name() == state)
                .min_by_key(|record| record.serial())
                .cloned()
        };

        // Prefer a draining node if the action can stop a drain, so that this case gets tested.
        let can_stop_a_drain = event.action != Operation::Drain && workload_env.cluster.kube().is_some();
        if can_stop_a_drain && let Some(record) = oldest_in_state(StateName::Draining) {
            return Some(record);
        }
        oldest_in_state(StateName::Running)
    }

    /// Sets `ostler.dev/do-not-disrupt` on the record's node.
    fn annotate(&mut self, workload: &WorkloadId, record: Option<&Instance>) {
        if let Some(cluster) =
            self.env.workloads.get_mut(workload).and_then(|workload_env| workload_env.cluster.kube_mut())
            && let Some(node) = record.and_then(|record| record.state().node())
        {
            cluster.do_not_disrupt_nodes.insert(node.clone());
        }
    }

    /// Changes the policy of a Kubernetes workload, and saves the original for [`Self::restore_policies`].
    fn change_policy(&mut self, workload: &WorkloadId, change: fn(&mut KubePolicy)) {
        let Some(workload_env) = self.env.workloads.get_mut(workload) else { return };
        workload_env.original_policy.get_or_insert_with(|| workload_env.setup.policy.workload.clone());
        if let WorkloadPolicy::Kubernetes(policy) = &mut workload_env.setup.policy.workload {
            change(policy);
        }
        self.reload_config();
    }

    fn restore_policies(&mut self) {
        let mut has_changed = false;
        for workload_env in self.env.workloads.values_mut() {
            if let Some(original) = workload_env.original_policy.take() {
                workload_env.setup.policy.workload = original;
                has_changed = true;
            }
        }
        if has_changed {
            self.reload_config();
        }
    }

    /// Undoes the operator's actions once they have expired. Runs on every tick.
    pub(crate) fn undo_operator_actions(&mut self) {
        if self.env.operator_actions_until.is_none_or(|until| self.env.now < until) {
            return;
        }
        for cluster in self.env.kube_clusters() {
            cluster.do_not_disrupt_nodes.clear();
        }
        self.restore_policies();

        // A request to undo may be lost, and restoring a backup of the store may bring an override back. So on each
        // tick, undo one of the overrides that the store still holds.
        let mut undos = Vec::new();
        for (workload, workload_env) in &self.env.workloads {
            if let Some(action) = next_undo(&workload_env.memory.overrides) {
                undos.push((workload.clone(), action));
            }
        }
        for (workload, action) in undos {
            self.env.faults_until = self.env.faults_until.max(self.env.now);
            self.send_action(&workload, action);
        }
    }

    /// Sends an operator's action to Ostler. The action is lost if Ostler is down or frozen.
    pub(crate) fn send_action(&mut self, workload: &WorkloadId, action: Action) {
        let clock = self.clock();
        if self.env.now >= self.paused_until
            && let Some(process) = &mut self.process
        {
            let input = process.operator_request(clock, workload, action);
            self.feed_engine(input);
        }
    }
}

/// A disruption budget that allows no drains at any time.
fn zero_budget() -> DrainBudget {
    DrainBudget {
        nodes: NodeAllowance::Count(0),
        per: None,
        reasons: [].into(),
        windows: Vec::new(),
        within: None,
        labels: Labels::default(),
    }
}

/// The action that removes one of the overrides, or `None` if there are none left.
fn next_undo(overrides: &Overrides) -> Option<Action> {
    if overrides.is_paused_in_any_way() {
        return Some(Action::Resume);
    }
    if let Some(instance) = overrides.protected.first() {
        return Some(Action::Unprotect(instance.clone()));
    }
    overrides.caps.keys().next().cloned().map(Action::Uncap)
}
