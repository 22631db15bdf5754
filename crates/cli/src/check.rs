//! `ostler check`: all errors of a configuration at once, and on request whether everything that it names can be used.

mod kuberay;

use crate::args::{FileArg, Format, FormatArgs};
use crate::exit::{Exit, Trouble};
use crate::files;
use crate::out::Out;
use crate::owner::ConfigurationFile;
use crate::run::{runtime, trouble};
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

/// The result for programs.
#[derive(Debug, Serialize)]
struct Verdict<'m> {
    ok: bool,
    mistakes: Vec<Found<'m>>,
    /// How many more there are.
    left_off: usize,
    /// What cannot be used; only with `--live`.
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<LiveProblem>>,
    /// What can be used, with a restriction; only with `--live`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<LiveProblem>,
}

#[derive(Debug, Serialize)]
struct Found<'m> {
    severity: &'static str,
    code: &'static str,
    file: &'m str,
    line: Option<usize>,
    column: Option<usize>,
    message: &'m str,
    hint: &'m str,
}

/// Succeeds if there are only warnings.
pub(crate) fn check(args: &CheckArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let text = files::config(&args.file)?;
    let env = |name: &str| std::env::var(name).ok();
    let read = crate::configuration::read_file;
    let overrides = Overrides { check_only: true, ..Overrides::default() };
    let loaded = if args.ray {
        load_ray(&text, &args.file, &env, &overrides)
    } else {
        load(&text, &args.file, &env, &read, &overrides)
    };
    let manifests = || ostler_config::load_kuberay_manifests(&text, &args.file, &overrides);
    let loaded = match loaded.is_err().then(manifests).flatten() {
        Some(Ok(clusters)) => return kuberay::report(args, &clusters, out),
        Some(Err(mistakes)) => Err(mistakes),
        None => loaded,
    };

    let (configuration, mistakes) = match loaded {
        Ok(loaded) => (Some(loaded.configuration), Diagnostics { all: loaded.warnings, left_off: 0 }),
        Err(mistakes) => (None, mistakes),
    };
    let (problems, warnings) = match &configuration {
        Some(configuration) if args.live => {
            let LiveReport { problems, mut warnings } = live(configuration, args.launch)?;
            warnings.extend(other_owner(args, configuration));
            (Some(problems), warnings)
        }
        _ => (None, Vec::new()),
    };
    let ok = configuration.is_some() && problems.iter().flatten().next().is_none();
    match args.format.format {
        Format::Json => {
            let found = mistakes.all.iter().map(found).collect();
            out.json(&Verdict { ok, mistakes: found, left_off: mistakes.left_off, problems, warnings })?;
        }
        Format::Text => {
            if !mistakes.all.is_empty() {
                out.lines(mistakes.to_string().lines())?;
            }
            out.lines(warnings.iter().map(|warning| format!("warning: {}", sentence(warning))))?;
            say(args, problems.as_deref(), ok && mistakes.all.is_empty(), out)?;
        }
    }
    Ok(if ok { Exit::Done } else { Exit::No })
}

fn say(args: &CheckArgs, problems: Option<&[LiveProblem]>, well: bool, out: &mut Out) -> std::io::Result<()> {
    let file = args.file.display();
    match problems {
        None if well => out.line(&format!("{file} is valid")),
        None => Ok(()),
        Some([]) if args.launch => out.line(&format!(
            "{file}: every provider and workload can be used, and machines can be launched and terminated"
        )),
        Some([]) => out.line(&format!("{file}: every provider and workload can be used")),
        Some(problems) => out.lines(problems.iter().map(sentence)),
    }
}

fn sentence(problem: &LiveProblem) -> String {
    let LiveProblem { kind, name, pool, message } = problem;
    let pool = pool.as_ref().map(|pool| format!(", pool {pool}")).unwrap_or_default();
    format!("{kind} {name}{pool}: {message}")
}

/// Launches only if everything can be used.
fn live(configuration: &Configuration, launch: bool) -> Result<LiveReport, Trouble> {
    runtime()?.block_on(async {
        // A store that does not exist yet has no machines to lose.
        let path = configuration.store.kubernetes.is_none().then_some(&configuration.store.path);
        let store = path.and_then(|path| SqliteStore::open_to_read(path).ok());
        let store = store.as_ref().map(|store| store as &dyn Store);
        let followed = ostler_daemon::with_node_pools(configuration.clone()).await;
        let configuration = followed.as_ref().unwrap_or(configuration);

        let mut report = ostler_daemon::check(configuration, store).await;
        if let Some(following) = &configuration.following {
            let about = |message| LiveProblem {
                kind: "workload",
                name: following.workload.to_string(),
                pool: None,
                message,
            };
            report.problems.extend(followed.as_ref().err().map(|error| about(error.to_string())));
            report.warnings.extend(configuration.warnings.iter().cloned().map(about));
        }
        report.problems.extend(store.and_then(|store| lost_machines(store, configuration)));
        if launch && report.problems.iter().all(|problem| problem.kind != "provider") {
            let scratch = Scratch::new().map_err(trouble)?;
            report.problems.extend(ostler_daemon::try_launches(configuration, &scratch.0).await);
        }
        Ok(report)
    })
}

/// This is only a warning, because `ostler run` may be given another store with `--store`.
fn other_owner(args: &CheckArgs, configuration: &Configuration) -> Option<LiveProblem> {
    if configuration.store.kubernetes.is_some() {
        return None;
    }
    let store = configuration.store_to_run().path;
    let given = ConfigurationFile::loaded(&args.file, args.ray, configuration);
    let owner = given.other_owner_of(&store)?;
    Some(LiveProblem {
        kind: "store",
        name: store.display().to_string(),
        pool: None,
        message: format!(
            "it belongs to {owner}, so `ostler run` refuses {given}. Give that file a store of its own with \
             `store.path` or --store [OSTLER-U042]"
        ),
    })
}

fn lost_machines(store: &dyn Store, configuration: &Configuration) -> Option<LiveProblem> {
    let error = ostler_daemon::check_sites(store, configuration).err()?;
    Some(LiveProblem {
        kind: "store",
        name: configuration.store.path.display().to_string(),
        pool: None,
        message: error.to_string(),
    })
}

/// A directory that is removed at the end.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Result<Self, String> {
        let dir = std::env::temp_dir().join(format!("ostler-check-{}", std::process::id()));
        // Only for this user: a command may write secrets to its log.
        let created = std::fs::DirBuilder::new().mode(0o700).create(&dir);
        created.map_err(|error| format!("cannot create {}: {error} [OSTLER-U009]", dir.display()))?;
        Ok(Self(dir))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0); // the system cleans its temporary directory
    }
}

fn found(diagnostic: &Diagnostic) -> Found<'_> {
    Found {
        severity: if diagnostic.severity == Severity::Error { "error" } else { "warning" },
        code: diagnostic.code.text(),
        file: &diagnostic.file,
        line: diagnostic.place.map(|place| place.line),
        column: diagnostic.place.map(|place| place.column),
        message: &diagnostic.message,
        hint: &diagnostic.hint,
    }
}
