//! A price list from one source: its instance types, and their price for each capacity type and zone.

use crate::average::MovingAverage;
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
/// The maximum number of lines in a price list. AWS has about 1,400 types, in up to 6 zones and 3 capacity types.
pub(crate) const LINES_MAX: usize = 200_000;
/// The upper bound for an hourly price, which no machine reaches in any currency.
pub(crate) const PRICE_MAX: f64 = 1e9;

/// A capacity type, as in Karpenter: the purchase option of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CapacityType {
    OnDemand,
    Spot,
    Reserved,
}

impl CapacityType {
    pub const ALL: [Self; 3] = [Self::OnDemand, Self::Spot, Self::Reserved];

    /// The value of the label [`CAPACITY_TYPE`].
    pub const fn name(self) -> &'static str {
        match self {
            Self::OnDemand => "on-demand",
            Self::Spot => "spot",
            Self::Reserved => "reserved",
        }
    }

    /// Parses a capacity type, ignoring case and separators, so that `Spot` and `ON_DEMAND` are accepted.
    pub fn parse(text: &str) -> Option<Self> {
        match &*text.to_ascii_lowercase().replace(['-', '_', ' '], "") {
            "ondemand" => Some(Self::OnDemand),
            "spot" | "preemptible" => Some(Self::Spot),
            "reserved" => Some(Self::Reserved),
            _ => None,
        }
    }
}

impl fmt::Display for CapacityType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Instance types and their prices, from a price table, Karpenter's metrics or a cloud's API.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Prices {
    /// The instance types, by their name in lower case.
    pub(crate) entries: BTreeMap<String, Entry>,
    /// Whether the list names everything that is available, so that nothing else can be launched.
    pub is_complete: bool,
    /// The zone of each subnet.
    pub subnets: BTreeMap<String, String>,
    /// Warnings about lines that were ambiguous or skipped.
    pub warnings: Vec<String>,
}

/// One instance type in a price list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Entry {
    pub(crate) machine: MachineType,
    pub(crate) quotes: BTreeMap<Market, Quote>,
}

/// The capacity type and location to which a price applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Market {
    /// `None` if the source names no capacity type.
    pub(crate) capacity: Option<CapacityType>,
    /// A zone, a region in the form `eu-central-1*`, or empty for all zones.
    pub(crate) zone: String,
}

/// The price and availability of an instance type in one [`Market`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quote {
    /// The hourly price. `None` if the source reports only the availability.
    pub(crate) price: Option<Price>,
    pub(crate) is_available: bool,
    /// When a live source last confirmed the price.
    pub(crate) confirmed_at: Option<Timestamp>,
    /// The moving average of the prices so far. `None` unless the source is a live one.
    pub(crate) average: Option<MovingAverage>,
}

impl Quote {
    pub(crate) const fn new(price: Option<Price>) -> Self {
        Self { price, is_available: true, confirmed_at: None, average: None }
    }
}

/// Converts an amount of money to a [`Price`], which counts millionths. A positive amount never rounds to zero.
pub(crate) fn price_from_amount(amount: f64) -> Price {
    Price(((amount * 1e6).round() as u64).max(u64::from(amount > 0.0)))
}

