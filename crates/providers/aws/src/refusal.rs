//! Parses AWS's error responses, classifies them, and turns them into messages that tell the user what to do.
//!
//! A *launch option* is one combination of capacity type, instance type and subnet that a launch may try. An *offering*
//! is one kind of machine that a pool can launch. A [`FailureScope`] names, by their labels, the offerings that Ostler
//! should avoid after a failure.

use crate::launch::LaunchOption;
use http::StatusCode;
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_config::CapacityType;
use ostler_model::kube::{INSTANCE_TYPE, ZONE};
use ostler_model::{FailureClass, FailureScope, Labels};
use ostler_provider::{LaunchSpec, ProviderError};
use serde::Deserialize;

/// Pool labels that name the zone of the pool's machines.
const ZONE_LABELS: [&str; 2] = [ZONE, "ray.io/availability-zone"];
/// Pool labels that name the capacity type (spot or on-demand) of the pool's machines.
const CAPACITY_TYPE_LABELS: [&str; 3] =
    ["karpenter.sh/capacity-type", "eks.amazonaws.com/capacityType", "ray.io/market-type"];
/// The error code for an account that has never used spot instances, if Ostler may not create their service-linked
/// role.
const NO_SPOT_ROLE: &str = "AuthFailure.ServiceLinkedRoleCreationNotPermitted";
/// The most failed launch options that one message lists.
const LISTED_FAILURES_MAX: usize = 4;

/// An error response from AWS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError {
    action: &'static str,
    status: StatusCode,
    pub(crate) code: String,
    message: String,
}

/// The body of an error response: `<Response><Errors><Error>` for EC2, `<ErrorResponse><Error>` for other services.
#[derive(Deserialize)]
struct ErrorResponse {
    #[serde(rename = "Errors")]
    errors: Option<Errors>,
    #[serde(rename = "Error")]
    error: Option<ErrorDetail>,
}

#[derive(Deserialize)]
struct Errors {
    #[serde(rename = "Error")]
    error: ErrorDetail,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ErrorDetail {
    code: String,
    #[serde(default)]
    message: String,
}

impl ApiError {
    /// Parses the body of an error response to `action`.
    pub(crate) fn parse(action: &'static str, status: StatusCode, text: &str) -> Self {
        let response = quick_xml::de::from_str::<ErrorResponse>(text).ok();
        let detail =
            response.and_then(|response| response.error.or(response.errors.map(|errors| errors.error)));
        // A response from a proxy or a load balancer has no AWS error code, so fall back to the HTTP status.
        let detail = detail.unwrap_or_else(|| ErrorDetail {
            code: status.to_string(),
            message: "no reason given".to_owned(),
        });
        Self { action, status, code: detail.code, message: one_line(&detail.message) }
    }

    /// The error to record when `RunInstances` succeeds with fewer instances than requested.
    pub(crate) fn partial_capacity() -> Self {
        Self {
            action: "RunInstances",
            status: StatusCode::OK,
            code: "InsufficientInstanceCapacity".to_owned(),
            message: "AWS had fewer instances than were asked for".to_owned(),
        }
    }

    fn has_code(&self, codes: &[&str]) -> bool {
        codes.contains(&self.code.as_str())
    }

    /// The failure class, which determines whether and when Ostler tries again.
    pub(crate) fn class(&self) -> FailureClass {
        // The order matters: `RequestLimitExceeded` is not a quota, and capacity errors come with HTTP status 500.
        let code = self.code.as_str();
        if code.starts_with("Insufficient")
            || self.has_code(&["ReservationCapacityExceeded", "SpotMaxPriceTooLow", "UnfulfillableCapacity"])
        {
            FailureClass::OutOfCapacity
        } else if self.has_code(&["RequestLimitExceeded", "Throttling", "ThrottlingException"]) {
            FailureClass::Throttled
        } else if code.ends_with("LimitExceeded") || self.has_code(&["MaxSpotInstanceCountExceeded"]) {
            FailureClass::Quota
        } else if self.is_permission_denied()
            || self.has_code(&["PendingVerification", "Blocked", NO_SPOT_ROLE])
            || self.is_authentication_failure()
        {
            FailureClass::Denied
        } else if self.status.is_server_error()
            || self.has_code(&["ResourceContention", "ScalingActivityInProgress"])
        {
            FailureClass::Transient
        } else {
            FailureClass::Permanent
        }
    }

