//! `ostler check`: reports all errors of a configuration at once. With `--live`, it also connects to every provider and
//! workload to check that they can be used.
//!
//! A *provider* launches machines, a *workload* is a cluster that Ostler scales, and the *store* is the database with
//! Ostler's state.

mod kuberay;

use crate::args::{FileArg, Format, FormatArgs};
use crate::exit::{CliError, Exit};
use crate::files;
use crate::output::Output;
use crate::owner::ConfigurationFile;
use crate::runtime::build_runtime;
use clap::Args;
use ostler_config::{Configuration, Diagnostic, Diagnostics, Overrides, Severity, load, load_ray};
use ostler_daemon::{LiveProblem, LiveReport};
use ostler_store::{SqliteStore, Store};
use serde::Serialize;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

/// Arguments of `ostler check`.
#[derive(Debug, Args)]
#[command(mut_arg("path", |arg| arg.help("The configuration, or a RayCluster, RayJob or RayService; `-` reads stdin [default: ./ostler.yaml]")))]
#[command(mut_group("input", |group| group.required(false)))]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    file: FileArg,
    /// The file is a Ray cluster file
    #[arg(long, requires = "input")]
    ray: bool,
    /// Also connect to every provider and workload, and report what cannot be used
    #[arg(long)]
    live: bool,
    /// Also launch, list and terminate one machine for each pool with your own command or webhook, or Slurm
    #[arg(long, requires_all = ["live", "input"])]
    launch: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// The JSON output of `ostler check`.
#[derive(Debug, Serialize)]
struct CheckOutput<'m> {
    ok: bool,
    #[serde(rename = "mistakes")]
    diagnostics: Vec<JsonDiagnostic<'m>>,
    /// The number of further diagnostics that are not listed.
    #[serde(rename = "left_off")]
    omitted: usize,
    /// The providers, workloads and stores that cannot be used. `None` without `--live`.
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<LiveProblem>>,
    /// Findings of `--live` that do not prevent Ostler from running.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<LiveProblem>,
}

/// An error or warning about the file, in the JSON output.
#[derive(Debug, Serialize)]
struct JsonDiagnostic<'m> {
    severity: &'static str,
    code: &'static str,
    file: &'m str,
    line: Option<usize>,
    column: Option<usize>,
    message: &'m str,
    hint: &'m str,
}

/// Runs `ostler check`. Warnings alone do not make it fail.
pub(crate) fn check(args: &CheckArgs, out: &mut Output) -> Result<Exit, CliError> {
    let text = files::read_config(&args.file)?;
    let env = |name: &str| std::env::var(name).ok();
    let read = crate::configuration::read_referenced_file;
    let overrides = Overrides { check_only: true, ..Overrides::default() };
    let mut loaded = if args.ray {
        load_ray(&text, &args.file, &env, &overrides)
    } else {
        load(&text, &args.file, &env, &read, &overrides)
    };

    // A file that is not a valid configuration may be a KubeRay manifest instead.
    if loaded.is_err()
        && let Some(manifests) = ostler_config::load_kuberay_manifests(&text, &args.file, &overrides)
    {
        match manifests {
            Ok(clusters) => return kuberay::report(args, &clusters, out),
            Err(diagnostics) => loaded = Err(diagnostics),
        }
    }

    let (configuration, diagnostics) = match loaded {
        Ok(loaded) => (Some(loaded.configuration), Diagnostics { all: loaded.warnings, omitted: 0 }),
        Err(diagnostics) => (None, diagnostics),
    };
    let (problems, warnings) = match &configuration {
        Some(configuration) if args.live => {
            let LiveReport { problems, mut warnings } = check_live(configuration, args.launch)?;
            warnings.extend(check_store_owner(args, configuration));
            (Some(problems), warnings)
        }
        _ => (None, Vec::new()),
    };
    let ok = configuration.is_some() && problems.as_ref().is_none_or(Vec::is_empty);

    match args.format.format {
        Format::Json => {
            let listed = diagnostics.all.iter().map(to_json_diagnostic).collect();
            out.json(&CheckOutput {
                ok,
                diagnostics: listed,
                omitted: diagnostics.omitted,
                problems,
                warnings,
            })?;
        }
        Format::Text => {
            if !diagnostics.all.is_empty() {
                out.lines(diagnostics.to_string().lines())?;
            }
            out.lines(warnings.iter().map(|warning| format!("warning: {}", format_problem(warning))))?;
            print_result(args, problems.as_deref(), ok && diagnostics.all.is_empty(), out)?;
        }
    }
    Ok(if ok { Exit::Success } else { Exit::Negative })
}

