//! Which machines a cloud has, and what they cost: Karpenter's metrics, or a table.

use ostler_kube_client::convert::quantity;
use std::collections::{BTreeMap, BTreeSet};

/// The metrics of Karpenter's providers that export offerings begin so.
const METRICS: &str = "karpenter_cloudprovider_instance_type_";
/// In a table, `KEY=VALUE` is a resource if the key ends with one of these, and otherwise a label.
const RESOURCES: [&str; 8] =
    ["/gpu", "/tpu", "/neuron", "/neuroncore", "/gaudi", "/efa", "/pod-eni", "/fpga"];
const CAPACITY_TYPES: [&str; 3] = ["on-demand", "spot", "reserved"];
const ROW: &str = "NAME CPU MEMORY PRICE [ZONE [CAPACITY-TYPE]] [KEY=VALUE…]";
/// AWS has about 1,400 types, in up to 6 zones and 3 capacity types.
const ROWS_MAX: usize = 200_000;

/// A type of machine in one zone, with one capacity type.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct InstanceType {
    /// The cloud's name for it.
    pub name: String,
    /// For an hour.
    pub price: f64,
    /// Empty if the price is that of every zone.
    pub zone: String,
    /// Empty if the table does not say.
    pub capacity_type: String,
    /// Zero in a table that has only prices.
    pub(super) cpu: f64,
    /// In bytes.
    pub(super) memory: f64,
    /// The cloud does not sell it there, or not at the moment.
    pub(super) unavailable: bool,
    pub(super) resources: BTreeMap<String, String>,
    pub(super) labels: BTreeMap<String, String>,
}

/// Reads Karpenter's metrics, or a table with a line for each machine: `NAME CPU MEMORY PRICE [ZONE [CAPACITY-TYPE]] [KEY=VALUE…]`.
///
/// # Errors
/// There are no prices, or a line of the table is invalid; the text says which.
pub fn read(text: &str) -> Result<Vec<InstanceType>, String> {
    read_with(text, row)
}

/// The same where sizes are not needed, so that a line may also be `NAME PRICE`.
///
/// # Errors
/// As for [`read`].
pub fn read_prices(text: &str) -> Result<Vec<InstanceType>, String> {
    read_with(text, |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, text] => {
            Ok(InstanceType { name: name.to_owned(), price: price(text)?, ..InstanceType::default() })
        }
        _ => row(line),
    })
}

fn read_with(
    text: &str,
    row: impl Fn(&str) -> Result<InstanceType, String>,
) -> Result<Vec<InstanceType>, String> {
    let text = text.trim_start_matches('\u{feff}');
    if text.lines().nth(ROWS_MAX).is_some() {
        return Err(format!("it has more than {ROWS_MAX} lines"));
    }
    if text.lines().any(|line| line.starts_with("# TYPE ") || line.starts_with("karpenter_")) {
        return Some(from_metrics(text)).filter(|types| !types.is_empty()).ok_or_else(|| {
            format!(
                "these metrics have no prices. Only some of Karpenter's providers export them, such as AWS's, and only from the \
                 replica that leads. Forward the port of that pod, or pass a file with lines `{ROW}`"
            )
        });
    }
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default()).zip(1..);
    let lines = lines.filter(|(line, _)| !line.trim().is_empty());
    let types: Vec<_> = lines
        .map(|(line, n)| row(line).map_err(|why| format!("line {n}: {why}")))
        .collect::<Result<_, _>>()?;
    if types.is_empty() { Err(format!("it has no line `{ROW}`")) } else { Ok(types) }
}

