//! Parses the prices and resource amounts in the cells of a price table. It accepts currencies and units as
//! spreadsheets write them, and rejects values that are ambiguous.

use super::numbers::NumberReader;
use crate::machine::MIB;
use crate::prices::{PRICE_MAX, price_from_amount};
use ostler_model::Price;
use ostler_model::kube::quantity::{NANO, suffix_factor};
use std::collections::BTreeSet;

const CURRENCIES: [&str; 8] = ["usd", "eur", "gbp", "jpy", "cny", "chf", "inr", "cad"];
const CURRENCY_SIGNS: [char; 6] = ['$', '€', '£', '¥', '￥', '円'];
const PERIODS: [&str; 5] = ["/hour", "/hr", "/h", "per hour", "hourly"];
/// Larger amounts are rejected, since they must be wrong and would overflow.
const AMOUNT_MAX: f64 = 1e15;

/// Removes currencies and periods from a cell, so that `$0.19/hr` becomes `0.19`.
fn without_unit(text: &str) -> String {
    let mut text = text.to_lowercase().replace(CURRENCY_SIGNS, "");
    for word in PERIODS.iter().chain(&CURRENCIES) {
        text = text.replace(word, "");
    }
    text.trim().to_owned()
}

/// Detects the currency of a price list. Returns `None` if the text names none or several. A code such as `USD` takes
/// precedence over a sign, because many currencies share `$` and `¥`.
pub fn currency(text: &str) -> Option<String> {
    let words = text.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| word.len() == 3);
    let codes = words.filter(|word| CURRENCIES.iter().any(|code| code.eq_ignore_ascii_case(word)));
    let mut currencies = BTreeSet::from_iter(codes.map(str::to_ascii_uppercase));
    if currencies.is_empty() {
        currencies.extend(text.matches(CURRENCY_SIGNS).map(str::to_owned));
    }

    if currencies.len() == 1 { currencies.pop_first() } else { None }
}

/// Whether the cell is empty or holds only the unit of a price, such as `USD` or `/hr`.
pub(super) fn is_unit(text: &str) -> bool {
    without_unit(text).is_empty()
}

/// Whether the cell is empty or a placeholder for a missing value, such as `N/A`.
pub(super) fn is_blank(text: &str) -> bool {
    ["", "-", "n/a", "na", "unavailable"].contains(&&*text.to_ascii_lowercase())
}

/// Parses an hourly price such as `0.192` or `$0.192/hr`.
pub(super) fn parse_price(text: &str, numbers: &mut NumberReader) -> Result<Price, String> {
    let amount = numbers.parse(&without_unit(text)).map_err(|reason| format!("the price {reason}"))?;
    let price = amount.filter(|amount| *amount < PRICE_MAX).map(price_from_amount);
    price.ok_or_else(|| format!("the price is `{text}`, which is not a number such as `0.192`"))
}

/// Converts a unit such as `GiB` or `vCPUs`, in any case, to the suffix of a Kubernetes quantity.
fn to_quantity_suffix(resource: &str, unit: &str) -> String {
    let upper = unit.to_ascii_uppercase();
    match upper.as_str() {
        "VCPU" | "VCPUS" => String::new(),
        "K" => "k".to_owned(),
        // Keep the case, since `m` means milli and `M` mega.
        "M" => unit.to_owned(),
        // When clouds give memory in GB or MB, they mean powers of 1024.
        "GB" | "MB" if resource == "memory" => upper.replace('B', "i"),
        _ => upper.replace("IB", "i").replace('I', "i"),
    }
}

/// Parses an amount such as `4`, `500m`, `16Gi` or `16 GiB`. `column_unit` applies if the text has no unit.
pub(super) fn parse_amount(
    resource: &str,
    text: &str,
    column_unit: &str,
    numbers: &mut NumberReader,
) -> Result<f64, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = if digits.len() < text.len() { &text[digits.len()..] } else { column_unit };
    let digits = digits.trim();

    let factor = suffix_factor(&to_quantity_suffix(resource, unit)).map(|nanos| nanos as f64 / NANO as f64);
    let number = numbers.parse(digits).map_err(|reason| format!("{resource} {reason}"))?;
    let amount = number.zip(factor).map(|(number, factor)| number * factor);

    let is_bytes = matches!(resource, "memory" | "ephemeral-storage");
    match amount.filter(|amount| *amount < AMOUNT_MAX) {
        // Less than a mebibyte means that the unit is missing or wrong, as in `16` or `512m`.
        Some(bytes) if is_bytes && bytes > 0.0 && bytes < MIB as f64 => {
            let meant = if unit == "m" { "Mi" } else { "Gi" };
            Err(format!(
                "{resource} is `{text}`, which is {bytes} bytes in Kubernetes, but may mean {digits}{meant}; write the unit"
            ))
        }
        Some(amount) => Ok(amount),
        None => Err(format!("{resource} is `{text}`, which is not a quantity such as `4`, `500m` or `16Gi`")),
    }
}
