//! What instance types have and cost.

use crate::api::{Api, Parameters};
use crate::launch::{CapacityType, Template};
use crate::map::{Page, Set};
use ostler_model::{FailureClass, Price};
use ostler_provider::{Offer, ProviderError};
use serde::Deserialize;
use std::path::Path;

/// On-demand prices of Linux instances in us-east-1, July 2026. Other regions have nearly the same proportions.
const PRICES: &str = include_str!("prices.txt");

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InstanceType {
    v_cpu_info: Cpus,
    memory_info: Memory,
    gpu_info: Option<Gpus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cpus {
    #[serde(rename = "defaultVCpus")]
    default: u32,
}

#[derive(Deserialize)]
struct Memory {
    #[serde(rename = "sizeInMiB")]
    mib: u64,
}

#[derive(Deserialize)]
struct Gpus {
    gpus: Set<Gpu>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Gpu {
    name: Option<String>,
    count: u32,
    /// An instance with a part of a GPU has none by `count`, and one by this.
    #[serde(default)]
    logical_gpu_count: u32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpotPrice {
    spot_price: String,
}

/// What each instance that the pool allows has at least.
pub(crate) async fn size(ec2: &Api, template: &Template) -> Result<Offer, ProviderError> {
    if template.instance_types.is_empty() {
        return Ok(Offer::default());
    }
    let names = (1..).zip(&template.instance_types);
    let names = names.map(|(n, name)| (format!("InstanceType.{n}"), name.clone())).collect();
    let types = ec2.call::<Page<InstanceType>>("DescribeInstanceTypes", &names).await?;
    Ok(smallest(&types.map_err(|refusal| refusal.error())?.items.item))
}

fn smallest(types: &[InstanceType]) -> Offer {
    fn gpus(one: &InstanceType) -> impl Iterator<Item = &Gpu> {
        one.gpu_info.iter().flat_map(|info| &info.gpus.item)
    }
    let least = |of: fn(&InstanceType) -> u64| types.iter().map(of).min().unwrap_or_default();
    let mut models = types.iter().map(|one| gpus(one).next().and_then(|gpu| gpu.name.clone()));
    let first = models.next().flatten();
    Offer {
        cpus: least(|one| one.v_cpu_info.default.into()) as u32,
        gpus: least(|one| gpus(one).map(|gpu| u64::from(gpu.count.max(gpu.logical_gpu_count))).sum()) as u32,
        accelerator: models.all(|model| model == first).then_some(first).flatten(),
        memory: least(|one| one.memory_info.mib << 20),
        price: Price::ZERO,
    }
}

/// What the pool's first choice costs.
pub(crate) async fn cost(
    ec2: &Api,
    template: &Template,
    prices: Option<&Path>,
) -> Result<Price, ProviderError> {
    let Some(first) = template.instance_types.first() else { return Ok(Price::ZERO) };
    let is_spot = template.capacity_types.first() == Some(&CapacityType::Spot);
    if is_spot { spot(ec2, first).await } else { on_demand(prices, first) }
}

/// The lowest price of all zones: the pool may not be able to choose, but AWS prefers it, too.
async fn spot(ec2: &Api, name: &str) -> Result<Price, ProviderError> {
    let now = jiff::Timestamp::now().to_string();
    let parameters =
        [("InstanceType.1", name), ("ProductDescription.1", "Linux/UNIX"), ("StartTime", now.as_str())];
    let parameters: Parameters = parameters.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let history = ec2.call::<Page<SpotPrice>>("DescribeSpotPriceHistory", &parameters).await?;
    let history = history.map_err(|refusal| refusal.error())?.items.item;
    Ok(history.iter().filter_map(|one| price(&one.spot_price)).min().unwrap_or_default())
}

fn on_demand(file: Option<&Path>, name: &str) -> Result<Price, ProviderError> {
    let Some(file) = file else { return Ok(find(PRICES, name).unwrap_or_default()) };
    let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
    text.and_then(|text| find(&text, name)).map_err(|why| {
        let message = format!("`prices_file` {}: {why}", file.display());
        ProviderError::new(FailureClass::Permanent, "OSTLER-P826", message)
    })
}

/// Zero if the type is not in the list. Each line of it is `TYPE PRICE`.
fn find(list: &str, name: &str) -> Result<Price, String> {
    let mut found = Price::ZERO;
    let lines = list.lines().map(str::trim).enumerate();
    for (n, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
        let entry = line.split_once(' ').and_then(|(name, text)| Some((name, price(text.trim())?)));
        let (entry, price) = entry.ok_or_else(|| format!("line {}: write `m7i.large 0.1008`", n + 1))?;
        if entry == name {
            found = price;
        }
    }
    Ok(found)
}

fn price(text: &str) -> Option<Price> {
    let units: f64 = text.parse().ok()?;
    (0.0..1e6).contains(&units).then(|| Price((units * 1e6).round() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(gpus: &[&str]) -> (u32, Option<String>) {
        let one = |gpu: &&str| {
            let sizes = "<vCpuInfo><defaultVCpus>2</defaultVCpus></vCpuInfo><memoryInfo><sizeInMiB>1</sizeInMiB></memoryInfo>";
            let text = format!("<item>{sizes}<gpuInfo><gpus><item>{gpu}</item></gpus></gpuInfo></item>");
            quick_xml::de::from_str(&text).expect("it is valid")
        };
        let offer = smallest(&gpus.iter().map(one).collect::<Vec<_>>());
        (offer.gpus, offer.accelerator)
    }

    #[test]
    fn gpus_are_counted_and_named() {
        let part = "<name>L4</name><count>0</count><logicalGpuCount>1</logicalGpuCount>";
        assert_eq!(size(&[part, "<name>L4</name><count>4</count>"]), (1, Some("L4".into())));
        assert_eq!(size(&[part, "<name>A10G</name><count>1</count>"]), (1, None));
    }

    #[test]
    fn on_demand_prices_come_from_a_list() {
        assert_eq!(find(PRICES, "m7i.large"), Ok(Price(100_800)));
        assert_eq!(find(PRICES, "x99.large"), Ok(Price::ZERO));
        assert_eq!(find("# ours\n\nm7i.large  0.07\n", "m7i.large"), Ok(Price(70_000)));
        for wrong in ["m7i.large", "m7i.large cheap", "m7i.large -1", "m7i.large inf"] {
            assert_eq!(find(wrong, ""), Err("line 1: write `m7i.large 0.1008`".to_owned()), "{wrong}");
        }
    }
}
