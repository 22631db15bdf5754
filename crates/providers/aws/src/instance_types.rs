//! Looks up the resources and the hourly price of a pool's instance types, for [`ostler_provider::Provider::offer`].

use crate::api::Api;
use crate::instances::{Page, Set};
use crate::pricing;
use ostler_catalogue::{CapacityType, Catalogue, Identity, Prices};
use ostler_config::{AwsConfig, AwsLaunch};
use ostler_model::{FailureClass, Price};
use ostler_provider::{Offer, ProviderError};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Arc;

/// An item of `DescribeInstanceTypes`.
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
    /// For an instance type with a fraction of a GPU, `count` is 0 and this field is 1.
    #[serde(default)]
    logical_gpu_count: u32,
}

impl InstanceType {
    fn gpus(&self) -> impl Iterator<Item = &Gpu> {
        self.gpu_info.iter().flat_map(|info| &info.gpus.item)
    }

    fn gpu_count(&self) -> u64 {
        self.gpus().map(|gpu| u64::from(gpu.count.max(gpu.logical_gpu_count))).sum()
    }
}

/// The resources that every instance type of `template` has at least. All zero if the template names no type.
pub(crate) async fn minimum_resources(ec2: &Api, template: &AwsLaunch) -> Result<Offer, ProviderError> {
    if template.instance_types.is_empty() {
        return Ok(Offer::default());
    }
    let names = (1..).zip(&template.instance_types);
    let names = names.map(|(n, name)| (format!("InstanceType.{n}"), name.clone())).collect();
    let types = ec2.call::<Page<InstanceType>>("DescribeInstanceTypes", &names).await?;
    Ok(smallest(&types.map_err(|api_error| api_error.to_provider_error())?.items.item))
}

/// The minimum of each resource across `types`. The GPU model is only set if all types have the same one.
fn smallest(types: &[InstanceType]) -> Offer {
    let minimum = |amount: fn(&InstanceType) -> u64| types.iter().map(amount).min().unwrap_or_default();
    let mut models =
        types.iter().map(|instance_type| instance_type.gpus().next().and_then(|gpu| gpu.name.clone()));
    let first_model = models.next().flatten();
    let has_one_model = models.all(|model| model == first_model);
    Offer {
        cpus: minimum(|instance_type| instance_type.v_cpu_info.default.into()) as u32,
        gpus: minimum(InstanceType::gpu_count) as u32,
        accelerator: if has_one_model { first_model } else { None },
        memory: minimum(|instance_type| instance_type.memory_info.mib << 20),
        price: Price::ZERO,
    }
}

/// The hourly price of a machine of the pool: the mean over its `running` machines, or, if there are none, the price of
/// its preferred instance type and capacity type.
pub(crate) async fn hourly_price(
    ec2: &Api,
    config: &AwsConfig,
    template: &AwsLaunch,
    running: &[Identity],
) -> Result<Price, ProviderError> {
    let is_spot = template.capacity_types.first() == Some(&ostler_config::CapacityType::Spot);
    let preferred = template.instance_types.first().map(|name| Identity {
        instance_type: name.clone(),
        capacity: if is_spot { CapacityType::Spot } else { CapacityType::OnDemand },
        zone: String::new(),
    });
    let machines = if running.is_empty() { preferred.as_slice() } else { running };

    // Spot prices change, so fetch the current ones.
    let mut catalogue = catalogue(config)?;
    let spot_machines = machines.iter().filter(|machine| machine.capacity == CapacityType::Spot);
    let spot_types: BTreeSet<&str> = spot_machines.map(|machine| &*machine.instance_type).collect();
    if !spot_types.is_empty() {
        catalogue.live = pricing::spot_prices(ec2, &Vec::from_iter(spot_types)).await?.into();
    }
    Ok(mean_price(&catalogue, machines))
}

fn mean_price(catalogue: &Catalogue, machines: &[Identity]) -> Price {
    let price = |machine: &Identity| {
        catalogue
            .price(&catalogue.instance_type(&machine.instance_type), machine.capacity, &machine.zone)
            .price
    };
    let sum: Price = machines.iter().map(price).sum();
    Price(sum.0.checked_div(machines.len() as u64).unwrap_or_default())
}

/// The price catalogue for the configured region. Reads `prices_file` each time, so that a change needs no restart.
fn catalogue(config: &AwsConfig) -> Result<Catalogue, ProviderError> {
    // `own` is the user's own price table.
    let mut catalogue = Catalogue { is_ec2: true, ..config.prices.catalogue() };
    if let Some(file) = &config.prices.prices_file {
        catalogue.own = read_prices(file).map(Arc::new).map_err(|reason| {
            let message = format!("`prices_file` {}: {reason}", file.display());
            ProviderError::new(FailureClass::Permanent, "OSTLER-P826", message)
        })?;
    }
    catalogue.own = catalogue.own.in_region(&config.region).into();
    Ok(catalogue)
}

/// Reads a price file, which is either a price table or an export that the catalogue can convert to one.
fn read_prices(file: &std::path::Path) -> Result<Prices, String> {
    let mut source = std::io::BufReader::new(std::fs::File::open(file).map_err(|error| error.to_string())?);
    let text = match ostler_catalogue::export::convert_to_table(&mut source) {
        Some(table) => table?,
        None => std::io::read_to_string(source).map_err(|error| error.to_string())?,
    };
    Prices::parse(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(gpus: &[&str]) -> (u32, Option<String>) {
        let parse_type = |gpu: &&str| {
            let sizes = "<vCpuInfo><defaultVCpus>2</defaultVCpus></vCpuInfo><memoryInfo><sizeInMiB>1</sizeInMiB></memoryInfo>";
            let text = format!("<item>{sizes}<gpuInfo><gpus><item>{gpu}</item></gpus></gpuInfo></item>");
            quick_xml::de::from_str(&text).expect("it is valid")
        };
        let offer = smallest(&gpus.iter().map(parse_type).collect::<Vec<_>>());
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
        let own = Prices::parse("m7i.large 0.04 a spot").expect("a table").into();
        let catalogue = Catalogue { is_ec2: true, own, ..Catalogue::default() };
        let mean_price = |names: &[&str]| {
            mean_price(&catalogue, &names.iter().filter_map(|name| Identity::read(name)).collect::<Vec<_>>())
        };
        assert_eq!(mean_price(&["m7i.large-on-demand"]), Price(100_800));
        assert_eq!(mean_price(&["m7i.large-spot-a", "m7i.xlarge-on-demand-a"]), Price(120_800));
        assert!(!mean_price(&["x99.large-on-demand"]).is_zero());
    }
}
