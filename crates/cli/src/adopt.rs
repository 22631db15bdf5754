//! `ostler adopt`: makes Ostler manage machines that it leaves alone because it has no proof that they belong to this
//! cluster, for example after the store was lost.
//!
//! The *store* is the database with Ostler's records of its machines. Two kinds of machines can be adopted: *unowned*
//! ones, which have the workload's tags but no record, and *held* ones, which have a record but may be working in
//! another cluster.

use crate::api::{Api, StatusResponse};
use crate::args::{ApiArgs, Format};
use crate::configuration::{ConfigurationArgs, FileLoader};
use crate::exit::{CliError, Exit};
use crate::leadership::{acquire_store, with_leases};
use crate::logging::init_logging;
use crate::output::Output;
use crate::owner::Claimant;
use crate::runtime::build_runtime;
use clap::{ArgGroup, Args};
use ostler_config::{Configuration, Overrides};
use ostler_daemon::{ClientFactory, Connections, Inventory};
use ostler_model::{CloudId, OfferingId, WorkloadId};
use ostler_planner::{Action, HeldMachine};
use ostler_store::{Store, Term};
use std::net::SocketAddr;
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

/// A machine that Ostler leaves alone until an operator adopts it.
struct AdoptableMachine {
    workload: WorkloadId,
    /// The provider's id of the machine.
    id: CloudId,
    /// The machine's pool, and its kind within that pool.
    offering: OfferingId,
}

/// Runs `ostler adopt`. Writes to the store directly if Ostler is stopped, and uses the admin API if it is running.
pub(crate) fn adopt(args: &AdoptArgs, out: &mut Output) -> Result<Exit, CliError> {
    init_logging(Format::Text, "error");
    let overrides = Overrides { listen: args.listen, ..Overrides::default() };
    let configuration =
        FileLoader::new(args.configuration.clone(), overrides).read().map_err(CliError::Configuration)?;
    // Refuse a store that belongs to another configuration file.
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store)?;

    // Taking the Leases and the store fails with `StillRunning` if a running Ostler holds them.
    let result = build_runtime()?.block_on(with_leases(&configuration, async |leases, _| {
        let (mut store, term) = acquire_store(&configuration, &claimant, leases).await?;
        let exit = adopt_in_store(args, &configuration, &mut *store, term, out).await;
        store.release(term).map_err(CliError::daemon)?;
        exit
    }));
    match result {
        Err(CliError::StillRunning { .. }) => adopt_through_api(args, &configuration, &claimant, out),
        exit => exit,
    }
}

/// Lists the providers' machines, and commits each adoption to the store. The caller is the store's only writer, with
/// the fencing token `term`.
async fn adopt_in_store(
    args: &AdoptArgs,
    configuration: &Configuration,
    store: &mut dyn Store,
    term: Term,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let connections = Connections::new(Arc::new(ClientFactory::default()), configuration.clone())
        .map_err(CliError::daemon)?;
    let mut inventory = Inventory::load(store, &connections).await.map_err(CliError::daemon)?;

    let mut candidates = Vec::new();
    for (workload, machine) in inventory.unowned_machines() {
        candidates.push(AdoptableMachine { workload, id: machine.cloud, offering: machine.offering });
    }
    for (workload, id, offering) in inventory.held_machines() {
        candidates.push(AdoptableMachine { workload, id, offering });
    }
    adopt_selected(args, candidates, out, |workload, machine| {
        inventory.adopt(store, term, &connections, (workload, machine)).map_err(CliError::daemon)
    })
}

/// Finds the adoptable machines in the running Ostler's status, and submits an action for each adopted one.
fn adopt_through_api(
    args: &AdoptArgs,
    configuration: &Configuration,
    claimant: &Claimant,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let token_file = configuration.api.admin_token_file.clone().ok_or(CliError::NoAdminToken)?;
    let address = crate::local_config::api_address(configuration);
    let api = Api::new(&ApiArgs { api: format!("http://{address}"), token_file: Some(token_file) })?;
    let StatusResponse { status, forwarded_to } = api.status_response()?;
    // Check that this Ostler runs with the given file. A standby forwards its leader's status, and the leader may have
    // another copy of the file, so the check is skipped then.
    if !claimant.is_exempt() && args.configuration.ray_cluster_file().is_none() && forwarded_to.is_none() {
        claimant.file.check_running_file(&status)?;
    }

    let mut candidates = Vec::new();
    for status in status.workloads {
        let Some(report) = status.report else { continue };
        let candidate = |id, offering| AdoptableMachine { workload: status.workload.clone(), id, offering };
        for machine in report.unowned {
            candidates.push(candidate(machine.cloud, machine.offering));
        }
        for machine in report.held.into_iter().filter(HeldMachine::is_adoptable) {
            candidates.push(candidate(machine.cloud, machine.offering));
        }
    }
    adopt_selected(args, candidates, out, |workload, machine| {
        api.submit_action(workload, &Action::Adopt(machine.clone()))
    })
}

/// Calls `adopt` for each candidate that `args` selects.
fn adopt_selected(
    args: &AdoptArgs,
    mut candidates: Vec<AdoptableMachine>,
    out: &mut Output,
    mut adopt: impl FnMut(&WorkloadId, &CloudId) -> Result<(), CliError>,
) -> Result<Exit, CliError> {
    candidates.retain(|machine| {
        args.workload.as_deref().is_none_or(|name| name == machine.workload.as_str())
            && (args.all || args.machines.iter().any(|id| id == machine.id.as_str()))
    });

    // If one id is not a candidate, adopt nothing: the ids may have been meant for another cluster.
    let is_unknown = |id: &&String| candidates.iter().all(|machine| machine.id.as_str() != *id);
    if let Some(id) = args.machines.iter().find(is_unknown) {
        out.line(&format!(
            "nothing adopted: {id} is managed already, or no provider lists it for this configuration"
        ))?;
        return Ok(Exit::Negative);
    }
    if candidates.is_empty() {
        out.line("nothing adopted: no machine lacks proof of ownership")?;
        return Ok(Exit::Negative);
    }

    for AdoptableMachine { workload, id, offering } in &candidates {
        adopt(workload, id)?;
        out.line(&format!("adopted {id} into pool {offering} of workload {workload}"))?;
    }
    Ok(Exit::Success)
}
