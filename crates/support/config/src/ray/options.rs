//! The settings of a Ray cluster that Ray's own files lack. `ostler.yaml`, `provider.ostler` of a cluster file and the
//! annotation of a RayCluster share them.

use crate::configuration::OfferingConfig;
use crate::headroom::{self, Auto, RayHeadroom};
use crate::pools::{Tags, start_timeouts};
use crate::ray::prices::Prices;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::file::File;
use crate::reader::settings::settings;
use crate::reader::value::{Named, OrNever};
use crate::reader::yaml::{self, Dialect};
use crate::schedule::{self, Scheduled};
use ostler_model::demand::is_special;
use ostler_model::{Millis, Offering, Policy, Price, Scoring, WorkloadPolicy};
use std::path::Path;

/// The annotation of a RayCluster that holds [`RayOptions`].
pub(crate) const ANNOTATION: &str = "ostler.dev/settings";

settings! {
    /// Settings of Ostler that Ray does not have. A RayCluster takes the same section in its annotation
    /// `ostler.dev/settings`.
    struct RayOptions("provider.ostler") {
        /// Spare capacity that follows the growth of demand.
        headroom: Option<Auto> = ("none");
        /// Drain nodes whose short tasks have fitted on other nodes, or on a cheaper type, for an idle timeout. Leave it off if
        /// tasks return references to the results of other tasks.
        consolidate: bool = false;
        /// Settings of node types or worker groups, by name.
        pools: Named<PoolOptions> = ("none");
    }

    /// Settings of one node type or worker group. They take precedence over Ray's. An EC2 type has its list price unless you
    /// set another.
    struct PoolOptions("provider.ostler.pools.NAME") {
        /// Higher minimums by day and hour, each under a name of your choice. Use it to have machines ready before people or
        /// nightly jobs need them.
        schedule: Named<Scheduled> = ("none");
        /// Spare capacity to keep free on nodes of this type.
        headroom: Option<RayHeadroom> = ("none");
        /// Remove nodes of this type that have been idle for this long.
        idle_timeout: Option<OrNever> = ("the policy's");
        /// How long a machine of this type may take to join the cluster.
        start_timeout: Option<Millis> = ("`timeouts.allocate` of the policy");
        /// Higher values are preferred among node types that fit equally well.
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
    /// `at` is the section that has these settings.
    pub(crate) fn apply(
        &self,
        at: &Cursor<'_>,
        policy: &mut Policy,
        offerings: &mut [OfferingConfig],
        prices: &mut Prices,
    ) {
        if let Some(auto) = self.headroom {
            headroom::apply_auto(auto, &at.key("headroom"), policy);
        }
        if self.consolidate {
            consolidate(&at.key("consolidate"), policy);
        }

        let named = at.key("pools");
        for (name, options) in &self.pools.0 {
            let at = named.key(name);
            let Some(config) = offerings.iter_mut().find(|one| one.offering.id.as_str() == name) else {
                let hint = suggest(name, offerings.iter().map(|one| one.offering.id.as_str()));
                at.file.error(
                    Code::UnknownPool,
                    at.key_at,
                    format!("{at}: there is no such node type"),
                    hint,
                );
                continue;
            };
            if let Some(price) = options.price {
                prices.set(&mut config.offering, price);
            }
            options.apply(&at, policy, config);
        }

        let timeouts = self.pools.0.iter().map(|(name, options)| (name.as_str(), options.start_timeout));
        policy.start_timeouts.extend(start_timeouts(timeouts));
        policy.schedule.extend(schedule::minimums(
            &self.pools,
            |options| &options.schedule,
            &named,
            offerings,
        ));
    }
}

impl PoolOptions {
    fn apply(&self, at: &Cursor<'_>, policy: &mut Policy, config: &mut OfferingConfig) {
        config.tags.extend(self.tags.0.clone());

        let offering = &mut config.offering;
        if let Some(instance_type) = &self.instance_type {
            offering.instance_type.clone_from(instance_type);
        }
        if let Some(timeout) = self.idle_timeout {
            offering.pool_mut().idle_timeout = Some(timeout.0.unwrap_or(Millis::NEVER));
        }
        if at.key("priority").is_set() {
            offering.pool_mut().priority = self.priority;
        }

        if self.reserved {
            reserve(offering, &at.key("reserved"), policy);
        }
        if let Some(headroom) = &self.headroom {
            headroom::apply_to_pool(headroom, offering, &at.key("headroom"), policy);
        }
    }
}

fn consolidate(at: &Cursor<'_>, policy: &mut Policy) {
    let WorkloadPolicy::Ray(ray) = &mut policy.workload else { return };
    if ray.scoring == Scoring::RayExact {
        let message = format!("{at} has no effect, because `ray-exact` removes only idle nodes");
        at.file.warning(Code::NoEffect, at.key_at, message, "remove it, or use `scoring: ray`");
    }
    ray.consolidate = true;
}

fn reserve(offering: &Offering, at: &Cursor<'_>, policy: &mut Policy) {
    let WorkloadPolicy::Ray(ray) = &mut policy.workload else { return };
    let resources = &offering.resources;
    // `ray up` adds the GPUs of an instance type to what a cluster file declares.
    let is_declared =
        !resources.0.is_empty() && !at.is_beside("requirements") && !at.file.is_for_ray_up.get();

    if ray.scoring == Scoring::RayExact {
        let message = format!("{at} is set, but `ray-exact` knows no reservations");
        at.error(Code::Conflict, message, "remove it, or use `scoring: ray`");
    } else if is_declared && !resources.iter().any(|(name, has)| is_special(name) && !has.is_zero()) {
        let message = format!("{at} is set, but the pool has no accelerator and no custom resource");
        at.error(Code::Conflict, message, "add the resource that its work asks for, such as `GPU: 1`");
    }
    ray.reserved.insert(offering.pool.name.clone());
}

/// An invalid annotation is ignored with a warning, because the cluster must still be scaled.
pub(crate) fn apply_annotation(
    text: &str,
    file: &File<'_>,
    policy: &mut Policy,
    offerings: &mut Vec<OfferingConfig>,
    prices: &mut Prices,
) {
    let inner = file.beside(Path::new(ANNOTATION), text);
    let before = (policy.clone(), offerings.clone(), prices.clone());
    if let Some(root) = yaml::parse(text, Dialect::Ostler, &inner) {
        let at = Cursor::root(&inner, Some(&root));
        if let Some(options) = at.section::<RayOptions>(None) {
            options.apply(&at, policy, offerings, prices);
        }
    }

    let (problems, verdict) = match inner.verdict() {
        Ok(warnings) => (warnings, ""),
        Err(errors) => {
            (*policy, *offerings, *prices) = before;
            (errors.all, " is ignored")
        }
    };
    for problem in problems {
        let message = format!("annotation `{ANNOTATION}`{verdict}: {}", problem.message);
        let hint = if problem.hint.is_empty() { "correct it in the RayCluster" } else { &problem.hint };
        file.general_warning(problem.code, message, hint);
    }
}
