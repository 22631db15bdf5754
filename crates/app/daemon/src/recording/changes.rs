//! Records how a workload changes over time, for `ostler record` and `ostler run --record`. Commands such as
//! `ostler savings --from` replay the result.
//!
//! A recording is a series of files with *frames*. The first frame of a file holds the whole state, and each later one
//! the difference from the previous observation. A new file begins every day, and the oldest files are deleted when the
//! recording grows too large. A period without observations is marked as a *gap*.

use crate::clients::connect::ray_connection;
use crate::clients::kubernetes::client_config;
use crate::clock::now;
use crate::error::DaemonError;
use crate::timeouts::{observe_once, with_timeout};
use ostler_config::{Configuration, WorkloadConfig, WorkloadKind};
use ostler_model::{Access, Millis, Timestamp, WorkloadId, WorkloadState};
use ostler_wire::changes::{
    ClusterIdentity, Conversion, Differ, EXTENSION, Frame, Header, Kind, Reader, Writer,
};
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

/// A new file is started after this long. Each file begins with the whole state, so the oldest can be deleted.
const ROTATE_AFTER: Millis = Millis::secs(24 * 3600);
/// The most bytes that the files of one workload may take together.
const BYTES_MAX: u64 = 1 << 30;
/// This much time between two observations is a gap. They come at least every 30 seconds, so the process or its host
/// must have been paused.
const GAP_AFTER: Millis = Millis::secs(90);
/// After a failed write, for example to a full disk, nothing is written for this long.
const RETRY_AFTER: Millis = Millis::secs(60);

/// Writes the recording of one workload. Dropping the recorder finishes the current file.
#[derive(Debug)]
pub(crate) struct Recorder {
    dir: PathBuf,
    workload: WorkloadId,
    kind: Kind,
    /// The cluster from which the next frame comes.
    cluster: ClusterIdentity,
    /// `None` before the first frame, and after a failed write.
    file: Option<OpenFile>,
    /// The time of the last frame. `None` if an observation or a write has failed since.
    last_frame_at: Option<Timestamp>,
    /// When the last write failed. `None` while writing works.
    failed_at: Option<Timestamp>,
}

/// The file to which frames are being appended.
#[derive(Debug)]
struct OpenFile {
    started_at: Timestamp,
    /// The cluster that the file's header names.
    cluster: ClusterIdentity,
    /// Remembers the previous observation, to compute the next frame.
    differ: Differ,
    writer: Writer<File>,
}

impl Recorder {
    pub(crate) fn new(dir: &Path, workload: WorkloadId, kind: Kind) -> Self {
        Self {
            dir: dir.to_owned(),
            workload,
            kind,
            cluster: ClusterIdentity::default(),
            file: None,
            last_frame_at: None,
            failed_at: None,
        }
    }

    /// Takes the cluster's id from the observation that is recorded next. That id is the `session`: Ray's session name,
    /// or the id of a Kubernetes cluster.
    pub(crate) fn set_cluster_id(&mut self, state: &WorkloadState) {
        self.cluster.id.clone_from(&state.session);
    }

