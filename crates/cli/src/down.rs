//! `ostler down`: ends every machine that Ostler launched.
//!
//! It is an `ostler run` that launches nothing and stops once the last machine is gone: the same records, drains and
//! checks. So it can be killed and repeated like `ostler run`, and goes on where it was.

use crate::args::Format;
use crate::configuration::{ConfigurationArgs, Files};
use crate::exit::{Exit, Trouble, say};
use crate::leadership::{take_store, with_leases};
use crate::out::Out;
use crate::run::{runtime, signalled, start_log, trouble};
use clap::Args;
use ostler_config::{Configuration, Overrides};
use ostler_console::{MachineView, ReadModel, unowned_notice, view};
use ostler_daemon::{Claims, Connections, Heartbeat, Held, Inventory, Options, RealOutside, StatusStore};
use ostler_lifecycle::StateName;
use ostler_model::{CloudInstance, Millis};
use ostler_store::{Store, StoreError};
use ostler_wire::{Status, record_from_text};
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};

/// How often progress is looked at.
const POLL: Duration = Duration::from_millis(200);
/// After running work has had its time, providers get this long to end the last machine.
const PATIENCE: Duration = Duration::from_secs(300);

/// Arguments of `ostler down`.
#[derive(Debug, Args)]
pub(crate) struct DownArgs {
    #[command(flatten)]
    configuration: ConfigurationArgs,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    /// Terminate without draining: running work is stopped at once
    #[arg(long)]
    now: bool,
}

/// Asks, ends the machines, and says what is left.
pub(crate) fn down(args: &DownArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if !args.yes && !io::stdin().is_terminal() {
        return Err(Trouble::Unconfirmed);
    }
    start_log(Format::Text, "error");
    let files = Files::new(args.configuration.clone(), Overrides::default());
    let mut configuration = files.read().map_err(Trouble::Configuration)?;
    // A shadow has launched nothing.
    configuration.workloads.retain(|workload| !workload.policy.is_shadow());
    let work = async |held: &[Held], heartbeat| end(configuration.clone(), held, heartbeat, args, out).await;
    runtime()?.block_on(with_leases(&configuration, work))
}

