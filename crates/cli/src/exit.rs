//! The exit codes and the error type of the `ostler` command, and the functions that print to stderr.

use crate::output::Output;
use crate::{progress, terminal};
use clap::error::ErrorKind;
use ostler_console::shell_quote;
use ostler_store::StoreError;
use ostler_wire::WireError;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

/// How a command ended. The numbers are part of the interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Success = 0,
    /// The command ran, but its result is negative: a file has errors, plans differ, or nothing was found.
    Negative = 1,
    /// The command line is invalid.
    Usage = 2,
    /// An error kept the command from doing its work.
    Failure = 3,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// Why a command could not do its work.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The rendered diagnostics of an invalid file, each with its own severity and code.
    #[error("{0}")]
    Configuration(String),
    /// An error from the daemon or another library, whose message is printed unchanged.
    #[error("{0}")]
    Daemon(String),
    /// A manifest, price list or recording cannot be used.
    #[error("{0} [OSTLER-U030]")]
    BadInput(String),
    #[error("cannot convert Cluster Autoscaler: {0} [OSTLER-U031]")]
    NotConverted(String),
    #[error("{0} [OSTLER-U000]")]
    Usage(String),
    #[error("Ostler manages no {kind} `{name}`. `ostler status -v` lists all names [OSTLER-U010]")]
    NotFound { kind: &'static str, name: String },
    #[error("cannot write {}: {error} [OSTLER-U009]", path.display())]
    Unwritable { path: PathBuf, error: io::Error },
    #[error("cannot read {}: {reason}. Check the path and its permissions [OSTLER-U001]", path.display())]
    Unreadable { path: PathBuf, reason: String },
    #[error("cannot read {}: {reason} [OSTLER-U001]", path.display())]
    BadFile { path: PathBuf, reason: String },
    #[error("cannot start {what}: {reason} [OSTLER-U040]")]
    NotStarted { what: &'static str, reason: String },
    #[error("cannot stop {what}: {reason} [OSTLER-U041]")]
    NotStopped { what: String, reason: String },
    /// The store, the database with Ostler's state, was last used with a configuration file other than the given one.
    #[error(
        "nothing was changed: the store {} belongs to {owner}, not to {given}. If you meant the first file, repeat the \
         command with it. If the second is for another cluster, give it a store of its own with `store.path` or \
         --store. If it replaces the first, remove the first, or add `--store {}`, with which the command \
         acts on the first file's Ostler and its machines [OSTLER-U042]",
        store.display(),
        shell_quote(&store.to_string_lossy())
    )]
    OtherOwner { store: PathBuf, owner: String, given: String },
    /// The Ostler at the API's address runs with a configuration file other than the given one.
    #[error(
        "nothing was changed: the Ostler that answers runs with {running}, not with {given}. If you meant the first \
         file, repeat the command with it. Otherwise give the second an `api.listen` of its own, and check that \
         OSTLER_API is not set to another address [OSTLER-U043]"
    )]
    OtherOstler { running: String, given: String },
    #[error(
        "cannot reach Ostler at {url}: {reason}. Is `ostler run` running? `--api` sets another address, \
         and `--context` or `-n` finds an Ostler in a Kubernetes cluster [OSTLER-U002]"
    )]
    Unreachable { url: String, reason: String },
    /// The leader of an Ostler in a Kubernetes cluster could not be found or reached.
    #[error("{0} [OSTLER-U019]")]
    NoLeader(String),
    #[error(
        "you may not {permission} of cluster {cluster}. The chart's Roles `RELEASE-reader` and `RELEASE-operator` have \
         the permissions to read and to act [OSTLER-U020]"
    )]
    Forbidden { permission: String, cluster: String },
    /// The API responded with 503, because the replica is a standby or has just started.
    #[error("Ostler cannot answer now. {} [OSTLER-U021]", why.trim_end_matches('.'))]
    Unavailable { why: String },
    #[error("Ostler at {url} requires a valid token. Pass it with --token-file [OSTLER-U003]")]
    Unauthorized { url: String },
    #[error(
        "the server at {url} is not Ostler, or another version of it: {reason}. Check --api [OSTLER-U004]"
    )]
    NotOstler { url: String, reason: String },
    #[error("{url} is not a valid API address: --api expects `http://HOST:PORT` [OSTLER-U011]")]
    InvalidUrl { url: String },
    #[error("no store found in {}. Pass its path with --store [OSTLER-U005]", directory.display())]
    NoStore { directory: PathBuf },
    #[error("found several stores. Choose one with --store: {} [OSTLER-U006]", names.join(", "))]
    ManyStores { names: Vec<String> },
    #[error(
        "{} has no plan to compare with, because planning failed when it was recorded. Use --policy to compare \
         two policies [OSTLER-U007]",
        path.display()
    )]
    NothingToCompare { path: PathBuf },
    #[error("no recordings in {}: `ostler run --record DIR` creates them, and `ostler record DIR` for savings [OSTLER-U008]", path.display())]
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
    /// `ostler down` reaches another cluster than the one that the machines joined.
    #[error(
        "nothing was terminated: {why}. If the machines' own cluster no longer exists, run `ostler down {options} --now \
         --cluster-gone` [OSTLER-U017]"
    )]
    OtherCluster { why: String, options: String },
    /// `ostler down` could not make its safety checks in the cluster.
    #[error(
        "nothing was terminated: {why}. Repeat the command once that is resolved. If the machines' own \
         cluster no longer exists, run `ostler down {options} --now --cluster-gone` [OSTLER-U018]"
    )]
    Unchecked { why: String, options: String },
    #[error(
        "cannot tell whether Ostler is still running: {failure}. If the cluster no longer exists, remove \
         `lease` from the configuration [OSTLER-U018]"
    )]
    NoLease { failure: String },
    #[error("{}: {error}", path.display())]
    BadRecording { path: PathBuf, error: WireError },
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0} [OSTLER-U009]")]
    Output(#[from] io::Error),
}

