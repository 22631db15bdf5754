//! Streams the CSV formats of downloaded price lists: the AWS Price List, and SkyPilot's catalogues.
//!
//! The two readers pick the prices of plain Linux machines out of a list, as [`SelectedPrices`]. A [`Quote`] is one
//! price, with the size of its instance type. The parent module writes the selection as a table in Ostler's own format.

use super::{OfferingKey, Quote, SelectedPrices, Size, parse_number};
use crate::ec2;
use crate::prices::CapacityType;
use crate::table::split;
use ostler_model::kube::ARCH;
use std::collections::BTreeMap;
use std::io::{BufRead, Read};

const LINE_BYTES_MAX: usize = 1 << 20;

/// The cell values that identify a plain on-demand Linux machine in the AWS Price List. Missing columns are ignored.
const PLAIN_LINUX_CELLS: [(&str, &str); 9] = [
    ("TermType", "OnDemand"),
    ("MarketOption", "OnDemand"),
    ("Unit", "Hrs"),
    ("Operating System", "Linux"),
    ("Tenancy", "Shared"),
    ("CapacityStatus", "Used"),
    ("Pre Installed S/W", "NA"),
    ("License Model", "No License required"),
    ("Location Type", "AWS Region"),
];

/// Reads the on-demand Linux prices of each region from the AWS Price List.
pub(super) fn read_aws_price_list(source: &mut dyn BufRead) -> Result<SelectedPrices, String> {
    let mut selected = SelectedPrices::default();
    for_each_row(source, "PricePerUnit", &["Linux", "Shared", "OnDemand"], |row| {
        // Skip a row for any other product, such as Windows or a dedicated host.
        if PLAIN_LINUX_CELLS.iter().any(|(title, value)| row.0.get(title).is_some_and(|cell| cell != value)) {
            return Ok(());
        }

        let name = row.cell("Instance Type");
        let mut quote = Quote { price: parse_number(row.cell("PricePerUnit"))?, ..Quote::default() };
        // The built-in data is more precise, so the size is taken only for types that are not built in.
        if ec2::spec(name).is_none() {
            quote.size = parse_size(row.cell("vCPU"), row.cell("Memory").trim_end_matches(" GiB"));
        }
        selected.add(OfferingKey::in_region(name, CapacityType::OnDemand, row.cell("Region Code")), quote)
    })?;
    Ok(selected)
}

/// Reads on-demand and spot prices from a SkyPilot catalogue. Its AWS zones are ids, which map to different names in
/// each account. So prices are keyed by region, and `SelectedPrices::add` keeps that of the most expensive zone.
pub(super) fn read_skypilot_catalogue(source: &mut dyn BufRead) -> Result<SelectedPrices, String> {
    let mut selected = SelectedPrices::default();
    for_each_row(source, "InstanceType", &[], |row| {
        let name = row.cell("InstanceType");
        let mut quote = Quote::default();
        // For a type that is not built in, also take its size, and `KEY=VALUE` cells for its GPUs and architecture.
        if ec2::spec(name).is_none() {
            quote.size = parse_size(row.cell("vCPUs"), row.cell("MemoryGiB"));
            if let Some(gpus) =
                gpu_resource(row.cell("AcceleratorName"), parse_number(row.cell("AcceleratorCount"))?)
            {
                quote.extras.push(gpus);
            }
            if row.cell("Arch") == "arm64" {
                quote.extras.push(format!("{ARCH}=arm64"));
            }
        }

        for (title, capacity) in [("Price", CapacityType::OnDemand), ("SpotPrice", CapacityType::Spot)] {
            let key = OfferingKey::in_region(name, capacity, row.cell("Region"));
            selected.add(key, Quote { price: parse_number(row.cell(title))?, ..quote.clone() })?;
        }
        Ok(())
    })?;
    Ok(selected)
}

/// Returns `None` unless both cells are positive numbers.
fn parse_size(cores: &str, gibibytes: &str) -> Option<Size> {
    let size = Size { cores: parse_number(cores).ok()?, gibibytes: parse_number(gibibytes).ok()? };
    (size.cores > 0.0 && size.gibibytes > 0.0).then_some(size)
}

/// Formats a type's GPUs as a table cell, such as `nvidia.com/gpu=4`. Returns `None` for a fraction of a GPU and for
/// other kinds of accelerators, which pods cannot request as GPUs.
fn gpu_resource(model: &str, count: f64) -> Option<String> {
    let is_any_of = |names: &[&str]| names.iter().any(|name| model.to_lowercase().starts_with(name));
    if count < 1.0 || is_any_of(&["tpu", "gaudi", "inferentia", "trainium"]) {
        return None;
    }

    // `mi` is AMD Instinct, such as the MI300.
    let vendor = if is_any_of(&["mi", "radeon", "amd"]) { "amd" } else { "nvidia" };
    Some(format!("{vendor}.com/gpu={}", count.floor()))
}

/// The cells of one row, by the titles of their columns.
struct Row<'t>(BTreeMap<&'t str, String>);

impl Row<'_> {
    fn cell(&self, title: &str) -> &str {
        self.0.get(title).map_or("", String::as_str)
    }
}

/// Calls `read` for each row below the header, which is the first line that contains `header_marker`. For speed, lines
/// that do not contain all `required_words` are skipped without being split.
fn for_each_row(
    source: &mut dyn BufRead,
    header_marker: &str,
    required_words: &[&str],
    mut read: impl FnMut(Row<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let mut titles = Vec::new();
    for (line_number, line) in (1_u64..).zip(std::iter::from_fn(|| next_line(source).transpose())) {
        let with_line_number = |reason: String| format!("line {line_number}: {reason}");
        let line = line.map_err(with_line_number)?;
        if titles.is_empty() && line.contains(header_marker) {
            titles = split(&line, b',');
            continue;
        }
        if titles.is_empty()
            || line.trim().is_empty()
            || !required_words.iter().all(|word| line.contains(word))
        {
            continue;
        }

        let cells = split(&line, b',');
        if cells.len() != titles.len() {
            return Err(with_line_number(format!(
                "it has {} cells, but the header has {}",
                cells.len(),
                titles.len()
            )));
        }
        read(Row(titles.iter().map(String::as_str).zip(cells).collect())).map_err(with_line_number)?;
    }
    Ok(())
}

/// Reads one line of limited length. Returns `None` at the end of the input.
fn next_line(source: &mut dyn BufRead) -> Result<Option<String>, String> {
    let mut line = String::new();
    match source.take(LINE_BYTES_MAX as u64).read_line(&mut line).map_err(|error| error.to_string())? {
        0 => Ok(None),
        LINE_BYTES_MAX => Err("it is longer than 1 MiB".to_owned()),
        _ => Ok(Some(line)),
    }
}
