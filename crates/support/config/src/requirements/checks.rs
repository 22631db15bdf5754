//! Validates the `requirements` of a pool against its other settings and against the catalogue of instance types.
//!
//! The requirements select instance types by their labels, as in a Karpenter NodePool. The catalogue holds the known
//! types with their labels and prices, and the provider's `prices_url` can add more while Ostler runs. An *offering* is
//! a matching type with one capacity type in one zone.

use super::architectures;
use super::pool_requirements::PoolRequirements;
use crate::configuration::WorkloadConfig;
use crate::providers::ProviderConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::value::Value;
use ostler_catalogue::{
    AWS_LABEL_DOMAINS, CAPACITY_TYPE, CapacityType, Excluded, GOOGLE_LABEL_DOMAIN, Label, Operator,
    PricedType, Requirement, ec2_type, is_instance_type_label,
};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, ZONE};
use std::collections::BTreeSet;

/// The labels of EC2 instance types to suggest for a misspelled key, without the prefix `karpenter.k8s.aws/instance-`.
const SUGGESTED_LABELS: [&str; 10] = [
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

/// Reports the settings that cannot be combined with the `requirements` of `pool`.
pub(super) fn check_conflicts(workload: &WorkloadConfig, pool: &Cursor<'_>) {
    let template = pool.key("template");
    let pool_settings = ["offerings", "instance_type", "price", "capacity"].map(|key| pool.key(key));
    let template_settings = ["instance_types", "auto_scaling_group"].map(|key| template.key(key));
    for setting in pool_settings.iter().chain(&template_settings) {
        if setting.is_set() {
            let message = format!("{setting} and `requirements` exclude each other");
            pool.file.error(Code::Conflict, setting.key_location, message, "remove one of them");
        }
    }

    let cursor = pool.key("requirements");
    // `ray-exact` reproduces the decisions of Ray's own autoscaler, which cannot choose between types by price.
    if workload.policy.is_ray_exact() {
        cursor.error(
            Code::Conflict,
            format!("{cursor} is set, but `ray-exact` knows no prices"),
            "use `scoring: ray`",
        );
    }
    if workload.policy.head_pool().is_some_and(|head| head.as_str() == pool.key) {
        cursor.error(
            Code::Conflict,
            format!("{cursor} is set for the pool of the head"),
            "give the head a pool of its own",
        );
    }
}

/// Reports requirements that cannot be evaluated, have no effect, or match no instance type. The cursor points at the
/// list.
pub(super) fn check_requirements(pool: &PoolRequirements, cursor: &Cursor<'_>, provider: &ProviderConfig) {
    // First, the requirements that the catalogue cannot evaluate. It knows few labels of other clouds than AWS, but
    // Karpenter can still evaluate them at launch.
    let has_karpenter = matches!(provider, ProviderConfig::NodeClaims(_));
    for requirement in &pool.undecided {
        let message = format!("{cursor}: it is not known which instance types meet {requirement}");
        let item = find_item(cursor, requirement);
        if has_karpenter && !pool.catalogue.is_ec2 {
            let hint =
                format!("Karpenter refuses those that do not. Add `{}=VALUE` to the prices", requirement.key);
            item.warning(Code::NoMachine, message, hint);
        } else {
            item.error(Code::NoMachine, message, suggest_label(&requirement.key));
        }
    }

    // Without Karpenter, nothing evaluates the requirements that would be passed on to it. Open labels are exempt: they
    // are custom labels that Ostler itself sets to the value that a pod selects.
    if !has_karpenter {
        for requirement in
            pool.passed_on.iter().filter(|requirement| !pool.open_labels.0.contains(requirement))
        {
            let message =
                format!("{cursor}: {requirement} has no effect, because it says nothing about the machines");
            find_item(cursor, requirement).warning(Code::NoEffect, message, suggest_label(&requirement.key));
        }
    }

    let has_prices_url = provider.prices().is_some_and(|prices| prices.prices_url.is_some());
    match pool.catalogue.offerings(&pool.query, &BTreeSet::new()) {
        Ok(offerings) => {
            warn_of_single_spot_market(&offerings, has_prices_url, cursor);
            architectures::check_requirements(&pool.query.requirements, &offerings, cursor);
            warn_of_unknown_values(pool, cursor);
        }
        Err(excluded) => report_no_instance_type(&excluded, has_prices_url, cursor),
    }
}

/// Reports that no instance type meets the requirements. With a `prices_url`, that is not an error, because it may
/// provide more types at run time.
fn report_no_instance_type(excluded: &Excluded, has_prices_url: bool, list: &Cursor<'_>) {
    let message = format!("{list}: {excluded}");
    let cursor = match excluded {
        Excluded::By(requirement, _) => find_item(list, requirement),
        _ => *list,
    };
    match excluded {
        Excluded::NoTypes if has_prices_url => {}
        Excluded::NoTypes => {
            cursor.error(
                Code::NoMachine,
                message,
                "set `prices_url`, `prices_file` or `prices` of the provider",
            );
        }
        _ if has_prices_url => {
            cursor.warning(
                Code::NoMachine,
                message,
                "the pool gets machines only if `prices_url` has other types",
            );
        }
        // Only a warning, for compatibility: earlier releases could not evaluate this label, and accepted the pool.
        Excluded::By(requirement, _)
            if requirement.key.split_once('/') == Some((GOOGLE_LABEL_DOMAIN, "instance-family")) =>
        {
            cursor.warning(Code::NoMachine, message, "add types of that family to the provider's `prices`");
        }
        _ => cursor.error(
            Code::NoMachine,
            message,
            "loosen the requirements, or add types to the provider's `prices`",
        ),
    }
}

/// Warns if the pool has only one spot market (one instance type in one zone), because all its spot machines could then
/// be reclaimed at once.
fn warn_of_single_spot_market(offerings: &[PricedType], has_prices_url: bool, cursor: &Cursor<'_>) {
    let markets: Vec<_> = offerings
        .iter()
        .map(|offering| &offering.identity)
        .filter(|identity| identity.capacity == CapacityType::Spot)
        .collect();
    let [only] = markets[..] else { return };

    // Live prices may still split an offering without a zone into several markets.
    if only.zone.is_empty() && has_prices_url {
        return;
    }

    let message = format!(
        "{cursor} allow only one spot market, of {}, so all spot machines can be reclaimed at once",
        only.instance_type
    );
    cursor.warning(Code::OneSpotMarket, message, "allow at least three instance types or zones");
}

/// Warns about values of `In` and `NotIn` that no known machine has. A typo would silently allow too few or too many
/// types.
fn warn_of_unknown_values(pool: &PoolRequirements, cursor: &Cursor<'_>) {
    for requirement in &pool.query.requirements {
        if !matches!(requirement.operator, Operator::In | Operator::NotIn) {
            continue;
        }
        let Some(known) = pool.catalogue.values(&requirement.key) else { continue };
        for value in requirement.values.iter().filter(|value| !known.contains(*value)) {
            let message = format!("{cursor}: no known machine has `{value}` as its {}", requirement.key);
            let hint = suggest(value, known.iter().map(String::as_str));
            find_item(cursor, requirement).warning(Code::NoEffect, message, hint);
        }
    }
}

/// Points at the item of `list` that is `requirement`, or at the list itself if the requirement comes from another
/// setting.
fn find_item<'a>(list: &'a Cursor<'a>, requirement: &Requirement) -> Cursor<'a> {
    let mut items = list.items().into_iter().flatten();
    items.find(|item| <Requirement as Value>::read(item).as_ref() == Some(requirement)).unwrap_or(*list)
}

/// The hint for an unknown label key.
fn suggest_label(key: &str) -> String {
    let ec2_labels = SUGGESTED_LABELS.map(|name| format!("{}/instance-{name}", AWS_LABEL_DOMAINS[0]));
    suggest(key, ec2_labels.iter().map(String::as_str).chain([ARCH, INSTANCE_TYPE, ZONE, CAPACITY_TYPE]))
}

/// Reports unknown label keys in the `requirements` of a discount. With a typo, the discount would silently never
/// apply.
pub(super) fn check_discount(cursor: &Cursor<'_>, requirements: &[Requirement]) {
    for Requirement { key, .. } in requirements {
        if !is_machine_label(key) {
            cursor.error(
                Code::UnknownChoice,
                format!("{cursor}: machines have no label `{key}`"),
                suggest_label(key),
            );
        }
    }
}

/// Whether `key` is the zone, the capacity type, or a label of instance types.
fn is_machine_label(key: &str) -> bool {
    // Any EC2 type can tell whether an AWS label exists.
    let is_aws_label = AWS_LABEL_DOMAINS.iter().any(|domain| key.starts_with(domain));
    if is_aws_label && ec2_type("m7i.large").is_some_and(|machine| machine.label(key) == Label::Unknown) {
        return false;
    }
    is_instance_type_label(key) || [ZONE, CAPACITY_TYPE].contains(&key)
}
