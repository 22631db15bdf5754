//! Checks that the pools of every kind of workload have in common.

use crate::configuration::OfferingConfig;
use crate::providers::interface::PoolTemplate;
use crate::providers::{Providers, check_template};
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::settings::Range;
use crate::reader::value::Value;
use ostler_model::{Millis, PoolRef, ProviderId, TAG_PREFIX};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Tags that a user gives to machines.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Tags(pub(crate) BTreeMap<String, String>);

impl Tags {
    /// These, and those of a pool, which take precedence.
    pub(crate) fn with(&self, pool: &Self) -> BTreeMap<String, String> {
        self.0.iter().chain(&pool.0).map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

impl Value for Tags {
    fn what() -> String {
        "names and their values".to_owned()
    }
    fn schema(range: Range) -> Json {
        let mut schema = BTreeMap::<Arc<str>, Arc<str>>::schema(range);
        schema["propertyNames"] = json!({ "pattern": format!("^(?!{TAG_PREFIX}).") });
        schema
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        at.entries().into_iter().flatten().for_each(|tag| check_tag(&tag, tag.key));
        let tags: BTreeMap<String, Arc<str>> = Value::read(at)?;
        Some(Self(tags.into_iter().map(|(name, value)| (name, value.to_string())).collect()))
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

pub(crate) fn check_tag(at: &Cursor<'_>, name: &str) {
    if name.trim().is_empty() || name.starts_with(TAG_PREFIX) {
        let message = format!("{at}: `{name}` is not a valid tag name");
        let hint = format!("names that begin with `{TAG_PREFIX}` are for Ostler's own tags");
        at.file.error(Code::BadForm, at.key_at, message, hint);
    }
}

/// Checks a pool's provider, bounds and template. Returns the provider, and a hash of all that determines what the
/// pool's machines are.
pub(crate) fn check_pool(
    at: &Cursor<'_>,
    provider: &str,
    (min, max): (u32, u32),
    providers: &Providers,
) -> (ProviderId, String) {
    let known = providers.get(provider);
    if known.is_none() && at.key("provider").is_set() {
        let message = format!("{}: there is no provider `{provider}`", at.key("provider"));
        let names = providers.keys().map(ProviderId::as_str);
        at.key("provider").error(Code::UnknownProvider, message, suggest(provider, names));
    }
    if at.key("max").is_set() {
        check_bounds(at, ("min", min), ("`max`", max));
    }
    let pool = PoolTemplate { template: &at.key("template"), at, may_launch: max > 0 };
    (provider.into(), check_template(known, &pool))
}

/// Pools that have their own `start_timeout`.
pub(crate) fn start_timeouts(
    pools: impl Iterator<Item = (impl Into<PoolRef>, Option<Millis>)>,
) -> BTreeMap<PoolRef, Millis> {
    pools.filter_map(|(name, timeout)| Some((name.into(), timeout?))).collect()
}

pub(crate) fn check_bounds(at: &Cursor<'_>, (min_key, min): (&str, u32), (limit, max): (&str, u32)) {
    if min > max {
        let at = at.key(min_key);
        let message = format!("{at} is {min}, but {limit} is only {max}");
        if at.file.is_for_ray_up.get() {
            at.warning(Code::MinAboveMax, message, "the maximum takes precedence");
        } else {
            at.error(Code::MinAboveMax, message, "");
        }
    }
}

/// If the minimums exceed the overall maximum, the maximum takes precedence.
pub(crate) fn check_total(at: &Cursor<'_>, max: Option<u32>, offerings: &[OfferingConfig]) {
    let sum: u64 = offerings.iter().map(|one| u64::from(one.offering.min)).sum();
    if let Some(max) = max.filter(|max| sum > u64::from(*max)) {
        let message = format!("{at} is {max}, but the minimums of all pools add up to {sum}");
        at.warning(Code::MinAboveTotal, message, "the maximum takes precedence");
    }
}

/// A back-off that the user has set holds for shortages too, even if it equals the default.
pub(crate) fn probes_shortages(at: &Cursor<'_>) -> bool {
    !at.key("launch_backoff").is_set() && !at.key("launch_backoff_max").is_set()
}
