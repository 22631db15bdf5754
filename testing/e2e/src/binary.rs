//! Which binary is tested.

use ostler_testkit::project;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// `OSTLER_BIN`, or else what Cargo builds now, once.
pub fn ostler_binary() -> &'static Path {
    static BINARY: LazyLock<PathBuf> =
        LazyLock::new(|| std::env::var_os("OSTLER_BIN").map_or_else(built, PathBuf::from));
    &BINARY
}

fn built() -> PathBuf {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| !describes_the_package(name)))
        .args(["build", "--profile=test", "--bin=ostler", "--message-format=json-render-diagnostics"])
        .current_dir(project("."))
        .output()
        .expect("cargo can be started");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = output.stdout.split(|byte| *byte == b'\n');
    let messages = lines.filter_map(|line| serde_json::from_slice::<serde_json::Value>(line).ok());
    let executable =
        messages.filter_map(|message| message["executable"].as_str().map(PathBuf::from)).next_back();
    executable.expect("cargo names the binary that it built")
}

/// `cargo test` sets these variables. The build script of `ring` watches them, so a build that inherited them would compile
/// half of the workspace again, and so would the next `cargo test`.
fn describes_the_package(variable: &OsStr) -> bool {
    let name = variable.to_string_lossy();
    name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")
}
