//! Builds the NodeClaim for a launch, and reads a NodeClaim back as a machine. Nothing here calls the API server.
//!
//! A "claim" is a NodeClaim. An offering is one kind of machine of a pool: an instance type, with a zone and a capacity
//! type. `site` is the provider's setting that identifies this installation of Ostler; it is written on each claim, so
//! that installations in one cluster ignore each other's claims.

use crate::node_pool::DO_NOT_REPAIR;
use crate::origin;
use crate::renewal;
use crate::template::Template;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_config::NodeClaimsTemplate;
use ostler_kube_client::{
    MACHINE_ANNOTATION, SITE_LABEL, condition, created_at, is_label_value, label_value,
};
use ostler_model::kube::{ARCH, EFA, HOSTNAME, INSTANCE_TYPE, NODE_POOL, OS, Taint, ZONE};
use ostler_model::{CloudId, CloudInstance, CloudPhase, LaunchToken, OfferingId, TerminationNotice};
use ostler_provider::{LaunchSpec, OpenLaunch, ProviderError, tags};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label that names the offering of a claim or node. Only Ostler's claims have it.
pub const POOL_LABEL: &str = ostler_model::kube::OSTLER_POOL_LABEL;
pub const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// The API group of the node classes of Karpenter's Azure provider.
pub const AZURE_GROUP: &str = "karpenter.azure.com";
/// The annotation with the instance type of the requested offering. The cloud may launch an alternative type.
pub const REQUESTED_TYPE: &str = "ostler.dev/asked-for";
/// The annotation with the time at which Karpenter terminates the machine, whatever still runs on it.
pub(crate) const TERMINATION_TIMESTAMP: &str = "karpenter.sh/nodeclaim-termination-timestamp";

/// The well-known Kubernetes labels that describe the machine. Other labels in the Kubernetes domains, such as a node's
/// role, are set by the user.
const MACHINE_LABELS: [&str; 12] = [
    ARCH,
    HOSTNAME,
    INSTANCE_TYPE,
    OS,
    ZONE,
    "topology.kubernetes.io/region",
    "node.kubernetes.io/windows-build",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region",
];

/// The API resource of NodeClaims.
pub fn api_resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodeClaim"))
}

/// Whether the claim has the label of this installation of Ostler.
pub fn belongs_to_site(claim: &DynamicObject, site: &str) -> bool {
    claim.labels().get(SITE_LABEL).is_some_and(|label| label == site)
}

