//! One price in a table.

use super::cells;
use crate::machine::MachineType;
use crate::prices::{Capacity, Place};
use crate::region;
use ostler_model::{Price, Quantity};

pub(super) const FORMS: &str =
    "`NAME PRICE` or `NAME CPU MEMORY PRICE`, which `ZONE`, `CAPACITY-TYPE` and `KEY=VALUE` may follow";
/// `KEY=VALUE` is a resource if the key ends with one of these, and otherwise a label.
const DEVICES: [&str; 8] = ["/gpu", "/tpu", "/neuron", "/neuroncore", "/gaudi", "/efa", "/pod-eni", "/fpga"];
const CPUS_MAX: f64 = 1e6;

#[derive(Clone, Default)]
pub(super) struct Row {
    pub(super) machine: MachineType,
    pub(super) place: Place,
    pub(super) price: Price,
}

impl Row {
    pub(super) fn named(name: &str) -> Result<Self, String> {
        if name.is_empty()
            || name.contains(|c: char| c.is_whitespace() || c.is_control() || ";,/".contains(c))
        {
            return Err(format!("`{name}` is not the name of an instance type; expected {FORMS}"));
        }
        Ok(Self {
            machine: MachineType { name: name.to_owned(), ..MachineType::default() },
            ..Self::default()
        })
    }

    /// A row of a table without a header.
    pub(super) fn by_position(all: &[String], separator: u8) -> Result<Self, String> {
        let (pairs, words): (Vec<&str>, Vec<&str>) = all
            .iter()
            .map(String::as_str)
            .filter(|cell| !cells::is_unit(cell))
            .partition(|cell| cell.contains('='));
        let is_number = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit());
        let (name, size, price, place) = match words[..] {
            [name, cpu, memory, price, ref place @ ..] if is_number(memory) => {
                (name, Some((cpu, memory)), price, place)
            }
            [name, price, ref place @ ..] if !place.iter().copied().any(is_number) => {
                (name, None, price, place)
            }
            _ => return Err(format!("expected {FORMS}")),
        };
        let mut row = Self::named(name)?;
        if let Some((cpu, memory)) = size {
            row.set_size(cpu, (memory, ""), separator)?;
        }
        row.price = cells::price(price, separator)?;
        for word in place {
            match Capacity::read(word) {
                Some(capacity) if row.place.0.is_none() => row.place.0 = Some(capacity),
                None if row.place.1.is_empty() => row.set_zone(word)?,
                _ => row.set_capacity(word).and(Err(format!("expected {FORMS}")))?,
            }
        }
        for (key, value) in pairs.iter().filter_map(|pair| pair.split_once('=')) {
            row.set(key, value, separator)?;
        }
        Ok(row)
    }

    pub(super) fn set_size(
        &mut self,
        cpu: &str,
        (memory, unit): (&str, &str),
        separator: u8,
    ) -> Result<(), String> {
        self.machine.millicpus =
            (cells::amount("cpu", cpu, "", separator)?.min(CPUS_MAX) * 1000.0).round() as u64;
        self.machine.memory = cells::amount("memory", memory, unit, separator)?.round() as u64;
        Ok(())
    }

    pub(super) fn set_zone(&mut self, zone: &str) -> Result<(), String> {
        if !region::named(zone)
            .unwrap_or(zone)
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        {
            return Err(format!("`{zone}` is neither a zone nor a capacity type"));
        }
        self.place.1 = zone.to_ascii_lowercase();
        Ok(())
    }

    pub(super) fn set_capacity(&mut self, text: &str) -> Result<(), String> {
        let invalid =
            || format!("the capacity type is `{text}`, but must be `on-demand`, `spot` or `reserved`");
        self.place.0 = Some(Capacity::read(text).ok_or_else(invalid)?);
        Ok(())
    }

    /// Adds a resource or a label.
    pub(super) fn set(&mut self, key: &str, value: &str, separator: u8) -> Result<(), String> {
        if is_resource(key) {
            let amount = cells::amount(key, value, "", separator)?.round();
            self.machine.resources.0.insert(key.into(), Quantity::units(amount as i64));
        } else {
            self.machine.labels.insert(key.into(), value.into());
        }
        Ok(())
    }

    /// The zones of all clouds have a number, so another word is probably a misspelled capacity type.
    pub(super) fn doubt(&self) -> Option<String> {
        let zone = &self.place.1;
        let is_word =
            zone.len() > 2 && !zone.contains(|c: char| c.is_ascii_digit()) && !zone.contains("zone");
        (is_word && region::named(zone).is_none()).then(|| format!("`{zone}` is taken for a zone"))
    }
}

pub(super) fn is_resource(key: &str) -> bool {
    matches!(key, "pods" | "ephemeral-storage") || DEVICES.iter().any(|end| key.ends_with(end))
}
