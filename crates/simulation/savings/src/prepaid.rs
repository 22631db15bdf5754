//! Machines that are billed whether or not they run: capacity reservations, and pools with `prepaid`.
//!
//! A savings estimate must charge for them on both sides, now and under Ostler. Its [`Fleet`] lists the offerings, each
//! of which is one kind of machine of a pool.

use crate::fleet::Fleet;
use crate::instance_types::capacity_type;
use ostler_catalogue::CapacityType;
use ostler_model::{Offering, PoolRef, Price};

impl Fleet {
    /// Whether the machines of the offering at this index are billed even if Ostler does not use them.
    pub fn is_prepaid(&self, offering: usize) -> bool {
        self.has_prices && self.offerings[offering].node.as_ref().is_some_and(|node| node.terms.prepaid)
    }

    /// The hourly price of the prepaid ones among some machines, each given by the index of its offering.
    pub(crate) fn prepaid_price(&self, machines: impl Iterator<Item = usize>) -> Price {
        machines
            .filter(|&offering| self.is_prepaid(offering))
            .map(|offering| self.offerings[offering].price)
            .sum()
    }

    /// Marks reserved offerings as prepaid, and limits them to the size of their reservation. That size is not known,
    /// so it is taken to be the most machines that ran in the reservation.
    pub(crate) fn learn_reservations(&mut self, largest_size: impl Fn(&Self, &PoolRef) -> u32) {
        for index in 0..self.offerings.len() {
            if !is_reserved(&self.offerings[index]) {
                continue;
            }

            let size = largest_size(self, &(&self.offerings[index].id).into());
            // The reservation is paid for, so Ostler may launch into it even if the configuration lacks it.
            self.former.remove(&index);

            let offering = &mut self.offerings[index];
            offering.max = size;
            offering.min = offering.min.min(size);
            offering.node_or_default().terms.prepaid = true;
        }
    }
}

/// Whether the offering launches into a capacity reservation.
pub(crate) fn is_reserved(offering: &Offering) -> bool {
    capacity_type(&offering.labels) == CapacityType::Reserved
}

/// The report's note on prepaid machines of this hourly price. `None` if there are none.
pub fn prepaid_note(price: f64) -> Option<String> {
    (price > 0.0).then(|| {
        format!("Both sides pay for reserved and prepaid machines, used or not: {price:.2} per hour")
    })
}
