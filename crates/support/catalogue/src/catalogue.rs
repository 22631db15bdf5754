//! Combines the user's price table, the provider's live prices and the built-in data on EC2, to decide which instance
//! types are available and what they cost.

use crate::ec2;
use crate::machine::{Label, MachineType, is_instance_type_label};
use crate::prices::{CAPACITY_TYPE, CapacityType, Prices};
use crate::requirement::Requirement;
use ostler_model::kube::ZONE;
use ostler_model::{Price, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Everything that is known about the instance types of one provider.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Catalogue {
    /// Whether the provider launches EC2 instances, so that the built-in instance types and prices apply.
    pub is_ec2: bool,
    /// The latest prices that were polled from the provider, such as from EC2's API or Karpenter's metrics.
    pub live: Arc<Prices>,
    /// The user's own price table.
    pub own: Arc<Prices>,
    /// The user's discounts. The first matching one applies.
    pub discounts: Vec<Discount>,
}

/// A percentage off the price of the machines that meet all `requirements`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discount {
    pub percent: u32,
    /// Unless one of them is on the capacity type, the discount applies only to on-demand machines.
    pub requirements: Vec<Requirement>,
}

/// An hourly price, together with its origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourcedPrice {
    /// The price after the discount.
    pub price: Price,
    pub source: Source,
    /// When a live source last confirmed the price. `None` for other sources.
    pub confirmed_at: Option<Timestamp>,
    /// The discount that was applied, in percent.
    pub discount: u32,
}

/// The origin of a price, ordered from the most to the least reliable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The user's own price table.
    Own,
    /// The provider's live prices.
    Live,
    /// The built-in on-demand prices of EC2.
    BuiltIn,
    /// No source has a price for this capacity type, so the on-demand price is used.
    OnDemand,
    /// No source has a price, so it is estimated from the size.
    Estimated,
}

impl Source {
    /// The short name, for both human-readable and machine-readable output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Live => "live",
            Self::BuiltIn => "built-in",
            Self::OnDemand => "as-on-demand",
            Self::Estimated => "estimated",
        }
    }

    /// A phrase that explains the source to users.
    pub fn description(self) -> String {
        match self {
            Self::Own => "your own prices".to_owned(),
            Self::Live => "the provider's live prices".to_owned(),
            Self::BuiltIn => format!("the {}, in US dollars", ec2::PRICES_DESCRIPTION),
            Self::OnDemand => "the on-demand price, because no spot price is known".to_owned(),
            Self::Estimated => "an estimate from the size, because no price is known".to_owned(),
        }
    }
}

impl Catalogue {
    /// Looks up an instance type. The live data overrides the built-in data, and the user's table overrides both. An
    /// unknown type has a size of zero.
    pub fn instance_type(&self, name: &str) -> MachineType {
        let entries = || [&self.live, &self.own].into_iter().filter_map(|prices| prices.entry(name));
        let mut machine = ec2::machine(name).unwrap_or_else(|| MachineType {
            name: entries().next().map_or(name, |entry| &entry.machine.name).to_owned(),
            ..MachineType::default()
        });
        for entry in entries() {
            machine.override_with(&entry.machine);
        }
        machine
    }

    /// The regions for which the user's table or the live prices have region-wide prices.
    pub fn regions(&self) -> BTreeSet<&str> {
        self.own.regions().chain(self.live.regions()).collect()
    }

    /// All instance types whose size is known.
    pub(crate) fn instance_types(&self) -> Vec<MachineType> {
        let mut names: BTreeSet<&str> =
            self.live.entries.keys().chain(self.own.entries.keys()).map(String::as_str).collect();
        if self.is_ec2 {
            names.extend(ec2::names().map(|name| -> &str { name }));
        }
        names.into_iter().map(|name| self.instance_type(name)).filter(MachineType::has_size).collect()
    }

    /// The price list that names everything available, if there is one. Whatever that list omits cannot be launched.
    /// Live prices take precedence.
    pub(crate) fn complete_list(&self) -> Option<&Prices> {
        [&*self.live, &*self.own].into_iter().find(|prices| prices.is_complete)
    }

    /// Whether the instance type is available with this capacity type, or is only sold out. Karpenter calls a type
    /// unavailable for three minutes after the cloud has refused it, and that must not make it vanish from its pools.
    pub(crate) fn is_offered(&self, machine: &MachineType, capacity: CapacityType, zone: &str) -> bool {
        let entry = self.complete_list().and_then(|prices| prices.entry(&machine.name));
        entry.is_some_and(|entry| entry.is_listed(capacity, zone))
            || self.is_available(machine, capacity, zone)
    }

