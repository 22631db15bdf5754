//! Between Ray's node providers and the contract. Pure.

use crate::memory::Tags;
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, InstanceId, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, one_line, tags};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// Among remembered tags: the token that the machine itself carries, from before it was taken over under another name.
const REPLACES: &str = "ostler-replaces";

/// One line of the script.
#[derive(Debug, Deserialize)]
pub(crate) struct Answer {
    pub(crate) id: u64,
    #[serde(default)]
    pub(crate) ok: Value,
    pub(crate) error: Option<Complaint>,
}

/// An exception of the node provider.
#[derive(Debug, Deserialize)]
pub(crate) struct Complaint {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The cloud's own name for it.
    pub(crate) code: Option<String>,
    pub(crate) text: String,
    /// The cloud may have carried out the request: the connection was lost, for example.
    pub(crate) uncertain: bool,
}

/// A machine as the script lists it.
#[derive(Debug, Deserialize)]
pub(crate) struct Machine {
    pub(crate) id: CloudId,
    tags: Tags,
    running: bool,
    addresses: Vec<Option<String>>,
}

impl Machine {
    /// The address of each of its hosts; none while one of them has no address yet.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.addresses.iter().cloned().collect::<Option<_>>().unwrap_or_default()
    }

    /// Its node type, if it is a worker that Ray's own autoscaler launched.
    pub(crate) fn rays_node_type(&self) -> Option<&str> {
        let tag = |name: &str| self.tags.get(name).map(String::as_str);
        let is_rays = tag(tags::SITE).is_none() && tag("ray-launch-config") != Some("ostler");
        tag("ray-user-node-type").filter(|_| is_rays && tag("ray-node-type") == Some("worker"))
    }

    pub(crate) fn is_running_head(&self) -> bool {
        self.running && self.is_head()
    }

    fn is_head(&self) -> bool {
        self.tags.get("ray-node-type").is_some_and(|kind| kind == "head")
    }

    /// Its own tags, and the `remembered` ones that the node provider has forgotten or that replace them.
    pub(crate) fn tags(&self, remembered: Option<Tags>) -> Tags {
        // Setting up the head as a worker would end the cluster, whatever was remembered for its id.
        let remembered = remembered.filter(|_| !self.is_head()).unwrap_or_default();
        let plain = |key: &str, value: &str| if is_ours(key) { decode(value) } else { value.to_owned() };
        let own: Tags = self.tags.iter().map(|(key, value)| (key.clone(), plain(key, value))).collect();
        // A node provider may use an id again, so a new name holds only for the launch that it was given to.
        if remembered.get(REPLACES).is_some_and(|token| own.get(tags::TOKEN) == Some(token)) {
            own.into_iter().chain(remembered).collect()
        } else {
            remembered.into_iter().chain(own).collect()
        }
    }

    /// The token of its launch, if it is of this site.
    pub(crate) fn token(&self, site: &str, remembered: Option<Tags>) -> Option<LaunchToken> {
        Some(tags::read(site, &self.tags(remembered))?.ok()?.token)
    }

    /// `None`: it is not of this site.
    pub(crate) fn read(self, site: &str, remembered: Option<Tags>) -> Option<Result<CloudInstance, String>> {
        let (all, address) = (self.tags(remembered), self.addresses().into_iter().next().unwrap_or_default());
        Some(match tags::read(site, &all)? {
            Ok(tagged) => Ok(CloudInstance {
                id: self.id,
                workload: tagged.workload,
                pool: tagged.pool,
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
                cannot_end: None,
            }),
            Err(why) => Err(format!("machine {}: {why}", self.id)),
        })
    }
}

/// The tags to remember for a machine that gets a new name.
pub(crate) fn renamed(mut all: Tags, name: &InstanceId) -> Tags {
    let token = all.insert(tags::TOKEN.to_owned(), LaunchToken::of(name, 1).to_string());
    all.entry(REPLACES.to_owned()).or_insert(token.unwrap_or_default());
    all.insert(tags::INSTANCE.to_owned(), name.to_string());
    all.insert(tags::ATTEMPT.to_owned(), "1".to_owned());
    all
}

