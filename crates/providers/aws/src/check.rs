//! Permissions that no launch or listing shows.

use crate::api::{Api, Parameters};
use crate::refusal::Refusal;
use ostler_provider::{ProviderError, tags};
use serde::de::IgnoredAny;

/// No instance has this id. The policy in `docs/providers/aws.md` names it, because it has no tag that a condition could match.
const NO_INSTANCE: &str = "i-00000000000000000";

/// Asks whether Ostler may terminate an instance of its own, or if it has none, any instance.
pub(crate) async fn termination(ec2: &Api, instance: Option<&str>) -> Result<(), ProviderError> {
    let parameters = [("InstanceId.1", instance.unwrap_or(NO_INSTANCE))];
    let Some(refusal) = dry_run(ec2, "TerminateInstances", &parameters).await? else { return Ok(()) };
    let mut error = refusal.error();
    if refusal.lacks_permission() && instance.is_none() {
        error.message +=
            &format!(". While no machine runs, the check needs it for {NO_INSTANCE}, which does not exist");
    }
    Err(error)
}

/// Asks whether Ostler may give a member of an Auto Scaling group the tags of a launch.
pub(crate) async fn tagging(ec2: &Api, instance: &str, site: &str) -> Result<(), ProviderError> {
    let parameters = [("ResourceId.1", instance), ("Tag.1.Key", tags::SITE), ("Tag.1.Value", site)];
    dry_run(ec2, "CreateTags", &parameters).await?.map_or(Ok(()), |refusal| Err(refusal.error()))
}

/// Why AWS would refuse the call, apart from not knowing the instance.
async fn dry_run(
    ec2: &Api,
    action: &'static str,
    parameters: &[(&str, &str)],
) -> Result<Option<Refusal>, ProviderError> {
    let parameters = parameters.iter().chain(&[("DryRun", "true")]);
    let parameters: Parameters =
        parameters.map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let refusal = ec2.call::<IgnoredAny>(action, &parameters).await?.err();
    Ok(refusal.filter(|it| it.code != "DryRunOperation" && !it.code.starts_with("InvalidInstanceID.")))
}