    pub(crate) fn is_permission_denied(&self) -> bool {
        self.has_code(&["AccessDenied", "UnauthorizedOperation"])
    }

    fn is_authentication_failure(&self) -> bool {
        self.has_code(&[
            "AuthFailure",
            "ExpiredToken",
            "IncompleteSignature",
            "InvalidClientTokenId",
            "OptInRequired",
            "RequestExpired",
            "SignatureDoesNotMatch",
        ])
    }

    /// Whether the error is specific to the launch option that was tried, so that another option may succeed.
    pub(crate) fn is_option_specific(&self) -> bool {
        // `Unsupported` means that the zone does not offer the instance type.
        matches!(self.class(), FailureClass::OutOfCapacity | FailureClass::Quota)
            || self.has_code(&["Unsupported", NO_SPOT_ROLE])
    }

    /// Whether this error for the option `failed` implies that `other` would fail too.
    pub(crate) fn covers(&self, failed: &LaunchOption, other: &LaunchOption) -> bool {
        if self.code == NO_SPOT_ROLE {
            return other.capacity_type == CapacityType::Spot;
        }
        // A quota applies to the whole region, but a lack of capacity only to one zone.
        let is_same_type =
            failed.capacity_type == other.capacity_type && failed.instance_type == other.instance_type;
        is_same_type && (self.class() == FailureClass::Quota || failed.subnet == other.subnet)
    }

    /// Converts the error for the caller of the provider, with advice if the cause is a common one.
    pub(crate) fn to_provider_error(&self) -> ProviderError {
        let Self { action, code, message, .. } = self;
        let text = if self.is_permission_denied() {
            // Extract the action and resource from "not authorized to perform: ACTION on resource: ARN because …".
            let denied = message.split_once("to perform: ").map(|(_, rest)| rest);
            let denied = denied.and_then(|rest| rest.split(" because ").next()).unwrap_or(action);
            format!("AWS does not let Ostler use {denied}. Grant it the permissions in docs/providers/aws.md")
        } else if self.is_authentication_failure() {
            format!("AWS does not accept the credentials: {message}")
        } else if message.starts_with("Network interfaces and an instance-level subnet") {
            format!(
                "{action}: {message}. Allow ec2:DescribeLaunchTemplateVersions, so that Ostler can put the subnet into the interfaces"
            )
        } else {
            format!("{action}: {message}")
        };
        ProviderError::new(self.class(), "OSTLER-P822", format!("{text} ({code})"))
    }

