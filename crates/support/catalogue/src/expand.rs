//! Selects the offerings that meet the `requirements` of a pool, which are written as in a Karpenter NodePool. An
//! offering is one instance type with one capacity type (such as spot) in one zone.
//!
//! A [`CatalogueQuery`] is first applied to the instance types. Each remaining type is then combined with the allowed
//! zones and capacity types in which it is available, and gets a price. If nothing remains, [`Excluded`] says why. The
//! caller can also ask to keep offerings that still have machines, even if they are no longer available.

use crate::catalogue::{Catalogue, Source, SourcedPrice};
use crate::kubelet::Kubelet;
use crate::machine::{Label, MachineType, ResourceModel, is_instance_type_label};
use crate::prices::{CAPACITY_TYPE, CapacityType};
use crate::requirement::{Operator, Requirement, listed_values, requirements_allow};
use ostler_model::Resources;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, OS, ZONE};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// No region has more zones, and each multiplies the offerings.
const ZONES_MAX: usize = 32;

/// What a pool wants.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CatalogueQuery {
    /// Those on other labels than the type's, the zone and the capacity type are the caller's business.
    pub requirements: Vec<Requirement>,
    /// Each applies unless it would leave no type.
    pub preferences: Vec<Requirement>,
    pub shape: ResourceModel,
    /// A machine that has more than this of a resource could never be launched.
    pub limits: Resources,
    /// Each zone gets offerings of its own, even if no requirement names one.
    pub by_zone: bool,
    /// The zones that the pool can reach, if that is known.
    pub reach: Option<BTreeSet<String>>,
    /// The zones in which the pool's node class has a subnet, if that is known. Unlike `reach`, this keeps the
    /// offerings that still have machines, as sold out, because Karpenter decides whether those have drifted.
    pub class_zones: Option<BTreeSet<String>>,
    /// The zones of a type for which neither the requirements nor the prices name any. An empty name leaves the choice
    /// to the provider.
    pub default_zones: BTreeSet<String>,
}

/// What makes an offering the same one, whatever it costs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    pub instance_type: String,
    pub capacity: CapacityType,
    /// Empty if the provider chooses.
    pub zone: String,
}

/// A type of machine in one zone, with one capacity type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PricedType {
    pub identity: Identity,
    pub machine: Arc<MachineType>,
    /// What work can use of it. That is empty if nothing describes its type.
    pub resources: Resources,
    pub priced: SourcedPrice,
    /// If not, it is here only for the machines that it still has.
    pub is_chosen: bool,
    /// If not, the provider has none at the moment.
    pub is_sold: bool,
}

/// Why a pool has no offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Excluded {
    /// The catalogue is empty.
    NoTypes,
    /// This requirement excludes the last type, of which this is one.
    By(Requirement, String),
    /// Types meet the requirements, but none of them is sold.
    NotSold,
    /// Each type has more than the pool's limits allow.
    TooLarge,
    /// The kubelet reserves all the memory or all the cores of each type.
    AllReserved,
    /// The prices are for so many regions, and the pool names no zone.
    NoRegion(usize),
}

