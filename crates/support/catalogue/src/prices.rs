//! What one source says about types and their prices.

use crate::average::Average;
use crate::machine::MachineType;
use crate::{ec2, export, metrics, region, table};
use ostler_model::{Price, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use ostler_model::kube::CAPACITY_TYPE;

/// Labels and values that mark the nodes of spot machines.
pub const SPOT_LABELS: [(&str, &str); 5] = [
    (CAPACITY_TYPE, "spot"),
    ("eks.amazonaws.com/capacityType", "SPOT"),
    ("cloud.google.com/gke-spot", "true"),
    ("cloud.google.com/gke-preemptible", "true"),
    ("kubernetes.azure.com/scalesetpriority", "spot"),
];
/// AWS has about 1,400 types, in up to 6 zones and 3 capacity types.
pub(crate) const LINES_MAX: usize = 200_000;
/// No machine costs this much for an hour, in any currency.
pub(crate) const PRICE_MAX: f64 = 1e9;

/// How a machine is paid for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capacity {
    OnDemand,
    Spot,
    Reserved,
}

impl Capacity {
    pub const ALL: [Self; 3] = [Self::OnDemand, Self::Spot, Self::Reserved];

    /// Its value of the label [`CAPACITY_TYPE`].
    pub const fn name(self) -> &'static str {
        match self {
            Self::OnDemand => "on-demand",
            Self::Spot => "spot",
            Self::Reserved => "reserved",
        }
    }

    /// Reads `Spot`, `ON_DEMAND` and the like.
    pub fn read(text: &str) -> Option<Self> {
        match &*text.to_ascii_lowercase().replace(['-', '_', ' '], "") {
            "ondemand" => Some(Self::OnDemand),
            "spot" | "preemptible" => Some(Self::Spot),
            "reserved" => Some(Self::Reserved),
            _ => None,
        }
    }
}

impl fmt::Display for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Types and their prices: a table, Karpenter's metrics, or the answer of a cloud.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Prices {
    /// By name in lower case.
    pub(crate) entries: BTreeMap<String, Entry>,
    /// It names everything that is sold, so what it lacks cannot be launched.
    pub is_complete: bool,
    /// The zone of each subnet.
    pub subnets: BTreeMap<String, String>,
    /// What is doubtful in it, or was skipped.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Entry {
    pub(crate) machine: MachineType,
    pub(crate) quotes: BTreeMap<Place, Quote>,
}

/// A capacity type and a zone. `None` and the empty text stand for all.
pub(crate) type Place = (Option<Capacity>, String);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quote {
    /// `None` if the source only says that it is sold.
    pub(crate) price: Option<Price>,
    pub(crate) is_sold: bool,
    /// When a live source last confirmed the price.
    pub(crate) at: Option<Timestamp>,
    /// Of a live source's answers so far.
    pub(crate) average: Option<Average>,
}

impl Quote {
    pub(crate) const fn of(price: Option<Price>) -> Self {
        Self { price, is_sold: true, at: None, average: None }
    }
}

/// A price that is not zero stays above zero.
pub(crate) fn price_of(amount: f64) -> Price {
    Price(((amount * 1e6).round() as u64).max(u64::from(amount > 0.0)))
}

impl Prices {
    /// Reads Karpenter's metrics, a downloaded price list, or a table as `docs/guides/machines.md` describes it.
    ///
    /// # Errors
    /// There are no prices, or a line is invalid. The text says which.
    pub fn read(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        if let Some(table) = export::as_table(&mut text.as_bytes()) {
            return table::read(&table?);
        }
        if text.lines().nth(LINES_MAX).is_some() {
            return Err(format!("it has more than {LINES_MAX} lines"));
        }
        if metrics::are_in(text) { metrics::read(text) } else { table::read(text) }
    }

    /// Records that a type is sold, and for how much if that is known. An amount that is no price counts as zero, which
    /// [`Live`](crate::Live) refuses.
    pub fn sell(&mut self, name: &str, capacity: Capacity, zone: &str, amount: Option<f64>) {
        let price = amount.map(|amount| if amount < PRICE_MAX { price_of(amount) } else { Price::ZERO });
        self.entry_mut(name).quotes.insert((Some(capacity), zone.to_owned()), Quote::of(price));
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Its types, as far as it describes them.
    pub fn types(&self) -> impl Iterator<Item = &MachineType> {
        self.entries.values().map(|entry| &entry.machine)
    }

    /// The same with each spot price at so many thousandths, for simulations.
    #[must_use]
    pub fn with_spot_scaled(&self, mut thousandths: impl FnMut() -> u64) -> Self {
        let mut scaled = self.clone();
        let quotes = scaled.entries.values_mut().flat_map(|entry| &mut entry.quotes);
        for (_, quote) in quotes.filter(|((capacity, _), _)| *capacity == Some(Capacity::Spot)) {
            quote.price = quote.price.map(|price| Price(price.times(thousandths()).0 / 1000));
        }
        scaled
    }

    /// Whether it has a price of spot machines.
    pub fn has_spot(&self) -> bool {
        self.entries.values().any(|entry| entry.sells(Some(Capacity::Spot), ""))
    }

    /// The zones in which it sells anything.
    pub fn zones(&self) -> BTreeSet<&str> {
        self.entries.values().flat_map(Entry::zones).filter(|zone| !zone.is_empty()).collect()
    }

    pub(crate) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.get(name).or_else(|| self.entries.get(&name.to_ascii_lowercase()))
    }

    pub(crate) fn entry_mut(&mut self, name: &str) -> &mut Entry {
        self.entries.entry(name.to_ascii_lowercase()).or_insert_with_key(|lower| {
            let name = ec2::facts(lower).map_or(name, |facts| facts.name).to_owned();
            Entry { machine: MachineType { name, ..MachineType::default() }, quotes: BTreeMap::new() }
        })
    }
}

impl fmt::Debug for Prices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prices").field("types", &self.entries.len()).finish_non_exhaustive()
    }
}

impl Entry {
    pub(crate) fn zones(&self) -> impl Iterator<Item = &str> {
        let places =
            self.quotes.iter().filter(|(_, quote)| quote.is_sold).map(|((_, place), _)| place.as_str());
        places.map(|place| if region::named(place).is_some() { "" } else { place })
    }

    /// The quotes that apply in a zone, or in any zone if it is empty.
    fn quotes(&self, capacity: Option<Capacity>, zone: &str) -> impl Iterator<Item = (&str, &Quote)> {
        let applies = move |(own, own_zone): &Place| *own == capacity && region::covers(own_zone, zone);
        let quotes = self.quotes.iter().filter(move |(place, _)| applies(place));
        quotes.map(|((_, zone), quote)| (zone.as_str(), quote))
    }

    pub(crate) fn sells(&self, capacity: Option<Capacity>, zone: &str) -> bool {
        self.quotes(capacity, zone).any(|(_, quote)| quote.is_sold)
    }

    /// The zone's own price comes first, and then its region's. A machine that may come from any zone counts at the highest price.
    pub(crate) fn price(&self, capacity: Option<Capacity>, zone: &str) -> Option<(Price, Option<Timestamp>)> {
        let priced = self.quotes(capacity, zone).filter(|(_, quote)| quote.price.is_some());
        let (_, quote) =
            priced.max_by_key(|(own, quote)| (*own == zone, !own.is_empty(), quote.is_sold, quote.price))?;
        Some((quote.price?, quote.at))
    }
}
