//! How a command ends: the exit codes, and the errors with their codes.

use ostler_store::StoreError;
use ostler_wire::WireError;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

/// How a command ended. The numbers are part of the interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// It was done.
    Done = 0,
    /// It was done, and the answer is no: mistakes, differences, nothing found.
    No = 1,
    /// It was called wrongly.
    Usage = 2,
    /// It could not be done.
    Trouble = 3,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Why a command could not do its work.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Trouble {
    #[error("{0}")]
    Configuration(String),
    #[error("{0}")]
    Daemon(String),
    #[error("cannot read {}: {reason}. Check the path and its permissions [OSTLER-U001]", path.display())]
    Unreadable { path: PathBuf, reason: String },
    #[error(
        "cannot reach Ostler at {url}: {reason}. Is `ostler run` running? `--api` sets another address \
         [OSTLER-U002]"
    )]
    NoAnswer { url: String, reason: String },
    #[error("Ostler at {url} requires a valid token. Pass it with --token-file [OSTLER-U003]")]
    Refused { url: String },
    #[error(
        "the server at {url} is not Ostler, or another version of it: {reason}. Check --api [OSTLER-U004]"
    )]
    NotOstler { url: String, reason: String },
    #[error("{url} is not a valid API address: --api expects `http://HOST:PORT` [OSTLER-U011]")]
    NoUrl { url: String },
    #[error("no store found in {}. Pass its path with --store [OSTLER-U005]", place.display())]
    NoStore { place: PathBuf },
    #[error("found several stores. Choose one with --store: {} [OSTLER-U006]", names.join(", "))]
    ManyStores { names: Vec<String> },
    #[error(
        "{} has no plan to compare with, because planning failed when it was recorded. Use --policy to compare \
         two policies [OSTLER-U007]",
        path.display()
    )]
    NothingToCompare { path: PathBuf },
    #[error("no recordings (*.json) in {}: `ostler run --record DIR` creates them [OSTLER-U008]", path.display())]
    NoRecordings { path: PathBuf },
    #[error("no scenarios (*.yaml) in {} [OSTLER-U014]", path.display())]
    NoScenarios { path: PathBuf },
    #[error("`ostler down` needs confirmation, but there is no terminal. Add --yes to confirm [OSTLER-U012]")]
    Unconfirmed,
    #[error(
        "Ostler is still running ({holder}) and would launch the machines again. Stop it first, with Ctrl+C or \
         through its service (`systemctl stop`, `kubectl scale --replicas=0`), and repeat this command [OSTLER-U013]"
    )]
    StillRunning { holder: String },
    #[error(
        "Ostler is running and has no `api.admin_token_file`, so it takes no actions. Stop it, repeat this command and \
         start it again; its machines keep running meanwhile [OSTLER-U015]"
    )]
    NoAdminToken,
    #[error("Ostler did not accept the action: {reason} [OSTLER-U016]")]
    ActionRefused { reason: String },
    #[error("{}: {error}", path.display())]
    BadRecording { path: PathBuf, error: WireError },
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0} [OSTLER-U009]")]
    Output(#[from] io::Error),
}

/// Tells what is wrong. A reader that went away is no trouble: `ostler journal | head` has all that it wants.
pub(crate) fn failed(trouble: &Trouble) -> Exit {
    if matches!(trouble, Trouble::Output(error) if error.kind() == io::ErrorKind::BrokenPipe) {
        return Exit::Done;
    }
    match trouble {
        // Each of its mistakes says itself whether it is an error.
        Trouble::Configuration(mistakes) => say(mistakes),
        trouble => say(&format!("error: {trouble}")),
    }
    Exit::Trouble
}

/// Help and version go to stdout and are no errors; everything else is one, with a code like all others.
pub(crate) fn usage(refusal: &clap::Error) -> Exit {
    if !refusal.use_stderr() {
        let _ = refusal.print();
        return Exit::Done;
    }
    say(&format!("{} [OSTLER-U000]", refusal.render().to_string().trim_end()));
    Exit::Usage
}

/// A line for people, on stderr. If stderr is closed there is nobody to tell.
pub(crate) fn say(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}
