//! `ostler down`: ends every machine that Ostler launched.
//!
//! It is an `ostler run` that launches nothing and stops once the last machine is gone: the same records, drains and
//! checks. So it can be killed and repeated like `ostler run`, and goes on where it was.

mod watch;

use crate::args::Format;
use crate::configuration::{ConfigurationArgs, Files};
use crate::exit::{Exit, Trouble, say};
use crate::leadership::{take_store, with_leases};
use crate::out::Out;
use crate::owner::{self, Claimant};
use crate::run::{runtime, signalled, start_log, trouble};
use clap::Args;
use ostler_config::{Configuration, Overrides};
use ostler_console::unowned_notice;
use ostler_daemon::{
    Claims, Connections, Heartbeat, Held, Inventory, Objection, Options, RealOutside, StatusStore, Targets,
};
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{CloudId, Millis, counted};
use ostler_store::{SqliteStore, Store, StoreError};
use ostler_wire::record_from_text;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use watch::{Outcome, Watch};

/// Machines that an unfinished shutdown names one by one.
const NAMED_MAX: usize = 10;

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
    /// Refuses, unless the operator has already answered the objection.
    fn heed(&self, objection: Option<Objection>) -> Result<(), Trouble> {
        match objection {
            Some(Objection::OtherOstler(holder)) => Err(Trouble::StillRunning { holder }),
            Some(Objection::OtherCluster(why) | Objection::NodesElsewhere(why)) if !self.cluster_gone => {
                Err(Trouble::OtherCluster { why, options: self.configuration.to_shell() })
            }
            Some(Objection::Unchecked(why)) if !self.cluster_gone => {
                Err(Trouble::Unchecked { why, options: self.configuration.to_shell() })
            }
            _ => Ok(()),
        }
    }
}

/// Asks, ends the machines, and says what is left.
pub(crate) fn down(args: &DownArgs, out: &mut Out) -> Result<Exit, Trouble> {
    start_log(Format::Text, "error");
    let files = Files::new(args.configuration.clone(), Overrides::default());
    let can_confirm = args.yes || io::stdin().is_terminal();
    let mut configuration = match files.read() {
        Ok(configuration) => configuration,
        Err(_) if !can_confirm => return Err(Trouble::Unconfirmed),
        Err(mistakes) => return Err(Trouble::Configuration(mistakes)),
    };
    // Another file is refused first, so that nobody is told to repeat that command with `--yes`.
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store)?;
    if !can_confirm {
        return Err(Trouble::Unconfirmed);
    }

    match runtime()?.block_on(ostler_daemon::with_node_pools(configuration.clone())) {
        Ok(followed) => configuration = followed,
        Err(_) if args.cluster_gone => {}
        Err(error) => return Err(trouble(error)),
    }
    // A shadow has launched nothing.
    configuration.workloads.retain(|workload| !workload.policy.is_shadow());
    let mut args = args.clone();

    // Nothing is stopped or written before these checks. The store is checked again once it is ours alone.
    let targets = runtime()?.block_on(Targets::find(&configuration));
    targets.names().for_each(|name| say(&name));
    args.heed(targets.unidentified())?;
    if args.cluster_gone {
        targets.drop_unreachable_leases(&mut configuration);
    }
    if configuration.store.kubernetes.is_none()
        && let Ok(store) = SqliteStore::open_to_read(&configuration.store.path)
    {
        args.heed(targets.against_store(&store))?;
    }

    // It would launch the machines again.
    if let Some(ostler) = claimant.running_ostler(&configuration.store)? {
        if !args.yes {
            let store = SqliteStore::open_to_read(&configuration.store.path)?;
            say(&format!("This stops the Ostler that is running (process {}).", ostler.0));
            if !Expected::on_record(&store, &configuration)?.confirmed(grace(&configuration, &args))? {
                return Ok(Exit::No);
            }
            args.yes = true;
        }
        owner::stop_ostler(ostler, &configuration.store)?;
        say(&format!("stopped Ostler (process {})", ostler.0));
    }

    let runtime = runtime()?;
    args.heed(runtime.block_on(targets.against_leases()).map_err(trouble)?)?;
    let work = async |held: &[Held], heartbeat| {
        end(configuration.clone(), &claimant, &targets, held, heartbeat, &args, out).await
    };
    crate::run::block_on_daemon(runtime, with_leases(&configuration, work))
}

