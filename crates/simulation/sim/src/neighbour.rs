//! Tests that two Ostler installations can share a cloud account. The second one, the neighbour, has the same
//! configuration and timeline, but its own store and clusters. Each sees the other's machines in its listings, and must
//! leave them alone.

use crate::simulation::{Broken, Simulation};
use crate::world::{START, World, qualify_machines};
use ostler_config::scenario::Scenario;
use ostler_model::{CloudId, CloudInstance, ClusterMark, Millis, Timestamp};

/// One in this many seeds is run with a neighbour.
const SEEDS_PER_NEIGHBOUR: u64 = 8;
/// The two simulations alternate in steps of this length, and exchange their machine lists before each step.
const TIME_SLICE: Millis = Millis::secs(2);
/// Appended to the ids of the other installation's machines, because each simulation numbers its machines from one.
const FOREIGN_ID_SUFFIX: &str = "-theirs";

/// Whether the scenario's seed selects it for a run with a neighbour.
pub fn has_one(scenario: &Scenario) -> bool {
    scenario.seed % SEEDS_PER_NEIGHBOUR == SEEDS_PER_NEIGHBOUR - 1
}

/// Runs `first` to the end of its scenario beside a neighbour. The neighbour's last machines stay in the listings
/// afterwards.
pub fn run_beside(first: &mut Simulation) -> Result<(), Broken> {
    let scenario = (*first.scenario).clone();
    let end = START + scenario.end;
    let mut second = Simulation::unchecked(Scenario { seed: !scenario.seed, ..scenario });
    share_clouds(&mut first.world, "first");
    share_clouds(&mut second.world, "second");
    while first.world.now < end {
        let until = end.min(first.world.now + TIME_SLICE);
        run_time_slice(first, &second.world, until)?;
        run_time_slice(&mut second, &first.world, until)?;
    }
    Ok(())
}

/// Configures every provider as shared, and gives the installation a cluster mark that is derived from `identity`.
fn share_clouds(env: &mut World, identity: &str) {
    env.mistakes.mark = Some(ClusterMark::of(identity));
    for workload_env in env.sites.values_mut() {
        let ownership = &mut workload_env.setup.policy.ownership;
        ownership.shared = env.clouds.keys().cloned().collect();
        ownership.mark = env.mistakes.mark;
    }
}

/// Copies the machines of `other` into the listings of `simulation`, and runs `simulation` up to `until`.
fn run_time_slice(simulation: &mut Simulation, other: &World, until: Timestamp) -> Result<(), Broken> {
    let with_foreign_id = |machine: CloudInstance| CloudInstance {
        id: CloudId::new(format!("{}{FOREIGN_ID_SUFFIX}", machine.id)),
        ..machine
    };
    for (provider, cloud) in &other.clouds {
        let machines = qualify_machines(provider, cloud.existing()).into_iter().map(with_foreign_id);
        simulation.world.neighbours.insert(provider.clone(), machines.collect());
    }
    simulation.run_until(until)?;
    left_alone(&simulation.world)
}

/// Checks that no instance record has ever named a machine of the other installation. That is sufficient, because
/// Ostler terminates only machines that have a record.
pub fn left_alone(env: &World) -> Result<(), Broken> {
    for (machine, record) in env.sites.values().flat_map(|workload_env| &workload_env.owners) {
        if machine.as_str().ends_with(FOREIGN_ID_SUFFIX) {
            let message = format!("{record} has taken machine {machine} of the other Ostler");
            return Err(Broken { at: env.now, check: "neighbour", what: message });
        }
    }
    Ok(())
}
