//! Converts manifests, as `kubectl apply` takes them, to the input of the simulator. This file adds what the API server
//! and the controllers would add, and then uses the same parsers as for a live cluster.

use super::device_use::SharerCounts;
use super::specs::SpecTable;
use super::{Facts, Key, PodFacts, Release};
use ostler_model::kube::{DisruptionBudget, PodSpec};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of replicas of one object.
const REPLICAS_MAX: u64 = 100_000;
/// The maximum for a StatefulSet with `volumeClaimTemplates`. It is smaller, because each replica has its own spec.
const REPLICAS_WITH_CLAIMS_MAX: u64 = 1_000;
const IS_DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// The objects that have been applied, by kind and key.
#[derive(Debug, Clone, Default)]
pub struct Manifests(BTreeMap<(String, Key), Value>);

/// The pods that a set of manifests would create.
#[derive(Debug, Default)]
pub struct Demand {
    pub workloads: Vec<Workload>,
    pub daemon_sets: Vec<(Key, PodSpec)>,
    pub device_classes: ostler_model::kube::DeviceClasses,
}

/// A pod controller, such as a Deployment, or a bare pod.
#[derive(Debug)]
pub struct Workload {
    pub key: Key,
    /// The kind of its pods' owner. `None` for a bare pod.
    pub owner: Option<&'static str>,
    pub replicas: usize,
    /// The first replica. The others are the same, except for their entry in `specs`.
    pub pod: PodFacts,
    /// One spec for all replicas, or one for each replica if they have their own volume claims.
    pub specs: Vec<Arc<PodSpec>>,
    /// How many replicas a PodDisruptionBudget requires to stay available, if one covers them.
    pub min_available: Option<usize>,
}

impl Manifests {
    /// Adds an object or the items of a list. An object of the same kind, namespace and name is replaced.
    ///
    /// # Errors
    /// An object has no kind or no name. The earlier items of a list stay applied.
    pub fn apply(&mut self, mut object: Value) -> Result<(), String> {
        let kind = object["kind"].as_str().ok_or("an object has no `kind`")?.to_owned();
        if kind.ends_with("List")
            && let Some(items) = object["items"].as_array()
        {
            for item in items {
                self.apply(item.clone())?;
            }
            return Ok(());
        }

        let name =
            object["metadata"]["name"].as_str().ok_or_else(|| format!("a {kind} has no `metadata.name`"))?;
        let namespace = match kind.as_str() {
            "PersistentVolume" | "StorageClass" | "PriorityClass" | "DeviceClass" => "",
            _ => object["metadata"]["namespace"].as_str().unwrap_or("default"),
        };
        let key: Key = (namespace.into(), name.into());

        object["metadata"]["namespace"] = json!(*key.0);
        quote_quantities(&mut object);
        self.0.insert((kind, key), object);
        Ok(())
    }

    /// Returns the pods that the objects would create. Objects that do not affect scheduling, such as Services, are
    /// ignored.
    ///
    /// # Errors
    /// Names the first object that cannot be parsed or simulated, and the reason.
    pub fn demand(&self) -> Result<Demand, String> {
        let with_context = |kind: &str, (_, name): &Key, error: String| format!("{kind} {name}: {error}");

        // Parse the objects that pods refer to first.
        let mut facts = Facts::default();
        for ((kind, key), object) in &self.0 {
            self.add_to_facts(&mut facts, kind, key.clone(), object.clone())
                .map_err(|error| with_context(kind, key, error))?;
        }
        let mut specs = SpecTable::default();
        specs.begin(&facts);
        specs.devices.update(&facts.devices, self.count_sharers());

        let mut demand = Demand { device_classes: specs.devices.extended_resources(), ..Demand::default() };
        for (key, daemon_set) in facts.daemon_sets.iter() {
            let spec = specs.resolve_claims(&daemon_set.spec, &daemon_set.claims, &daemon_set.devices);
            demand.daemon_sets.push((key.clone(), Arc::unwrap_or_clone(spec)));
        }
        for ((kind, key), object) in &self.0 {
            let workload =
                self.workload(&facts, &specs, key, object).map_err(|error| with_context(kind, key, error))?;
            demand.workloads.extend(workload);
        }
        Ok(demand)
    }

    /// The number of pods that would share each ResourceClaim, by naming it directly instead of through a template.
    fn count_sharers(&self) -> SharerCounts {
        let mut sharers = SharerCounts::new();
        for ((_, (namespace, _)), object) in &self.0 {
            let pod = pod_manifest(object, 0).unwrap_or_default();
            let claims = pod["spec"]["resourceClaims"].as_array().into_iter().flatten();
            for name in claims.filter_map(|claim| claim["resourceClaimName"].as_str()) {
                *sharers.entry((namespace.clone(), name.into())).or_default() +=
                    replicas(object).unwrap_or(0);
            }
        }
        sharers
    }