    /// Whether the instance type is available with this capacity type, as far as is known. An empty zone means any.
    pub(crate) fn is_available(&self, machine: &MachineType, capacity: CapacityType, zone: &str) -> bool {
        let is_listed_in = |prices: &Prices, capacity: Option<CapacityType>| {
            prices.entry(&machine.name).is_some_and(|entry| entry.is_available(capacity, zone))
        };
        if let Some(complete) = self.complete_list() {
            return is_listed_in(complete, Some(capacity));
        }

        let is_listed = |capacity| is_listed_in(&self.own, capacity) || is_listed_in(&self.live, capacity);
        if is_listed(Some(capacity)) {
            return true;
        }

        // Fall back to the built-in data, and to prices that name no capacity type.
        let built_in = if self.is_ec2 { machine.ec2_spec } else { None };
        match (capacity, built_in) {
            (CapacityType::OnDemand, Some(_)) => true,
            (CapacityType::Spot, Some(spec)) => spec.has_spot,
            (CapacityType::OnDemand | CapacityType::Spot, None) => is_listed(None),
            (CapacityType::Reserved, _) => false,
        }
    }

    /// The hourly price after discounts. It is zero only if the user has set it so. An empty zone means any.
    pub fn price(&self, machine: &MachineType, capacity: CapacityType, zone: &str) -> SourcedPrice {
        let listed = self.list_price(machine, capacity, zone);
        let matching = self.discounts.iter().find(|discount| discount.matches(machine, capacity, zone));
        let discount = matching.map_or(0, |discount| discount.percent.min(100));
        let price = Price(listed.price.times((100 - discount).into()).0.div_ceil(100));
        SourcedPrice { price, discount, ..listed }
    }

    /// The hourly price before discounts, from the best source that has one.
    pub(crate) fn list_price(
        &self,
        machine: &MachineType,
        capacity: CapacityType,
        zone: &str,
    ) -> SourcedPrice {
        let own = |capacity| look_up_price(&self.own, Source::Own, machine, capacity, zone);
        let live = |capacity| look_up_price(&self.live, Source::Live, machine, capacity, zone);

        // A price without a capacity type is meant for on-demand machines, so there the user's price beats a live one.
        // For other capacity types it is only a fallback.
        let exact = Some(capacity);
        let listed = if capacity == CapacityType::OnDemand {
            own(exact).or_else(|| own(None)).or_else(|| live(exact))
        } else {
            own(exact).or_else(|| live(exact)).or_else(|| own(None))
        };
        if let Some(listed) = listed.or_else(|| live(None)) {
            return listed;
        }

        // Without a spot or reserved price, use the on-demand one. `max` picks the less reliable source, so that an
        // estimate is still reported as an estimate.
        if capacity != CapacityType::OnDemand {
            let on_demand = self.list_price(machine, CapacityType::OnDemand, zone);
            return SourcedPrice { source: on_demand.source.max(Source::OnDemand), ..on_demand };
        }
        if self.is_ec2
            && let Some(price) = ec2::price(&machine.name)
        {
            return SourcedPrice { price, source: Source::BuiltIn, confirmed_at: None, discount: 0 };
        }
        SourcedPrice {
            price: machine.estimated_price(),
            source: Source::Estimated,
            confirmed_at: None,
            discount: 0,
        }
    }
}

/// Looks up a price in one list. A `capacity` of `None` selects the prices that name no capacity type.
fn look_up_price(
    prices: &Prices,
    source: Source,
    machine: &MachineType,
    capacity: Option<CapacityType>,
    zone: &str,
) -> Option<SourcedPrice> {
    let (price, at) = prices.entry(&machine.name)?.price(capacity, zone)?;
    Some(SourcedPrice { price, source, confirmed_at: at, discount: 0 })
}

impl Discount {
    /// Whether the discount applies. A requirement on a label whose value is unknown counts as not met.
    fn matches(&self, machine: &MachineType, capacity: CapacityType, zone: &str) -> bool {
        let names_capacity_type =
            self.requirements.iter().any(|requirement| requirement.key == CAPACITY_TYPE);
        if capacity != CapacityType::OnDemand && !names_capacity_type {
            return false;
        }

        let label = |key: &str| match key {
            CAPACITY_TYPE => Label::Is(capacity.name().to_owned()),
            ZONE if !zone.is_empty() => Label::Is(zone.to_owned()),
            _ if is_instance_type_label(key) => machine.label(key),
            _ => Label::Unknown,
        };
        self.requirements
            .iter()
            .all(|requirement| requirement.is_met_by(&label(&requirement.key)) == Some(true))
    }
}
