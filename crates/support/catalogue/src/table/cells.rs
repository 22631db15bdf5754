//! Prices and amounts in the cells of a table.

use crate::machine::MIB;
use crate::prices::{PRICE_MAX, price_of};
use ostler_model::Price;
use ostler_model::kube::quantity::{NANO, suffix};
use std::collections::BTreeSet;

const CURRENCIES: [&str; 8] = ["usd", "eur", "gbp", "jpy", "cny", "chf", "inr", "cad"];
const SIGNS: [char; 6] = ['$', '€', '£', '¥', '￥', '円'];
const PERIODS: [&str; 5] = ["/hour", "/hr", "/h", "per hour", "hourly"];
/// Larger amounts are errors, and would overflow.
const AMOUNT_MAX: f64 = 1e15;

/// What is left of a cell without its currency and its `per hour`.
fn without_unit(text: &str) -> String {
    let mut text = text.to_lowercase().replace(SIGNS, "");
    for word in PERIODS.iter().chain(&CURRENCIES) {
        text = text.replace(word, "");
    }
    text.trim().to_owned()
}

/// The currency that a table or a price list names, unless it names several. Many currencies have the sign `$` or `¥`.
pub fn currency(text: &str) -> Option<String> {
    let words = text.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| word.len() == 3);
    let codes = words.filter(|word| CURRENCIES.iter().any(|code| code.eq_ignore_ascii_case(word)));
    let mut named = BTreeSet::from_iter(codes.map(str::to_ascii_uppercase));
    if named.is_empty() {
        named.extend(text.matches(SIGNS).map(str::to_owned));
    }

    named.pop_first().filter(|_| named.is_empty())
}

/// Whether the cell only says in what the price is given, as `USD` does.
pub(super) fn is_unit(text: &str) -> bool {
    without_unit(text).is_empty()
}

/// Whether the cell says that there is no such price.
pub(super) fn is_blank(text: &str) -> bool {
    ["", "-", "n/a", "na", "unavailable"].contains(&&*text.to_ascii_lowercase())
}

/// A number with a decimal point or a decimal comma. Between semicolons, a comma never separates thousands.
fn number(text: &str, separator: u8) -> Result<Option<f64>, String> {
    let plain = match (text.rfind(','), text.rfind('.')) {
        (Some(comma), Some(point)) if comma < point => text.replace(',', ""),
        (Some(_), Some(_)) => text.replace('.', "").replace(',', "."),
        (Some(comma), None) => {
            let (decimal, whole) = (text.replace(',', "."), text.replace(',', ""));
            let may_be_thousands = text.len() - comma == 4 && comma <= 3 && !text.starts_with('0');
            if may_be_thousands && separator != b';' && whole.parse::<u64>().is_ok() {
                return Err(format!("is `{text}`, which may mean {decimal} or {whole}; write one of them"));
            }
            decimal
        }
        (None, _) => text.to_owned(),
    };
    Ok(plain.parse().ok().filter(|number: &f64| number.is_finite() && *number >= 0.0))
}

pub(super) fn price(text: &str, separator: u8) -> Result<Price, String> {
    let amount = number(&without_unit(text), separator).map_err(|why| format!("the price {why}"))?;
    let price = amount.filter(|amount| *amount < PRICE_MAX).map(price_of);
    price.ok_or_else(|| format!("the price is `{text}`, which is not a number such as `0.192`"))
}

/// Spreadsheets write units in any case, and with a `B`.
fn as_kubernetes_writes(resource: &str, unit: &str) -> String {
    let upper = unit.to_ascii_uppercase();
    match upper.as_str() {
        "VCPU" | "VCPUS" => String::new(),
        "K" => "k".to_owned(),
        "M" => unit.to_owned(),
        // Clouds mean powers of 1024 when they give memory in these.
        "GB" | "MB" if resource == "memory" => upper.replace('B', "i"),
        _ => upper.replace("IB", "i").replace('I', "i"),
    }
}

/// `4`, `500m`, `16Gi` or `16 GiB`. `unit` is that of the column, for a number that has none.
pub(super) fn amount(resource: &str, text: &str, unit: &str, separator: u8) -> Result<f64, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = Some(&text[digits.len()..]).filter(|own| !own.is_empty()).unwrap_or(unit);
    let digits = digits.trim();
    let is_bytes = matches!(resource, "memory" | "ephemeral-storage");
    let factor = suffix(&as_kubernetes_writes(resource, unit)).map(|nanos| nanos as f64 / NANO as f64);
    let amount = number(digits, separator).map_err(|why| format!("{resource} {why}"))?;
    match amount.zip(factor).map(|(amount, factor)| amount * factor).filter(|amount| *amount < AMOUNT_MAX) {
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
