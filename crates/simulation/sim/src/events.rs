//! Applies the events of a scenario's timeline to the environment: provider and store faults, lost machines, and
//! configuration changes. Events that concern one cluster are passed on to that cluster.
//!
//! A pool has one or more *offerings*, which are its kinds of machine. The `pool` of an event may name either.

use crate::environment::{Environment, Suspension, WorkloadEnv, split_qualified_id};
use ostler_config::scenario::{
    BadRecords, Bounds, CallFault, Calls, Event, Kill, Outage, ProviderCall, Reclaim, Refuse, RemovePool,
    Silence, StoreFailure, Suspend,
};
use ostler_model::kube::node_labels;
use ostler_model::{
    CloudInstance, CloudPhase, FailureClass, Labels, Millis, Offering, OfferingId, PoolRef, ProviderId,
    TerminationNotice, Timestamp, WorkloadId,
};
use ostler_provider::fake::{Call, CallFaultKind, Fault};
use std::collections::BTreeSet;

impl Environment {
    /// Applies an event that does not target the Ostler process. Returns whether the configuration has changed.
    pub(crate) fn apply_event(&mut self, workload: Option<&WorkloadId>, event: &Event) -> bool {
        let now = self.now;
        let fault_ends_at = match event {
            Event::Prices(change) => return self.change_prices(change),
            Event::Calls(calls) => self.inject_call_fault(calls),
            Event::Outage(Outage { provider, lasts, .. }) => {
                for id in self.matching_providers(provider.as_ref()) {
                    self.outage_until.insert(id, now + *lasts);
                }
                now + *lasts
            }
            Event::Strays(strays) => {
                for id in self.matching_providers(strays.provider.as_ref()) {
                    self.strays_until.insert(id, now + strays.lasts);
                }
                now + strays.lasts
            }
            Event::Store(StoreFailure { fault, lasts, .. }) => {
                self.store.inject_fault(*fault, now + *lasts);
                now + *lasts
            }
            _ => match workload {
                Some(workload) => self.apply_workload_event(workload, event),
                None => now,
            },
        };
        // The invariant checks that need a fault-free period count from `faults_until`.
        if !is_demand(event) {
            self.faults_until = self.faults_until.max(fault_ends_at);
        }

        // A pool with `requirements` derives its offerings from the instance type catalogue and from the labels that
        // pods select, so new pods can add offerings.
        let offerings_changed = self.update_selected_labels();
        offerings_changed || matches!(event, Event::Bounds(_) | Event::RemovePool(_) | Event::Outdate(_))
    }

    /// Applies an event to one workload, and returns when its effect ends.
    fn apply_workload_event(&mut self, workload: &WorkloadId, event: &Event) -> Timestamp {
        let now = self.now;
        match event {
            Event::Refuse(Refuse { pool, labels, error, lasts, .. }) => {
                for offering in self.matching_offerings(workload, pool, labels) {
                    self.refused_launches.insert((workload.clone(), offering), (now + *lasts, *error));
                }
                return now + *lasts;
            }
            Event::Suspend(Suspend { pool, lasts, .. }) => {
                self.suspend_pool(workload, pool, now + *lasts);
                return now + *lasts;
            }
            Event::Kill(kill) => self.kill_machine(workload, kill),
            Event::Reclaim(reclaim) => {
                self.announce_spot_interruption(workload, reclaim);
                return now + reclaim.notice;
            }
            Event::BadRecords(BadRecords { lasts, .. }) | Event::Silence(Silence { lasts, .. }) => {
                self.bad_observations_until = self.bad_observations_until.max(now + *lasts);
            }
            _ => {}
        }

        let Some(workload_env) = self.workloads.get_mut(workload) else { return now };
        match event {
            Event::Bounds(_) | Event::RemovePool(_) | Event::Outdate(_) => {
                workload_env.change_offerings(event);
                self.mistakes.configure(workload, workload_env);
                workload_env.apply_config();
                workload_env.reconfigured_at = now;
                now
            }
            _ => workload_env.cluster.apply_event(now, event),
        }
    }

