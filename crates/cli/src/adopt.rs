//! `ostler adopt`: an operator vouches for machines that nothing else ties to the cluster.

use crate::api::Api;
use crate::args::{ApiArgs, Format};
use crate::configuration::{ConfigurationArgs, Files};
use crate::exit::{Exit, Trouble};
use crate::leadership::{take_store, with_leases};
use crate::out::Out;
use crate::owner::Claimant;
use crate::run::{runtime, start_log, trouble};
use clap::{ArgGroup, Args};
use ostler_config::{Configuration, Overrides};
use ostler_daemon::{Connections, Inventory, RealOutside};
use ostler_model::{CloudId, OfferingId, WorkloadId};
use ostler_planner::{Action, HeldMachine};
use ostler_store::{Store, Term};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Arguments of `ostler adopt`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["machines", "all"])))]
pub(crate) struct AdoptArgs {
    #[command(flatten)]
    configuration: ConfigurationArgs,
    /// Address of the API, if `ostler run` was given one
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// Adopt only machines of this workload
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    /// Adopt all machines that Ostler leaves alone because they may belong to another cluster
    #[arg(long)]
    all: bool,
    /// The provider's ids of the machines, as `ostler status` shows them
    #[arg(value_name = "MACHINE")]
    machines: Vec<String>,
}

/// Writes to the store if Ostler is stopped, and otherwise asks the running Ostler.
pub(crate) fn adopt(args: &AdoptArgs, out: &mut Out) -> Result<Exit, Trouble> {
    start_log(Format::Text, "error");
    let overrides = Overrides { listen: args.listen, ..Overrides::default() };
    let configuration =
        Files::new(args.configuration.clone(), overrides).read().map_err(Trouble::Configuration)?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store)?;
    let stopped = runtime()?.block_on(with_leases(&configuration, async |held, _| {
        let (mut store, term) = take_store(&configuration, &claimant, held).await?;
        let exit = in_store(args, &configuration, &mut *store, term, out).await;
        store.release(term).map_err(trouble)?;
        exit
    }));
    match stopped {
        Err(Trouble::StillRunning { .. }) => through_api(args, &configuration, &claimant, out),
        exit => exit,
    }
}

async fn in_store(
    args: &AdoptArgs,
    configuration: &Configuration,
    store: &mut dyn Store,
    term: Term,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let connections =
        Connections::new(Arc::new(RealOutside::default()), configuration.clone()).map_err(trouble)?;
    let mut inventory = Inventory::take(store, &connections).await.map_err(trouble)?;
    let unowned = inventory.unowned().into_iter().map(|(workload, one)| (workload, one.cloud, one.pool));
    adopt_each(args, unowned.chain(inventory.held()).collect(), out, |workload, machine| {
        inventory.adopt(store, term, &connections, (workload, machine)).map_err(trouble)
    })
}

fn through_api(
    args: &AdoptArgs,
    configuration: &Configuration,
    claimant: &Claimant,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let token_file = configuration.api.admin_token_file.clone().ok_or(Trouble::NoAdminToken)?;
    let mut address = configuration.api.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let api = Api::new(&ApiArgs { api: format!("http://{address}"), token_file: Some(token_file) })?;
    let (status, leader) = api.status_and_leader()?;
    // A standby answers with the status of its leader, which may have another copy of the file.
    if !claimant.is_exempt() && args.configuration.ray().is_none() && leader.is_none() {
        claimant.file.check_answer(&status)?;
    }

    let mut waiting = Vec::new();
    for status in status.workloads {
        let Some(report) = status.report else { continue };
        let unowned = report.unowned.into_iter().map(|one| (one.cloud, one.pool));
        let held = report.held.into_iter().filter(HeldMachine::is_adoptable).map(|one| (one.cloud, one.pool));
        waiting.extend(unowned.chain(held).map(|(machine, pool)| (status.workload.clone(), machine, pool)));
    }
    adopt_each(args, waiting, out, |workload, machine| api.act(workload, &Action::Adopt(machine.clone())))
}

/// Adopts nothing if one of the named machines is not among those that are left alone: the ids may be meant for another cluster.
fn adopt_each(
    args: &AdoptArgs,
    mut waiting: Vec<(WorkloadId, CloudId, OfferingId)>,
    out: &mut Out,
    mut adopt: impl FnMut(&WorkloadId, &CloudId) -> Result<(), Trouble>,
) -> Result<Exit, Trouble> {
    waiting.retain(|(workload, machine, _)| {
        args.workload.as_deref().is_none_or(|name| name == workload.as_str())
            && (args.all || args.machines.iter().any(|id| id == machine.as_str()))
    });
    let is_unknown = |id: &&String| waiting.iter().all(|(_, machine, _)| machine.as_str() != *id);
    if let Some(id) = args.machines.iter().find(is_unknown) {
        out.line(&format!(
            "nothing adopted: {id} is managed already, or no provider lists it for this configuration"
        ))?;
        return Ok(Exit::No);
    }
    if waiting.is_empty() {
        out.line("nothing adopted: no machine lacks proof of ownership")?;
        return Ok(Exit::No);
    }
    for (workload, machine, pool) in &waiting {
        adopt(workload, machine)?;
        out.line(&format!("adopted {machine} into pool {pool} of workload {workload}"))?;
    }
    Ok(Exit::Done)
}
