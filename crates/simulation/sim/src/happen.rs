//! What events do to the world outside.

use crate::world::{Site, Suspension, World, split};
use ostler_config::scenario::{
    BadRecords, Bounds, CallFault, Calls, Event, Kill, Outage, ProviderCall, Reclaim, Refuse, RemovePool,
    Silence, StoreTrouble, Suspend,
};
use ostler_model::kube::node_labels;
use ostler_model::{
    CloudInstance, CloudPhase, EndNotice, FailureClass, Labels, Millis, Offering, OfferingId, PoolRef,
    ProviderId, Timestamp, WorkloadId,
};
use ostler_provider::fake::{Call, Fault, Trouble};
use std::collections::BTreeSet;

impl World {
    /// Lets an event happen, except to Ostler itself. Does the configuration change?
    pub(crate) fn happen(&mut self, workload: Option<&WorkloadId>, event: &Event) -> bool {
        let now = self.now;
        let until = match event {
            Event::Prices(quotes) => return self.quote(quotes),
            Event::Calls(calls) => self.order(calls),
            Event::Outage(Outage { provider, lasts, .. }) => {
                for id in self.named_clouds(provider.as_ref()) {
                    self.unlisted.insert(id, now + *lasts);
                }
                now + *lasts
            }
            Event::Strays(order) => {
                for id in self.named_clouds(order.provider.as_ref()) {
                    self.straying.insert(id, now + order.lasts);
                }
                now + order.lasts
            }
            Event::Store(StoreTrouble { fault, lasts, .. }) => {
                self.stores.order(*fault, now + *lasts);
                now + *lasts
            }
            _ => workload.map_or(now, |workload| self.happen_to(workload, event)),
        };
        if !is_demand(event) {
            self.troubled_until = self.troubled_until.max(until);
        }
        self.follow_selectors()
            || matches!(event, Event::Bounds(_) | Event::RemovePool(_) | Event::Outdate(_))
    }

    fn happen_to(&mut self, workload: &WorkloadId, event: &Event) -> Timestamp {
        let now = self.now;
        match event {
            Event::Refuse(Refuse { pool, labels, error, lasts, .. }) => {
                for offering in self.offerings(workload, pool, labels) {
                    self.refusing.insert((workload.clone(), offering), (now + *lasts, *error));
                }
                return now + *lasts;
            }
            Event::Suspend(Suspend { pool, lasts, .. }) => {
                self.suspend(workload, pool, now + *lasts);
                return now + *lasts;
            }
            Event::Kill(kill) => self.kill(workload, kill),
            Event::Reclaim(reclaim) => {
                self.reclaim(workload, reclaim);
                return now + reclaim.notice;
            }
            Event::BadRecords(BadRecords { lasts, .. }) | Event::Silence(Silence { lasts, .. }) => {
                self.odd_until = self.odd_until.max(now + *lasts);
            }
            _ => {}
        }
        let Some(site) = self.sites.get_mut(workload) else { return now };
        match event {
            Event::Bounds(_) | Event::RemovePool(_) | Event::Outdate(_) => {
                site.reconfigure(event);
                self.mistakes.configure(workload, site);
                site.configured();
                site.reconfigured_at = now;
                now
            }
            _ => site.cluster.happen(now, event),
        }
    }

    pub(crate) fn named_clouds(&self, name: Option<&String>) -> Vec<ProviderId> {
        let is_it = |id: &&ProviderId| name.is_none_or(|name| id.as_str() == name);
        self.clouds.keys().filter(is_it).cloned().collect()
    }

    fn order(&mut self, order: &Calls) -> Timestamp {
        let trouble = match order.fault {
            CallFault::Lost => Trouble::LoseAnswer,
            CallFault::Slow => Trouble::Slow(order.by),
            CallFault::Late => Trouble::Lag(order.by),
            CallFault::Queued => Trouble::Queue(order.by),
            CallFault::Failed => Trouble::Refuse(FailureClass::Transient),
            CallFault::Twice => Trouble::Twice,
            CallFault::Partial => Trouble::Partial,
        };
        let call = match order.call {
            ProviderCall::Launch => Call::Launch,
            ProviderCall::Terminate => Call::Terminate,
            ProviderCall::List => Call::List,
        };
        for id in self.named_clouds(order.provider.as_ref()) {
            if let Some(cloud) = self.clouds.get_mut(&id) {
                cloud.order(Fault { call, pool: None, times: order.times, trouble });
            }
        }
        self.now + order.by
    }

    /// What an event means by a pool and labels. A pool that has left the configuration may still have machines.
    pub(crate) fn offerings(
        &self,
        workload: &WorkloadId,
        name: &str,
        labels: &Labels,
    ) -> BTreeSet<OfferingId> {
        let name = OfferingId::from(name);
        let pools = self.sites.get(workload).into_iter().flat_map(|site| &site.setup.offerings);
        let has_labels = |offering: &Offering| {
            let own = node_labels(offering);
            labels.iter().all(|(key, value)| own.get(key) == Some(value))
        };
        let meant = pools.filter(|offering| PoolRef::from(&name).selects(offering) && has_labels(offering));
        meant.map(|offering| offering.id.clone()).chain(labels.is_empty().then(|| name.clone())).collect()
    }

