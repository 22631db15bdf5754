//! Supports prices that apply to a whole region. The location of a price is a zone such as `eu-central-1a`, a region
//! written as `eu-central-1*`, or empty for all zones.

use crate::prices::Prices;

/// Returns the region's name if the location is a whole region, and `None` otherwise.
pub(crate) fn region_name(location: &str) -> Option<&str> {
    location.strip_suffix('*')
}

/// Whether a zone such as `eu-central-1a`, `europe-west4-a` or `northeurope-1` is in a region, or is the region itself.
fn is_in_region(zone: &str, region: &str) -> bool {
    zone.strip_prefix(region).is_some_and(|rest| matches!(rest.as_bytes(), [] | [b'a'..=b'z'] | [b'-', _]))
}

/// Whether a price for `location` applies in `zone`. An empty value of either matches everything.
pub(crate) fn covers(location: &str, zone: &str) -> bool {
    zone.is_empty()
        || location.is_empty()
        || location == zone
        || region_name(location).is_some_and(|region| is_in_region(zone, region))
}

impl Prices {
    /// The regions that have region-wide prices, possibly with duplicates.
    pub(crate) fn regions(&self) -> impl Iterator<Item = &str> {
        self.locations().filter_map(region_name)
    }

    /// Whether any price applies in `zone`, which may also be the name of a region.
    pub fn apply_in(&self, zone: &str) -> bool {
        self.locations().any(|location| covers(location, zone) || is_in_region(location, zone))
    }

    /// Returns a copy without the region-wide prices of other regions.
    #[must_use]
    pub fn in_region(&self, region: &str) -> Self {
        let mut prices = self.clone();
        for entry in prices.entries.values_mut() {
            entry.quotes.retain(|market, _| region_name(&market.zone).is_none_or(|name| name == region));
        }
        prices
    }

    fn locations(&self) -> impl Iterator<Item = &str> {
        self.entries.values().flat_map(|entry| entry.quotes.keys()).map(|market| market.zone.as_str())
    }
}
