//! Reads resource quantities in the notations of Ray and Kubernetes, and warns about likely mistakes in names and
//! units.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::hints::number_hint;
use crate::reader::yaml::Value;
use ostler_model::Quantity;
use ostler_model::kube::quantity::{NANO, parse_nanos};

/// Reads one entry of a Kubernetes resource list, such as `memory: 8Gi`. Returns `None` if Kubernetes would reject its
/// name or its quantity, which is reported.
pub(crate) fn read_node_resource(cursor: &Cursor<'_>) -> Option<Quantity> {
    const BUILT_IN: [&str; 4] = ["cpu", "memory", "pods", "ephemeral-storage"];

    // Extended resources, such as `nvidia.com/gpu`, have a `/`. The limits of a pool may also count `nodes`.
    let is_node_limit = cursor.key == "nodes" && cursor.is_under("limits") && cursor.is_under("pools");
    if !is_node_limit
        && !BUILT_IN.contains(&cursor.key)
        && !cursor.key.starts_with("hugepages-")
        && !cursor.key.contains('/')
    {
        let hint = match cursor.key.to_ascii_lowercase().as_str() {
            "gpu" | "gpus" => "did you mean `nvidia.com/gpu`?".to_owned(),
            lowercase => suggest(lowercase, BUILT_IN),
        };
        cursor.error_at_key(Code::UnknownChoice, format!("{cursor}: Kubernetes has no such resource"), hint);
        return None;
    }

    // Kubernetes does not accept units that end in `B`, such as `GB` and `GiB`.
    if let Value::Text(text) = &cursor.node?.value
        && let Some(number) = text.strip_suffix('B')
    {
        let hint = match number.strip_suffix('i') {
            Some(_) => format!("write `{number}`"),
            None => format!("write `{number}`, or `{number}i` for powers of 1024"),
        };
        cursor.error(
            Code::BadForm,
            format!("{cursor}: `{text}` is not a valid quantity in Kubernetes"),
            hint,
        );
        return None;
    }
    read_quantity(cursor)
}

/// Reads a quantity such as `4`, `0.5`, `8GiB`, `500m` or `8Gi`. Returns `None` if it is invalid, which is reported.
pub(crate) fn read_quantity(cursor: &Cursor<'_>) -> Option<Quantity> {
    /// The largest quantity. Ray stores quantities as floats, which skip whole numbers at this size.
    const MAX: Quantity = Quantity::units(1_000_000_000_000_000_000);

    let value = &cursor.node?.value;
    let (text, quantity) = match value {
        Value::Integer(_) => {
            // In a Ray cluster file, a larger amount is capped at `MAX` instead of being rejected.
            let n = cursor.clamp_for_ray(cursor.integer("a quantity")?, i128::MIN, 1_000_000_000_000_000_000);
            (n.to_string(), Some(Quantity::ten_thousandths(n.saturating_mul(10_000))))
        }
        Value::Decimal(text) => (text.clone(), parse_decimal(text)),
        // YAML 1.1 reads `16e9` as a string.
        Value::Text(text) => (text.clone(), parse_with_unit(text).or_else(|| parse_scientific(text))),
        _ => return cursor.mismatch("a quantity", ""),
    };

    let Some(quantity) = quantity else {
        let default_hint = "write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`";
        let hint = match value {
            Value::Text(text) => unit_hint(text).or_else(|| number_hint(text)),
            _ => None,
        };
        let message = format!("{cursor}: `{text}` is not a valid quantity");
        cursor.error(Code::BadForm, message, hint.unwrap_or(default_hint.to_owned()));
        return None;
    };
    if !(Quantity::ZERO..=MAX).contains(&quantity) {
        return cursor.out_of_range(0, "10^18");
    }

    warn_if_implausible(cursor, &text, quantity);
    Some(quantity)
}

/// Splits a quantity into its number and its unit: `16GB` becomes `("16", "GB")`.
fn split_unit(text: &str) -> (&str, &str) {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    (number.trim_end(), &text[number.len()..])
}

/// The hint for a byte unit in the wrong case, such as Docker's `16g`. `None` if the text has no such unit.
fn unit_hint(text: &str) -> Option<String> {
    let (number, unit) = split_unit(text);
    // `m` is a valid unit, and means thousandths.
    if unit == "m" {
        return None;
    }

    let prefix = unit.chars().next()?.to_ascii_uppercase();
    if !"MGT".contains(prefix) || unit.len() > 3 || number.parse::<Quantity>().is_err() {
        return None;
    }
    Some(format!("write `{number}{prefix}i` for powers of 1024, or `{number}{prefix}` for powers of 1000"))
}

