//! Spare capacity: that of a pool, and `headroom: auto`.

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

settings! {
    /// Keeps as much room free as demand has recently grown within one boot, in the shapes that arrived. `headroom: auto`
    /// is this section with its defaults.
    impl AutoHeadroom("workloads.NAME.headroom") {
        /// Keep a place free if it would recently have been used at least this often. A longer time costs more and
        /// shortens more waits.
        used_every: Millis [SECOND..=DAY] = "30min";
    }
}

settings! {
    /// Spare capacity.
    struct RayHeadroom("workloads.NAME.pools.POOL.headroom (kind: ray)") {
        /// How many tasks or actors of this shape must always fit.
        count: u32 = required;
        /// The resources of one of them, such as `{CPU: 4, GPU: 1}`.
        shape: Resources = required;
    }
}

/// The word `auto`, or the section that it stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Auto(pub(crate) AutoHeadroom);

impl Value for Auto {
    fn what() -> String {
        "`auto`, or a section".to_owned()
    }
    fn schema(range: Range) -> Json {
        json!({ "anyOf": [{ "const": "auto" }, AutoHeadroom::schema(range)] })
    }
    fn sections() -> Vec<Section> {
        AutoHeadroom::sections()
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        match &at.node?.value {
            yaml::Value::Text(word) if word == "auto" => Some(Self::unset(at)),
            yaml::Value::Map(_) if at.key("count").is_set() || at.key("shape").is_set() => {
                let message =
                    format!("{at} has a `count` or a `shape`, which only the `headroom` of a pool has");
                at.error(Code::UnknownKey, message, "move it to a pool, or write `headroom: auto`");
                None
            }
            yaml::Value::Map(_) => at.section(None).map(Self),
            _ => at.mismatch("`auto` or a section", "write `auto` or `{used_every: 30min}`, or remove it"),
        }
    }
    fn unset(at: &Cursor<'_>) -> Self {
        Self(Settings::read(&Cursor::root(at.file, None)))
    }
}

pub(crate) fn apply_auto(Auto(auto): Auto, at: &Cursor<'_>, policy: &mut Policy) {
    check_scoring(at, policy);
    policy.auto_headroom = Some(auto);
}

pub(crate) fn apply_to_pool(
    settings: &RayHeadroom,
    offering: &Offering,
    at: &Cursor<'_>,
    policy: &mut Policy,
) {
    let headroom =
        PoolHeadroom { pool: (&offering.id).into(), shape: settings.shape.clone(), count: settings.count };
    check_scoring(at, policy);
    check_shape(&at.key("shape"), &headroom.shape);
    check(at, &headroom, &[offering], policy);

    if let WorkloadPolicy::Ray(ray) = &mut policy.workload {
        ray.headroom.push(headroom);
    }
}

fn check_scoring(at: &Cursor<'_>, policy: &Policy) {
    if policy.is_ray_exact() {
        let message =
            format!("{at} has no effect, because `ray-exact` decides as Ray, which has no headroom");
        at.file.warning(Code::NoEffect, at.key_at, message, "remove it, or use `scoring: ray`");
    }
}

fn check_shape(at: &Cursor<'_>, shape: &Resources) {
    if at.is_set() && shape.iter().all(|(_, amount)| amount.is_zero()) {
        at.error(Code::BadForm, format!("{at} asks for nothing"), "name a resource, such as `{CPU: 1}`");
    }
}

/// Warns of headroom that cannot be had even while no work runs. `offerings` are the kinds of machines of its pool.
pub(crate) fn check(at: &Cursor<'_>, headroom: &PoolHeadroom, offerings: &[&Offering], policy: &Policy) {
    // The size of a pool without `resources` is learned from its nodes.
    let has_no_size = |offering: &&Offering| offering.resources.0.is_empty();
    if headroom.count == 0 || at.is_beside("requirements") || offerings.iter().any(has_no_size) {
        return;
    }
    let asked = || headroom.shape.iter().filter(|(_, amount)| *amount > Quantity::ZERO);
    let on_one = |offering: &Offering| {
        let times = |(name, amount): (&std::sync::Arc<str>, Quantity)| {
            (offering.resources.get(name).as_ten_thousandths() / amount.as_ten_thousandths(), name.clone())
        };
        asked().map(times).min()
    };
    let Some((each, scarce)) = offerings.iter().filter_map(|offering| on_one(offering)).max() else { return };
    if each == 0 {
        let message = format!("{at} fits on no node of the pool, which has too little `{scarce}`");
        return at.file.warning(Code::HeadroomTooLarge, at.key_at, message, "use a smaller `shape`");
    }
    // Offerings can be mixed, so only their sum is certain to be too much.
    let most = |offering: &&Offering| {
        let (nodes, limit) = most_nodes(offering, policy);
        (nodes.saturating_mul(on_one(offering).map_or(0, |(each, _)| each)), limit)
    };
    let places = offerings.iter().map(|offering| most(offering).0).fold(0, i128::saturating_add);
    if let Some((_, limit)) = offerings.iter().map(most).max().filter(|_| places < headroom.count.into()) {
        let message =
            format!("{at} has a `count` of {}, but {limit} leaves room for {places}", headroom.count);
        at.file.warning(Code::HeadroomTooLarge, at.key_at, message, "lower the count, or raise the limit");
    }
}

/// How many nodes the pool could have on its own, and the setting that allows no more.
fn most_nodes(offering: &Offering, policy: &Policy) -> (i128, String) {
    let head = i128::from(policy.head_pool() == Some(&offering.id));
    let total = if policy.kubernetes().is_some() { "`max_nodes`" } else { "`max_workers`" };
    let mut bounds = vec![(i128::from(offering.max), "the pool's maximum".to_owned())];
    bounds.extend(policy.max_workers.map(|most| (most.into(), total.to_owned())));
    if let Some(limits) = &policy.limits {
        for (name, most) in limits.resources.iter() {
            let nodes =
                most.as_ten_thousandths().checked_div(offering.resources.get(name).as_ten_thousandths());
            bounds.extend(nodes.map(|nodes| (nodes, format!("`limits.resources.{name}`"))));
        }
        let rates = [("per_hour", limits.per_hour), ("per_month", limits.monthly_rate(None, Timestamp(0)))];
        for (key, most) in rates {
            let nodes = most.and_then(|most| most.0.checked_div(offering.price.0));
            bounds.extend(nodes.map(|nodes| (nodes.into(), format!("`limits.{key}`"))));
        }
    }
    let (nodes, limit) = bounds.into_iter().min_by_key(|(nodes, _)| *nodes).unwrap_or_default();
    (nodes + head, limit)
}
