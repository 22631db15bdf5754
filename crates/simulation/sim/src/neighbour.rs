//! Tests that two Ostler installations can share a cloud account. The second one, the neighbour, has the same
//! configuration and timeline, but its own state store and clusters. Each sees the other's machines when it lists the
//! provider's machines, and must leave them alone.

use crate::environment::{Environment, START, qualify_machines};
use crate::simulation::{Simulation, Violation};
use ostler_config::scenario::Scenario;
use ostler_model::{CloudId, CloudInstance, ClusterMark, Millis, Timestamp};

/// One in this many seeds is run with a neighbour.
const SEEDS_PER_NEIGHBOUR: u64 = 8;
/// The two simulations alternate in steps of this length, and exchange their machine lists before each step.
const TIME_SLICE: Millis = Millis::secs(2);
/// Appended to the ids of the other installation's machines, because each simulation numbers its machines from one.
const FOREIGN_ID_SUFFIX: &str = "-theirs";

/// Whether the scenario's seed selects it for a run with a neighbour.
pub fn has_neighbour(scenario: &Scenario) -> bool {
    scenario.seed % SEEDS_PER_NEIGHBOUR == SEEDS_PER_NEIGHBOUR - 1
}

/// Runs `first` to the end of its scenario beside a neighbour. The neighbour's last machines stay in the listings
/// afterwards.
pub fn run_with_neighbour(first: &mut Simulation) -> Result<(), Violation> {
    let scenario = (*first.scenario).clone();
    let end = START + scenario.end;
    // Only the first simulation runs the general invariant checks. The second gets a different seed.
    let mut second = Simulation::unchecked(Scenario { seed: !scenario.seed, ..scenario });
    share_clouds(&mut first.env, "first");
    share_clouds(&mut second.env, "second");
    while first.env.now < end {
        let until = end.min(first.env.now + TIME_SLICE);
        run_time_slice(first, &second.env, until)?;
        run_time_slice(&mut second, &first.env, until)?;
    }
    Ok(())
}

/// Configures every provider as shared with other clusters, and gives the installation a [`ClusterMark`]: a hash of
/// `identity` that becomes the suffix of its machines' names, and so tells them from the other installation's.
fn share_clouds(env: &mut Environment, identity: &str) {
    env.mistakes.mark = Some(ClusterMark::from_identity(identity));
    for workload_env in env.workloads.values_mut() {
        let ownership = &mut workload_env.setup.policy.ownership;
        ownership.shared_providers = env.clouds.keys().cloned().collect();
        ownership.mark = env.mistakes.mark;
    }
}

/// Copies the machines of `other` into the listings of `simulation`, and runs `simulation` up to `until`.
fn run_time_slice(
    simulation: &mut Simulation,
    other: &Environment,
    until: Timestamp,
) -> Result<(), Violation> {
    let with_foreign_id = |machine: CloudInstance| CloudInstance {
        id: CloudId::new(format!("{}{FOREIGN_ID_SUFFIX}", machine.id)),
        ..machine
    };
    for (provider, cloud) in &other.clouds {
        let machines = qualify_machines(provider, cloud.existing()).into_iter().map(with_foreign_id);
        simulation.env.neighbours.insert(provider.clone(), machines.collect());
    }
    simulation.run_until(until)?;
    check_neighbour_untouched(&simulation.env)
}

/// Checks that no instance record (Ostler's stored state of one machine) has ever named a machine of the other
/// installation. That is sufficient, because Ostler terminates only machines that have a record.
pub fn check_neighbour_untouched(env: &Environment) -> Result<(), Violation> {
    for (machine, record) in env.workloads.values().flat_map(|workload_env| &workload_env.owners) {
        if machine.as_str().ends_with(FOREIGN_ID_SUFFIX) {
            let message = format!("{record} has taken machine {machine} of the other Ostler");
            return Err(Violation { at: env.now, check: "neighbour", message });
        }
    }
    Ok(())
}
