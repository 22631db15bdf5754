//! Errors and warnings about a configuration. Each has a location, a stable code and a hint, and is printed in the
//! style of a compiler error.

use ostler_model::pluralize;
use std::borrow::Cow;
use std::fmt;

/// The maximum length of the source line that a diagnostic shows, in characters.
const SNIPPET_CHARS: usize = 120;

/// Declares [`Code`]. Each line has the variant, its stable number, and its description for the reference page.
macro_rules! codes {
    ($($name:ident $text:literal $meaning:literal;)*) => {
        /// The kind of a diagnostic. The meaning of a code never changes; `docs/reference/errors.md` lists them.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code {$(
            #[doc = $meaning]
            $name,
        )*}
        impl Code {
            /// Every code, in order.
            pub const ALL: &[Self] = &[$(Self::$name),*];
            /// The stable text, such as `OSTLER-C010`.
            pub const fn text(self) -> &'static str {
                match self { $(Self::$name => concat!("OSTLER-", $text)),* }
            }
            /// One sentence for the reference page.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning),* }
            }
        }
    };
}

codes! {
    TooLarge "C001" "The file is larger than 4 MiB, is nested deeper than 64 levels, or has more than 500,000 values once its aliases are unfolded.";
    BrokenYaml "C002" "The file is not valid YAML.";
    NotOneDocument "C003" "The file is empty, or contains more than one YAML document.";
    Unreadable "C004" "A file named in the configuration cannot be read.";
    RayFile "C005" "The file is a Ray cluster file. Add `--ray`.";
    UnknownKey "C010" "There is no such setting. It is usually a typing error, so it is refused instead of ignored.";
    DuplicateKey "C011" "The same key appears twice. In a Ray cluster file this is a warning: the last one counts, as in Ray.";
    MissingKey "C012" "A required setting is missing.";
    WrongType "C013" "A value has the wrong type, such as text instead of a number.";
    OutOfRange "C014" "A value is too small or too large.";
    BadForm "C015" "A value is malformed, such as a duration without a unit.";
    UnknownChoice "C016" "A value is not one of the allowed words.";
    MinAboveMax "C020" "The minimum of a pool is above its maximum. With one of Ray's own providers this is a warning, and the maximum takes precedence.";
    UnknownPool "C021" "There is no pool (Ray: node type) with this name.";
    UnknownProvider "C022" "There is no provider with this name.";
    NotThereYet "C023" "This version of Ostler does not support this kind of provider or workload yet.";
    Conflict "C024" "Two settings exclude each other.";
    BadVariable "C026" "An environment variable or a command-line option has an invalid value.";
    OpenApi "C027" "A service would be open to other hosts without a token or other protection.";
    MinAboveTotal "C030" "Warning: the minimums of all pools add up to more than the overall maximum. The maximum takes precedence.";
    RayDefault "C031" "Warning: `max_workers` is not set, so Ray's default applies.";
    NoEffect "C032" "Warning: a setting has no effect in Ostler.";
    NoHostNames "C033" "Warning: a Polars scaling service that other hosts can reach answers only to its IP address, because `access.host_names` is not set.";
    OldName "C034" "Warning: a value has a new name. The old name still works.";
    Unencrypted "C035" "Warning: secrets are sent unencrypted.";
    NoProbe "C036" "Warning: workers of a Polars cluster count as available as soon as their machine runs, because `ready.probe` is not set.";
    NotPrepared "C038" "A Ray cluster file lacks what `ray up` adds to it. Run Ostler on the head, with the file that is there.";
    RayMonitor "C039" "Warning: `ray up` would not start Ostler with this Ray cluster file.";
    RayRefuses "C040" "`ray up` refuses this Ray cluster file. This is a warning if Ostler can use the file without `ray up`.";
    Unlikely "C041" "Warning: a value is valid, but probably does not mean what was intended, such as `memory: 16` (bytes) or `cpu` in a Ray pool.";
    HeadroomTooLarge "C042" "Warning: the `headroom` of a pool fits on none of its nodes, or needs more nodes than a limit allows. Ostler keeps the part that fits.";
    NoMachine "C043" "No instance type meets the `requirements` of a pool, or it is not known which do. This is a warning if Karpenter or `prices_url` may know better.";
    BadPrices "C044" "A table of prices cannot be read. This is a warning for a line that is doubtful, such as a second price for the same machine.";
    NoConfigMap "C045" "Warning: the file is too large for the ConfigMap in which the chart installs it.";
    OneSpotMarket "C046" "Warning: a pool has only one spot market, so all of its spot machines can be reclaimed at once.";
    EstimatedPrice "C047" "Warning: a Ray node type has no known price, so Ostler estimates one from its size.";
    TwoArchitectures "C048" "Warning: a pool may launch both amd64 and arm64 machines, and does not name an architecture. An image that is built for only one of them crashes on the other.";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// Whether a problem prevents the configuration from being used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The configuration is refused.
    Error,
    /// The configuration is used.
    Warning,
}

/// An error or a warning about a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    pub severity: Severity,
    pub code: Code,
    /// The path of the file as the caller gave it, or another source such as `environment` or `command line`.
    pub file: String,
    /// `None` if the problem is not at a particular location in a file.
    pub location: Option<Location>,
    /// The source line at that location, with secrets redacted.
    pub snippet: String,
    pub message: String,
    /// How to fix the problem. May be empty.
    pub hint: String,
}

