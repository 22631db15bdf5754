//! Finds a store and opens it for reading, for `ostler journal` and `ostler explain`.
//!
//! A *store* is the database with an Ostler's state and its log of decisions. A *shadow*, an Ostler that only reports
//! what it would do, has a separate one called `NAME.shadow.db`.

use crate::args::StoreArgs;
use crate::exit::CliError;
use ostler_config::shadow_store_path;
use ostler_kube_client::Connection;
use ostler_store::{DEFAULT_JOURNAL_ENTRIES, SqliteStore, Store};
use ostler_store_kubernetes::KubernetesStore;
use std::path::{Path, PathBuf};

/// Opens the store of `--store`, or else that of `./ostler.yaml`, or else the only one in the default directory.
pub(crate) fn open(args: &StoreArgs) -> Result<Box<dyn Store>, CliError> {
    let path = match args.store.clone().or_else(crate::local_config::default_store) {
        Some(path) => path,
        None => find_only_store(&default_directory())?,
    };

    // `kubernetes:NAMESPACE/NAME` names a store in the cluster of the current context, and anything else a SQLite file.
    let in_cluster = path.to_str().and_then(|path| path.strip_prefix("kubernetes:")?.split_once('/'));
    Ok(match in_cluster {
        Some((namespace, name)) => {
            let connection = Connection::default();
            Box::new(KubernetesStore::open(&connection, namespace, name, DEFAULT_JOURNAL_ENTRIES)?)
        }
        None => {
            let path = fall_back_to_shadow_store(path);
            if args.store.is_none() {
                crate::local_config::warn_of_other_owner(&path);
            }
            Box::new(SqliteStore::open_read_only(&path)?)
        }
    })
}

/// Returns the path of the shadow's store if only that exists, as after `ostler run --shadow --store PATH`.
fn fall_back_to_shadow_store(path: PathBuf) -> PathBuf {
    let shadow = shadow_store_path(&path);
    if !path.exists() && shadow.exists() { shadow } else { path }
}

/// The directory in which `ostler run` keeps its stores by default.
fn default_directory() -> PathBuf {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let home = || variable("HOME").map(|home| home.join(".local/state"));
    variable("XDG_STATE_HOME").or_else(home).unwrap_or_else(|| "/var/lib".into()).join("ostler")
}

/// Returns the only `*.db` file in `directory`. No store, or several, is an error.
fn find_only_store(directory: &Path) -> Result<PathBuf, CliError> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|extension| extension == "db")).collect();
    // Ignore the stores of shadows if there is a live one, so that trying shadow mode does not make the choice
    // ambiguous.
    let is_live = |path: &PathBuf| shadow_store_path(path) != *path;
    if found.iter().any(is_live) {
        found.retain(is_live);
    }
    found.sort();
    match found.as_slice() {
        [] => Err(CliError::NoStore { directory: directory.to_owned() }),
        [path] => Ok(path.clone()),
        many => {
            Err(CliError::ManyStores { names: many.iter().map(|path| path.display().to_string()).collect() })
        }
    }
}