async fn end(
    configuration: Configuration,
    claimant: &Claimant,
    targets: &Targets,
    held: &[Held],
    heartbeat: Heartbeat,
    args: &DownArgs,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let stopped = signalled()?;
    let path = configuration.store.path.clone();
    let (mut store, term) = take_store(&configuration, claimant, held).await?;
    let lease = ostler_daemon::lease(&configuration.store, held);
    let elsewhere = elsewhere(&*store, &configuration)?;
    let workloads = configuration.workloads.iter().map(|workload| workload.id.clone()).collect();
    let grace = grace(&configuration, args);
    let on_record = Expected::on_record(&*store, &configuration)?;
    let connections =
        Arc::new(Connections::new(Arc::new(RealOutside::default()), configuration).map_err(trouble)?);
    let inventory = Inventory::take(&*store, &connections).await.map_err(trouble)?;
    let mut expected = Expected::of(&inventory);

    let objection = targets.against_machines(&inventory, &connections).await;
    if matches!(objection, Some(Objection::OtherCluster(_))) {
        // The listed machines may be those of the cluster that answers.
        expected = on_record;
    }
    if let Err(refusal) = args.heed(objection) {
        store.release(term).map_err(trouble)?;
        return Err(refusal);
    }
    if !expected.is_empty() && !args.yes && !expected.confirmed(grace)? {
        store.release(term).map_err(trouble)?;
        return Ok(Exit::No);
    }
    connections.shut_down(!args.now);
    let is_launching = inventory.records().any(|(_, record)| record.attempt() > 0 && is_open_launch(record));
    let appears_within = if is_launching { connections.appears_within() } else { Millis(0) };
    let must_drain = !args.now && !args.cluster_gone;
    let watch = Watch { connections: connections.clone(), workloads, grace, must_drain, appears_within };
    let options = Options {
        connections,
        store,
        term,
        lease,
        claims: Claims::of(held),
        heartbeat,
        record: None,
        rescue: path.with_extension("rescue"),
        reloads: mpsc::channel(1).1, // a shutdown keeps the configuration that it began with
    };
    let (sender, status) = oneshot::channel::<Arc<StatusStore>>();
    let mut outcome = Outcome::default();
    let ending = async {
        let Ok(status) = status.await else { return };
        tokio::select! {
            () = watch.follow(&status, &mut outcome) => {}
            () = stopped => {}
        }
    };
    let on_status = |status| drop(sender.send(status));
    ostler_daemon::run(options, on_status, ending).await.map_err(trouble)?;
    outcome.terminated = outcome.terminated.saturating_sub(expected.gone);
    summary(expected.owned(), &outcome, &elsewhere, args, out)
}

/// How long running work may take.
fn grace(configuration: &Configuration, args: &DownArgs) -> Millis {
    let grace = configuration.workloads.iter().map(|workload| workload.policy.drain_grace).max();
    grace.filter(|_| !args.now).unwrap_or_default()
}

fn is_open_launch(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Queued | StateName::Requested)
}

/// Machines of workloads that the configuration does not have. Only their own configuration can end them.
fn elsewhere(store: &dyn Store, configuration: &Configuration) -> Result<Vec<(String, usize)>, StoreError> {
    let mut found = Vec::new();
    for workload in store.workloads()? {
        if configuration.workloads.iter().any(|configured| configured.id == workload) {
            continue;
        }
        let records = store.load(&workload)?.instances;
        let records = records.iter().filter_map(|(_, text)| record_from_text(text).ok());
        let count = records.filter(|record| !record.state().name().is_final()).count();
        found.push((workload.to_string(), count));
    }
    found.retain(|(_, count)| *count > 0);
    Ok(found)
}

/// The machines that are listed or on record at the start.
struct Expected {
    /// By `WORKLOAD/POOL`.
    owned: BTreeMap<String, BTreeSet<CloudId>>,
    /// Machines that only a node in the cluster can prove to be ours.
    unproven: usize,
    /// Machines that an earlier run has terminated. This one only closes their records.
    gone: usize,
}

