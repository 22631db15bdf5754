//! Permissions that no launch or listing shows.

use crate::api::{Api, Parameters};
use ostler_provider::ProviderError;
use serde::de::IgnoredAny;

/// No instance has this id. The policy in `docs/providers/aws.md` names it, because it has no tag that a condition could match.
const NO_INSTANCE: &str = "i-00000000000000000";

/// Asks whether Ostler may terminate an instance of its own, or if it has none, any instance.
pub(crate) async fn termination(ec2: &Api, instance: Option<&str>) -> Result<(), ProviderError> {
    let parameters = [("InstanceId.1", instance.unwrap_or(NO_INSTANCE)), ("DryRun", "true")];
    let parameters: Parameters = parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    match ec2.call::<IgnoredAny>("TerminateInstances", &parameters).await? {
        Err(refusal)
            if refusal.code != "DryRunOperation" && !refusal.code.starts_with("InvalidInstanceID.") =>
        {
            let mut error = refusal.error();
            if refusal.lacks_permission() && instance.is_none() {
                error.message += &format!(
                    ". While no machine runs, the check needs it for {NO_INSTANCE}, which does not exist"
                );
            }
            Err(error)
        }
        _ => Ok(()),
    }
}
