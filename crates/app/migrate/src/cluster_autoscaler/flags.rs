//! Parses Cluster Autoscaler's flags from the `command` and `args` of its container.

use ostler_kube_client::fields::text;
use serde_json::Value;
use std::collections::BTreeMap;

/// The most bytes that references to variables may expand to in total. Linux allows a command line of about this size.
const EXPANDED_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The values of each flag, by its name without dashes in front. Reading a flag removes it, so that the unconverted
/// flags can be reported.
#[derive(Debug, Default)]
pub(crate) struct Flags(BTreeMap<String, Vec<String>>);

impl Flags {
    /// Parses the flags of a container. Fails if its references to variables are nested or expand to too much text.
    pub(crate) fn parse(container: &Value) -> Result<Self, String> {
        let variables = variables(container);
        let mut bytes_left = EXPANDED_BYTES_MAX;
        let mut words = Vec::new();
        for word in ["command", "args"].iter().filter_map(|key| container[key].as_array()).flatten() {
            words.push(expand(&text(word), &variables, &mut bytes_left)?);
        }

        // With `sh -c SCRIPT`, the flags are in the script.
        if let [_shell, option, script] = &words[..]
            && option == "-c"
        {
            words = script
                .split_whitespace()
                .filter(|word| *word != "\\")
                .map(|word| word.replace(['"', '\''], ""))
                .collect();
        }

        // A flag is `--name=value`, `--name value`, or `--name` for true. A negative number is a value.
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
        Ok(flags)
    }

    /// Removes a flag, and returns all of its values in order.
    pub(crate) fn take_all(&mut self, name: &str) -> Vec<String> {
        self.0.remove(name).unwrap_or_default()
    }

    /// Removes a flag, and returns its last value.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.take_all(name).pop()
    }

    /// The names of the flags that have not been read.
    pub(crate) fn rest(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// Replaces each `$(NAME)` of a known variable once, and subtracts the inserted bytes from `bytes_left`.
///
/// Nested references are an error, because variables that refer to each other could double the text with every step.
fn expand(word: &str, variables: &BTreeMap<&str, &str>, bytes_left: &mut usize) -> Result<String, String> {
    let mut parts = word.split("$(");
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    // Whether an earlier `$(` is still open, as the outer one is in `$(FLAG_$(NAME))`.
    let mut is_in_reference = false;

    for part in parts {
        let Some((name, rest)) = split_reference(part, variables) else {
            is_in_reference = part.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
            expanded.extend(["$(", part]);
            continue;
        };

        let value = variables[name];
        *bytes_left =
            bytes_left.checked_sub(value.len()).ok_or("its variables make its command line too long")?;
        if is_in_reference || value.split("$(").skip(1).any(|part| split_reference(part, variables).is_some())
        {
            return Err(format!(
                "its command line has nested references to variables at $({name}); write the value out"
            ));
        }
        expanded.extend([value, rest]);
    }
    Ok(expanded)
}

/// Splits the text after a `$(` into the variable's name and the text after the `)`. `None` if the variable is unknown.
fn split_reference<'t>(text: &'t str, variables: &BTreeMap<&str, &str>) -> Option<(&'t str, &'t str)> {
    text.split_once(')').filter(|(name, _)| variables.contains_key(name))
}

/// The container's environment variables that have a literal `value`.
pub(crate) fn variables(container: &Value) -> BTreeMap<&str, &str> {
    container["env"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|variable| variable["name"].as_str().zip(variable["value"].as_str()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn nodes(argument: &str, variables: &[(String, String)]) -> Result<Option<String>, String> {
        let env: Vec<Value> =
            variables.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
        Ok(Flags::parse(&json!({"args": [format!("--nodes={argument}")], "env": env}))?.take("nodes"))
    }

    #[test]
    fn references_to_variables_are_replaced_once() {
        let variables = [("MAX".into(), "5".into()), ("GROUP".into(), "a$(date)".into())];
        let expanded = nodes("$(MIN):$(MAX):$(GROUP)$(", &variables);
        assert_eq!(expanded, Ok(Some("$(MIN):5:a$(date)$(".to_owned())));
    }

    #[test]
    fn nested_and_huge_references_are_refused() {
        let doubling = |n: usize| (format!("V{n:02}"), format!("$(V{0:02})$(V{0:02})", n + 1));
        let variables: Vec<_> = (0..64).map(doubling).chain([("BIG".into(), "x".repeat(100_000))]).collect();

        for (argument, why) in
            [("$(V00)", "nested"), ("$(A_$(BIG))", "nested"), (&"$(BIG)".repeat(100_000), "too long")]
        {
            assert!(nodes(argument, &variables).is_err_and(|error| error.contains(why)), "{why}");
        }
    }
}