/// The tags that `ray down` and other tools of Ray look for, and ours.
pub(crate) fn all_tags(cluster: &str, spec: &LaunchSpec, token: &LaunchToken, ours: &Tags) -> Tags {
    let rays = [
        ("ray-node-name", format!("ray-{cluster}-worker")),
        ("ray-node-type", "worker".to_owned()),
        ("ray-node-status", "up-to-date".to_owned()),
        ("ray-user-node-type", spec.pool.to_string()),
        ("ray-launch-config", "ostler".to_owned()),
        ("ray-launch-request", encode(token.as_str())),
    ];
    let ours = ours
        .iter()
        .map(|(key, value)| (key.clone(), if is_ours(key) { encode(value) } else { value.clone() }));
    ours.chain(rays.map(|(key, value)| (key.to_owned(), value))).collect()
}

fn is_ours(key: &str) -> bool {
    key.starts_with(tags::PREFIX)
}

/// Google allows lower-case letters, digits, `-` and `_` in the values of its tags. Everything else becomes `_2e_`, and `_` becomes `__`.
fn encode(value: &str) -> String {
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

fn decode(value: &str) -> String {
    let (mut decoded, mut rest) = (Vec::new(), value);
    while let Some((plain, after)) = rest.split_once('_') {
        decoded.extend(plain.bytes());
        let Some((code, tail)) = after.split_once('_') else {
            rest = after;
            break;
        };
        decoded.push(u8::from_str_radix(code, 16).unwrap_or(b'_'));
        rest = tail;
    }
    decoded.extend(rest.bytes());
    String::from_utf8_lossy(&decoded).into_owned()
}

/// What the node provider gets for a launch, beside the tags: its settings, and what the machine offers.
pub(crate) fn machine_settings(spec: &LaunchSpec) -> Map<String, Value> {
    let resources: Map<_, _> =
        spec.resources.iter().map(|(name, amount)| (name.to_string(), json!(amount.to_f64()))).collect();
    let node_config = spec.template.get("node_config").filter(|config| !config.is_null());
    Map::from_iter([
        ("node_config".to_owned(), node_config.cloned().unwrap_or_else(|| json!({}))),
        ("resources".to_owned(), resources.into()),
        ("labels".to_owned(), json!(spec.labels)),
    ])
}

/// What the host at `index` of a machine offers. Only the first host of a TPU slice has the resource by which work asks for a whole slice.
pub(crate) fn of_host(spec: &LaunchSpec, index: usize) -> LaunchSpec {
    let is_for_slice = |name: &str| name.starts_with("TPU-") && name.ends_with("-head");
    let resources = spec.resources.iter().filter(|(name, _)| index == 0 || !is_for_slice(name));
    LaunchSpec { resources: resources.map(|(name, amount)| (&**name, amount)).collect(), ..spec.clone() }
}

/// Words in the codes and messages of clouds, and what they mean; the first that is found counts. Codes of AWS are in `CamelCase`, of
/// Google in `UPPER_CASE` or `camelCase`.
const MEANINGS: [(FailureClass, &[&str]); 5] = [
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

/// What an exception means for the launch.
pub(crate) fn refusal(operation: &str, complaint: &Complaint) -> ProviderError {
    let code = complaint.code.as_deref().unwrap_or_default();
    let means = |text: &str| {
        MEANINGS
            .iter()
            .find(|(_, words)| words.iter().any(|word| text.contains(word)))
            .map(|(class, _)| *class)
    };
    // The code is exact; an exception may quote anything in its text.
    let by_status = match code {
        "401" | "403" => Some(FailureClass::Denied),
        "429" => Some(FailureClass::Throttled),
        "400" | "404" => Some(FailureClass::Permanent),
        _ => None,
    };
    let class =
        means(code).or_else(|| means(&complaint.text)).or(by_status).or_else(|| means(&complaint.kind));
    // Waiting for the machine of a launch that was plainly refused would keep the work from other node types.
    let is_refused = operation == "launch" && !complaint.uncertain;
    let class = class.unwrap_or(if is_refused { FailureClass::Permanent } else { FailureClass::Transient });
    let hint = match class {
        FailureClass::Denied => ". Check the cloud's credentials and permissions on this host",
        _ => "",
    };
    let name = if code.is_empty() { &complaint.kind } else { code };
    let text = one_line(&complaint.text);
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
            let encoded = encode(text);
            assert!(
                encoded.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_".contains(&b))
            );
            assert_eq!(decode(&encoded), text, "{encoded}");
        }
        assert_eq!(encode("i-0a-7.1"), "i-0a-7_2e_1");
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
            let error =
                refusal("launch", &Complaint { kind: kind.into(), code, text: text.into(), uncertain: true });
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