    fn suspend(&mut self, workload: &WorkloadId, pool: &str, until: Timestamp) {
        let Some(site) = self.sites.get(workload) else { return };
        let named = PoolRef::from(pool);
        let Some(offering) = site.setup.offerings.iter().find(|offering| named.selects(offering)) else {
            return;
        };

        let key = (workload.clone(), offering.pool.name.clone());
        let new = Suspension { provider: offering.pool.provider.clone(), until };
        let suspension = self.suspended.entry(key).or_insert(new);
        suspension.until = suspension.until.max(until);
        self.changes += 1;
    }

    fn kill(&mut self, workload: &WorkloadId, kill: &Kill) {
        let running = self.oldest_first(workload, &kill.pool, &kill.labels);
        let is_young = |machine: &&CloudInstance| {
            kill.younger_than.is_none_or(|age| machine.created_at > Some(self.now - age))
        };

        if let Some((provider, id)) = running.iter().find(is_young).and_then(|machine| split(&machine.id))
            && let Some(cloud) = self.clouds.get_mut(&provider)
        {
            cloud.kill(&id);
        }
    }

    fn reclaim(&mut self, workload: &WorkloadId, reclaim: &Reclaim) {
        let running = self.oldest_first(workload, &reclaim.pool, &reclaim.labels);
        let Some(oldest) = running.first() else { return };
        let is_taken = |machine: &&CloudInstance| {
            machine.id == oldest.id || reclaim.whole_market && machine.pool.market() == oldest.pool.market()
        };

        let at = Some(self.now + reclaim.notice);
        for (provider, id) in running.iter().filter(is_taken).filter_map(|machine| split(&machine.id)) {
            if let Some(cloud) = self.clouds.get_mut(&provider) {
                cloud.announce(
                    &id,
                    EndNotice { at, reason: "spot interruption".to_owned(), is_request: false },
                );
            }
        }
    }

    /// The running machines of the pool's offerings with these labels.
    fn oldest_first(&mut self, workload: &WorkloadId, pool: &str, labels: &Labels) -> Vec<CloudInstance> {
        self.look_around();
        let offerings = self.offerings(workload, pool, labels);
        let is_meant = |machine: &&CloudInstance| {
            offerings.contains(&machine.pool) && machine.phase == CloudPhase::Running
        };

        let machines = self.sites.get(workload).into_iter().flat_map(|site| &site.machines);
        let mut running: Vec<CloudInstance> = machines.filter(is_meant).cloned().collect();
        running.sort_by_key(|machine| (machine.created_at, machine.id.clone()));
        running
    }

    /// Every fault ends. Demand stays.
    pub fn heal(&mut self) {
        let now = self.now;
        self.refusing.clear();
        self.unlisted.clear();
        self.straying.clear();
        for suspension in self.suspended.values_mut() {
            suspension.until = now;
        }
        self.stores.heal();
        self.clouds.values_mut().for_each(ostler_provider::fake::FakeCloud::cancel_faults);
        self.sites.values_mut().for_each(|site| site.cluster.heal(now));
        self.troubled_until = now;
    }

    /// Is nothing ordered to go wrong just now, nor was it within this time?
    pub(crate) fn is_calm(&self, since: Millis) -> bool {
        self.now > self.troubled_until + since
    }
}

impl Site {
    fn reconfigure(&mut self, event: &Event) {
        if let Event::RemovePool(RemovePool { pool: offering, .. }) = event {
            self.removed_pools.extend(self.pool(&offering.as_str().into()).cloned());
        }
        if let Event::Outdate(outdate) = event {
            self.outdated.push(outdate.pool.as_str().into());
        }
        for offering in &mut self.setup.offerings {
            match event {
                Event::Bounds(Bounds { pool: id, min, max, .. }) if offering.id.as_str() == id => {
                    (offering.min, offering.max) = (*min, *max);
                }
                Event::Outdate(outdate) if PoolRef::from(outdate.pool.as_str()).selects(offering) => {
                    offering.launch_hash.push('+')
                }
                Event::RemovePool(RemovePool { pool: id, rename: Some(name), .. })
                    if offering.id.as_str() == id =>
                {
                    if let Some(habits) = self.habits.get(&offering.id).cloned() {
                        self.habits.insert(OfferingId::from(name.as_str()), habits);
                    }
                    offering.rename(name);
                }
                _ => {}
            }
        }
        let removed = |id: &OfferingId| matches!(event, Event::RemovePool(RemovePool { pool: offering, rename: None, .. }) if id.as_str() == offering);
        self.setup.offerings.retain(|offering| !removed(&offering.id));
        self.removed_pools
            .retain(|former| self.setup.offerings.iter().all(|offering| offering.id != former.id));
    }
}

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
