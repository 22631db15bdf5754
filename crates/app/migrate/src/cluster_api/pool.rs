//! Converts one MachineDeployment or MachineSet to a pool of `ostler.yaml`.
//!
//! The pool's size, resources, labels and taints come from Cluster Autoscaler's annotations on the object, from its
//! machine template, and from the status of its infrastructure template.

use crate::common::convert::{
    InvalidObject, format_duration, number, parse_percent, parse_seconds, taint_text,
};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::parse_taint;
use ostler_model::kube::quantity::parse_amount;
use ostler_model::kube::{ARCH, OS, ZONE};
use ostler_provider_cluster_api::management_cluster::MACHINE_SET;
use serde_json::{Map, Value, json};

/// The prefix of the annotations that describe a new node, which Cluster Autoscaler needs to scale from zero.
const CAPACITY_PREFIX: &str = "capacity.cluster-autoscaler.kubernetes.io/";
const KNOWN_CAPACITIES: [&str; 10] = [
    "cpu",
    "memory",
    "ephemeral-disk",
    "maxPods",
    "gpu-count",
    "gpu-type",
    "dra-driver",
    "csi-driver",
    "labels",
    "taints",
];
/// The prefix of the annotations that override Cluster Autoscaler's flags for one group.
const OPTION_PREFIX: &str = "cluster.x-k8s.io/autoscaling-options-";
const KNOWN_OPTIONS: [&str; 5] = [
    "scaledownutilizationthreshold",
    "scaledowngpuutilizationthreshold",
    "scaledownunneededtime",
    "scaledownunreadytime",
    "maxnodeprovisiontime",
];
/// The largest value of `scale_down.unneeded` and `scale_down.unready`, in seconds.
const DAY: u64 = 24 * 3600;
/// The default of `scale_down.unready`, in seconds.
const DEFAULT_UNREADY: u64 = 20 * 60;
/// Cluster API copies a machine's labels to its node if they are in one of these domains or their subdomains.
const PROPAGATED_DOMAINS: [&str; 3] =
    ["node-role.kubernetes.io", "node-restriction.kubernetes.io", "node.cluster.x-k8s.io"];
/// Each resource: its name in Kubernetes, in the annotations, and in OpenShift's older annotations (empty if those lack
/// the resource).
const RESOURCES: [(&str, &str, &str); 4] = [
    ("cpu", "cpu", "vCPU"),
    ("memory", "memory", "memoryMb"),
    ("ephemeral-storage", "ephemeral-disk", ""),
    ("pods", "maxPods", "maxPods"),
];

/// The minimum and maximum number of machines in a group.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    min: u32,
    max: u32,
}

/// The MachineDeployment, MachineSet or MachinePool that is being converted.
pub(super) struct Group<'a, 'n> {
    /// The index of the object in `objects`.
    pub(super) index: usize,
    pub(super) object: &'a Value,
    /// The object's API group, which is the prefix of its size annotations.
    pub(super) api_group: &'a str,
    /// The converter's whole input, which may contain the group's infrastructure template.
    pub(super) objects: &'a [Value],
    pub(super) notes: &'n mut Vec<String>,
}