/// A range of characters in a file. Lines and columns start at 1, and columns count characters.
///
/// The default, line 0, marks a value that does not come from the file, such as an environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Location {
    pub line: usize,
    pub column: usize,
    /// The number of characters to underline.
    pub length: usize,
}

impl Location {
    /// The beginning of a file.
    pub(crate) const START: Self = Self { line: 1, column: 1, length: 1 };
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = if self.severity == Severity::Error { "error" } else { "warning" };
        write!(f, "{severity}: {} [{}]", self.message, self.code)?;
        match self.location {
            Some(location) => {
                let number = location.line.to_string();
                let indent = " ".repeat(number.len());
                write!(f, "\n{indent}--> {}:{}:{}", self.file, location.line, location.column)?;
                if !self.snippet.is_empty() {
                    let carets = "^".repeat(location.length.clamp(1, SNIPPET_CHARS));
                    write!(f, "\n{number} | {}", self.snippet)?;
                    // Omit the carets if the column is in the part of the line that was truncated or redacted.
                    if location.column <= self.snippet.chars().count() + 1 {
                        write!(f, "\n{indent} | {}{carets}", " ".repeat(location.column.saturating_sub(1)))?;
                    }
                }
            }
            None => write!(f, "\n --> {}", self.file)?,
        }
        if !self.hint.is_empty() {
            write!(f, "\n hint: {}", self.hint)?;
        }
        Ok(())
    }
}

/// The error for a rejected configuration. It lists all errors, and the warnings too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostics {
    /// The first 100 diagnostics that were found, sorted by file and location.
    pub all: Vec<Diagnostic>,
    /// The number of further diagnostics that were only counted.
    pub omitted: usize,
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for diagnostic in &self.all {
            write!(f, "{diagnostic}\n\n")?;
        }
        let errors = self.all.iter().filter(|diagnostic| diagnostic.severity == Severity::Error).count();
        let warnings = self.all.len() - errors;
        write!(f, "{}", pluralize(errors, "error"))?;
        if warnings > 0 {
            write!(f, ", {}", pluralize(warnings, "warning"))?;
        }
        if self.omitted > 0 {
            write!(f, ", and {} more that are not shown", self.omitted)?;
        }
        Ok(())
    }
}

impl std::error::Error for Diagnostics {}

/// Redacts and truncates a source line for display. Also returns `location`, shortened to fit the result.
pub(crate) fn snippet(line: &str, location: Location) -> (Location, String) {
    let redacted = redact_secret(line);
    let snippet: String =
        redacted.chars().map(|c| if c == '\t' { ' ' } else { c }).take(SNIPPET_CHARS).collect();
    let remaining = snippet.chars().count().saturating_sub(location.column - 1);
    (Location { length: location.length.min(remaining).max(1), ..location }, snippet)
}

/// Replaces the rest of the line with `***` after a key whose name suggests a secret. Diagnostics end up in logs and
/// bug reports.
pub(crate) fn redact_secret(line: &str) -> Cow<'_, str> {
    const WORDS: [&str; 6] = ["token", "password", "secret", "credential", "private_key", "access_key"];
    let lowercase = line.to_ascii_lowercase();
    match WORDS.iter().filter_map(|word| find_secret_value(&lowercase, word)).min() {
        Some(start) => format!("{} ***", &line[..start]).into(),
        None => line.into(),
    }
}

/// The byte offset of the first non-empty value whose key contains `word`. Keys such as `token_file` are skipped,
/// because their value is only a path.
fn find_secret_value(line: &str, word: &str) -> Option<usize> {
    for (start, _) in line.match_indices(word) {
        let word_end = start + word.len();
        let separator = word_end + line[word_end..].find([':', '='])?;
        let key_suffix = &line[word_end..separator];
        let is_path = key_suffix.ends_with("_file") || key_suffix.ends_with("_path");
        let has_value = !line[separator + 1..].trim().is_empty();
        if has_value && !is_path {
            return Some(separator + 1);
        }
    }
    None
}

/// The hint for an unknown `word`: the most similar of `names`, or else all of them if there are at most 30.
pub(crate) fn suggest<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    // The OSA distance counts two swapped letters, the most common typo, as one edit.
    let nearest = names.iter().map(|name| (strsim::osa_distance(word, name), *name)).min();
    match nearest {
        Some((edits, name)) if edits <= 1.max(word.chars().count() / 3) => format!("did you mean `{name}`?"),
        _ if names.len() <= 30 && !names.is_empty() => format!("use {}", format_alternatives(&names)),
        _ => String::new(),
    }
}

/// Formats alternatives for a message: `` `a`, `b` or `c` ``.
pub(crate) fn format_alternatives(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [only] => format!("`{only}`"),
        [first @ .., last] => format!("`{}` or `{last}`", first.join("`, `")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_blanked_out() {
        for (line, shown) in [
            ("api_token: hunter2", "api_token: ***"),
            ("  environment: {A: b, API_TOKEN: hunter2}", "  environment: {A: b, API_TOKEN: ***"),
            ("command: x --redis-password=hunter2", "command: x --redis-password= ***"),
            ("token_file: /run/token", "token_file: /run/token"),
            ("{token_file: /run/token, token: hunter2}", "{token_file: /run/token, token: ***"),
            ("  gcp_credentials:", "  gcp_credentials:"),
            ("mode: token", "mode: token"),
        ] {
            assert_eq!(redact_secret(line), shown);
        }
    }
}