/// Warns about an amount that no machine has, because its unit is missing or has the wrong case. For example,
/// `memory: 16` means 16 bytes, and `cpu: 500M` means 500 million cores.
fn warn_if_implausible(cursor: &Cursor<'_>, text: &str, amount: Quantity) {
    if amount.is_zero() {
        return;
    }

    let name = cursor.key.to_ascii_lowercase();
    let is_bytes = matches!(&*name, "memory" | "object_store_memory" | "ephemeral-storage")
        || name.starts_with("hugepages-");
    let is_count = name == "cpu" || name == "gpu" || name.ends_with("/gpu");
    let (number, unit) = split_unit(text);
    let (reading, hint) = match unit {
        "m" if is_bytes && amount < Quantity::units(1 << 20) => {
            (format!("{amount} bytes"), format!("`m` means thousandths; write `{number}Mi` for mebibytes"))
        }
        "" if is_bytes && amount < Quantity::units(1 << 20) => {
            // Ray does not accept units, so suggest a number of bytes there.
            let hint = if cursor.file.is_for_ray_up.get() {
                format!("write `{}` for {number} GiB", amount.times(1 << 30))
            } else {
                format!("add a unit, as in `{number}Gi` or `{number}Mi`")
            };
            (format!("{amount} bytes"), hint)
        }
        _ if is_count && amount >= Quantity::units(1_000_000) && !unit.is_empty() => {
            (amount.to_string(), format!("write `{number}m` for thousandths, or `{number}` for whole ones"))
        }
        // `cpu: 2000` probably means `2000m`, except in `limits`, which count the cores of many nodes.
        "" if cursor.key == "cpu" && amount >= Quantity::units(2000) && !cursor.is_under("limits") => {
            (format!("{amount} cores"), format!("write `{number}m` for thousandths of a core"))
        }
        _ => return,
    };
    cursor.warning(Code::Unlikely, format!("{cursor}: `{text}` means {reading}"), hint);
}

/// Warns about misspelled Ray resources, such as `cpu` for `CPU`. Ray treats any unknown name as a custom resource,
/// which ordinary tasks never request.
pub(crate) fn check_ray_names(resources: &Cursor<'_>) {
    for cursor in resources.entries().into_iter().flatten() {
        let ray_name = match cursor.key.to_ascii_lowercase().replace('-', "_").as_str() {
            "cpu" | "cpus" | "num_cpus" | "vcpu" | "vcpus" | "cores" => "CPU",
            "gpu" | "gpus" | "num_gpus" | "nvidia.com/gpu" | "amd.com/gpu" => "GPU",
            "tpu" | "tpus" | "google.com/tpu" => "TPU",
            "memory" | "mem" | "ram" => "memory",
            "object_store_memory" => "object_store_memory",
            "neuron_cores" | "aws.amazon.com/neuroncore" => "neuron_cores",
            _ => continue,
        };
        if !resources.key(ray_name).is_set() {
            let message = format!(
                "{cursor} is a custom resource to Ray, so work that needs `{ray_name}` does not launch these machines"
            );
            cursor.warning_at_key(Code::Unlikely, message, format!("write `{ray_name}`"));
        }
    }
}

/// Parses a non-negative quantity from a Kubernetes object, such as `1500m`, `0.5`, `8Gi` or `1e3`.
pub(crate) fn parse_kubernetes_quantity(text: &str) -> Option<Quantity> {
    parse_with_unit(text).or_else(|| parse_decimal(text)).filter(|quantity| *quantity >= Quantity::ZERO)
}

/// Parses a number with a decimal point. It is exact, unless the number has an exponent.
fn parse_decimal(text: &str) -> Option<Quantity> {
    if text.contains(['e', 'E']) {
        return parse_scientific(text);
    }

    // Normalize YAML's forms `+1.50`, `5.` and `.5`.
    let trimmed = text.strip_prefix('+').unwrap_or(text).trim_end_matches('0');
    let trimmed = trimmed.strip_suffix('.').unwrap_or(trimmed);
    if trimmed.starts_with('.') { format!("0{trimmed}").parse().ok() } else { trimmed.parse().ok() }
}

/// Parses a number with an exponent, such as `16e9`. Returns `None` for a number without one.
fn parse_scientific(text: &str) -> Option<Quantity> {
    if !text.contains(['e', 'E']) {
        return None;
    }
    Quantity::from_f64(text.parse().ok()?)
}

/// Parses a number with an optional Kubernetes suffix. Byte units may also end in `B`, as in `8GiB`. Returns `None` for
/// an amount that needs more than the four decimals of a [`Quantity`].
pub(crate) fn parse_with_unit(text: &str) -> Option<Quantity> {
    const NANOS_PER_TEN_THOUSANDTH: i128 = NANO / 10_000;
    let (number, unit) = split_unit(text);
    let unit = match unit {
        "KB" => "k",
        "MB" | "GB" | "TB" | "KiB" | "MiB" | "GiB" | "TiB" => unit.trim_end_matches('B'),
        _ => unit,
    };

    let amount = parse_nanos(&format!("{number}{unit}")).ok()?;
    (amount % NANOS_PER_TEN_THOUSANDTH == 0)
        .then(|| Quantity::ten_thousandths(amount / NANOS_PER_TEN_THOUSANDTH))
}
