//! AWS's Price List, and SkyPilot's catalogues.

use super::{Kept, Quote, number};
use crate::ec2;
use crate::prices::Capacity;
use crate::table::split;
use ostler_model::kube::ARCH;
use std::collections::BTreeMap;
use std::io::{BufRead, Read};

const LINE_BYTES_MAX: usize = 1 << 20;

/// The row of an ordinary Linux machine has these cells, as far as the list has the columns.
const ORDINARY: [(&str, &str); 9] = [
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

pub(super) fn aws(source: &mut dyn BufRead) -> Result<Kept, String> {
    let mut kept = Kept::default();
    each_row(source, "PricePerUnit", &["Linux", "Shared", "OnDemand"], |row| {
        if ORDINARY.iter().any(|(title, value)| row.0.get(title).is_some_and(|cell| cell != value)) {
            return Ok(());
        }

        let name = row.cell("Instance Type");
        let mut quote = Quote { price: number(row.cell("PricePerUnit"))?, ..Quote::default() };
        if ec2::facts(name).is_none() {
            quote.size = size(row.cell("vCPU"), row.cell("Memory").trim_end_matches(" GiB"));
        }
        kept.add((name.to_owned(), Capacity::OnDemand, format!("{}*", row.cell("Region Code"))), quote)
    })?;
    Ok(kept)
}

/// Its zones on AWS are ids, which each account has other names for. So a region counts at the price of its dearest zone.
pub(super) fn skypilot(source: &mut dyn BufRead) -> Result<Kept, String> {
    let mut kept = Kept::default();
    each_row(source, "InstanceType", &[], |row| {
        let name = row.cell("InstanceType");
        let mut quote = Quote::default();
        if ec2::facts(name).is_none() {
            quote.size = size(row.cell("vCPUs"), row.cell("MemoryGiB"));
            quote.extras.extend(gpus(row.cell("AcceleratorName"), number(row.cell("AcceleratorCount"))?));
            quote.extras.extend((row.cell("Arch") == "arm64").then(|| format!("{ARCH}=arm64")));
        }

        for (title, capacity) in [("Price", Capacity::OnDemand), ("SpotPrice", Capacity::Spot)] {
            let sale = (name.to_owned(), capacity, format!("{}*", row.cell("Region")));
            kept.add(sale, Quote { price: number(row.cell(title))?, ..quote.clone() })?;
        }
        Ok(())
    })?;
    Ok(kept)
}

fn size(cores: &str, gibibytes: &str) -> Option<(f64, f64)> {
    number(cores).ok().zip(number(gibibytes).ok()).filter(|&(cores, memory)| cores > 0.0 && memory > 0.0)
}

/// A part of a GPU is not offered to pods, and neither are accelerators of other makers.
fn gpus(model: &str, count: f64) -> Option<String> {
    let is_any_of = |names: &[&str]| names.iter().any(|name| model.to_lowercase().starts_with(name));
    if count < 1.0 || is_any_of(&["tpu", "gaudi", "inferentia", "trainium"]) {
        return None;
    }

    let maker = if is_any_of(&["mi", "radeon", "amd"]) { "amd" } else { "nvidia" };
    Some(format!("{maker}.com/gpu={}", count.floor()))
}

/// Cells by the titles of their columns.
struct Row<'t>(BTreeMap<&'t str, String>);

impl Row<'_> {
    fn cell(&self, title: &str) -> &str {
        self.0.get(title).map_or("", String::as_str)
    }
}

/// The header is the first line with `title`. Rows that lack one of the `words` are skipped without being split.
fn each_row(
    source: &mut dyn BufRead,
    title: &str,
    words: &[&str],
    mut read: impl FnMut(Row<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let mut titles = Vec::new();
    for (number, line) in (1_u64..).zip(std::iter::from_fn(|| next_line(source).transpose())) {
        let here = |why: String| format!("line {number}: {why}");
        let line = line.map_err(here)?;
        if titles.is_empty() && line.contains(title) {
            titles = split(&line, b',');
            continue;
        }
        if titles.is_empty() || line.trim().is_empty() || !words.iter().all(|word| line.contains(word)) {
            continue;
        }

        let cells = split(&line, b',');
        if cells.len() != titles.len() {
            return Err(here(format!("it has {} cells, but the header has {}", cells.len(), titles.len())));
        }
        read(Row(titles.iter().map(String::as_str).zip(cells).collect())).map_err(here)?;
    }
    Ok(())
}

fn next_line(source: &mut dyn BufRead) -> Result<Option<String>, String> {
    let mut line = String::new();
    match source.take(LINE_BYTES_MAX as u64).read_line(&mut line).map_err(|error| error.to_string())? {
        0 => Ok(None),
        LINE_BYTES_MAX => Err("it is longer than 1 MiB".to_owned()),
        _ => Ok(Some(line)),
    }
}
