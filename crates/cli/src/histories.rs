//! Reads a directory of recordings, or one file, into the history of each workload.

use crate::exit::{Trouble, report, say};
use crate::{files, progress};
use ostler_model::WorkloadId;
use ostler_planner::Snapshot;
use ostler_sim::recorded::{History, Reading};
use ostler_wire::changes::{EXTENSION, Frame, Identity, Reader};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

/// Whether recorded passes are read beside recorded changes. Without changes they always are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Passes {
    /// They show what went wrong, such as refused launches.
    Always,
    AsLastResort,
}

#[derive(Debug)]
pub(crate) struct Recorded {
    pub(crate) histories: Vec<History>,
    /// What is wrong with the files, a sentence each.
    pub(crate) flaws: Vec<String>,
    pub(crate) clusters: BTreeMap<WorkloadId, Identity>,
}

/// A file that cannot be read costs only itself.
pub(crate) fn read(path: &Path, passes: Passes) -> Result<Recorded, Trouble> {
    let change_files = files::with_extension(path, EXTENSION)?;
    let mut flaws = Vec::new();
    let clusters = read_headers(&change_files, &mut flaws)?;
    let mut histories = read_changes(&change_files, &mut flaws);

    if change_files.is_empty() || path.is_dir() && (passes == Passes::Always || histories.is_empty()) {
        let paths = if change_files.is_empty() {
            files::recordings(path)?
        } else {
            files::with_extension(path, "json")?
        };
        add_passes(&mut histories, &read_passes(&paths));
    }
    if histories.is_empty() {
        flaws.iter().for_each(|flaw| say(&format!("warning: {flaw}")));
        return Err(Trouble::NoRecordings { path: path.to_owned() });
    }
    Ok(Recorded { histories: histories.into_values().collect(), flaws, clusters })
}

/// Returns the cluster of each workload, and refuses files of several.
fn read_headers(
    paths: &[PathBuf],
    flaws: &mut Vec<String>,
) -> Result<BTreeMap<WorkloadId, Identity>, Trouble> {
    let mut clusters: BTreeMap<WorkloadId, Identity> = BTreeMap::new();
    let mut lacking = BTreeSet::new();
    for (path, header) in paths.iter().filter_map(|path| Some((path, open(path).ok()?.header))) {
        lacking.extend(header.lacks());

        let known = clusters.entry(header.workload).or_default();
        if known.differs_from(&header.cluster, header.kind) {
            return Err(Trouble::BadInput(format!(
                "{} is of the cluster {}, but the files before it are of another cluster, {known}. Give each its own directory",
                path.display(),
                header.cluster
            )));
        }
        if known.name.is_empty() && header.cluster != Identity::default() {
            *known = header.cluster;
        }
    }

    flaws.extend(lacking.into_iter().map(|what| format!("Files recorded by Ostler 0.4 cannot show {what}")));
    Ok(clusters)
}

/// The names of a workload's files end with the time at which each began, so they are in order.
fn read_changes(paths: &[PathBuf], flaws: &mut Vec<String>) -> BTreeMap<WorkloadId, History> {
    let mut readings = BTreeMap::new();
    for (n, path) in paths.iter().enumerate() {
        progress::bar("Reading", (n * 100 / paths.len()) as u64);
        match open(path) {
            Ok(reader) => {
                flaws.extend(append(reader, &mut readings).map(|flaw| format!("{} {flaw}", name(path))))
            }
            Err(trouble) => flaws.push(format!("A file is not used: {trouble}")),
        }
    }
    readings.into_iter().filter_map(|(id, reading)| Some((id, reading.finish()?))).collect()
}

fn open(path: &Path) -> Result<Reader<File>, Trouble> {
    let unreadable =
        |error: std::io::Error| Trouble::Unreadable { path: path.to_owned(), reason: error.to_string() };
    Reader::new(File::open(path).map_err(unreadable)?)
        .map_err(|error| Trouble::BadRecording { path: path.to_owned(), error })
}

/// Returns what is wrong with the file.
fn append(mut reader: Reader<File>, readings: &mut BTreeMap<WorkloadId, Reading>) -> Option<&'static str> {
    let header = reader.header.clone();
    let new = || Reading::new(header.workload.clone(), header.kind);
    let reading = readings.entry(header.workload.clone()).or_insert_with(new);
    if reading.kind() != header.kind {
        return Some("is of another kind of workload than the files before it, and is not used");
    }
    let Some(mut first) = reader.next().filter(|first| first.is_whole) else {
        return Some("ends before its first state, and is not used");
    };
    first.after_gap = header.follows.is_none() || header.follows != reading.last_at();

    let mut frames = reader.by_ref().peekable();
    if let Some(last) = reading.last_at().filter(|&last| first.at < last) {
        while let Some(frame) = frames.next_if(|frame| frame.at <= last) {
            first.advance(frame);
        }
        if frames.peek().is_none() {
            return Some("overlaps the file before it, and is not used");
        }
        first = Frame { at: last, after_gap: false, ..first };
    }

    for frame in std::iter::once(first).chain(frames) {
        reading.add(frame);
    }
    reader.is_cut_off().then_some("is cut off or still being written, and is used as far as it is whole")
}

fn name(path: &Path) -> std::ffi::os_str::Display<'_> {
    path.file_name().unwrap_or_default().display()
}

fn read_passes(paths: &[PathBuf]) -> Vec<Snapshot> {
    let mut passes = Vec::new();
    for (n, path) in paths.iter().enumerate() {
        progress::bar("Reading", (n * 100 / paths.len()) as u64);
        match files::recording(path) {
            Ok(recording) => passes.push(recording.snapshot),
            Err(trouble) => report(&trouble),
        }
    }
    passes.sort_by_key(|pass| pass.now);
    passes
}

fn add_passes(histories: &mut BTreeMap<WorkloadId, History>, passes: &[Snapshot]) {
    let mut by_workload: BTreeMap<&WorkloadId, Vec<&Snapshot>> = BTreeMap::new();
    for pass in passes {
        by_workload.entry(&pass.workload).or_default().push(pass);
    }

    for (workload, passes) in by_workload {
        match histories.get_mut(workload) {
            Some(history) => history.learn_from(&passes),
            None => histories.extend(History::of_passes(&passes).map(|history| (workload.clone(), history))),
        }
    }
}