impl Expected {
    fn of(inventory: &Inventory) -> Self {
        let unowned: BTreeSet<_> =
            inventory.unowned().into_iter().map(|(workload, one)| (workload, one.cloud)).collect();
        let listed = inventory.launched().map(|machine| (&machine.workload, &machine.pool, &machine.id));
        let ids: BTreeSet<_> = inventory.launched().map(|machine| &machine.id).collect();
        let is_gone = |record: &Instance| matches!(record.state(), State::Terminating { cloud, .. } if !ids.contains(cloud));
        let launched =
            inventory.records().filter(|(_, record)| record.launched_for().is_some() && !is_gone(record));
        let recorded = launched
            .filter_map(|(workload, record)| Some((workload, record.offering(), record.state().cloud()?)));
        let mut owned: BTreeMap<String, BTreeSet<CloudId>> = BTreeMap::new();
        for (workload, pool, id) in listed.chain(recorded) {
            if !unowned.contains(&(workload.clone(), id.clone())) {
                owned.entry(format!("{workload}/{pool}")).or_default().insert(id.clone());
            }
        }
        let gone = inventory.records().filter(|(_, record)| is_gone(record)).count();
        Self { owned, unproven: unowned.len(), gone }
    }

    /// From the records alone, which a running Ostler keeps current.
    fn on_record(store: &dyn Store, configuration: &Configuration) -> Result<Self, StoreError> {
        let mut owned: BTreeMap<String, BTreeSet<CloudId>> = BTreeMap::new();
        for workload in &configuration.workloads {
            let records = store.load(&workload.id)?.instances;
            for record in records.iter().filter_map(|(_, text)| record_from_text(text).ok()) {
                let is_launched = record.launched_for().is_some() || record.name() != record.id();
                if let Some(cloud) = record.state().cloud().filter(|_| is_launched) {
                    owned
                        .entry(format!("{}/{}", workload.id, record.offering()))
                        .or_default()
                        .insert(cloud.clone());
                }
            }
        }
        Ok(Self { owned, unproven: 0, gone: 0 })
    }

    fn owned(&self) -> usize {
        self.owned.values().map(BTreeSet::len).sum()
    }

    fn is_empty(&self) -> bool {
        self.owned.is_empty() && self.unproven == 0
    }

    fn confirmed(&self, grace: Millis) -> io::Result<bool> {
        say(&format!("This terminates {}:", count_of(self.owned())));
        self.owned.iter().for_each(|(pool, machines)| say(&format!("  {} in {pool}", machines.len())));
        if self.unproven > 0 {
            say(&format!(
                "  up to {} more with the same tags, if their nodes are in this cluster",
                self.unproven
            ));
        }
        say(&match grace {
            Millis(0) => "Running work is stopped at once.".to_owned(),
            grace => format!("Running work has {grace} to finish."),
        });
        say("Continue? [y/N]");
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
    }
}

/// `expected`: how many machines of ours there were at the start.
fn summary(
    expected: usize,
    outcome: &Outcome,
    elsewhere: &[(String, usize)],
    args: &DownArgs,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let options = args.configuration.to_shell();
    let unowned = outcome
        .unowned
        .iter()
        .filter_map(|(workload, report)| unowned_notice(workload, report, &options, false));
    let unreadable =
        outcome.unreadable.iter().map(|why| format!("a machine with Ostler's tags was left alone: {why}"));
    let elsewhere = elsewhere.iter().map(|(workload, count)| {
        format!(
            "workload {workload} has {}, but is not in this configuration. Run `ostler down` again with the file that configures it",
            count_of(*count)
        )
    });
    let doubts: Vec<String> = unowned.chain(unreadable).chain(elsewhere).collect();
    if outcome.is_complete {
        let vanished = expected.saturating_sub(outcome.terminated);
        if outcome.terminated > 0 {
            out.line(&format!("{} terminated", count_of(outcome.terminated)))?;
        }
        if vanished > 0 {
            out.line(&format!(
                "{} no longer listed, without being terminated by Ostler",
                count_of(vanished)
            ))?;
        }
        if !outcome.kept.is_empty() {
            out.line(&format!("{} left running, which Ostler did not launch", count_of(outcome.kept.len())))?;
        } else if expected + outcome.terminated == 0 && doubts.is_empty() {
            out.line("no machines are running")?;
        }
    } else {
        for record in outcome.left.iter().take(NAMED_MAX) {
            let why = record.why.as_ref().map(|why| format!(": {}", why.text)).unwrap_or_default();
            out.line(&format!("{} in {} is still {}{why}", record.instance, record.pool, record.state))?;
        }
        if outcome.left.len() > NAMED_MAX {
            out.line(&format!("and {} more", outcome.left.len() - NAMED_MAX))?;
        }
        out.line(&format!("to continue: ostler down {options}"))?;
    }
    let done = outcome.is_complete && doubts.is_empty();
    out.lines(doubts)?;
    Ok(if done { Exit::Done } else { Exit::No })
}

fn count_of(machines: usize) -> String {
    counted(machines, "machine")
}
