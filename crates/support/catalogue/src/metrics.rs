//! Types and prices in the metrics of Karpenter.

use crate::prices::{Capacity, Prices};
use std::collections::BTreeSet;

/// The metrics of Karpenter's providers that export offerings begin so.
const PREFIX: &str = "karpenter_cloudprovider_instance_type_";
/// Larger sizes are errors, and would overflow.
const SIZE_MAX: f64 = 1e15;

pub(crate) fn are_in(text: &str) -> bool {
    let is_declaration = |line: &str| {
        line.starts_with("# TYPE ")
            && [" gauge", " counter", " summary"].iter().any(|kind| line.ends_with(kind))
    };
    text.lines().any(|line| is_declaration(line) || line.starts_with("karpenter_"))
}

pub(crate) fn read(text: &str) -> Result<Prices, String> {
    let samples: Vec<_> = text.lines().filter_map(|line| sample(line.strip_prefix(PREFIX)?)).collect();
    let of = |metric: &'static str| samples.iter().filter(move |sample| sample.metric == metric);
    let unavailable: BTreeSet<_> =
        of("offering_available").filter(|sample| sample.value == 0.0).map(|sample| sample.offering).collect();
    let mut prices = Prices { is_complete: true, ..Prices::default() };
    // Karpenter exports a price of 0 for every offering that is not sold.
    for Sample { offering, value, .. } in of("offering_price_estimate").filter(|price| price.value != 0.0) {
        let [name, zone, capacity] = *offering;
        let Some(capacity) = Capacity::read(capacity) else { continue };
        prices.sell(name, capacity, zone, Some(*value));
        if let Some(quote) = prices.entry_mut(name).quotes.get_mut(&(Some(capacity), zone.to_owned())) {
            quote.is_sold = !unavailable.contains(offering);
        }
    }
    for size in of("cpu_cores").chain(of("memory_bytes")).filter(|size| (1.0..SIZE_MAX).contains(&size.value))
    {
        let Some(entry) = prices.entries.get_mut(&size.offering[0].to_ascii_lowercase()) else { continue };
        match size.metric {
            "cpu_cores" => entry.machine.millicpus = (size.value.min(1e6) * 1000.0) as u64,
            _ => entry.machine.memory = size.value.round() as u64,
        }
    }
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
    let value = value.split_whitespace().next()?.parse().ok()?;
    let offering = ["instance_type", "zone", "capacity_type"].map(label);
    (!offering[0].is_empty()).then_some(Sample { metric, offering, value })
}
