//! EC2's spot history, and Azure's Retail Prices. A file may have several pages, one after the other.

use super::{Kept, Quote, number};
use crate::prices::Capacity;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::io::Read;

pub(super) fn pages(source: impl Read) -> Result<Kept, String> {
    let mut kept = Kept::default();
    for page in serde_json::Deserializer::from_reader(source).into_iter::<Page>() {
        let page = page.map_err(|error| error.to_string())?;
        for (sale, quote) in page.spot_price_history.0.into_iter().chain(page.items.0) {
            kept.add(sale, quote)?;
        }
    }
    Ok(kept)
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    #[serde(deserialize_with = "spot_prices")]
    spot_price_history: Kept,
    #[serde(deserialize_with = "retail_prices")]
    items: Kept,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SpotPrice {
    availability_zone: String,
    instance_type: String,
    product_description: String,
    spot_price: String,
    timestamp: String,
}

fn spot_prices<'de, D: Deserializer<'de>>(list: D) -> Result<Kept, D::Error> {
    list.deserialize_seq(OneByOne(|row: SpotPrice, kept| {
        if !row.product_description.starts_with("Linux/UNIX") {
            return Ok(());
        }
        let quote = Quote { since: row.timestamp, price: number(&row.spot_price)?, ..Quote::default() };
        kept.add((row.instance_type, Capacity::Spot, row.availability_zone), quote)
    }))
}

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
    fn is_ordinary(&self) -> bool {
        let other_products =
            ["Windows", "Cloud Services", "CloudServices", "Dedicated Host", "DedicatedHost"];
        self.service_name == "Virtual Machines"
            && self.r#type == "Consumption"
            && self.unit_of_measure == "1 Hour"
            && !self.sku_name.contains("Low Priority")
            && !other_products.iter().any(|word| self.product_name.contains(word))
    }
}

fn retail_prices<'de, D: Deserializer<'de>>(list: D) -> Result<Kept, D::Error> {
    list.deserialize_seq(OneByOne(|row: RetailPrice, kept| {
        if !row.is_ordinary() {
            return Ok(());
        }
        let capacity = if row.sku_name.ends_with("Spot") { Capacity::Spot } else { Capacity::OnDemand };
        let quote = Quote { since: row.effective_start_date, price: row.retail_price, ..Quote::default() };
        kept.add((row.arm_sku_name, capacity, format!("{}*", row.arm_region_name)), quote)
    }))
}

/// Reads a list without holding its rows.
struct OneByOne<Row>(fn(Row, &mut Kept) -> Result<(), String>);

impl<'de, Row: Deserialize<'de>> Visitor<'de> for OneByOne<Row> {
    type Value = Kept;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of prices")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<Kept, A::Error> {
        let mut kept = Kept::default();
        while let Some(row) = rows.next_element()? {
            self.0(row, &mut kept).map_err(Error::custom)?;
        }
        Ok(kept)
    }
}
