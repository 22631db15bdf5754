//! `ostler down`: drains and terminates every machine that Ostler launched.
//!
//! After its safety checks and the user's confirmation, the command runs the same main loop as `ostler run`, with a
//! policy that launches nothing, until the last machine is gone. Since it uses the same records, drains and checks, it
//! can be killed and repeated, and continues where it stopped.
//!
//! The *store* is the database with Ostler's state. It has a *record* for each machine, in which `cloud` is the
//! provider's id of the machine. Machines that have Ostler's tags but may belong to another cluster are *unowned*, and
//! are left running.

mod watch;

use crate::args::Format;
use crate::configuration::{ConfigurationArgs, FileLoader};
use crate::exit::{CliError, Exit, print_stderr};
use crate::leadership::{acquire_store, with_leases};
use crate::logging::init_logging;
use crate::output::Output;
use crate::owner::{self, Claimant};
use crate::runtime::{block_on_daemon, build_runtime, shutdown_signal};
use clap::Args;
use ostler_config::{Configuration, Overrides};
use ostler_console::unowned_notice;
use ostler_daemon::{
    ClientFactory, Connections, Heartbeat, HeldLease, HeldLeases, Inventory, Objection, Options, StatusStore,
    TeardownTargets,
};
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{CloudId, Millis, pluralize};
use ostler_store::{SqliteStore, Store, StoreError};
use ostler_wire::record_from_text;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use watch::{ShutdownOutcome, ShutdownWatch};

/// How many of the remaining machines are listed after an unfinished shutdown.
const LISTED_MAX: usize = 10;

/// Arguments of `ostler down`.
#[derive(Debug, Clone, Args)]
pub(crate) struct DownArgs {
    #[command(flatten)]
    configuration: ConfigurationArgs,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    /// Terminate without draining: running work is stopped at once
    #[arg(long)]
    now: bool,
    /// The machines' cluster no longer exists, and another one answers in its place: terminate them all the same
    #[arg(long)]
    cluster_gone: bool,
}

impl DownArgs {
    /// Turns a failed safety check into an error, unless `--cluster-gone` overrides it.
    fn fail_on(&self, objection: Option<Objection>) -> Result<(), CliError> {
        match objection {
            Some(Objection::OtherOstler(holder)) => Err(CliError::StillRunning { holder }),
            Some(Objection::OtherCluster(why) | Objection::NodesElsewhere(why)) if !self.cluster_gone => {
                Err(CliError::OtherCluster { why, options: self.configuration.to_shell() })
            }
            Some(Objection::Unchecked(why)) if !self.cluster_gone => {
                Err(CliError::Unchecked { why, options: self.configuration.to_shell() })
            }
            _ => Ok(()),
        }
    }
}

