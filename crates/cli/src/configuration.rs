//! Selects and loads the configuration: an `ostler.yaml`, or a Ray cluster file.
//!
//! `ostler run`, `start`, `stop`, `down` and `adopt` share [`ConfigurationArgs`], so that they find the same store,
//! which is the database with Ostler's state.

use crate::exit::CliError;
use clap::{ArgGroup, Args};
use ostler_config::{Configuration, Loaded, Overrides};
use ostler_console::shell_quote;
use ostler_daemon::ConfigLoader;
use parking_lot::Mutex;
use std::path::{Path, PathBuf};

/// The configuration file, with overrides for the Ray address and the store's path.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("configuration").required(true).args(["file", "ray"])))]
pub(crate) struct ConfigurationArgs {
    /// Configuration file
    #[arg(short, long, value_name = "OSTLER.YAML")]
    file: Option<PathBuf>,
    /// Ray cluster file, as used with `ray up`
    #[arg(long, value_name = "CLUSTER.YAML")]
    ray: Option<PathBuf>,
    /// Address of the Ray cluster [default: from the file, else $RAY_ADDRESS, else 127.0.0.1:6379]
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    /// Path of the store [default: from the file, else ~/.local/state/ostler/NAME.db]
    #[arg(long, value_name = "PATH")]
    store: Option<PathBuf>,
}

impl ConfigurationArgs {
    /// The path of `-f` or of `--ray`.
    pub(crate) fn path(&self) -> &Path {
        let given = self.file.as_deref().or(self.ray.as_deref());
        given.expect("clap requires either `-f` or `--ray`")
    }

    /// The Ray cluster file, if that is the configuration.
    pub(crate) fn ray_cluster_file(&self) -> Option<&Path> {
        self.ray.as_deref()
    }

    /// Whether `--address` was given.
    pub(crate) const fn has_address_flag(&self) -> bool {
        self.address.is_some()
    }

    /// Whether `--store` was given.
    pub(crate) const fn has_store_flag(&self) -> bool {
        self.store.is_some()
    }

    /// The same arguments for another command, ready to be pasted into a shell.
    pub(crate) fn to_shell(&self) -> String {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let given = [
            ("-f", path(&self.file)),
            ("--ray", path(&self.ray)),
            ("--address", self.address.clone()),
            ("--store", path(&self.store)),
        ];
        let mut options = Vec::new();
        for (flag, value) in given {
            if let Some(value) = value {
                options.push(format!("{flag} {}", shell_quote(&value)));
            }
        }
        options.join(" ")
    }
}

/// Loads a configuration from its files, at the start and again for each reload.
#[derive(Debug)]
pub(crate) struct FileLoader {
    args: ConfigurationArgs,
    overrides: Overrides,
    /// The files to which the most recently read configuration refers, such as price lists.
    referenced_files: Mutex<Vec<PathBuf>>,
}

impl FileLoader {
    /// `overrides` holds the command's own overrides. Those of `args` are added to them.
    pub(crate) fn new(args: ConfigurationArgs, overrides: Overrides) -> Self {
        let overrides =
            Overrides { address: args.address.clone(), store_path: args.store.clone(), ..overrides };
        Self { args, overrides, referenced_files: Mutex::default() }
    }

    /// Reads and validates the configuration, and logs its warnings. The error is the rendered diagnostics.
    pub(crate) fn read(&self) -> Result<Configuration, String> {
        let path = self.args.path();
        let text = read_referenced_file(path).map_err(|reason| format!("error: {reason}"))?;
        let env = |name: &str| std::env::var(name).ok();
        let loaded = if self.args.ray.is_some() {
            ostler_config::load_ray(&text, path, &env, &self.overrides)
        } else {
            // Remember every file that is read, so that a change to any of them triggers a reload. The list needs a
            // mutex only because the callback must be `Fn`.
            let files_read = Mutex::new(Vec::new());
            let read = |path: &Path| {
                files_read.lock().push(path.to_owned());
                read_referenced_file(path)
            };
            let loaded = ostler_config::load(&text, path, &env, &read, &self.overrides);
            *self.referenced_files.lock() = files_read.into_inner();
            loaded
        };
        let Loaded { configuration, warnings } = loaded.map_err(|diagnostics| diagnostics.to_string())?;
        for warning in warnings {
            crate::logging::log_multiline_warning(&warning.to_string());
        }
        Ok(configuration)
    }
}

/// The source of the configuration for a command that never reloads it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Source<'a> {
    /// An `ostler.yaml`.
    File(&'a Path),
    /// A Ray cluster file.
    Ray(&'a Path),
    /// YAML that is compiled into the binary.
    BuiltIn(&'static str),
}

impl Source<'_> {
    /// The path to show in diagnostics.
    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::File(path) | Self::Ray(path) => path,
            Self::BuiltIn(_) => Path::new("ostler.yaml"),
        }
    }
}

/// Reads and validates a configuration for a command that never reloads it. Its warnings are ignored.
pub(crate) fn load_once(source: Source<'_>, overrides: &Overrides) -> Result<Configuration, CliError> {
    let env = |name: &str| std::env::var(name).ok();
    let loaded = match source {
        Source::File(path) => ostler_config::load(
            &crate::files::read_config(path)?,
            path,
            &env,
            &read_referenced_file,
            overrides,
        ),
        Source::Ray(path) => {
            ostler_config::load_ray(&crate::files::read_config(path)?, path, &env, overrides)
        }
        Source::BuiltIn(text) => {
            ostler_config::load(text, source.path(), &env, &read_referenced_file, overrides)
        }
    };
    loaded
        .map(|loaded| loaded.configuration)
        .map_err(|diagnostics| CliError::Configuration(diagnostics.to_string()))
}

/// Reads a file that a configuration refers to, such as a price list. This is the callback for `ostler_config::load`.
pub(crate) fn read_referenced_file(path: &Path) -> Result<String, String> {
    crate::files::read_referenced(path).map_err(|error| error.to_string())
}

impl ConfigLoader for FileLoader {
    fn files(&self) -> Vec<PathBuf> {
        let referenced_files = self.referenced_files.lock();
        [self.args.path()].into_iter().map(Path::to_owned).chain(referenced_files.iter().cloned()).collect()
    }

    fn load(&self) -> Result<Configuration, String> {
        self.read()
    }
}