impl Catalogue {
    /// The requirements on types of which it is not known whether any type meets them.
    pub fn undecided<'w>(&self, wish: &'w CatalogueQuery) -> Vec<&'w Requirement> {
        let machines = self.instance_types();
        let is_unknown =
            |one: &&Requirement| machines.iter().all(|machine| machine.label(&one.key) == Label::Unknown);
        wish.on_types().filter(is_unknown).filter(|_| !machines.is_empty()).collect()
    }

    /// Every value that some machine has for this label, if the catalogue knows any.
    pub fn values(&self, key: &str) -> Option<BTreeSet<String>> {
        let value = |machine: &MachineType| match machine.label(key) {
            Label::Is(value) => Some(value),
            _ => None,
        };
        let values: BTreeSet<String> = match key {
            CAPACITY_TYPE => CapacityType::ALL.map(|capacity| capacity.name().to_owned()).into(),
            ARCH => ["amd64", "arm64"].map(str::to_owned).into(),
            _ if is_instance_type_label(key) => self.instance_types().iter().filter_map(value).collect(),
            _ => BTreeSet::new(),
        };
        Some(values).filter(|values| !values.is_empty())
    }

    /// Everything that meets the requirements and is offered, even if it is sold out at the moment.
    ///
    /// # Errors
    /// Nothing is left.
    pub fn candidates(&self, wish: &CatalogueQuery) -> Result<Vec<PricedType>, Excluded> {
        let zones = self.zones(wish);
        let regions = self.regions().len();
        if regions > 1 && zones.as_ref().is_none_or(|zones| zones.contains(&"")) {
            return Err(Excluded::NoRegion(regions));
        }

        let is_named = |name: &str| {
            listed_values(&wish.requirements, INSTANCE_TYPE).is_some_and(|all| all.contains(&name))
        };
        let (mut candidates, mut example) = (Vec::new(), String::new());
        for machine in self.types(wish)?.into_iter().map(Arc::new) {
            let resources = machine.usable_resources(&wish.shape);
            for zone in zones.clone().unwrap_or_else(|| self.zones_of(wish, &machine)) {
                let is_offered = |&capacity: &CapacityType| {
                    wish.allows(capacity)
                        && wish.has_subnet_in(zone)
                        && self.is_offered(&machine, capacity, zone)
                };
                for capacity in CapacityType::ALL.into_iter().filter(is_offered) {
                    let identity =
                        Identity { instance_type: machine.name.clone(), capacity, zone: zone.to_owned() };
                    candidates.push(self.offering(identity, machine.clone(), resources.clone()));
                }
            }
            example.clone_from(&machine.name);
        }
        // A type without a price is probably not sold here.
        let is_priced =
            |one: &PricedType| one.priced.source != Source::Estimated || is_named(&one.machine.name);
        if candidates.iter().any(is_priced) {
            candidates.retain(is_priced);
        }
        if !candidates.is_empty() {
            return Ok(candidates);
        }
        let on_place = wish.requirements.iter().rposition(|one| [ZONE, CAPACITY_TYPE].contains(&&*one.key));
        let mut without = wish.clone();
        let Some(last) = on_place.map(|place| without.requirements.remove(place)) else {
            return Err(Excluded::NotSold);
        };
        let cause = self.candidates(&without).err().filter(|cause| !matches!(cause, Excluded::NoRegion(_)));
        Err(cause.unwrap_or(Excluded::By(last, example)))
    }

    fn types(&self, wish: &CatalogueQuery) -> Result<Vec<MachineType>, Excluded> {
        let mut left = self.instance_types();
        let knows_sizes = left.iter().any(MachineType::has_size);
        left.retain(|machine| has_room(&machine.usable_resources(&wish.shape)));
        if knows_sizes && left.is_empty() && wish.has_kubelet_settings() {
            return Err(Excluded::AllReserved);
        }

        let windows = (!requirements_allow(&wish.requirements, OS, "linux"))
            .then(|| Requirement::new(ARCH, Operator::In, ["amd64"]));
        for requirement in wish.on_types().chain(&windows) {
            let example = left.last().ok_or(Excluded::NoTypes)?.name.clone();
            let verdict = |machine: &MachineType| requirement.is_met_by(&machine.label(&requirement.key));
            // Types of which it is not known are the last hope. The provider then refuses those that do not meet it.
            let wanted = left.iter().any(|machine| verdict(machine) == Some(true)).then_some(true);
            left.retain(|machine| verdict(machine) == wanted);
            if left.is_empty() {
                return Err(Excluded::By(requirement.clone(), example));
            }
        }
        for preference in &wish.preferences {
            let is_met =
                |machine: &MachineType| preference.is_met_by(&machine.label(&preference.key)) != Some(false);
            if left.iter().any(is_met) {
                left.retain(is_met);
            }
        }
        let any = if left.is_empty() { Excluded::NoTypes } else { Excluded::TooLarge };
        left.retain(|machine| wish.limits.iter().all(|(name, most)| machine.capacity().get(name) <= most));
        if left.is_empty() { Err(any) } else { Ok(left) }
    }

    /// The zones of all types; `None` if each has its own.
    fn zones<'a>(&'a self, wish: &'a CatalogueQuery) -> Option<Vec<&'a str>> {
        let known = || self.complete_list().map(|prices| prices.zones()).filter(|zones| !zones.is_empty());
        let zones = match listed_values(&wish.requirements, ZONE) {
            Some(listed) => listed,
            None if !wish.by_zone && wish.requirements.iter().all(|one| one.key != ZONE) => {
                return Some(vec![""]);
            }
            // A complete list has the zones of all node classes together, and lacks one in which all is sold out.
            None => match (&wish.class_zones, self.complete_list()) {
                (Some(zones), Some(_)) => zones.iter().map(String::as_str).collect(),
                _ => known()?.into_iter().collect(),
            },
        };
        Some(zones.into_iter().filter(|zone| wish.reaches(zone)).take(ZONES_MAX).collect())
    }

    fn zones_of<'a>(&'a self, wish: &'a CatalogueQuery, machine: &MachineType) -> Vec<&'a str> {
        let entries = [&self.own, &self.live].into_iter().filter_map(|prices| prices.entry(&machine.name));
        let mut zones: BTreeSet<&str> = entries.flat_map(|entry| entry.zones()).collect();
        if zones.is_empty() || zones.remove("") {
            zones.extend(self.default_zones(wish, machine));
        }
        zones.into_iter().filter(|zone| wish.reaches(zone)).collect()
    }

    fn default_zones<'a>(&self, wish: &'a CatalogueQuery, machine: &MachineType) -> Vec<&'a str> {
        let is_sold =
            |zone| CapacityType::ALL.into_iter().any(|capacity| self.is_available(machine, capacity, zone));
        let all = wish.default_zones.iter().map(String::as_str);
        let usable: Vec<&str> =
            all.filter(|&zone| wish.reaches(zone) && is_sold(zone)).take(ZONES_MAX).collect();
        if usable.is_empty() { vec![""] } else { usable }
    }

    pub(crate) fn kept(&self, wish: &CatalogueQuery, identity: &Identity) -> Option<PricedType> {
        let machine = self.instance_type(&identity.instance_type);
        let is_allowed = wish.on_types().all(|one| one.is_met_by(&machine.label(&one.key)) != Some(false))
            && wish.allows(identity.capacity)
            && wish.reaches(&identity.zone);
        is_allowed.then(|| self.of_machines(wish, identity))
    }

    /// An offering that is there only for the machines that it has, whether or not it meets the requirements.
    pub fn of_machines(&self, wish: &CatalogueQuery, identity: &Identity) -> PricedType {
        let machine = self.instance_type(&identity.instance_type);
        let resources = machine.usable_resources(&wish.shape);
        let offering = self.offering(identity.clone(), machine.into(), resources);
        PricedType {
            is_chosen: false,
            is_sold: offering.is_sold && wish.has_subnet_in(&identity.zone),
            ..offering
        }
    }

    fn offering(&self, identity: Identity, machine: Arc<MachineType>, resources: Resources) -> PricedType {
        let priced = self.price(&machine, identity.capacity, &identity.zone);
        let is_sold = self.is_available(&machine, identity.capacity, &identity.zone);
        PricedType { identity, machine, resources, priced, is_chosen: true, is_sold }
    }
}

