//! What is wrong with a configuration: each problem with its place, a stable code and a hint.

use ostler_model::counted;
use std::borrow::Cow;
use std::fmt;

/// Longer lines are cut when they are shown.
const SNIPPET_CHARS: usize = 120;

macro_rules! codes {
    ($($name:ident $text:literal $meaning:literal;)*) => {
        /// The kind of a problem. Its text never changes its meaning (`docs/reference/errors.md`).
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

/// One problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// Whether the configuration is refused.
    pub severity: Severity,
    /// The kind of the problem.
    pub code: Code,
    /// The file as it was named to us, `environment` or `command line`.
    pub file: String,
    /// Where in the file; `None` outside of files.
    pub place: Option<Place>,
    /// The line of the place, with secrets blanked out.
    pub snippet: String,
    /// What is wrong.
    pub message: String,
    /// What to do; may be empty.
    pub hint: String,
}

/// A place in a file. Lines and columns start at 1; columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Place {
    pub line: usize,
    pub column: usize,
    pub length: usize,
}

impl Place {
    /// The beginning of a file.
    pub(crate) const START: Self = Self { line: 1, column: 1, length: 1 };
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = if self.severity == Severity::Error { "error" } else { "warning" };
        write!(f, "{severity}: {} [{}]", self.message, self.code)?;
        match self.place {
            Some(place) => {
                let number = place.line.to_string();
                let indent = " ".repeat(number.len());
                write!(f, "\n{indent}--> {}:{}:{}", self.file, place.line, place.column)?;
                if !self.snippet.is_empty() {
                    let carets = "^".repeat(place.length.clamp(1, SNIPPET_CHARS));
                    write!(f, "\n{number} | {}", self.snippet)?;
                    // There is nothing to point at in what was cut or blanked out.
                    if place.column <= self.snippet.chars().count() + 1 {
                        write!(f, "\n{indent} | {}{carets}", " ".repeat(place.column.saturating_sub(1)))?;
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

/// Why a configuration was refused: all problems at once, including the warnings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostics {
    /// The first hundred, by file and place.
    pub all: Vec<Diagnostic>,
    /// How many more there are.
    pub left_off: usize,
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for diagnostic in &self.all {
            write!(f, "{diagnostic}\n\n")?;
        }
        let errors = self.all.iter().filter(|one| one.severity == Severity::Error).count();
        let warnings = self.all.len() - errors;
        write!(f, "{}", counted(errors, "error"))?;
        if warnings > 0 {
            write!(f, ", {}", counted(warnings, "warning"))?;
        }
        if self.left_off > 0 {
            write!(f, ", and {} more that are not shown", self.left_off)?;
        }
        Ok(())
    }
}

impl std::error::Error for Diagnostics {}

/// A line of a file as it may be shown, and the part of the place that is still in it.
pub(crate) fn snippet(line: &str, place: Place) -> (Place, String) {
    let shown = blank_secret(line);
    let snippet: String =
        shown.chars().map(|c| if c == '\t' { ' ' } else { c }).take(SNIPPET_CHARS).collect();
    let room = snippet.chars().count().saturating_sub(place.column - 1);
    (Place { length: place.length.min(room).max(1), ..place }, snippet)
}

/// Diagnostics end up in logs and bug reports, so whatever follows a key that sounds like a secret is blanked out.
pub(crate) fn blank_secret(line: &str) -> Cow<'_, str> {
    const WORDS: [&str; 6] = ["token", "password", "secret", "credential", "private_key", "access_key"];
    let lower = line.to_ascii_lowercase();
    let value_after = |(start, word): (usize, &str)| {
        let after = start + word.len();
        let mark = after + lower[after..].find([':', '='])?;
        let names_a_file = lower[after..mark].ends_with("_file") || lower[after..mark].ends_with("_path");
        let is_text = !line[mark + 1..].trim().is_empty();
        (is_text && !names_a_file).then_some(mark + 1)
    };
    match WORDS.iter().filter_map(|word| lower.match_indices(word).find_map(value_after)).min() {
        Some(start) => format!("{} ***", &line[..start]).into(),
        None => line.into(),
    }
}

/// `did you mean …?`, or a list of what there is.
pub(crate) fn suggest<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    // Swapped letters, the usual typing error, count as one edit.
    let nearest = names.iter().map(|name| (strsim::osa_distance(word, name), *name)).min();
    match nearest {
        Some((edits, name)) if edits <= 1.max(word.chars().count() / 3) => format!("did you mean `{name}`?"),
        _ if names.len() <= 30 && !names.is_empty() => format!("use {}", any_of(&names)),
        _ => String::new(),
    }
}

/// `` `a`, `b` or `c` ``.
pub(crate) fn any_of(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [one] => format!("`{one}`"),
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
            assert_eq!(blank_secret(line), shown);
        }
    }
}