    /// Fails if the directory already holds a recording of a different cluster under this workload's name.
    fn check_same_cluster(&self) -> Result<(), DaemonError> {
        let files = workload_files(&self.dir, &self.workload).unwrap_or_default();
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

    /// Records the frame that `make_frame` returns. A gap begins if it returns `None` because the observation has
    /// failed, or if the frame cannot be written. Write errors are only logged.
    pub(crate) fn record(&mut self, at: Timestamp, make_frame: impl FnOnce(&mut Differ) -> Option<Frame>) {
        if self.failed_at.is_some_and(|failed_at| failed_at <= at && at < failed_at + RETRY_AFTER) {
            return;
        }

        match self.write_frame(at, make_frame) {
            Ok(()) => {
                if self.failed_at.take().is_some() {
                    tracing::info!(dir = %self.dir.display(), "the recording continues");
                }
            }
            Err(error) => {
                if self.failed_at.is_none() {
                    tracing::warn!(dir = %self.dir.display(), %error, "cannot write the recording; it has a gap until that works again");
                }
                // The file may end in the middle of a frame, so the next attempt starts a new one.
                self.file = None;
                self.last_frame_at = None;
                self.failed_at = Some(at);
            }
        }
    }

    /// Appends a frame to the current file, or starts a new file with it.
    fn write_frame(
        &mut self,
        at: Timestamp,
        make_frame: impl FnOnce(&mut Differ) -> Option<Frame>,
    ) -> io::Result<()> {
        // The new frame continues the previous one, unless too much time has passed or the clock has gone back.
        let previous_at = self.last_frame_at.take().filter(|&last| last <= at && at.since(last) < GAP_AFTER);

        // Rotate once a day, and when the cluster has changed.
        let must_rotate = |file: &mut OpenFile| {
            at.since(file.started_at) >= ROTATE_AFTER || file.cluster.differs_from(&self.cluster, self.kind)
        };
        if let Some(file) = self.file.take_if(must_rotate) {
            file.writer.finish()?;
        }

        if let Some(file) = &mut self.file {
            let Some(frame) = make_frame(&mut file.differ) else { return file.writer.flush() };
            file.writer.write(&Frame { after_gap: previous_at.is_none(), ..frame })?;
        } else {
            // A new differ has no previous observation, so its first frame holds the whole state.
            let mut differ = Differ::default();
            let Some(frame) = make_frame(&mut differ) else { return Ok(()) };
            let writer = self.create_file(&frame, previous_at)?;
            self.file = Some(OpenFile { started_at: at, cluster: self.cluster.clone(), differ, writer });
        }
        self.last_frame_at = Some(at);
        Ok(())
    }

    /// Deletes old files to make room, and creates a file with its header and first frame. `previous_at` is the time of
    /// the last frame of the previous file, or `None` if there is a gap between the two.
    fn create_file(&self, first_frame: &Frame, previous_at: Option<Timestamp>) -> io::Result<Writer<File>> {
        std::fs::create_dir_all(&self.dir)?;
        prune(&self.dir, &self.workload, size_limit(&self.dir))?;

        let path = self.dir.join(format!("{}-{:013}.{EXTENSION}", self.workload, first_frame.at.0));
        let file = File::options().write(true).create_new(true).mode(0o640).open(&path)?;
        let mut header = Header::new(self.workload.clone(), self.kind, previous_at);
        header.cluster = self.cluster.clone();

        let result = start_writer(file, &header, first_frame);
        if result.is_err() {
            // Without its first frame the file is useless, and a full disk would get another one every minute.
            let _ = std::fs::remove_file(&path);
        }
        result
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if let Some(file) = self.file.take()
            && let Err(error) = file.writer.finish()
        {
            tracing::warn!(dir = %self.dir.display(), %error, "cannot write the end of the recording");
        }
    }
}

/// Writes the header and the first frame to a new file.
fn start_writer(file: File, header: &Header, first_frame: &Frame) -> io::Result<Writer<File>> {
    let mut writer = Writer::new(file, header)?;
    writer.write(first_frame)?;
    Ok(writer)
}

/// The most bytes that one workload's files may take: [`BYTES_MAX`], or three quarters of a smaller volume, so that the
/// next file has room. The limit ignores free space, so that other programs' files never cause a deletion.
fn size_limit(dir: &Path) -> u64 {
    let volume_size =
        rustix::fs::statvfs(dir).map_or(0, |volume| volume.f_blocks.saturating_mul(volume.f_frsize));
    if volume_size == 0 { BYTES_MAX } else { BYTES_MAX.min(volume_size / 4 * 3) }
}

/// An existing file of a recording, and the cluster that its header names.
struct RecordingFile {
    path: PathBuf,
    cluster: ClusterIdentity,
}

/// The files in `dir` whose header names this workload, the oldest first.
fn workload_files(dir: &Path, workload: &WorkloadId) -> io::Result<Vec<RecordingFile>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == EXTENSION)
            && let Ok(Ok(reader)) = File::open(&path).map(Reader::new)
            && reader.header.workload == *workload
        {
            files.push(RecordingFile { path, cluster: reader.header.cluster });
        }
    }

    // The names end with a timestamp of fixed width, so they sort by age.
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Deletes the oldest files of a workload, until the others fit into `bytes_max`. The newest file is always kept.
fn prune(dir: &Path, workload: &WorkloadId, bytes_max: u64) -> io::Result<()> {
    let mut total_bytes = 0;
    for (newer_files, file) in workload_files(dir, workload)?.iter().rev().enumerate() {
        let metadata = std::fs::metadata(&file.path)?;
        total_bytes += metadata.len().max(metadata.blocks() * 512);
        if total_bytes > bytes_max && newer_files > 0 {
            std::fs::remove_file(&file.path)?;
            tracing::info!(file = %file.path.display(), "deleted an old file of the recording to make room");
        }
    }
    Ok(())
}

