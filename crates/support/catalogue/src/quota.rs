//! Which offerings share a quota.

use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{Labels, Resources, Scope};

/// EC2 counts the vCPUs of these categories together, once for spot and once for on-demand. Each other one has its own quota.
const SHARED: [&[&str]; 2] = [&["a", "c", "d", "h", "i", "im", "is", "m", "r", "t", "z"], &["g", "gr", "vt"]];

/// What a refusal for a used-up quota covers. `capacity_type` has the label by which pools say theirs.
///
/// Smaller spot machines are not tried, because on-demand ones would have to wait for that.
pub fn quota_scope(instance_type: &str, resources: &Resources, capacity_type: Labels) -> Scope {
    let is_spot = capacity_type.values().any(|value| value.eq_ignore_ascii_case("spot"));
    let quota = if is_spot { "spot instances" } else { "vCPUs of on-demand instances" };
    let mut scope = Scope { labels: capacity_type, quota: Some(quota.to_owned()), ..Scope::default() };

    if crate::ec2::label_in_name(instance_type, "category").is_none() {
        // Other clouds have one quota for spot, and one for each family otherwise.
        if !is_spot {
            scope.labels.insert(INSTANCE_TYPE.into(), instance_type.into());
        }
        return scope;
    }

    let own = [Scope::category(instance_type)];
    let categories = SHARED.into_iter().find(|all| all.contains(&own[0])).unwrap_or(&own);
    scope.categories = categories.iter().map(ToString::to_string).collect();
    scope.from_cpus = (!is_spot).then(|| resources.cpus());
    scope
}
