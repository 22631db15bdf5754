//! Converts between the JSON messages of `bridge.py` and the types of the `Provider` trait: machines, their tags, and
//! the errors of clouds. There is no IO here.
//!
//! `bridge.py` runs one of Ray's Python node providers. A *site* is one installation of Ostler. The *tag store* is a
//! local file with the tags of machines, since not every node provider persists them. To *take over* a machine that an
//! earlier Ostler launched, Ostler stores new tags for it there, which name a new instance id (the id of Ostler's
//! record of the machine) and a new launch token.

use crate::tag_store::Tags;
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, InstanceId, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, one_line, tags};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// A tag that exists only in the local tag store, for a machine that was taken over under a new instance id. Its value
/// is the original launch token, which the machine still carries in the cloud.
const REPLACED_TOKEN_TAG: &str = "ostler-replaces";

/// One line of output from `bridge.py`.
#[derive(Debug, Deserialize)]
pub(crate) struct Response {
    /// The id of the call that this responds to.
    pub(crate) id: u64,
    /// The return value, if the call succeeded.
    #[serde(default)]
    pub(crate) ok: Value,
    pub(crate) error: Option<PythonException>,
}

/// A Python exception that the node provider raised.
#[derive(Debug, Deserialize)]
pub(crate) struct PythonException {
    /// The name of the exception's class.
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The cloud's error code or HTTP status, if there is one.
    pub(crate) code: Option<String>,
    pub(crate) text: String,
    /// Whether the cloud may have carried out the request anyway, as after a lost connection.
    pub(crate) uncertain: bool,
}

/// A machine in the listing from `bridge.py`.
#[derive(Debug, Deserialize)]
pub(crate) struct Machine {
    pub(crate) id: CloudId,
    /// The tags in the cloud. The values of Ostler's tags are encoded with [`encode_tag_value`].
    tags: Tags,
    running: bool,
    /// One address for each host. A TPU slice has several hosts.
    addresses: Vec<Option<String>>,
}

impl Machine {
    /// The addresses of all the machine's hosts. The result is empty until every host has an address.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.addresses.iter().cloned().collect::<Option<_>>().unwrap_or_default()
    }

    /// The machine's node type, if it is a worker that Ray's own autoscaler launched.
    pub(crate) fn node_type_if_launched_by_ray(&self) -> Option<&str> {
        let tag = |name: &str| self.tags.get(name).map(String::as_str);
        let is_from_ostler = tag(tags::SITE).is_some() || tag("ray-launch-config") == Some("ostler");
        if is_from_ostler || tag("ray-node-type") != Some("worker") {
            return None;
        }
        tag("ray-user-node-type")
    }

    pub(crate) fn is_running_head(&self) -> bool {
        self.running && self.is_head()
    }

    fn is_head(&self) -> bool {
        self.tags.get("ray-node-type").is_some_and(|kind| kind == "head")
    }

    /// Merges the machine's decoded tags with its `stored_tags` from the local tag store.
    pub(crate) fn tags(&self, stored_tags: Option<Tags>) -> Tags {
        // Stored tags never apply to the head, because setting it up as a worker would destroy the cluster.
        let stored_tags = if self.is_head() { Tags::new() } else { stored_tags.unwrap_or_default() };
        let decoded = |key: &str, value: &str| {
            if is_ostler_tag(key) { decode_tag_value(value) } else { value.to_owned() }
        };
        let in_cloud: Tags =
            self.tags.iter().map(|(key, value)| (key.clone(), decoded(key, value))).collect();

        // The cloud's tags win, unless the machine was taken over. A node provider may reuse a machine id, so a
        // takeover applies only while the machine still has the same launch token.
        if stored_tags.get(REPLACED_TOKEN_TAG).is_some_and(|token| in_cloud.get(tags::TOKEN) == Some(token)) {
            in_cloud.into_iter().chain(stored_tags).collect()
        } else {
            stored_tags.into_iter().chain(in_cloud).collect()
        }
    }

    /// The machine's launch token, if it has valid tags of this `site`.
    pub(crate) fn token(&self, site: &str, stored_tags: Option<Tags>) -> Option<LaunchToken> {
        Some(tags::read(site, &self.tags(stored_tags))?.ok()?.token)
    }

    /// Converts the machine for a listing. Returns `None` if it does not belong to this `site`, and an error if its
    /// tags are invalid.
    pub(crate) fn into_instance(
        self,
        site: &str,
        stored_tags: Option<Tags>,
    ) -> Option<Result<CloudInstance, String>> {
        let merged_tags = self.tags(stored_tags);
        let address = self.addresses().into_iter().next().unwrap_or_default();
        Some(match tags::read(site, &merged_tags)? {
            Ok(tagged) => Ok(CloudInstance {
                id: self.id,
                workload: tagged.workload,
                offering: tagged.offering,
                launched_for: Some(tagged.launched_for),
                kind: tagged.kind,
                phase: if self.running { CloudPhase::Running } else { CloudPhase::Pending },
                created_at: None,
                address,
                notice: None,
                slice: None,
                in_named_group: false,
                joined_as: None,
                outdated: None,
                termination_blocker: None,
            }),
            Err(reason) => Err(format!("machine {}: {reason}", self.id)),
        })
    }
}