/// Prints the closing line, or the live problems. `problems` is `None` if no live check ran, and `is_clean` means that
/// the file has neither errors nor warnings.
fn print_result(
    args: &CheckArgs,
    problems: Option<&[LiveProblem]>,
    is_clean: bool,
    out: &mut Output,
) -> std::io::Result<()> {
    let file = args.file.display();
    match problems {
        None if is_clean => out.line(&format!("{file} is valid")),
        None => Ok(()),
        Some([]) if args.launch => out.line(&format!(
            "{file}: every provider and workload can be used, and machines can be launched and terminated"
        )),
        Some([]) => out.line(&format!("{file}: every provider and workload can be used")),
        Some(problems) => out.lines(problems.iter().map(format_problem)),
    }
}

fn format_problem(problem: &LiveProblem) -> String {
    let LiveProblem { kind, name, offering, message } = problem;
    let pool = offering.as_ref().map(|offering| format!(", pool {offering}")).unwrap_or_default();
    format!("{kind} {name}{pool}: {message}")
}

/// Connects to every provider and workload. With `launch`, also tries a launch, unless a provider has a problem.
fn check_live(configuration: &Configuration, launch: bool) -> Result<LiveReport, CliError> {
    build_runtime()?.block_on(async {
        // A store that cannot be opened, usually because it does not exist yet, is left out of the checks.
        let store = match configuration.store.kubernetes {
            None => SqliteStore::open_read_only(&configuration.store.path).ok(),
            Some(_) => None,
        };
        let store = store.as_ref().map(|store| store as &dyn Store);

        // A configuration with `following` reads its pools from Karpenter's NodePools in the cluster.
        let with_node_pools = ostler_daemon::with_node_pools(configuration.clone()).await;
        let configuration = with_node_pools.as_ref().unwrap_or(configuration);

        let mut report = ostler_daemon::check_live(configuration, store).await;
        if let Some(following) = &configuration.following {
            let workload_problem = |message| LiveProblem {
                kind: "workload",
                name: following.workload.to_string(),
                offering: None,
                message,
            };
            if let Err(error) = &with_node_pools {
                report.problems.push(workload_problem(error.to_string()));
            }
            report.warnings.extend(configuration.warnings.iter().cloned().map(workload_problem));
        }
        if let Some(store) = store {
            report.problems.extend(check_for_orphaned_machines(store, configuration));
        }

        if launch && report.problems.iter().all(|problem| problem.kind != "provider") {
            let scratch = ScratchDir::new().map_err(CliError::daemon)?;
            report.problems.extend(ostler_daemon::try_launches(configuration, &scratch.0).await);
        }
        Ok(report)
    })
}

/// Returns a warning if the store belongs to another configuration file. It is not an error, because `ostler run` may
/// be given another store with `--store`.
fn check_store_owner(args: &CheckArgs, configuration: &Configuration) -> Option<LiveProblem> {
    if configuration.store.kubernetes.is_some() {
        return None;
    }
    let store = configuration.store_to_run().path;
    let given = ConfigurationFile::from_loaded(&args.file, args.ray, configuration);
    let owner = given.other_owner_of(&store)?;
    Some(LiveProblem {
        kind: "store",
        name: store.display().to_string(),
        offering: None,
        message: format!(
            "it belongs to {owner}, so `ostler run` refuses {given}. Give that file a store of its own with \
             `store.path` or --store [OSTLER-U042]"
        ),
    })
}

/// Returns a problem if the store has machines that the configured providers would no longer find.
fn check_for_orphaned_machines(store: &dyn Store, configuration: &Configuration) -> Option<LiveProblem> {
    let error = ostler_daemon::check_provider_locations(store, configuration).err()?;
    Some(LiveProblem {
        kind: "store",
        name: configuration.store.path.display().to_string(),
        offering: None,
        message: error.to_string(),
    })
}

/// A temporary directory for the test launches of `--launch`, which is removed on drop.
struct ScratchDir(PathBuf);

impl ScratchDir {
    fn new() -> Result<Self, String> {
        let dir = std::env::temp_dir().join(format!("ostler-check-{}", std::process::id()));
        // Only this user may read it, because a provider's command may write secrets to its log.
        let created = std::fs::DirBuilder::new().mode(0o700).create(&dir);
        created.map_err(|error| format!("cannot create {}: {error} [OSTLER-U009]", dir.display()))?;
        Ok(Self(dir))
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0); // A leftover temporary directory is harmless.
    }
}

fn to_json_diagnostic(diagnostic: &Diagnostic) -> JsonDiagnostic<'_> {
    JsonDiagnostic {
        severity: if diagnostic.severity == Severity::Error { "error" } else { "warning" },
        code: diagnostic.code.text(),
        file: &diagnostic.file,
        line: diagnostic.location.map(|location| location.line),
        column: diagnostic.location.map(|location| location.column),
        message: &diagnostic.message,
        hint: &diagnostic.hint,
    }
}
