//! Manifests as `kubectl apply` takes them, for the simulator. They pass through the same mapping as the objects of a live
//! cluster, after what the API server and the controllers would have added.

use super::device_use::Sharers;
use super::specs::Specs;
use super::{Facts, Key, PodFacts, Release};
use ostler_model::kube::{Budget, PodSpec};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const REPLICAS_MAX: u64 = 100_000;
/// Each replica with a claim template has a spec of its own.
const CLAIMANTS_MAX: u64 = 1_000;
const IS_DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// The objects that have been applied, by kind and key.
#[derive(Debug, Clone, Default)]
pub struct Manifests(BTreeMap<(String, Key), Value>);

/// What the objects ask of the cluster.
#[derive(Debug, Default)]
pub struct Demand {
    pub workloads: Vec<Workload>,
    pub daemons: Vec<(Key, PodSpec)>,
    pub device_classes: ostler_model::kube::DeviceClasses,
}

/// A controller of pods, or a lone pod.
#[derive(Debug)]
pub struct Workload {
    pub key: Key,
    /// The kind of its pods' owner.
    pub owner: Option<&'static str>,
    pub replicas: usize,
    /// Its first pod, for all that is not in `specs`.
    pub pod: PodFacts,
    /// One for all pods, or one for each if they have claims of their own.
    pub specs: Vec<Arc<PodSpec>>,
    /// What a PodDisruptionBudget demands.
    pub min_available: Option<usize>,
}

