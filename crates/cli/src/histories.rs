//! Reads recordings into one [`History`] for each workload, for `ostler savings --from`, `sim --from` and
//! `replay --with`.
//!
//! A directory may hold two kinds of files. *Change files* have a *frame* for each change of the cluster; a period
//! without frames because nothing could be observed is a *gap*. *Plan snapshots* (`*.json`), from `ostler run
//! --record`, each hold the complete input of one run of the planner.

use crate::exit::{CliError, print_stderr, report_error};
use crate::{files, progress};
use ostler_model::WorkloadId;
use ostler_planner::Snapshot;
use ostler_sim::recorded::{History, HistoryBuilder};
use ostler_wire::changes::{ClusterIdentity, EXTENSION, Frame, Reader};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

/// When to read plan snapshots in addition to change files. Without change files, they are always read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadSnapshots {
    /// Always, because only snapshots show what went wrong, such as refused launches.
    Always,
    /// Only if no change file is usable.
    AsLastResort,
}

/// The contents of a directory of recordings.
#[derive(Debug)]
pub(crate) struct Recorded {
    pub(crate) histories: Vec<History>,
    /// One sentence for each problem with the files, such as a truncated one.
    pub(crate) warnings: Vec<String>,
    /// The cluster in which each workload was recorded.
    pub(crate) clusters: BTreeMap<WorkloadId, ClusterIdentity>,
}

/// Reads a directory, or a single file. Unreadable files are reported and skipped. Fails if none is usable.
pub(crate) fn read(path: &Path, snapshots: ReadSnapshots) -> Result<Recorded, CliError> {
    let change_files = files::with_extension(path, EXTENSION)?;
    let mut warnings = Vec::new();
    let clusters = read_headers(&change_files, &mut warnings)?;
    let mut histories = read_changes(&change_files, &mut warnings);

    if change_files.is_empty() {
        add_snapshots(&mut histories, &read_snapshots(&files::find_recordings(path)?));
    } else if path.is_dir() && (snapshots == ReadSnapshots::Always || histories.is_empty()) {
        add_snapshots(&mut histories, &read_snapshots(&files::with_extension(path, "json")?));
    }

    if histories.is_empty() {
        for warning in &warnings {
            print_stderr(&format!("warning: {warning}"));
        }
        return Err(CliError::NoRecordings { path: path.to_owned() });
    }
    Ok(Recorded { histories: histories.into_values().collect(), warnings, clusters })
}

/// Returns the cluster of each workload. Fails if the files of one workload were recorded in different clusters.
fn read_headers(
    paths: &[PathBuf],
    warnings: &mut Vec<String>,
) -> Result<BTreeMap<WorkloadId, ClusterIdentity>, CliError> {
    let mut clusters: BTreeMap<WorkloadId, ClusterIdentity> = BTreeMap::new();
    let mut missing_data = BTreeSet::new();
    for path in paths {
        // A file that cannot be opened is reported later, by `read_changes`.
        let Ok(reader) = open(path) else { continue };
        let header = reader.header;
        missing_data.extend(header.missing_information());

        let known = clusters.entry(header.workload).or_default();
        if known.differs_from(&header.cluster, header.kind) {
            return Err(CliError::BadInput(format!(
                "{} is of the cluster {}, but the files before it are of another cluster, {known}. Give each its own directory",
                path.display(),
                header.cluster
            )));
        }

        // Take the identity from later files until one has the cluster's name.
        if known.name.is_empty() && header.cluster != ClusterIdentity::default() {
            *known = header.cluster;
        }
    }

    warnings.extend(
        missing_data.into_iter().map(|data| format!("Files recorded by Ostler 0.4 cannot show {data}")),
    );
    Ok(clusters)
}

