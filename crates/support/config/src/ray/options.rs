//! Ostler's own settings for a Ray cluster, such as headroom (spare capacity) and prices, which Ray does not have. The
//! same settings can be written in `ostler.yaml`, under `provider.ostler` in a Ray cluster file, or in an annotation of
//! a RayCluster.
//!
//! Each Ray node type is a pool with one offering (kind of machine) of the same name. With `scoring: ray-exact`, Ostler
//! reproduces the decisions of Ray's own autoscaler, so some of these settings do not apply.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::OfferingConfig;
use crate::headroom::{self, AutoSetting, RayHeadroom};
use crate::pools::{Tags, start_timeouts};
use crate::ray::prices::NodeTypePrices;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::file::SourceFile;
use crate::reader::settings::settings;
use crate::reader::value::{Named, OrNever};
use crate::reader::yaml::{self, Dialect};
use crate::schedule::{self, ScheduleEntry};
use ostler_model::demand::is_reservable;
use ostler_model::{Millis, Offering, Policy, Price, Scoring, WorkloadPolicy};
use std::path::Path;

/// The annotation of a RayCluster that holds [`RayOptions`].
pub(crate) const ANNOTATION: &str = "ostler.dev/settings";

settings! {
    /// Settings of Ostler that Ray does not have. A RayCluster takes the same section in its annotation
    /// `ostler.dev/settings`.
    struct RayOptions("provider.ostler") {
        /// Spare capacity that adapts to the growth of demand.
        headroom: Option<AutoSetting> = ("none");
        /// Close the nodes whose load fits on other nodes or on a cheaper type, so that they become idle. They are
        /// reopened when work waits. Leave it off if tasks or actors are pinned to a node's id. Needs Ray 2.55.
        consolidate: bool = false;
        /// Settings of node types or worker groups, by name.
        pools: Named<PoolOptions> = ("none");
    }

    /// Settings of one node type or worker group. They take precedence over Ray's. An EC2 type has its list price
    /// unless you set another.
    struct PoolOptions("provider.ostler.pools.NAME") {
        /// Higher minimums by day and hour, each under a name of your choice. Use it to have machines ready before
        /// people or nightly jobs need them.
        schedule: Named<ScheduleEntry> = ("none");
        /// Spare capacity to keep free on nodes of this type.
        headroom: Option<RayHeadroom> = ("none");
        /// Remove nodes of this type that have been idle for this long.
        idle_timeout: Option<OrNever> = ("the policy's");
        /// How long a machine of this type may take to join the cluster.
        start_timeout: Option<Millis> = ("`timeouts.allocate` of the policy");
        /// Among node types that fit the work equally well, those with higher values are preferred.
        priority: i32 = 0;
        /// Launch this type only for work that asks for one of its GPUs, other accelerators or custom resources. Other
        /// work may still run on its nodes.
        reserved: bool = false;
        /// Price of a machine per hour, in any currency as long as it is the same for all node types.
        price: Option<Price> = ("estimated from its size, if other types have a price");
        /// The provider's name for this type of machine.
        instance_type: Option<String> = ("none");
        /// Tags for each machine of this type, in addition to those of the workload.
        tags: Tags = ("none");
    }
}

impl RayOptions {
    /// Validates the options, and applies them to the policy, the offerings and their prices. The cursor points at the
    /// section that contains the options.
    pub(crate) fn apply(
        &self,
        cursor: &Cursor<'_>,
        policy: &mut Policy,
        offerings: &mut [OfferingConfig],
        prices: &mut NodeTypePrices,
    ) {
        if let Some(auto) = self.headroom {
            headroom::apply_auto(auto, &cursor.key("headroom"), policy);
        }
        if self.consolidate {
            enable_consolidation(&cursor.key("consolidate"), policy);
        }

        let pools_cursor = cursor.key("pools");
        for (name, options) in &self.pools.0 {
            let cursor = pools_cursor.key(name);
            let Some(config) = offerings.iter_mut().find(|config| config.offering.id.as_str() == name) else {
                let hint = suggest(name, offerings.iter().map(|config| config.offering.id.as_str()));
                cursor.error_at_key(Code::UnknownPool, format!("{cursor}: there is no such node type"), hint);
                continue;
            };
            if let Some(price) = options.price {
                prices.set(&mut config.offering, price);
            }
            options.apply(&cursor, policy, config);
        }

        let timeouts = self.pools.0.iter().map(|(name, options)| (name.as_str(), options.start_timeout));
        policy.start_timeouts.extend(start_timeouts(timeouts));
        let minimums =
            schedule::scheduled_minimums(&self.pools, |options| &options.schedule, &pools_cursor, offerings);
        policy.schedule.extend(minimums);
    }
}