/// A kubelet does not start if it reserves more than its machine has.
fn has_room(offered: &Resources) -> bool {
    !offered.get("memory").is_zero() && offered.0.get("cpu").is_none_or(|cpu| !cpu.is_zero())
}

impl CatalogueQuery {
    /// A copy without the requirements that have no effect on the result, such as those on a team's own labels.
    pub(crate) fn without_other_labels(&self) -> Self {
        let mut query = self.clone();
        query.requirements.retain(|requirement| {
            is_instance_type_label(&requirement.key) || [ZONE, CAPACITY_TYPE, OS].contains(&&*requirement.key)
        });
        query
    }

    fn has_kubelet_settings(&self) -> bool {
        matches!(&self.shape, ResourceModel::Node { kubelet, .. } if *kubelet != Kubelet::default())
    }

    fn on_types(&self) -> impl Iterator<Item = &Requirement> {
        self.requirements.iter().filter(|one| is_instance_type_label(&one.key))
    }

    /// Nobody gets machines that can be taken away without asking for them.
    fn allows(&self, capacity: CapacityType) -> bool {
        let is_said = self.requirements.iter().any(|one| one.key == CAPACITY_TYPE);
        if is_said {
            requirements_allow(&self.requirements, CAPACITY_TYPE, capacity.name())
        } else {
            capacity == CapacityType::OnDemand
        }
    }

