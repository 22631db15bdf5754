//! The context for reading one file: its text, the environment, the command-line overrides, and the diagnostics so far.

use crate::configuration::Overrides;
use crate::reader::diagnostic::{Code, Diagnostic, Diagnostics, Location, Severity, snippet};
use crate::reader::lookalikes::Lookalike;
use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};

/// The number of diagnostics that are kept. Further ones are only counted.
const MAX_SHOWN: usize = 100;

/// A file that is being read. It collects diagnostics instead of stopping at the first, so that users see all at once.
pub(crate) struct SourceFile<'a> {
    path: &'a Path,
    lines: Vec<&'a str>,
    /// Looks up an environment variable.
    env: &'a dyn Fn(&str) -> Option<String>,
    pub(crate) overrides: &'a Overrides,
    /// Whether this is a scenario, an input file of the simulator.
    is_scenario: bool,
    /// Whether this is a cluster file for one of Ray's own node providers. Whatever `ray up` accepts is then valid.
    pub(crate) is_for_ray_up: Cell<bool>,
    /// The providers that the file has, but whose sections could not be read. An error has been reported for each.
    pub(crate) unreadable_providers: RefCell<Vec<String>>,
    diagnostics: RefCell<Vec<Diagnostic>>,
    /// The number of diagnostics beyond [`MAX_SHOWN`].
    omitted: Cell<usize>,
    /// Whether any error was reported, including an omitted one.
    has_errors: Cell<bool>,
}

impl<'a> SourceFile<'a> {
    pub(crate) fn new(
        path: &'a Path,
        text: &'a str,
        env: &'a dyn Fn(&str) -> Option<String>,
        overrides: &'a Overrides,
    ) -> Self {
        Self {
            path,
            lines: text.lines().collect(),
            env,
            overrides,
            is_scenario: false,
            is_for_ray_up: Cell::new(false),
            diagnostics: RefCell::default(),
            omitted: Cell::default(),
            has_errors: Cell::default(),
            unreadable_providers: RefCell::default(),
        }
    }

    /// Creates the context for a scenario file, some of whose values may be replaced from the command line.
    pub(crate) fn for_scenario(
        path: &'a Path,
        text: &'a str,
        env: &'a dyn Fn(&str) -> Option<String>,
        overrides: &'a Overrides,
    ) -> Self {
        Self { is_scenario: true, ..Self::new(path, text, env, overrides) }
    }

    pub(crate) const fn is_scenario(&self) -> bool {
        self.is_scenario
    }