/// The tags to store for a machine that is taken over under the new id `instance`.
pub(crate) fn tags_for_takeover(mut machine_tags: Tags, instance: &InstanceId) -> Tags {
    let old_token =
        machine_tags.insert(tags::TOKEN.to_owned(), LaunchToken::from_attempt(instance, 1).to_string());
    // After repeated takeovers, this stays the token that the machine has in the cloud.
    machine_tags.entry(REPLACED_TOKEN_TAG.to_owned()).or_insert(old_token.unwrap_or_default());
    machine_tags.insert(tags::INSTANCE.to_owned(), instance.to_string());
    machine_tags.insert(tags::ATTEMPT.to_owned(), "1".to_owned());
    machine_tags
}

/// The tags for a new machine: `spec_tags` with Ostler's values encoded, plus those that Ray's tools such as `ray down`
/// search for.
pub(crate) fn tags_for_launch(
    cluster: &str,
    spec: &LaunchSpec,
    token: &LaunchToken,
    spec_tags: &Tags,
) -> Tags {
    let mut launch_tags = Tags::new();
    for (key, value) in spec_tags {
        launch_tags
            .insert(key.clone(), if is_ostler_tag(key) { encode_tag_value(value) } else { value.clone() });
    }

    let ray_tags = [
        ("ray-node-name", format!("ray-{cluster}-worker")),
        ("ray-node-type", "worker".to_owned()),
        ("ray-node-status", "up-to-date".to_owned()),
        ("ray-user-node-type", spec.offering.to_string()),
        ("ray-launch-config", "ostler".to_owned()),
        ("ray-launch-request", encode_tag_value(token.as_str())),
    ];
    launch_tags.extend(ray_tags.map(|(key, value)| (key.to_owned(), value)));
    launch_tags
}

fn is_ostler_tag(key: &str) -> bool {
    key.starts_with(tags::PREFIX)
}

/// Encodes a tag value in the characters that Google Cloud allows: lower-case letters, digits, `-` and `_`. An `_` is
/// doubled, and any other byte is written in hex between underscores, so that `.` becomes `_2e_`.
fn encode_tag_value(value: &str) -> String {
    let mut encoded = String::new();
    for byte in value.bytes() {
        match byte {
            b'a'..=b'z' | b'0'..=b'9' | b'-' => encoded.push(char::from(byte)),
            b'_' => encoded.push_str("__"),
            other => encoded.push_str(&format!("_{other:02x}_")),
        }
    }
    encoded
}

/// Reverses [`encode_tag_value`].
fn decode_tag_value(value: &str) -> String {
    let mut decoded = Vec::new();
    let mut rest = value;
    while let Some((plain, after)) = rest.split_once('_') {
        decoded.extend(plain.bytes());
        let Some((code, tail)) = after.split_once('_') else {
            rest = after;
            break;
        };
        // In `__`, the code is empty.
        decoded.push(u8::from_str_radix(code, 16).unwrap_or(b'_'));
        rest = tail;
    }
    decoded.extend(rest.bytes());
    String::from_utf8_lossy(&decoded).into_owned()
}

