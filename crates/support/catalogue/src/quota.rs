//! Determines which offerings (combinations of instance type, capacity type and zone) share a cloud quota. When one
//! launch exceeds the quota, Ostler backs off from all of them, instead of trying each in turn.

use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{FailureScope, Labels, Resources};

/// The groups of EC2 instance categories that share a vCPU quota, separately for spot and on-demand. Every other
/// category has its own quota.
const SHARED_QUOTA_CATEGORIES: [&[&str]; 2] =
    [&["a", "c", "d", "h", "i", "im", "is", "m", "r", "t", "z"], &["g", "gr", "vt"]];

/// Describes the offerings that are affected when a launch of `instance_type` fails because a quota is exhausted.
/// `resources` are those of that type. `capacity_type` holds the label that declares the capacity type, such as
/// `karpenter.sh/capacity-type: spot`; only offerings with the same label are affected.
///
/// For EC2's on-demand quotas, machines with fewer vCPUs stay eligible, since they may fit in the rest of the quota.
/// Smaller spot machines do not, because trying them would delay the fallback to on-demand.
pub fn quota_scope(instance_type: &str, resources: &Resources, capacity_type: Labels) -> FailureScope {
    let is_spot = capacity_type.values().any(|value| value.eq_ignore_ascii_case("spot"));
    let quota = if is_spot { "spot instances" } else { "vCPUs of on-demand instances" };
    let mut scope =
        FailureScope { labels: capacity_type, quota: Some(quota.to_owned()), ..FailureScope::default() };

    if crate::ec2::label_in_name(instance_type, "category").is_none() {
        // The name is not that of an EC2 type. Other clouds have one quota for spot, and one on-demand quota per
        // family. The other types of the family are unknown, so for on-demand only this type backs off.
        if !is_spot {
            scope.labels.insert(INSTANCE_TYPE.into(), instance_type.into());
        }
        return scope;
    }

    let category = [FailureScope::category(instance_type)];
    let categories =
        SHARED_QUOTA_CATEGORIES.into_iter().find(|group| group.contains(&category[0])).unwrap_or(&category);
    scope.categories = categories.iter().map(ToString::to_string).collect();
    scope.from_cpus = if is_spot { None } else { Some(resources.cpus()) };
    scope
}