    /// The labels of the offerings that would fail for the same reason. `None` if the instance type is unknown, or if
    /// the error is not about a quota and the pool has no zone label.
    fn scope(&self, option: &LaunchOption, spec: &LaunchSpec) -> Option<FailureScope> {
        let pool_labels = |keys: &[&str]| -> Labels {
            let present = keys.iter().filter_map(|key| spec.labels.get_key_value(key));
            present.map(|(key, value)| (key.clone(), value.clone())).collect()
        };
        let instance_type = option.instance_type.as_deref()?;

        let mut capacity_type = pool_labels(&CAPACITY_TYPE_LABELS);
        let is_spot = option.capacity_type == CapacityType::Spot;
        // A pool with Karpenter-style `requirements` has many offerings, whose ids are `POOL/…`. Each has a capacity
        // type, even if its nodes have no label for it.
        let is_from_requirements = spec.offering.presumed_pool() != spec.offering.as_str();
        if capacity_type.is_empty()
            && (is_spot || is_from_requirements || self.class() == FailureClass::Quota)
        {
            capacity_type.insert(CAPACITY_TYPE.into(), if is_spot { "spot" } else { "on-demand" }.into());
        }
        if self.class() == FailureClass::Quota {
            return Some(quota_scope(instance_type, &spec.resources, capacity_type));
        }

        let mut labels = pool_labels(&ZONE_LABELS);
        if labels.is_empty() {
            return None;
        }
        labels.insert(INSTANCE_TYPE.into(), instance_type.into());
        labels.extend(capacity_type);
        Some(FailureScope { labels, ..FailureScope::default() })
    }
}

/// The error for a launch whose options have all failed or been skipped. `failures` has the options that were tried.
pub(crate) fn all_options_failed(spec: &LaunchSpec, failures: &[(LaunchOption, ApiError)]) -> ProviderError {
    let describe = |(option, api_error): &(LaunchOption, ApiError)| format!("{option}: {}", api_error.code);
    // Report the class that is most likely to clear up without the user's help.
    let occurred = |class: &FailureClass| failures.iter().any(|(_, api_error)| api_error.class() == *class);
    let class = [FailureClass::OutOfCapacity, FailureClass::Quota].into_iter().find(occurred);
    let class = class.unwrap_or(FailureClass::Permanent);

    let error = |text| ProviderError::new(class, "OSTLER-P822", format!("pool {}: {text}", spec.offering));
    match failures {
        [(option, api_error)] => {
            let error = error(format!("{option}: {} ({})", api_error.message, api_error.code));
            match api_error.scope(option, spec) {
                Some(scope) => error.with_scope(scope),
                None => error,
            }
        }
        _ => {
            let listed: Vec<_> = failures.iter().take(LISTED_FAILURES_MAX).map(describe).collect();
            let more = if failures.len() > LISTED_FAILURES_MAX { ", …" } else { "" };
            error(format!(
                "AWS has no capacity for any instance that the pool allows ({}{more})",
                listed.join(", ")
            ))
        }
    }
}

/// Shortens AWS's error message to one line without a final full stop.
fn one_line(text: &str) -> String {
    // Drop the encoded details of an authorization failure, which only administrators can decode.
    let text = text.split("Encoded authorization failure message").next().unwrap_or_default();
    let control_to_space = |c: char| if c.is_control() { ' ' } else { c };
    text.trim().trim_end_matches('.').chars().take(400).map(control_to_space).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use ostler_provider::ServedPool;

    fn api_error(status: u16, code: &str, message: &str) -> ApiError {
        let response = format!(
            "<?xml version=\"1.0\"?><Response><Errors><Error><Code>{code}</Code><Message>{message}</Message></Error></Errors>\
             <RequestID>x</RequestID></Response>"
        );
        ApiError::parse("RunInstances", StatusCode::from_u16(status).expect("a status"), &response)
    }

    #[test]
    fn each_code_has_a_class() {
        use FailureClass::{Denied, OutOfCapacity, Permanent, Quota, Throttled, Transient};
        for (status, code, class) in [
            (500, "InsufficientInstanceCapacity", OutOfCapacity),
            (400, "InsufficientFreeAddressesInSubnet", OutOfCapacity),
            (500, "UnfulfillableCapacity", OutOfCapacity),
            (400, "ReservationCapacityExceeded", OutOfCapacity),
            (400, "VcpuLimitExceeded", Quota),
            (400, "MaxSpotInstanceCountExceeded", Quota),
            (503, "RequestLimitExceeded", Throttled),
            (403, "UnauthorizedOperation", Denied),
            (401, "AuthFailure", Denied),
            (400, "InvalidAMIID.NotFound", Permanent),
            (400, "Unsupported", Permanent),
            (500, "InternalError", Transient),
            (503, "Unavailable", Transient),
        ] {
            assert_eq!(api_error(status, code, "").class(), class, "{code}");
        }
        let of_proxy = ApiError::parse("RunInstances", StatusCode::BAD_GATEWAY, "<html>Bad Gateway</html>");
        assert_eq!(of_proxy.class(), Transient);
    }

    #[test]
    fn a_refusal_says_what_to_do() {
        let denied = "You are not authorized to perform this operation. User: arn:aws:iam::1:user/o is not authorized to perform: \
                      ec2:RunInstances on resource: arn:aws:ec2:eu-central-1:1:instance/* because no identity-based policy allows the \
                      ec2:RunInstances action. Encoded authorization failure message: AAAA";
        let text = [
            api_error(403, "UnauthorizedOperation", denied),
            api_error(401, "AuthFailure", "AWS was not able to validate the provided access credentials"),
            api_error(400, "InvalidAMIID.NotFound", "The image id '[ami-1]' does not exist"),
        ];
        let text: Vec<_> = text.iter().map(|api_error| api_error.to_provider_error().to_string()).collect();
        expect![[r#"
            AWS does not let Ostler use ec2:RunInstances on resource: arn:aws:ec2:eu-central-1:1:instance/*. Grant it the permissions in docs/providers/aws.md (UnauthorizedOperation) [OSTLER-P822]
            AWS does not accept the credentials: AWS was not able to validate the provided access credentials (AuthFailure) [OSTLER-P822]
            RunInstances: The image id '[ami-1]' does not exist (InvalidAMIID.NotFound) [OSTLER-P822]"#]].assert_eq(&text.join("\n"));
    }

    fn describe_failure(labels: &[(&str, &str)], failures: &[(LaunchOption, ApiError)]) -> String {
        let pool =
            ServedPool { workload: "w".into(), offering: "p".into(), template: serde_json::Value::Null };
        let labels = labels.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let spec = LaunchSpec { labels, ..pool.dry_run_spec() };
        let error = all_options_failed(&spec, failures);
        format!("{:?} {error}\n{:?}", error.class, error.scope)
    }

    fn option(capacity_type: CapacityType, subnet: &str) -> LaunchOption {
        LaunchOption { capacity_type, instance_type: Some("m5.large".into()), subnet: Some(subnet.into()) }
    }

    /// A failure only extends to other pools whose labels match this pool's.
    #[test]
    fn a_refusal_covers_what_the_labels_say() {
        let on_demand = option(CapacityType::OnDemand, "subnet-a");
        let out_of_stock = api_error(
            500,
            "InsufficientInstanceCapacity",
            "We currently do not have sufficient m5.large capacity.",
        );
        let stock = [(on_demand.clone(), out_of_stock.clone())];
        let quota = [(
            on_demand.clone(),
            api_error(400, "VcpuLimitExceeded", "You have requested more vCPU capacity than 32."),
        )];
        let spot = (option(CapacityType::Spot, "subnet-b"), out_of_stock);
        let zone = (ZONE, "eu-central-1a");
        let text = [
            describe_failure(&[zone, ("team", "data")], &stock),
            describe_failure(&[], &stock),
            describe_failure(&[zone], std::slice::from_ref(&spot)),
            describe_failure(&[("karpenter.sh/capacity-type", "on-demand")], &quota),
            describe_failure(&[zone], &[stock[0].clone(), spot]),
        ];
        expect![[r#"
            OutOfCapacity pool p: on-demand m5.large in subnet-a: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            Some(FailureScope { labels: {"node.kubernetes.io/instance-type": "m5.large", "topology.kubernetes.io/zone": "eu-central-1a"}, categories: [], from_cpus: None, quota: None, until: None })
            OutOfCapacity pool p: on-demand m5.large in subnet-a: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            None
            OutOfCapacity pool p: spot m5.large in subnet-b: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            Some(FailureScope { labels: {"karpenter.sh/capacity-type": "spot", "node.kubernetes.io/instance-type": "m5.large", "topology.kubernetes.io/zone": "eu-central-1a"}, categories: [], from_cpus: None, quota: None, until: None })
            Quota pool p: on-demand m5.large in subnet-a: You have requested more vCPU capacity than 32 (VcpuLimitExceeded) [OSTLER-P822]
            Some(FailureScope { labels: {"karpenter.sh/capacity-type": "on-demand"}, categories: ["a", "c", "d", "h", "i", "im", "is", "m", "r", "t", "z"], from_cpus: Some(0), quota: Some("vCPUs of on-demand instances"), until: None })
            OutOfCapacity pool p: AWS has no capacity for any instance that the pool allows (on-demand m5.large in subnet-a: InsufficientInstanceCapacity, spot m5.large in subnet-b: InsufficientInstanceCapacity) [OSTLER-P822]
            None"#]].assert_eq(&text.join("\n"));
    }

    #[test]
    fn without_the_role_for_spot_instances_only_on_demand_ones_are_tried() {
        let (failures, spot) = (api_error(403, NO_SPOT_ROLE, ""), option(CapacityType::Spot, "subnet-a"));
        assert!(
            failures.is_option_specific() && failures.covers(&spot, &option(CapacityType::Spot, "subnet-b"))
        );
        assert!(!failures.covers(&spot, &option(CapacityType::OnDemand, "subnet-a")));
    }

    #[test]
    fn a_quota_is_the_same_in_all_subnets() {
        let (a, b) = (option(CapacityType::Spot, "subnet-a"), option(CapacityType::Spot, "subnet-b"));
        assert!(api_error(400, "MaxSpotInstanceCountExceeded", "").covers(&a, &b));
        assert!(!api_error(500, "InsufficientInstanceCapacity", "").covers(&a, &b));
        assert!(
            !api_error(400, "VcpuLimitExceeded", "").covers(&a, &option(CapacityType::OnDemand, "subnet-a"))
        );
    }
}
