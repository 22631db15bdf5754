//! From a pool's template to the pod of one launch. Pure.

use kube::api::{ApiResource, DynamicObject, ObjectMeta};
use ostler_config::PodsTemplate;
use ostler_kube_client::{is_label_value, label_value};
use ostler_model::kube::moves::MARKS;
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, tags, variables};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label with the pool, for `kubectl get pods -L ostler.dev/pool`.
const POOL: &str = "ostler.dev/pool";
/// Only the workers of a Polars cluster have this variable.
const POLARS_WORKER: &str = "PC_CUBLET__instance_id";
/// Variables whose names end like this hold secrets.
const SECRETS: [&str; 3] = ["TOKEN", "PASSWORD", "SECRET"];

/// Where the pods of a pool get their template from.
#[derive(Debug, PartialEq)]
pub(crate) enum Source {
    Deployment(String),
    Pod(Value),
}

impl Source {
    pub(crate) fn read(pool: &str, template: &Value) -> Result<Self, ProviderError> {
        let invalid = |why: &str| {
            let message = format!("pool {pool}: template: {why}");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message)
        };
        let written = PodsTemplate::deserialize(template).map_err(|error| invalid(&error.to_string()))?;
        match (written.deployment, written.pod) {
            (Some(name), None) => Ok(Self::Deployment(name)),
            (None, Some(pod)) => Ok(Self::Pod(pod)),
            _ => Err(invalid("set either `deployment` or `pod`")),
        }
    }
}

/// The pod of a launch. `template` is a PodTemplateSpec.
pub(crate) fn pod(
    kind: &ApiResource,
    site: &str,
    id: &CloudId,
    spec: &LaunchSpec,
    token: &LaunchToken,
    template: &Value,
) -> Result<DynamicObject, ProviderError> {
    let tags = tags::write(site, spec, token)?;
    let texts = |place: &str| {
        BTreeMap::<String, String>::deserialize(&template["metadata"][place]).unwrap_or_default()
    };
    let mut labels = texts("labels");
    labels.extend(
        spec.tags.iter().filter(|(key, value)| is_label_value(key) && is_label_value(value)).map(owned),
    );
    labels.insert(POOL.to_owned(), label_value(spec.pool.as_str()));
    let mut annotations = texts("annotations");
    annotations.extend(ostler_kube_client::annotations(tags));
    // The scheduler may start a query on a worker at any time, and the query fails if that worker is evicted.
    if spec.environment.contains_key(POLARS_WORKER) {
        for (key, value) in MARKS {
            annotations.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
    }
    let mut pod = DynamicObject::new(id.as_str(), kind);
    pod.metadata = ObjectMeta { labels: Some(labels), annotations: Some(annotations), ..pod.metadata };
    let mut pod_spec = template["spec"].clone();
    set_environment(&mut pod_spec, id, spec, token)?;
    pod.data = json!({ "spec": pod_spec });
    Ok(pod)
}

fn owned((key, value): (&String, &String)) -> (String, String) {
    (key.clone(), value.clone())
}

/// Tells each container who it is, whatever its template says. What it must know to join its workload may be set by the template instead.
fn set_environment(
    pod: &mut Value,
    id: &CloudId,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<(), ProviderError> {
    let is_own_name = |(_, value): &(&String, &String)| value.as_str() == spec.instance.as_str();
    let is_secret = |(name, _): &(&String, &String)| SECRETS.iter().any(|end| name.ends_with(end));
    let (names, joining): (Vec<_>, Vec<_>) = spec.environment.iter().partition(is_own_name);
    let (secrets, joining): (Vec<_>, Vec<_>) = joining.into_iter().partition(is_secret);
    let mut own = variables::of(id, spec, token);
    own.extend(names.into_iter().map(owned));

    let Some(containers) = pod["containers"].as_array_mut().filter(|containers| !containers.is_empty())
    else {
        let message = format!("pool {}: the pod template has no containers", spec.pool);
        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message));
    };
    for (name, _) in secrets {
        let is_set = |container: &Value| sets(container, name) || !container["envFrom"].is_null();
        let may_be_mounted = spec.environment.contains_key(&format!("{name}_PATH"));
        if !may_be_mounted && !containers.iter().any(is_set) {
            return Err(secret_needed(spec, name));
        }
    }
    for container in containers {
        let missing = joining.iter().filter(|(name, _)| !sets(container, name)).copied();
        let ours = own.iter().chain(missing).map(|(name, value)| json!({ "name": name, "value": value }));
        // Ours come first, so that the template's variables and arguments can refer to them as `$(NAME)`.
        let mut all: Vec<Value> = ours.collect();
        let given = container["env"].as_array().cloned().unwrap_or_default();
        all.extend(
            given.into_iter().filter(|one| one["name"].as_str().is_none_or(|name| !own.contains_key(name))),
        );
        container["env"] = all.into();
    }
    Ok(())
}

fn sets(container: &Value, variable: &str) -> bool {
    container["env"].as_array().is_some_and(|env| env.iter().any(|one| one["name"] == variable))
}