/// Implements `ostler record`: observes a workload every `interval` over a read-only connection, and records its
/// changes in `dir` until `stop` completes. `conversion` holds the settings of the cluster's current autoscaler,
/// converted to an `ostler.yaml`. Its latest value is recorded with each frame after the first.
///
/// # Errors
/// [`DaemonError::Unusable`] if the first observation cannot be made or written. Later failures only leave gaps.
pub async fn record_changes(
    configuration: &Configuration,
    config: &WorkloadConfig,
    dir: &Path,
    interval: Duration,
    conversion: watch::Receiver<Option<Conversion>>,
    stop: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    let workload = connect_read_only(configuration, config)?;
    let mut recorder = Recorder::new(dir, config.id.clone(), Kind::from_policy(&config.policy));
    let mut stop = std::pin::pin!(stop);

    // The first observation identifies the cluster, which must match any earlier recording in the directory.
    let result = tokio::select! {
        result = observe_once(&*workload) => result,
        () = &mut stop => return Ok(()),
    };
    let first_state = result
        .map_err(|failure| DaemonError::Unusable(format!("cannot read the cluster: {}", failure.message)))?;
    recorder.cluster.name = cluster_name(config).unwrap_or_default();
    recorder.set_cluster_id(&first_state);
    recorder.check_same_cluster()?;

    let at = now();
    recorder.write_frame(at, |differ| Some(differ.diff_state(at, &first_state))).map_err(|error| {
        DaemonError::Unusable(format!("cannot write to {}: {error} [OSTLER-U009]", dir.display()))
    })?;
    drop(first_state);
    tracing::info!(dir = %dir.display(), "recording; `ostler savings --from DIR` can read it at any time");

    tokio::select! {
        () = record_forever(&*workload, &mut recorder, interval, configuration.deadlines.observe, conversion) => {}
        () = stop => {}
    }
    Ok(())
}

/// Observes the workload every `interval`, and records a frame for each observation that succeeds within `timeout`.
async fn record_forever(
    workload: &dyn Workload,
    recorder: &mut Recorder,
    interval: Duration,
    timeout: Millis,
    conversion: watch::Receiver<Option<Conversion>>,
) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut was_reachable = true;
    loop {
        ticks.tick().await;
        let result = with_timeout(timeout, workload.observe()).await;

        // Log only the beginning and the end of an outage.
        match &result {
            Err(failure) if was_reachable => {
                tracing::warn!(%failure, "cannot read the cluster; the recording has a gap")
            }
            Ok(_) if !was_reachable => tracing::info!("the cluster can be read again"),
            _ => {}
        }
        was_reachable = result.is_ok();

        if let Ok(state) = &result {
            recorder.set_cluster_id(state);
        }
        let at = now();
        let conversion = conversion.borrow().clone();
        recorder
            .record(at, |differ| Some(differ.diff_with_conversion(at, result.as_ref().ok()?, conversion)));
    }
}

/// Creates a read-only client for a Kubernetes or Ray workload. Polars has no cluster that could be observed.
fn connect_read_only(
    configuration: &Configuration,
    config: &WorkloadConfig,
) -> Result<Box<dyn Workload>, DaemonError> {
    match &config.kind {
        WorkloadKind::Kubernetes(kind) => {
            let workload = KubernetesWorkload::start(client_config(config, kind))
                .map_err(|error| DaemonError::Unusable(format!("cannot read the cluster: {error}")))?;
            Ok(Box::new(workload))
        }
        WorkloadKind::Ray(ray) => {
            let connection = ray_connection(&config.id, ray, configuration, Access::ReadOnly)?;
            Ok(Box::new(RayWorkload::new(connection.client_config)))
        }
        WorkloadKind::Polars(..) => Err(DaemonError::Unusable(
            "only the scaling service sees what Polars asks for; use `ostler run --record` [OSTLER-D012]"
                .to_owned(),
        )),
    }
}

/// The name by which people know a cluster: its kubeconfig context, or the address of Ray's GCS.
fn cluster_name(config: &WorkloadConfig) -> Option<String> {
    match &config.kind {
        WorkloadKind::Kubernetes(kind) => client_config(config, kind).connection.context_name(),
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
        recorder.record(at, |differ| succeeds.then(|| differ.diff_state(at, &WorkloadState::default())));
    }

    /// Describes each file as `PREVIOUS: FRAMES`, with all times in seconds after `START`. `PREVIOUS` is the time of
    /// the frame that the file continues. A `!` marks a frame after a gap.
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
            recorder.cluster = ClusterIdentity { id: "1".to_owned(), name: "prod".to_owned() };
            observe(&mut recorder, 0, true);

            recorder.cluster = ClusterIdentity { id: id.to_owned(), name: name.to_owned() };
            recorder.check_same_cluster().is_err_and(|error| error.to_string().contains("`prod` (1)"))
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