    /// The provider with this name, or all providers if `name` is `None`.
    pub(crate) fn matching_providers(&self, name: Option<&String>) -> Vec<ProviderId> {
        self.clouds.keys().filter(|id| name.is_none_or(|name| id.as_str() == name)).cloned().collect()
    }

    /// Makes the next calls to a provider fail or be delayed. Returns the time at which the fault's delay has passed.
    fn inject_call_fault(&mut self, calls: &Calls) -> Timestamp {
        let failure = match calls.fault {
            CallFault::Lost => CallFaultKind::LoseResponse,
            CallFault::Slow => CallFaultKind::Slow(calls.by),
            CallFault::Late => CallFaultKind::Lag(calls.by),
            CallFault::Queued => CallFaultKind::Queue(calls.by),
            CallFault::Failed => CallFaultKind::Refuse(FailureClass::Transient),
            CallFault::Twice => CallFaultKind::Twice,
            CallFault::Partial => CallFaultKind::Partial,
        };
        let call = match calls.call {
            ProviderCall::Launch => Call::Launch,
            ProviderCall::Terminate => Call::Terminate,
            ProviderCall::List => Call::List,
        };
        for id in self.matching_providers(calls.provider.as_ref()) {
            if let Some(cloud) = self.clouds.get_mut(&id) {
                cloud.inject_fault(Fault { call, offering: None, times: calls.times, kind: failure });
            }
        }
        self.now + calls.by
    }

    /// The offerings that an event selects by a pool or offering name and by labels.
    pub(crate) fn matching_offerings(
        &self,
        workload: &WorkloadId,
        name: &str,
        labels: &Labels,
    ) -> BTreeSet<OfferingId> {
        let name = OfferingId::from(name);
        let mut matching = BTreeSet::new();
        for offering in
            self.workloads.get(workload).into_iter().flat_map(|workload_env| &workload_env.setup.offerings)
        {
            if PoolRef::from(&name).selects(offering) && has_labels(offering, labels) {
                matching.insert(offering.id.clone());
            }
        }

        // A pool that has been removed from the configuration may still have machines.
        if labels.is_empty() {
            matching.insert(name);
        }
        matching
    }

    /// Makes the pool's provider report that another autoscaler runs the pool.
    fn suspend_pool(&mut self, workload: &WorkloadId, pool: &str, until: Timestamp) {
        let Some(workload_env) = self.workloads.get(workload) else { return };
        let pool = PoolRef::from(pool);
        let Some(offering) = workload_env.setup.offerings.iter().find(|offering| pool.selects(offering))
        else {
            return;
        };

        let key = (workload.clone(), offering.pool.name.clone());
        let new = Suspension { provider: offering.pool.provider.clone(), until };
        let suspension = self.suspended.entry(key).or_insert(new);
        suspension.until = suspension.until.max(until);
        self.changes += 1;
    }

    /// Removes the oldest running machine that the event selects, without notice.
    fn kill_machine(&mut self, workload: &WorkloadId, kill: &Kill) {
        let running = self.running_machines_by_age(workload, &kill.pool, &kill.labels);
        let victim = running
            .iter()
            .find(|machine| kill.younger_than.is_none_or(|age| machine.created_at > Some(self.now - age)));

        if let Some((provider, id)) = victim.and_then(|machine| split_qualified_id(&machine.id))
            && let Some(cloud) = self.clouds.get_mut(&provider)
        {
            cloud.kill(&id);
        }
    }

    /// Gives a termination notice to the oldest running machine that the event selects. With `whole_market`, the other
    /// selected machines of the same spot market (instance type and zone) get one too.
    fn announce_spot_interruption(&mut self, workload: &WorkloadId, reclaim: &Reclaim) {
        let running = self.running_machines_by_age(workload, &reclaim.pool, &reclaim.labels);
        let Some(oldest) = running.first() else { return };

        let at = Some(self.now + reclaim.notice);
        for machine in &running {
            let is_interrupted = machine.id == oldest.id
                || (reclaim.whole_market && machine.offering.market() == oldest.offering.market());
            if is_interrupted
                && let Some((provider, id)) = split_qualified_id(&machine.id)
                && let Some(cloud) = self.clouds.get_mut(&provider)
            {
                cloud.announce_termination(
                    &id,
                    TerminationNotice { at, reason: "spot interruption".to_owned(), is_request: false },
                );
            }
        }
    }

