//! Saves planning passes as JSON files that `ostler replay` can plan again. A pass is one run of the planner, and its
//! *recording* holds the input (the snapshot) and the resulting plan.
//!
//! The oldest recordings are deleted when the directory exceeds its limits. Other programs' files in it are never
//! touched.

use crate::clock::now;
use ostler_model::WorkloadId;
use ostler_planner::{Plan, Snapshot};
use ostler_wire::Recording;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// How much is kept of the newest recordings in one directory.
const RETENTION: Retention = Retention { files: 2_000, bytes: 1 << 30 };

/// Upper limits on the number and the total size of recordings.
struct Retention {
    files: usize,
    bytes: u64,
}

/// A file whose name has the form of a recording's. The derived order is by age, the oldest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RecordingFile {
    /// The timestamp in the name, in milliseconds.
    written_at: u64,
    path: PathBuf,
    bytes: u64,
}

/// Saves one planning pass in `dir`. `plan` is `None` if planning has failed. Errors are only logged.
pub(crate) fn record_pass(dir: &Path, snapshot: &Snapshot, plan: Option<&Plan>) {
    // Most passes change nothing, so only the latest of those is kept for each workload.
    let workload = &snapshot.workload;
    let name = if plan.is_some_and(Plan::is_empty) {
        format!("{workload}-latest.json")
    } else {
        format!("{workload}-{:013}.json", now().0)
    };

    let text = Recording::new(snapshot.clone(), plan.cloned()).to_text();
    let result = write_atomically(dir, workload, &name, &text).and_then(|()| prune(dir, &RETENTION));
    if let Err(error) = result {
        tracing::warn!(dir = %dir.display(), %error, "cannot write a recording");
    }
}

/// Writes the file `name` through a temporary file of the workload, so that readers never see a partial recording.
fn write_atomically(dir: &Path, workload: &WorkloadId, name: &str, text: &str) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    let temporary = dir.join(format!(".{workload}.part"));
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o640).open(&temporary)?;
    file.write_all(text.as_bytes())?;
    std::fs::rename(temporary, dir.join(name))
}

/// Deletes the oldest recordings in `dir`, until the others are within `retention`.
fn prune(dir: &Path, retention: &Retention) -> io::Result<()> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if let Some(written_at) = timestamp_in_name(&path) {
            let bytes = std::fs::metadata(&path)?.len();
            files.push(RecordingFile { written_at, path, bytes });
        }
    }

    // Go from the newest file to the oldest, and delete all that come after a limit is reached.
    files.sort_by(|a, b| b.cmp(a));
    let mut total_files = 0;
    let mut total_bytes = 0;
    for file in files {
        total_files += 1;
        total_bytes += file.bytes;
        if (total_files > retention.files || total_bytes > retention.bytes) && is_recording(&file.path)? {
            std::fs::remove_file(file.path)?;
        }
    }
    Ok(())
}

/// The timestamp in a name such as `WORKLOAD-1766000000000.json`. `None` if the name has another form.
fn timestamp_in_name(path: &Path) -> Option<u64> {
    let name = path.file_name()?.to_str()?.strip_suffix(".json")?;
    let (_, digits) = name.rsplit_once('-')?;
    if digits.len() != 13 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

/// Whether a file's content begins like a recording. Another program's file could have a matching name by coincidence.
fn is_recording(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?.take(Recording::PREFIX_BYTES).read_to_end(&mut start)?;
    Ok(Recording::has_recording_prefix(&start))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The snapshot of a workload that has no offerings and has not been observed.
    pub(crate) fn snapshot() -> Snapshot {
        Snapshot {
            now: now(),
            workload: "w".into(),
            policy: ostler_model::Policy::default(),
            offerings: Vec::new(),
            memory: ostler_planner::Memory::default(),
            state: None,
            listings: Default::default(),
            reports: Vec::new(),
            instances: Vec::new(),
            last_search: None,
        }
    }

    fn names(dir: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(dir).expect("it lists");
        let mut names: Vec<_> =
            entries.map(|entry| entry.expect("an entry").file_name().display().to_string()).collect();
        names.sort();
        names
    }

    #[test]
    fn only_the_oldest_recordings_are_deleted() {
        let dir = tempfile::tempdir().expect("a directory");
        let recording = &Recording::new(snapshot(), None).to_text();
        let (newer, older) = ("a-1766000000009.json", "b-1766000000001.json");
        let others = ["z-1766000000000.json", "package.json", "a-latest.json", "b-17.json"];
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
        for name in others {
            write(name, "{\"mine\": true}");
        }
        let left = |retention: Retention| {
            write(newer, recording);
            write(older, recording);
            prune(dir.path(), &retention).expect("pruned");
            let names = names(dir.path());
            assert!(others.iter().all(|other| names.iter().any(|name| name == other)), "{names:?}");
            names.into_iter().filter(|name| [newer, older].contains(&name.as_str())).collect::<Vec<_>>()
        };
        assert_eq!(left(Retention { files: 1, bytes: u64::MAX }), [newer]);
        assert_eq!(left(Retention { files: 9, bytes: recording.len() as u64 }), [newer]);
        assert_eq!(left(Retention { files: 9, bytes: 1 << 20 }), [newer, older]);
    }
}
