//! Builds the Node object of a simulated machine, and reads its names and annotations back.
//!
//! A *site* is one installation of Ostler, whose name separates its simulated nodes from others in the cluster. A
//! launch's `token` is its idempotency key, and its `offering` is the kind of machine, which is shown to users as the
//! pool.

use crate::behaviour::Behaviour;
use k8s_openapi::api::core::v1::{Node, NodeAddress, NodeCondition, NodeStatus, NodeSystemInfo, Taint};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff;
use kube::api::ObjectMeta;
use ostler_config::KwokTemplate;
use ostler_kube_client::label_value;
use ostler_model::{FailureClass, LaunchToken, Timestamp};
use ostler_provider::{LaunchSpec, ProviderError, tags};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

/// The label that holds the site of a simulated node.
pub const SITE_LABEL: &str = "ostler.dev/kwok";
/// The label that holds the pool for which a node was launched.
pub const POOL_LABEL: &str = "ostler.dev/pool";
/// The annotation that holds a node's [`Behaviour`] as JSON.
pub(crate) const BEHAVIOUR_ANNOTATION: &str = "ostler.dev/kwok-behaviour";
/// The annotation that requests the termination of a node. Its value does not matter.
pub const TERMINATE_ANNOTATION: &str = "ostler.dev/kwok-ended";
/// The annotation that injects a fault. While its value is `dead`, the node's simulated kubelet is down.
pub const FAULT_ANNOTATION: &str = "ostler.dev/kwok-fault";

/// The description from which a simulated node is created.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeSpec {
    pub name: String,
    /// The node's `spec.providerID`. The default is `kwok://SITE/NAME`.
    pub provider_id: Option<String>,
    /// Labels in addition to the OS, architecture, host name and site, which every node gets.
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// Permanent taints, written as `KEY=VALUE:Effect`.
    pub taints: Vec<String>,
    /// Taints that the kubelet removes after [`Behaviour::startup`], in the same format.
    pub startup_taints: Vec<String>,
    /// The node's capacity as Kubernetes quantities, for example `cpu: "4"`, `memory: 16Gi` and `pods: "110"`.
    pub capacity: BTreeMap<String, String>,
    /// The allocatable amounts of those resources for which they differ from the capacity.
    pub allocatable: BTreeMap<String, String>,
    pub behaviour: Behaviour,
}

impl NodeSpec {
    /// Describes the node that a launch creates.
    pub(crate) fn from_launch(
        site: &str,
        spec: &LaunchSpec,
        token: &LaunchToken,
        template: &KwokTemplate,
    ) -> Result<Self, ProviderError> {
        let mut labels: BTreeMap<_, _> =
            spec.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        labels.insert(POOL_LABEL.into(), label_value(spec.offering.as_str()));
        if !spec.instance_type.is_empty() {
            labels.insert(ostler_model::kube::INSTANCE_TYPE.into(), spec.instance_type.clone());
        }
        Ok(Self {
            name: node_name(spec.offering.as_str(), token),
            provider_id: None,
            labels,
            annotations: tags::write(site, spec, token)?,
            taints: template.taints.iter().map(ToString::to_string).collect(),
            startup_taints: template.startup_taints.iter().map(ToString::to_string).collect(),
            capacity: spec
                .resources
                .iter()
                .map(|(name, amount)| (name.to_string(), amount.to_string()))
                .collect(),
            allocatable: allocatable(spec.offering.as_str(), &template.allocatable)?,
            behaviour: Behaviour {
                boot: template.boot,
                startup: template.startup,
                stop: template.stop,
                never_ready: template.never_ready,
                ..Behaviour::default()
            },
        })
    }

