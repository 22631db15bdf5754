//! The file that is being read, what surrounds it, and the problems found in it so far.

use crate::configuration::Overrides;
use crate::reader::characters::Lookalike;
use crate::reader::diagnostic::{Code, Diagnostic, Diagnostics, Place, Severity, snippet};
use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};

/// Problems that are shown at most; the rest are only counted.
const MAX_SHOWN: usize = 100;

/// Reading goes on after a problem, so that all of them are reported at once.
pub(crate) struct File<'a> {
    path: &'a Path,
    lines: Vec<&'a str>,
    env: &'a dyn Fn(&str) -> Option<String>,
    pub(crate) overrides: &'a Overrides,
    is_scenario: bool,
    /// The file is for one of Ray's own providers, so whatever `ray up` accepts is valid.
    pub(crate) is_for_ray_up: Cell<bool>,
    found: RefCell<Vec<Diagnostic>>,
    left_off: Cell<usize>,
    refused: Cell<bool>,
}

impl<'a> File<'a> {
    pub(crate) fn new(
        path: &'a Path,
        text: &'a str,
        env: &'a dyn Fn(&str) -> Option<String>,
        overrides: &'a Overrides,
    ) -> Self {
        let (found, left_off, refused) = (RefCell::default(), Cell::default(), Cell::default());
        Self {
            path,
            lines: text.lines().collect(),
            env,
            overrides,
            is_scenario: false,
            is_for_ray_up: Cell::new(false),
            found,
            left_off,
            refused,
        }
    }

    /// A scenario. Options of the command line may replace some of its values.
    pub(crate) fn of_scenario(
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

    /// Another file with the same surroundings.
    pub(crate) fn beside<'b>(&'b self, path: &'b Path, text: &'b str) -> File<'b> {
        File::new(path, text, self.env, self.overrides)
    }

    /// The file's name without its extension.
    pub(crate) fn stem(&self) -> String {
        self.path.file_stem().map_or_else(|| "ostler".into(), |stem| stem.to_string_lossy().into_owned())
    }

    /// A line of the text. The first has the number 1.
    pub(crate) fn line(&self, number: usize) -> &'a str {
        self.lines.get(number.wrapping_sub(1)).copied().unwrap_or_default()
    }

    /// Whether further problems are only counted.
    pub(crate) fn is_full(&self) -> bool {
        self.found.borrow().len() >= MAX_SHOWN
    }

    /// An environment variable; an empty one counts as not set.
    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        (self.env)(name).filter(|value| !value.is_empty())
    }

    /// A path as it is written in the file: relative to the file's directory, `~/` is the home directory.
    pub(crate) fn resolve(&self, text: &str) -> PathBuf {
        match text.strip_prefix("~/").zip(self.variable("HOME")) {
            Some((rest, home)) => Path::new(&home).join(rest),
            None => self.path.parent().unwrap_or(Path::new("")).join(text),
        }
    }

    pub(crate) fn error(&self, code: Code, place: Place, message: String, hint: impl Into<String>) {
        self.add(Severity::Error, code, place, message, hint.into());
    }

    pub(crate) fn warning(&self, code: Code, place: Place, message: String, hint: impl Into<String>) {
        self.add(Severity::Warning, code, place, message, hint.into());
    }

    /// An error in the `environment` or on the `command line`.
    pub(crate) fn outside(&self, source: &str, code: Code, message: String, hint: impl Into<String>) {
        self.refused.set(true);
        let (file, snippet, hint) = (source.to_owned(), String::new(), hint.into());
        self.keep(Diagnostic { severity: Severity::Error, code, file, place: None, snippet, message, hint });
    }

    /// A warning about something that is not in a file.
    pub(crate) fn general_warning(&self, code: Code, message: String, hint: &str) {
        let (severity, file, hint) = (Severity::Warning, self.path.display().to_string(), hint.to_owned());
        self.keep(Diagnostic { severity, code, file, place: None, snippet: String::new(), message, hint });
    }

    fn add(&self, severity: Severity, code: Code, place: Place, message: String, hint: String) {
        if place.line == 0 {
            let source = if self.is_scenario { "command line" } else { "environment" };
            return self.outside(source, Code::BadVariable, message, hint);
        }
        self.refused.set(self.refused.get() || severity == Severity::Error);
        if self.is_full() {
            return self.left_off.set(self.left_off.get() + 1);
        }
        let file = self.path.display().to_string();
        let line = self.line(place.line);
        let is_marked =
            |one: &Lookalike| one.column >= place.column && one.column - place.column < place.length;
        let hint = match Lookalike::in_line(line).filter(is_marked) {
            Some(one) if severity == Severity::Error && code != Code::BrokenYaml => {
                format!("column {} has {}: {}", one.column, one.name(), one.advice())
            }
            _ => hint,
        };
        let (place, snippet) = snippet(line, place);
        self.keep(Diagnostic { severity, code, file, place: Some(place), snippet, message, hint });
    }

    fn keep(&self, diagnostic: Diagnostic) {
        let mut found = self.found.borrow_mut();
        // Aliases lead to the same value by several ways; its problem is reported once.
        if !found.contains(&diagnostic) {
            found.push(diagnostic);
        }
    }

    /// Takes over the problems of a file that this one names.
    pub(crate) fn include(&self, other: File<'_>) {
        self.found.borrow_mut().append(&mut other.found.into_inner());
        self.left_off.set(self.left_off.get() + other.left_off.get());
        self.refused.set(self.refused.get() || other.refused.get());
    }

    /// The warnings if there is no error, everything if there is one.
    pub(crate) fn verdict(self) -> Result<Vec<Diagnostic>, Diagnostics> {
        let mut all = self.found.into_inner();
        // What seems unlikely in a line with an error mostly follows from that error.
        let line = |one: &Diagnostic| one.place.map(|place| (one.file.clone(), place.line));
        let with_error: Vec<_> =
            all.iter().filter(|one| one.severity == Severity::Error).filter_map(line).collect();
        all.retain(|one| {
            one.code != Code::Unlikely || line(one).is_none_or(|line| !with_error.contains(&line))
        });
        // A price that is missing may be the one that has the error.
        all.retain(|one| one.code != Code::EstimatedPrice || !self.refused.get());
        // From top to bottom; what is outside of files comes last.
        all.sort_by_key(|one| (one.place.is_none(), one.file.clone(), one.place));
        if self.refused.get() { Err(Diagnostics { all, left_off: self.left_off.get() }) } else { Ok(all) }
    }
}