impl CliError {
    /// Wraps an error that has a complete message of its own.
    pub(crate) fn daemon(error: impl std::fmt::Display) -> Self {
        Self::Daemon(error.to_string())
    }

    /// Whether a restart or a failover of Ostler may be the cause, so that a command that polls should retry.
    pub(crate) const fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::NoLeader(_) | Self::Unavailable { .. })
    }
}

/// Set once an error has been printed, so that the process cannot exit with 0.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Prints an error to stderr. The command may continue, for example with the next of many files.
pub(crate) fn report_error(error: &CliError) {
    HAS_FAILED.store(true, Ordering::Relaxed);
    match error {
        // Each diagnostic already begins with `error` or `warning`.
        CliError::Configuration(diagnostics) => print_stderr(diagnostics),
        error => print_stderr(&format!("error: {error}")),
    }
}

/// Prints the command's error, if there is one, and chooses the exit code.
pub(crate) fn finish(result: Result<Exit, CliError>) -> Exit {
    match result.inspect_err(report_error) {
        Ok(Exit::Success) if HAS_FAILED.load(Ordering::Relaxed) => Exit::Failure,
        Ok(exit) => exit,
        Err(CliError::NotFound { .. }) => Exit::Negative,
        Err(CliError::Usage(_)) => Exit::Usage,
        Err(_) => Exit::Failure,
    }
}

/// Prints what clap returned instead of arguments. `--help` and `--version` go to stdout and succeed. A usage error
/// goes to stderr, and ends with an error code like every other error.
pub(crate) fn print_clap_error(error: &clap::Error, out: &mut Output) -> Result<Exit, CliError> {
    let message = error.render();
    let render = |colour| if colour { message.ansi().to_string() } else { message.to_string() };
    if !error.use_stderr() {
        out.verbatim(&render(terminal::has_colour(&io::stdout())))?;
        return Ok(Exit::Success);
    }

    // The help may end with an example. Put the code on its own line then, so that the example can be copied.
    let is_help = error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
    let gap = if is_help { "\n\n" } else { " " };
    let text = render(terminal::has_colour(&io::stderr()));
    let _ = writeln!(io::stderr(), "{}{gap}[OSTLER-U000]", text.trim_end());
    Ok(Exit::Usage)
}

/// Prints a message to stderr, with control characters replaced. A write error is ignored, as it cannot be reported.
pub(crate) fn print_stderr(text: &str) {
    let colour = terminal::has_colour(&io::stderr());
    let text = text.replace("\r\n", "\n").replace('\t', " ");
    let lines: Vec<String> = text.split('\n').map(|line| terminal::printable(line, colour)).collect();
    let _ = progress::suspend(|| writeln!(io::stderr(), "{}", lines.join("\n")));
}
