//! Settings for headroom: spare capacity that is kept free so that new work does not wait for a machine to boot. A pool
//! can have a fixed amount, and `headroom: auto` on a workload adapts the amount to the growth of demand.
//!
//! A fixed amount is a `count` of copies of a *shape*, the resources of one task or pod. It is checked against the
//! pool's offerings, which are the kinds of machine that the pool can launch.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Range, Section, Settings, settings};
use crate::reader::value::Value;
use crate::reader::yaml;
use crate::service::{DAY, SECOND};
use ostler_model::{
    AutoHeadroom, Millis, Offering, Policy, PoolHeadroom, Quantity, Resources, Timestamp, WorkloadPolicy,
};
use serde_json::{Value as Json, json};
use std::sync::Arc;

settings! {
    /// Keeps spare capacity equal to the recent growth of demand within one boot time, sized like the pods or tasks
    /// that arrived. `headroom: auto` is this section with its defaults.
    impl AutoHeadroom("workloads.NAME.headroom") {
        /// Keep room for one more pod or task if that room would recently have been used at least once in this
        /// interval. A longer time costs more and shortens more waits.
        used_every: Millis [SECOND..=DAY] = "30min";
    }
}

settings! {
    /// Spare capacity that is kept free on the nodes of a pool, so that new work does not wait for a boot.
    struct RayHeadroom("workloads.NAME.pools.POOL.headroom (kind: ray)") {
        /// How many tasks or actors with the resources in `shape` must always fit.
        count: u32 = required;
        /// The resources of one task or actor, such as `{CPU: 4, GPU: 1}`.
        shape: Resources = required;
    }
}

/// The `headroom` of a workload: either the word `auto`, which means the defaults, or a section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AutoSetting(pub(crate) AutoHeadroom);

impl Value for AutoSetting {
    fn description() -> String {
        "`auto`, or a section".to_owned()
    }
    fn schema(range: Range) -> Json {
        json!({ "anyOf": [{ "const": "auto" }, AutoHeadroom::schema(range)] })
    }
    fn sections() -> Vec<Section> {
        AutoHeadroom::sections()
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        match &cursor.node?.value {
            yaml::Value::Text(word) if word == "auto" => Some(Self::fallback(cursor)),
            yaml::Value::Map(_) if cursor.key("count").is_set() || cursor.key("shape").is_set() => {
                let message =
                    format!("{cursor} has a `count` or a `shape`, which only the `headroom` of a pool has");
                cursor.error(Code::UnknownKey, message, "move it to a pool, or write `headroom: auto`");
                None
            }
            yaml::Value::Map(_) => cursor.read_section().map(Self),
            _ => {
                cursor.mismatch("`auto` or a section", "write `auto` or `{used_every: 30min}`, or remove it")
            }
        }
    }
    fn fallback(cursor: &Cursor<'_>) -> Self {
        Self(Settings::read(&Cursor::root(cursor.file, None)))
    }
}

/// Enables `headroom: auto` in the policy of a Ray workload.
pub(crate) fn apply_auto(AutoSetting(auto): AutoSetting, cursor: &Cursor<'_>, policy: &mut Policy) {
    warn_if_ray_exact(cursor, policy);
    policy.auto_headroom = Some(auto);
}

/// Validates the fixed headroom of a Ray node type, and adds it to the policy.
pub(crate) fn apply_to_pool(
    settings: &RayHeadroom,
    offering: &Offering,
    cursor: &Cursor<'_>,
    policy: &mut Policy,
) {
    let headroom =
        PoolHeadroom { pool: (&offering.id).into(), shape: settings.shape.clone(), count: settings.count };
    warn_if_ray_exact(cursor, policy);
    reject_empty_shape(&cursor.key("shape"), &headroom.shape);
    warn_if_too_large(cursor, &headroom, &[offering], policy);

    if let WorkloadPolicy::Ray(ray) = &mut policy.workload {
        ray.headroom.push(headroom);
    }
}

/// Warns that headroom is ignored with `scoring: ray-exact`, which reproduces the decisions of Ray's own autoscaler.
fn warn_if_ray_exact(cursor: &Cursor<'_>, policy: &Policy) {
    if policy.is_ray_exact() {
        let message =
            format!("{cursor} has no effect, because `ray-exact` decides as Ray, which has no headroom");
        cursor.warning_at_key(Code::NoEffect, message, "remove it, or use `scoring: ray`");
    }
}

fn reject_empty_shape(cursor: &Cursor<'_>, shape: &Resources) {
    if cursor.is_set() && shape.iter().all(|(_, amount)| amount.is_zero()) {
        cursor.error(
            Code::BadForm,
            format!("{cursor} asks for nothing"),
            "name a resource, such as `{CPU: 1}`",
        );
    }
}

