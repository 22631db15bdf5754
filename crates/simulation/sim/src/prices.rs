//! Simulates changing prices, and recomputes the offerings of pools with `requirements` when prices or pod selectors
//! change. The offerings are derived by [`EffectiveConfig`], as in the daemon.
//!
//! An offering is one kind of machine that a pool can launch. A pool with `requirements` does not list its offerings,
//! but gets one for each matching instance type of the catalogue.

use crate::environment::{Environment, WorkloadEnv};
use ostler_catalogue::Prices;
use ostler_config::WorkloadConfig;
use ostler_config::scenario::{PriceChange, Scenario};
use ostler_effective_config::EffectiveConfig;
use ostler_engine::WorkloadSetup;
use ostler_kube_sim::random::Random;
use ostler_model::{Offering, ProviderId};
use ostler_planner::NARROWING_THRESHOLD;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Moves the offerings of each pool with `requirements` into a source, so that the engine gets them as in the daemon.
/// A small setup stays as it is, and so does one from a recording in which the pools' offerings are interleaved.
pub(crate) fn use_offering_sources(setup: &mut WorkloadSetup) {
    let runs = || setup.offerings.chunk_by(|a, b| a.is_from_catalogue() && a.pool == b.pool);
    let from_catalogue = Vec::from_iter(runs().filter(|run| run[0].is_from_catalogue()));
    let names = BTreeSet::from_iter(from_catalogue.iter().map(|run| run[0].pool.name.as_str()));
    let count: usize = from_catalogue.iter().map(|run| run.len()).sum();
    let has_other_ids = from_catalogue
        .iter()
        .copied()
        .flatten()
        .any(|offering| offering.id.presumed_pool() != offering.pool.name.as_str());
    if count <= NARROWING_THRESHOLD || names.len() < from_catalogue.len() || has_other_ids {
        return;
    }

    for run in from_catalogue {
        setup.sources.insert(run[0].pool.name.clone(), Arc::new(run.to_vec()));
    }
    setup.offerings = runs().map(|run| run[0].clone()).collect();
}

/// The providers' prices, and the configuration that is derived from them.
#[derive(Debug, Clone)]
pub(crate) struct Market {
    /// The workloads that have pools with `requirements`, with their offerings at the latest prices.
    workloads: Vec<WorkloadConfig>,
    /// The price table of each provider, before the random variation of spot prices.
    tables: BTreeMap<ProviderId, Prices>,
    effective: EffectiveConfig,
    random: Random,
}

impl Market {
    pub(crate) fn new(scenario: &Scenario) -> Self {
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

impl Environment {
    /// Applies a `prices` event. Returns whether the configuration may have changed.
    pub(crate) fn change_prices(&mut self, change: &PriceChange) -> bool {
        for provider in self.matching_providers(change.provider.as_ref()) {
            let market = &mut self.market;
            let table = market.tables.entry(provider.clone()).or_default();
            if let Some(Ok(new)) = change.table.as_deref().map(Prices::parse) {
                *table = new;
            }

            // `wander` is in percent: with 5, each spot price is scaled by a random 950 to 1050 thousandths.
            let max_deviation = u64::from(change.wander) * 10;
            let prices =
                table.with_spot_scaled(|| market.random.between(1000 - max_deviation, 1000 + max_deviation));
            market.effective.live.entry(provider).or_default().update(Ok(prices), self.now);
        }
        self.expand_offerings()
    }

    /// Updates the offerings for the labels that the Kubernetes apps now select. Returns whether the configuration has
    /// changed.
    pub(crate) fn update_selected_labels(&mut self) -> bool {
        let mut has_changed = false;
        for workload in &self.market.workloads {
            let Some(cluster) =
                self.workloads.get(&workload.id).and_then(|workload_env| workload_env.cluster.kube())
            else {
                continue;
            };

            let specs = cluster.apps.values().filter(|app| app.replicas > 0).map(|app| &app.spec);
            let selected = workload.expansion.selected_by(specs, &cluster.device_classes);
            has_changed |= self.market.effective.set_selected(&workload.id, selected);
        }
        has_changed && self.expand_offerings()
    }

    /// Recomputes the offerings of all pools with `requirements`. Returns whether there are any such pools.
    fn expand_offerings(&mut self) -> bool {
        for workload in &mut self.market.workloads {
            let Some(workload_env) = self.workloads.get_mut(&workload.id) else { continue };
            let effective = &mut self.market.effective;
            // Offerings that are in use must stay configured, or the planner would remove their machines.
            effective.keep_offerings(workload, workload_env.records.values(), workload_env.machines.iter());
            let previous = workload.clone();
            effective.expand(workload, Some(&previous));

            workload_env.replace_offerings(workload);
            self.mistakes.configure(&workload.id, workload_env);
            workload_env.apply_config();
            workload_env.reconfigured_at = self.now;
        }
        !self.market.workloads.is_empty()
    }
}

impl WorkloadEnv {
    /// Replaces the offerings of pools with `requirements` by those in `workload`. Other pools keep the changes that
    /// earlier events have made.
    fn replace_offerings(&mut self, workload: &WorkloadConfig) {
        let offerings: Vec<Offering> = workload.all_offerings().collect();
        let mut replaced_pools = BTreeSet::new();
        for old in std::mem::take(&mut self.setup.offerings) {
            if !workload.expansion.may_offer(&old.id) {
                self.setup.offerings.push(old);
                continue;
            }

            // All new offerings of a pool take the position and the machine behaviour of its first old offering.
            let pool = old.id.presumed_pool();
            if !replaced_pools.insert(pool.to_owned()) {
                continue;
            }
            let behaviour = self.behaviours.get(&old.id).cloned().unwrap_or_default();
            for new in offerings.iter().filter(|new| new.id.presumed_pool() == pool) {
                self.behaviours.insert(new.id.clone(), behaviour.clone());

                // Each earlier `outdate` event has appended a `+` to the hash of the launch configuration. Repeat that,
                // so that a change of prices does not change which machines are outdated.
                let outdate_count = self.outdated.iter().filter(|target| target.selects(new)).count();
                let launch_hash = new.launch_hash.clone() + &"+".repeat(outdate_count);
                self.setup.offerings.push(Offering { launch_hash, ..new.clone() });
            }
        }
    }
}
