//! What it means that AWS refuses a call. Pure.

use crate::launch::Offer;
use http::StatusCode;
use ostler_catalogue::{CAPACITY_TYPE, quota_scope};
use ostler_config::CapacityType;
use ostler_model::kube::{INSTANCE_TYPE, ZONE};
use ostler_model::{FailureClass, Labels, Scope};
use ostler_provider::{LaunchSpec, ProviderError};
use serde::Deserialize;

/// Labels of pools that say in which zone its machines are.
const ZONES: [&str; 2] = [ZONE, "ray.io/availability-zone"];
/// Labels of pools that say how its machines are paid for.
const CAPACITY_TYPES: [&str; 3] =
    ["karpenter.sh/capacity-type", "eks.amazonaws.com/capacityType", "ray.io/market-type"];
/// The account has never used spot instances, and Ostler may not create the role that they need.
const NO_SPOT_ROLE: &str = "AuthFailure.ServiceLinkedRoleCreationNotPermitted";
/// More refusals are not listed.
const NAMED_MAX: usize = 4;

/// AWS's answer to a call that it did not carry out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    action: &'static str,
    status: StatusCode,
    pub(crate) code: String,
    message: String,
}

/// `<Response><Errors><Error>` of EC2, `<ErrorResponse><Error>` of others.
#[derive(Deserialize)]
struct Answer {
    #[serde(rename = "Errors")]
    errors: Option<Errors>,
    #[serde(rename = "Error")]
    error: Option<Reason>,
}

#[derive(Deserialize)]
struct Errors {
    #[serde(rename = "Error")]
    error: Reason,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Reason {
    code: String,
    #[serde(default)]
    message: String,
}

impl Refusal {
    pub(crate) fn read(action: &'static str, status: StatusCode, text: &str) -> Self {
        let answer = quick_xml::de::from_str::<Answer>(text).ok();
        let reason = answer.and_then(|answer| answer.error.or(answer.errors.map(|errors| errors.error)));
        // A proxy or a load balancer may have answered.
        let reason = reason
            .unwrap_or_else(|| Reason { code: status.to_string(), message: "no reason given".to_owned() });
        Self { action, status, code: reason.code, message: one_line(&reason.message) }
    }

    /// AWS launched fewer instances than it was asked for.
    pub(crate) fn too_few() -> Self {
        Self {
            action: "RunInstances",
            status: StatusCode::OK,
            code: "InsufficientInstanceCapacity".to_owned(),
            message: "AWS had fewer instances than were asked for".to_owned(),
        }
    }

    fn is(&self, codes: &[&str]) -> bool {
        codes.contains(&self.code.as_str())
    }

    pub(crate) fn class(&self) -> FailureClass {
        let code = self.code.as_str();
        match () {
            () if code.starts_with("Insufficient")
                || self.is(&[
                    "ReservationCapacityExceeded",
                    "SpotMaxPriceTooLow",
                    "UnfulfillableCapacity",
                ]) =>
            {
                FailureClass::OutOfCapacity
            }
            () if self.is(&["RequestLimitExceeded", "Throttling", "ThrottlingException"]) => {
                FailureClass::Throttled
            }
            () if code.ends_with("LimitExceeded") || self.is(&["MaxSpotInstanceCountExceeded"]) => {
                FailureClass::Quota
            }
            () if self.lacks_permission()
                || self.is(&["PendingVerification", "Blocked", NO_SPOT_ROLE])
                || self.rejects_login() =>
            {
                FailureClass::Denied
            }
            () if self.status.is_server_error()
                || self.is(&["ResourceContention", "ScalingActivityInProgress"]) =>
            {
                FailureClass::Transient
            }
            () => FailureClass::Permanent,
        }
    }

    pub(crate) fn lacks_permission(&self) -> bool {
        self.is(&["AccessDenied", "UnauthorizedOperation"])
    }

    fn rejects_login(&self) -> bool {
        self.is(&[
            "AuthFailure",
            "ExpiredToken",
            "IncompleteSignature",
            "InvalidClientTokenId",
            "OptInRequired",
            "RequestExpired",
            "SignatureDoesNotMatch",
        ])
    }

    /// Is this only about the instance that was asked for, so that another one may be had?
    pub(crate) fn allows_others(&self) -> bool {
        // Not every zone has every type.
        matches!(self.class(), FailureClass::OutOfCapacity | FailureClass::Quota)
            || self.is(&["Unsupported", NO_SPOT_ROLE])
    }

    /// Would an offer be refused, too, since another one was?
    pub(crate) fn covers(&self, refused: &Offer, other: &Offer) -> bool {
        if self.code == NO_SPOT_ROLE {
            return other.capacity_type == CapacityType::Spot;
        }
        let same =
            (refused.capacity_type, &refused.instance_type) == (other.capacity_type, &other.instance_type);
        same && (self.class() == FailureClass::Quota || refused.subnet == other.subnet)
    }

