//! `ostler record`: the changes of a cluster, for `ostler savings --from`.

use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble};
use crate::files;
use crate::init::{ConnectionArgs, connection_of};
use crate::out::Out;
use crate::run::{runtime, signalled, start_log, trouble};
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

/// Every setting at its default. The pool only makes the file valid, and its provider is never called.
const RAY_DEFAULTS: &str = "
workloads: {ray: {kind: ray, pools: {none: {provider: none, max: 0, resources: {CPU: 1}}}}}
providers: {none: {type: exec, command: ['false']}}
";
/// The autoscaler's settings rarely change, and an estimate uses only the last ones.
const CONVERT_EVERY: Duration = Duration::from_secs(3600);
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
    /// Write the recording to standard output as a tar archive, instead of recording
    #[arg(long, conflicts_with_all = ["kubeconfig", "context", "address", "file", "interval"])]
    export: bool,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: Format,
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = crate::savings::duration(text)?;
    if INTERVALS.contains(&interval) { Ok(interval) } else { Err("it must be from 100ms to 30s".to_owned()) }
}

/// Records until it is stopped.
pub(crate) fn record(args: &RecordArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if args.export {
        return export(&args.dir, out);
    }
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
        let (sender, conversion) = watch::channel(None);
        if let Some(connection) = connection_of(&workload) {
            tokio::spawn(keep_converting(connection, sender));
        }
        ostler_daemon::record_changes(&configuration, &workload, &args.dir, args.interval, conversion, stop)
            .await
            .map_err(trouble)
    })?;
    tracing::info!("stopped");
    Ok(Exit::Done)
}

async fn keep_converting(connection: Connection, sender: watch::Sender<Option<Conversion>>) {
    loop {
        if let Some(conversion) = estimate::read(&connection, |text| tracing::warn!("{text}")).await {
            sender.send_replace(Some(conversion));
        }
        tokio::time::sleep(CONVERT_EVERY).await;
    }
}

/// The image has no `tar`, which `kubectl cp` needs.
fn export(dir: &Path, out: &mut Out) -> Result<Exit, Trouble> {
    let paths = files::with_extension(dir, EXTENSION)?;
    if paths.is_empty() {
        return Err(Trouble::NoRecordings { path: dir.to_owned() });
    }
    let Some(output) = out.binary() else {
        return Err(Trouble::Usage(
            "--export writes an archive; redirect it, and run `kubectl exec` without -t".to_owned(),
        ));
    };

    let mut archive = tar::Builder::new(output);
    for path in paths {
        let file = File::open(&path)
            .map_err(|error| Trouble::Unreadable { path: path.clone(), reason: error.to_string() })?;
        let metadata = file.metadata()?;
        let mut header = tar::Header::new_gnu();
        header.set_metadata(&metadata);

        // The recorder may append to the file while it is copied.
        let name = Path::new("recording").join(path.file_name().unwrap_or_default());
        archive.append_data(&mut header, name, file.take(metadata.len()))?;
    }
    archive.finish()?;
    Ok(Exit::Done)
}