/// Reads change files into histories. `paths` must be sorted by name: a workload's file names end with their start
/// time, so they are then in chronological order.
fn read_changes(paths: &[PathBuf], warnings: &mut Vec<String>) -> BTreeMap<WorkloadId, History> {
    let mut builders = BTreeMap::new();
    for (index, path) in paths.iter().enumerate() {
        progress::set_bar("Reading", (index * 100 / paths.len()) as u64);
        match open(path) {
            Ok(reader) => {
                if let Some(warning) = append_frames(reader, &mut builders) {
                    warnings.push(format!("{} {warning}", file_name(path)));
                }
            }
            Err(error) => warnings.push(format!("A file is not used: {error}")),
        }
    }
    builders.into_iter().filter_map(|(id, builder)| Some((id, builder.finish()?))).collect()
}

fn open(path: &Path) -> Result<Reader<File>, CliError> {
    let unreadable =
        |error: std::io::Error| CliError::Unreadable { path: path.to_owned(), reason: error.to_string() };
    Reader::new(File::open(path).map_err(unreadable)?)
        .map_err(|error| CliError::BadRecording { path: path.to_owned(), error })
}

/// Appends the frames of one file to its workload's history. If something is wrong with the file, returns the rest of a
/// sentence that begins with the file's name.
fn append_frames(
    mut reader: Reader<File>,
    builders: &mut BTreeMap<WorkloadId, HistoryBuilder>,
) -> Option<&'static str> {
    let header = reader.header.clone();
    let builder = builders
        .entry(header.workload.clone())
        .or_insert_with(|| HistoryBuilder::new(header.workload.clone(), header.kind));
    if builder.kind() != header.kind {
        return Some("is of another kind of workload than the files before it, and is not used");
    }

    // A file begins with the cluster's complete state. It follows a gap unless it continues exactly the previous file.
    let Some(mut first) = reader.next().filter(|first| first.is_whole) else {
        return Some("ends before its first state, and is not used");
    };
    first.after_gap = header.follows.is_none() || header.follows != builder.last_at();

    // If the file overlaps the previous one, fold the overlapping frames into its first state.
    let mut frames = reader.by_ref().peekable();
    if let Some(last) = builder.last_at().filter(|&last| first.at < last) {
        while let Some(frame) = frames.next_if(|frame| frame.at <= last) {
            first.advance(frame);
        }
        if frames.peek().is_none() {
            return Some("overlaps the file before it, and is not used");
        }
        first = Frame { at: last, after_gap: false, ..first };
    }

    for frame in std::iter::once(first).chain(frames) {
        builder.add(frame);
    }
    reader.is_truncated().then_some("is cut off or still being written, and is used as far as it is whole")
}

fn file_name(path: &Path) -> std::ffi::os_str::Display<'_> {
    path.file_name().unwrap_or_default().display()
}

/// Reads plan snapshots, sorted by time. An unreadable one is reported as an error and skipped.
fn read_snapshots(paths: &[PathBuf]) -> Vec<Snapshot> {
    let mut snapshots = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        progress::set_bar("Reading", (index * 100 / paths.len()) as u64);
        match files::read_recording(path) {
            Ok(recording) => snapshots.push(recording.snapshot),
            Err(error) => report_error(&error),
        }
    }
    snapshots.sort_by_key(|snapshot| snapshot.now);
    snapshots
}

/// Adds what the snapshots show to each workload's history. A workload without one gets a history from them alone.
fn add_snapshots(histories: &mut BTreeMap<WorkloadId, History>, snapshots: &[Snapshot]) {
    let mut by_workload: BTreeMap<&WorkloadId, Vec<&Snapshot>> = BTreeMap::new();
    for snapshot in snapshots {
        by_workload.entry(&snapshot.workload).or_default().push(snapshot);
    }

    for (workload, snapshots) in by_workload {
        match histories.get_mut(workload) {
            Some(history) => history.learn_from(&snapshots),
            None => {
                histories.extend(History::from_passes(&snapshots).map(|history| (workload.clone(), history)))
            }
        }
    }
}
