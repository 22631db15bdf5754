//! Records the changes of a workload into a directory: beside the passes of `ostler run --record`, and alone for
//! `ostler record`.

use crate::clock::now;
use crate::error::DaemonError;
use crate::run::sources::{first_look, within};
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Access, Millis, Timestamp, WorkloadId, WorkloadState};
use ostler_wire::changes::{Conversion, Differ, EXTENSION, Frame, Header, Identity, Kind, Reader, Writer};
use ostler_workload::Workload;
use ostler_workload_kubernetes::KubernetesWorkload;
use ostler_workload_ray::RayWorkload;
use std::fs::File;
use std::future::Future;
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

/// Each file begins with the whole state, so that the oldest can be deleted.
const FILE_LASTS: Millis = Millis::secs(24 * 3600);
/// What the files of one workload may take together.
const BYTES_MAX: u64 = 1 << 30;
/// Observations come at least every 30 seconds. After a longer silence, the process or its host stood still.
const SILENCE: Millis = Millis::secs(90);
/// A disk that was full is tried again after this time.
const RETRY_AFTER: Millis = Millis::secs(60);

/// Writes the files of one workload. Dropping it completes the last one.
#[derive(Debug)]
pub(crate) struct Recorder {
    dir: PathBuf,
    workload: WorkloadId,
    kind: Kind,
    cluster: Identity,
    file: Option<OpenFile>,
    /// The time of the last frame, unless an observation has failed since.
    seen_at: Option<Timestamp>,
    failed_at: Option<Timestamp>,
}

#[derive(Debug)]
struct OpenFile {
    begun_at: Timestamp,
    cluster: Identity,
    differ: Differ,
    writer: Writer<File>,
}

impl Recorder {
    pub(crate) fn new(dir: &Path, workload: WorkloadId, kind: Kind) -> Self {
        Self {
            dir: dir.to_owned(),
            workload,
            kind,
            cluster: Identity::default(),
            file: None,
            seen_at: None,
            failed_at: None,
        }
    }

    /// Notes which cluster the next frame is of.
    pub(crate) fn identify(&mut self, state: &WorkloadState) {
        self.cluster.id.clone_from(&state.session);
    }

    fn refuse_another_cluster(&self) -> Result<(), DaemonError> {
        let files = own_files(&self.dir, &self.workload).unwrap_or_default();
        let Some(file) = files.iter().find(|file| file.cluster.differs_from(&self.cluster, self.kind)) else {
            return Ok(());
        };

        Err(DaemonError::Unusable(format!(
            "{} has a recording of another cluster, {}. Record {} into another directory [OSTLER-U009]",
            self.dir.display(),
            file.cluster,
            self.cluster
        )))
    }

    /// Records the frame that `compare` makes. Without a frame, or if it cannot be written, a gap begins.
    pub(crate) fn record(&mut self, at: Timestamp, compare: impl FnOnce(&mut Differ) -> Option<Frame>) {
        if self.failed_at.is_some_and(|failed_at| failed_at <= at && at < failed_at + RETRY_AFTER) {
            return;
        }

        let Err(error) = self.write(at, compare) else {
            if self.failed_at.take().is_some() {
                tracing::info!(dir = %self.dir.display(), "the recording continues");
            }
            return;
        };
        if self.failed_at.is_none() {
            tracing::warn!(dir = %self.dir.display(), %error, "cannot write the recording; it has a gap until that works again");
        }
        self.file = None;
        self.seen_at = None;
        self.failed_at = Some(at);
    }

    fn write(&mut self, at: Timestamp, compare: impl FnOnce(&mut Differ) -> Option<Frame>) -> io::Result<()> {
        let follows = self.seen_at.take().filter(|&seen_at| seen_at <= at && at.since(seen_at) < SILENCE);
        let is_over = |file: &mut OpenFile| {
            at.since(file.begun_at) >= FILE_LASTS || file.cluster.differs_from(&self.cluster, self.kind)
        };
        if let Some(full) = self.file.take_if(is_over) {
            full.writer.finish()?;
        }

        if let Some(file) = &mut self.file {
            let Some(frame) = compare(&mut file.differ) else { return file.writer.flush() };
            file.writer.write(&Frame { after_gap: follows.is_none(), ..frame })?;
        } else {
            let mut differ = Differ::default();
            let Some(frame) = compare(&mut differ) else { return Ok(()) };
            let writer = self.begin_file(&frame, follows)?;
            self.file = Some(OpenFile { begun_at: at, cluster: self.cluster.clone(), differ, writer });
        }
        self.seen_at = Some(at);
        Ok(())
    }

