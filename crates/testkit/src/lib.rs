//! Real clusters, stand-ins and clients for tests.

#[cfg(feature = "gcs")]
pub mod gcs;
pub mod goals;
#[cfg(feature = "kube")]
pub mod kube;
#[cfg(feature = "polars")]
pub mod polars;
pub mod ports;
#[cfg(feature = "ray")]
pub mod ray;

use std::path::PathBuf;

/// Where `make` keeps what it downloads and builds for the tests.
pub fn cache() -> PathBuf {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")));
    cache.expect("HOME is set").join("ostler")
}
