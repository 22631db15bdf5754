//! Reads instance types and prices from the Prometheus metrics that Karpenter exports.

use crate::prices::{CapacityType, Market, Prices};
use std::collections::BTreeSet;

/// The prefix of the metrics in which Karpenter's cloud providers describe instance types and offerings.
const METRIC_PREFIX: &str = "karpenter_cloudprovider_instance_type_";
/// Larger CPU or memory values are ignored, since they must be wrong and would overflow.
const SIZE_MAX: f64 = 1e15;

/// Whether the text is in Prometheus' exposition format, rather than a price table.
pub(crate) fn is_prometheus_text(text: &str) -> bool {
    let is_declaration = |line: &str| {
        line.starts_with("# TYPE ")
            && [" gauge", " counter", " summary"].iter().any(|kind| line.ends_with(kind))
    };
    text.lines().any(|line| is_declaration(line) || line.starts_with("karpenter_"))
}

/// Parses the metrics into a price list that is marked as complete: a type that it omits cannot be launched. Fails if
/// the metrics contain no prices.
pub(crate) fn parse(text: &str) -> Result<Prices, String> {
    let samples: Vec<_> =
        text.lines().filter_map(|line| parse_sample(line.strip_prefix(METRIC_PREFIX)?)).collect();
    let samples_of = |metric: &'static str| samples.iter().filter(move |sample| sample.metric == metric);
    let unavailable: BTreeSet<_> = samples_of("offering_available")
        .filter(|sample| sample.value == 0.0)
        .map(|sample| sample.labels)
        .collect();

    // Karpenter exports a price of 0 for offerings that do not exist.
    let mut prices = Prices { is_complete: true, ..Prices::default() };
    for Sample { labels, value, .. } in
        samples_of("offering_price_estimate").filter(|sample| sample.value != 0.0)
    {
        let Some(capacity) = CapacityType::parse(labels.capacity_type) else { continue };
        prices.add_offering(labels.instance_type, capacity, labels.zone, Some(*value));

        let market = Market { capacity: Some(capacity), zone: labels.zone.to_owned() };
        if let Some(quote) = prices.entry_mut(labels.instance_type).quotes.get_mut(&market) {
            quote.is_available = !unavailable.contains(labels);
        }
    }

    // Add the sizes of the types that have a price.
    for sample in samples_of("cpu_cores").chain(samples_of("memory_bytes")) {
        if !(1.0..SIZE_MAX).contains(&sample.value) {
            continue;
        }
        let Some(entry) = prices.entries.get_mut(&sample.labels.instance_type.to_ascii_lowercase()) else {
            continue;
        };
        match sample.metric {
            "cpu_cores" => entry.machine.millicpus = (sample.value.min(1e6) * 1000.0) as u64,
            _ => entry.machine.memory = sample.value.round() as u64,
        }
    }

    // CPUs without memory are not a usable size, so mark the size as unknown.
    for entry in prices.entries.values_mut().filter(|entry| entry.machine.memory == 0) {
        entry.machine.millicpus = 0;
    }

    if prices.is_empty() {
        return Err("these metrics have no prices. Only some of Karpenter's providers export them, such as AWS's, and only \
                    from the replica that leads, for the node classes of existing NodePools"
            .to_owned());
    }
    Ok(prices)
}

/// One line of the metrics.
struct Sample<'a> {
    /// The metric's name without [`METRIC_PREFIX`].
    metric: &'a str,
    labels: OfferingLabels<'a>,
    value: f64,
}

/// The labels that identify an offering. A label that a sample does not have is empty.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OfferingLabels<'a> {
    instance_type: &'a str,
    zone: &'a str,
    capacity_type: &'a str,
}

/// Parses a line such as `cpu_cores{instance_type="m5.large"} 2`. Returns `None` if it names no instance type.
fn parse_sample(line: &str) -> Option<Sample<'_>> {
    let (metric, rest) = line.split_once('{')?;
    let (labels, value) = rest.rsplit_once('}')?;
    let value = value.split_whitespace().next()?.parse().ok()?;

    let label = |name: &str| {
        let found =
            labels.split(',').filter_map(|label| label.split_once('=')).find(|(key, _)| key.trim() == name);
        found.map_or("", |(_, value)| value.trim_matches('"'))
    };
    let labels = OfferingLabels {
        instance_type: label("instance_type"),
        zone: label("zone"),
        capacity_type: label("capacity_type"),
    };
    (!labels.instance_type.is_empty()).then_some(Sample { metric, labels, value })
}
