//! Dry runs for `ostler check --live` that test the IAM permissions which a launch or a listing does not exercise.

use crate::api::{Api, Parameters};
use crate::refusal::ApiError;
use ostler_provider::{ProviderError, tags};
use serde::de::IgnoredAny;

/// An id that no instance has. The IAM policy in `docs/providers/aws.md` allows it explicitly, because it has no tag
/// that a condition could match.
const NO_INSTANCE: &str = "i-00000000000000000";

/// Tests the permission to terminate `instance`, or [`NO_INSTANCE`] if Ostler has no instance yet.
pub(crate) async fn can_terminate(ec2: &Api, instance: Option<&str>) -> Result<(), ProviderError> {
    let parameters = [("InstanceId.1", instance.unwrap_or(NO_INSTANCE))];
    let Some(api_error) = dry_run(ec2, "TerminateInstances", &parameters).await? else { return Ok(()) };
    let mut error = api_error.to_provider_error();
    if api_error.is_permission_denied() && instance.is_none() {
        error.message +=
            &format!(". While no machine runs, the check needs it for {NO_INSTANCE}, which does not exist");
    }
    Err(error)
}

/// Tests the permission to put Ostler's tags on a member of an Auto Scaling group. `site` is the name of this
/// installation of Ostler, which is the value of one of those tags.
pub(crate) async fn can_tag(ec2: &Api, instance: &str, site: &str) -> Result<(), ProviderError> {
    let parameters = [("ResourceId.1", instance), ("Tag.1.Key", tags::SITE), ("Tag.1.Value", site)];
    match dry_run(ec2, "CreateTags", &parameters).await? {
        Some(api_error) => Err(api_error.to_provider_error()),
        None => Ok(()),
    }
}

/// Makes a call with `DryRun`, and returns the error that the real call would get. An unknown instance id is ignored.
async fn dry_run(
    ec2: &Api,
    action: &'static str,
    parameters: &[(&str, &str)],
) -> Result<Option<ApiError>, ProviderError> {
    let parameters = parameters.iter().chain(&[("DryRun", "true")]);
    let parameters: Parameters =
        parameters.map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let api_error = ec2.call::<IgnoredAny>(action, &parameters).await?.err();
    Ok(api_error
        .filter(|error| error.code != "DryRunOperation" && !error.code.starts_with("InvalidInstanceID.")))
}