    /// Builds the Node object, which is not ready yet. Fails with `OSTLER-P201` if a taint is invalid.
    pub(crate) fn into_node(self, site: &str, now: Timestamp) -> Result<Node, ProviderError> {
        let startup_taints =
            self.startup_taints.iter().map(|text| parse_taint(text)).collect::<Result<Vec<_>, _>>()?;
        let permanent_taints =
            self.taints.iter().map(|text| parse_taint(text)).collect::<Result<Vec<_>, _>>()?;

        // Store everything that the simulated kubelet needs on the node itself.
        let startup_keys = startup_taints.iter().map(|taint| taint.key.clone()).collect();
        let behaviour = Behaviour { startup_keys, launched_at: now.0, ..self.behaviour };
        let mut annotations = self.annotations;
        let json = serde_json::to_string(&behaviour).unwrap_or_default(); // Serializing plain data cannot fail.
        annotations.insert(BEHAVIOUR_ANNOTATION.into(), json);

        // The spec's labels may override the well-known ones, but not the site.
        let mut labels = BTreeMap::new();
        labels.insert("kubernetes.io/os".into(), "linux".into());
        labels.insert("kubernetes.io/arch".into(), "amd64".into());
        labels.insert("kubernetes.io/hostname".into(), self.name.clone());
        labels.extend(self.labels);
        labels.insert(SITE_LABEL.into(), site.into());

        let capacity = to_quantities(&self.capacity);
        let mut allocatable = capacity.clone();
        allocatable.extend(to_quantities(&self.allocatable));

        let mut node = Node {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                labels: Some(labels),
                annotations: Some(annotations),
                ..ObjectMeta::default()
            },
            ..Node::default()
        };
        let spec = node.spec.get_or_insert_default();
        spec.provider_id = Some(self.provider_id.unwrap_or_else(|| provider_id(site, &self.name)));
        spec.taints = Some(permanent_taints.into_iter().chain(startup_taints).collect());

        let booting = ready_condition("False", "KwokBooting", "the node boots, as its behaviour says", now);
        node.status = Some(NodeStatus {
            capacity: Some(capacity),
            allocatable: Some(allocatable),
            addresses: Some(addresses(&self.name)),
            conditions: Some(vec![booting]),
            node_info: Some(NodeSystemInfo {
                kubelet_version: "v1.37.2-ostler-kwok".into(),
                operating_system: "linux".into(),
                architecture: "amd64".into(),
                ..NodeSystemInfo::default()
            }),
            ..NodeStatus::default()
        });
        Ok(node)
    }
}

fn to_quantities(amounts: &BTreeMap<String, String>) -> BTreeMap<String, Quantity> {
    amounts.iter().map(|(name, amount)| (name.clone(), Quantity(amount.clone()))).collect()
}

/// Parses a pool's `template` setting. `pool` is used only in the error message.
pub(crate) fn parse_template(pool: &str, template: &Value) -> Result<KwokTemplate, ProviderError> {
    KwokTemplate::from_json(template).map_err(|reason| invalid_template(pool, &reason))
}

/// Converts the setting `allocatable` to quantities by resource name. The API server checks the quantities.
fn allocatable(pool: &str, setting: &Value) -> Result<BTreeMap<String, String>, ProviderError> {
    let invalid =
        || invalid_template(pool, "`template.allocatable` must be resources, such as `{cpu: 3900m}`");
    let mut quantities = BTreeMap::new();
    if setting.is_null() {
        return Ok(quantities);
    }
    for (name, amount) in setting.as_object().ok_or_else(invalid)? {
        let quantity = match amount {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => return Err(invalid()),
        };
        quantities.insert(name.clone(), quantity);
    }
    Ok(quantities)
}

fn invalid_template(pool: &str, reason: &str) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P201", format!("pool {pool}: {reason}"))
}

/// Builds a node's `Ready` condition, with a transition at `now`.
pub(crate) fn ready_condition(status: &str, reason: &str, message: &str, now: Timestamp) -> NodeCondition {
    NodeCondition {
        type_: "Ready".into(),
        status: status.into(),
        reason: Some(reason.into()),
        message: Some(message.into()),
        last_heartbeat_time: Some(to_kube_time(now)),
        last_transition_time: Some(to_kube_time(now)),
    }
}

fn addresses(name: &str) -> Vec<NodeAddress> {
    vec![
        NodeAddress { type_: "InternalIP".into(), address: host_address(name) },
        NodeAddress { type_: "Hostname".into(), address: name.into() },
    ]
}

/// Derives a fake IP address from a node's name, in the range reserved for benchmarks. It is only for display.
pub(crate) fn host_address(name: &str) -> String {
    let digest = Sha256::digest(name);
    format!("198.18.{}.{}", digest[0], digest[1])
}