fn row(line: &str) -> Result<InstanceType, String> {
    let (pairs, words): (Vec<_>, Vec<_>) = line.split_whitespace().partition(|word| word.contains('='));
    let expected = || format!("expected `{ROW}`");
    let [name, cpu, memory, cost, ref place @ ..] = words[..] else { return Err(expected()) };
    let (zone, capacity_type) = match *place {
        [] => ("", ""),
        [kind] if CAPACITY_TYPES.contains(&kind) => ("", kind),
        [zone] => (zone, ""),
        [zone, kind] if CAPACITY_TYPES.contains(&kind) => (zone, kind),
        [_, kind] => {
            return Err(format!(
                "the capacity type is `{kind}`, but must be `on-demand`, `spot` or `reserved`"
            ));
        }
        _ => return Err(expected()),
    };
    let amount =
        |resource: &str, text: &str| quantity(resource, text).map_err(|why| format!("{resource} {why}"));
    let pairs = pairs
        .iter()
        .filter_map(|pair| pair.split_once('='))
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    let (resources, labels): (BTreeMap<_, _>, _) = pairs.partition(|(key, _)| {
        matches!(key.as_str(), "pods" | "ephemeral-storage") || RESOURCES.iter().any(|end| key.ends_with(end))
    });
    resources.iter().try_for_each(|(resource, text)| amount(resource, text).map(drop))?;
    Ok(InstanceType {
        name: name.to_owned(),
        cpu: amount("cpu", cpu)?,
        memory: amount("memory", memory)?,
        price: price(cost)?,
        zone: zone.to_owned(),
        capacity_type: capacity_type.to_owned(),
        unavailable: false,
        resources,
        labels,
    })
}

fn price(text: &str) -> Result<f64, String> {
    let read = |text: &str| text.parse::<f64>().ok().filter(|price| (0.0..1e9).contains(price));
    let (decimal, thousands) = (text.replace(',', "."), text.replace(',', ""));
    read(text).ok_or_else(|| match read(&decimal) {
        Some(_) => {
            format!("the price is `{text}`, which may mean {decimal} or {thousands}; write one of them")
        }
        None => format!("the price is `{text}`, which is not a number such as `0.192`"),
    })
}

fn from_metrics(text: &str) -> Vec<InstanceType> {
    let samples: Vec<_> = text.lines().filter_map(|line| sample(line.strip_prefix(METRICS)?)).collect();
    let of = |metric: &'static str| samples.iter().filter(move |sample| sample.metric == metric);
    let by_type = |metric| -> BTreeMap<&str, f64> {
        of(metric).map(|sample| (sample.offering[0], sample.value)).collect()
    };
    let (cpus, memories) = (by_type("cpu_cores"), by_type("memory_bytes"));
    let unavailable: BTreeSet<_> =
        of("offering_available").filter(|sample| sample.value == 0.0).map(|sample| sample.offering).collect();
    let machine = |price: &Sample<'_>| {
        let [name, zone, capacity_type] = price.offering;
        Some(InstanceType {
            name: name.to_owned(),
            cpu: *cpus.get(name)?,
            memory: *memories.get(name)?,
            price: price.value,
            zone: zone.to_owned(),
            capacity_type: capacity_type.to_owned(),
            unavailable: unavailable.contains(&price.offering),
            ..InstanceType::default()
        })
    };
    // Karpenter exports a price of 0 for every offering that is not sold.
    of("offering_price_estimate").filter(|price| price.value > 0.0).filter_map(machine).collect()
}

struct Sample<'a> {
    metric: &'a str,
    /// The instance type, the zone and the capacity type.
    offering: [&'a str; 3],
    value: f64,
}

/// `cpu_cores{instance_type="m5.large"} 2`
fn sample(line: &str) -> Option<Sample<'_>> {
    let (metric, rest) = line.split_once('{')?;
    let (labels, value) = rest.rsplit_once('}')?;
    let label = |name: &str| {
        let found =
            labels.split(',').filter_map(|label| label.split_once('=')).find(|(key, _)| key.trim() == name);
        found.map_or("", |(_, value)| value.trim_matches('"'))
    };
    let value = value.split_whitespace().next()?.parse().ok().filter(|value: &f64| value.is_finite())?;
    Some(Sample { metric, offering: ["instance_type", "zone", "capacity_type"].map(label), value })
}
