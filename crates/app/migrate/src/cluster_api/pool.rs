//! One MachineDeployment or MachineSet as a pool.

use crate::common::convert::{Invalid, duration, number, percent, seconds, taint_text};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::taint;
use ostler_model::kube::quantity::quantity;
use ostler_model::kube::{ARCH, OS, ZONE};
use ostler_provider_cluster_api::place::MACHINE_SET;
use serde_json::{Map, Value, json};

const CAPACITY_PREFIX: &str = "capacity.cluster-autoscaler.kubernetes.io/";
const CAPACITIES: [&str; 10] = [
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
const OPTION_PREFIX: &str = "cluster.x-k8s.io/autoscaling-options-";
const OPTIONS: [&str; 5] = [
    "scaledownutilizationthreshold",
    "scaledowngpuutilizationthreshold",
    "scaledownunneededtime",
    "scaledownunreadytime",
    "maxnodeprovisiontime",
];
/// The longest `scale_down.unneeded` and `scale_down.unready`, and the default of the second.
const DAY: u64 = 24 * 3600;
const UNREADY: u64 = 20 * 60;
/// Labels of machines that Cluster API copies to their nodes have one of these prefixes, or a subdomain of it.
const COPIED: [&str; 3] =
    ["node-role.kubernetes.io", "node-restriction.kubernetes.io", "node.cluster.x-k8s.io"];
/// Each resource: its name in Kubernetes, in the annotations, and in OpenShift's older annotations.
const RESOURCES: [(&str, &str, &str); 4] = [
    ("cpu", "cpu", "vCPU"),
    ("memory", "memory", "memoryMb"),
    ("ephemeral-storage", "ephemeral-disk", ""),
    ("pods", "maxPods", "maxPods"),
];

/// The object that is being converted.
pub(super) struct Group<'a, 'n> {
    pub(super) index: usize,
    pub(super) object: &'a Value,
    pub(super) api_group: &'a str,
    /// Its infrastructure template may be among them.
    pub(super) objects: &'a [Value],
    pub(super) notes: &'n mut Vec<String>,
}

impl<'a> Group<'a, '_> {
    pub(super) fn note(&mut self, what: &str) {
        self.notes.push(format!("{} {}: {what}", text(&self.object["kind"]), name(self.object)));
    }

    pub(super) fn invalid(&self, field: &str, problem: &str) -> Invalid {
        Invalid::new((self.index, self.object), field, problem)
    }

    /// Reads an annotation. An error of `read` continues a sentence that begins with its name.
    fn annotation<T>(
        &self,
        key: &str,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, Invalid> {
        let given =
            Some(&self.object["metadata"]["annotations"][key]).filter(|value| !value.is_null()).map(text);
        let read = given.filter(|text| !text.trim().is_empty()).map(|text| read(text.trim())).transpose();
        read.map_err(|why| self.invalid(&format!("/metadata/annotations/{}", key.replace('/', "~1")), &why))
    }

    fn capacity<T>(
        &self,
        name: &str,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, Invalid> {
        self.annotation(&format!("{CAPACITY_PREFIX}{name}"), read)
    }

    /// Its minimum and maximum; `None`, with a note, if Cluster Autoscaler does not scale it.
    pub(super) fn bounds(&mut self) -> Result<Option<(u32, u32)>, Invalid> {
        let key = |which: &str| format!("{}/cluster-api-autoscaler-node-group-{which}-size", self.api_group);
        let min = self.annotation(&key("min"), whole)?;
        let at_least_min = |text: &str| {
            whole(text).and_then(|max| {
                if min > Some(max) { Err("is below the minimum".to_owned()) } else { Ok(max) }
            })
        };
        let bounds = min.zip(self.annotation(&key("max"), at_least_min)?);
        if bounds.is_none() {
            self.note("it is left out, because it lacks the annotations for its minimum and maximum. Cluster Autoscaler does not scale it either");
        }
        Ok(bounds)
    }

    pub(super) fn pool(&mut self, (min, max): (u32, u32)) -> Result<Value, Invalid> {
        let key = if self.object["kind"] == MACHINE_SET { "machine_set" } else { "machine_deployment" };
        let mut pool =
            json!({ "provider": "machines", "min": min, "max": max, "template": {(key): name(self.object)} });
        let resources = self.resources()?;
        if !(resources.contains_key("cpu") && resources.contains_key("memory")) {
            self.note(
                "add `cpu` and `memory` to the `resources` of its pool, or Ostler cannot plan its first node",
            );
        }
        let limits = self.capacity("csi-driver", |text| {
            pairs(text)?.into_iter().map(|(driver, limit)| Ok((driver, whole(&limit)?.into()))).collect()
        })?;
        let sections: [(&str, Map<String, Value>); 4] = [
            ("scale_down", self.scale_down(resources.keys().any(|name| name.contains("gpu")))?),
            ("resources", resources),
            ("labels", self.labels()?),
            ("attach_limits", limits.unwrap_or_default()),
        ];
        for (name, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
            pool[name] = section.into();
        }
        let taints = self.taints()?;
        if !taints.is_empty() {
            pool["taints"] = taints.into();
        }
        if let Some(timeout) = self.annotation(&format!("{OPTION_PREFIX}maxnodeprovisiontime"), seconds)? {
            pool["start_timeout"] = duration(timeout);
        }
        for key in self.object["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys) {
            let is_unknown = |prefix: &str, known: &[&str]| {
                key.strip_prefix(prefix).is_some_and(|name| !known.contains(&name))
            };
            if is_unknown(CAPACITY_PREFIX, &CAPACITIES) || is_unknown(OPTION_PREFIX, &OPTIONS) {
                self.note(&format!("the annotation {key} is left out, because Ostler has no such setting"));
            }
        }
        Ok(pool)
    }

    /// What the infrastructure template says about new machines. Not all infrastructure providers fill it in.
    fn machine(&self) -> &'a Value {
        let reference = &self.object["spec"]["template"]["spec"]["infrastructureRef"];
        let is_it = |one: &&Value| one["kind"] == reference["kind"] && reference["name"] == name(one);
        self.objects.iter().find(is_it).map_or(&Value::Null, |template| &template["status"])
    }

    /// The annotations take precedence over the infrastructure, as for Cluster Autoscaler.
    fn resources(&self) -> Result<Map<String, Value>, Invalid> {
        let reported = self.machine()["capacity"].as_object().into_iter().flatten();
        let mut found: Map<String, Value> =
            reported.map(|(name, amount)| (name.clone(), number(&text(amount)))).collect();
        let older = |name: &str| format!("{}/{name}", self.api_group);
        for (name, annotated, openshift) in RESOURCES {
            let amount = |text: &str| quantity(name, text).map(|_| number(text));
            let unit = if name == "memory" { "Mi" } else { "" };
            let fallback = self.annotation(&older(openshift), |text| amount(&format!("{text}{unit}")))?;
            found.extend(
                self.capacity(annotated, amount)?.or(fallback).map(|amount| (name.to_owned(), amount)),
            );
        }
        if let Some(count) = self.capacity("gpu-count", whole)?.or(self.annotation(&older("GPU"), whole)?) {
            let plain = |text: &str| Ok(text.to_owned());
            // With DRA, pods claim devices of a class, which the common drivers name after themselves.
            let class = self
                .capacity("dra-driver", plain)?
                .map(|driver| format!("deviceclass.resource.kubernetes.io/{driver}"));
            let names: Vec<String> = class.into_iter().chain(self.capacity("gpu-type", plain)?).collect();
            let names = if names.is_empty() { vec!["nvidia.com/gpu".to_owned()] } else { names };
            found.extend(names.into_iter().map(|name| (name, count.into())));
        }
        found.retain(|_, amount| *amount != 0);
        Ok(found)
    }

    /// What the nodes will be labelled with.
    fn labels(&self) -> Result<Map<String, Value>, Invalid> {
        let (node, template) = (&self.machine()["nodeInfo"], &self.object["spec"]["template"]);
        let of_system = [
            (ARCH, &node["architecture"]),
            (OS, &node["operatingSystem"]),
            (ZONE, &template["spec"]["failureDomain"]),
        ];
        let of_system =
            of_system.into_iter().filter(|(_, value)| value.as_str().is_some_and(|value| !value.is_empty()));
        let of_machine = template["metadata"]["labels"].as_object().into_iter().flatten();
        let copied = of_machine.filter(|(name, _)| is_copied(name));
        // OpenShift copies all of these.
        let of_node = template["spec"]["metadata"]["labels"].as_object().into_iter().flatten();
        let declared = of_system.chain(copied.chain(of_node).map(|(name, value)| (name.as_str(), value)));
        let declared = declared.map(|(name, value)| (name.to_owned(), text(value)));
        Ok(declared
            .chain(self.capacity("labels", pairs)?.unwrap_or_default())
            .map(|(name, value)| (name, value.into()))
            .collect())
    }

    fn taints(&self) -> Result<Vec<String>, Invalid> {
        let read = |one: &str| {
            taint(one)
                .map(|_| one.to_owned())
                .ok_or_else(|| format!("has `{one}`, which is not `KEY=VALUE:Effect`"))
        };
        let annotated = self.capacity("taints", |text| items(text).map(read).collect())?;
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

    fn scale_down(&mut self, has_gpus: bool) -> Result<Map<String, Value>, Invalid> {
        let plain = self.annotation(&format!("{OPTION_PREFIX}scaledownutilizationthreshold"), percent)?;
        let for_gpus =
            self.annotation(&format!("{OPTION_PREFIX}scaledowngpuutilizationthreshold"), percent)?;
        let mut section = Map::new();
        // Consolidation would also remove nodes above the threshold, which Cluster Autoscaler never does.
        if let Some(threshold) = if has_gpus { for_gpus.or(plain) } else { plain.or(for_gpus) } {
            section.insert("utilization_threshold".to_owned(), threshold.into());
            section.insert("consolidate".to_owned(), false.into());
        }
        match self.annotation(&format!("{OPTION_PREFIX}scaledownunneededtime"), seconds)? {
            Some(time) if time > DAY => {
                self.note("`scale_down.unneeded` is at most a day, less than its own time, so its nodes are never removed");
                section.insert("enabled".to_owned(), false.into());
            }
            time => section.extend(time.map(|time| ("unneeded".to_owned(), duration(time)))),
        }
        Ok(section)
    }

    /// Ostler has one such time for all pools, so only one that is longer than the default counts.
    pub(super) fn unready(&mut self) -> Result<Option<u64>, Invalid> {
        let Some(time) = self.annotation(&format!("{OPTION_PREFIX}scaledownunreadytime"), seconds)? else {
            return Ok(None);
        };
        self.note("`scale_down.unready` applies to all pools, so it is the longest of their times, from 20 minutes to a day");
        Ok(Some(time.clamp(UNREADY, DAY)))
    }
}

fn is_copied(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    COPIED
        .iter()
        .any(|copied| domain.strip_suffix(copied).is_some_and(|rest| rest.is_empty() || rest.ends_with('.')))
}

fn whole(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("has `{text}`, which is not a whole number"))
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// `a=1,b=2`
fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let pair = |item: &str| {
        let (key, value) =
            item.split_once('=').ok_or_else(|| format!("has `{item}`, which is not `KEY=VALUE`"))?;
        Ok((key.trim().to_owned(), value.trim().to_owned()))
    };
    items(text).map(pair).collect()
}