/// Returns a node's `spec.providerID`, which is also its machine id.
pub(crate) fn provider_id(site: &str, name: &str) -> String {
    format!("kwok://{site}/{name}")
}

/// Returns the node name in a provider id, or `None` if the id does not belong to `site`.
pub(crate) fn name_from_provider_id<'a>(site: &str, id: &'a str) -> Option<&'a str> {
    let name = id.strip_prefix("kwok://")?.strip_prefix(site)?.strip_prefix('/')?;
    (!name.is_empty()).then_some(name)
}

/// Returns the name for the node of a launch. The hash of the token makes it unique; the pool makes it readable.
fn node_name(pool: &str, token: &LaunchToken) -> String {
    let to_dns_char = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let pool: String = pool.chars().map(to_dns_char).take(40).collect();
    let prefix = pool.trim_matches('-');

    let digest = Sha256::digest(token.as_str());
    let hash: String = digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{hash}", if prefix.is_empty() { "node" } else { prefix })
}

fn parse_taint(text: &str) -> Result<Taint, ProviderError> {
    ostler_kube_client::parse_taint(text).ok_or_else(|| {
        let message = format!("{text:?} is not a taint; write it as KEY=VALUE:NoSchedule or KEY:NoExecute");
        ProviderError::new(FailureClass::Permanent, "OSTLER-P201", message)
    })
}

/// Reads a node's [`Behaviour`] from its annotation. Uses the defaults if the annotation is missing or invalid.
pub(crate) fn behaviour(metadata: &ObjectMeta) -> Behaviour {
    let parsed = annotation(metadata, BEHAVIOUR_ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
    let mut behaviour: Behaviour = parsed.unwrap_or_default();
    if behaviour.launched_at == 0 {
        behaviour.launched_at = metadata.creation_timestamp.as_ref().map_or(0, |time| from_kube_time(time).0);
    }
    behaviour
}

pub(crate) fn is_termination_requested(metadata: &ObjectMeta) -> bool {
    annotation(metadata, TERMINATE_ANNOTATION).is_some()
}

/// Whether a user or a test has stopped the node's kubelet through [`FAULT_ANNOTATION`].
pub(crate) fn is_kubelet_dead(metadata: &ObjectMeta) -> bool {
    annotation(metadata, FAULT_ANNOTATION) == Some("dead")
}

fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}

pub(crate) fn now() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

pub(crate) fn to_kube_time(at: Timestamp) -> Time {
    Time(jiff::Timestamp::from_millisecond(at.0 as i64).unwrap_or_default())
}

pub(crate) fn from_kube_time(time: &Time) -> Timestamp {
    Timestamp(u64::try_from(time.0.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::Millis;
    use serde_json::json;

    #[test]
    fn a_template_has_the_declared_defaults() {
        let template = parse_template("p", &json!(null)).expect("a pool needs no template");
        let defaults = Behaviour::default();
        assert_eq!(
            (template.boot, template.startup, template.stop),
            (defaults.boot, defaults.startup, defaults.stop)
        );
    }

    #[test]
    fn a_template_is_read_as_in_a_file() {
        let template = json!({"boot": "1.5s", "refuse": "quota", "allocatable": {"cpu": 3, "memory": "7Gi"}});
        let template = parse_template("p", &template).expect("it is valid");
        assert_eq!((template.boot, template.refuse), (Millis(1500), Some(FailureClass::Quota)));

        let quantities = allocatable("p", &template.allocatable).expect("they are valid");
        assert_eq!(json!(quantities), json!({"cpu": "3", "memory": "7Gi"}));
    }

    #[test]
    fn mistakes_of_a_template_are_named() {
        for (wrong, word) in
            [(json!({"boot": "soon"}), "soon"), (json!({"bot": "1s"}), "bot"), (json!(7), "a number")]
        {
            let error = parse_template("p", &wrong).expect_err("it has a mistake");
            assert_eq!((error.class, error.code), (FailureClass::Permanent, "OSTLER-P201"));
            assert!(error.message.contains(word), "{error}");
        }
        assert!(allocatable("p", &json!(["cpu"])).is_err());
    }
}
