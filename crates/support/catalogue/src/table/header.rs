//! Tables whose columns have titles.

use super::cells;
use super::row::{Row, is_resource};
use crate::prices::Capacity;

/// Titles in lower case and without punctuation. Of those for the name, the first that a table has counts.
const NAMES: [&str; 12] = [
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
const ZONES: [&str; 3] = ["zone", "availabilityzone", "az"];
const CAPACITIES: [&str; 6] = ["capacitytype", "capacity", "market", "lifecycle", "purchaseoption", "type"];
const PRICES: [&str; 8] = ["price", "cost", "hour", "ondemand", "spot", "usd", "eur", "rate"];
const OTHER_PERIODS: [&str; 6] = ["month", "year", "annual", "daily", "perday", "persecond"];
/// Prices of something else than one Linux machine.
const OTHER_PRICES: [&str; 6] = ["windows", "rhel", "sles", "percpu", "pervcpu", "pergib"];

/// Which column has what.
pub(super) struct Header {
    titles: Vec<String>,
    name: usize,
    /// A column may be for one capacity type.
    prices: Vec<(usize, Option<Capacity>)>,
    cpu: Option<usize>,
    /// With the unit that the title names.
    memory: Option<(usize, &'static str)>,
    zone: Option<usize>,
    capacity: Option<usize>,
}

fn plain(title: &str) -> String {
    title.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase()
}

fn has_any(title: &str, words: &[&str]) -> bool {
    words.iter().any(|word| title.contains(word))
}

/// Refuses a title that announces prices for another time than an hour.
pub(super) fn check_period(title: &str) -> Result<(), String> {
    let words = plain(title);
    if has_any(&words, &OTHER_PERIODS) && has_any(&words, &PRICES) && !words.contains("hour") {
        return Err(format!("the prices must be per hour, but the title is `{}`", title.trim()));
    }
    Ok(())
}

impl Header {
    /// `None` if these are not the titles of a name and a price.
    pub(super) fn read(titles: &[String]) -> Option<Result<Self, String>> {
        let plain: Vec<String> = titles.iter().map(|title| plain(title)).collect();
        let name = NAMES.iter().find_map(|name| plain.iter().position(|title| title == name))?;
        let others = || plain.iter().map(String::as_str).enumerate().filter(|(column, _)| *column != name);
        let find =
            |is_it: &dyn Fn(&str) -> bool| others().find(|(_, title)| is_it(title)).map(|(column, _)| column);
        let first_price = find(&|title| has_any(title, &PRICES))?;
        let price = |is_it: &dyn Fn(&str) -> bool| {
            find(&|title| {
                is_it(title)
                    && has_any(title, &PRICES)
                    && !has_any(title, &OTHER_PERIODS)
                    && !has_any(title, &OTHER_PRICES)
            })
        };
        let spot = price(&|title| title.contains("spot")).map(|column| (column, Some(Capacity::Spot)));
        let on_demand =
            price(&|title| title.contains("ondemand")).map(|column| (column, Some(Capacity::OnDemand)));
        let any = price(&|title| !has_any(title, &["spot", "reserved"])).map(|column| (column, None));
        let prices: Vec<_> = on_demand.or(any).into_iter().chain(spot).collect();
        if prices.is_empty() {
            return Some(Err(format!(
                "the prices must be per hour, but the title is `{}`",
                titles[first_price]
            )));
        }
        let unit = |column: usize| {
            let units = [("mib", "Mi"), ("mb", "Mi"), ("gib", "Gi"), ("gb", "Gi")];
            (column, units.iter().find(|(end, _)| plain[column].ends_with(end)).map_or("", |(_, unit)| unit))
        };
        let is_memory =
            |title: &str| ["mem", "ram", "instancememory"].iter().any(|word| title.starts_with(word));
        Some(Ok(Self {
            name,
            prices,
            cpu: find(&|title| ["cpu", "cpus", "vcpu", "vcpus", "cores"].contains(&title)),
            memory: find(&is_memory).map(unit),
            zone: find(&|title| ZONES.contains(&title)),
            capacity: find(&|title| CAPACITIES.contains(&title)),
            titles: titles.to_vec(),
        }))
    }

    /// The prices in one line. Columns with other titles are ignored.
    pub(super) fn rows(&self, line: &[String], separator: u8) -> Result<Vec<Row>, String> {
        let is_surplus = |cell: &String| !cells::is_unit(cell) && !cell.contains('=');
        if separator == b' ' && line.len() != self.titles.len() {
            return Row::by_position(line, separator).map(|row| vec![row]);
        }
        if line.iter().skip(self.titles.len()).any(is_surplus)
            || self.prices.iter().all(|(column, _)| *column >= line.len())
        {
            return Err(format!("it has {} cells, but the header has {}", line.len(), self.titles.len()));
        }
        let cell = |column: usize| line.get(column).map(String::as_str).filter(|cell| !cells::is_blank(cell));
        let Some(name) = cell(self.name) else { return Ok(Vec::new()) };
        let mut row = Row::named(name)?;
        if let (Some(cpu), Some((column, unit))) = (self.cpu.and_then(cell), self.memory) {
            // A burstable type has `2 vCPUs for a 4h 48m burst`.
            let cpu = cpu.split(" vCPU").next().unwrap_or(cpu);
            cell(column).map_or(Ok(()), |memory| row.set_size(cpu, (memory, unit), separator))?;
        }
        self.zone.and_then(cell).map_or(Ok(()), |zone| row.set_zone(zone))?;
        self.capacity.and_then(cell).map_or(Ok(()), |capacity| row.set_capacity(capacity))?;
        let titled = self.titles.iter().enumerate().filter(|(_, title)| is_resource(title));
        let titled = titled.filter_map(|(column, title)| Some((title.as_str(), cell(column)?)));
        for (key, value) in titled.chain(line.iter().filter_map(|cell| cell.split_once('='))) {
            row.set(key, value, separator)?;
        }
        let priced = |(text, capacity): (&str, Option<Capacity>)| {
            let place = (capacity.or(row.place.0), row.place.1.clone());
            Ok(Row { machine: row.machine.clone(), place, price: cells::price(text, separator)? })
        };
        self.prices
            .iter()
            .filter_map(|&(column, capacity)| Some((cell(column)?, capacity)))
            .map(priced)
            .collect()
    }
}