    /// For any call.
    pub(crate) fn error(&self) -> ProviderError {
        let (action, code, message) = (self.action, &self.code, &self.message);
        let text = match () {
            () if self.lacks_permission() => {
                let denied = message.split_once("to perform: ").map(|(_, rest)| rest);
                let denied = denied.and_then(|rest| rest.split(" because ").next());
                let denied = denied.map_or_else(|| (*action).to_owned(), str::to_owned);
                format!(
                    "AWS does not let Ostler use {denied}. Grant it the permissions in docs/providers/aws.md"
                )
            }
            () if self.rejects_login() => format!("AWS does not accept the credentials: {message}"),
            () if message.starts_with("Network interfaces and an instance-level subnet") => format!(
                "{action}: {message}. Allow ec2:DescribeLaunchTemplateVersions, so that Ostler can put the subnet into the interfaces"
            ),
            () => format!("{action}: {message}"),
        };
        ProviderError::new(self.class(), "OSTLER-P822", format!("{text} ({code})"))
    }

    /// What else this refusal covers, in the words of the pool: its labels say which of the others are like it.
    fn scope(&self, offer: &Offer, spec: &LaunchSpec) -> Option<Scope> {
        let of_pool = |keys: &[&str]| -> Labels {
            let has =
                |key: &&str| spec.labels.get_key_value(*key).map(|(key, value)| (key.clone(), value.clone()));
            keys.iter().filter_map(has).collect()
        };
        let instance_type = offer.instance_type.as_deref()?;
        let mut capacity_type = of_pool(&CAPACITY_TYPES);
        let is_spot = offer.capacity_type == CapacityType::Spot;
        // The offerings of a pool with `requirements` know their capacity type, although their nodes have no label for it.
        let is_offering = spec.pool.presumed_pool() != spec.pool.as_str();
        if capacity_type.is_empty() && (is_spot || is_offering || self.class() == FailureClass::Quota) {
            capacity_type.insert(CAPACITY_TYPE.into(), if is_spot { "spot" } else { "on-demand" }.into());
        }
        if self.class() == FailureClass::Quota {
            return Some(quota_scope(instance_type, &spec.resources, capacity_type));
        }

        let mut labels = Some(of_pool(&ZONES)).filter(|zone| !zone.is_empty())?;
        labels.insert(INSTANCE_TYPE.into(), instance_type.into());
        labels.extend(capacity_type);
        Some(Scope { labels, ..Scope::default() })
    }
}

/// No offer of a launch could be had.
pub(crate) fn nothing_left(spec: &LaunchSpec, refused: &[(Offer, Refusal)]) -> ProviderError {
    let describe = |(offer, refusal): &(Offer, Refusal)| format!("{offer}: {}", refusal.code);
    // What may end by itself counts more.
    let has = |class: &FailureClass| refused.iter().any(|(_, refusal)| refusal.class() == *class);
    let class = [FailureClass::OutOfCapacity, FailureClass::Quota].into_iter().find(has);
    let class = class.unwrap_or(FailureClass::Permanent);
    let error = |text| ProviderError::new(class, "OSTLER-P822", format!("pool {}: {text}", spec.pool));
    match refused {
        [(offer, refusal)] => {
            let error = error(format!("{offer}: {} ({})", refusal.message, refusal.code));
            refusal.scope(offer, spec).map_or(error.clone(), |scope| error.covering(scope))
        }
        _ => {
            let named: Vec<_> = refused.iter().take(NAMED_MAX).map(describe).collect();
            let more = if refused.len() > NAMED_MAX { ", …" } else { "" };
            error(format!(
                "AWS has no capacity for any instance that the pool allows ({}{more})",
                named.join(", ")
            ))
        }
    }
}

fn one_line(text: &str) -> String {
    // An encoded explanation, which only administrators can read, may follow.
    let text = text.split("Encoded authorization failure message").next().unwrap_or_default();
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    text.trim().trim_end_matches('.').chars().take(400).map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use ostler_provider::ServedPool;

    fn refusal(status: u16, code: &str, message: &str) -> Refusal {
        let answer = format!(
            "<?xml version=\"1.0\"?><Response><Errors><Error><Code>{code}</Code><Message>{message}</Message></Error></Errors>\
             <RequestID>x</RequestID></Response>"
        );
        Refusal::read("RunInstances", StatusCode::from_u16(status).expect("a status"), &answer)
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
            assert_eq!(refusal(status, code, "").class(), class, "{code}");
        }
        let of_proxy = Refusal::read("RunInstances", StatusCode::BAD_GATEWAY, "<html>Bad Gateway</html>");
        assert_eq!(of_proxy.class(), Transient);
    }

