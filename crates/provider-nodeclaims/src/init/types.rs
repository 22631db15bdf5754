//! Which machines a cloud has, and what they cost.

use ostler_model::kube::{ARCH, architecture};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The metrics of Karpenter's providers that export offerings begin so.
const METRICS: &str = "karpenter_cloudprovider_instance_type_";

/// A type of machine in one zone, with one capacity type.
#[derive(Debug, Clone, PartialEq)]
pub struct InstanceType {
    name: String,
    cpu: f64,
    /// In bytes.
    memory: f64,
    price: f64,
    zone: String,
    capacity_type: String,
}

/// Reads Karpenter's metrics, or a table of your own with a line for each machine: `NAME CPU MEMORY PRICE [ZONE [CAPACITY-TYPE]]`.
///
/// # Errors
/// A line of the table is invalid; the text says which.
pub fn read(text: &str) -> Result<Vec<InstanceType>, String> {
    if text.contains(METRICS) {
        return Ok(from_metrics(text));
    }
    let lines =
        text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'));
    lines
        .map(|(n, line)| row(line).ok_or_else(|| format!("line {}: expected `NAME CPU MEMORY PRICE`", n + 1)))
        .collect()
}

fn row(line: &str) -> Option<InstanceType> {
    let mut words = line.split_whitespace();
    let mut next = || words.next().map(str::to_owned);
    Some(InstanceType {
        name: next()?,
        cpu: quantity(&next()?.into())?,
        memory: quantity(&next()?.into())?,
        price: next()?.parse().ok()?,
        zone: next().unwrap_or_default(),
        capacity_type: next().unwrap_or_else(|| "on-demand".to_owned()),
    })
}

fn from_metrics(text: &str) -> Vec<InstanceType> {
    let samples: Vec<_> = text.lines().filter_map(|line| sample(line.strip_prefix(METRICS)?)).collect();
    let of_type = |metric: &str| -> BTreeMap<&str, f64> {
        let samples = samples.iter().filter(|sample| sample.metric == metric);
        samples.filter_map(|sample| Some((*sample.labels.get("instance_type")?, sample.value))).collect()
    };
    let (cpus, memories) = (of_type("cpu_cores"), of_type("memory_bytes"));
    let prices = samples.iter().filter(|sample| sample.metric == "offering_price_estimate");
    let machine = |price: &Sample<'_>| {
        let name = *price.labels.get("instance_type")?;
        let label = |key: &str| price.labels.get(key).copied().unwrap_or_default().to_owned();
        Some(InstanceType {
            name: name.to_owned(),
            cpu: *cpus.get(name)?,
            memory: *memories.get(name)?,
            price: price.value,
            zone: label("zone"),
            capacity_type: label("capacity_type"),
        })
    };
    prices.filter_map(machine).collect()
}

struct Sample<'a> {
    metric: &'a str,
    labels: BTreeMap<&'a str, &'a str>,
    value: f64,
}

/// `cpu_cores{instance_type="m5.large"} 2`
fn sample(line: &str) -> Option<Sample<'_>> {
    let (metric, rest) = line.split_once('{')?;
    let (labels, value) = rest.rsplit_once('}')?;
    let labels = labels.split(',').filter_map(|label| label.split_once('='));
    let labels = labels.map(|(key, value)| (key.trim(), value.trim_matches('"'))).collect();
    Some(Sample { metric, labels, value: value.trim().parse().ok()? })
}

/// The cheapest type of one size and architecture, in one zone, with one capacity type.
pub(super) struct Offering {
    pub(super) cpu: f64,
    pub(super) memory: f64,
    cheapest: InstanceType,
}

/// What fits the requirements of a NodePool, cheapest first.
pub(super) fn offerings(types: &[InstanceType], requirements: &[Value]) -> Vec<Offering> {
    let mut found: BTreeMap<_, &InstanceType> = BTreeMap::new();
    for one in types.iter().filter(|one| requirements.iter().all(|requirement| one.meets(requirement))) {
        let size = (one.cpu as u64, one.memory as u64, one.zone.as_str(), one.capacity_type.as_str());
        let cheapest = found.entry((size, architecture(&one.name))).or_insert(one);
        if one.price < cheapest.price {
            *cheapest = one;
        }
    }
    let offering = |one: &InstanceType| Offering { cpu: one.cpu, memory: one.memory, cheapest: one.clone() };
    let mut found: Vec<_> = found.into_values().map(offering).collect();
    found.sort_by(|a, b| a.cheapest.price.total_cmp(&b.cheapest.price));
    found
}

