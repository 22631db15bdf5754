//! Parses the argument of `ostler sim --compare` into the variants of settings that are compared.
//!
//! Each variant changes the settings of a *scenario*, the simulator file that describes a cluster and its demand.

use ostler_sim::Change;
use std::path::PathBuf;

/// The comma-separated variants of `--compare`. Each is one row of the comparison.
#[derive(Debug, Clone)]
pub(crate) struct Variants(pub(crate) Vec<Variant>);

/// The settings for one run of a scenario.
#[derive(Debug, Clone)]
pub(crate) struct Variant {
    /// The text on the command line, which labels the row.
    pub(crate) name: String,
    pub(crate) settings: Settings,
}

/// How a variant differs from the scenario file.
#[derive(Debug, Clone)]
pub(crate) enum Settings {
    /// The scenario's own settings, with these changes.
    Changed(Vec<Change>),
    /// The workloads of another configuration file.
    File(PathBuf),
}

/// A value that may be written without its setting: `cost` means `expander=cost`.
struct Shorthand {
    value: &'static str,
    setting: &'static str,
    /// The kind of workload that has the setting.
    workload_kind: &'static str,
}

const SHORTHANDS: [Shorthand; 6] = [
    Shorthand { value: "ray", setting: "policy.scoring", workload_kind: "ray" },
    Shorthand { value: "ray-exact", setting: "policy.scoring", workload_kind: "ray" },
    Shorthand { value: "cost", setting: "expander", workload_kind: "kubernetes" },
    Shorthand { value: "least-waste", setting: "expander", workload_kind: "kubernetes" },
    Shorthand { value: "priority", setting: "expander", workload_kind: "kubernetes" },
    Shorthand { value: "most-pods", setting: "expander", workload_kind: "kubernetes" },
];

impl Variants {
    /// Parses the argument. If it has only one variant, the unchanged scenario is added as the baseline.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut variants = split_outside_brackets(text, ',')
            .into_iter()
            .map(Variant::parse)
            .collect::<Result<Vec<_>, _>>()?;
        if variants.len() == 1 {
            let settings = Settings::Changed(Vec::new());
            variants.insert(0, Variant { name: "baseline".to_owned(), settings });
        }
        Ok(Self(variants))
    }
}

impl Variant {
    /// Parses the path of a YAML file, a shorthand, or assignments that are joined by `+`.
    fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let settings = if text.ends_with(".yaml") || text.ends_with(".yml") {
            Settings::File(text.into())
        } else if let Some(shorthand) = SHORTHANDS.iter().find(|shorthand| shorthand.value == text) {
            Settings::Changed(vec![new_change(
                shorthand.setting,
                shorthand.value,
                Some(shorthand.workload_kind),
            )?])
        } else {
            let assignments = split_outside_brackets(text, '+');
            Settings::Changed(assignments.into_iter().map(parse_assignment).collect::<Result<_, _>>()?)
        };
        Ok(Self { name: text.to_owned(), settings })
    }
}

/// Parses `SETTING=VALUE`.
fn parse_assignment(text: &str) -> Result<Change, String> {
    let Some((path, value)) = text.split_once('=') else {
        let shorthands = SHORTHANDS.map(|shorthand| shorthand.value).join(", ");
        return Err(format!(
            "`{text}` is not a setting. Write SETTING=VALUE, a file, or one of {shorthands}"
        ));
    };
    new_change(path.trim(), value, None)
}

fn new_change(path: &str, value: &str, kind: Option<&'static str>) -> Result<Change, String> {
    Change::new(path, value, kind).map_err(|diagnostics| diagnostics.to_string())
}

/// Splits a text at `separator`, except within brackets: `{a: 1, b: 2}` stays one part.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut part_start = 0;
    let mut depth = 0_usize;
    for (index, character) in text.char_indices() {
        match character {
            '{' | '[' => depth += 1,
            '}' | ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if character == separator && depth == 0 {
            parts.push(&text[part_start..index]);
            part_start = index + character.len_utf8();
        }
    }
    parts.push(&text[part_start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<String> {
        let variant = |variant: Variant| match variant.settings {
            Settings::File(path) => format!("{}: file {}", variant.name, path.display()),
            Settings::Changed(changes) => {
                let change = |change: &Change| format!("{} = {}", change.path, change.value);
                format!("{}: {}", variant.name, changes.iter().map(change).collect::<Vec<_>>().join(" and "))
            }
        };
        Variants::parse(text).map_or_else(|error| vec![error], |all| all.0.into_iter().map(variant).collect())
    }

    #[test]
    fn shorthands_files_and_assignments_are_parsed() {
        assert_eq!(
            read("ray-exact,ray"),
            ["ray-exact: policy.scoring = \"ray-exact\"", "ray: policy.scoring = \"ray\""]
        );
        assert_eq!(read("other.yaml"), ["baseline: ", "other.yaml: file other.yaml"]);
        assert_eq!(
            read("pools.a.max=0+policy.idle_timeout=1min, pools.b={max: 1, price: 0.5}"),
            [
                "pools.a.max=0+policy.idle_timeout=1min: pools.a.max = 0 and policy.idle_timeout = \"1min\"",
                "pools.b={max: 1, price: 0.5}: pools.b = {\"max\":1,\"price\":0.5}"
            ]
        );
        assert!(read("cheap")[0].starts_with("`cheap` is not a setting."));
    }
}
