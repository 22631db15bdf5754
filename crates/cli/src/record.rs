//! `ostler record`: the changes of a cluster, for `ostler savings --from`.

use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble};
use crate::init::ConnectionArgs;
use crate::run::{runtime, signalled, start_log, trouble};
use clap::Args;
use ostler_config::Overrides;
use std::path::PathBuf;
use std::time::Duration;

/// Every setting at its default. The pool only makes the file valid, and its provider is never called.
const RAY_DEFAULTS: &str = "
workloads: {ray: {kind: ray, pools: {none: {provider: none, max: 0, resources: {CPU: 1}}}}}
providers: {none: {type: exec, command: ['false']}}
";
/// A longer silence would count as a gap.
const INTERVALS: std::ops::RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(30);

/// Arguments of `ostler record`.
#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// The directory of the recording. One that is there already is continued
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// Record the Ray cluster at this address, instead of a Kubernetes cluster
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["kubeconfig", "context"])]
    address: Option<String>,
    /// Connect as this configuration says. Its pools are not used
    #[arg(short, long, value_name = "OSTLER.YAML")]
    file: Option<PathBuf>,
    /// The workload of the configuration, if it has several
    #[arg(long, value_name = "NAME", requires = "file")]
    workload: Option<String>,
    /// Time between two observations
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = interval)]
    interval: Duration,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: Format,
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = crate::savings::duration(text)?;
    if INTERVALS.contains(&interval) { Ok(interval) } else { Err("it must be from 100ms to 30s".to_owned()) }
}

/// Records until it is stopped.
pub(crate) fn record(args: &RecordArgs) -> Result<Exit, Trouble> {
    start_log(args.log_format, "info");
    let source = match &args.file {
        Some(path) => Source::File(path),
        None => Source::BuiltIn(if args.address.is_some() { RAY_DEFAULTS } else { crate::savings::DEFAULTS }),
    };
    let overrides = Overrides { address: args.address.clone(), ..Overrides::default() };
    let configuration = configuration::load(source, &overrides)?;

    let is_meant = |name: &str| args.workload.as_deref().is_none_or(|meant| meant == name);
    let meant: Vec<_> =
        configuration.workloads.iter().filter(|one| is_meant(one.id.as_str())).cloned().collect();
    let Ok([mut workload]) = <[_; 1]>::try_from(meant) else {
        return Err(Trouble::Usage(
            "the configuration must have one workload, or --workload must name one".to_owned(),
        ));
    };
    args.connection.apply_to(&mut workload);

    runtime()?.block_on(async {
        let stop = signalled()?;
        ostler_daemon::record_changes(&configuration, &workload, &args.dir, args.interval, stop)
            .await
            .map_err(trouble)
    })?;
    tracing::info!("stopped");
    Ok(Exit::Done)
}