/// The arguments of the node provider's launch call, except for the tags.
pub(crate) fn launch_arguments(spec: &LaunchSpec) -> Map<String, Value> {
    let resources: Map<_, _> =
        spec.resources.iter().map(|(name, amount)| (name.to_string(), json!(amount.to_f64()))).collect();
    let node_config = spec.template.get("node_config").filter(|config| !config.is_null());
    Map::from_iter([
        ("node_config".to_owned(), node_config.cloned().unwrap_or_else(|| json!({}))),
        ("resources".to_owned(), resources.into()),
        ("labels".to_owned(), json!(spec.labels)),
    ])
}

/// The launch spec for the host at `index` of a machine. In a TPU slice, only the first host has the `TPU-…-head`
/// resource, by which work requests a whole slice.
pub(crate) fn spec_for_host(spec: &LaunchSpec, index: usize) -> LaunchSpec {
    let is_for_slice = |name: &str| name.starts_with("TPU-") && name.ends_with("-head");
    let resources = spec.resources.iter().filter(|(name, _)| index == 0 || !is_for_slice(name));
    LaunchSpec { resources: resources.map(|(name, amount)| (&**name, amount)).collect(), ..spec.clone() }
}

/// Keywords in the error codes and messages of clouds, by the failure class that they indicate. The first match wins,
/// so the more specific classes come first. AWS uses `CamelCase` codes, and Google `UPPER_CASE` or `camelCase`.
const ERROR_KEYWORDS: [(FailureClass, &[&str]); 5] = [
    (
        FailureClass::Throttled,
        &[
            "RequestLimitExceeded",
            "Throttling",
            "TooManyRequests",
            "rateLimitExceeded",
            "RATE_LIMIT",
            "SlowDown",
        ],
    ),
    (
        FailureClass::OutOfCapacity,
        &[
            "InsufficientInstanceCapacity",
            "InsufficientHostCapacity",
            "InsufficientReservedInstanceCapacity",
            "SpotMaxPriceTooLow",
            "RESOURCE_POOL_EXHAUSTED",
            "resource_availability",
            "SkuNotAvailable",
            "AllocationFailed",
            "OverconstrainedAllocation",
            "OverconstrainedZonal",
            "NoStock",
            "NotOnSale",
        ],
    ),
    (
        FailureClass::Quota,
        &[
            "LimitExceeded",
            "CountExceeded",
            "QuotaExceeded",
            "quotaExceeded",
            "QUOTA_EXCEEDED",
            "QuotaExceed",
            "InsufficientFreeAddresses",
            "Quota '",
        ],
    ),
    (
        FailureClass::Denied,
        &[
            "UnauthorizedOperation",
            "AuthFailure",
            "AccessDenied",
            "InvalidClientTokenId",
            "SignatureDoesNotMatch",
            "ExpiredToken",
            "RequestExpired",
            "OptInRequired",
            "AuthorizationFailed",
            "InvalidAuthenticationToken",
            "InvalidAccessKeyId",
            "Forbidden",
            "Unauthorized",
            "CredentialsError",
            "RefreshError",
            "PERMISSION_DENIED",
        ],
    ),
    (
        FailureClass::Permanent,
        &[
            "Invalid",
            "Missing",
            "Unsupported",
            "NotFound",
            "Validation",
            "ImportError",
            "ModuleNotFoundError",
            "AttributeError",
            "KeyError",
            "TypeError",
            "ValueError",
            "NotImplementedError",
            "AssertionError",
        ],
    ),
];

/// The failure class of the first entry of [`ERROR_KEYWORDS`] that has a keyword in `text`.
fn class_by_keyword(text: &str) -> Option<FailureClass> {
    let entry =
        ERROR_KEYWORDS.iter().find(|(_, keywords)| keywords.iter().any(|keyword| text.contains(keyword)));
    entry.map(|(class, _)| *class)
}

