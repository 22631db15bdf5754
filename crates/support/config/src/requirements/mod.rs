//! Pools with `requirements`, which select instance types by their labels, as a Karpenter NodePool does.
//!
//! Such a pool is first read like any other, as a single offering (one kind of machine) without an instance type. That
//! offering is only a template: `expand.rs` turns it into one for each matching instance type, capacity type and
//! zone, once when the file is read, and again whenever prices change. The known types and their prices are in a
//! *catalogue*.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

mod adopt;
pub(crate) mod architectures;
mod checks;
mod excluded;
mod expand;
mod expanded_pool;
mod kubelet;
mod labels;
mod open_labels;
mod pool_requirements;
mod prices;
mod value;

pub use expand::{Expansion, Selected};
pub use expanded_pool::ExpandedPool;
pub(crate) use kubelet::KubeletSettings;
pub(crate) use prices::DiscountRule;
pub use prices::PriceConfig;

use crate::configuration::WorkloadConfig;
use crate::limits;
use crate::ostler::ReadFile;
use crate::providers::{ProviderConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Settings, settings};
use ostler_catalogue::Requirement;
use ostler_model::kube::ZONE;
use pool_requirements::PoolRequirements;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of pools with `requirements` in a workload. Each may expand to thousands of offerings.
pub const MAX_POOLS: usize = 200;

settings! {
    /// Selects the instance types of a pool by their labels, as in a Karpenter NodePool.
    struct RequirementsSetting("") {
        /// Which machines the pool may launch, in the keys and operators of Karpenter: a list of `{key, operator,
        /// values}`. Ostler then knows their types, sizes and prices, and any `resources` that the pool sets apply to
        /// every type. For the provider types `aws`, `nodeclaims` and `kwok`. See `docs/guides/machines.md`.
        requirements: Option<Vec<Requirement>> = ("the pool describes its machines itself"), common;
    }
}

/// Validates the pools that have `requirements`, and replaces them with their offerings. `cursor` points at the
/// workload. A pool whose provider is unknown or has no valid prices stays unexpanded, and so do all pools if there are
/// more than [`MAX_POOLS`]; each of these is reported as an error.
pub(crate) fn expand(
    workload: WorkloadConfig,
    cursor: &Cursor<'_>,
    providers: &Providers,
    providers_cursor: &Cursor<'_>,
    read_file: ReadFile<'_>,
) -> WorkloadConfig {
    let pools_cursor = cursor.key("pools");

    // Count the pools first, so that too many are refused before any work is done on them.
    let names = workload.offerings.iter().map(|pool_template| pool_template.offering.id.as_str());
    let mut with_requirements = names.filter(|name| pools_cursor.key(name).key("requirements").is_set());
    if let Some(name) = with_requirements.nth(MAX_POOLS) {
        let message = format!("{pools_cursor} has more than {MAX_POOLS} pools with `requirements`");
        pools_cursor.key(name).error(Code::OutOfRange, message, "");
        return workload;
    }

    let mut by_pool = BTreeMap::new();
    let mut catalogues = BTreeMap::new();
    for pool_template in &workload.offerings {
        let pool_cursor = pools_cursor.key(pool_template.offering.id.as_str());
        let requirements_cursor = pool_cursor.key("requirements");
        let provider_id = &pool_template.offering.pool.provider;
        let Some(requirements) = <RequirementsSetting as Settings>::read(&pool_cursor).requirements else {
            continue;
        };
        let Some(provider) = providers.get(provider_id) else { continue };

        let Some(prices) = provider.prices() else {
            let message =
                format!("{requirements_cursor} needs a provider of type `aws`, `nodeclaims` or `kwok`");
            let hint = "describe the machines with `resources`";
            cursor.file.error(Code::Conflict, requirements_cursor.key_location, message, hint);
            continue;
        };
        checks::check_conflicts(&workload, &pool_cursor);

        // Load the price table of each provider only once.
        let catalogue = catalogues
            .entry(provider_id)
            .or_insert_with(|| prices.load(&providers_cursor.key(provider_id.as_str()), read_file));
        let Some(mut catalogue) = catalogue.clone() else { continue };

        // The user's price table (`catalogue.own`) may cover several regions, so make sure that it has prices for
        // this pool.
        let mut zones_and_regions = ostler_catalogue::listed_values(&requirements, ZONE).unwrap_or_default();
        if let ProviderConfig::Aws(aws) = provider {
            catalogue.own = catalogue.own.in_region(&aws.region).into();
            zones_and_regions.push(&aws.region);
        }
        prices::warn_if_for_other_region(&catalogue.own, &zones_and_regions, &requirements_cursor);

        // A followed pool was converted from a Karpenter NodePool by `follow_node_pools`, and its requirements were
        // validated then.
        let pool =
            PoolRequirements::new(requirements, pool_template, &pool_cursor, &workload, provider, catalogue);
        if !pool.is_followed {
            checks::check_requirements(&pool, &requirements_cursor, provider);
        }
        by_pool.insert(pool_template.offering.id.clone(), Arc::new(pool));
    }
    if by_pool.is_empty() {
        return workload;
    }

    // The workload's limits count sizes and prices, which are known only after the expansion.
    let workload = expand::expand_initially(workload, by_pool);
    if workload.expansion.problems.is_empty() && workload.policy.limits.is_some() {
        limits::check(&workload.policy, cursor, &workload.extreme_offerings());
    }
    workload
}
