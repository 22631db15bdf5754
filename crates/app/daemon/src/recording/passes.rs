//! The directory of `--record`: the newest passes, within bounds. Others may keep files there too; they are left alone.

use crate::clock::now;
use ostler_planner::{Plan, Snapshot};
use ostler_wire::Recording;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// What is kept, the newest first.
const BOUNDS: Bounds = Bounds { files: 2_000, bytes: 1 << 30 };

struct Bounds {
    files: usize,
    bytes: u64,
}

/// Writes a recording; trouble with that is logged and costs nothing else. A pass that changes nothing is recorded
/// only as the newest of its workload.
pub(crate) fn record(dir: &Path, snapshot: &Snapshot, plan: Option<&Plan>) {
    let workload = &snapshot.workload;
    let name = if plan.is_some_and(Plan::is_empty) {
        format!("{workload}-latest.json")
    } else {
        format!("{workload}-{:013}.json", now().0)
    };
    let text = Recording::new(snapshot.clone(), plan.cloned()).to_text();
    let written = std::fs::create_dir_all(dir).and_then(|()| {
        let part = dir.join(format!(".{workload}.part"));
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o640).open(&part)?;
        file.write_all(text.as_bytes())?;
        std::fs::rename(part, dir.join(name))
    });
    if let Err(error) = written.and_then(|()| prune(dir, &BOUNDS)) {
        tracing::warn!(dir = %dir.display(), %error, "cannot write a recording");
    }
}

fn prune(dir: &Path, bounds: &Bounds) -> io::Result<()> {
    let mut recordings = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if let Some(at) = written_at(&path) {
            let bytes = std::fs::metadata(&path)?.len();
            recordings.push((at, path, bytes));
        }
    }
    recordings.sort_by(|a, b| b.cmp(a));
    let (mut files, mut bytes) = (0, 0);
    for (_, path, size) in recordings {
        files += 1;
        bytes += size;
        if (files > bounds.files || bytes > bounds.bytes) && is_ours(&path)? {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// The time in the name of a recording: `WORKLOAD-1766000000000.json`.
fn written_at(path: &Path) -> Option<u64> {
    let name = path.file_name()?.to_str()?.strip_suffix(".json")?;
    let (_, time) = name.rsplit_once('-')?;
    let is_time = time.len() == 13 && time.bytes().all(|byte| byte.is_ascii_digit());
    time.parse().ok().filter(|_| is_time)
}

/// A name can be a coincidence; how the text begins is not.
fn is_ours(path: &Path) -> io::Result<bool> {
    let mut start = Vec::new();
    File::open(path)?.take(Recording::START_BYTES).read_to_end(&mut start)?;
    Ok(Recording::begins(&start))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// What is seen when nothing has been looked at.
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
    fn only_the_oldest_recordings_go() {
        let dir = tempfile::tempdir().expect("a directory");
        let recording = &Recording::new(snapshot(), None).to_text();
        let (newer, older) = ("a-1766000000009.json", "b-1766000000001.json");
        let others = ["z-1766000000000.json", "package.json", "a-latest.json", "b-17.json"];
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
        others.iter().for_each(|name| write(name, "{\"mine\": true}"));
        let left = |bounds: Bounds| {
            write(newer, recording);
            write(older, recording);
            prune(dir.path(), &bounds).expect("pruned");
            let names = names(dir.path());
            assert!(others.iter().all(|other| names.iter().any(|name| name == other)), "{names:?}");
            names.into_iter().filter(|name| [newer, older].contains(&name.as_str())).collect::<Vec<_>>()
        };
        assert_eq!(left(Bounds { files: 1, bytes: u64::MAX }), [newer]);
        assert_eq!(left(Bounds { files: 9, bytes: recording.len() as u64 }), [newer]);
        assert_eq!(left(Bounds { files: 9, bytes: 1 << 20 }), [newer, older]);
    }
}