impl PoolOptions {
    /// Applies the options of one node type, except for `price`, `start_timeout` and `schedule`, which the caller
    /// handles.
    fn apply(&self, cursor: &Cursor<'_>, policy: &mut Policy, config: &mut OfferingConfig) {
        config.tags.extend(self.tags.0.clone());

        let offering = &mut config.offering;
        if let Some(instance_type) = &self.instance_type {
            offering.instance_type.clone_from(instance_type);
        }
        if let Some(timeout) = self.idle_timeout {
            offering.pool_mut().idle_timeout = Some(timeout.0.unwrap_or(Millis::NEVER));
        }
        // The default must not overwrite the priority from Ray's own settings.
        if cursor.key("priority").is_set() {
            offering.pool_mut().priority = self.priority;
        }

        if self.reserved {
            reserve_pool(offering, &cursor.key("reserved"), policy);
        }
        if let Some(headroom) = &self.headroom {
            headroom::apply_to_pool(headroom, offering, &cursor.key("headroom"), policy);
        }
    }
}

fn enable_consolidation(cursor: &Cursor<'_>, policy: &mut Policy) {
    let WorkloadPolicy::Ray(ray) = &mut policy.workload else { return };
    if ray.scoring == Scoring::RayExact {
        let message = format!("{cursor} has no effect, because `ray-exact` removes only idle nodes");
        cursor.warning_at_key(Code::NoEffect, message, "remove it, or use `scoring: ray`");
    }
    ray.consolidate = true;
}

/// Reserves a pool for work that requests one of its accelerators or custom resources. Reports an error if it has none.
fn reserve_pool(offering: &Offering, cursor: &Cursor<'_>, policy: &mut Policy) {
    let WorkloadPolicy::Ray(ray) = &mut policy.workload else { return };
    let resources = &offering.resources;

    // More resources may be added later: from `requirements`, or by `ray up`, which adds the GPUs of the instance type.
    let are_resources_final =
        !resources.0.is_empty() && !cursor.has_sibling("requirements") && !cursor.file.is_for_ray_up.get();
    let has_special_resource =
        resources.iter().any(|(name, amount)| is_reservable(name) && !amount.is_zero());

    if ray.scoring == Scoring::RayExact {
        let message = format!("{cursor} is set, but `ray-exact` knows no reservations");
        cursor.error(Code::Conflict, message, "remove it, or use `scoring: ray`");
    } else if are_resources_final && !has_special_resource {
        let message = format!("{cursor} is set, but the pool has no accelerator and no custom resource");
        cursor.error(Code::Conflict, message, "add the resource that its work asks for, such as `GPU: 1`");
    }
    ray.reserved.insert(offering.pool.name.clone());
}

/// Applies the `text` of a RayCluster's [`ANNOTATION`]. An invalid annotation is ignored as a whole, with warnings,
/// because the cluster must still be scaled.
pub(crate) fn apply_annotation(
    text: &str,
    file: &SourceFile<'_>,
    policy: &mut Policy,
    offerings: &mut Vec<OfferingConfig>,
    prices: &mut NodeTypePrices,
) {
    let annotation_file = file.nested_file(Path::new(ANNOTATION), text);
    let original_policy = policy.clone();
    let original_offerings = offerings.clone();
    let original_prices = prices.clone();
    if let Some(root) = yaml::parse(text, Dialect::Ostler, &annotation_file) {
        let cursor = Cursor::root(&annotation_file, Some(&root));
        if let Some(options) = cursor.read_section::<RayOptions>() {
            options.apply(&cursor, policy, offerings, prices);
        }
    }

    let (diagnostics, outcome) = match annotation_file.into_result() {
        Ok(warnings) => (warnings, ""),
        Err(errors) => {
            // Undo the options that were valid too.
            *policy = original_policy;
            *offerings = original_offerings;
            *prices = original_prices;
            (errors.all, " is ignored")
        }
    };
    for diagnostic in diagnostics {
        let message = format!("annotation `{ANNOTATION}`{outcome}: {}", diagnostic.message);
        let hint = if diagnostic.hint.is_empty() { "correct it in the RayCluster" } else { &diagnostic.hint };
        file.general_warning(diagnostic.code, message, hint);
    }
}
