//! Prices that change while a scenario plays. They reach the engine in the same way as in the daemon.

use crate::world::{Site, World};
use ostler_catalogue::Prices;
use ostler_config::WorkloadConfig;
use ostler_config::scenario::{Quotes, Scenario};
use ostler_effective_config::EffectiveConfig;
use ostler_kube_sim::random::Random;
use ostler_model::{Offering, ProviderId};
use std::collections::{BTreeMap, BTreeSet};

/// What providers answer, and what has come of it.
#[derive(Debug, Clone)]
pub(crate) struct Market {
    /// The workloads that have pools with `requirements`, at the last prices.
    workloads: Vec<WorkloadConfig>,
    tables: BTreeMap<ProviderId, Prices>,
    effective: EffectiveConfig,
    random: Random,
}

impl Market {
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let workloads =
            scenario.workloads.iter().filter(|workload| workload.expansion.pools().next().is_some());
        Self {
            workloads: workloads.cloned().collect(),
            tables: BTreeMap::new(),
            effective: EffectiveConfig::default(),
            random: Random::stream(scenario.seed, "prices"),
        }
    }
}

impl World {
    /// Returns whether the configuration may have changed.
    pub(crate) fn quote(&mut self, quotes: &Quotes) -> bool {
        for provider in self.named_clouds(quotes.provider.as_ref()) {
            let market = &mut self.market;
            let table = market.tables.entry(provider.clone()).or_default();
            if let Some(Ok(new)) = quotes.table.as_deref().map(Prices::read) {
                *table = new;
            }
            let most = u64::from(quotes.wander) * 10;
            let answer = table.with_spot_scaled(|| market.random.between(1000 - most, 1000 + most));
            market.effective.live.entry(provider).or_default().update(Ok(answer), self.now);
        }
        self.expand_offerings()
    }

    /// Lets the offerings follow what the apps select. Returns whether the configuration has changed.
    pub(crate) fn follow_selectors(&mut self) -> bool {
        let mut has_changed = false;
        for workload in &self.market.workloads {
            let Some(cluster) = self.sites.get(&workload.id).and_then(|site| site.cluster.kube()) else {
                continue;
            };

            let specs = cluster.apps.values().filter(|app| app.replicas > 0).map(|app| &app.spec);
            let selected = workload.expansion.selected_by(specs, &cluster.device_classes);
            has_changed |= self.market.effective.set_selected(&workload.id, selected);
        }
        has_changed && self.expand_offerings()
    }

    fn expand_offerings(&mut self) -> bool {
        for workload in &mut self.market.workloads {
            let Some(site) = self.sites.get_mut(&workload.id) else { continue };
            let effective = &mut self.market.effective;
            effective.keep_offerings(workload, site.records.values(), site.machines.iter());
            let previous = workload.clone();
            effective.expand(workload, Some(&previous));

            site.take_offerings(workload);
            self.mistakes.configure(&workload.id, site);
            site.configured();
            site.reconfigured_at = self.now;
        }
        !self.market.workloads.is_empty()
    }
}

impl Site {
    /// Other pools stay as earlier events have left them.
    fn take_offerings(&mut self, workload: &WorkloadConfig) {
        let is_offering = |offering: &Offering| workload.expansion.may_offer(&offering.id);
        let name = |offering: &Offering| offering.id.presumed_pool().to_owned();
        let mut done = BTreeSet::new();
        for old in std::mem::take(&mut self.setup.offerings) {
            if !is_offering(&old) {
                self.setup.offerings.push(old);
            } else if done.insert(name(&old)) {
                let habits = self.habits.get(&old.id).cloned().unwrap_or_default();
                for new in workload
                    .offerings
                    .iter()
                    .map(|config| &config.offering)
                    .filter(|new| name(new) == name(&old))
                {
                    self.habits.insert(new.id.clone(), habits.clone());
                    let times = self.outdated.iter().filter(|pool| pool.selects(new)).count();
                    let launch_hash = new.launch_hash.clone() + &"+".repeat(times);
                    self.setup.offerings.push(Offering { launch_hash, ..new.clone() });
                }
            }
        }
    }
}
