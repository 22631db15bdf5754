//! Leaves out offerings that another one beats in every respect.

use crate::expand::Offering;
use crate::machine::{AWS, Label, describes_type};
use crate::prices::Capacity;
use crate::requirement::{Operator, Requirement};
use ostler_model::kube::ARCH;
use std::collections::BTreeMap;

/// Beaten offerings are of use when the best are sold out, so a pool keeps at least so many.
const FEWEST: usize = 60;

pub(crate) fn prune(mut offerings: Vec<Offering>, requirements: &[Requirement]) -> Vec<Offering> {
    // Work may select the architecture, the model of a device, and any of the values that the pool lists.
    let listed = requirements.iter().filter(|one| one.operator == Operator::In && describes_type(&one.key));
    let models = ["gpu", "accelerator"].map(|kind| format!("{}/instance-{kind}-name", AWS[0]));
    let keys: Vec<&str> =
        listed.map(|one| &*one.key).chain(models.iter().map(String::as_str)).chain([ARCH]).collect();
    // Of equally dear ones the largest comes first, so that an offering can only be beaten by an earlier one.
    offerings.sort_by(|a, b| a.priced.price.cmp(&b.priced.price).then_with(|| b.resources.cmp(&a.resources)));
    let mut unbeaten: BTreeMap<_, Vec<&Offering>> = BTreeMap::new();
    let mut is_beaten = Vec::new();
    for offering in &offerings {
        let labels: Vec<Label> = keys.iter().map(|key| offering.machine.label(key)).collect();
        let kind = (offering.identity.capacity, &offering.identity.zone, labels, &offering.machine.labels);
        let rivals = unbeaten.entry(kind).or_default();
        let beats =
            |rival: &&Offering| offering.resources.iter().all(|(name, has)| rival.resources.get(name) >= has);
        // Each reservation is for one type, and is paid for anyway.
        let stays =
            offering.is_base || offering.identity.capacity == Capacity::Reserved || !rivals.iter().any(beats);
        if stays {
            rivals.push(offering);
        }
        is_beaten.push(!stays);
    }
    let mut spares = FEWEST.saturating_sub(is_beaten.iter().filter(|is_beaten| !**is_beaten).count());
    let mut take_spare = || spares.checked_sub(1).map(|left| spares = left).is_some();
    let judged = offerings.into_iter().zip(is_beaten);
    judged.filter(|(_, is_beaten)| !is_beaten || take_spare()).map(|(offering, _)| offering).collect()
}
