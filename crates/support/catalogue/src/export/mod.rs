//! Price lists as they are downloaded. They can have millions of rows, so they are read as a stream, and the few about ordinary
//! Linux machines become an ordinary table.

mod csv;
mod json;

use crate::prices::{Capacity, LINES_MAX};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io::{BufRead, Read};

/// So much of its beginning shows the layout of a list.
const HEAD_BYTES: usize = 4096;
/// AWS's list for all regions has several gigabytes.
const CSV_BYTES_MAX: u64 = 32 << 30;
const JSON_BYTES_MAX: u64 = 1 << 30;

/// The text of a table with the prices of such a list. `None` if it is none, and then nothing has been consumed.
///
/// # Errors
/// The list is damaged, or has no price of an ordinary Linux machine.
pub fn as_table(source: &mut dyn BufRead) -> Option<Result<String, String>> {
    Some(Layout::of(source.fill_buf().ok()?)?.to_table(source))
}

#[derive(Clone, Copy)]
enum Layout {
    AwsPriceList,
    AwsPriceListAsJson,
    SkyPilot,
    /// EC2's spot history, or Azure's Retail Prices.
    Pages,
}

impl Layout {
    fn of(text: &[u8]) -> Option<Self> {
        let head = String::from_utf8_lossy(&text[..text.len().min(HEAD_BYTES)]);
        let head = head.trim_start_matches('\u{feff}').trim_start();
        if head.starts_with('{') {
            let has = |key: &str| head.contains(&format!("\"{key}\""));
            let pages = (has("SpotPriceHistory") || has("BillingCurrency") || has("retailPrice"))
                .then_some(Self::Pages);
            return pages.or(has("offerCode").then_some(Self::AwsPriceListAsJson));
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

        let head = source.fill_buf().map(|head| &head[..head.len().min(HEAD_BYTES)]).unwrap_or_default();
        let currency = crate::currency(&String::from_utf8_lossy(head)).map(|name| format!("# {name}\n"));

        let kept = match self {
            Self::AwsPriceList => csv::aws(&mut source.take(CSV_BYTES_MAX))?,
            Self::SkyPilot => csv::skypilot(&mut source.take(CSV_BYTES_MAX))?,
            Self::Pages => json::pages(source.take(JSON_BYTES_MAX))?,
            Self::AwsPriceListAsJson => {
                return Err("this is AWS's Price List as JSON; download index.csv instead".to_owned());
            }
        };
        if kept.0.is_empty() {
            return Err("it has no price of an ordinary Linux machine".to_owned());
        }
        Ok(kept.table() + &currency.unwrap_or_default())
    }
}

/// A type, a capacity type, and a zone or region.
type Sale = (String, Capacity, String);

#[derive(Default, Clone)]
struct Quote {
    /// In ISO 8601, if the list has a history.
    since: String,
    price: f64,
    /// Cores and GiB.
    size: Option<(f64, f64)>,
    /// Each is `KEY=VALUE`.
    extras: Vec<String>,
}

#[derive(Default)]
struct Kept(BTreeMap<Sale, Quote>);

impl Kept {
    /// Of several prices for the same sale, the newest counts, and then the highest. Lists have zero where nothing is sold.
    fn add(&mut self, sale: Sale, quote: Quote) -> Result<(), String> {
        let (name, _, place) = &sale;
        if !is_word(name) || !is_word(place) || quote.price <= 0.0 {
            return Ok(());
        }

        let known = self.0.entry(sale).or_default();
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

    fn table(&self) -> String {
        let mut table = String::new();
        for ((name, capacity, place), Quote { price, size, extras, .. }) in &self.0 {
            let size = size.map(|(cores, memory)| format!(" {cores} {memory}Gi")).unwrap_or_default();
            _ = writeln!(table, "{name}{size} {price} {place} {capacity} {}", extras.join(" "));
        }
        table
    }
}

fn is_word(text: &str) -> bool {
    (2..128).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.*".contains(c))
}

/// An empty cell is zero.
fn number(text: &str) -> Result<f64, String> {
    if text.is_empty() {
        return Ok(0.0);
    }
    let number = text.replace(',', "").parse().ok().filter(|number: &f64| number.is_finite());
    number.ok_or_else(|| format!("`{text:.40}` is not a number"))
}
