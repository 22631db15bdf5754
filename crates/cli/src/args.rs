//! The subcommands of `ostler`, and the arguments that several of them share.
//!
//! clap prints the doc comments of variants and fields as the help text.

use crate::actions::{CapArgs, DrainArgs, NodeArgs, PauseArgs, PoolArgs, WorkloadArgs};
use crate::adopt::AdoptArgs;
use crate::check::CheckArgs;
use crate::configuration::ConfigurationArgs;
use crate::demo::DemoArgs;
use crate::down::DownArgs;
use crate::explain::ExplainArgs;
use crate::handover::HandoverArgs;
use crate::journal::JournalArgs;
use crate::kuberay::KubeRayArgs;
use crate::manual::{CompletionsArgs, ManArgs};
use crate::offerings::OfferingsArgs;
use crate::plan::PlanArgs;
use crate::record::RecordArgs;
use crate::replay::ReplayArgs;
use crate::savings::SavingsArgs;
use crate::sim::SimArgs;
use crate::snapshot::SnapshotArgs;
use crate::start::StopArgs;
use crate::starter::InitOrStarterArgs;
use crate::status::StatusArgs;
use crate::{examples, local_config, overview, terminal};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use ostler_daemon::AdminSecret;
use ostler_model::Scoring;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};

/// An autoscaler for Ray, Kubernetes and Polars: launches nodes when work needs them, and removes them afterwards
#[derive(Debug, Parser)]
#[command(name = "ostler", version, max_term_width = 100, styles = terminal::HELP)]
#[command(
    after_help = "New here? Try `ostler demo`, then `ostler init`. `ostler COMMAND --help` shows examples.\n\n\
                  Exit codes: 0 success, 1 negative result (errors found, plans differ, nothing found), \
                        2 wrong usage, 3 failure."
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The subcommands, in the order of `docs/reference/cli.md`: set up, observe, act, experiment.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write a first configuration, or convert that of your autoscaler
    Init(InitOrStarterArgs),
    /// Check a configuration file
    Check(CheckArgs),
    /// List the machines and prices that the `requirements` of pools expand to
    Offerings(OfferingsArgs),
    /// Show what the nodes of a cluster would cost under Ostler, now or over a recorded time
    Savings(SavingsArgs),
    /// Record what a Kubernetes or Ray cluster does, for `ostler savings --from`, without changing anything
    Record(RecordArgs),
    /// Move a cluster from Karpenter or Cluster Autoscaler to Ostler, or back
    Handover(HandoverArgs),
    /// Run the autoscaler
    Run(RunArgs),
    /// Run the autoscaler in the background, in place of Ray's own or of an Ostler that runs
    Start(RunArgs),
    /// Stop the Ostler of this host, and give a Ray cluster back to Ray's autoscaler
    Stop(StopArgs),
    /// Show the problems, nodes and pending demand of a running Ostler
    Status(StatusArgs),
    /// Explain why a node, pod or request is waiting, kept, removed or refused
    Explain(ExplainArgs),
    /// Show past decisions and their reasons
    Journal(JournalArgs),
    /// Stop launching and removing nodes
    Pause(PauseArgs),
    /// Launch and remove nodes again
    Resume(WorkloadArgs),
    /// Move the work off nodes, and terminate them
    Drain(DrainArgs),
    /// Keep nodes from being scaled down
    Protect(NodeArgs),
    /// Let protected nodes be scaled down again
    Unprotect(NodeArgs),
    /// Lower the maximum of a pool, without editing the configuration
    Cap(CapArgs),
    /// Restore the configured maximum of a pool
    Uncap(PoolArgs),
    /// Manage machines that Ostler leaves alone because they may belong to another cluster
    Adopt(AdoptArgs),
    /// Drain and terminate every machine that Ostler launched
    Down(DownArgs),
    /// Run scenarios in a simulated cluster, and compare what settings would cost
    Sim(SimArgs),
    /// Take a plan snapshot of a Ray cluster for `ostler plan`, without changing anything
    Snapshot(SnapshotArgs),
    /// Show what Ostler would do for a plan snapshot, without changing anything
    Plan(PlanArgs),
    /// Plan again from plan snapshots, and show which plans differ
    Replay(ReplayArgs),
    /// Try a simulated cluster in the browser
    Demo(DemoArgs),
    /// Scale a RayCluster of KubeRay, in place of Ray's own autoscaler
    #[command(name = "kuberay-autoscaler")]
    KubeRay(KubeRayArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Print or install the man pages
    Man(ManArgs),
    /// Print the version
    Version,
}

/// Builds the complete clap command, with the examples of each subcommand and the grouped overview.
pub(crate) fn command() -> clap::Command {
    overview::group_commands(Cli::command().mut_subcommands(examples::add_examples))
}

/// Parses the arguments of this process.
pub(crate) fn parse() -> Result<Cli, clap::Error> {
    Cli::from_arg_matches(&command().try_get_matches()?)
}

/// The file that a command reads, as `FILE` or as `-f FILE`. Where a command makes it optional, it is `./ostler.yaml`.
#[derive(Debug, Args)]
#[group(id = "input", required = true, multiple = false)]
pub(crate) struct FileArg {
    #[arg(value_name = "FILE")]
    path: Option<PathBuf>,
    /// The same as FILE
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Deref for FileArg {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.path.as_deref().or(self.file.as_deref()).unwrap_or(Path::new(local_config::DEFAULT_FILE))
    }
}

