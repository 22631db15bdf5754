//! Builds the pod for one launch from its pool's pod template, by adding Ostler's labels, annotations and environment
//! variables.
//!
//! The *tags* are the key-value pairs by which Ostler recognises its machines, plus the user's own. One of them is the
//! `site`, the name of this installation of Ostler. An `offering` is the kind of machine that a pool launches, and is
//! shown to users as the pool.

use kube::api::{ApiResource, DynamicObject, ObjectMeta};
use ostler_config::PodsTemplate;
use ostler_kube_client::{is_label_value, label_value};
use ostler_model::kube::moves::DO_NOT_DISRUPT_ANNOTATIONS;
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, tags, variables};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The label that holds a pod's pool, for `kubectl get pods -L ostler.dev/pool`.
const POOL_LABEL: &str = "ostler.dev/pool";
/// An environment variable that only Polars workers have, and by which they are recognised.
const POLARS_WORKER: &str = "PC_CUBLET__instance_id";
/// An environment variable counts as a secret if its name has one of these suffixes.
const SECRET_SUFFIXES: [&str; 3] = ["TOKEN", "PASSWORD", "SECRET"];

/// Where a pool's pod template comes from.
#[derive(Debug, PartialEq)]
pub(crate) enum TemplateSource {
    /// The template of the Deployment with this name.
    Deployment(String),
    /// A PodTemplateSpec in Ostler's configuration.
    Pod(Value),
}

impl TemplateSource {
    /// Parses a pool's `template` setting, which must have exactly one of `deployment` and `pod`.
    pub(crate) fn parse(offering: &str, template: &Value) -> Result<Self, ProviderError> {
        let invalid = |reason: &str| {
            let message = format!("pool {offering}: template: {reason}");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message)
        };
        let setting = PodsTemplate::deserialize(template).map_err(|error| invalid(&error.to_string()))?;
        match (setting.deployment, setting.pod) {
            (Some(name), None) => Ok(Self::Deployment(name)),
            (None, Some(pod)) => Ok(Self::Pod(pod)),
            _ => Err(invalid("set either `deployment` or `pod`")),
        }
    }
}