impl Offering {
    pub(super) fn name(&self) -> String {
        let InstanceType { name, zone, capacity_type, .. } = &self.cheapest;
        [name, capacity_type, zone]
            .into_iter()
            .filter(|part| !part.is_empty())
            .cloned()
            .collect::<Vec<_>>()
            .join("-")
    }

    /// Kubernetes keeps a part of each machine for itself. This leaves it at least as much as the clouds do.
    pub(super) fn settings(&self) -> Value {
        let cpu = (self.cpu * 96.0).floor() / 100.0;
        let memory = (self.memory * 0.9 / f64::from(1 << 20) - 600.0).max(0.0) as u64;
        let mut labels = json!({ "karpenter.sh/capacity-type": self.cheapest.capacity_type });
        if !self.cheapest.zone.is_empty() {
            labels["topology.kubernetes.io/zone"] = self.cheapest.zone.as_str().into();
        }
        if let Some(architecture) = architecture(&self.cheapest.name) {
            labels[ARCH] = architecture.into();
        }
        json!({
            "instance_type": self.cheapest.name,
            "resources": { "cpu": cpu, "memory": format!("{memory}Mi") },
            "price": self.cheapest.price,
            "labels": labels,
        })
    }
}

impl InstanceType {
    /// Requirements on labels that are not known here are left to Karpenter.
    fn meets(&self, requirement: &Value) -> bool {
        let key = requirement["key"].as_str().unwrap_or_default();
        let Some(own) = self.label(key) else { return true };
        let values: Vec<&str> =
            requirement["values"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let compare = |so: fn(f64, f64) -> bool| {
            let bound = values.first().and_then(|value| value.parse().ok());
            own.parse().ok().zip(bound).is_none_or(|(own, bound)| so(own, bound))
        };
        match requirement["operator"].as_str() {
            Some("In") => values.contains(&own.as_str()),
            Some("NotIn") => !values.contains(&own.as_str()),
            Some("DoesNotExist") => false,
            Some("Gt") => compare(|own, bound| own > bound),
            Some("Gte") => compare(|own, bound| own >= bound),
            Some("Lt") => compare(|own, bound| own < bound),
            Some("Lte") => compare(|own, bound| own <= bound),
            _ => true,
        }
    }

    /// The names of AWS's types say what they are: `m7g.large` is of category m, generation 7, and has an ARM processor.
    fn label(&self, key: &str) -> Option<String> {
        let (family, size) = self.name.split_once('.').unzip();
        let category =
            || family.map(|family| family.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default());
        let after = || family.and_then(|family| family.strip_prefix(category()?));
        let generation =
            || after().map(|rest| rest.chars().take_while(char::is_ascii_digit).collect::<String>());
        match key {
            "node.kubernetes.io/instance-type" => Some(self.name.clone()),
            "karpenter.sh/capacity-type" => Some(self.capacity_type.clone()),
            "topology.kubernetes.io/zone" if !self.zone.is_empty() => Some(self.zone.clone()),
            ARCH => architecture(&self.name).map(str::to_owned),
            "karpenter.k8s.aws/instance-category" => category().map(str::to_owned),
            "karpenter.k8s.aws/instance-family" => family.map(str::to_owned),
            "karpenter.k8s.aws/instance-size" => size.map(str::to_owned),
            "karpenter.k8s.aws/instance-generation" => generation(),
            "karpenter.k8s.aws/instance-cpu" => Some(self.cpu.to_string()),
            "karpenter.k8s.aws/instance-memory" => Some((self.memory / f64::from(1 << 20)).to_string()),
            _ => None,
        }
    }
}

/// An amount as Kubernetes writes it: `4`, `500m`, `16Gi`.
pub(super) fn quantity(value: &Value) -> Option<f64> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match &text[digits.len()..] {
        "" => 1.0,
        "m" => 0.001,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "Ki" => 1024.0,
        "Mi" => 1024.0 * 1024.0,
        "Gi" => 1024.0 * 1024.0 * 1024.0,
        "Ti" => 1024.0 * 1024.0 * 1024.0 * 1024.0,
        _ => return None,
    };
    Some(digits.parse::<f64>().ok()? * factor)
}