impl<'a> Group<'a, '_> {
    /// Adds a note about this group for the user.
    pub(super) fn note(&mut self, what: &str) {
        self.notes.push(format!("{} {}: {what}", text(&self.object["kind"]), name(self.object)));
    }

    /// The error for a field of the object, which is given as a JSON pointer.
    pub(super) fn invalid(&self, field: &str, problem: &str) -> InvalidObject {
        InvalidObject::new(self.index, self.object, field, problem)
    }

    /// Parses an annotation. `None` if it is missing or blank. An error of `parse` is a phrase that follows its name.
    fn annotation<T>(
        &self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, InvalidObject> {
        let value = &self.object["metadata"]["annotations"][key];
        if value.is_null() {
            return Ok(None);
        }
        let written = text(value);
        if written.trim().is_empty() {
            return Ok(None);
        }
        parse(written.trim())
            .map(Some)
            .map_err(|why| self.invalid(&format!("/metadata/annotations/{}", key.replace('/', "~1")), &why))
    }

    /// Parses the annotation with this name after [`CAPACITY_PREFIX`].
    fn capacity<T>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, InvalidObject> {
        self.annotation(&format!("{CAPACITY_PREFIX}{name}"), parse)
    }

    /// Reads the group's size limits. Returns `None`, and adds a note, if Cluster Autoscaler does not scale the group.
    pub(super) fn bounds(&mut self) -> Result<Option<Bounds>, InvalidObject> {
        let key = |which: &str| format!("{}/cluster-api-autoscaler-node-group-{which}-size", self.api_group);
        let min = self.annotation(&key("min"), parse_count)?;
        let max = self.annotation(&key("max"), |text| {
            let max = parse_count(text)?;
            if min > Some(max) { Err("is below the minimum".to_owned()) } else { Ok(max) }
        })?;

        let Some((min, max)) = min.zip(max) else {
            self.note("it is left out, because it lacks the annotations for its minimum and maximum. Cluster Autoscaler does not scale it either");
            return Ok(None);
        };
        Ok(Some(Bounds { min, max }))
    }

    /// Builds the pool's section of the configuration.
    pub(super) fn build_pool(&mut self, Bounds { min, max }: Bounds) -> Result<Value, InvalidObject> {
        let key = if self.object["kind"] == MACHINE_SET { "machine_set" } else { "machine_deployment" };
        let mut pool =
            json!({ "provider": "machines", "min": min, "max": max, "template": {(key): name(self.object)} });

        let resources = self.resources()?;
        if !(resources.contains_key("cpu") && resources.contains_key("memory")) {
            self.note(
                "add `cpu` and `memory` to the `resources` of its pool, or Ostler cannot plan its first node",
            );
        }
        // The annotation lists how many volumes each CSI driver can attach, as `DRIVER=LIMIT`.
        let attach_limits = self.capacity("csi-driver", |text| {
            parse_pairs(text)?
                .into_iter()
                .map(|(driver, limit)| Ok((driver, parse_count(&limit)?.into())))
                .collect()
        })?;
        let sections: [(&str, Map<String, Value>); 4] = [
            ("scale_down", self.scale_down(resources.keys().any(|name| name.contains("gpu")))?),
            ("resources", resources),
            ("labels", self.labels()?),
            ("attach_limits", attach_limits.unwrap_or_default()),
        ];
        for (name, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
            pool[name] = section.into();
        }

        let taints = self.taints()?;
        if !taints.is_empty() {
            pool["taints"] = taints.into();
        }
        if let Some(timeout) =
            self.annotation(&format!("{OPTION_PREFIX}maxnodeprovisiontime"), parse_seconds)?
        {
            pool["start_timeout"] = format_duration(timeout);
        }
        self.note_unknown_annotations();
        Ok(pool)
    }

    fn note_unknown_annotations(&mut self) {
        for key in self.object["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys) {
            let is_unknown = |prefix: &str, known: &[&str]| {
                key.strip_prefix(prefix).is_some_and(|name| !known.contains(&name))
            };
            if is_unknown(CAPACITY_PREFIX, &KNOWN_CAPACITIES) || is_unknown(OPTION_PREFIX, &KNOWN_OPTIONS) {
                self.note(&format!("the annotation {key} is left out, because Ostler has no such setting"));
            }
        }
    }

    /// The status of the infrastructure template, which describes new machines. `null` if the template is missing, or
    /// its infrastructure provider does not fill in the status.
    fn infrastructure_status(&self) -> &'a Value {
        let reference = &self.object["spec"]["template"]["spec"]["infrastructureRef"];
        let is_template =
            |object: &&Value| object["kind"] == reference["kind"] && reference["name"] == name(object);
        self.objects.iter().find(is_template).map_or(&Value::Null, |template| &template["status"])
    }

    /// The resources of a new node. As in Cluster Autoscaler, annotations override the infrastructure template.
    fn resources(&self) -> Result<Map<String, Value>, InvalidObject> {
        let reported = self.infrastructure_status()["capacity"].as_object().into_iter().flatten();
        let mut resources: Map<String, Value> =
            reported.map(|(name, amount)| (name.clone(), number(&text(amount)))).collect();

        let legacy_key = |name: &str| format!("{}/{name}", self.api_group);
        for (name, capacity_name, legacy_name) in RESOURCES {
            let to_amount = |text: &str| parse_amount(name, text).map(|_| number(text));
            // OpenShift's older annotation for memory is a number of mebibytes.
            let unit = if name == "memory" { "Mi" } else { "" };
            let legacy =
                self.annotation(&legacy_key(legacy_name), |text| to_amount(&format!("{text}{unit}")))?;
            if let Some(amount) = self.capacity(capacity_name, to_amount)?.or(legacy) {
                resources.insert(name.to_owned(), amount);
            }
        }

        if let Some(count) =
            self.capacity("gpu-count", parse_count)?.or(self.annotation(&legacy_key("GPU"), parse_count)?)
        {
            for name in self.gpu_resource_names()? {
                resources.insert(name, count.into());
            }
        }
        resources.retain(|_, amount| *amount != 0);
        Ok(resources)
    }

    /// The resource names under which pods can request the group's GPUs.
    fn gpu_resource_names(&self) -> Result<Vec<String>, InvalidObject> {
        let as_string = |text: &str| Ok(text.to_owned());
        let mut names = Vec::new();
        // With Dynamic Resource Allocation, pods claim devices of a class. Common drivers name it after themselves.
        if let Some(driver) = self.capacity("dra-driver", as_string)? {
            names.push(format!("deviceclass.resource.kubernetes.io/{driver}"));
        }
        if let Some(gpu_type) = self.capacity("gpu-type", as_string)? {
            names.push(gpu_type);
        }
        if names.is_empty() {
            names.push("nvidia.com/gpu".to_owned());
        }
        Ok(names)
    }

    /// The labels of a new node. Later sources override earlier ones.
    fn labels(&self) -> Result<Map<String, Value>, InvalidObject> {
        let node_info = &self.infrastructure_status()["nodeInfo"];
        let template = &self.object["spec"]["template"];
        let mut labels = Map::new();

        let well_known = [
            (ARCH, &node_info["architecture"]),
            (OS, &node_info["operatingSystem"]),
            (ZONE, &template["spec"]["failureDomain"]),
        ];
        for (name, value) in well_known {
            if value.as_str().is_some_and(|value| !value.is_empty()) {
                labels.insert(name.to_owned(), text(value).into());
            }
        }
        for (name, value) in template["metadata"]["labels"].as_object().into_iter().flatten() {
            if is_propagated(name) {
                labels.insert(name.clone(), text(value).into());
            }
        }
        // OpenShift copies all labels in the machine's `spec.metadata` to the node.
        for (name, value) in template["spec"]["metadata"]["labels"].as_object().into_iter().flatten() {
            labels.insert(name.clone(), text(value).into());
        }
        for (name, value) in self.capacity("labels", parse_pairs)?.unwrap_or_default() {
            labels.insert(name, value.into());
        }
        Ok(labels)
    }

    /// The taints from the annotation and from the machine template, sorted and without duplicates.
    fn taints(&self) -> Result<Vec<String>, InvalidObject> {
        let validate = |item: &str| match parse_taint(item) {
            Some(_) => Ok(item.to_owned()),
            None => Err(format!("has `{item}`, which is not `KEY=VALUE:Effect`")),
        };
        let annotated = self.capacity("taints", |text| items(text).map(validate).collect())?;
        let mut taints: Vec<String> = annotated.unwrap_or_default();
        taints.extend(
            self.object["spec"]["template"]["spec"]["taints"]
                .as_array()
                .into_iter()
                .flatten()
                .map(taint_text),
        );
        taints.sort();
        taints.dedup();
        Ok(taints)
    }

    /// The pool's `scale_down` section.
    fn scale_down(&mut self, has_gpus: bool) -> Result<Map<String, Value>, InvalidObject> {
        let general =
            self.annotation(&format!("{OPTION_PREFIX}scaledownutilizationthreshold"), parse_percent)?;
        let for_gpus =
            self.annotation(&format!("{OPTION_PREFIX}scaledowngpuutilizationthreshold"), parse_percent)?;
        // A pool has only one threshold, so prefer the one for its kind of node.
        let threshold = if has_gpus { for_gpus.or(general) } else { general.or(for_gpus) };

        let mut section = Map::new();
        // Consolidation would also remove nodes above the threshold, which Cluster Autoscaler never does.
        if let Some(threshold) = threshold {
            section.insert("utilization_threshold".to_owned(), threshold.into());
            section.insert("consolidate".to_owned(), false.into());
        }
        match self.annotation(&format!("{OPTION_PREFIX}scaledownunneededtime"), parse_seconds)? {
            Some(time) if time > DAY => {
                self.note("`scale_down.unneeded` is at most a day, less than its own time, so its nodes are never removed");
                section.insert("enabled".to_owned(), false.into());
            }
            Some(time) => {
                section.insert("unneeded".to_owned(), format_duration(time));
            }
            None => {}
        }
        Ok(section)
    }

    /// The group's time after which an unready node is removed. Ostler has one `scale_down.unready` for all pools, so a
    /// time below the default is raised to the default.
    pub(super) fn unready_seconds(&mut self) -> Result<Option<u64>, InvalidObject> {
        let Some(time) = self.annotation(&format!("{OPTION_PREFIX}scaledownunreadytime"), parse_seconds)?
        else {
            return Ok(None);
        };
        self.note("`scale_down.unready` applies to all pools, so it is the longest of their times, from 20 minutes to a day");
        Ok(Some(time.clamp(DEFAULT_UNREADY, DAY)))
    }
}

/// Whether Cluster API copies this label from a machine to its node.
fn is_propagated(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    PROPAGATED_DOMAINS.iter().any(|propagated| {
        domain.strip_suffix(propagated).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    })
}

fn parse_count(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("has `{text}`, which is not a whole number"))
}

/// The non-empty items of a comma-separated list.
fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Parses a list such as `a=1,b=2`.
fn parse_pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let pair = |item: &str| {
        let (key, value) =
            item.split_once('=').ok_or_else(|| format!("has `{item}`, which is not `KEY=VALUE`"))?;
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    };
    items(text).map(pair).collect()
}