    /// The running machines of the pool's offerings with these labels, oldest first.
    fn running_machines_by_age(
        &mut self,
        workload: &WorkloadId,
        pool: &str,
        labels: &Labels,
    ) -> Vec<CloudInstance> {
        self.refresh_machines();
        let offerings = self.matching_offerings(workload, pool, labels);

        let machines =
            self.workloads.get(workload).into_iter().flat_map(|workload_env| &workload_env.machines);
        let mut running: Vec<CloudInstance> = machines
            .filter(|machine| offerings.contains(&machine.offering) && machine.phase == CloudPhase::Running)
            .cloned()
            .collect();
        running.sort_by_key(|machine| (machine.created_at, machine.id.clone()));
        running
    }

    /// Ends all injected faults. The demand is not changed.
    pub fn clear_faults(&mut self) {
        let now = self.now;
        self.refused_launches.clear();
        self.outage_until.clear();
        self.strays_until.clear();
        for suspension in self.suspended.values_mut() {
            suspension.until = now;
        }
        self.store.clear_fault();
        for cloud in self.clouds.values_mut() {
            cloud.cancel_faults();
        }
        for workload_env in self.workloads.values_mut() {
            workload_env.cluster.clear_faults(now);
        }
        self.faults_until = now;
    }

    /// Whether the last injected fault ended more than `duration` ago.
    pub(crate) fn is_fault_free_for(&self, duration: Millis) -> bool {
        self.now > self.faults_until + duration
    }
}

impl WorkloadEnv {
    /// Applies a `bounds`, `outdate` or `remove_pool` event to the configured offerings.
    fn change_offerings(&mut self, event: &Event) {
        match event {
            Event::Bounds(Bounds { pool, min, max, .. }) => {
                for offering in
                    self.setup.offerings.iter_mut().filter(|offering| offering.id.as_str() == pool)
                {
                    offering.min = *min;
                    offering.max = *max;
                }
            }
            Event::Outdate(outdate) => {
                // Ostler replaces the machines that were launched with another hash of the launch configuration, so any
                // change of the hash will do.
                let pool = PoolRef::from(outdate.pool.as_str());
                for offering in self.setup.offerings.iter_mut().filter(|offering| pool.selects(offering)) {
                    offering.launch_hash.push('+');
                }
                self.outdated.push(pool);
            }
            Event::RemovePool(RemovePool { pool, rename, .. }) => {
                self.removed_offerings.extend(self.offering(&pool.as_str().into()).cloned());
                match rename {
                    Some(new_name) => self.rename_offering(pool, new_name),
                    None => self.setup.offerings.retain(|offering| offering.id.as_str() != pool),
                }
            }
            _ => {}
        }

        // A rename can bring back the id of a removed offering.
        self.removed_offerings
            .retain(|removed| self.setup.offerings.iter().all(|offering| offering.id != removed.id));
    }

    fn rename_offering(&mut self, old_name: &str, new_name: &str) {
        for offering in self.setup.offerings.iter_mut().filter(|offering| offering.id.as_str() == old_name) {
            if let Some(behaviour) = self.behaviours.get(&offering.id).cloned() {
                self.behaviours.insert(OfferingId::from(new_name), behaviour);
            }
            offering.rename(new_name);
        }
    }
}

/// Whether the nodes of the offering have all of these labels.
fn has_labels(offering: &Offering, labels: &Labels) -> bool {
    let offered = node_labels(offering);
    labels.iter().all(|(key, value)| offered.get(key) == Some(value))
}

/// Whether the event only changes the demand. Every other event counts as a fault.
fn is_demand(event: &Event) -> bool {
    matches!(
        event,
        Event::Tasks(_)
            | Event::PlacementGroup(_)
            | Event::RequestResources(_)
            | Event::Pods(_)
            | Event::Apply(_)
            | Event::DaemonSet(_)
            | Event::Query(_)
    )
}
