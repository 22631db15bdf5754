//! Streams the JSON formats of downloaded price lists: EC2's spot price history, and Azure's Retail Prices.
//!
//! Only the hourly prices of plain Linux machines are kept, as [`SelectedPrices`]. The parent module then writes those
//! as a price table in Ostler's own format.

use super::{OfferingKey, Quote, SelectedPrices, parse_number};
use crate::prices::CapacityType;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::io::Read;

/// Reads one or more concatenated pages of either API's response.
pub(super) fn read_pages(source: impl Read) -> Result<SelectedPrices, String> {
    let mut selected = SelectedPrices::default();
    for page in serde_json::Deserializer::from_reader(source).into_iter::<Page>() {
        let page = page.map_err(|error| error.to_string())?;
        for (key, quote) in page.spot_price_history.0.into_iter().chain(page.items.0) {
            selected.add(key, quote)?;
        }
    }
    Ok(selected)
}

/// One page of a response. EC2 fills `SpotPriceHistory`, and Azure fills `Items`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    #[serde(deserialize_with = "spot_prices")]
    spot_price_history: SelectedPrices,
    #[serde(deserialize_with = "retail_prices")]
    items: SelectedPrices,
}

/// A row of EC2's `DescribeSpotPriceHistory`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SpotPrice {
    availability_zone: String,
    instance_type: String,
    product_description: String,
    spot_price: String,
    timestamp: String,
}

/// Deserializes EC2's `SpotPriceHistory` array, keeping only the prices for Linux.
fn spot_prices<'de, D: Deserializer<'de>>(list: D) -> Result<SelectedPrices, D::Error> {
    list.deserialize_seq(RowVisitor(|row: SpotPrice, selected| {
        if !row.product_description.starts_with("Linux/UNIX") {
            return Ok(());
        }
        let quote = Quote { since: row.timestamp, price: parse_number(&row.spot_price)?, ..Quote::default() };
        selected.add(
            OfferingKey {
                instance_type: row.instance_type,
                capacity: CapacityType::Spot,
                location: row.availability_zone,
            },
            quote,
        )
    }))
}

/// A row of Azure's Retail Prices API.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RetailPrice {
    arm_region_name: String,
    arm_sku_name: String,
    effective_start_date: String,
    product_name: String,
    retail_price: f64,
    service_name: String,
    sku_name: String,
    r#type: String,
    unit_of_measure: String,
}

impl RetailPrice {
    /// Whether this is the hourly pay-as-you-go or spot price of a plain Linux VM.
    fn is_plain_linux_vm(&self) -> bool {
        let other_products =
            ["Windows", "Cloud Services", "CloudServices", "Dedicated Host", "DedicatedHost"];
        self.service_name == "Virtual Machines"
            && self.r#type == "Consumption"
            && self.unit_of_measure == "1 Hour"
            && !self.sku_name.contains("Low Priority")
            && !other_products.iter().any(|word| self.product_name.contains(word))
    }
}

/// Deserializes Azure's `Items` array, keeping only the prices of plain Linux VMs.
fn retail_prices<'de, D: Deserializer<'de>>(list: D) -> Result<SelectedPrices, D::Error> {
    list.deserialize_seq(RowVisitor(|row: RetailPrice, selected| {
        if !row.is_plain_linux_vm() {
            return Ok(());
        }
        let capacity =
            if row.sku_name.ends_with("Spot") { CapacityType::Spot } else { CapacityType::OnDemand };
        let quote = Quote { since: row.effective_start_date, price: row.retail_price, ..Quote::default() };
        selected.add(OfferingKey::in_region(&row.arm_sku_name, capacity, &row.arm_region_name), quote)
    }))
}

/// A serde visitor that passes each row of an array to a function, so that the array is never held in memory.
struct RowVisitor<Row>(fn(Row, &mut SelectedPrices) -> Result<(), String>);

impl<'de, Row: Deserialize<'de>> Visitor<'de> for RowVisitor<Row> {
    type Value = SelectedPrices;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of prices")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<SelectedPrices, A::Error> {
        let mut selected = SelectedPrices::default();
        while let Some(row) = rows.next_element()? {
            self.0(row, &mut selected).map_err(Error::custom)?;
        }
        Ok(selected)
    }
}