/// Builds the claim of a launch. Karpenter copies the claim's labels, annotations and taints to the node.
pub(crate) fn build_claim(
    site: &str,
    name: &str,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<DynamicObject, ProviderError> {
    let offering = spec.offering.as_str();
    let Template { settings, alternatives, .. } = Template::read(offering, &spec.template)?;

    // Labels that Karpenter sets itself, such as the zone, become requirements. All others are set directly.
    let (required_labels, mut labels): (BTreeMap<_, _>, BTreeMap<_, _>) = spec
        .labels
        .iter()
        .map(|(key, value)| (key.to_string(), value.to_string()))
        .partition(|(key, _)| is_set_by_karpenter(key));
    labels.extend(tags_as_labels(&spec.tags));
    labels.insert(POOL_LABEL.to_owned(), label_value(offering));
    if let Some(node_pool) = required_labels.get(NODE_POOL) {
        labels.insert(NODE_POOL.to_owned(), node_pool.clone());
    } else if settings.node_class.group == AZURE_GROUP {
        // The Azure provider lists only machines whose claim had this label, and Karpenter deletes an unlisted claim as
        // soon as its node is not ready. On other clouds, an empty label would only make Karpenter search for a
        // NodePool without a name.
        labels.insert(NODE_POOL.to_owned(), String::new());
    }

    let mut annotations: BTreeMap<_, _> =
        settings.annotations.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    // The claim's name is not a label, because the AWS provider creates a launch template for each set of labels.
    annotations.insert(MACHINE_ANNOTATION.to_owned(), name.to_owned());
    annotations.extend(ostler_kube_client::tags_to_annotations(tags::write(site, spec, token)?));
    annotations.extend([DO_NOT_DISRUPT, DO_NOT_REPAIR].map(|key| (key.to_owned(), "true".to_owned())));
    annotations.extend(settings.node_pool.iter().flat_map(origin::hash_annotations));

    // If the pool has several offerings, `launched_offering` needs the requested type to identify an alternative.
    let pool_has_several_offerings = spec.offering.presumed_pool() != offering;
    if pool_has_several_offerings
        && !spec.instance_type.is_empty()
        && !required_labels.contains_key(INSTANCE_TYPE)
    {
        annotations.insert(REQUESTED_TYPE.to_owned(), spec.instance_type.clone());
    }

    let claim_spec = claim_spec(spec, settings, &alternatives, &required_labels);
    let mut claim = DynamicObject::new(name, &api_resource()).data(json!({ "spec": claim_spec }));
    claim.metadata.labels = Some(labels);
    claim.metadata.annotations = Some(annotations);
    Ok(claim)
}

/// The `spec` of a claim. `alternatives` are the instance types that the cloud may launch instead of the requested one.
fn claim_spec(
    launch: &LaunchSpec,
    settings: NodeClaimsTemplate,
    alternatives: &[String],
    required_labels: &BTreeMap<String, String>,
) -> Value {
    let mut requirements = settings.requirements;
    for (key, value) in required_labels {
        requirements.push(json!({ "key": key, "operator": "In", "values": [value] }));
    }
    if !launch.instance_type.is_empty() && !required_labels.contains_key(INSTANCE_TYPE) {
        let types: Vec<&String> = [&launch.instance_type].into_iter().chain(alternatives).collect();
        requirements.push(json!({ "key": INSTANCE_TYPE, "operator": "In", "values": types }));
    }

    let mut spec = json!({
        "nodeClassRef": settings.node_class,
        "taints": taints_json(&settings.taints),
        "startupTaints": taints_json(&settings.startup_taints),
        "expireAfter": "Never",
    });
    let lists_instance_types = requirements
        .iter()
        .any(|requirement| requirement["key"] == INSTANCE_TYPE && requirement["operator"] == "In");
    if !lists_instance_types {
        spec["resources"] = json!({ "requests": resource_requests(launch) });
    } else if !launch.resources.get(EFA).is_zero() {
        // Karpenter attaches all Elastic Fabric Adapters of the type if any is requested, and otherwise none.
        spec["resources"] = json!({ "requests": { EFA: "1" } });
    }
    spec["requirements"] = requirements.into();
    if let Some(period) = settings.termination_grace_period {
        spec["terminationGracePeriod"] = period.into();
    }
    spec
}

/// Taints as the Kubernetes API writes them.
fn taints_json(taints: &[Taint]) -> Vec<Value> {
    let mut objects = Vec::new();
    for taint in taints {
        let mut object = json!({ "key": taint.key, "effect": taint.effect.as_str() });
        if !taint.value.is_empty() {
            object["value"] = json!(taint.value);
        }
        objects.push(object);
    }
    objects
}

/// Whether Karpenter derives this node label from the machine, as it does for the zone and the instance type.
///
/// A claim selects these labels through requirements. A requirement on any other key would never become a node label.
pub fn is_set_by_karpenter(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    MACHINE_LABELS.contains(&key)
        || domain.ends_with(".karpenter.sh")
        || domain.starts_with("karpenter.")
        || key.starts_with("eks.amazonaws.com/instance-")
}

/// The user's tags whose key and value are both valid in a label.
fn tags_as_labels(tags: &BTreeMap<String, String>) -> impl Iterator<Item = (String, String)> {
    let valid = tags.iter().filter(|(key, value)| is_label_value(key) && is_label_value(value));
    valid.map(|(key, value)| (key.clone(), value.clone()))
}

/// The resource requests from which Karpenter chooses an instance type, if the claim lists none.
fn resource_requests(spec: &LaunchSpec) -> BTreeMap<String, String> {
    let wanted = spec.resources.iter().filter(|(name, _)| name.as_ref() != "pods");
    wanted.map(|(name, amount)| (name.to_string(), amount.to_string())).collect()
}

/// Whether Karpenter has launched the machine.
pub(crate) fn is_launched(claim: &DynamicObject) -> bool {
    condition(claim, "Launched").is_some_and(|launched| launched.status == Some(true))
}

/// Whether Karpenter has yet to launch the machine, or to refuse it.
pub(crate) fn is_waiting(claim: &DynamicObject) -> bool {
    !is_launched(claim) && claim.metadata.deletion_timestamp.is_none()
}

/// The unfinished launch that a claim was created for. `None` if the claim belongs to another site or has damaged
/// annotations.
pub(crate) fn open_launch(site: &str, claim: &DynamicObject) -> Option<OpenLaunch> {
    let tagged = tags::read(site, claim.annotations())?.ok()?;
    let (instance, attempt) = &tagged.launched_for;
    let token = LaunchToken::from_attempt(instance, *attempt);
    Some(OpenLaunch { workload: tagged.workload, offering: tagged.offering, token })
}

/// A warning about claims on Azure that were created without the NodePool label.
pub(crate) fn azure_label_warning(claims: &[&DynamicObject]) -> Option<String> {
    let is_unlisted = |claim: &DynamicObject| {
        claim.data["spec"]["nodeClassRef"]["group"] == AZURE_GROUP && !claim.labels().contains_key(NODE_POOL)
    };
    let count = claims.iter().filter(|claim| is_unlisted(claim)).count();
    (count > 0).then(|| {
        format!(
            "Karpenter deletes {count} of Ostler's nodes as soon as they are not ready, because their NodeClaims lack the label \
             {NODE_POOL}. Replace them one at a time; `kubectl get nodeclaims -l 'ostler.dev/pool,!{NODE_POOL}'` lists them"
        )
    })
}

/// Reads a claim as a machine. `None` if it belongs to another site; `Some(Err)` if its annotations are damaged.
///
/// A claim that Ostler has deleted is stopping. A claim that anyone else has deleted gets a termination notice.
pub(crate) fn to_machine(
    site: &str,
    claim: &DynamicObject,
    is_deleted_by_ostler: bool,
) -> Option<Result<CloudInstance, String>> {
    let tagged = match tags::read(site, claim.annotations())? {
        Ok(tagged) => tagged,
        Err(reason) => return Some(Err(format!("NodeClaim {}: {reason}", claim.name_any()))),
    };
    let is_ready = condition(claim, "Ready").is_some_and(|ready| ready.status == Some(true));
    let is_deleted = claim.metadata.deletion_timestamp.is_some();
    let phase = if is_deleted && is_deleted_by_ostler {
        CloudPhase::Stopping
    } else if is_ready {
        CloudPhase::Running
    } else {
        CloudPhase::Pending
    };
    let notice = if is_deleted && !is_deleted_by_ostler { Some(termination_notice(claim)) } else { None };
    let outdated = if renewal::expires_soon(claim, ostler_kube_client::now()) {
        Some("its NodeClaim will soon reach its `expireAfter`".to_owned())
    } else {
        None
    };

    let node = claim.data["status"]["nodeName"].as_str().filter(|name| !name.is_empty());
    Some(Ok(CloudInstance {
        id: CloudId::new(claim.name_any()),
        workload: tagged.workload,
        offering: launched_offering(claim, &tagged.offering).unwrap_or(tagged.offering),
        launched_for: Some(tagged.launched_for),
        kind: tagged.kind,
        phase,
        notice,
        slice: None,
        in_named_group: false,
        joined_as: node.map(str::to_owned),
        outdated,
        termination_blocker: None,
        created_at: created_at(claim),
        address: node.unwrap_or_default().to_owned(),
    }))
}

/// The id of the requested offering, with its instance type replaced by the one that the cloud has launched.
/// `None` if either type is not known.
///
/// The id has the form `POOL/TYPE-SUFFIX`, and only `TYPE` changes, for example from `m6i.large` to `m6a.large`.
fn launched_offering(claim: &DynamicObject, requested: &OfferingId) -> Option<OfferingId> {
    let launched_type = claim.labels().get(INSTANCE_TYPE)?;
    let requested_type = claim.annotations().get(REQUESTED_TYPE)?;

    let pool = requested.presumed_pool();
    let suffix = requested.as_str().strip_prefix(&format!("{pool}/{requested_type}-"))?;
    Some(OfferingId::new(format!("{pool}/{launched_type}-{suffix}")))
}

/// The notice for a claim that Karpenter or a user has deleted, for example after a spot interruption. Karpenter is
/// already draining the node.
fn termination_notice(claim: &DynamicObject) -> TerminationNotice {
    let at = claim
        .annotations()
        .get(TERMINATION_TIMESTAMP)
        .and_then(|text| text.parse().ok())
        .map(ostler_kube_client::timestamp);
    TerminationNotice { at, reason: "its NodeClaim was deleted".to_owned(), is_request: false }
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use ostler_model::Quantity;

    fn spec(instance_type: &str) -> LaunchSpec {
        let class = json!({"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"});
        let amount = |name: &str, units| (std::sync::Arc::<str>::from(name), Quantity::units(units));
        LaunchSpec {
            workload: "prod".into(),
            offering: "general/spot".into(),
            instance: "i-1".into(),
            attempt: 1,
            kind: Default::default(),
            instance_type: instance_type.into(),
            resources: [amount("cpu", 4), amount("pods", 110)].into_iter().collect(),
            labels: [
                ("team", "blue"),
                ("topology.kubernetes.io/zone", "a"),
                ("karpenter.sh/capacity-type", "spot"),
            ]
            .map(|(key, value)| (key.into(), value.into()))
            .into(),
            taints: Default::default(),
            tags: BTreeMap::new(),
            template: json!({"node_class": class, "taints": ["dedicated=x:NoSchedule"]}),
            environment: BTreeMap::new(),
        }
    }

    #[test]
    fn labels_of_the_cloud_become_requirements() {
        let made =
            build_claim("cloud", "i-1-1", &spec("m7.large"), &"i-1.1".into()).expect("a good template");
        expect![[r#"
            {
              "expireAfter": "Never",
              "nodeClassRef": {
                "group": "karpenter.k8s.aws",
                "kind": "EC2NodeClass",
                "name": "default"
              },
              "requirements": [
                {
                  "key": "karpenter.sh/capacity-type",
                  "operator": "In",
                  "values": [
                    "spot"
                  ]
                },
                {
                  "key": "topology.kubernetes.io/zone",
                  "operator": "In",
                  "values": [
                    "a"
                  ]
                },
                {
                  "key": "node.kubernetes.io/instance-type",
                  "operator": "In",
                  "values": [
                    "m7.large"
                  ]
                }
              ],
              "startupTaints": [],
              "taints": [
                {
                  "effect": "NoSchedule",
                  "key": "dedicated",
                  "value": "x"
                }
              ]
            }"#]]
        .assert_eq(&format!("{:#}", made.data["spec"]));
        let labels: Vec<_> = made.labels().iter().map(|(key, value)| format!("{key}={value}")).collect();
        assert_eq!(labels, ["ostler.dev/pool=general.spot", "team=blue"]);
    }

    #[test]
    fn the_users_labels_in_the_domains_of_kubernetes_reach_the_node() {
        let own = [
            "node-role.kubernetes.io/worker",
            "node-restriction.kubernetes.io/team",
            "node.kubernetes.io/workload-type",
            "example.k8s.io/tier",
        ];
        let spec = LaunchSpec { labels: own.map(|key| (key.into(), "yes".into())).into(), ..spec("") };
        let made = build_claim("cloud", "i-1-1", &spec, &"i-1.1".into()).expect("a good template");
        assert!(own.iter().all(|key| made.labels().contains_key(*key)), "{:?}", made.labels());
        assert_eq!(made.data["spec"]["requirements"], json!([]));
    }

    #[test]
    fn claims_of_one_pool_have_the_same_labels_and_name_their_node() {
        let [first, mut second] = ["i-1-1", "i-2-1"].map(|name| {
            build_claim("cloud", name, &spec("m7.large"), &name.into()).expect("a good template")
        });
        assert_eq!(first.labels(), second.labels());
        assert_eq!(second.annotations()[MACHINE_ANNOTATION], "i-2-1");
        second.data["status"] = json!({"nodeName": "ip-10-0-0-2"});
        let joined_as = |claim| to_machine("cloud", claim, false).expect("ours").expect("readable").joined_as;
        assert_eq!((joined_as(&first), joined_as(&second)), (None, Some("ip-10-0-0-2".to_owned())));
    }

    #[test]
    fn claims_on_azure_have_the_label_by_which_machines_are_listed() {
        let class = json!({"group": AZURE_GROUP, "kind": "AKSNodeClass", "name": "default"});
        let spec = LaunchSpec { template: json!({"node_class": class}), ..spec("Standard_D4s_v5") };
        let mut made = build_claim("cloud", "i-1-1", &spec, &"i-1.1".into()).expect("a good template");
        assert_eq!(azure_label_warning(&[&made]), None);
        made.labels_mut().remove("karpenter.sh/nodepool").expect("it has the label");
        assert!(azure_label_warning(&[&made]).is_some_and(|warning| warning.contains("deletes 1 of")));
    }

    #[test]
    fn without_a_type_the_resources_choose_one() {
        let made = build_claim("cloud", "i-1-1", &spec(""), &"i-1.1".into()).expect("a good template");
        assert_eq!(made.data["spec"]["resources"], json!({"requests": {"cpu": "4"}}));
    }
}
