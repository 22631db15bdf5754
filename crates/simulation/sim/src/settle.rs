//! The end of a fault-injection run: all faults stop, and the clusters must come to rest.

use crate::check;
use crate::cluster::Progress;
use crate::simulation::{Broken, Next, Simulation};
use crate::world::Site;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Millis, NodeId, WorkloadPolicy};
use ostler_planner::Reason;
use ostler_scaling::kubernetes::problem::Keep;

impl Simulation {
    /// All faults end: runs until every request that can be served is served and no plan changes anything for `quiet`.
    /// Then nobody asks for anything any more, and only the minimums may remain.
    ///
    /// # Errors
    /// A promise that did not hold, or no quiet in time.
    pub fn settle(&mut self, quiet: Millis, within: Millis) -> Result<(), Broken> {
        self.crashes.clear();
        self.queue.retain(|_, next| !matches!(next, Next::Happen(_)));
        self.run_until(self.world.now.max(self.paused_until))?;
        self.end_mistake();
        self.world.heal();
        self.trace.say(self.world.now, || "all faults end".to_owned());
        self.quiet(quiet, within)?;
        self.world.sites.values_mut().for_each(|site| site.cluster.forget_demand());
        self.trace.say(self.world.now, || "nobody asks for anything any more".to_owned());
        self.quiet(quiet, within)?;
        check::settled(&self.world, self.clock())
    }

    fn quiet(&mut self, quiet: Millis, within: Millis) -> Result<(), Broken> {
        let mut begin = self.world.now;
        let (mut busy_at, mut served) = (begin, self.served_requests());
        while self.world.now.since(self.changed_at.max(busy_at)) < quiet {
            if self.has_work() {
                busy_at = self.world.now;
            }
            if self.world.now.since(begin) > within {
                // A long queue on a node of a removed pool may outlast the limit, with nothing for Ostler to do.
                let is_worked_off = core::mem::replace(&mut served, self.served_requests()) < served
                    && self.world.now.since(self.changed_at) >= Millis(within.0 / 2);
                if is_worked_off || self.stop_expiring_nodes() {
                    begin = self.world.now;
                    continue;
                }
                let what = format!("no quiet {within} after all faults have ended");
                return Err(Broken { at: self.world.now, check: "quiet", what });
            }
            self.run_until(self.world.now + Millis::secs(5))?;
        }
        Ok(())
    }

    /// Takes `max_age` off the pools that are busy with renewals, and returns whether there are any. If the ages of several
    /// nodes are spread evenly, one of them is always being renewed, as the user asked. The cluster must then come to rest
    /// without that setting.
    fn stop_expiring_nodes(&mut self) -> bool {
        let mut has_changed = false;
        for site in self.world.sites.values_mut() {
            let WorkloadPolicy::Kubernetes(policy) = &mut site.setup.policy.workload else { continue };
            for (pool, rules) in &mut policy.pools {
                let records = site.records.values().filter(|record| {
                    pool.is_either(record.offering(), &record.offering().presumed_pool().into())
                });
                if rules.max_age.is_some_and(|max_age| are_renewed_when_due(records, max_age)) {
                    rules.max_age = None;
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.trace.say(self.world.now, || "nodes no longer expire".to_owned());
            self.reconfigured();
        }
        has_changed
    }

    fn served_requests(&self) -> usize {
        let requests = self.world.sites.values().flat_map(|site| site.cluster.served(self.world.now));
        requests.filter(|request| request.progress != Progress::Waiting).count()
    }

    /// Does anything wait that can be served, or start, or run that comes to its end?
    fn has_work(&self) -> bool {
        let waits = |site| check::neglected(&self.world, site).next().is_some();
        let starts =
            |site: &Site| site.records.values().any(|one| one.state().name() == StateName::Allocated);
        // The wait after failed drains grows beyond every setting. A node with pods may stay for good.
        let rests = |site: &Site| {
            let mut nodes =
                site.memory.kube.nodes.iter().filter_map(|(id, node)| node.failed_drains.map(|_| id));
            let is_kept = |node: &NodeId| {
                let mut reports =
                    self.plans.get(&site.setup.workload).into_iter().flat_map(|plan| &plan.report.instances);
                let rest = Some(Reason::NodeKept { why: Keep::DrainFailed });
                reports.any(|one| one.node.as_ref() == Some(node) && one.reason == rest)
            };
            site.cluster
                .kube()
                .is_some_and(|cluster| nodes.any(|node| !cluster.has_pods(node) && is_kept(node)))
        };
        self.world
            .sites
            .values()
            .any(|site| site.cluster.is_busy() || starts(site) || rests(site) || waits(site))
    }
}

/// Whether some of these machines were removed for their age, and none of them too early.
fn are_renewed_when_due<'a>(records: impl Iterator<Item = &'a Instance>, max_age: Millis) -> bool {
    let mut has_expired = false;
    for record in records.filter(|record| record.state().end_cause() == Some(EndCause::Expired)) {
        // The record of an adopted machine is younger than its node.
        let Some(first) = record.history().first().filter(|first| first.state == StateName::Queued) else {
            continue;
        };
        if record.since().since(first.at) < max_age {
            return false;
        }
        has_expired = true;
    }
    has_expired
}