/// Runs `ostler down`: makes the safety checks, stops a running Ostler, takes its Leases, and terminates the machines.
pub(crate) fn down(args: &DownArgs, out: &mut Output) -> Result<Exit, CliError> {
    init_logging(Format::Text, "error");
    let loader = FileLoader::new(args.configuration.clone(), Overrides::default());
    let can_confirm = args.yes || io::stdin().is_terminal();
    let mut configuration = match loader.read() {
        Ok(configuration) => configuration,
        Err(_) if !can_confirm => return Err(CliError::Unconfirmed),
        Err(diagnostics) => return Err(CliError::Configuration(diagnostics)),
    };
    // Check the store's owner first, so that a user with the wrong file is not told to repeat the command with `--yes`.
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store)?;
    if !can_confirm {
        return Err(CliError::Unconfirmed);
    }

    match build_runtime()?.block_on(ostler_daemon::with_node_pools(configuration.clone())) {
        Ok(with_node_pools) => configuration = with_node_pools,
        Err(_) if args.cluster_gone => {}
        Err(error) => return Err(CliError::daemon(error)),
    }
    // A workload in shadow mode only reports what Ostler would do, and has launched nothing.
    configuration.workloads.retain(|workload| !workload.policy.is_shadow());
    let mut args = args.clone();

    // Nothing is stopped or written before these checks. The store is checked again once this process holds it.
    let targets = build_runtime()?.block_on(TeardownTargets::find(&configuration));
    for description in targets.descriptions() {
        print_stderr(&description);
    }
    args.fail_on(targets.check_ids())?;
    if args.cluster_gone {
        targets.drop_unreachable_leases(&mut configuration);
    }
    if configuration.store.kubernetes.is_none()
        && let Ok(store) = SqliteStore::open_read_only(&configuration.store.path)
    {
        args.fail_on(targets.check_store(&store))?;
    }

    // A running Ostler would launch the machines again, so stop it. Ask first, while nothing has been changed.
    if let Some(ostler) = claimant.running_ostler(&configuration.store)? {
        if !args.yes {
            let store = SqliteStore::open_read_only(&configuration.store.path)?;
            print_stderr(&format!("This stops the Ostler that is running (process {}).", ostler.0));
            if !ExpectedMachines::from_store(&store, &configuration)?
                .confirm(drain_grace(&configuration, &args))?
            {
                return Ok(Exit::Negative);
            }
            args.yes = true;
        }
        owner::stop_ostler(ostler, &configuration.store)?;
        print_stderr(&format!("stopped Ostler (process {})", ostler.0));
    }

    let runtime = build_runtime()?;
    args.fail_on(runtime.block_on(targets.check_leases()).map_err(CliError::daemon)?)?;
    let work = async |leases: &[HeldLease], heartbeat| {
        terminate_machines(configuration.clone(), &claimant, &targets, leases, heartbeat, &args, out).await
    };
    block_on_daemon(runtime, with_leases(&configuration, work))
}

/// Acquires the store, runs the main loop until no machine is left or the user interrupts it, and prints a summary.
async fn terminate_machines(
    configuration: Configuration,
    claimant: &Claimant,
    targets: &TeardownTargets,
    leases: &[HeldLease],
    heartbeat: Heartbeat,
    args: &DownArgs,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let interrupted = shutdown_signal()?;
    let store_path = configuration.store.path.clone();
    let (mut store, term) = acquire_store(&configuration, claimant, leases).await?;
    let lease_duration = ostler_daemon::store_lease_duration(&configuration.store, leases);

    // Find out what exists, from the records and from the providers.
    let unconfigured = unconfigured_workloads(&*store, &configuration)?;
    let workloads = configuration.workloads.iter().map(|workload| workload.id.clone()).collect();
    let grace = drain_grace(&configuration, args);
    let on_record = ExpectedMachines::from_store(&*store, &configuration)?;
    let connections = Arc::new(
        Connections::new(Arc::new(ClientFactory::default()), configuration).map_err(CliError::daemon)?,
    );
    let inventory = Inventory::load(&*store, &connections).await.map_err(CliError::daemon)?;
    let mut expected = ExpectedMachines::from_inventory(&inventory);

    let objection = targets.check_machines(&inventory, &connections).await;
    if matches!(objection, Some(Objection::OtherCluster(_))) {
        // The listed machines may belong to the other cluster, so count only those on record.
        expected = on_record;
    }
    if let Err(error) = args.fail_on(objection) {
        store.release(term).map_err(CliError::daemon)?;
        return Err(error);
    }
    if !expected.is_empty() && !args.yes && !expected.confirm(grace)? {
        store.release(term).map_err(CliError::daemon)?;
        return Ok(Exit::Negative);
    }

    // Switch to the policy that launches nothing and removes every machine. A launch that was in progress when Ostler
    // stopped may still produce a machine, so the `ShutdownWatch` then waits for that.
    let drain = !args.now;
    connections.shut_down(drain);
    let is_launching = inventory.records().any(|(_, record)| record.attempt() > 0 && is_open_launch(record));
    let appears_within = if is_launching { connections.appears_within() } else { Millis(0) };
    let must_drain = drain && !args.cluster_gone;
    let watch =
        ShutdownWatch { connections: connections.clone(), workloads, grace, must_drain, appears_within };
    let options = Options {
        connections,
        store,
        term,
        lease_duration,
        leases: HeldLeases::new(leases),
        heartbeat,
        record_dir: None,
        rescue_dir: store_path.with_extension("rescue"),
        reloads: mpsc::channel(1).1, // A shutdown never reloads its configuration.
    };

    // The main loop runs until the watch returns or a signal arrives.
    let (sender, receiver) = oneshot::channel::<Arc<StatusStore>>();
    let mut outcome = ShutdownOutcome::default();
    let stop_condition = async {
        let Ok(status) = receiver.await else { return };
        tokio::select! {
            () = watch.run(&status, &mut outcome) => {}
            () = interrupted => {}
        }
    };
    let on_status = |status| drop(sender.send(status));
    ostler_daemon::run(options, on_status, stop_condition).await.map_err(CliError::daemon)?;

    outcome.terminated = outcome.terminated.saturating_sub(expected.already_terminated);
    print_summary(expected.owned_count(), &outcome, &unconfigured, args, out)
}