/// Everybody who may read pods could read it there.
fn secret_needed(spec: &LaunchSpec, name: &str) -> ProviderError {
    let message = format!(
        "pool {}: the pods need {name}; set it in the pod template, from a Secret. Ostler does not write it into the pods, where others \
         could read it",
        spec.pool
    );
    ProviderError::new(FailureClass::Permanent, "OSTLER-P604", message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::Pod;

    fn spec(environment: &[(&str, &str)]) -> LaunchSpec {
        LaunchSpec {
            workload: "w".into(),
            pool: "gpu/spot".into(),
            instance: "i-1".into(),
            attempt: 1,
            kind: Default::default(),
            instance_type: String::new(),
            resources: Default::default(),
            labels: Default::default(),
            taints: Default::default(),
            tags: [("team", "blue"), ("cost center", "4 711")].map(|(k, v)| (k.into(), v.into())).into(),
            template: Value::Null,
            environment: environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        }
    }

    fn made(spec: &LaunchSpec, template: &Value) -> Result<DynamicObject, ProviderError> {
        pod(&ApiResource::erase::<Pod>(&()), "s", &"i-1-1".into(), spec, &"i-1.1".into(), template)
    }

    #[test]
    fn a_pod_has_its_own_name_and_keeps_what_its_template_sets() {
        let uid = json!({"fieldRef": {"fieldPath": "metadata.uid"}});
        let template = json!({
            "metadata": {"labels": {"app": "polars"}, "annotations": {"note": "kept"}},
            "spec": {"containers": [{"name": "worker", "env": [
                {"name": "PC_CUBLET__instance_id", "valueFrom": uid},
                {"name": "RAY_ADDRESS", "value": "theirs"},
            ]}]},
        });
        let spec =
            spec(&[("PC_CUBLET__instance_id", "i-1"), ("RAY_ADDRESS", "ours"), ("RAY_AUTH_MODE", "token")]);
        let pod = made(&spec, &template).expect("a good template");
        let env = pod.data["spec"]["containers"][0]["env"].as_array().expect("variables");
        let values = |name: &str| -> Vec<_> {
            env.iter().filter(|one| one["name"] == name).map(|one| one["value"].as_str()).collect()
        };
        assert_eq!(values("PC_CUBLET__instance_id"), [Some("i-1")]);
        assert_eq!(values("RAY_ADDRESS"), [Some("theirs")]);
        assert_eq!(values("RAY_AUTH_MODE"), [Some("token")]);
        assert_eq!(values("RAY_CLOUD_INSTANCE_ID"), [Some("i-1-1")]);
        let labels = pod.metadata.labels.expect("labels");
        let labels: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        assert_eq!(labels, ["app=polars", "ostler.dev/pool=gpu.spot", "team=blue"]);
        let annotations = pod.metadata.annotations.expect("annotations");
        assert_eq!(
            (&*annotations["note"], &*annotations["cost.center"], &*annotations[tags::SITE]),
            ("kept", "4 711", "s")
        );
    }

    #[test]
    fn polars_workers_are_protected_unless_their_template_says_otherwise() {
        let marks = |environment: &[(&str, &str)], own: Value| {
            let template =
                json!({"metadata": {"annotations": own}, "spec": {"containers": [{"name": "worker"}]}});
            let annotations = made(&spec(environment), &template).unwrap().metadata.annotations.unwrap();
            MARKS.map(|(key, _)| annotations.get(key).cloned().unwrap_or_default())
        };
        let polars = [(POLARS_WORKER, "i-1")];

        assert_eq!(marks(&polars, json!({})), ["true", "false"]);
        assert_eq!(marks(&polars, json!({"karpenter.sh/do-not-disrupt": "30m"})), ["30m", "false"]);
        assert_eq!(marks(&[], json!({})), ["", ""]);
    }

    #[test]
    fn secrets_are_not_written_into_pods() {
        let spec = spec(&[("RAY_AUTH_TOKEN", "hush")]);
        let with = |container: Value| made(&spec, &json!({ "spec": { "containers": [container] } }));
        let error = with(json!({"name": "worker"})).expect_err("the token is missing");
        assert!(error.code == "OSTLER-P604" && error.message.contains("RAY_AUTH_TOKEN"), "{error}");
        let key = json!({"secretKeyRef": {"name": "ray", "key": "token"}});
        for container in [
            json!({"name": "worker", "env": [{"name": "RAY_AUTH_TOKEN", "valueFrom": key}]}),
            json!({"name": "worker", "envFrom": [{"secretRef": {"name": "ray"}}]}),
        ] {
            let pod = with(container).expect("the template has the token");
            assert!(!pod.data.to_string().contains("hush"));
        }
    }

    #[test]
    fn a_template_names_a_deployment_or_is_one() {
        let read = |template| Source::read("p", &template).map_err(|error| error.to_string());
        assert_eq!(read(json!({"deployment": "worker"})), Ok(Source::Deployment("worker".into())));
        assert_eq!(read(json!({"pod": {"spec": {}}})), Ok(Source::Pod(json!({"spec": {}}))));
        for (wrong, word) in
            [(json!(null), "template"), (json!({}), "either"), (json!({"deploymnet": "x"}), "deploymnet")]
        {
            assert!(read(wrong).expect_err("a mistake").contains(word));
        }
    }
}
