//! `ostler snapshot`: one look at a cluster that somebody else scales, written as a recording.

use crate::configuration::read_file;
use crate::exit::{Exit, Trouble, say};
use crate::out::Out;
use clap::Args;
use ostler_config::{Code, Overrides};
use ostler_wire::Recording;
use std::path::PathBuf;

/// Arguments of `ostler snapshot`.
#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// Ray cluster file, with any provider
    #[arg(short = 'f', long, alias = "file", value_name = "CLUSTER.YAML")]
    ray: PathBuf,
    /// Address of the Ray cluster [default: $RAY_ADDRESS, else 127.0.0.1:6379]
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
}

/// Writes the recording to stdout.
pub(crate) fn snapshot(args: SnapshotArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let overrides = Overrides { address: args.address, look_only: true, ..Overrides::default() };
    let text = read_file(&args.ray).map_err(Trouble::Configuration)?;
    let env = |name: &str| std::env::var(name).ok();
    let loaded = ostler_config::load_ray(&text, &args.ray, &env, &overrides)
        .map_err(|mistakes| Trouble::Configuration(mistakes.to_string()))?;
    loaded
        .warnings
        .iter()
        .filter(|warning| warning.code == Code::NotPrepared)
        .for_each(|warning| say(&warning.to_string()));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Trouble::Daemon(format!("the runtime cannot start: {error} [OSTLER-D010]")))?;
    let looked = runtime.block_on(ostler_daemon::look(&loaded.configuration));
    let snapshot = looked.map_err(|error| Trouble::Daemon(error.to_string()))?;
    out.verbatim(&Recording::new(snapshot, None).to_text())?;
    Ok(Exit::Done)
}
