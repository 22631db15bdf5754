//! From a launch to a NodeClaim, and back. Pure.

use crate::node_pool::DO_NOT_REPAIR;
use crate::origin;
use crate::renewal;
use crate::template::Template;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::{MACHINE, condition, created_at, is_label_value, label_value};
use ostler_model::kube::{ARCH, EFA, HOSTNAME, INSTANCE_TYPE, NODE_POOL, OS, Taint, ZONE};
use ostler_model::{CloudId, CloudInstance, CloudPhase, EndNotice, LaunchToken, OfferingId};
use ostler_provider::{LaunchSpec, OpenLaunch, ProviderError, tags};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub const POOL: &str = ostler_model::kube::OWN_POOL;
pub const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
pub const AZURE: &str = "karpenter.azure.com";
/// The instance type of the offering in the tags. The machine may be of another.
pub const ASKED_FOR: &str = "ostler.dev/asked-for";
/// When Karpenter ends the machine at the latest, whatever still runs on it.
const ENDS_AT: &str = "karpenter.sh/nodeclaim-termination-timestamp";

/// The labels in the domains of Kubernetes that come from the machine. Others there, such as a node's role, are the user's.
const OF_MACHINE: [&str; 12] = [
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

pub fn kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodeClaim"))
}

/// The claim of a launch. Karpenter copies its labels, annotations and taints to the node.
pub(crate) fn claim(
    site: &str,
    name: &str,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<DynamicObject, ProviderError> {
    let pool = spec.pool.as_str();
    let Template { settings, alternatives, .. } = Template::read(pool, &spec.template)?;
    let text =
        |(key, value): (&std::sync::Arc<str>, &std::sync::Arc<str>)| (key.to_string(), value.to_string());
    let (chosen, mut labels): (BTreeMap<_, _>, BTreeMap<_, _>) =
        spec.labels.iter().map(text).partition(|(key, _)| is_set_by_karpenter(key));
    labels.extend(user_labels(&spec.tags));
    labels.insert(POOL.to_owned(), label_value(pool));
    // Azure's provider lists only machines whose claim had this label, and Karpenter deletes an unlisted claim as soon as its node is
    // not ready. Elsewhere, an empty label would only make Karpenter search for a NodePool without a name.
    let node_pool =
        chosen.get(NODE_POOL).cloned().or_else(|| (settings.node_class.group == AZURE).then(String::new));
    labels.extend(node_pool.map(|name| (NODE_POOL.to_owned(), name)));
    let mut annotations: BTreeMap<_, _> = settings.annotations.iter().map(text).collect();
    // This is not a label, because AWS's provider makes a launch template for each set of labels.
    annotations.insert(MACHINE.to_owned(), name.to_owned());
    annotations.extend(ostler_kube_client::annotations(tags::write(site, spec, token)?));
    annotations.extend([DO_NOT_DISRUPT, DO_NOT_REPAIR].map(|key| (key.to_owned(), "true".to_owned())));
    annotations.extend(settings.node_pool.iter().flat_map(origin::hashes));

    if spec.pool.presumed_pool() != pool
        && !spec.instance_type.is_empty()
        && !chosen.contains_key(INSTANCE_TYPE)
    {
        annotations.insert(ASKED_FOR.to_owned(), spec.instance_type.clone());
    }

    let mut requirements = settings.requirements;
    let one_of = |(key, value): (&str, &str)| json!({ "key": key, "operator": "In", "values": [value] });
    requirements.extend(chosen.iter().map(|(key, value)| one_of((key, value))));
    if !spec.instance_type.is_empty() && !chosen.contains_key(INSTANCE_TYPE) {
        let types: Vec<&String> = [&spec.instance_type].into_iter().chain(&alternatives).collect();
        requirements.push(json!({ "key": INSTANCE_TYPE, "operator": "In", "values": types }));
    }
    let mut claim = json!({
        "nodeClassRef": settings.node_class,
        "taints": taints_json(&settings.taints),
        "startupTaints": taints_json(&settings.startup_taints),
        "expireAfter": "Never",
    });
    if !requirements.iter().any(|one| one["key"] == INSTANCE_TYPE && one["operator"] == "In") {
        claim["resources"] = json!({ "requests": requests(spec) });
    } else if !spec.resources.get(EFA).is_zero() {
        // Karpenter attaches all adapters of the type if any is requested, and otherwise none.
        claim["resources"] = json!({ "requests": { EFA: "1" } });
    }
    claim["requirements"] = requirements.into();
    if let Some(period) = settings.termination_grace_period {
        claim["terminationGracePeriod"] = period.into();
    }
    let mut object = DynamicObject::new(name, &kind()).data(json!({ "spec": claim }));
    (object.metadata.labels, object.metadata.annotations) = (Some(labels), Some(annotations));
    Ok(object)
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

/// Zones, instance types and the like are chosen by requirements. Any other requirement would never become a label of the node.
pub fn is_set_by_karpenter(key: &str) -> bool {
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    OF_MACHINE.contains(&key)
        || domain.ends_with(".karpenter.sh")
        || domain.starts_with("karpenter.")
        || key.starts_with("eks.amazonaws.com/instance-")
}

fn user_labels(tags: &BTreeMap<String, String>) -> impl Iterator<Item = (String, String)> {
    let valid = tags.iter().filter(|(key, value)| is_label_value(key) && is_label_value(value));
    valid.map(|(key, value)| (key.clone(), value.clone()))
}

/// What the machine must offer, if its type is left to Karpenter.
fn requests(spec: &LaunchSpec) -> BTreeMap<String, String> {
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

/// The launch that a claim was created for.
pub(crate) fn open_launch(site: &str, claim: &DynamicObject) -> Option<OpenLaunch> {
    let tagged = tags::read(site, claim.annotations())?.ok()?;
    let (instance, attempt) = &tagged.launched_for;
    let token = LaunchToken::of(instance, *attempt);
    Some(OpenLaunch { workload: tagged.workload, pool: tagged.pool, token })
}

/// A warning about claims on Azure that were created without the NodePool label.
pub(crate) fn unlisted_on_azure(claims: &[DynamicObject]) -> Option<String> {
    let is_unlisted = |claim: &&DynamicObject| {
        claim.data["spec"]["nodeClassRef"]["group"] == AZURE && !claim.labels().contains_key(NODE_POOL)
    };
    let count = claims.iter().filter(is_unlisted).count();
    (count > 0).then(|| {
        format!(
            "Karpenter deletes {count} of Ostler's nodes as soon as they are not ready, because their NodeClaims lack the label \
             {NODE_POOL}. Replace them one at a time; `kubectl get nodeclaims -l 'ostler.dev/pool,!{NODE_POOL}'` lists them"
        )
    })
}

/// The machine of a claim. `None` if it belongs to another site; `Some(Err)` if its annotations are damaged.
pub(crate) fn machine(
    site: &str,
    claim: &DynamicObject,
    is_ours_to_end: bool,
) -> Option<Result<CloudInstance, String>> {
    let tagged = match tags::read(site, claim.annotations())? {
        Ok(tagged) => tagged,
        Err(reason) => return Some(Err(format!("NodeClaim {}: {reason}", claim.name_any()))),
    };
    let is_ready = condition(claim, "Ready").is_some_and(|ready| ready.status == Some(true));
    let is_deleted = claim.metadata.deletion_timestamp.is_some();
    let phase = match (is_deleted && is_ours_to_end, is_ready) {
        (true, _) => CloudPhase::Stopping,
        (false, true) => CloudPhase::Running,
        (false, false) => CloudPhase::Pending,
    };
    let node = claim.data["status"]["nodeName"].as_str().filter(|name| !name.is_empty());
    Some(Ok(CloudInstance {
        id: CloudId::new(claim.name_any()),
        workload: tagged.workload,
        pool: chosen_offering(claim, &tagged.pool).unwrap_or(tagged.pool),
        launched_for: Some(tagged.launched_for),
        kind: tagged.kind,
        phase,
        notice: (is_deleted && !is_ours_to_end).then(|| notice(claim)),
        slice: None,
        in_named_group: false,
        joined_as: node.map(str::to_owned),
        outdated: renewal::expires_soon(claim, ostler_kube_client::now())
            .then(|| "its NodeClaim will soon reach its `expireAfter`".to_owned()),
        cannot_end: None,
        created_at: created_at(claim),
        address: node.unwrap_or_default().to_owned(),
    }))
}

/// The offering that the machine really is, if the claim was for another type.
fn chosen_offering(claim: &DynamicObject, asked: &OfferingId) -> Option<OfferingId> {
    let launched = claim.labels().get(INSTANCE_TYPE)?;
    let first_choice = claim.annotations().get(ASKED_FOR)?;

    let pool = asked.presumed_pool();
    let place = asked.as_str().strip_prefix(&format!("{pool}/{first_choice}-"))?;
    Some(OfferingId::new(format!("{pool}/{launched}-{place}")))
}

/// Karpenter, or a person, has deleted the claim: after a spot interruption, for example. Its node is being drained.
fn notice(claim: &DynamicObject) -> EndNotice {
    let at = claim
        .annotations()
        .get(ENDS_AT)
        .and_then(|text| text.parse().ok())
        .map(ostler_kube_client::timestamp);
    EndNotice {
        at,
        reason: "its NodeClaim was deleted, for example after a spot interruption".to_owned(),
        is_request: false,
    }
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
            pool: "general/spot".into(),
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
        let made = claim("cloud", "i-1-1", &spec("m7.large"), &"i-1.1".into()).expect("a good template");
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
        let made = claim("cloud", "i-1-1", &spec, &"i-1.1".into()).expect("a good template");
        assert!(own.iter().all(|key| made.labels().contains_key(*key)), "{:?}", made.labels());
        assert_eq!(made.data["spec"]["requirements"], json!([]));
    }

    #[test]
    fn claims_of_one_pool_have_the_same_labels_and_name_their_node() {
        let [first, mut second] = ["i-1-1", "i-2-1"]
            .map(|name| claim("cloud", name, &spec("m7.large"), &name.into()).expect("a good template"));
        assert_eq!(first.labels(), second.labels());
        assert_eq!(second.annotations()[MACHINE], "i-2-1");
        second.data["status"] = json!({"nodeName": "ip-10-0-0-2"});
        let joined_as = |claim| machine("cloud", claim, false).expect("ours").expect("readable").joined_as;
        assert_eq!((joined_as(&first), joined_as(&second)), (None, Some("ip-10-0-0-2".to_owned())));
    }

    #[test]
    fn claims_on_azure_have_the_label_by_which_machines_are_listed() {
        let class = json!({"group": AZURE, "kind": "AKSNodeClass", "name": "default"});
        let spec = LaunchSpec { template: json!({"node_class": class}), ..spec("Standard_D4s_v5") };
        let mut made = [claim("cloud", "i-1-1", &spec, &"i-1.1".into()).expect("a good template")];
        assert_eq!(unlisted_on_azure(&made), None);
        made[0].labels_mut().remove("karpenter.sh/nodepool").expect("it has the label");
        assert!(unlisted_on_azure(&made).is_some_and(|warning| warning.contains("deletes 1 of")));
    }

    #[test]
    fn without_a_type_the_resources_choose_one() {
        let made = claim("cloud", "i-1-1", &spec(""), &"i-1.1".into()).expect("a good template");
        assert_eq!(made.data["spec"]["resources"], json!({"requests": {"cpu": "4"}}));
    }
}
