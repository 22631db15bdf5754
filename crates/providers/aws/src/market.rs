//! What instance types have and cost.

use crate::api::Api;
use crate::map::{Page, Set};
use crate::quotes;
use ostler_catalogue::{Capacity, Catalogue, Identity, Prices};
use ostler_config::{AwsConfig, AwsLaunch, CapacityType};
use ostler_model::{FailureClass, Price};
use ostler_provider::{Offer, ProviderError};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Arc;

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

/// What each instance that the pool allows has at least.
pub(crate) async fn size(ec2: &Api, template: &AwsLaunch) -> Result<Offer, ProviderError> {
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

/// What a machine of the pool costs: the mean of those that it has, or else its first choice.
pub(crate) async fn cost(
    ec2: &Api,
    config: &AwsConfig,
    template: &AwsLaunch,
    running: &[Identity],
) -> Result<Price, ProviderError> {
    let is_spot = template.capacity_types.first() == Some(&CapacityType::Spot);
    let first = template.instance_types.first().map(|name| Identity {
        instance_type: name.clone(),
        capacity: if is_spot { Capacity::Spot } else { Capacity::OnDemand },
        zone: String::new(),
    });
    let machines = if running.is_empty() { first.as_slice() } else { running };
    let mut catalogue = catalogue(config)?;
    let spot = machines.iter().filter(|one| one.capacity == Capacity::Spot).map(|one| &*one.instance_type);
    let spot = Vec::from_iter(spot.collect::<BTreeSet<_>>());
    if !spot.is_empty() {
        catalogue.live = quotes::spot(ec2, &spot).await?.into();
    }
    Ok(mean(&catalogue, machines))
}

fn mean(catalogue: &Catalogue, machines: &[Identity]) -> Price {
    let price = |one: &Identity| {
        catalogue.price(&catalogue.machine(&one.instance_type), one.capacity, &one.zone).price
    };
    let sum: Price = machines.iter().map(price).sum();
    Price(sum.0.checked_div(machines.len() as u64).unwrap_or_default())
}

/// The file is read each time, so that a change needs no restart.
fn catalogue(config: &AwsConfig) -> Result<Catalogue, ProviderError> {
    let mut catalogue = Catalogue { is_ec2: true, ..config.prices.catalogue() };
    if let Some(file) = &config.prices.prices_file {
        catalogue.own = read_prices(file).map(Arc::new).map_err(|why| {
            let message = format!("`prices_file` {}: {why}", file.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P826", message)
        })?;
    }
    catalogue.own = catalogue.own.in_region(&config.region).into();
    Ok(catalogue)
}

fn read_prices(file: &std::path::Path) -> Result<Prices, String> {
    let mut source = std::io::BufReader::new(std::fs::File::open(file).map_err(|error| error.to_string())?);
    let text = match ostler_catalogue::export::as_table(&mut source) {
        Some(table) => table?,
        None => std::io::read_to_string(source).map_err(|error| error.to_string())?,
    };
    Prices::read(&text)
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
    fn a_pool_costs_the_mean_of_its_machines_and_none_is_free() {
        let own = Prices::read("m7i.large 0.04 a spot").expect("a table").into();
        let catalogue = Catalogue { is_ec2: true, own, ..Catalogue::default() };
        let mean = |names: &[&str]| {
            mean(&catalogue, &names.iter().filter_map(|name| Identity::read(name)).collect::<Vec<_>>())
        };
        assert_eq!(mean(&["m7i.large-on-demand"]), Price(100_800));
        assert_eq!(mean(&["m7i.large-spot-a", "m7i.xlarge-on-demand-a"]), Price(120_800));
        assert!(!mean(&["x99.large-on-demand"]).is_zero());
    }
}