/// Warns if the headroom would not fit in its pool even while no work runs. `offerings` are those of the pool.
/// Does nothing if the size of the pool's nodes is not known yet.
pub(crate) fn warn_if_too_large(
    cursor: &Cursor<'_>,
    headroom: &PoolHeadroom,
    offerings: &[&Offering],
    policy: &Policy,
) {
    // The node size is not known yet if `requirements` select the pool's instance types, or if Ostler learns the size
    // from the pool's nodes.
    let has_unknown_size = offerings.iter().any(|offering| offering.resources.0.is_empty());
    if headroom.count == 0 || cursor.has_sibling("requirements") || has_unknown_size {
        return;
    }

    let fits = offerings.iter().filter_map(|offering| fit_on_node(&headroom.shape, offering));
    let Some(NodeFit { copies, scarcest_resource }) = fits.max() else { return };
    if copies == 0 {
        let message =
            format!("{cursor} fits on no node of the pool, which has too little `{scarcest_resource}`");
        cursor.warning_at_key(Code::HeadroomTooLarge, message, "use a smaller `shape`");
        return;
    }

    // A pool can mix its offerings, so the count is certainly too high only if it exceeds the sum over all of them.
    let mut total_copies: i128 = 0;
    let mut copies_and_limits = Vec::new();
    for offering in offerings {
        let limit = node_limit(offering, policy);
        let per_node = fit_on_node(&headroom.shape, offering).map_or(0, |fit| fit.copies);
        let copies = limit.nodes.saturating_mul(per_node);
        total_copies = total_copies.saturating_add(copies);
        copies_and_limits.push((copies, limit.setting));
    }

    // The message names the limit of the offering with the most room.
    if total_copies < headroom.count.into()
        && let Some((_, limit)) = copies_and_limits.into_iter().max()
    {
        let message = format!(
            "{cursor} has a `count` of {}, but {limit} leaves room for {total_copies}",
            headroom.count
        );
        cursor.warning_at_key(Code::HeadroomTooLarge, message, "lower the count, or raise the limit");
    }
}

/// How many copies of a shape fit on one empty node. Ordered by `copies` first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NodeFit {
    copies: i128,
    /// The resource that runs out first.
    scarcest_resource: Arc<str>,
}

/// How many copies of `shape` fit on an empty node of `offering`. `None` if the shape requests nothing.
fn fit_on_node(shape: &Resources, offering: &Offering) -> Option<NodeFit> {
    shape
        .iter()
        .filter(|(_, amount)| *amount > Quantity::ZERO)
        .map(|(name, amount)| NodeFit {
            copies: offering.resources.get(name).as_ten_thousandths() / amount.as_ten_thousandths(),
            scarcest_resource: name.clone(),
        })
        .min()
}

/// An upper bound on the number of nodes.
#[derive(Default)]
struct NodeLimit {
    nodes: i128,
    /// The setting that imposes the bound, as a message names it.
    setting: String,
}

/// The tightest bound on the number of nodes of `offering`, assuming that the workload has no other nodes.
fn node_limit(offering: &Offering, policy: &Policy) -> NodeLimit {
    let mut bounds = vec![NodeLimit { nodes: offering.max.into(), setting: "the pool's maximum".to_owned() }];
    if let Some(max) = policy.max_workers {
        let setting = if policy.kubernetes().is_some() { "`max_nodes`" } else { "`max_workers`" };
        bounds.push(NodeLimit { nodes: max.into(), setting: setting.to_owned() });
    }

    if let Some(limits) = &policy.limits {
        for (name, max) in limits.resources.iter() {
            let per_node = offering.resources.get(name).as_ten_thousandths();
            if let Some(nodes) = max.as_ten_thousandths().checked_div(per_node) {
                bounds.push(NodeLimit { nodes, setting: format!("`limits.resources.{name}`") });
            }
        }

        // A monthly budget is converted to the hourly price that it allows while nothing has been spent.
        let hourly_limits =
            [("per_hour", limits.per_hour), ("per_month", limits.max_hourly_price(None, Timestamp(0)))];
        for (key, max) in hourly_limits {
            if let Some(nodes) = max.and_then(|max| max.0.checked_div(offering.price.0)) {
                bounds.push(NodeLimit { nodes: nodes.into(), setting: format!("`limits.{key}`") });
            }
        }
    }

    let mut tightest = bounds.into_iter().min_by_key(|bound| bound.nodes).unwrap_or_default();
    // The head of a Ray cluster does not count towards the limits on workers, and has room too.
    if policy.head_pool() == Some(&offering.id) {
        tightest.nodes += 1;
    }
    tightest
}
