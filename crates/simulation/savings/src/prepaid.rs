//! Machines that are billed whether or not they run: capacity reservations, and pools with `prepaid`.

use crate::fleet::Fleet;
use crate::other_types::capacity_of;
use ostler_catalogue::Capacity;
use ostler_model::{Offering, PoolRef, Price};

impl Fleet {
    pub fn is_prepaid(&self, offering: usize) -> bool {
        self.has_prices && self.offerings[offering].node.as_ref().is_some_and(|node| node.terms.prepaid)
    }

    /// The hourly price of the prepaid ones among these machines, which are given by their offerings.
    pub(crate) fn prepaid_price(&self, machines: impl Iterator<Item = usize>) -> Price {
        machines
            .filter(|&offering| self.is_prepaid(offering))
            .map(|offering| self.offerings[offering].price)
            .sum()
    }

    /// The size of a reservation is not known, so it is taken to be the most machines that ran in it.
    pub(crate) fn learn_reservations(&mut self, largest_size: impl Fn(&Self, &PoolRef) -> u32) {
        for place in 0..self.offerings.len() {
            if !is_reserved(&self.offerings[place]) {
                continue;
            }

            let size = largest_size(self, &(&self.offerings[place].id).into());
            self.former.remove(&place);

            let offering = &mut self.offerings[place];
            offering.max = size;
            offering.min = offering.min.min(size);
            offering.node.get_or_insert_default().terms.prepaid = true;
        }
    }
}

pub(crate) fn is_reserved(offering: &Offering) -> bool {
    capacity_of(&offering.labels) == Capacity::Reserved
}

/// The note for prepaid machines of this hourly price.
pub fn prepaid_note(price: f64) -> Option<String> {
    (price > 0.0).then(|| {
        format!("Both sides pay for reserved and prepaid machines, used or not: {price:.2} per hour")
    })
}
