//! `ostler record`: observes a cluster without changing it, and saves its changes to a directory for
//! `ostler savings --from`.

use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{CliError, Exit};
use crate::files;
use crate::init::{ConnectionArgs, read_only_connection};
use crate::logging::init_logging;
use crate::output::Output;
use crate::runtime::{build_runtime, shutdown_signal};
use clap::Args;
use ostler_config::Overrides;
use ostler_kube_client::Connection;
use ostler_migrate::estimate;
use ostler_wire::changes::{Conversion, EXTENSION};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;

/// The configuration for `--address` without `-f`. Its pool only makes the file valid, and its provider is never
/// called.
const RAY_DEFAULTS: &str = "
workloads: {ray: {kind: ray, pools: {none: {provider: none, max: 0, resources: {CPU: 1}}}}}
providers: {none: {type: exec, command: ['false']}}
";
/// How often the settings of the cluster's current autoscaler are read. They rarely change, and an estimate uses only
/// the latest ones.
const SETTINGS_POLL_INTERVAL: Duration = Duration::from_secs(3600);
/// The allowed values of `--interval`. A longer pause between observations would count as a gap in the recording.
const ALLOWED_INTERVALS: std::ops::RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(30);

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
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_interval)]
    interval: Duration,
    /// Write the recording to standard output as a tar archive, instead of recording
    #[arg(long, conflicts_with_all = ["kubeconfig", "context", "address", "file", "interval"])]
    export: bool,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: Format,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = crate::savings::parse_duration(text)?;
    if ALLOWED_INTERVALS.contains(&interval) {
        Ok(interval)
    } else {
        Err("it must be from 100ms to 30s".to_owned())
    }
}

/// Runs `ostler record` until SIGINT or SIGTERM, or exports the recording.
pub(crate) fn record(args: &RecordArgs, out: &mut Output) -> Result<Exit, CliError> {
    if args.export {
        return export(&args.dir, out);
    }
    init_logging(args.log_format, "info");
    let source = match &args.file {
        Some(path) => Source::File(path),
        None => Source::BuiltIn(if args.address.is_some() { RAY_DEFAULTS } else { crate::savings::DEFAULTS }),
    };
    let overrides = Overrides { address: args.address.clone(), ..Overrides::default() };
    let configuration = configuration::load_once(source, &overrides)?;

    let mut selected = configuration.workloads.clone();
    selected.retain(|workload| args.workload.as_deref().is_none_or(|name| name == workload.id.as_str()));
    let Ok([mut workload]) = <[_; 1]>::try_from(selected) else {
        return Err(CliError::Usage(
            "the configuration must have one workload, or --workload must name one".to_owned(),
        ));
    };
    args.connection.apply_to(&mut workload);

    build_runtime()?.block_on(async {
        let stop = shutdown_signal()?;
        let (sender, conversion) = watch::channel(None);
        if let Some(connection) = read_only_connection(&workload) {
            tokio::spawn(poll_autoscaler_settings(connection, sender));
        }
        ostler_daemon::record_changes(&configuration, &workload, &args.dir, args.interval, conversion, stop)
            .await
            .map_err(CliError::daemon)
    })?;
    tracing::info!("stopped");
    Ok(Exit::Success)
}

/// Periodically reads the settings of Karpenter or Cluster Autoscaler, converts them to an `ostler.yaml`, and sends
/// that to the recorder.
async fn poll_autoscaler_settings(connection: Connection, sender: watch::Sender<Option<Conversion>>) {
    loop {
        if let Some(conversion) = estimate::read(&connection, |text| tracing::warn!("{text}")).await {
            sender.send_replace(Some(conversion));
        }
        tokio::time::sleep(SETTINGS_POLL_INTERVAL).await;
    }
}

/// Writes the recording's files to stdout as a tar archive. `kubectl cp` cannot be used, because Ostler's image has no
/// `tar`.
fn export(dir: &Path, out: &mut Output) -> Result<Exit, CliError> {
    let paths = files::with_extension(dir, EXTENSION)?;
    if paths.is_empty() {
        return Err(CliError::NoRecordings { path: dir.to_owned() });
    }
    let Some(output) = out.binary() else {
        return Err(CliError::Usage(
            "--export writes an archive; redirect it, and run `kubectl exec` without -t".to_owned(),
        ));
    };

    let mut archive = tar::Builder::new(output);
    for path in paths {
        let file = File::open(&path)
            .map_err(|error| CliError::Unreadable { path: path.clone(), reason: error.to_string() })?;
        let metadata = file.metadata()?;
        let mut header = tar::Header::new_gnu();
        header.set_metadata(&metadata);

        // The recorder may append to the file while it is copied, so copy only the length that the header states.
        let name = Path::new("recording").join(path.file_name().unwrap_or_default());
        archive.append_data(&mut header, name, file.take(metadata.len()))?;
    }
    archive.finish()?;
    Ok(Exit::Success)
}
