//! Quantities of resources, as Ray's users and Kubernetes write them.

use crate::cursor::Cursor;
use crate::diagnostic::{Code, suggest};
use crate::yaml::Value;
use ostler_model::Quantity;

/// Kubernetes names its own resources without a `/`, and those of devices with one.
pub(crate) fn node_resource(at: &Cursor<'_>) -> Option<Quantity> {
    const OWN: [&str; 4] = ["cpu", "memory", "pods", "ephemeral-storage"];
    if !OWN.contains(&at.key) && !at.key.starts_with("hugepages-") && !at.key.contains('/') {
        let hint = match at.key.to_ascii_lowercase().as_str() {
            "gpu" | "gpus" => "did you mean `nvidia.com/gpu`?".to_owned(),
            lower => suggest(lower, OWN),
        };
        at.file.error(Code::UnknownChoice, at.key_at, format!("{at}: Kubernetes has no such resource"), hint);
        return None;
    }
    if let Value::Text(text) = &at.node?.value
        && let Some(number) = text.strip_suffix('B')
    {
        let hint = match number.strip_suffix('i') {
            Some(_) => format!("write `{number}`"),
            None => format!("write `{number}`, or `{number}i` for powers of 1024"),
        };
        at.error(Code::BadForm, format!("{at}: `{text}` is not a valid quantity in Kubernetes"), hint);
        return None;
    }
    quantity(at)
}

/// `4`, `0.5`, `8GiB`, and as Kubernetes writes them `500m` and `8Gi`.
pub(crate) fn quantity(at: &Cursor<'_>) -> Option<Quantity> {
    /// Beyond it Ray's own floats skip whole numbers.
    const MOST: Quantity = Quantity::units(1_000_000_000_000_000_000);
    let (text, quantity) = match &at.node?.value {
        Value::Integer(n) => (n.to_string(), Some(Quantity::ten_thousandths(n.saturating_mul(10_000)))),
        Value::Decimal(text) => (text.clone(), decimal(text)),
        // YAML 1.1 reads `16e9` as text.
        Value::Text(text) => (text.clone(), with_unit(text).or_else(|| exponent(text))),
        _ => return at.mismatch("a quantity", ""),
    };
    match quantity {
        Some(quantity) if (Quantity::ZERO..=MOST).contains(&quantity) => Some(quantity),
        Some(_) => at.out_of_range(0, "10^18"),
        None => {
            let hint = "write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`";
            at.error(Code::BadForm, format!("{at}: `{text}` is not a valid quantity"), hint);
            None
        }
    }
}

/// As in Kubernetes' own objects: `1500m`, `0.5`, `8Gi`, `1e3`.
pub(crate) fn kubernetes_quantity(text: &str) -> Option<Quantity> {
    with_unit(text).or_else(|| decimal(text)).filter(|quantity| *quantity >= Quantity::ZERO)
}

fn decimal(text: &str) -> Option<Quantity> {
    let plain = text.strip_prefix('+').unwrap_or(text).trim_end_matches('0');
    let plain = plain.strip_suffix('.').unwrap_or(plain);
    let exact = if plain.starts_with('.') { format!("0{plain}").parse() } else { plain.parse() };
    exact.ok().filter(|_| !text.contains(['e', 'E'])).or_else(|| exponent(text))
}

fn exponent(text: &str) -> Option<Quantity> {
    text.parse().ok().and_then(Quantity::from_f64).filter(|_| text.contains(['e', 'E']))
}

pub(crate) fn with_unit(text: &str) -> Option<Quantity> {
    const UNITS: [(&str, u64); 19] = [
        ("KiB", 1 << 10),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
        ("TiB", 1 << 40),
        ("KB", 1_000),
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
        ("TB", 1_000_000_000_000),
        // As Kubernetes writes them.
        ("Ki", 1 << 10),
        ("Mi", 1 << 20),
        ("Gi", 1 << 30),
        ("Ti", 1 << 40),
        ("Pi", 1 << 50),
        ("k", 1_000),
        ("M", 1_000_000),
        ("G", 1_000_000_000),
        ("T", 1_000_000_000_000),
        ("P", 1_000_000_000_000_000),
        ("", 1),
    ];
    let thousandths = || {
        let count: i128 = text.strip_suffix('m')?.parse().ok()?;
        Some(Quantity::ten_thousandths(count.checked_mul(10)?))
    };
    let number = |(unit, each): &(&str, u64)| {
        Some(text.strip_suffix(unit)?.trim_end().parse::<Quantity>().ok()?.times(*each))
    };
    UNITS.iter().find_map(number).or_else(thousandths)
}