    /// Creates the context for a file that this one refers to. It has the same environment and overrides, but collects
    /// its own diagnostics.
    pub(crate) fn nested_file<'b>(&'b self, path: &'b Path, text: &'b str) -> SourceFile<'b> {
        SourceFile::new(path, text, self.env, self.overrides)
    }

    /// The file's name without its extension.
    pub(crate) fn stem(&self) -> String {
        self.path.file_stem().map_or_else(|| "ostler".into(), |stem| stem.to_string_lossy().into_owned())
    }

    /// The line with this number, starting at 1. Empty if there is no such line.
    pub(crate) fn line(&self, number: usize) -> &'a str {
        self.lines.get(number.wrapping_sub(1)).copied().unwrap_or_default()
    }

    /// Whether [`MAX_SHOWN`] diagnostics have been collected, so that further ones are only counted.
    pub(crate) fn is_at_diagnostic_limit(&self) -> bool {
        self.diagnostics.borrow().len() >= MAX_SHOWN
    }

    /// The value of an environment variable. An empty value counts as not set.
    pub(crate) fn env_var(&self, name: &str) -> Option<String> {
        (self.env)(name).filter(|value| !value.is_empty())
    }

    /// Resolves a path from the file. A relative path starts at the file's directory, and `~/` at the home directory.
    pub(crate) fn resolve_path(&self, text: &str) -> PathBuf {
        match text.strip_prefix("~/").zip(self.env_var("HOME")) {
            Some((rest, home)) => Path::new(&home).join(rest),
            None => self.path.parent().unwrap_or(Path::new("")).join(text),
        }
    }

    pub(crate) fn error(&self, code: Code, location: Location, message: String, hint: impl Into<String>) {
        self.report(Severity::Error, code, location, message, hint.into());
    }

    pub(crate) fn warning(&self, code: Code, location: Location, message: String, hint: impl Into<String>) {
        self.report(Severity::Warning, code, location, message, hint.into());
    }

    /// Reports an error in a `source` other than the file, such as "environment" or "command line".
    pub(crate) fn external_error(&self, source: &str, code: Code, message: String, hint: impl Into<String>) {
        self.has_errors.set(true);
        self.push_unique(Diagnostic {
            severity: Severity::Error,
            code,
            file: source.to_owned(),
            location: None,
            snippet: String::new(),
            message,
            hint: hint.into(),
        });
    }

    /// Reports a warning about the file as a whole, without a location.
    pub(crate) fn general_warning(&self, code: Code, message: String, hint: &str) {
        self.push_unique(Diagnostic {
            severity: Severity::Warning,
            code,
            file: self.path.display().to_string(),
            location: None,
            snippet: String::new(),
            message,
            hint: hint.to_owned(),
        });
    }

    /// Records a diagnostic with its source line. Past [`MAX_SHOWN`] diagnostics, it is only counted.
    fn report(&self, severity: Severity, code: Code, location: Location, message: String, mut hint: String) {
        // Line 0 marks a value that does not come from the file, but from an environment variable or a command-line
        // override of a scenario. Any problem with such a value is an error.
        if location.line == 0 {
            let source = if self.is_scenario { "command line" } else { "environment" };
            self.external_error(source, Code::BadVariable, message, hint);
            return;
        }

        if severity == Severity::Error {
            self.has_errors.set(true);
        }
        if self.is_at_diagnostic_limit() {
            self.omitted.set(self.omitted.get() + 1);
            return;
        }

        // A Unicode lookalike in the underlined text is the likely cause of an error, so it replaces the usual hint.
        let line = self.line(location.line);
        if severity == Severity::Error
            && code != Code::BrokenYaml
            && let Some(lookalike) = Lookalike::find_in_line(line)
            && lookalike.column >= location.column
            && lookalike.column - location.column < location.length
        {
            hint = format!("column {} has {}: {}", lookalike.column, lookalike.name(), lookalike.advice());
        }

        let file = self.path.display().to_string();
        let (location, snippet) = snippet(line, location);
        self.push_unique(Diagnostic {
            severity,
            code,
            file,
            location: Some(location),
            snippet,
            message,
            hint,
        });
    }

    /// Adds a diagnostic unless it is a duplicate. With YAML aliases, the same value may be read several times.
    fn push_unique(&self, diagnostic: Diagnostic) {
        let mut diagnostics = self.diagnostics.borrow_mut();
        if !diagnostics.contains(&diagnostic) {
            diagnostics.push(diagnostic);
        }
    }

    /// Adds the diagnostics of a [nested file](Self::nested_file) to those of this file.
    pub(crate) fn merge_diagnostics(&self, other: SourceFile<'_>) {
        self.diagnostics.borrow_mut().append(&mut other.diagnostics.into_inner());
        self.omitted.set(self.omitted.get() + other.omitted.get());
        self.has_errors.set(self.has_errors.get() || other.has_errors.get());
    }

    /// Whether an error has been reported so far.
    pub(crate) const fn has_errors(&self) -> bool {
        self.has_errors.get()
    }

    /// Finishes reading, and returns the warnings in the order of the file. Warnings that an error has probably caused
    /// are dropped.
    ///
    /// # Errors
    /// All diagnostics, if at least one is an error.
    pub(crate) fn into_result(self) -> Result<Vec<Diagnostic>, Diagnostics> {
        let mut all = self.diagnostics.into_inner();
        let has_errors = self.has_errors.get();

        // A warning about an unlikely value usually follows from an error on the same line, so drop it.
        let error_lines: Vec<_> = all
            .iter()
            .filter(|diagnostic| diagnostic.severity == Severity::Error)
            .filter_map(file_and_line)
            .collect();
        all.retain(|diagnostic| {
            diagnostic.code != Code::Unlikely
                || file_and_line(diagnostic).is_none_or(|line| !error_lines.contains(&line))
        });

        // Drop the warnings about estimated prices, since a price may be missing only because its setting has an error.
        if has_errors {
            all.retain(|diagnostic| diagnostic.code != Code::EstimatedPrice);
        }

        // Sort each file from top to bottom. Diagnostics without a location come last.
        all.sort_by_key(|diagnostic| {
            (diagnostic.location.is_none(), diagnostic.file.clone(), diagnostic.location)
        });
        if has_errors { Err(Diagnostics { all, omitted: self.omitted.get() }) } else { Ok(all) }
    }
}

fn file_and_line(diagnostic: &Diagnostic) -> Option<(String, usize)> {
    Some((diagnostic.file.clone(), diagnostic.location?.line))
}
