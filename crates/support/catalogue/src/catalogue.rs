//! The layers of knowledge, and which price counts.

use crate::ec2;
use crate::machine::{Label, MachineType, describes_type};
use crate::prices::{CAPACITY_TYPE, Capacity, Prices};
use crate::requirement::Requirement;
use ostler_model::kube::ZONE;
use ostler_model::{Price, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;

/// All that is known about the machines of one provider.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Catalogue {
    /// EC2's types and their built-in prices apply.
    pub is_ec2: bool,
    /// What the provider has answered.
    pub live: Arc<Prices>,
    /// The user's table.
    pub own: Arc<Prices>,
    /// The first that matches applies.
    pub discounts: Vec<Discount>,
}

/// So many percent off the machines that meet some requirements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discount {
    pub percent: u32,
    /// Without one on the capacity type, it is for on-demand machines only.
    pub requirements: Vec<Requirement>,
}

/// A price for an hour, and where it is from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Priced {
    /// After the discount.
    pub price: Price,
    pub source: Source,
    /// When a live source last confirmed it.
    pub at: Option<Timestamp>,
    /// In percent.
    pub discount: u32,
}

/// Where a price is from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Own,
    Live,
    BuiltIn,
    /// No source has the price of this capacity type, so the on-demand price stands in.
    OnDemand,
    /// No source has a price, so it is estimated from the size.
    Size,
}

impl Source {
    /// For people and programs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Live => "live",
            Self::BuiltIn => "built-in",
            Self::OnDemand => "as-on-demand",
            Self::Size => "estimated",
        }
    }

    pub fn meaning(self) -> String {
        match self {
            Self::Own => "your own prices".to_owned(),
            Self::Live => "the provider's live prices".to_owned(),
            Self::BuiltIn => format!("the {}, in US dollars", ec2::PRICES_OF),
            Self::OnDemand => "the on-demand price, because no spot price is known".to_owned(),
            Self::Size => "an estimate from the size, because no price is known".to_owned(),
        }
    }
}

impl Catalogue {
    /// The type of this name. It has no size if nothing describes it.
    pub fn machine(&self, name: &str) -> MachineType {
        let entries = || [&self.live, &self.own].into_iter().filter_map(|prices| prices.entry(name));
        let mut machine = ec2::machine(name).unwrap_or_else(|| MachineType {
            name: entries().next().map_or(name, |entry| &entry.machine.name).to_owned(),
            ..MachineType::default()
        });
        entries().for_each(|entry| machine.correct(&entry.machine));
        machine
    }

    /// The regions that its lists have prices for.
    pub fn regions(&self) -> BTreeSet<&str> {
        self.own.regions().chain(self.live.regions()).collect()
    }

    /// Every type whose size is known.
    pub(crate) fn machines(&self) -> Vec<MachineType> {
        let told = self.live.entries.keys().chain(self.own.entries.keys()).map(String::as_str);
        let mut names: BTreeSet<&str> = told.collect();
        if self.is_ec2 {
            names.extend(ec2::names().map(|name| -> &str { name }));
        }
        names.into_iter().map(|name| self.machine(name)).filter(MachineType::has_size).collect()
    }

    /// The source that says what is sold, if there is one.
    pub(crate) fn complete(&self) -> Option<&Prices> {
        [&*self.live, &*self.own].into_iter().find(|prices| prices.is_complete)
    }

    /// Whether such a machine can be had, as far as is known. An empty zone is any.
    pub(crate) fn sells(&self, machine: &MachineType, capacity: Capacity, zone: &str) -> bool {
        let sold_by = |prices: &Prices, capacity: Option<Capacity>| {
            prices.entry(&machine.name).is_some_and(|entry| entry.sells(capacity, zone))
        };
        if let Some(complete) = self.complete() {
            return sold_by(complete, Some(capacity));
        }
        let is_told = |capacity| sold_by(&self.own, capacity) || sold_by(&self.live, capacity);
        let built_in = machine.facts.filter(|_| self.is_ec2);
        match capacity {
            _ if is_told(Some(capacity)) => true,
            Capacity::OnDemand => is_told(None) || built_in.is_some(),
            Capacity::Spot => built_in.map_or_else(|| is_told(None), |facts| facts.has_spot),
            Capacity::Reserved => false,
        }
    }

    /// What such a machine counts for. That is zero only if the user says so. An empty zone is any.
    pub fn price(&self, machine: &MachineType, capacity: Capacity, zone: &str) -> Priced {
        let listed = self.list_price(machine, capacity, zone);
        let matching = self.discounts.iter().find(|discount| discount.matches(machine, capacity, zone));
        let discount = matching.map_or(0, |discount| discount.percent.min(100));
        let price = Price(listed.price.times((100 - discount).into()).0.div_ceil(100));
        Priced { price, discount, ..listed }
    }

    /// The same without discounts.
    pub(crate) fn list_price(&self, machine: &MachineType, capacity: Capacity, zone: &str) -> Priced {
        let priced = |price, source, at| Priced { price, source, at, discount: 0 };
        let told = |(prices, source, capacity): (&Arc<Prices>, Source, Option<Capacity>)| {
            let (price, at) = prices.entry(&machine.name)?.price(capacity, zone)?;
            Some(priced(price, source, at))
        };
        let (own, live) = ((&self.own, Source::Own), (&self.live, Source::Live));
        let mut order = [(own, Some(capacity)), (live, Some(capacity)), (own, None), (live, None)];
        // A price without a capacity type is meant for on-demand machines. For others it is only better than nothing.
        if capacity == Capacity::OnDemand {
            order.swap(1, 2);
        }
        let found =
            order.into_iter().find_map(|((prices, source), capacity)| told((prices, source, capacity)));
        let built_in = ec2::price(&machine.name).filter(|_| self.is_ec2);
        match (found, capacity, built_in) {
            (Some(found), ..) => found,
            (None, Capacity::OnDemand, Some(price)) => priced(price, Source::BuiltIn, None),
            (None, Capacity::OnDemand, None) => priced(machine.estimated_price(), Source::Size, None),
            (None, ..) => {
                let full = self.list_price(machine, Capacity::OnDemand, zone);
                Priced { source: full.source.max(Source::OnDemand), ..full }
            }
        }
    }
}

impl Discount {
    fn matches(&self, machine: &MachineType, capacity: Capacity, zone: &str) -> bool {
        let label = |key: &str| match key {
            CAPACITY_TYPE => Label::Is(capacity.name().to_owned()),
            ZONE if !zone.is_empty() => Label::Is(zone.to_owned()),
            _ if describes_type(key) => machine.label(key),
            _ => Label::Unknown,
        };
        (capacity == Capacity::OnDemand || self.requirements.iter().any(|one| one.key == CAPACITY_TYPE))
            && self.requirements.iter().all(|one| one.is_met_by(&label(&one.key)) == Some(true))
    }
}
