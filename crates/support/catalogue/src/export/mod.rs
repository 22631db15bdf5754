//! Converts the price lists that clouds offer for download into Ostler's own table format.
//!
//! Such a list can have millions of rows, so it is streamed, and only the prices of plain Linux machines are kept.

mod csv;
mod json;

use crate::prices::{CapacityType, LINES_MAX};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io::{BufRead, Read};

/// How many bytes at the start of a list are inspected to detect its format and currency.
const HEAD_BYTES: usize = 4096;
/// How much of a CSV list is read. AWS's list for all regions has several gigabytes.
const CSV_BYTES_MAX: u64 = 32 << 30;
const JSON_BYTES_MAX: u64 = 1 << 30;

/// Converts a downloaded price list to the text of a price table. Returns `None`, without consuming any input, if the
/// source is not in one of the known formats.
///
/// # Errors
/// The list is malformed, or has no price of a plain Linux machine.
pub fn convert_to_table(source: &mut dyn BufRead) -> Option<Result<String, String>> {
    Some(Format::detect(source.fill_buf().ok()?)?.to_table(source))
}

/// The known formats of price lists.
#[derive(Clone, Copy)]
enum Format {
    AwsPriceList,
    /// Recognized only to tell the user to download the CSV instead.
    AwsPriceListAsJson,
    SkyPilot,
    /// JSON pages of EC2's spot price history, or of Azure's Retail Prices.
    JsonPages,
}

impl Format {
    /// Detects the format from the JSON keys or CSV titles at the start of the text.
    fn detect(text: &[u8]) -> Option<Self> {
        let head = String::from_utf8_lossy(&text[..text.len().min(HEAD_BYTES)]);
        let head = head.trim_start_matches('\u{feff}').trim_start();
        if head.starts_with('{') {
            let has = |key: &str| head.contains(&format!("\"{key}\""));
            if has("SpotPriceHistory") || has("BillingCurrency") || has("retailPrice") {
                return Some(Self::JsonPages);
            }
            return if has("offerCode") { Some(Self::AwsPriceListAsJson) } else { None };
        }

        let titles: Vec<&str> =
            head.lines().next()?.split(',').map(|title| title.trim_matches('"')).collect();
        if titles.contains(&"FormatVersion") || titles.contains(&"OfferTermCode") {
            return Some(Self::AwsPriceList);
        }
        ["InstanceType", "AcceleratorCount", "Region"]
            .iter()
            .all(|title| titles.contains(title))
            .then_some(Self::SkyPilot)
    }

    fn to_table(self, source: &mut dyn BufRead) -> Result<String, String> {
        const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
        if source.fill_buf().is_ok_and(|head| head.starts_with(BYTE_ORDER_MARK)) {
            source.consume(BYTE_ORDER_MARK.len());
        }

        // The currency is carried over as a comment in the table.
        let head = source.fill_buf().map(|head| &head[..head.len().min(HEAD_BYTES)]).unwrap_or_default();
        let currency = crate::currency(&String::from_utf8_lossy(head)).map(|name| format!("# {name}\n"));

        let selected = match self {
            Self::AwsPriceList => csv::read_aws_price_list(&mut source.take(CSV_BYTES_MAX))?,
            Self::SkyPilot => csv::read_skypilot_catalogue(&mut source.take(CSV_BYTES_MAX))?,
            Self::JsonPages => json::read_pages(source.take(JSON_BYTES_MAX))?,
            Self::AwsPriceListAsJson => {
                return Err("this is AWS's Price List as JSON; download index.csv instead".to_owned());
            }
        };
        if selected.0.is_empty() {
            return Err("it has no price of an ordinary Linux machine".to_owned());
        }
        Ok(selected.to_table() + &currency.unwrap_or_default())
    }
}

/// Identifies what a price is for.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OfferingKey {
    instance_type: String,
    capacity: CapacityType,
    /// A zone, or a region in the form `eu-central-1*`.
    location: String,
}

impl OfferingKey {
    fn in_region(instance_type: &str, capacity: CapacityType, region: &str) -> Self {
        Self { instance_type: instance_type.to_owned(), capacity, location: format!("{region}*") }
    }
}

/// One price from a list, with what the list says about its instance type.
#[derive(Default, Clone)]
struct Quote {
    /// When the price took effect, in ISO 8601. It is empty unless the list has a history.
    since: String,
    price: f64,
    size: Option<Size>,
    /// Further cells for the table, each of the form `KEY=VALUE`.
    extras: Vec<String>,
}

#[derive(Clone, Copy)]
struct Size {
    cores: f64,
    gibibytes: f64,
}

/// The prices that have been selected from a list so far.
#[derive(Default)]
struct SelectedPrices(BTreeMap<OfferingKey, Quote>);

impl SelectedPrices {
    /// Adds a price. Among several for one key, the newest wins, and then the highest. A price of zero is ignored,
    /// because lists use it for unavailable offerings. Fails once there are too many prices.
    fn add(&mut self, key: OfferingKey, quote: Quote) -> Result<(), String> {
        if !is_valid_cell(&key.instance_type) || !is_valid_cell(&key.location) || quote.price <= 0.0 {
            return Ok(());
        }

        let known = self.0.entry(key).or_default();
        if (&quote.since, quote.price) > (&known.since, known.price) {
            *known = quote;
        }
        if self.0.len() > LINES_MAX {
            return Err(format!(
                "it has more than {LINES_MAX} prices of Linux machines; download those of one region"
            ));
        }
        Ok(())
    }

    /// Writes one line per price, as `NAME [CPUS MEMORY] PRICE LOCATION CAPACITY-TYPE [KEY=VALUE…]`.
    fn to_table(&self) -> String {
        let mut table = String::new();
        for (OfferingKey { instance_type, capacity, location }, Quote { price, size, extras, .. }) in &self.0
        {
            let size =
                size.map(|Size { cores, gibibytes }| format!(" {cores} {gibibytes}Gi")).unwrap_or_default();
            _ = writeln!(table, "{instance_type}{size} {price} {location} {capacity} {}", extras.join(" "));
        }
        table
    }
}

/// Whether a name from a list can be written as one cell of the table.
fn is_valid_cell(text: &str) -> bool {
    (2..128).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.*".contains(c))
}

/// Parses a number that may have commas between thousands. An empty cell is zero.
fn parse_number(text: &str) -> Result<f64, String> {
    if text.is_empty() {
        return Ok(0.0);
    }
    let number = text.replace(',', "").parse().ok().filter(|number: &f64| number.is_finite());
    number.ok_or_else(|| format!("`{text:.40}` is not a number"))
}
