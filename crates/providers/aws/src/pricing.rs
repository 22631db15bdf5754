//! Queries EC2 for the instance types that each zone of a region offers, and for their spot prices.

use crate::api::{Api, CallTarget, EC2};
use crate::credentials::CredentialSources;
use ostler_catalogue::{CapacityType, Prices};
use ostler_config::AwsConfig;
use ostler_model::Access;
use ostler_provider::ProviderError;
use serde::Deserialize;
use std::collections::BTreeSet;

/// An item of `DescribeSpotPriceHistory`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpotPrice {
    instance_type: String,
    availability_zone: String,
    spot_price: String,
    #[serde(default)]
    timestamp: String,
}

/// An item of `DescribeInstanceTypeOfferings`: an instance type that the zone `location` offers.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TypeOffering {
    instance_type: String,
    location: String,
}

/// An item of `DescribeSubnets`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Subnet {
    subnet_id: String,
    availability_zone: String,
}

/// Fetches the availability and spot prices of all instance types in the region, and the zone of each of `subnets`.
///
/// # Errors
/// One of the calls to EC2 fails.
pub async fn fetch_prices(config: &AwsConfig, subnets: &BTreeSet<String>) -> Result<Prices, ProviderError> {
    let ec2 = Api::new(
        EC2,
        CallTarget::from_config(config),
        &CredentialSources::new(config.profile.as_deref()),
        Access::ReadOnly,
    )?;
    let by_zone = [("LocationType".to_owned(), "availability-zone".to_owned())].into();
    let ids: Vec<&str> = subnets.iter().map(String::as_str).collect();
    let subnets = async {
        if ids.is_empty() {
            Ok(Vec::new())
        } else {
            ec2.describe::<Subnet>("DescribeSubnets", &[("subnet-id", &ids)]).await
        }
    };
    let (offerings, mut prices, subnets) = tokio::try_join!(
        ec2.pages::<TypeOffering>("DescribeInstanceTypeOfferings", by_zone),
        spot_prices(&ec2, &[]),
        subnets
    )?;

    for TypeOffering { instance_type, location } in &offerings {
        prices.add_offering(instance_type, CapacityType::OnDemand, location, None);
    }
    // With a complete list, an instance type that is missing from it counts as not available in the region.
    prices.is_complete = !offerings.is_empty();
    prices.subnets = subnets.into_iter().map(|subnet| (subnet.subnet_id, subnet.availability_zone)).collect();
    Ok(prices)
}

/// The current spot prices of `types`, or of all instance types if `types` is empty.
pub(crate) async fn spot_prices(ec2: &Api, types: &[&str]) -> Result<Prices, ProviderError> {
    let now = jiff::Timestamp::now().to_string();
    let fixed = [("ProductDescription.1", "Linux/UNIX"), ("StartTime", now.as_str())];
    let types = (1..).zip(types).map(|(n, name)| (format!("InstanceType.{n}"), (*name).to_owned()));
    let parameters = fixed.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).chain(types);
    let mut history: Vec<SpotPrice> = ec2.pages("DescribeSpotPriceHistory", parameters.collect()).await?;

    // Apply the records from oldest to newest, so that the latest price wins.
    history.sort_by(|a, b| a.timestamp.cmp(&b.timestamp));
    let mut prices = Prices::default();
    for record in &history {
        let amount = record.spot_price.parse().ok().filter(|amount: &f64| *amount > 0.0);
        prices.add_offering(&record.instance_type, CapacityType::Spot, &record.availability_zone, amount);
    }
    Ok(prices)
}
