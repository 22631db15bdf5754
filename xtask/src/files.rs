//! Finds and reads the input files of the chores.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The files with this extension anywhere below a directory.
pub(crate) fn files(directory: &Path, extension: &str) -> Result<BTreeSet<PathBuf>, String> {
    let unreadable = |error| format!("{}: {error}; run this in the root of the clone", directory.display());
    let mut found = BTreeSet::new();
    for entry in directory.read_dir().map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.is_dir() {
            found.extend(files(&path, extension)?);
        } else if path.extension().is_some_and(|own| own == extension) {
            found.insert(path);
        }
    }
    Ok(found)
}

pub(crate) fn read(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}