    fn get(&self, kind: &str, key: Key) -> Option<&Value> {
        self.0.get(&(kind.to_owned(), key))
    }

    /// Parses an object that pods may depend on into `facts`. Fails for a kind that the simulator does not support.
    fn add_to_facts(&self, facts: &mut Facts, kind: &str, key: Key, object: Value) -> Result<(), String> {
        match kind {
            "DaemonSet" => {
                _ = facts.daemon_sets.set(key, Ok(super::parse_daemon_set(object, Release::NEWEST)?))
            }
            "DeviceClass" => _ = facts.devices.classes.set(key, Ok(super::parse_device_class(object)?)),
            "PersistentVolume" => _ = facts.volumes.set(key, Ok(Some(super::parse_volume(object)?))),
            "PersistentVolumeClaim" => self.add_volume_claim(facts, key, object)?,
            "PodDisruptionBudget" => _ = facts.budgets.set(key, Ok(Some(super::parse_budget(object)?))),
            "ResourceClaim" => _ = facts.devices.claims.set(key, Ok(super::parse_resource_claim(object)?)),
            "ResourceClaimTemplate" => {
                _ = facts.devices.templates.set(key, Ok(super::parse_claim_template(object)?))
            }
            "StatefulSet" => self.add_stateful_set_claims(facts, &key, &object)?,
            "StorageClass" => {
                _ = facts.storage_classes.set(key, Ok(Some(super::parse_storage_class(object)?)))
            }
            "CronJob" => {
                return Err("it cannot be simulated; use the event `pods` with `job` and `every`".to_owned());
            }
            "CapacityBuffer" | "ProvisioningRequest" | "RayCluster" | "Node" => {
                return Err("this kind cannot be simulated".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    /// Creates the PersistentVolumeClaims of a StatefulSet that do not exist yet, as its controller would.
    fn add_stateful_set_claims(
        &self,
        facts: &mut Facts,
        (namespace, name): &Key,
        set: &Value,
    ) -> Result<(), String> {
        for template in claim_templates(set) {
            for ordinal in 0..replicas(set)? {
                let name = format!("{}-{name}-{ordinal}", name_of(template));
                let claim = json!({ "metadata": { "name": name, "namespace": **namespace }, "spec": template["spec"] });
                let key = (namespace.clone(), name.into());
                if !facts.claims.parsed.contains_key(&key) {
                    self.add_volume_claim(facts, key, claim)?;
                }
            }
        }
        Ok(())
    }

    /// Adds a PersistentVolumeClaim. It gets the default StorageClass if it names none, and is bound if it names a
    /// volume.
    fn add_volume_claim(&self, facts: &mut Facts, key: Key, mut claim: Value) -> Result<(), String> {
        let spec = claim["spec"].as_object_mut().ok_or("a claim has no `spec`")?;
        if let Some(class) =
            self.0.values().find(|object| object["metadata"]["annotations"][IS_DEFAULT_CLASS] == "true")
        {
            spec.entry("storageClassName").or_insert_with(|| name_of(class).into());
        }
        if spec.contains_key("volumeName") {
            claim["metadata"]["annotations"] = json!({ "pv.kubernetes.io/bind-completed": "yes" });
            claim["status"] = json!({ "phase": "Bound" });
        }

        facts.claims.set(key, Ok(Some(super::parse_volume_claim(claim)?)));
        Ok(())
    }

    /// Converts a pod controller or a bare pod. Returns `None` if the object creates no pods, or is a DaemonSet.
    fn workload(
        &self,
        facts: &Facts,
        spec_table: &SpecTable,
        key: &Key,
        object: &Value,
    ) -> Result<Option<Workload>, String> {
        let owner = match object["kind"].as_str() {
            Some("Deployment" | "ReplicaSet") => Some("ReplicaSet"),
            Some("StatefulSet") => Some("StatefulSet"),
            Some("Job") => Some("Job"),
            Some("Pod") => None,
            _ => return Ok(None),
        };

        let replicas = replicas(object)?;
        // A StatefulSet with claim templates gives each replica its own claims, and so its own spec.
        let distinct_specs = if claim_templates(object).is_empty() { 1 } else { replicas.max(1) };
        let pods = (0..distinct_specs).map(|ordinal| self.read_pod(pod_manifest(object, ordinal)?, owner));
        let mut pods = pods.collect::<Result<Vec<_>, _>>()?;
        let specs: Vec<_> =
            pods.iter().map(|pod| spec_table.resolve_claims(&pod.spec, &pod.claims, &pod.devices)).collect();

        let budget = facts.budgets.iter().find(|(_, budget)| budget.covers(&specs[0]));
        let min_available = budget.and_then(|(_, budget)| self.min_available(budget, replicas));
        Ok(Some(Workload {
            key: key.clone(),
            owner,
            replicas,
            pod: pods.swap_remove(0),
            specs,
            min_available,
        }))
    }

    /// Parses a pod after adding its priority and its owner, which admission and its controller would set.
    fn read_pod(&self, mut pod: Value, owner: Option<&str>) -> Result<PodFacts, String> {
        let class = pod["spec"]["priorityClassName"].as_str().unwrap_or_default();
        if let Some(class) = self.get("PriorityClass", ("".into(), class.into())) {
            pod["spec"]["priority"] = class["value"].clone();
            pod["spec"]["preemptionPolicy"] = class["preemptionPolicy"].clone();
        }
        if let Some(kind) = owner {
            let owner = json!({ "apiVersion": "apps/v1", "kind": kind, "name": name_of(&pod), "uid": "", "controller": true });
            pod["metadata"]["ownerReferences"] = json!([owner]);
        }

        // Take the spec from the template parser, because only that adds the API server's defaults, such as requests
        // from limits.
        let template = super::parse_pod_template(
            json!({ "metadata": pod["metadata"], "template": pod }),
            Release::NEWEST,
        )?;
        let pod = super::parse_pod(pod, Release::NEWEST)?.ok_or("it has ended")?;
        Ok(PodFacts { spec: template.spec, ..pod })
    }

    /// Resolves a budget's `minAvailable` or `maxUnavailable` to the number of replicas that must stay available.
    fn min_available(&self, budget: &DisruptionBudget, replicas: usize) -> Option<usize> {
        let spec = &self.get("PodDisruptionBudget", (budget.namespace.clone(), budget.name.clone()))?["spec"];
        if let Some(min_available) = resolve_count(&spec["minAvailable"], replicas) {
            return Some(min_available);
        }
        Some(replicas.saturating_sub(resolve_count(&spec["maxUnavailable"], replicas)?))
    }
}

/// Converts a count or a percentage of `replicas` to a count. A percentage is rounded up: 50% of 3 is 2.
fn resolve_count(value: &Value, replicas: usize) -> Option<usize> {
    let Some(text) = value.as_str() else { return usize::try_from(value.as_u64()?).ok() };
    let percent: u8 = text.strip_suffix('%')?.parse().ok()?;
    Some((usize::from(percent) * replicas).div_ceil(100))
}

/// The manifest of the pod with this ordinal that a controller would create.
///
/// # Errors
/// The object has no pod spec.
pub fn pod_manifest(object: &Value, ordinal: usize) -> Result<Value, String> {
    let template = if object["kind"] == "Pod" { object } else { &object["spec"]["template"] };
    let mut spec = template["spec"].as_object().ok_or("it has no spec for its pods")?.clone();
    let name = format!("{}-{ordinal}", name_of(object));

    // A StatefulSet's pod gets a volume for each claim template. The claim is named `TEMPLATE-POD`.
    let volumes = spec.get("volumes").and_then(Value::as_array).into_iter().flatten().cloned();
    let claims = claim_templates(object).iter().map(name_of);
    let claims = claims.map(
        |claim| json!({ "name": claim, "persistentVolumeClaim": { "claimName": format!("{claim}-{name}") } }),
    );
    spec.insert("volumes".to_owned(), volumes.chain(claims).collect());

    let metadata = json!({
        "name": name,
        "uid": name,
        "namespace": object["metadata"]["namespace"],
        "labels": template["metadata"]["labels"],
        "annotations": template["metadata"]["annotations"],
    });
    Ok(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }))
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn claim_templates(object: &Value) -> &[Value] {
    object["spec"]["volumeClaimTemplates"].as_array().map_or(&[], Vec::as_slice)
}

/// The number of pods that an object runs at the same time. The default is 1.
fn replicas(object: &Value) -> Result<usize, String> {
    let field = if object["kind"] == "Job" { "parallelism" } else { "replicas" };
    let max = if claim_templates(object).is_empty() { REPLICAS_MAX } else { REPLICAS_WITH_CLAIMS_MAX };
    let value = &object["spec"][field];
    if value.is_null() {
        return Ok(1);
    }
    match value.as_u64() {
        Some(count) if count <= max => Ok(count as usize),
        _ => Err(format!("`{field}` must be a number from 0 to {max}")),
    }
}

/// Turns numeric quantities into strings, recursively. The API server accepts `cpu: 1`, but returns `cpu: "1"`.
fn quote_quantities(value: &mut Value) {
    for field in ["requests", "limits", "overhead", "capacity"] {
        let amounts = value.get_mut(field).and_then(Value::as_object_mut).into_iter().flatten();
        for (_, amount) in amounts.filter(|(_, amount)| amount.is_number()) {
            *amount = amount.to_string().into();
        }
    }

    match value {
        Value::Object(fields) => {
            for field in fields.values_mut() {
                quote_quantities(field);
            }
        }
        Value::Array(items) => {
            for item in items {
                quote_quantities(item);
            }
        }
        _ => {}
    }
}
