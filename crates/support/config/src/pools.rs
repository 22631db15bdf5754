//! Settings and validation that the pools of Kubernetes, Ray and Polars workloads share.
//!
//! A workload is a cluster that Ostler scales. A pool's `template` holds the settings with which its provider launches
//! machines. The [`Cursor`] arguments point into the YAML file, and report problems there.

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

/// The user's tags for machines. Their names must not use the prefix of Ostler's own tags.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Tags(pub(crate) BTreeMap<String, String>);

impl Tags {
    /// Merges the tags of a workload with those of one of its pools, which take precedence.
    pub(crate) fn merged_with(&self, pool_tags: &Self) -> BTreeMap<String, String> {
        self.0.iter().chain(&pool_tags.0).map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

impl Value for Tags {
    fn description() -> String {
        "names and their values".to_owned()
    }
    fn schema(range: Range) -> Json {
        let mut schema = BTreeMap::<Arc<str>, Arc<str>>::schema(range);
        schema["propertyNames"] = json!({ "pattern": format!("^(?!{TAG_PREFIX}).") });
        schema
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        for tag in cursor.entries().into_iter().flatten() {
            check_tag(&tag, tag.key);
        }
        let tags: BTreeMap<String, Arc<str>> = Value::read(cursor)?;
        Some(Self(tags.into_iter().map(|(name, value)| (name, value.to_string())).collect()))
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

/// Reports a tag name that is empty or reserved for Ostler.
pub(crate) fn check_tag(cursor: &Cursor<'_>, name: &str) {
    if name.trim().is_empty() || name.starts_with(TAG_PREFIX) {
        let message = format!("{cursor}: `{name}` is not a valid tag name");
        let hint = format!("names that begin with `{TAG_PREFIX}` are for Ostler's own tags");
        cursor.error_at_key(Code::BadForm, message, hint);
    }
}

/// The result of [`check_pool`].
pub(crate) struct CheckedPool {
    pub(crate) provider: ProviderId,
    /// The hash of the template and of the provider settings that determine what the pool's machines are. A machine
    /// that was launched with another hash is outdated.
    pub(crate) launch_hash: String,
}

/// Validates the `provider`, `min`, `max` and `template` of the pool at `cursor`, and computes its launch hash.
pub(crate) fn check_pool(
    cursor: &Cursor<'_>,
    provider: &str,
    min: u32,
    max: u32,
    providers: &Providers,
) -> CheckedPool {
    // A missing `provider` or `max` has already been reported, and should not cause a second error. Nor should a
    // provider whose own section is wrong.
    let is_unreadable = cursor.file.unreadable_providers.borrow().iter().any(|name| name == provider);
    let provider_config = providers.get(provider);
    if provider_config.is_none() && !is_unreadable && cursor.key("provider").is_set() {
        let message = format!("{}: there is no provider `{provider}`", cursor.key("provider"));
        let names = providers.keys().map(ProviderId::as_str);
        cursor.key("provider").error(Code::UnknownProvider, message, suggest(provider, names));
    }
    if cursor.key("max").is_set() {
        check_bounds(cursor, "min", min, "`max`", max);
    }

    let pool = PoolTemplate { template: &cursor.key("template"), cursor, may_launch: max > 0 };
    CheckedPool { provider: provider.into(), launch_hash: check_template(provider_config, &pool) }
}

/// Collects the `start_timeout` of each pool that sets one.
pub(crate) fn start_timeouts(
    pools: impl Iterator<Item = (impl Into<PoolRef>, Option<Millis>)>,
) -> BTreeMap<PoolRef, Millis> {
    pools.filter_map(|(name, timeout)| Some((name.into(), timeout?))).collect()
}

/// Reports the setting `min_key` of a section if its value `min` exceeds `max`. `max_description` names the maximum in
/// the message, for example "`max`".
pub(crate) fn check_bounds(section: &Cursor<'_>, min_key: &str, min: u32, max_description: &str, max: u32) {
    if min <= max {
        return;
    }

    let cursor = section.key(min_key);
    let message = format!("{cursor} is {min}, but {max_description} is only {max}");
    // `ray up` accepts a Ray cluster file with such bounds, so Ostler only warns about that kind of file.
    if cursor.file.is_for_ray_up.get() {
        cursor.warning(Code::MinAboveMax, message, "the maximum takes precedence");
    } else {
        cursor.error(Code::MinAboveMax, message, "");
    }
}

/// Warns if the minimums of all pools add up to more than the workload's maximum, which then takes precedence. `cursor`
/// is at the setting whose value is `max`.
pub(crate) fn warn_if_minimums_exceed_max(
    cursor: &Cursor<'_>,
    max: Option<u32>,
    offerings: &[OfferingConfig],
) {
    let Some(max) = max else { return };
    let sum: u64 = offerings.iter().map(|config| u64::from(config.offering.min)).sum();
    if sum > u64::from(max) {
        let message = format!("{cursor} is {max}, but the minimums of all pools add up to {sum}");
        cursor.warning(Code::MinAboveTotal, message, "the maximum takes precedence");
    }
}

/// Whether to retry a pool that is out of capacity every few minutes, instead of following the launch backoff. A
/// backoff that the user has set in this section turns that off, even if it equals the default.
pub(crate) fn retries_capacity_errors_periodically(cursor: &Cursor<'_>) -> bool {
    !cursor.key("launch_backoff").is_set() && !cursor.key("launch_backoff_max").is_set()
}
