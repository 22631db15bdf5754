//! Pools that say what they want in place of which machines they have.
//!
//! Such a pool is first read like any other. It then stands in for its offerings, which `expand.rs` puts in its place: once when
//! the file is read, and again whenever prices change.

mod adopt;
pub(crate) mod architectures;
mod excluded;
mod expand;
mod kubelet;
mod labels;
mod open_labels;
mod prices;
mod value;
mod wanted;

pub use expand::{Expansion, Selected};
pub(crate) use kubelet::KubeletSettings;
pub(crate) use prices::DiscountRule;
pub use prices::PriceConfig;

use crate::configuration::WorkloadConfig;
use crate::limits;
use crate::ostler::ReadFile;
use crate::providers::{ProviderConfig, Providers};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::{Settings, settings};
use ostler_catalogue::{
    AWS, CAPACITY_TYPE, Capacity, Excluded, GOOGLE, Label, Operator, PricedType, Requirement, describes_type,
    ec2_type,
};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, ZONE};
use std::collections::{BTreeMap, BTreeSet};
use wanted::Wanted;

/// Each may have thousands of offerings.
const POOLS_MAX: usize = 200;
/// The labels of EC2's types that are suggested for a misspelled one.
const USUAL_LABELS: [&str; 10] = [
    "category",
    "family",
    "generation",
    "size",
    "cpu",
    "memory",
    "hypervisor",
    "local-nvme",
    "gpu-name",
    "gpu-count",
];

settings! {
    /// What a pool wants.
    struct Wishes("") {
        /// Which machines the pool may launch, in the keys and operators of Karpenter: a list of `{key, operator, values}`. Ostler
        /// then knows their types, sizes and prices, and the pool's `resources` are the same on all of them. For the provider
        /// types `aws`, `nodeclaims` and `kwok`. See `docs/guides/machines.md`.
        requirements: Option<Vec<Requirement>> = ("the pool describes its machines itself"), common;
    }
}

/// Replaces the pools that have `requirements` with their offerings. `at` is the workload.
pub(crate) fn expand(
    workload: WorkloadConfig,
    at: &Cursor<'_>,
    (providers, providers_at): (&Providers, &Cursor<'_>),
    read_file: ReadFile<'_>,
) -> WorkloadConfig {
    let named = at.key("pools");
    let mut all = BTreeMap::new();
    let mut catalogues = BTreeMap::new();
    for configured in &workload.offerings {
        let (pool_at, provider_id) =
            (named.key(configured.offering.id.as_str()), &configured.offering.pool.provider);
        let Some(requirements) = <Wishes as Settings>::read(&pool_at).requirements else { continue };
        let Some(provider) = providers.get(provider_id) else { continue };
        let Some(prices) = provider.prices() else {
            let at = pool_at.key("requirements");
            let message = format!("{at} needs a provider of type `aws`, `nodeclaims` or `kwok`");
            at.file.error(Code::Conflict, at.key_at, message, "describe the machines with `resources`");
            continue;
        };
        if all.len() == POOLS_MAX {
            pool_at.error(
                Code::OutOfRange,
                format!("{named} has more than {POOLS_MAX} pools with `requirements`"),
                "",
            );
            return workload;
        }
        check_conflicts(&workload, &pool_at);
        let load = || prices.load(&providers_at.key(provider_id.as_str()), read_file);
        let Some(mut catalogue) = catalogues.entry(provider_id).or_insert_with(load).clone() else {
            continue;
        };
        let mut places =
            ostler_catalogue::listed(&requirements, ostler_model::kube::ZONE).unwrap_or_default();
        if let ProviderConfig::Aws(aws) = provider {
            catalogue.own = catalogue.own.in_region(&aws.region).into();
            places.push(&aws.region);
        }
        prices::check_places(&catalogue.own, &places, &pool_at.key("requirements"));

        let wanted = Wanted::of(requirements, configured, &pool_at, (&workload, provider), catalogue);
        // The converter has judged the requirements of a NodePool.
        if !wanted.is_followed {
            check_wish(&wanted, &pool_at.key("requirements"), provider);
        }
        all.insert(configured.offering.id.clone(), wanted);
    }
    if all.is_empty() {
        return workload;
    }
    let workload = expand::first(workload, all);
    if workload.expansion.problems.is_empty() {
        limits::check(&workload.policy, at, &workload.offerings);
    }
    workload
}

fn check_conflicts(workload: &WorkloadConfig, pool: &Cursor<'_>) {
    let template = pool.key("template");
    let own = ["offerings", "instance_type", "price", "capacity"].map(|key| pool.key(key));
    let of_template = ["instance_types", "auto_scaling_group"].map(|key| template.key(key));
    for other in own.iter().chain(&of_template).filter(|other| other.is_set()) {
        let message = format!("{other} and `requirements` exclude each other");
        pool.file.error(Code::Conflict, other.key_at, message, "remove one of them");
    }
    let at = pool.key("requirements");
    if workload.policy.is_ray_exact() {
        at.error(
            Code::Conflict,
            format!("{at} is set, but `ray-exact` knows no prices"),
            "use `scoring: ray`",
        );
    }
    if workload.policy.head_pool().is_some_and(|head| head.as_str() == pool.key) {
        at.error(
            Code::Conflict,
            format!("{at} is set for the pool of the head"),
            "give the head a pool of its own",
        );
    }
}

fn check_wish(wanted: &Wanted, at: &Cursor<'_>, provider: &ProviderConfig) {
    let has_karpenter = matches!(provider, ProviderConfig::NodeClaims(_));
    for requirement in &wanted.undecided {
        let message = format!("{at}: it is not known which instance types meet {requirement}");
        if has_karpenter && !wanted.catalogue.is_ec2 {
            let hint =
                format!("Karpenter refuses those that do not. Add `{}=VALUE` to the prices", requirement.key);
            item(at, requirement, |at| at.warning(Code::NoMachine, message, hint));
        } else {
            item(at, requirement, |at| at.error(Code::NoMachine, message, suggest_label(&requirement.key)));
        }
    }
    for requirement in wanted.passed_on.iter().filter(|one| !has_karpenter && !wanted.open.0.contains(one)) {
        let message =
            format!("{at}: {requirement} has no effect, because it says nothing about the machines");
        item(at, requirement, |at| at.warning(Code::NoEffect, message, suggest_label(&requirement.key)));
    }
    let may_come = provider.prices().is_some_and(|prices| prices.prices_url.is_some());
    let excluded = match wanted.catalogue.offerings(&wanted.wish, &BTreeSet::new()) {
        Ok(offerings) => {
            check_markets(&offerings, may_come, at);
            architectures::check_requirements(&wanted.wish.requirements, &offerings, at);
            return check_values(wanted, at);
        }
        Err(excluded) => excluded,
    };
    let message = format!("{at}: {excluded}");
    let report = |at: &Cursor<'_>| match &excluded {
        Excluded::NoTypes if may_come => {}
        Excluded::NoTypes => {
            at.error(Code::NoMachine, message, "set `prices_url`, `prices_file` or `prices` of the provider")
        }
        _ if may_come => at.warning(
            Code::NoMachine,
            message,
            "the pool gets machines only if `prices_url` has other types",
        ),
        // Earlier releases could not judge this label, and so accepted such a pool.
        Excluded::By(requirement, _)
            if requirement.key.split_once('/') == Some((GOOGLE, "instance-family")) =>
        {
            at.warning(Code::NoMachine, message, "add types of that family to the provider's `prices`")
        }
        _ => at.error(
            Code::NoMachine,
            message,
            "loosen the requirements, or add types to the provider's `prices`",
        ),
    };
    match &excluded {
        Excluded::By(requirement, _) => item(at, requirement, report),
        _ => report(at),
    }
}

