//! An operator who acts by hand, and later takes back whatever is still in force.

use crate::simulation::Simulation;
use ostler_config::scenario::{Operate, Operation};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{DrainBudget, KubePolicy, Share};
use ostler_model::{Labels, WorkloadId, WorkloadPolicy};
use ostler_planner::{Action, Overrides};

impl Simulation {
    pub(crate) fn operate(&mut self, workload: &WorkloadId, order: &Operate) {
        let until = self.world.now + order.lasts;
        self.world.operated_until = self.world.operated_until.max(Some(until));
        self.world.troubled_until = self.world.troubled_until.max(until);

        let record = self.target(workload, order);
        let id = record.as_ref().map(|record| record.id().clone());
        let action = match order.action {
            Operation::Pause => Some(Action::Pause),
            Operation::PauseDisruption => Some(Action::PauseDisruption),
            Operation::Protect => id.map(Action::Protect),
            Operation::Drain => id.map(Action::Drain),
            Operation::Cap => Some(Action::Cap { pool: order.pool.as_str().into(), max: order.max }),
            Operation::Annotate => return self.annotate(workload, record.as_ref()),
            Operation::DisableScaleDown => {
                return self.change_policy(workload, |policy| policy.scale_down = false);
            }
            Operation::ZeroBudget => {
                return self.change_policy(workload, |policy| policy.budgets.push(zero_budget()));
            }
        };
        action.into_iter().for_each(|action| self.send(workload, action));
    }

    /// The oldest node of the pool. An action that can stop a drain prefers a draining node, so that vetoes are tested.
    fn target(&self, workload: &WorkloadId, order: &Operate) -> Option<Instance> {
        let site = self.world.sites.get(workload)?;
        let offerings = self.world.offerings(workload, &order.pool, &Labels::default());
        let oldest = |state: StateName| {
            let records = site.records.values().filter(|record| offerings.contains(record.offering()));
            records
                .filter(|record| record.state().name() == state)
                .min_by_key(|record| record.serial())
                .cloned()
        };

        let can_stop_a_drain = order.action != Operation::Drain && site.cluster.kube().is_some();
        oldest(StateName::Draining).filter(|_| can_stop_a_drain).or_else(|| oldest(StateName::Running))
    }

    fn annotate(&mut self, workload: &WorkloadId, record: Option<&Instance>) {
        if let Some(cluster) = self.world.sites.get_mut(workload).and_then(|site| site.cluster.kube_mut()) {
            cluster.annotated.extend(record.and_then(|record| record.state().node()).cloned());
        }
    }

    fn change_policy(&mut self, workload: &WorkloadId, change: fn(&mut KubePolicy)) {
        let Some(site) = self.world.sites.get_mut(workload) else { return };
        site.usual_policy.get_or_insert_with(|| site.setup.policy.workload.clone());
        if let WorkloadPolicy::Kubernetes(policy) = &mut site.setup.policy.workload {
            change(policy);
        }
        self.reconfigured();
    }

    fn restore_policies(&mut self) {
        let mut has_changed = false;
        for site in self.world.sites.values_mut() {
            if let Some(usual) = site.usual_policy.take() {
                site.setup.policy.workload = usual;
                has_changed = true;
            }
        }
        if has_changed {
            self.reconfigured();
        }
    }

    /// A request may be lost, and an old store may bring an action back, so this goes by what the store holds.
    pub(crate) fn take_back_actions(&mut self) {
        if self.world.operated_until.is_none_or(|until| self.world.now < until) {
            return;
        }
        self.world.kube_clusters().for_each(|cluster| cluster.annotated.clear());
        self.restore_policies();

        let sites = self.world.sites.iter();
        let due: Vec<_> =
            sites.filter_map(|(id, site)| Some((id.clone(), undo(&site.memory.overrides)?))).collect();
        for (workload, action) in due {
            self.world.troubled_until = self.world.troubled_until.max(self.world.now);
            self.send(&workload, action);
        }
    }

    pub(crate) fn send(&mut self, workload: &WorkloadId, action: Action) {
        let (clock, is_awake) = (self.clock(), self.world.now >= self.paused_until);
        if let Some(shell) = self.shell.as_mut().filter(|_| is_awake) {
            let input = shell.act(clock, workload, action);
            self.tell(input);
        }
    }
}

fn zero_budget() -> DrainBudget {
    DrainBudget {
        nodes: Share::Count(0),
        per: None,
        reasons: [].into(),
        windows: Vec::new(),
        within: None,
        labels: Labels::default(),
    }
}

fn undo(overrides: &Overrides) -> Option<Action> {
    let unprotect = overrides.protected.first().cloned().map(Action::Unprotect);
    let uncap = overrides.caps.keys().next().cloned().map(Action::Uncap);
    overrides.has_a_pause().then_some(Action::Resume).or(unprotect).or(uncap)
}