    #[test]
    fn a_refusal_says_what_to_do() {
        let denied = "You are not authorized to perform this operation. User: arn:aws:iam::1:user/o is not authorized to perform: \
                      ec2:RunInstances on resource: arn:aws:ec2:eu-central-1:1:instance/* because no identity-based policy allows the \
                      ec2:RunInstances action. Encoded authorization failure message: AAAA";
        let text = [
            refusal(403, "UnauthorizedOperation", denied),
            refusal(401, "AuthFailure", "AWS was not able to validate the provided access credentials"),
            refusal(400, "InvalidAMIID.NotFound", "The image id '[ami-1]' does not exist"),
        ];
        let text: Vec<_> = text.iter().map(|refusal| refusal.error().to_string()).collect();
        expect![[r#"
            AWS does not let Ostler use ec2:RunInstances on resource: arn:aws:ec2:eu-central-1:1:instance/*. Grant it the permissions in docs/providers/aws.md (UnauthorizedOperation) [OSTLER-P822]
            AWS does not accept the credentials: AWS was not able to validate the provided access credentials (AuthFailure) [OSTLER-P822]
            RunInstances: The image id '[ami-1]' does not exist (InvalidAMIID.NotFound) [OSTLER-P822]"#]].assert_eq(&text.join("\n"));
    }

    fn told(labels: &[(&str, &str)], refused: &[(Offer, Refusal)]) -> String {
        let pool = ServedPool { workload: "w".into(), pool: "p".into(), template: serde_json::Value::Null };
        let labels = labels.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let spec = LaunchSpec { labels, ..pool.trial() };
        let error = nothing_left(&spec, refused);
        format!("{:?} {error}\n{:?}", error.class, error.scope)
    }

    fn offer(capacity_type: CapacityType, subnet: &str) -> Offer {
        Offer { capacity_type, instance_type: Some("m5.large".into()), subnet: Some(subnet.into()) }
    }

    /// Other pools are avoided only if their labels say that they are like this one.
    #[test]
    fn a_refusal_covers_what_the_labels_say() {
        let on_demand = offer(CapacityType::OnDemand, "subnet-a");
        let out_of_stock = refusal(
            500,
            "InsufficientInstanceCapacity",
            "We currently do not have sufficient m5.large capacity.",
        );
        let stock = [(on_demand.clone(), out_of_stock.clone())];
        let quota = [(
            on_demand.clone(),
            refusal(400, "VcpuLimitExceeded", "You have requested more vCPU capacity than 32."),
        )];
        let spot = (offer(CapacityType::Spot, "subnet-b"), out_of_stock);
        let zone = (ZONE, "eu-central-1a");
        let text = [
            told(&[zone, ("team", "data")], &stock),
            told(&[], &stock),
            told(&[zone], std::slice::from_ref(&spot)),
            told(&[("karpenter.sh/capacity-type", "on-demand")], &quota),
            told(&[zone], &[stock[0].clone(), spot]),
        ];
        expect![[r#"
            OutOfCapacity pool p: on-demand m5.large in subnet-a: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            Some(Scope { labels: {"node.kubernetes.io/instance-type": "m5.large", "topology.kubernetes.io/zone": "eu-central-1a"}, categories: [], from_cpus: None, quota: None, until: None })
            OutOfCapacity pool p: on-demand m5.large in subnet-a: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            None
            OutOfCapacity pool p: spot m5.large in subnet-b: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P822]
            Some(Scope { labels: {"karpenter.sh/capacity-type": "spot", "node.kubernetes.io/instance-type": "m5.large", "topology.kubernetes.io/zone": "eu-central-1a"}, categories: [], from_cpus: None, quota: None, until: None })
            Quota pool p: on-demand m5.large in subnet-a: You have requested more vCPU capacity than 32 (VcpuLimitExceeded) [OSTLER-P822]
            Some(Scope { labels: {"karpenter.sh/capacity-type": "on-demand"}, categories: ["a", "c", "d", "h", "i", "im", "is", "m", "r", "t", "z"], from_cpus: Some(0), quota: Some("vCPUs of on-demand instances"), until: None })
            OutOfCapacity pool p: AWS has no capacity for any instance that the pool allows (on-demand m5.large in subnet-a: InsufficientInstanceCapacity, spot m5.large in subnet-b: InsufficientInstanceCapacity) [OSTLER-P822]
            None"#]].assert_eq(&text.join("\n"));
    }

    #[test]
    fn without_the_role_for_spot_instances_only_on_demand_ones_are_tried() {
        let (refused, spot) = (refusal(403, NO_SPOT_ROLE, ""), offer(CapacityType::Spot, "subnet-a"));
        assert!(refused.allows_others() && refused.covers(&spot, &offer(CapacityType::Spot, "subnet-b")));
        assert!(!refused.covers(&spot, &offer(CapacityType::OnDemand, "subnet-a")));
    }

    #[test]
    fn a_quota_is_the_same_in_all_subnets() {
        let (a, b) = (offer(CapacityType::Spot, "subnet-a"), offer(CapacityType::Spot, "subnet-b"));
        assert!(refusal(400, "MaxSpotInstanceCountExceeded", "").covers(&a, &b));
        assert!(!refusal(500, "InsufficientInstanceCapacity", "").covers(&a, &b));
        assert!(
            !refusal(400, "VcpuLimitExceeded", "").covers(&a, &offer(CapacityType::OnDemand, "subnet-a"))
        );
    }
}
