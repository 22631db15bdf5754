//! Saves planning passes as JSON files that `ostler replay` can plan again. A pass is one run of the planner, and its
//! *recording* holds the input (the snapshot) and the resulting plan.
//!
//! Consecutive recordings of a large cluster are nearly equal. So only some are written whole, as a *base*, and those
//! in between as a *delta*: their differences from the last base.
//!
//! The oldest recordings are deleted when the directory exceeds its limits. Other programs' files in it are never
//! touched.

use crate::clock::now;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Plan, Snapshot};
use ostler_wire::{Recording, RecordingBase, RecordingDelta};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// How much is kept of the newest recordings in one directory.
const RETENTION: Retention = Retention { files: 2_000, bytes: 1 << 30 };
/// A smaller recording is always written whole, so that it can be copied and read alone.
const BASE_BYTES_MIN: usize = 256 * 1024;
/// The most deltas of one base. They are deleted with it, which must leave most of the directory.
const DELTAS_MAX: usize = RETENTION.files / 10;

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

/// Saves the planning passes of one workload.
#[derive(Debug, Default)]
pub(crate) struct PassRecorder {
    /// The last large recording that was written whole.
    base: Option<RecordingBase>,
    /// The number of deltas of that base that are kept.
    deltas: usize,
    /// The total size of those deltas.
    delta_bytes: usize,
}

impl PassRecorder {
    /// Saves one planning pass in `dir`. `plan` is `None` if planning has failed. Errors are only logged.
    pub(crate) fn record(&mut self, dir: &Path, snapshot: &Snapshot, plan: Option<&Plan>) {
        let text = Recording::new(snapshot.clone(), plan.cloned()).to_text();
        let is_idle = plan.is_some_and(Plan::is_empty);
        let result =
            self.write(dir, &snapshot.workload, now(), text, is_idle).and_then(|()| prune(dir, &RETENTION));
        if let Err(error) = result {
            tracing::warn!(dir = %dir.display(), %error, "cannot write a recording");
        }
    }

    /// Writes the text of a recording whole or as a delta. `is_idle` means that its plan changes nothing.
    fn write(
        &mut self,
        dir: &Path,
        workload: &WorkloadId,
        at: Timestamp,
        text: String,
        is_idle: bool,
    ) -> io::Result<()> {
        // Most passes change nothing, so only the latest of those is kept for each workload.
        let dated_name = format!("{workload}-{:013}.json", at.0);
        let name = if is_idle { format!("{workload}-latest.json") } else { dated_name.clone() };
        if text.len() < BASE_BYTES_MIN {
            return write_atomically(dir, workload, &name, &text);
        }

        // Deltas grow as the cluster moves away from the base. A new base pays once they add up to its size.
        if let Some(base) = &self.base
            && base.name() != name
            && dir.join(base.name()).is_file()
        {
            let delta = base.delta_to(&text).to_text();
            if self.deltas < DELTAS_MAX && self.delta_bytes + delta.len() < text.len() {
                if !is_idle {
                    self.deltas += 1;
                    self.delta_bytes += delta.len();
                }
                return write_atomically(dir, workload, &name, &delta);
            }
        }

        // A base must never be overwritten, so it has a dated name even if its plan changes nothing.
        write_atomically(dir, workload, &dated_name, &text)?;
        let base = RecordingBase::new(dated_name, text);
        if is_idle {
            write_atomically(dir, workload, &name, &base.delta_to(base.text()).to_text())?;
        }
        *self = Self { base: Some(base), deltas: 0, delta_bytes: 0 };
        Ok(())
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
    let mut may_have_deleted_base = false;
    for file in files {
        total_files += 1;
        total_bytes += file.bytes;
        if (total_files > retention.files || total_bytes > retention.bytes) && is_recording(&file.path)? {
            std::fs::remove_file(file.path)?;
            may_have_deleted_base |= file.bytes >= BASE_BYTES_MIN as u64;
        }
    }

    if may_have_deleted_base {
        delete_deltas_without_base(dir)?;
    }
    Ok(())
}

/// Deletes the deltas in `dir` that can no longer be read.
fn delete_deltas_without_base(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json")
            && let Ok(start) = read_start(&path)
            && let Some(base) = RecordingDelta::base_in_prefix(&start)
            && !dir.join(base).exists()
        {
            std::fs::remove_file(path)?;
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
    let start = read_start(path)?;
    Ok(Recording::has_recording_prefix(&start) || RecordingDelta::has_delta_prefix(&start))
}

/// Reads enough of a file to recognize a recording or a delta, and the name of its base.
fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path)?.take(Recording::PREFIX_BYTES).read_to_end(&mut start)?;
    Ok(start)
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

    /// A text that begins like a recording and is large enough for a base. `changed` of its 3,000 objects have `step`.
    fn large_text(step: u64, changed: u64) -> String {
        let object = |number: u64| {
            let value = if number < changed { step } else { 0 };
            format!("{{\n  \"name\": \"{number:0100}\", \"value\": {value}\n}},\n")
        };
        Recording::new(snapshot(), None).to_text()[..32].to_owned()
            + &(0..3000).map(object).collect::<String>()
    }

    /// Writes a pass at the millisecond `step`. Returns the name of the file's base, or `None` if the file is whole.
    fn write(
        recorder: &mut PassRecorder,
        dir: &Path,
        step: u64,
        changed: u64,
        is_idle: bool,
    ) -> Option<String> {
        let text = large_text(step, changed);
        recorder.write(dir, &"w".into(), Timestamp(step), text.clone(), is_idle).expect("it is written");

        let read = |name: &str| std::fs::read_to_string(dir.join(name)).expect("a file");
        let written = read(&if is_idle { "w-latest.json".to_owned() } else { format!("w-{step:013}.json") });
        if written == text {
            return None;
        }
        let delta = RecordingDelta::from_text(&written).expect("a delta");
        assert!(delta.apply(&read(delta.base()), u64::MAX).expect("it fits its base") == text);
        Some(delta.base().to_owned())
    }

    #[test]
    fn a_large_recording_is_whole_only_if_there_is_no_good_base() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path();
        let recorder = &mut PassRecorder::default();
        let first = Some("w-0000000000001.json".to_owned());

        assert_eq!(write(recorder, dir, 1, 1, true), first);
        assert_eq!(write(recorder, dir, 2, 1, false), first);
        assert!(std::fs::metadata(dir.join("w-0000000000002.json")).expect("a file").len() < 1000);
        assert_eq!(write(recorder, dir, 3, 2000, false), first);
        assert_eq!(write(recorder, dir, 4, 2000, false), None, "the deltas would exceed a whole recording");

        std::fs::remove_file(dir.join("w-0000000000004.json")).expect("it is removed");
        assert_eq!(write(recorder, dir, 5, 2000, false), None, "the base is gone");
    }

    #[test]
    fn deltas_are_deleted_with_their_base() {
        let dir = tempfile::tempdir().expect("a directory");
        for steps in [1..4, 4..6] {
            let mut recorder = PassRecorder::default();
            for step in steps {
                write(&mut recorder, dir.path(), step, 1, step == 3);
            }
        }

        prune(dir.path(), &Retention { files: 3, bytes: u64::MAX }).expect("pruned");
        assert_eq!(names(dir.path()), ["w-0000000000004.json", "w-0000000000005.json"]);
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
