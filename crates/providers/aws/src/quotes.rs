//! What a region sells, where, and its spot prices.

use crate::api::{Api, EC2, Location};
use crate::login::Sources;
use ostler_catalogue::{Capacity, Prices};
use ostler_config::AwsConfig;
use ostler_model::Access;
use ostler_provider::ProviderError;
use serde::Deserialize;
use std::collections::BTreeSet;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpotPrice {
    instance_type: String,
    availability_zone: String,
    spot_price: String,
    #[serde(default)]
    timestamp: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TypeOffering {
    instance_type: String,
    location: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Subnet {
    subnet_id: String,
    availability_zone: String,
}

/// Asks EC2 about all types of the region. `subnets` are those whose zones are wanted.
///
/// # Errors
/// EC2 does not answer, or refuses one of the calls.
pub async fn prices(config: &AwsConfig, subnets: &BTreeSet<String>) -> Result<Prices, ProviderError> {
    let ec2 =
        Api::new(EC2, Location::of(config), &Sources::new(config.profile.as_deref()), Access::ReadOnly)?;
    let by_zone = [("LocationType".to_owned(), "availability-zone".to_owned())].into();
    let ids: Vec<&str> = subnets.iter().map(String::as_str).collect();
    let subnets = async {
        if ids.is_empty() {
            Ok(Vec::new())
        } else {
            ec2.all::<Subnet>("DescribeSubnets", &[("subnet-id", &ids)]).await
        }
    };
    let (offerings, mut prices, subnets) = tokio::try_join!(
        ec2.pages::<TypeOffering>("DescribeInstanceTypeOfferings", by_zone),
        spot(&ec2, &[]),
        subnets
    )?;
    for TypeOffering { instance_type, location } in &offerings {
        prices.sell(instance_type, Capacity::OnDemand, location, None);
    }
    prices.is_complete = !offerings.is_empty();
    prices.subnets = subnets.into_iter().map(|subnet| (subnet.subnet_id, subnet.availability_zone)).collect();
    Ok(prices)
}

/// The present spot prices of these types, or of all.
pub(crate) async fn spot(ec2: &Api, types: &[&str]) -> Result<Prices, ProviderError> {
    let now = jiff::Timestamp::now().to_string();
    let fixed = [("ProductDescription.1", "Linux/UNIX"), ("StartTime", now.as_str())];
    let types = (1..).zip(types).map(|(n, name)| (format!("InstanceType.{n}"), (*name).to_owned()));
    let parameters = fixed.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).chain(types);
    let mut history: Vec<SpotPrice> = ec2.pages("DescribeSpotPriceHistory", parameters.collect()).await?;
    history.sort_by(|a, b| a.timestamp.cmp(&b.timestamp));
    let mut prices = Prices::default();
    for one in &history {
        let amount = one.spot_price.parse().ok().filter(|amount: &f64| *amount > 0.0);
        prices.sell(&one.instance_type, Capacity::Spot, &one.availability_zone, amount);
    }
    Ok(prices)
}
