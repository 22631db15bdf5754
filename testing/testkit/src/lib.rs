//! Real clusters, mocks and clients for tests.

mod dice;
pub mod gcs;
pub mod goals;
pub mod kube;
pub mod polars;
pub mod ports;
pub mod ray;

pub use dice::Dice;

use std::path::PathBuf;
use std::time::Duration;

/// Where `make` keeps what it downloads and builds for the tests.
pub fn cache() -> PathBuf {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")));
    cache.expect("HOME is set").join("ostler")
}

/// The absolute path of a file of this project. It is not compiled in, so that clones can share their builds.
pub fn project(name: &str) -> String {
    let here = std::env::current_dir().expect("a working directory");
    let root = here.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    format!("{}/{name}", root.expect("tests run inside the clone").display())
}

/// The program that `make helm` builds.
pub fn helm() -> PathBuf {
    let script = project("tools/helm/build.sh");
    let built = std::process::Command::new(&script).output().expect("a shell");
    assert!(built.status.success(), "{script}: {}", String::from_utf8_lossy(&built.stderr));
    String::from_utf8(built.stdout).expect("a path").trim().into()
}

/// The pause between two polls. One that starts a program would otherwise take a core from what it waits for.
pub fn pause_after(poll: Duration) -> Duration {
    (poll * 2).clamp(Duration::from_millis(100), Duration::from_secs(1))
}

/// The end of a log, for the message of a failure.
pub fn last_lines<'a>(lines: impl Iterator<Item = &'a str>, count: usize) -> String {
    let lines: Vec<_> = lines.collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}