/// Builds the pod with the name `id` from `template`, which is a PodTemplateSpec.
pub(crate) fn build_pod(
    pod_resource: &ApiResource,
    site: &str,
    id: &CloudId,
    spec: &LaunchSpec,
    token: &LaunchToken,
    template: &Value,
) -> Result<DynamicObject, ProviderError> {
    let tags = tags::write(site, spec, token)?;

    // All tags become annotations. The user's tags also become labels, if they are valid as labels.
    let mut labels = metadata_map(template, "labels");
    for (key, value) in &spec.tags {
        if is_label_value(key) && is_label_value(value) {
            labels.insert(key.clone(), value.clone());
        }
    }
    labels.insert(POOL_LABEL.to_owned(), label_value(spec.offering.as_str()));
    let mut annotations = metadata_map(template, "annotations");
    annotations.extend(ostler_kube_client::tags_to_annotations(tags));

    // Protect Polars workers from node autoscalers. The Polars scheduler may start a query on a worker at any time, and
    // the query fails if that worker is evicted.
    if spec.environment.contains_key(POLARS_WORKER) {
        for (key, value) in DO_NOT_DISRUPT_ANNOTATIONS {
            annotations.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    let mut pod = DynamicObject::new(id.as_str(), pod_resource);
    pod.metadata = ObjectMeta { labels: Some(labels), annotations: Some(annotations), ..pod.metadata };
    let mut pod_spec = template["spec"].clone();
    set_environment(&mut pod_spec, id, spec, token)?;
    pod.data = json!({ "spec": pod_spec });
    Ok(pod)
}

/// Returns the template's `labels` or `annotations`. The map is empty if the field is missing or malformed.
fn metadata_map(template: &Value, field: &str) -> BTreeMap<String, String> {
    BTreeMap::deserialize(&template["metadata"][field]).unwrap_or_default()
}

/// Adds the launch's environment variables to every container. There are three kinds:
///
/// - Variables that identify the machine always override the template.
/// - Secrets are never written into the pod. The template must supply them.
/// - The rest, such as the address of the workload, are defaults that the template may override.
fn set_environment(
    pod_spec: &mut Value,
    id: &CloudId,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> Result<(), ProviderError> {
    let mut identity = variables::for_machine(id, spec, token);
    let mut secrets = Vec::new();
    let mut defaults = Vec::new();
    for (name, value) in &spec.environment {
        // A variable whose value is the id of Ostler's record of this machine, such as the name of a Polars worker,
        // identifies the machine.
        if value == spec.instance.as_str() {
            identity.insert(name.clone(), value.clone());
        } else if SECRET_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
            secrets.push(name);
        } else {
            defaults.push((name, value));
        }
    }

    let Some(containers) = pod_spec["containers"].as_array_mut().filter(|containers| !containers.is_empty())
    else {
        let message = format!("pool {}: the pod template has no containers", spec.offering);
        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P601", message));
    };

    // A secret may also come through `envFrom`, or from a mounted file whose path is in `NAME_PATH`.
    for name in secrets {
        let may_be_set =
            |container: &Value| sets_variable(container, name) || !container["envFrom"].is_null();
        let may_be_mounted = spec.environment.contains_key(&format!("{name}_PATH"));
        if !may_be_mounted && !containers.iter().any(may_be_set) {
            return Err(missing_secret_error(spec, name));
        }
    }

    for container in containers {
        // Ostler's variables come first, so that the template's variables and arguments can refer to them as `$(NAME)`.
        let unset_defaults = defaults.iter().filter(|(name, _)| !sets_variable(container, name)).copied();
        let mut env: Vec<Value> = identity
            .iter()
            .chain(unset_defaults)
            .map(|(name, value)| json!({ "name": name, "value": value }))
            .collect();
        for variable in container["env"].as_array().into_iter().flatten() {
            let is_overridden = variable["name"].as_str().is_some_and(|name| identity.contains_key(name));
            if !is_overridden {
                env.push(variable.clone());
            }
        }
        container["env"] = env.into();
    }
    Ok(())
}

/// Whether the container's `env` has a variable of this name.
fn sets_variable(container: &Value, name: &str) -> bool {
    container["env"].as_array().is_some_and(|env| env.iter().any(|variable| variable["name"] == name))
}

/// Returns the error for a secret that the template does not supply. Ostler does not fill it in, because anyone who
/// can read pods could then read the secret.
fn missing_secret_error(spec: &LaunchSpec, name: &str) -> ProviderError {
    let message = format!(
        "pool {}: the pods need {name}; set it in the pod template, from a Secret. Ostler does not write it into the pods, where others \
         could read it",
        spec.offering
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
            offering: "gpu/spot".into(),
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

    fn build(spec: &LaunchSpec, template: &Value) -> Result<DynamicObject, ProviderError> {
        build_pod(&ApiResource::erase::<Pod>(&()), "s", &"i-1-1".into(), spec, &"i-1.1".into(), template)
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
        let pod = build(&spec, &template).expect("a good template");
        let env = pod.data["spec"]["containers"][0]["env"].as_array().expect("variables");
        let values = |name: &str| -> Vec<_> {
            env.iter()
                .filter(|variable| variable["name"] == name)
                .map(|variable| variable["value"].as_str())
                .collect()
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
            let annotations = build(&spec(environment), &template).unwrap().metadata.annotations.unwrap();
            DO_NOT_DISRUPT_ANNOTATIONS.map(|(key, _)| annotations.get(key).cloned().unwrap_or_default())
        };
        let polars = [(POLARS_WORKER, "i-1")];

        assert_eq!(marks(&polars, json!({})), ["true", "false"]);
        assert_eq!(marks(&polars, json!({"karpenter.sh/do-not-disrupt": "30m"})), ["30m", "false"]);
        assert_eq!(marks(&[], json!({})), ["", ""]);
    }

    #[test]
    fn secrets_are_not_written_into_pods() {
        let spec = spec(&[("RAY_AUTH_TOKEN", "hush")]);
        let with = |container: Value| build(&spec, &json!({ "spec": { "containers": [container] } }));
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
        let read = |template| TemplateSource::parse("p", &template).map_err(|error| error.to_string());
        assert_eq!(read(json!({"deployment": "worker"})), Ok(TemplateSource::Deployment("worker".into())));
        assert_eq!(read(json!({"pod": {"spec": {}}})), Ok(TemplateSource::Pod(json!({"spec": {}}))));
        for (wrong, word) in
            [(json!(null), "template"), (json!({}), "either"), (json!({"deploymnet": "x"}), "deploymnet")]
        {
            assert!(read(wrong).expect_err("a mistake").contains(word));
        }
    }
}
