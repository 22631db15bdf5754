//! Which configuration is meant, and reading it: `ostler run`, `down` and `adopt` are given the same one.

use crate::exit::Trouble;
use clap::{ArgGroup, Args};
use ostler_config::{Configuration, Loaded, Overrides};
use ostler_console::shell_word;
use ostler_daemon::Loader;
use parking_lot::Mutex;
use std::path::{Path, PathBuf};

/// A configuration, and where its workload and its store are.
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
    pub(crate) fn path(&self) -> &Path {
        let given = self.file.as_deref().or(self.ray.as_deref());
        given.expect("the arguments require one of the two")
    }

    /// The Ray cluster file, if that is the configuration.
    pub(crate) fn ray(&self) -> Option<&Path> {
        self.ray.as_deref()
    }

    pub(crate) const fn has_address(&self) -> bool {
        self.address.is_some()
    }

    pub(crate) const fn has_store(&self) -> bool {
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
        let word = |(flag, value): (&str, Option<String>)| Some(format!("{flag} {}", shell_word(&value?)));
        given.into_iter().filter_map(word).collect::<Vec<_>>().join(" ")
    }
}

/// The configuration's files.
#[derive(Debug)]
pub(crate) struct Files {
    args: ConfigurationArgs,
    overrides: Overrides,
    /// Files that the newest configuration named, beside the one of the command line.
    named: Mutex<Vec<PathBuf>>,
}

impl Files {
    /// `overrides` are those that only one of the commands has.
    pub(crate) fn new(args: ConfigurationArgs, overrides: Overrides) -> Self {
        let overrides =
            Overrides { address: args.address.clone(), store_path: args.store.clone(), ..overrides };
        Self { args, overrides, named: Mutex::default() }
    }

    /// Reads everything; warnings go to the log.
    pub(crate) fn read(&self) -> Result<Configuration, String> {
        let path = self.args.path();
        let text = read_file(path).map_err(|reason| format!("error: {reason}"))?;
        let env = |name: &str| std::env::var(name).ok();
        let loaded = if self.args.ray.is_some() {
            ostler_config::load_ray(&text, path, &env, &self.overrides)
        } else {
            let mut named = Mutex::new(Vec::new());
            let read = |path: &Path| {
                named.lock().push(path.to_owned());
                read_file(path)
            };
            let loaded = ostler_config::load(&text, path, &env, &read, &self.overrides);
            let named = std::mem::take(named.get_mut());
            *self.named.lock() = named;
            loaded
        };
        let Loaded { configuration, warnings } = loaded.map_err(|mistakes| mistakes.to_string())?;
        for warning in warnings {
            crate::run::warn_in_lines(&warning.to_string());
        }
        Ok(configuration)
    }
}

/// Where a command that runs once gets its configuration from.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Source<'a> {
    File(&'a Path),
    /// A Ray cluster file.
    Ray(&'a Path),
    /// The text of a configuration.
    BuiltIn(&'static str),
}

impl Source<'_> {
    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::File(path) | Self::Ray(path) => path,
            Self::BuiltIn(_) => Path::new("ostler.yaml"),
        }
    }
}

/// Reads a configuration, and passes over its warnings.
pub(crate) fn load(source: Source<'_>, overrides: &Overrides) -> Result<Configuration, Trouble> {
    let env = |name: &str| std::env::var(name).ok();
    let loaded = match source {
        Source::File(path) => {
            ostler_config::load(&crate::files::config(path)?, path, &env, &read_file, overrides)
        }
        Source::Ray(path) => ostler_config::load_ray(&crate::files::config(path)?, path, &env, overrides),
        Source::BuiltIn(text) => ostler_config::load(text, source.path(), &env, &read_file, overrides),
    };
    loaded.map(|loaded| loaded.configuration).map_err(|mistakes| Trouble::Configuration(mistakes.to_string()))
}

pub(crate) fn read_file(path: &Path) -> Result<String, String> {
    crate::files::named(path).map_err(|trouble| trouble.to_string())
}

impl Loader for Files {
    fn files(&self) -> Vec<PathBuf> {
        let named = self.named.lock();
        [self.args.path()].into_iter().map(Path::to_owned).chain(named.iter().cloned()).collect()
    }

    fn load(&self) -> Result<Configuration, String> {
        self.read()
    }
}
