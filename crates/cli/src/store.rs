//! The store, for reading.

use crate::args::StoreArgs;
use crate::exit::Trouble;
use ostler_config::shadow_store;
use ostler_kube_client::Connection;
use ostler_store::{DEFAULT_JOURNAL_ENTRIES, SqliteStore, Store};
use ostler_store_kubernetes::KubernetesStore;
use std::path::{Path, PathBuf};

/// The store that is meant, opened for reading.
pub(crate) fn open(args: &StoreArgs) -> Result<Box<dyn Store>, Trouble> {
    let path = match args.store.clone().or_else(crate::nearby::store) {
        Some(path) => path,
        None => only_one(&usual_place())?,
    };
    let in_cluster = path.to_str().and_then(|path| path.strip_prefix("kubernetes:")?.split_once('/'));
    Ok(match in_cluster {
        Some((namespace, name)) => {
            let connection = Connection::default();
            Box::new(KubernetesStore::open(&connection, namespace, name, DEFAULT_JOURNAL_ENTRIES)?)
        }
        None => {
            let path = or_its_shadow(path);
            if args.store.is_none() {
                crate::nearby::warn_of_other_owner(&path);
            }
            Box::new(SqliteStore::open_to_read(&path)?)
        }
    })
}

/// Somebody who has only run a shadow with `--store PATH` means the shadow's store.
fn or_its_shadow(path: PathBuf) -> PathBuf {
    let shadow = shadow_store(&path);
    if !path.exists() && shadow.exists() { shadow } else { path }
}

/// Where `ostler run` keeps its stores unless it is told otherwise.
fn usual_place() -> PathBuf {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let home = || variable("HOME").map(|home| home.join(".local/state"));
    variable("XDG_STATE_HOME").or_else(home).unwrap_or_else(|| "/var/lib".into()).join("ostler")
}

fn only_one(place: &Path) -> Result<PathBuf, Trouble> {
    let entries = std::fs::read_dir(place).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|extension| extension == "db")).collect();
    // A trial beside a live Ostler must not make its store ambiguous.
    let is_live = |path: &PathBuf| shadow_store(path) != *path;
    if found.iter().any(is_live) {
        found.retain(is_live);
    }
    found.sort();
    match found.as_slice() {
        [] => Err(Trouble::NoStore { place: place.to_owned() }),
        [one] => Ok(one.clone()),
        many => {
            Err(Trouble::ManyStores { names: many.iter().map(|path| path.display().to_string()).collect() })
        }
    }
}