    fn has_subnet_in(&self, zone: &str) -> bool {
        zone.is_empty() || self.class_zones.as_ref().is_none_or(|zones| zones.contains(zone))
    }

    fn reaches(&self, zone: &str) -> bool {
        let is_in_reach = self.reach.as_ref().is_none_or(|reach| reach.contains(zone));
        zone.is_empty() || is_in_reach && requirements_allow(&self.requirements, ZONE, zone)
    }
}

impl PricedType {
    /// While a spot price is not known, spot still comes before on-demand.
    pub(crate) fn order(&self) -> impl Ord + '_ {
        (self.priced.price, std::cmp::Reverse(self.identity.capacity), &self.identity)
    }
}

impl Identity {
    /// Whether `text` begins with the instance type, the capacity type and the zone, as [`fmt::Display`] writes them.
    pub fn is_prefix_of(&self, text: &str) -> bool {
        let after_type = text.strip_prefix(&self.instance_type).and_then(|rest| rest.strip_prefix('-'));
        let Some(rest) = after_type.and_then(|rest| rest.strip_prefix(self.capacity.name())) else {
            return false;
        };
        self.zone.is_empty() || rest.strip_prefix('-').is_some_and(|rest| rest.starts_with(&self.zone))
    }

    /// Reads what [`fmt::Display`] writes.
    pub fn read(name: &str) -> Option<Self> {
        CapacityType::ALL.into_iter().find_map(|capacity| {
            let (instance_type, zone) = name.split_once(&format!("-{capacity}"))?;
            let zone = if zone.is_empty() { zone } else { zone.strip_prefix('-')? };
            Some(Self { instance_type: instance_type.to_owned(), capacity, zone: zone.to_owned() })
        })
    }
}

impl fmt::Display for Identity {
    /// `m7i.large-spot-us-east-1a`. Machines carry this in their tags, so it must not change between releases.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.instance_type, self.capacity)?;
        if self.zone.is_empty() { Ok(()) } else { write!(f, "-{}", self.zone) }
    }
}

impl fmt::Display for Excluded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTypes => f.write_str("no instance types of this cloud are known"),
            Self::By(requirement, example) => {
                write!(
                    f,
                    "no instance type is left after {requirement}, which excludes the last ones, such as {example}"
                )
            }
            Self::NotSold => {
                f.write_str("none of the instance types that meet the requirements is available")
            }
            Self::NoRegion(count) => {
                write!(f, "the prices are for {count} regions; choose one with a requirement on {ZONE}")
            }
            Self::AllReserved => f.write_str("the reservations in `kubelet` leave nothing for pods"),
            Self::TooLarge => f.write_str("the limits do not allow a single machine"),
        }
    }
}
