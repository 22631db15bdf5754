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
use std::process::Command;
use std::time::Duration;

/// Where `make` keeps what it downloads and builds for the tests.
pub fn cache() -> PathBuf {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")));
    cache.expect("HOME is set").join("ostler")
}

/// The absolute path of a file of this project.
pub fn project(name: &str) -> String {
    let here = std::env::current_dir().expect("a working directory");
    let root = here.ancestors().find(|folder| folder.join("Cargo.lock").exists());
    format!("{}/{name}", root.expect("tests run inside the clone").display())
}

/// The program that `make helm` installs.
pub fn helm() -> PathBuf {
    let program = cache().join("helm-env/bin/helm");
    assert!(program.is_file(), "there is no {}: run `make helm`", program.display());
    program
}

/// The shell's `kill`, because small systems have no program of that name.
pub fn kill() -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"kill "$@""#, "kill"]);
    shell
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
