//! Quantities of resources, as Ray's users and Kubernetes write them.

use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::{Code, suggest};
use crate::reader::slips::number_hint;
use crate::reader::yaml::Value;
use ostler_model::Quantity;
use ostler_model::kube::quantity::{NANO, nanos};

/// Kubernetes names its own resources without a `/`, and those of devices with one.
pub(crate) fn node_resource(at: &Cursor<'_>) -> Option<Quantity> {
    const OWN: [&str; 4] = ["cpu", "memory", "pods", "ephemeral-storage"];
    let counts_nodes = at.key == "nodes" && at.is_under("limits") && at.is_under("pools");
    if !counts_nodes && !OWN.contains(&at.key) && !at.key.starts_with("hugepages-") && !at.key.contains('/') {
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
        Value::Integer(_) => {
            let n = at.clamped(at.integer("a quantity")?, i128::MIN, 1_000_000_000_000_000_000);
            (n.to_string(), Some(Quantity::ten_thousandths(n.saturating_mul(10_000))))
        }
        Value::Decimal(text) => (text.clone(), decimal(text)),
        // YAML 1.1 reads `16e9` as text.
        Value::Text(text) => (text.clone(), with_unit(text).or_else(|| exponent(text))),
        _ => return at.mismatch("a quantity", ""),
    };
    match quantity {
        Some(quantity) if (Quantity::ZERO..=MOST).contains(&quantity) => {
            check_size(at, &text, quantity);
            Some(quantity)
        }
        Some(_) => at.out_of_range(0, "10^18"),
        None => {
            let usual = "write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`";
            let hint =
                Some(&text).filter(|_| at.node.is_some_and(|node| matches!(node.value, Value::Text(_))));
            let hint = hint
                .and_then(|text| unit_hint(text).or_else(|| number_hint(text)))
                .unwrap_or(usual.to_owned());
            at.error(Code::BadForm, format!("{at}: `{text}` is not a valid quantity"), hint);
            None
        }
    }
}

/// `16GB` and `500m` as their number and their unit.
fn split_unit(text: &str) -> (&str, &str) {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    (number.trim_end(), &text[number.len()..])
}

/// For units of bytes in another case, such as Docker's `16g`.
fn unit_hint(text: &str) -> Option<String> {
    let (number, unit) = split_unit(text);
    if unit == "m" {
        return None;
    }
    let prefix = unit
        .to_ascii_uppercase()
        .chars()
        .next()
        .filter(|prefix| "MGT".contains(*prefix) && unit.len() <= 3)?;
    number.parse::<Quantity>().ok()?;
    Some(format!("write `{number}{prefix}i` for powers of 1024, or `{number}{prefix}` for powers of 1000"))
}

/// Warns of amounts that no machine has, because a unit is missing or has the wrong case.
fn check_size(at: &Cursor<'_>, text: &str, amount: Quantity) {
    let name = at.key.to_ascii_lowercase();
    let is_bytes = matches!(&*name, "memory" | "object_store_memory" | "ephemeral-storage")
        || name.starts_with("hugepages-");
    let is_count = name == "cpu" || name == "gpu" || name.ends_with("/gpu");
    let (number, unit) = split_unit(text);
    let (reading, hint) = match unit {
        _ if amount.is_zero() => return,
        "m" if is_bytes && amount < Quantity::units(1 << 20) => {
            (format!("{amount} bytes"), format!("`m` means thousandths; write `{number}Mi` for mebibytes"))
        }
        "" if is_bytes && amount < Quantity::units(1 << 20) => {
            let hint = match at.file.is_for_ray_up.get() {
                true => format!("write `{}` for {number} GiB", amount.times(1 << 30)),
                false => format!("add a unit, as in `{number}Gi` or `{number}Mi`"),
            };
            (format!("{amount} bytes"), hint)
        }
        _ if is_count && amount >= Quantity::units(1_000_000) && !unit.is_empty() => {
            (amount.to_string(), format!("write `{number}m` for thousandths, or `{number}` for whole ones"))
        }
        "" if at.key == "cpu" && amount >= Quantity::units(2000) && !at.is_under("limits") => {
            (format!("{amount} cores"), format!("write `{number}m` for thousandths of a core"))
        }
        _ => return,
    };
    at.warning(Code::Unlikely, format!("{at}: `{text}` means {reading}"), hint);
}

/// Ray takes every name that it does not know for a custom resource, which ordinary tasks never ask for.
pub(crate) fn check_ray_names(resources: &Cursor<'_>) {
    for at in resources.entries().into_iter().flatten() {
        let meant = match at.key.to_ascii_lowercase().replace('-', "_").as_str() {
            "cpu" | "cpus" | "num_cpus" | "vcpu" | "vcpus" | "cores" => "CPU",
            "gpu" | "gpus" | "num_gpus" | "nvidia.com/gpu" | "amd.com/gpu" => "GPU",
            "tpu" | "tpus" | "google.com/tpu" => "TPU",
            "memory" | "mem" | "ram" => "memory",
            "object_store_memory" => "object_store_memory",
            "neuron_cores" | "aws.amazon.com/neuroncore" => "neuron_cores",
            _ => continue,
        };
        if !resources.key(meant).is_set() {
            let message = format!(
                "{at} is a custom resource to Ray, so work that needs `{meant}` does not launch these machines"
            );
            at.file.warning(Code::Unlikely, at.key_at, message, format!("write `{meant}`"));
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

/// Kubernetes' suffixes, and the same with a `B`. An amount that cannot be held exactly is refused.
pub(crate) fn with_unit(text: &str) -> Option<Quantity> {
    const NANOS_IN_A_PART: i128 = NANO / 10_000;
    let (number, unit) = split_unit(text);
    let unit = match unit {
        "KB" => "k",
        "MB" | "GB" | "TB" | "KiB" | "MiB" | "GiB" | "TiB" => unit.trim_end_matches('B'),
        _ => unit,
    };

    let amount = nanos(&format!("{number}{unit}")).ok()?;
    (amount % NANOS_IN_A_PART == 0).then(|| Quantity::ten_thousandths(amount / NANOS_IN_A_PART))
}
