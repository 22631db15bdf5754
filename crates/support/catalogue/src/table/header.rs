//! Parses price tables that have a header row. The columns are recognized by their titles, which vary between clouds
//! and price comparison sites, so titles are matched in lower case and without spaces or punctuation.

use super::cells;
use super::numbers::NumberReader;
use super::row::{Row, is_resource};
use crate::prices::CapacityType;

/// The titles of the column with the instance type's name, in order of preference.
const NAME_TITLES: [&str; 12] = [
    "instancetype",
    "apiname",
    "machinetype",
    "instancetypes",
    "vmsize",
    "instancename",
    "instance",
    "name",
    "type",
    "machine",
    "sku",
    "size",
];
const ZONE_TITLES: [&str; 3] = ["zone", "availabilityzone", "az"];
const CAPACITY_TITLES: [&str; 6] =
    ["capacitytype", "capacity", "market", "lifecycle", "purchaseoption", "type"];
const CPU_TITLES: [&str; 5] = ["cpu", "cpus", "vcpu", "vcpus", "cores"];
const MEMORY_TITLE_PREFIXES: [&str; 3] = ["mem", "ram", "instancememory"];
/// Words that mark a column as a price.
const PRICE_WORDS: [&str; 8] = ["price", "cost", "hour", "ondemand", "spot", "usd", "eur", "rate"];
/// Words that mark a price as being for a period other than an hour.
const OTHER_PERIOD_WORDS: [&str; 6] = ["month", "year", "annual", "daily", "perday", "persecond"];
/// Words that mark a price as being for something other than one Linux machine.
const OTHER_PRODUCT_WORDS: [&str; 6] = ["windows", "rhel", "sles", "percpu", "pervcpu", "pergib"];

/// The indices of the recognized columns.
pub(super) struct Header {
    /// All titles, as they are written.
    titles: Vec<String>,
    name: usize,
    prices: Vec<PriceColumn>,
    cpu: Option<usize>,
    memory: Option<MemoryColumn>,
    zone: Option<usize>,
    capacity: Option<usize>,
}

struct PriceColumn {
    index: usize,
    /// The capacity type that the title names, if any.
    capacity: Option<CapacityType>,
}

struct MemoryColumn {
    index: usize,
    /// The unit that the title names, as a Kubernetes suffix. It is empty if the title names none.
    unit: &'static str,
}

/// Reduces a title to lower-case letters and digits, so that `On-Demand ($)` becomes `ondemand`.
fn normalize(title: &str) -> String {
    title.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase()
}

fn contains_any(title: &str, words: &[&str]) -> bool {
    words.iter().any(|word| title.contains(word))
}

/// Whether a normalized title is that of an hourly price for one Linux machine.
fn is_hourly_linux_price(title: &str) -> bool {
    contains_any(title, &PRICE_WORDS)
        && !contains_any(title, &OTHER_PERIOD_WORDS)
        && !contains_any(title, &OTHER_PRODUCT_WORDS)
}

/// The unit at the end of a memory column's normalized title, such as `Gi` for `memorygb`.
fn memory_unit(title: &str) -> &'static str {
    let units = [("mib", "Mi"), ("mb", "Mi"), ("gib", "Gi"), ("gb", "Gi")];
    units.iter().find(|(ending, _)| title.ends_with(ending)).map_or("", |(_, unit)| unit)
}

/// Fails if a title announces prices for a period other than an hour.
pub(super) fn check_period(title: &str) -> Result<(), String> {
    let words = normalize(title);
    if contains_any(&words, &OTHER_PERIOD_WORDS)
        && contains_any(&words, &PRICE_WORDS)
        && !words.contains("hour")
    {
        return Err(format!("the prices must be per hour, but the title is `{}`", title.trim()));
    }
    Ok(())
}