/// How long running work gets to finish: the longest `drain_grace` of any workload, or zero with `--now`.
fn drain_grace(configuration: &Configuration, args: &DownArgs) -> Millis {
    if args.now {
        return Millis(0);
    }
    configuration.workloads.iter().map(|workload| workload.policy.drain_grace).max().unwrap_or_default()
}

/// Whether the record is of a launch for which no machine has appeared yet.
fn is_open_launch(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Queued | StateName::Requested)
}

/// A workload that has machines in the store, but is not in the configuration. Only a configuration that has the
/// workload can terminate them.
struct UnconfiguredWorkload {
    name: String,
    machines: usize,
}

fn unconfigured_workloads(
    store: &dyn Store,
    configuration: &Configuration,
) -> Result<Vec<UnconfiguredWorkload>, StoreError> {
    let mut found = Vec::new();
    for workload in store.workloads()? {
        if configuration.workloads.iter().any(|configured| configured.id == workload) {
            continue;
        }
        let records = store.load(&workload)?.instances;
        let records = records.iter().filter_map(|(_, text)| record_from_text(text).ok());
        let machines = records.filter(|record| !record.state().name().is_final()).count();
        if machines > 0 {
            found.push(UnconfiguredWorkload { name: workload.to_string(), machines });
        }
    }
    Ok(found)
}

/// The machines that exist when the shutdown begins, for the confirmation prompt and the summary.
struct ExpectedMachines {
    /// The machines that will be terminated, keyed by `WORKLOAD/POOL`.
    owned: BTreeMap<String, BTreeSet<CloudId>>,
    /// The number of machines that have Ostler's tags, but are terminated only if their nodes are in this cluster.
    unproven: usize,
    /// The number of machines that an earlier run has terminated. This run only closes their records.
    already_terminated: usize,
}

impl ExpectedMachines {
    /// Combines the providers' listings with the records, since either may have a machine that the other lacks.
    fn from_inventory(inventory: &Inventory) -> Self {
        let unowned: BTreeSet<_> = inventory
            .unowned_machines()
            .into_iter()
            .map(|(workload, machine)| (workload, machine.cloud))
            .collect();
        let listed_ids: BTreeSet<_> = inventory.launched_machines().map(|machine| &machine.id).collect();

        let mut machines: Vec<_> = inventory
            .launched_machines()
            .map(|machine| (&machine.workload, &machine.offering, &machine.id))
            .collect();

        // A record in state `Terminating` whose machine is no longer listed is left over from an earlier run.
        let mut already_terminated = 0;
        for (workload, record) in inventory.records() {
            if matches!(record.state(), State::Terminating { cloud, .. } if !listed_ids.contains(cloud)) {
                already_terminated += 1;
            } else if record.launch_cause().is_some()
                && let Some(id) = record.state().cloud_id()
            {
                machines.push((workload, record.offering(), id));
            }
        }

        let mut owned: BTreeMap<String, BTreeSet<CloudId>> = BTreeMap::new();
        for (workload, offering, id) in machines {
            if !unowned.contains(&(workload.clone(), id.clone())) {
                owned.entry(format!("{workload}/{offering}")).or_default().insert(id.clone());
            }
        }
        Self { owned, unproven: unowned.len(), already_terminated }
    }

