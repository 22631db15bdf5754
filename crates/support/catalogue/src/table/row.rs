//! A single row of the user's price table, and the parser for rows whose cells are identified by their position.

use super::cells;
use super::numbers::NumberReader;
use crate::machine::MachineType;
use crate::prices::{CapacityType, Market};
use crate::region;
use ostler_model::{Price, Quantity};

/// Describes the valid forms of a row, for error messages.
pub(super) const ROW_SYNTAX: &str =
    "`NAME PRICE` or `NAME CPU MEMORY PRICE`, which `ZONE`, `CAPACITY-TYPE` and `KEY=VALUE` may follow";
/// A `KEY=VALUE` cell is a resource if the key ends with one of these suffixes.
const DEVICE_SUFFIXES: [&str; 8] =
    ["/gpu", "/tpu", "/neuron", "/neuroncore", "/gaudi", "/efa", "/pod-eni", "/fpga"];
const CPUS_MAX: f64 = 1e6;

/// The hourly price of one instance type in one [`Market`]: a capacity type and a zone, each of which may be
/// unspecified.
#[derive(Clone, Default)]
pub(super) struct Row {
    pub(super) machine: MachineType,
    pub(super) market: Market,
    pub(super) price: Price,
}

impl Row {
    /// Creates a row with only a name. Fails if `name` cannot be the name of an instance type.
    pub(super) fn new(name: &str) -> Result<Self, String> {
        if name.is_empty()
            || name.contains(|c: char| c.is_whitespace() || c.is_control() || ";,/".contains(c))
        {
            return Err(format!("`{name}` is not the name of an instance type; expected {ROW_SYNTAX}"));
        }
        Ok(Self {
            machine: MachineType { name: name.to_owned(), ..MachineType::default() },
            ..Self::default()
        })
    }

    /// Parses the cells of a row without the help of a header. [`ROW_SYNTAX`] describes the syntax.
    pub(super) fn parse_positional(line: &[String], numbers: &mut NumberReader) -> Result<Self, String> {
        let (pairs, words): (Vec<&str>, Vec<&str>) = line
            .iter()
            .map(String::as_str)
            .filter(|cell| !cells::is_unit(cell))
            .partition(|cell| cell.contains('='));

        // The row has a size if its third cell is a number.
        let is_number = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit());
        let (mut row, price, rest) = match words[..] {
            [name, cpu, memory, price, ref rest @ ..] if is_number(memory) => {
                let mut row = Self::new(name)?;
                row.set_size(cpu, memory, "", numbers)?;
                (row, price, rest)
            }
            [name, price, ref rest @ ..] if !rest.iter().copied().any(is_number) => {
                (Self::new(name)?, price, rest)
            }
            _ => return Err(format!("expected {ROW_SYNTAX}")),
        };
        row.price = cells::parse_price(price, numbers)?;

        // One zone and one capacity type may follow, in either order.
        for word in rest {
            match CapacityType::parse(word) {
                Some(capacity) if row.market.capacity.is_none() => row.market.capacity = Some(capacity),
                None if row.market.zone.is_empty() => row.set_zone(word)?,
                _ => {
                    // A word after the zone is reported as an invalid capacity type, unless it is a second valid one.
                    row.set_capacity(word)?;
                    return Err(format!("expected {ROW_SYNTAX}"));
                }
            }
        }

        for (key, value) in pairs.iter().filter_map(|pair| pair.split_once('=')) {
            row.set_attribute(key, value, numbers)?;
        }
        Ok(row)
    }

    /// Parses the CPU and memory cells. `memory_unit` applies if the memory cell has no unit.
    pub(super) fn set_size(
        &mut self,
        cpu: &str,
        memory: &str,
        memory_unit: &str,
        numbers: &mut NumberReader,
    ) -> Result<(), String> {
        let cpus = cells::parse_amount("cpu", cpu, "", numbers)?.min(CPUS_MAX);
        self.machine.millicpus = (cpus * 1000.0).round() as u64;
        self.machine.memory = cells::parse_amount("memory", memory, memory_unit, numbers)?.round() as u64;
        Ok(())
    }

    /// Sets the zone, which may also be a whole region such as `eu-central-1*`.
    pub(super) fn set_zone(&mut self, zone: &str) -> Result<(), String> {
        let name = region::region_name(zone).unwrap_or(zone);
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
            return Err(format!("`{zone}` is neither a zone nor a capacity type"));
        }
        self.market.zone = zone.to_ascii_lowercase();
        Ok(())
    }

    pub(super) fn set_capacity(&mut self, text: &str) -> Result<(), String> {
        let invalid =
            || format!("the capacity type is `{text}`, but must be `on-demand`, `spot` or `reserved`");
        self.market.capacity = Some(CapacityType::parse(text).ok_or_else(invalid)?);
        Ok(())
    }

    /// Adds a resource if `key` names one, and a label otherwise.
    pub(super) fn set_attribute(
        &mut self,
        key: &str,
        value: &str,
        numbers: &mut NumberReader,
    ) -> Result<(), String> {
        if is_resource(key) {
            let amount = cells::parse_amount(key, value, "", numbers)?.round();
            self.machine.resources.0.insert(key.into(), Quantity::units(amount as i64));
        } else {
            self.machine.labels.insert(key.into(), value.into());
        }
        Ok(())
    }

    /// Returns a warning if the zone is probably a misspelled capacity type. Real zone names contain a digit.
    pub(super) fn zone_warning(&self) -> Option<String> {
        let zone = &self.market.zone;
        let is_word =
            zone.len() > 2 && !zone.contains(|c: char| c.is_ascii_digit()) && !zone.contains("zone");
        (is_word && region::region_name(zone).is_none()).then(|| format!("`{zone}` is taken for a zone"))
    }
}

/// Whether a key or column title names a Kubernetes resource rather than a label.
pub(super) fn is_resource(key: &str) -> bool {
    matches!(key, "pods" | "ephemeral-storage") || DEVICE_SUFFIXES.iter().any(|suffix| key.ends_with(suffix))
}