impl Manifests {
    /// Adds an object, or replaces the one of the same kind and name.
    ///
    /// # Errors
    /// It has no kind or no name.
    pub fn apply(&mut self, mut object: Value) -> Result<(), String> {
        let kind = object["kind"].as_str().ok_or("an object has no `kind`")?.to_owned();
        if let Some(items) = object["items"].as_array().filter(|_| kind.ends_with("List")) {
            return items.iter().try_for_each(|item| self.apply(item.clone()));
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

    /// Objects that do not matter to a scheduler, such as Services, are passed over.
    ///
    /// # Errors
    /// The first object that cannot be read or played, and why.
    pub fn demand(&self) -> Result<Demand, String> {
        let named = |(kind, (_, name)): &(String, Key), why: String| format!("{kind} {name}: {why}");
        let mut facts = Facts::default();
        for (id, object) in &self.0 {
            self.learn(&mut facts, &id.0, id.1.clone(), object.clone()).map_err(|why| named(id, why))?;
        }

        let mut specs = Specs::default();
        specs.begin(&facts);
        specs.devices.follow(&facts.devices, self.sharers());
        let mut demand = Demand { device_classes: specs.devices.classes(), ..Demand::default() };
        for (key, daemon) in facts.daemons.iter() {
            let spec = specs.with_claims(&daemon.spec, &daemon.claims, &daemon.devices);
            demand.daemons.push((key.clone(), Arc::unwrap_or_clone(spec)));
        }
        for (id, object) in &self.0 {
            demand
                .workloads
                .extend(self.workload(&facts, &specs, &id.1, object).map_err(|why| named(id, why))?);
        }
        Ok(demand)
    }

    /// How many pods name each ResourceClaim.
    fn sharers(&self) -> Sharers {
        let mut sharers = Sharers::new();
        for ((_, (namespace, _)), object) in &self.0 {
            let pod = pod_of(object, 0).unwrap_or_default();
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

    fn learn(&self, facts: &mut Facts, kind: &str, key: Key, object: Value) -> Result<(), String> {
        match kind {
            "DaemonSet" => _ = facts.daemons.set(key, Ok(super::daemon(object, Release::NEWEST)?)),
            "DeviceClass" => _ = facts.devices.classes.set(key, Ok(super::device_class(object)?)),
            "PersistentVolume" => _ = facts.volumes.set(key, Ok(Some(super::persistent_volume(object)?))),
            "PersistentVolumeClaim" => self.learn_claim(facts, key, object)?,
            "PodDisruptionBudget" => _ = facts.budgets.set(key, Ok(Some(super::budget(object)?))),
            "ResourceClaim" => _ = facts.devices.claims.set(key, Ok(super::device_claim(object)?)),
            "ResourceClaimTemplate" => {
                _ = facts.devices.templates.set(key, Ok(super::claim_template(object)?))
            }
            "StatefulSet" => self.learn_claims_of(facts, &key, &object)?,
            "StorageClass" => _ = facts.classes.set(key, Ok(Some(super::class(object)?))),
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

    /// A StatefulSet makes the claims that do not exist yet.
    fn learn_claims_of(&self, facts: &mut Facts, (namespace, name): &Key, set: &Value) -> Result<(), String> {
        for template in claim_templates(set) {
            for ordinal in 0..replicas(set)? {
                let name = format!("{}-{name}-{ordinal}", name_of(template));
                let claim = json!({ "metadata": { "name": name, "namespace": **namespace }, "spec": template["spec"] });
                let key = (namespace.clone(), name.into());
                if !facts.claims.good.contains_key(&key) {
                    self.learn_claim(facts, key, claim)?;
                }
            }
        }
        Ok(())
    }

    /// A claim gets the default class if it names none, and is bound if it names a volume.
    fn learn_claim(&self, facts: &mut Facts, key: Key, mut claim: Value) -> Result<(), String> {
        let spec = claim["spec"].as_object_mut().ok_or("a claim has no `spec`")?;
        if let Some(class) =
            self.0.values().find(|one| one["metadata"]["annotations"][IS_DEFAULT_CLASS] == "true")
        {
            spec.entry("storageClassName").or_insert_with(|| name_of(class).into());
        }
        if spec.contains_key("volumeName") {
            claim["metadata"]["annotations"] = json!({ "pv.kubernetes.io/bind-completed": "yes" });
            claim["status"] = json!({ "phase": "Bound" });
        }

        facts.claims.set(key, Ok(Some(super::volume_claim(claim)?)));
        Ok(())
    }

    fn workload(
        &self,
        facts: &Facts,
        known: &Specs,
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
        let distinct = if claim_templates(object).is_empty() { 1 } else { replicas.max(1) };
        let pods = (0..distinct).map(|ordinal| self.read_pod(pod_of(object, ordinal)?, owner));
        let mut pods = pods.collect::<Result<Vec<_>, _>>()?;
        let specs: Vec<_> =
            pods.iter().map(|pod| known.with_claims(&pod.spec, &pod.claims, &pod.devices)).collect();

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

        // Only the reading of a template adds the defaults of the API server, such as requests from limits.
        let template =
            super::template(json!({ "metadata": pod["metadata"], "template": pod }), Release::NEWEST)?;
        let pod = super::pod(pod, Release::NEWEST)?.ok_or("it has ended")?;
        Ok(PodFacts { spec: template.spec, ..pod })
    }

    fn min_available(&self, budget: &Budget, replicas: usize) -> Option<usize> {
        let spec = &self.get("PodDisruptionBudget", (budget.namespace.clone(), budget.name.clone()))?["spec"];
        let pods = |share: &Value| match share.as_str() {
            Some(text) => {
                Some((usize::from(text.strip_suffix('%')?.parse::<u8>().ok()?) * replicas).div_ceil(100))
            }
            None => usize::try_from(share.as_u64()?).ok(),
        };
        pods(&spec["minAvailable"]).or_else(|| Some(replicas.saturating_sub(pods(&spec["maxUnavailable"])?)))
    }
}

/// The pod with this ordinal that a controller would make.
///
/// # Errors
/// The object has no template.
pub fn pod_of(object: &Value, ordinal: usize) -> Result<Value, String> {
    let template = if object["kind"] == "Pod" { object } else { &object["spec"]["template"] };
    let mut spec = template["spec"].as_object().ok_or("it has no spec for its pods")?.clone();
    let name = format!("{}-{ordinal}", name_of(object));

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

fn replicas(object: &Value) -> Result<usize, String> {
    let field = if object["kind"] == "Job" { "parallelism" } else { "replicas" };
    let most = if claim_templates(object).is_empty() { REPLICAS_MAX } else { CLAIMANTS_MAX };
    match &object["spec"][field] {
        Value::Null => Ok(1),
        written => {
            let count = written.as_u64().filter(|&count| count <= most);
            count
                .map(|count| count as usize)
                .ok_or_else(|| format!("`{field}` must be a number from 0 to {most}"))
        }
    }
}

/// The API server takes `cpu: 1` and gives back `cpu: "1"`.
fn quote_quantities(value: &mut Value) {
    for field in ["requests", "limits", "overhead", "capacity"] {
        let amounts = value.get_mut(field).and_then(Value::as_object_mut).into_iter().flatten();
        for (_, amount) in amounts.filter(|(_, amount)| amount.is_number()) {
            *amount = amount.to_string().into();
        }
    }

    match value {
        Value::Object(fields) => fields.values_mut().for_each(quote_quantities),
        Value::Array(items) => items.iter_mut().for_each(quote_quantities),
        _ => {}
    }
}