    fn begin_file(&self, first: &Frame, follows: Option<Timestamp>) -> io::Result<Writer<File>> {
        std::fs::create_dir_all(&self.dir)?;
        prune(&self.dir, &self.workload, bytes_max(&self.dir))?;

        let path = self.dir.join(format!("{}-{:013}.{EXTENSION}", self.workload, first.at.0));
        let file = File::options().write(true).create_new(true).mode(0o640).open(&path)?;
        let mut header = Header::new(self.workload.clone(), self.kind, follows);
        header.cluster = self.cluster.clone();
        let begun = Writer::new(file, &header).and_then(|mut writer| writer.write(first).map(|()| writer));
        if begun.is_err() {
            // Without its first frame the file is of no use, and a full disk would get one more every minute.
            let _ = std::fs::remove_file(&path);
        }
        begun
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.file.take().map(|file| file.writer.finish()) {
            tracing::warn!(dir = %self.dir.display(), %error, "cannot write the end of the recording");
        }
    }
}

/// A quarter of a small volume stays free for the next file. What others write to it never costs a recording.
fn bytes_max(dir: &Path) -> u64 {
    let size = rustix::fs::statvfs(dir).map_or(0, |volume| volume.f_blocks.saturating_mul(volume.f_frsize));
    if size == 0 { BYTES_MAX } else { BYTES_MAX.min(size / 4 * 3) }
}

struct OwnFile {
    path: PathBuf,
    cluster: Identity,
}

/// The files of a workload, the oldest first.
fn own_files(dir: &Path, workload: &WorkloadId) -> io::Result<Vec<OwnFile>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION)
            && let Ok(Ok(reader)) = File::open(&path).map(Reader::new)
            && reader.header.workload == *workload
        {
            files.push(OwnFile { path, cluster: reader.header.cluster });
        }
    }

    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Deletes the oldest files of a workload, until the others fit into `bytes_max`. The newest always stays.
fn prune(dir: &Path, workload: &WorkloadId, bytes_max: u64) -> io::Result<()> {
    let mut bytes = 0;
    for (age, file) in own_files(dir, workload)?.iter().rev().enumerate() {
        let metadata = std::fs::metadata(&file.path)?;
        bytes += metadata.len().max(metadata.blocks() * 512);
        if bytes > bytes_max && age > 0 {
            std::fs::remove_file(&file.path)?;
            tracing::info!(file = %file.path.display(), "deleted an old file of the recording to make room");
        }
    }
    Ok(())
}

/// Observes a workload over a read-only connection and records its changes, until `stop`.
///
/// # Errors
/// [`DaemonError::Unusable`] if the first observation cannot be made or written. Later failures are gaps.
pub async fn record_changes(
    configuration: &Configuration,
    config: &WorkloadConfig,
    dir: &Path,
    interval: Duration,
    conversion: watch::Receiver<Option<Conversion>>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let workload = connect(configuration, config)?;
    let mut recorder = Recorder::new(dir, config.id.clone(), Kind::of(&config.policy));
    let mut stop = std::pin::pin!(stop);

    let first = tokio::select! {
        first = first_look(&*workload) => first,
        () = &mut stop => return Ok(()),
    };
    let first = first
        .map_err(|failure| DaemonError::Unusable(format!("cannot read the cluster: {}", failure.message)))?;
    recorder.cluster.name = cluster_name(config).unwrap_or_default();
    recorder.identify(&first);
    recorder.refuse_another_cluster()?;

    let at = now();
    recorder.write(at, |differ| Some(differ.observed(at, &first))).map_err(|error| {
        DaemonError::Unusable(format!("cannot write to {}: {error} [OSTLER-U009]", dir.display()))
    })?;
    drop(first);
    tracing::info!(dir = %dir.display(), "recording; `ostler savings --from DIR` can read it at any time");

    tokio::select! {
        () = follow(&*workload, &mut recorder, interval, configuration.deadlines.observe, conversion) => {}
        () = stop => {}
    }
    Ok(())
}

async fn follow(
    workload: &dyn Workload,
    recorder: &mut Recorder,
    interval: Duration,
    deadline: Millis,
    conversion: watch::Receiver<Option<Conversion>>,
) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut was_seen = true;
    loop {
        ticks.tick().await;
        let state = within(deadline, workload.observe()).await;
        match &state {
            Err(failure) if was_seen => {
                tracing::warn!(%failure, "cannot read the cluster; the recording has a gap")
            }
            Ok(_) if !was_seen => tracing::info!("the cluster can be read again"),
            _ => {}
        }
        was_seen = state.is_ok();
        state.iter().for_each(|state| recorder.identify(state));

        let at = now();
        let conversion = conversion.borrow().clone();
        recorder.record(at, |differ| Some(differ.observed_with(at, state.as_ref().ok()?, conversion)));
    }
}