/// Converts an exception from the node provider's `operation` to a classified error.
pub(crate) fn error_from_exception(operation: &str, exception: &PythonException) -> ProviderError {
    let code = exception.code.as_deref().unwrap_or_default();
    let by_status = match code {
        "401" | "403" => Some(FailureClass::Denied),
        "429" => Some(FailureClass::Throttled),
        "400" | "404" => Some(FailureClass::Permanent),
        _ => None,
    };
    // The code comes first because it is exact, while the text may quote anything.
    let class = class_by_keyword(code)
        .or_else(|| class_by_keyword(&exception.text))
        .or(by_status)
        .or_else(|| class_by_keyword(&exception.kind));

    // An unknown error from a launch that certainly failed is permanent. Otherwise Ostler would wait for the machine,
    // and not try other node types.
    let is_refused = operation == "launch" && !exception.uncertain;
    let class = class.unwrap_or(if is_refused { FailureClass::Permanent } else { FailureClass::Transient });

    let hint = match class {
        FailureClass::Denied => ". Check the cloud's credentials and permissions on this host",
        _ => "",
    };
    let name = if code.is_empty() { &exception.kind } else { code };
    let text = one_line(&exception.text);
    let message = format!("{operation}: {}{hint} ({name})", text.trim_end_matches('.'));
    ProviderError::new(class, "OSTLER-P704", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    #[test]
    fn tags_fit_every_cloud() {
        for text in ["i-0a-7.1", "ray.worker_default", "GPU", "a__b_", "é", ""] {
            let encoded = encode_tag_value(text);
            assert!(
                encoded.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_".contains(&b))
            );
            assert_eq!(decode_tag_value(&encoded), text, "{encoded}");
        }
        assert_eq!(encode_tag_value("i-0a-7.1"), "i-0a-7_2e_1");
    }

    #[test]
    fn the_codes_of_clouds_have_a_meaning() {
        let cases = [
            (
                "NodeLaunchException",
                "InsufficientInstanceCapacity",
                "We currently do not have sufficient m5.large capacity.",
            ),
            (
                "NodeLaunchException",
                "VcpuLimitExceeded",
                "You have requested more vCPU capacity than your limit.",
            ),
            ("ClientError", "RequestLimitExceeded", "Request limit exceeded."),
            ("ClientError", "AuthFailure", "AWS was not able to validate the provided access credentials"),
            ("ClientError", "InvalidAMIID.NotFound", "The image id '[ami-1]' does not exist"),
            ("HttpError", "403", "Quota 'CPUS' exceeded. Limit: 24.0 in region us-west1."),
            ("HttpError", "503", "ZONE_RESOURCE_POOL_EXHAUSTED: the zone does not have enough resources"),
            ("ImportError", "", "The Ray AWS VM launcher requires the AWS SDK for Python (Boto3)"),
            (
                "EndpointConnectionError",
                "",
                "Could not connect to the endpoint URL: \"https://ec2.nowhere.amazonaws.com/\"",
            ),
        ];
        let line = |(kind, code, text): (&str, &str, &str)| {
            let code = Some(code.to_owned()).filter(|code| !code.is_empty());
            let error = error_from_exception(
                "launch",
                &PythonException { kind: kind.into(), code, text: text.into(), uncertain: true },
            );
            format!("{:?}: {error}\n", error.class)
        };
        expect![[r#"
            OutOfCapacity: launch: We currently do not have sufficient m5.large capacity (InsufficientInstanceCapacity) [OSTLER-P704]
            Quota: launch: You have requested more vCPU capacity than your limit (VcpuLimitExceeded) [OSTLER-P704]
            Throttled: launch: Request limit exceeded (RequestLimitExceeded) [OSTLER-P704]
            Denied: launch: AWS was not able to validate the provided access credentials. Check the cloud's credentials and permissions on this host (AuthFailure) [OSTLER-P704]
            Permanent: launch: The image id '[ami-1]' does not exist (InvalidAMIID.NotFound) [OSTLER-P704]
            Quota: launch: Quota 'CPUS' exceeded. Limit: 24.0 in region us-west1 (403) [OSTLER-P704]
            OutOfCapacity: launch: ZONE_RESOURCE_POOL_EXHAUSTED: the zone does not have enough resources (503) [OSTLER-P704]
            Permanent: launch: The Ray AWS VM launcher requires the AWS SDK for Python (Boto3) (ImportError) [OSTLER-P704]
            Transient: launch: Could not connect to the endpoint URL: "https://ec2.nowhere.amazonaws.com/" (EndpointConnectionError) [OSTLER-P704]
        "#]]
        .assert_eq(&cases.map(line).concat());
    }
}
