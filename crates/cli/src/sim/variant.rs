//! Settings to compare, as they are written on the command line.

use ostler_sim::Change;
use std::path::PathBuf;

/// Several settings in place of those of a scenario.
#[derive(Debug, Clone)]
pub(crate) struct Variants(pub(crate) Vec<Variant>);

/// One of them.
#[derive(Debug, Clone)]
pub(crate) struct Variant {
    /// As it was written.
    pub(crate) name: String,
    pub(crate) settings: Settings,
}

/// Where the settings are from.
#[derive(Debug, Clone)]
pub(crate) enum Settings {
    /// The scenario's own, with these changes.
    Changed(Vec<Change>),
    /// The workloads of another configuration.
    File(PathBuf),
}

/// Words for settings that are often compared: the word, the setting, and the kind of workload that has it.
const WORDS: [(&str, &str, &str); 6] = [
    ("ray", "policy.scoring", "ray"),
    ("ray-exact", "policy.scoring", "ray"),
    ("cost", "expander", "kubernetes"),
    ("least-waste", "expander", "kubernetes"),
    ("priority", "expander", "kubernetes"),
    ("most-pods", "expander", "kubernetes"),
];

impl Variants {
    /// Reads the argument. A single variant is compared with the scenario as it is.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let mut variants = split(text, ',').into_iter().map(Variant::read).collect::<Result<Vec<_>, _>>()?;
        if variants.len() == 1 {
            let settings = Settings::Changed(Vec::new());
            variants.insert(0, Variant { name: "baseline".to_owned(), settings });
        }
        Ok(Self(variants))
    }
}

impl Variant {
    fn read(text: &str) -> Result<Self, String> {
        let (name, text) = (text.trim().to_owned(), text.trim());
        let settings = if text.ends_with(".yaml") || text.ends_with(".yml") {
            Settings::File(text.into())
        } else if let Some((word, path, kind)) = WORDS.iter().find(|(word, ..)| *word == text) {
            Settings::Changed(vec![change(path, word, Some(*kind))?])
        } else {
            Settings::Changed(split(text, '+').into_iter().map(setting).collect::<Result<_, _>>()?)
        };
        Ok(Self { name, settings })
    }
}

fn setting(text: &str) -> Result<Change, String> {
    let Some((path, value)) = text.split_once('=') else {
        let words = WORDS.map(|(word, ..)| word).join(", ");
        return Err(format!("`{text}` is not a setting. Write SETTING=VALUE, a file, or one of {words}"));
    };
    change(path.trim(), value, None)
}

fn change(path: &str, value: &str, kind: Option<&'static str>) -> Result<Change, String> {
    Change::new(path, value, kind).map_err(|mistakes| mistakes.to_string())
}

/// Splits a text, but not within brackets: `{a: 1, b: 2}` is one value.
fn split(text: &str, at: char) -> Vec<&str> {
    let mut depth = 0_usize;
    text.split(|c: char| {
        match c {
            '{' | '[' => depth += 1,
            '}' | ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        c == at && depth == 0
    })
    .collect()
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
        Variants::read(text).map_or_else(|error| vec![error], |all| all.0.into_iter().map(variant).collect())
    }

    #[test]
    fn what_can_be_compared() {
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
