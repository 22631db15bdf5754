//! The command line of Cluster Autoscaler.

use ostler_kube_client::convert::text;
use serde_json::Value;
use std::collections::BTreeMap;

/// The values of each flag. Reading a flag removes it, so that the rest can be reported.
#[derive(Debug, Default)]
pub(crate) struct Flags(BTreeMap<String, Vec<String>>);

impl Flags {
    pub(crate) fn of(container: &Value) -> Self {
        let variables = variables(container);
        let expand = |word: &Value| {
            variables
                .iter()
                .fold(text(word), |word, (name, value)| word.replace(&format!("$({name})"), value))
        };
        let mut words: Vec<String> = ["command", "args"]
            .iter()
            .filter_map(|key| container[key].as_array())
            .flatten()
            .map(expand)
            .collect();

        if let [_shell, option, script] = &words[..]
            && option == "-c"
        {
            words = script
                .split_whitespace()
                .filter(|word| *word != "\\")
                .map(|word| word.replace(['"', '\''], ""))
                .collect();
        }

        let is_flag = |word: &String| word.starts_with('-') && word.parse::<i64>().is_err();
        let mut flags = Self::default();
        let mut words = words.into_iter().peekable();
        while let Some(word) = words.find(is_flag) {
            let (name, value) = match word.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => (&*word, words.next_if(|next| !is_flag(next)).unwrap_or_else(|| "true".to_owned())),
            };
            flags.0.entry(name.trim_start_matches('-').replace('_', "-")).or_default().push(value);
        }
        flags
    }

    pub(crate) fn take_all(&mut self, name: &str) -> Vec<String> {
        self.0.remove(name).unwrap_or_default()
    }

    /// The last one counts.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.take_all(name).pop()
    }

    pub(crate) fn rest(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// Those whose value stands in the manifest.
pub(crate) fn variables(container: &Value) -> BTreeMap<&str, &str> {
    container["env"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|one| one["name"].as_str().zip(one["value"].as_str()))
        .collect()
}