    /// Uses only the records, which a running Ostler keeps up to date.
    fn from_store(store: &dyn Store, configuration: &Configuration) -> Result<Self, StoreError> {
        let mut owned: BTreeMap<String, BTreeSet<CloudId>> = BTreeMap::new();
        for workload in &configuration.workloads {
            let records = store.load(&workload.id)?.instances;
            for record in records.iter().filter_map(|(_, text)| record_from_text(text).ok()) {
                // A record that was created for an existing machine has no launch cause. If Ostler launched that
                // machine earlier, the record's `name` is the id of the earlier record.
                let is_launched = record.launch_cause().is_some() || record.name() != record.id();
                if is_launched && let Some(cloud) = record.state().cloud_id() {
                    owned
                        .entry(format!("{}/{}", workload.id, record.offering()))
                        .or_default()
                        .insert(cloud.clone());
                }
            }
        }
        Ok(Self { owned, unproven: 0, already_terminated: 0 })
    }

    fn owned_count(&self) -> usize {
        self.owned.values().map(BTreeSet::len).sum()
    }

    fn is_empty(&self) -> bool {
        self.owned.is_empty() && self.unproven == 0
    }

    /// Prints what will be terminated, and returns whether the user confirms it on stdin.
    fn confirm(&self, grace: Millis) -> io::Result<bool> {
        print_stderr(&format!("This terminates {}:", machine_count(self.owned_count())));
        for (pool, machines) in &self.owned {
            print_stderr(&format!("  {} in {pool}", machines.len()));
        }
        if self.unproven > 0 {
            print_stderr(&format!(
                "  up to {} more with the same tags, if their nodes are in this cluster",
                self.unproven
            ));
        }
        print_stderr(&match grace {
            Millis(0) => "Running work is stopped at once.".to_owned(),
            grace => format!("Running work has {grace} to finish."),
        });
        crate::terminal::confirm("Continue?")
    }
}

/// Prints what was terminated and what is left. `expected` is the number of owned machines at the start. The result is
/// negative if the shutdown is unfinished, or if there is a warning about machines that were left alone.
fn print_summary(
    expected: usize,
    outcome: &ShutdownOutcome,
    unconfigured: &[UnconfiguredWorkload],
    args: &DownArgs,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let options = args.configuration.to_shell();
    let mut warnings = Vec::new();
    let stop_first = false; // Ostler has already been stopped, so the notice need not ask for that.
    for (workload, report) in &outcome.unowned {
        warnings.extend(unowned_notice(workload, report, &options, stop_first));
    }
    for reason in &outcome.unreadable {
        warnings.push(format!("a machine with Ostler's tags was left alone: {reason}"));
    }
    for UnconfiguredWorkload { name, machines } in unconfigured {
        warnings.push(format!(
            "workload {name} has {}, but is not in this configuration. Run `ostler down` again with the file that configures it",
            machine_count(*machines)
        ));
    }

    if outcome.is_complete {
        let vanished = expected.saturating_sub(outcome.terminated);
        if outcome.terminated > 0 {
            out.line(&format!("{} terminated", machine_count(outcome.terminated)))?;
        }
        if vanished > 0 {
            out.line(&format!(
                "{} no longer listed, without being terminated by Ostler",
                machine_count(vanished)
            ))?;
        }
        if !outcome.kept.is_empty() {
            out.line(&format!(
                "{} left running, which Ostler did not launch",
                machine_count(outcome.kept.len())
            ))?;
        } else if expected + outcome.terminated == 0 && warnings.is_empty() {
            out.line("no machines are running")?;
        }
    } else {
        for record in outcome.remaining.iter().take(LISTED_MAX) {
            let why = record.why.as_ref().map(|why| format!(": {}", why.text)).unwrap_or_default();
            out.line(&format!("{} in {} is still {}{why}", record.instance, record.pool, record.state))?;
        }
        if outcome.remaining.len() > LISTED_MAX {
            out.line(&format!("and {} more", outcome.remaining.len() - LISTED_MAX))?;
        }
        out.line(&format!("to continue: ostler down {options}"))?;
    }
    let done = outcome.is_complete && warnings.is_empty();
    out.lines(warnings)?;
    Ok(if done { Exit::Success } else { Exit::Negative })
}

/// Formats a count, such as "1 machine" or "3 machines".
fn machine_count(machines: usize) -> String {
    pluralize(machines, "machine")
}