fn check_markets(offerings: &[PricedType], zones_may_come: bool, at: &Cursor<'_>) {
    let mut markets = offerings.iter().map(|one| &one.identity).filter(|one| one.capacity == Capacity::Spot);
    let (Some(only), None) = (markets.next(), markets.next()) else { return };
    if only.zone.is_empty() && zones_may_come {
        return;
    }

    let message = format!(
        "{at} allow only one spot market, of {}, so all spot machines can be reclaimed at once",
        only.instance_type
    );
    at.warning(Code::OneSpotMarket, message, "allow at least three instance types or zones");
}

/// A misspelled value silently allows fewer machines than was meant, or more.
fn check_values(wanted: &Wanted, at: &Cursor<'_>) {
    let lists = |one: &&Requirement| matches!(one.operator, Operator::In | Operator::NotIn);
    for requirement in wanted.wish.requirements.iter().filter(lists) {
        let Some(known) = wanted.catalogue.values(&requirement.key) else { continue };
        for value in requirement.values.iter().filter(|value| !known.contains(*value)) {
            let message = format!("{at}: no known machine has `{value}` as its {}", requirement.key);
            let hint = suggest(value, known.iter().map(String::as_str));
            item(at, requirement, |at| at.warning(Code::NoEffect, message, hint));
        }
    }
}

/// Reports at the line of a requirement, or else at the list.
fn item(list: &Cursor<'_>, requirement: &Requirement, report: impl FnOnce(&Cursor<'_>)) {
    let is_it = |item: &Cursor<'_>| {
        <Requirement as crate::reader::value::Value>::read(item).as_ref() == Some(requirement)
    };
    report(&list.items().into_iter().flatten().find(is_it).unwrap_or(*list));
}

fn suggest_label(key: &str) -> String {
    let of_types = USUAL_LABELS.map(|name| format!("{}/instance-{name}", AWS[0]));
    suggest(key, of_types.iter().map(String::as_str).chain([ARCH, INSTANCE_TYPE, ZONE, CAPACITY_TYPE]))
}

/// A misspelled key would silently give no discount.
fn check_discount(at: &Cursor<'_>, requirements: &[Requirement]) {
    let is_unknown = |key: &str| {
        let is_of_aws = AWS.iter().any(|domain| key.starts_with(domain));
        is_of_aws && ec2_type("m7i.large").is_some_and(|machine| machine.label(key) == Label::Unknown)
            || !describes_type(key) && ![ZONE, CAPACITY_TYPE].contains(&key)
    };
    for Requirement { key, .. } in requirements.iter().filter(|one| is_unknown(&one.key)) {
        at.error(Code::UnknownChoice, format!("{at}: machines have no label `{key}`"), suggest_label(key));
    }
}