async fn end(
    configuration: Configuration,
    held: &[Held],
    heartbeat: Heartbeat,
    args: &DownArgs,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let stopped = signalled()?;
    let path = configuration.store.path.clone();
    let (mut store, term) = take_store(&configuration, held).await?;
    let lease = ostler_daemon::lease(&configuration.store, held);
    let elsewhere = elsewhere(&*store, &configuration)?;
    let workloads = configuration.workloads.len();
    let grace = configuration.workloads.iter().map(|workload| workload.policy.drain_grace).max();
    let grace = grace.filter(|_| !args.now).unwrap_or_default();
    let connections =
        Arc::new(Connections::new(Arc::new(RealOutside::default()), configuration).map_err(trouble)?);
    let inventory = Inventory::take(&*store, &connections).await.map_err(trouble)?;
    let machines: Vec<CloudInstance> = inventory.launched().cloned().collect();
    if !machines.is_empty() && !args.yes && !confirmed(&machines, grace)? {
        store.release(term).map_err(trouble)?;
        return Ok(Exit::No);
    }
    connections.shut_down(!args.now);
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
    let (sender, status) = oneshot::channel();
    let (mut left, mut unowned) = (None, Vec::new());
    let ending = async {
        let Ok(status) = status.await else { return };
        tokio::select! {
            () = follow(status.clone(), workloads, grace, &mut left) => {}
            () = stopped => {}
        }
        let reports = status.status().workloads.into_iter();
        unowned.extend(reports.filter_map(|one| Some((one.workload, one.report?.unowned))));
    };
    let on_status = |status| drop(sender.send(status));
    ostler_daemon::run(options, on_status, ending).await.map_err(trouble)?;
    let left_alone: usize = unowned.iter().map(|(_, machines)| machines.len()).sum();
    let options = args.configuration.to_shell();
    out.lines(
        unowned.iter().filter_map(|(workload, machines)| unowned_notice(workload, machines, &options, false)),
    )?;
    if left_alone > 0 && left_alone >= machines.len() {
        return Ok(Exit::No);
    }
    let exit = summary(machines.len() - left_alone, left.as_deref(), &elsewhere, args, out)?;
    Ok(if left_alone > 0 { Exit::No } else { exit })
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

fn confirmed(machines: &[CloudInstance], grace: Millis) -> io::Result<bool> {
    let mut pools: BTreeMap<String, usize> = BTreeMap::new();
    for machine in machines {
        *pools.entry(format!("{}/{}", machine.workload, machine.pool)).or_default() += 1;
    }
    say(&format!("This terminates {}:", count_of(machines.len())));
    pools.iter().for_each(|(pool, count)| say(&format!("  {count} in {pool}")));
    say(&match grace {
        Millis(0) => "Running work is stopped at once.".to_owned(),
        grace => format!("Running work has {grace} to finish."),
    });
    say("Continue? [y/N]");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Says what changes, until no machine is left or nobody can be expected to end it any more. `left` is set as soon as
/// it is known.
async fn follow(
    store: Arc<StatusStore>,
    workloads: usize,
    grace: Millis,
    left: &mut Option<Vec<MachineView>>,
) {
    let begun = Instant::now();
    let mut said = String::new();
    loop {
        tokio::time::sleep(POLL).await;
        let status = store.status();
        if status.workloads.iter().filter(|workload| workload.report.is_some()).count() < workloads {
            continue;
        }
        let machines = left.insert(remaining(&status));
        let progress = progress(&status, machines);
        if !machines.is_empty() && progress != said {
            say(&progress);
            said = progress;
        }
        if machines.is_empty() || begun.elapsed() > Duration::from_millis(grace.0) + PATIENCE {
            return;
        }
    }
}

/// Those that Ostler did not launch are marked as kept, and stay.
fn remaining(status: &Status) -> Vec<MachineView> {
    let reports = status.workloads.iter().filter_map(|workload| workload.report.as_ref());
    let records = reports.flat_map(|report| &report.instances);
    let views = view(status).workloads.into_iter().flat_map(|workload| workload.machines);
    records.zip(views).filter(|(record, _)| record.kept.is_none()).map(|(_, view)| view).collect()
}

fn progress(status: &Status, left: &[MachineView]) -> String {
    use StateName::{DrainRequested, Draining, Running, UndrainRequested};
    let is_draining = |record: &&MachineView| {
        matches!(record.state, Running | DrainRequested | Draining | UndrainRequested)
    };
    let draining = left.iter().filter(is_draining).count();
    let mut text = format!("{draining} draining, {} terminating", left.len() - draining);
    let view = view(status);
    for provider in &view.providers {
        text.extend(
            provider.failure.iter().map(|failure| format!("\nprovider {}: {failure}", provider.name)),
        );
    }
    for workload in view.workloads {
        text.extend(workload.warnings.iter().map(|warning| format!("\n{}: {}", workload.name, warning.text)));
        if let Some(hold) = workload.hold {
            let (name, why) = (workload.name, hold.text);
            text += &format!("\n{name}: cannot drain: {why}. `--now` terminates without draining");
        }
    }
    text
}

/// `left` is `None` if that is not known.
fn summary(
    found: usize,
    left: Option<&[MachineView]>,
    elsewhere: &[(String, usize)],
    args: &DownArgs,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    match left {
        Some([]) if found == 0 => out.line("no machines are running")?,
        Some([]) => out.line(&format!("{} terminated", count_of(found)))?,
        left => {
            for record in left.unwrap_or_default() {
                let why = record.why.as_ref().map(|why| format!(": {}", why.text)).unwrap_or_default();
                out.line(&format!("{} in {} is still {}{why}", record.instance, record.pool, record.state))?;
            }
            out.line(&format!("to continue: ostler down {}", args.configuration.to_shell()))?;
        }
    }
    for (workload, count) in elsewhere {
        out.line(&format!(
            "workload {workload} has {}, but is not in this configuration. Run `ostler down` again with the file that configures it",
            count_of(*count)
        ))?;
    }
    let done = left.is_some_and(<[_]>::is_empty) && elsewhere.is_empty();
    Ok(if done { Exit::Done } else { Exit::No })
}

fn count_of(machines: usize) -> String {
    format!("{machines} {}", if machines == 1 { "machine" } else { "machines" })
}
