//! Tables, requirements and live prices.

mod exports;
mod live;
mod offerings;
mod tables;

use ostler_catalogue::{CapacityType, Catalogue, Prices};

fn with_table(table: &str) -> Catalogue {
    Catalogue { is_ec2: true, own: Prices::parse(table).expect("a table").into(), ..Catalogue::default() }
}

/// `0.1008 built-in`
fn price(catalogue: &Catalogue, name: &str, capacity: CapacityType, zone: &str) -> String {
    let priced = catalogue.price(&catalogue.instance_type(name), capacity, zone);
    format!("{} {}", priced.price, priced.source.name())
}

/// Metrics as Karpenter's provider for AWS exports them, for types of 2 cores and 8 GiB. Each row is a type, a capacity type, a
/// zone, a price, and whether it is available.
fn metrics(rows: &[(&str, &str, &str, f64, bool)]) -> String {
    let mut text = String::from("# TYPE karpenter_cloudprovider_instance_type_cpu_cores gauge\n");
    for (name, capacity, zone, price, is_available) in rows {
        let of_type = format!("{{instance_type=\"{name}\"}}");
        let labels = format!("{{capacity_type=\"{capacity}\",instance_type=\"{name}\",zone=\"{zone}\"}}");
        for sample in [
            format!("cpu_cores{of_type} 2"),
            format!("memory_bytes{of_type} 8.589934592e+09"),
            format!("offering_available{labels} {}", u8::from(*is_available)),
            format!("offering_price_estimate{labels} {price}"),
        ] {
            text.push_str(&format!("karpenter_cloudprovider_instance_type_{sample}\n"));
        }
    }
    text
}