fn connect(configuration: &Configuration, config: &WorkloadConfig) -> Result<Box<dyn Workload>, DaemonError> {
    match &config.kind {
        WorkloadKind::Kubernetes(kind) => {
            let started = KubernetesWorkload::start(crate::clients::kubernetes::client(config, kind));
            let unusable = |error| DaemonError::Unusable(format!("cannot read the cluster: {error}"));
            Ok(Box::new(started.map_err(unusable)?))
        }
        WorkloadKind::Ray(ray) => {
            let (client, _) =
                crate::clients::connect::ray_client(&config.id, ray, configuration, Access::ReadOnly)?;
            Ok(Box::new(RayWorkload::new(client)))
        }
        WorkloadKind::Polars(..) => Err(DaemonError::Unusable(
            "only the scaling service sees what Polars asks for; use `ostler run --record` [OSTLER-D012]"
                .to_owned(),
        )),
    }
}

fn cluster_name(config: &WorkloadConfig) -> Option<String> {
    match &config.kind {
        WorkloadKind::Kubernetes(kind) => {
            crate::clients::kubernetes::client(config, kind).connection.context_name()
        }
        WorkloadKind::Ray(ray) => Some(ray.address.clone()),
        WorkloadKind::Polars(..) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp(1_766_000_000_000);

    fn observe(recorder: &mut Recorder, second: u64, succeeds: bool) {
        let at = START + Millis::secs(second);
        recorder.record(at, |differ| succeeds.then(|| differ.observed(at, &WorkloadState::default())));
    }

    /// For each file, the second that it follows and those of its frames. A `!` marks a frame after a gap.
    fn files(dir: &Path) -> Vec<String> {
        let second = |at: Timestamp| at.since(START).0 / 1000;
        let describe = |path: PathBuf| {
            let mut reader = Reader::new(File::open(path).expect("a file")).expect("a header");
            let follows = reader.header.follows.map(second);
            let mark =
                |frame: Frame| format!("{}{}", if frame.after_gap { "!" } else { "" }, second(frame.at));
            format!("{follows:?}: {}", reader.by_ref().map(mark).collect::<Vec<_>>().join(" "))
        };
        let entries = std::fs::read_dir(dir).expect("a directory");
        let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
        paths.sort();
        paths.into_iter().map(describe).collect()
    }

    #[test]
    fn failed_observations_and_silences_are_gaps() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut recorder = Recorder::new(dir.path(), "w".into(), Kind::Ray);
        for (second, succeeds) in
            [(0, true), (1, true), (2, true), (3, false), (4, true), (5, true), (200, true)]
        {
            observe(&mut recorder, second, succeeds);
        }
        drop(recorder);
        assert_eq!(files(dir.path()), ["None: 0 2 !4 5 !200"]);
    }

    #[test]
    fn the_directory_of_another_cluster_is_refused() {
        let is_refused = |kind, id: &str, name: &str| {
            let dir = tempfile::tempdir().expect("a directory");
            let mut recorder = Recorder::new(dir.path(), "w".into(), kind);
            recorder.cluster = Identity { id: "1".to_owned(), name: "prod".to_owned() };
            observe(&mut recorder, 0, true);

            recorder.cluster = Identity { id: id.to_owned(), name: name.to_owned() };
            recorder.refuse_another_cluster().is_err_and(|error| error.to_string().contains("`prod` (1)"))
        };

        assert!(is_refused(Kind::Kubernetes, "2", "prod") && !is_refused(Kind::Kubernetes, "1", "renamed"));
        assert!(is_refused(Kind::Ray, "2", "staging") && !is_refused(Kind::Ray, "2", "prod"));
    }

    #[test]
    fn each_day_gets_a_file_that_continues_the_last() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut recorder = Recorder::new(dir.path(), "w".into(), Kind::Ray);
        for second in [0, 86_399, 86_400] {
            observe(&mut recorder, second, true);
        }
        drop(recorder);
        assert_eq!(files(dir.path()), ["None: 0 !86399", "Some(86399): 86400"]);

        prune(dir.path(), &"other".into(), 0).expect("pruned");
        assert_eq!(files(dir.path()).len(), 2);
        prune(dir.path(), &"w".into(), 0).expect("pruned");
        assert_eq!(files(dir.path()), ["Some(86399): 86400"]);
    }

    #[test]
    fn after_a_failed_write_it_tries_again_with_a_new_file() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("recording");
        std::fs::write(&dir, "in the way").expect("a file");
        let mut recorder = Recorder::new(&dir, "w".into(), Kind::Ray);
        observe(&mut recorder, 0, true);

        std::fs::remove_file(&dir).expect("removed");
        observe(&mut recorder, 30, true);
        observe(&mut recorder, 60, true);
        drop(recorder);
        assert_eq!(files(&dir), ["None: 60"]);
    }
}