/// The address and token of a running Ostler's HTTP API.
#[derive(Debug, Args)]
pub(crate) struct ApiArgs {
    /// Address of the API
    #[arg(long, value_name = "URL", env = "OSTLER_API", default_value = ApiArgs::DEFAULT_URL)]
    pub(crate) api: String,
    /// File with the API token
    #[arg(long, value_name = "PATH", env = "OSTLER_TOKEN_FILE")]
    pub(crate) token_file: Option<PathBuf>,
}

impl ApiArgs {
    pub(crate) const DEFAULT_URL: &str = "http://127.0.0.1:8270";

    /// Whether `--api` names an address. `OSTLER_API` does not count, since it may be set for other commands.
    pub(crate) fn has_address_flag(&self) -> bool {
        self.api != Self::DEFAULT_URL && is_from_flag(self.api.as_ref(), "OSTLER_API")
    }

    /// The value of `--token-file`, or `None` if it is absent or comes from `OSTLER_TOKEN_FILE`.
    pub(crate) fn token_file_flag(&self) -> Option<&Path> {
        self.token_file.as_deref().filter(|path| is_from_flag(path.as_os_str(), "OSTLER_TOKEN_FILE"))
    }
}

/// Whether `value` was given as a flag, judged by whether it differs from the flag's environment variable.
fn is_from_flag(value: &OsStr, variable: &str) -> bool {
    std::env::var_os(variable).is_none_or(|set| set != value)
}

/// Selects a running Ostler, either by the address of its API or through a Kubernetes cluster.
#[derive(Debug, Args)]
pub(crate) struct TargetArgs {
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

/// Selects an Ostler that runs in a Kubernetes cluster.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    /// Use the Ostler in the cluster of this kubeconfig context
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Use the Ostler that runs in this Kubernetes namespace
    #[arg(short, long, value_name = "NAME", value_parser = parse_namespace)]
    pub(crate) namespace: Option<String>,
    /// The Helm release, if there are several
    #[arg(long, value_name = "NAME")]
    pub(crate) release: Option<String>,
    /// The kubeconfig [default: as for kubectl]
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
}

impl ClusterArgs {
    /// Whether `--context` or `-n` is given. Actions require one of them.
    pub(crate) const fn has_context_or_namespace(&self) -> bool {
        self.context.is_some() || self.namespace.is_some()
    }

    /// Whether any of the cluster options is given.
    pub(crate) const fn is_given(&self) -> bool {
        self.has_context_or_namespace() || self.release.is_some() || self.kubeconfig.is_some()
    }
}

/// Validates a namespace name, because it becomes part of a URL.
fn parse_namespace(text: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if text.is_empty() || !text.chars().all(is_allowed) {
        return Err("the name of a namespace has only lowercase letters, digits and `-`".to_owned());
    }
    Ok(text.to_owned())
}

/// Selects the store that a command reads.
#[derive(Debug, Args)]
pub(crate) struct StoreArgs {
    /// Path of the store, or `kubernetes:NAMESPACE/NAME` for one in a cluster [default: that of ./ostler.yaml, else
    /// the only one in ~/.local/state/ostler]
    #[arg(long, value_name = "PATH", env = "OSTLER_STORE")]
    pub(crate) store: Option<PathBuf>,
}

/// The options that choose between text and JSON output.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct FormatArgs {
    /// Output format
    #[arg(short = 'o', long, alias = "output", value_name = "FORMAT")]
    #[arg(default_value = "text", default_value_if("json", "true", "json"))]
    pub(crate) format: Format,
    /// The same as --format json
    #[arg(id = "json", long = "json", conflicts_with = "format")]
    _json: bool,
}

/// Arguments of `ostler run`.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) configuration: ConfigurationArgs,
    /// Address for the API. Repeat it to serve further ports of the same IP address [default: from the file, else 127.0.0.1:8270]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) listen: Vec<SocketAddr>,
    /// Record each state and its plan in this directory, and every change of the workloads
    #[arg(long, value_name = "DIR")]
    pub(crate) record: Option<PathBuf>,
    /// Scoring policy for all Ray clusters [default: from the file]
    #[arg(long, value_name = "POLICY")]
    pub(crate) policy: Option<PolicyName>,
    /// Only report what Ostler would do, beside whatever scales the cluster. The records go to NAME.shadow.db
    #[arg(long)]
    pub(crate) shadow: bool,
    /// Take over the workers that Ray's autoscaler launched, as `ostler start` does when it stops that autoscaler
    #[arg(long, conflicts_with = "file")]
    pub(crate) take_over: bool,
    /// Copy the admin token from this Kubernetes Secret to `api.admin_token_file`. An empty Secret gets a random token
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with = "shadow")]
    pub(crate) admin_token_secret: Option<AdminSecret>,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) log_format: Format,
}

/// The values of `--policy`: how node types are scored for a Ray cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum PolicyName {
    /// Ray's documented scoring, with bug fixes
    Ray,
    /// The same decisions as Ray 2.60.0
    RayExact,
}

impl From<PolicyName> for Scoring {
    fn from(name: PolicyName) -> Self {
        match name {
            PolicyName::Ray => Self::Ray,
            PolicyName::RayExact => Self::RayExact,
        }
    }
}

/// The format of a command's output or log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum Format {
    /// For people; may change between versions
    #[default]
    Text,
    /// For programs; stable
    Json,
}
