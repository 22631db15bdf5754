//! A second Ostler on the same clouds. It has the same configuration and the same day, but its own store and clusters.

use crate::simulation::{Broken, Simulation};
use crate::world::{START, World, named_all};
use ostler_config::scenario::Scenario;
use ostler_model::{CloudId, CloudInstance, ClusterMark, Millis, Timestamp};

/// One day in so many has a neighbour.
const EVERY: u64 = 8;
/// The two take turns, and then see what the other has launched and terminated.
const TURN: Millis = Millis::secs(2);
/// Ends the ids of the other's machines, because each simulation numbers its own from one.
const THEIRS: &str = "-theirs";

pub fn has_one(scenario: &Scenario) -> bool {
    scenario.seed % EVERY == EVERY - 1
}

/// Plays the day of both. The neighbour's last machines stay in the listings afterwards.
pub fn run_beside(first: &mut Simulation) -> Result<(), Broken> {
    let scenario = (*first.scenario).clone();
    let end = START + scenario.end;
    let mut second = Simulation::unchecked(Scenario { seed: !scenario.seed, ..scenario });
    share_clouds(&mut first.world, "first");
    share_clouds(&mut second.world, "second");
    while first.world.now < end {
        let until = end.min(first.world.now + TURN);
        take_turn(first, &second.world, until)?;
        take_turn(&mut second, &first.world, until)?;
    }
    Ok(())
}

fn share_clouds(world: &mut World, identity: &str) {
    world.mistakes.mark = Some(ClusterMark::of(identity));
    for site in world.sites.values_mut() {
        let ownership = &mut site.setup.policy.ownership;
        (ownership.shared, ownership.mark) = (world.clouds.keys().cloned().collect(), world.mistakes.mark);
    }
}

fn take_turn(own: &mut Simulation, other: &World, until: Timestamp) -> Result<(), Broken> {
    let theirs = |machine: CloudInstance| CloudInstance {
        id: CloudId::new(format!("{}{THEIRS}", machine.id)),
        ..machine
    };
    for (provider, cloud) in &other.clouds {
        let machines = named_all(provider, cloud.existing()).into_iter().map(theirs);
        own.world.neighbours.insert(provider.clone(), machines.collect());
    }
    own.run_until(until)?;
    left_alone(&own.world)
}

/// No record may have a machine of the other: Ostler terminates only machines on record.
pub fn left_alone(world: &World) -> Result<(), Broken> {
    let records = world.sites.values().flat_map(|site| &site.owners);
    let mut taken = records.filter(|(machine, _)| machine.as_str().ends_with(THEIRS));
    taken.next().map_or(Ok(()), |(machine, record)| {
        let what = format!("{record} has taken machine {machine} of the other Ostler");
        Err(Broken { at: world.now, check: "neighbour", what })
    })
}
