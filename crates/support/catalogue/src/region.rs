//! Prices for a whole region. A table has `eu-central-1*` in the place of their zone.

use crate::prices::Prices;

/// `None` for a single zone.
pub(crate) fn named(place: &str) -> Option<&str> {
    place.strip_suffix('*')
}

/// Zones are called `eu-central-1a`, `europe-west4-a` or `northeurope-1`. A region also stands for itself.
fn is_in_region(zone: &str, region: &str) -> bool {
    zone.strip_prefix(region).is_some_and(|rest| matches!(rest.as_bytes(), [] | [b'a'..=b'z'] | [b'-', _]))
}

/// Does a price for this place apply in the zone? Either may be empty, which stands for all.
pub(crate) fn covers(place: &str, zone: &str) -> bool {
    zone.is_empty()
        || place.is_empty()
        || place == zone
        || named(place).is_some_and(|region| is_in_region(zone, region))
}

impl Prices {
    pub(crate) fn regions(&self) -> impl Iterator<Item = &str> {
        self.places().filter_map(named)
    }

    /// Whether any of them applies in this zone or region.
    pub fn apply_in(&self, zone: &str) -> bool {
        self.places().any(|place| covers(place, zone) || is_in_region(place, zone))
    }

    /// Without the prices for other regions.
    #[must_use]
    pub fn in_region(&self, region: &str) -> Self {
        let mut prices = self.clone();
        for entry in prices.entries.values_mut() {
            entry.quotes.retain(|(_, place), _| named(place).is_none_or(|own| own == region));
        }
        prices
    }

    fn places(&self) -> impl Iterator<Item = &str> {
        self.entries.values().flat_map(|entry| entry.quotes.keys()).map(|(_, place)| place.as_str())
    }
}
