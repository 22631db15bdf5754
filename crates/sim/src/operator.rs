//! An operator who acts by hand, and later takes back whatever is still in force.

use crate::simulation::Simulation;
use ostler_config::scenario::{Operate, Operation};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::WorkloadId;
use ostler_planner::{Action, Overrides};

impl Simulation {
    pub(crate) fn operate(&mut self, workload: &WorkloadId, order: &Operate) {
        let until = self.world.now + order.lasts;
        self.world.operated_until = self.world.operated_until.max(Some(until));
        self.world.troubled_until = self.world.troubled_until.max(until);
        let records = self.world.sites.get(workload).into_iter().flat_map(|site| site.records.values());
        let runs =
            |i: &&Instance| i.offering().as_str() == order.pool && i.state().name() == StateName::Running;
        let oldest = records.filter(runs).min_by_key(|i| i.serial()).map(|i| i.id().clone());
        let action = match order.action {
            Operation::Pause => Some(Action::Pause),
            Operation::Protect => oldest.map(Action::Protect),
            Operation::Drain => oldest.map(Action::Drain),
            Operation::Cap => Some(Action::Cap { pool: order.pool.as_str().into(), max: order.max }),
        };
        action.into_iter().for_each(|action| self.send(workload, action));
    }

    /// A request may be lost, and an old store may bring an action back, so this goes by what the store holds.
    pub(crate) fn take_back_actions(&mut self) {
        if self.world.operated_until.is_none_or(|until| self.world.now < until) {
            return;
        }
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

fn undo(overrides: &Overrides) -> Option<Action> {
    let unprotect = overrides.protected.first().cloned().map(Action::Unprotect);
    let uncap = overrides.caps.keys().next().cloned().map(Action::Uncap);
    overrides.paused.then_some(Action::Resume).or(unprotect).or(uncap)
}
