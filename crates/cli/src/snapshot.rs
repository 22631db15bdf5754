//! `ostler snapshot`: observes a Ray cluster once, without changing it, and prints a plan snapshot for `ostler plan`.
//!
//! A plan snapshot is a JSON file with the complete input of the planner, from which it can plan without the cluster.

use crate::configuration::read_referenced_file;
use crate::exit::{CliError, Exit, print_stderr};
use crate::output::Output;
use clap::Args;
use ostler_config::{Code, Overrides};
use ostler_wire::Recording;
use std::path::PathBuf;

/// Arguments of `ostler snapshot`.
#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// Ray cluster file, with any provider
    #[arg(id = "ray", short = 'f', long = "ray", alias = "file", value_name = "CLUSTER.YAML")]
    cluster_file: PathBuf,
    /// Address of the Ray cluster [default: $RAY_ADDRESS, else 127.0.0.1:6379]
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
}

/// Runs `ostler snapshot`, and writes the JSON to stdout.
pub(crate) fn snapshot(args: SnapshotArgs, out: &mut Output) -> Result<Exit, CliError> {
    let overrides = Overrides { address: args.address, observe_only: true, ..Overrides::default() };
    let text = read_referenced_file(&args.cluster_file).map_err(CliError::Configuration)?;
    let env = |name: &str| std::env::var(name).ok();
    let loaded = ostler_config::load_ray(&text, &args.cluster_file, &env, &overrides)
        .map_err(|diagnostics| CliError::Configuration(diagnostics.to_string()))?;
    // Show only the warnings that the file has not been through `ray up`, which fills in the node types' resources.
    for warning in &loaded.warnings {
        if warning.code == Code::NotPrepared {
            print_stderr(&warning.to_string());
        }
    }

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CliError::Daemon(format!("the runtime cannot start: {error} [OSTLER-D010]")))?;
    let observed = runtime.block_on(ostler_daemon::take_snapshot(&loaded.configuration));
    let snapshot = observed.map_err(|error| CliError::Daemon(error.to_string()))?;

    // The file format can also hold the plan that a test expects. A snapshot has none.
    let expected_plan = None;
    out.verbatim(&Recording::new(snapshot, expected_plan).to_text())?;
    Ok(Exit::Success)
}