impl Header {
    /// Recognizes the columns. Returns `None` if the cells are not a header, because there is no title for a name or
    /// none for a price. Returns an error if none of the prices is an hourly one for a Linux machine.
    pub(super) fn parse(titles: &[String]) -> Option<Result<Self, String>> {
        let normalized: Vec<String> = titles.iter().map(|title| normalize(title)).collect();
        let name = NAME_TITLES.iter().find_map(|name| normalized.iter().position(|title| title == name))?;
        let find_column = |matches: fn(&str) -> bool| {
            (0..normalized.len()).find(|&index| index != name && matches(&normalized[index]))
        };
        let first_price = find_column(|title| contains_any(title, &PRICE_WORDS))?;

        // Use an on-demand column, or else one that names no capacity type. A spot column may come in addition.
        let mut prices = Vec::new();
        if let Some(index) = find_column(|title| is_hourly_linux_price(title) && title.contains("ondemand")) {
            prices.push(PriceColumn { index, capacity: Some(CapacityType::OnDemand) });
        } else if let Some(index) =
            find_column(|title| is_hourly_linux_price(title) && !contains_any(title, &["spot", "reserved"]))
        {
            prices.push(PriceColumn { index, capacity: None });
        }
        if let Some(index) = find_column(|title| is_hourly_linux_price(title) && title.contains("spot")) {
            prices.push(PriceColumn { index, capacity: Some(CapacityType::Spot) });
        }
        if prices.is_empty() {
            return Some(Err(format!(
                "the prices must be per hour, but the title is `{}`",
                titles[first_price]
            )));
        }

        let memory =
            find_column(|title| MEMORY_TITLE_PREFIXES.iter().any(|prefix| title.starts_with(prefix)));
        Some(Ok(Self {
            name,
            prices,
            cpu: find_column(|title| CPU_TITLES.contains(&title)),
            memory: memory.map(|index| MemoryColumn { index, unit: memory_unit(&normalized[index]) }),
            zone: find_column(|title| ZONE_TITLES.contains(&title)),
            capacity: find_column(|title| CAPACITY_TITLES.contains(&title)),
            titles: titles.to_vec(),
        }))
    }

    /// Parses the cells of one line into one [`Row`] for each price that it has. Unrecognized columns are ignored.
    pub(super) fn parse_line(&self, line: &[String], numbers: &mut NumberReader) -> Result<Vec<Row>, String> {
        // With whitespace as the separator, a line with a different number of cells cannot be matched to the columns.
        // Parse it as in a table without a header.
        if numbers.separator == b' ' && line.len() != self.titles.len() {
            return Row::parse_positional(line, numbers).map(|row| vec![row]);
        }

        // Only units and `KEY=VALUE` pairs may follow the last column.
        let has_surplus_cells =
            line.iter().skip(self.titles.len()).any(|cell| !cells::is_unit(cell) && !cell.contains('='));
        let ends_before_prices = self.prices.iter().all(|column| column.index >= line.len());
        if has_surplus_cells || ends_before_prices {
            return Err(format!("it has {} cells, but the header has {}", line.len(), self.titles.len()));
        }

        let Some(name) = cell_at(line, self.name) else { return Ok(Vec::new()) };
        let template = self.parse_attributes(name, line, numbers)?;

        let mut rows = Vec::new();
        for column in &self.prices {
            let Some(text) = cell_at(line, column.index) else { continue };
            let mut row = Row { price: cells::parse_price(text, numbers)?, ..template.clone() };
            row.market.capacity = column.capacity.or(row.market.capacity);
            rows.push(row);
        }
        Ok(rows)
    }

    /// Parses everything in a line except its prices.
    fn parse_attributes(
        &self,
        name: &str,
        line: &[String],
        numbers: &mut NumberReader,
    ) -> Result<Row, String> {
        let cell = |index| cell_at(line, index);
        let mut row = Row::new(name)?;

        if let Some(cpu) = self.cpu.and_then(cell)
            && let Some(column) = &self.memory
            && let Some(memory) = cell(column.index)
        {
            // The cell of a burstable type may read `2 vCPUs for a 4h 48m burst`.
            let cpu = cpu.split(" vCPU").next().unwrap_or(cpu);
            row.set_size(cpu, memory, column.unit, numbers)?;
        }
        if let Some(zone) = self.zone.and_then(cell) {
            row.set_zone(zone)?;
        }
        if let Some(capacity) = self.capacity.and_then(cell) {
            row.set_capacity(capacity)?;
        }

        // A resource can have its own column, such as `nvidia.com/gpu`. A `KEY=VALUE` cell overrides that.
        for (index, title) in self.titles.iter().enumerate() {
            if is_resource(title)
                && let Some(value) = cell(index)
            {
                row.set_attribute(title, value, numbers)?;
            }
        }
        for (key, value) in line.iter().filter_map(|cell| cell.split_once('=')) {
            row.set_attribute(key, value, numbers)?;
        }
        Ok(row)
    }
}

/// The cell at `index`, unless it is missing or blank.
fn cell_at(line: &[String], index: usize) -> Option<&str> {
    line.get(index).map(String::as_str).filter(|cell| !cells::is_blank(cell))
}