impl Prices {
    /// Parses Karpenter's metrics, a cloud's downloaded price list, or a table in the format that
    /// `docs/guides/machines.md` describes. The format is detected from the text.
    ///
    /// # Errors
    /// The text has no prices, or an invalid line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        if let Some(table) = export::convert_to_table(&mut text.as_bytes()) {
            return table::parse(&table?);
        }
        if text.lines().nth(LINES_MAX).is_some() {
            return Err(format!("it has more than {LINES_MAX} lines"));
        }
        if metrics::is_prometheus_text(text) { metrics::parse(text) } else { table::parse(text) }
    }

    /// Records that an instance type is available, with its hourly price if that is known. An invalid amount is stored
    /// as zero, which [`LiveSource`](crate::LiveSource) rejects as implausible.
    pub fn add_offering(&mut self, name: &str, capacity: CapacityType, zone: &str, amount: Option<f64>) {
        let price =
            amount.map(|amount| if amount < PRICE_MAX { price_from_amount(amount) } else { Price::ZERO });
        let market = Market { capacity: Some(capacity), zone: zone.to_owned() };
        self.entry_mut(name).quotes.insert(market, Quote::new(price));
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The instance types, with only the data that this list has about them.
    pub fn types(&self) -> impl Iterator<Item = &MachineType> {
        self.entries.values().map(|entry| &entry.machine)
    }

    /// Returns a copy in which each spot price is multiplied by `thousandths() / 1000`, with a new call for each price.
    /// The simulator uses it to make spot prices fluctuate.
    #[must_use]
    pub fn with_spot_scaled(&self, mut thousandths: impl FnMut() -> u64) -> Self {
        let mut scaled = self.clone();
        for (market, quote) in scaled.entries.values_mut().flat_map(|entry| &mut entry.quotes) {
            if market.capacity == Some(CapacityType::Spot)
                && let Some(price) = &mut quote.price
            {
                *price = Price(price.times(thousandths()).0 / 1000);
            }
        }
        scaled
    }

    /// Whether any instance type is available as spot.
    pub fn has_spot(&self) -> bool {
        self.entries.values().any(|entry| entry.is_available(Some(CapacityType::Spot), ""))
    }

    /// The zones in which any instance type is available.
    pub fn zones(&self) -> BTreeSet<&str> {
        self.entries.values().flat_map(Entry::zones).filter(|zone| !zone.is_empty()).collect()
    }

    /// Looks up an instance type, ignoring case.
    pub(crate) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.get(name).or_else(|| self.entries.get(&name.to_ascii_lowercase()))
    }

    /// Looks up an instance type, and adds it if it is missing. An EC2 type gets EC2's spelling of its name.
    pub(crate) fn entry_mut(&mut self, name: &str) -> &mut Entry {
        self.entries.entry(name.to_ascii_lowercase()).or_insert_with_key(|lower| {
            let name = ec2::spec(lower).map_or(name, |spec| spec.name).to_owned();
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
    /// The zones in which the type is available. A region-wide or global quote yields an empty string.
    pub(crate) fn zones(&self) -> impl Iterator<Item = &str> {
        let zones = self
            .quotes
            .iter()
            .filter(|(_, quote)| quote.is_available)
            .map(|(market, _)| market.zone.as_str());
        zones.map(|zone| if region::region_name(zone).is_some() { "" } else { zone })
    }

    /// The quotes with exactly this capacity type that apply in `zone`, or in any zone if `zone` is empty.
    fn quotes_in(
        &self,
        capacity: Option<CapacityType>,
        zone: &str,
    ) -> impl Iterator<Item = (&Market, &Quote)> {
        self.quotes
            .iter()
            .filter(move |(market, _)| market.capacity == capacity && region::covers(&market.zone, zone))
    }

    /// Whether the type has a quote with this capacity type in `zone`, even if it is sold out at the moment.
    pub(crate) fn is_listed(&self, capacity: CapacityType, zone: &str) -> bool {
        self.quotes_in(Some(capacity), zone).next().is_some()
    }

    /// Whether the type is available with this capacity type in `zone`, or in any zone if `zone` is empty.
    pub(crate) fn is_available(&self, capacity: Option<CapacityType>, zone: &str) -> bool {
        self.quotes_in(capacity, zone).any(|(_, quote)| quote.is_available)
    }

    /// Returns the price in `zone`, and when a live source last confirmed it.
    ///
    /// The zone's own price takes precedence over its region's, and that over a global one. Among several candidates,
    /// as for an empty `zone`, the highest available price applies, since the machine may be launched in any of them.
    pub(crate) fn price(
        &self,
        capacity: Option<CapacityType>,
        zone: &str,
    ) -> Option<(Price, Option<Timestamp>)> {
        let priced = self.quotes_in(capacity, zone).filter(|(_, quote)| quote.price.is_some());
        let (_, quote) = priced.max_by_key(|(market, quote)| {
            (market.zone == zone, !market.zone.is_empty(), quote.is_available, quote.price)
        })?;
        Some((quote.price?, quote.confirmed_at))
    }
}
