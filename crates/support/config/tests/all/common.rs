//! Helpers that load a configuration from a text, and compare the result with an expectation.

use expect_test::Expect;
use ostler_config::{Diagnostics, Loaded, Overrides, load, load_ray};
use std::path::Path;

/// An environment of these variables.
pub(crate) fn env(variables: &[(&str, &str)]) -> impl Fn(&str) -> Option<String> {
    let variables: Vec<(String, String)> =
        variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    move |name| variables.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone())
}

pub(crate) fn ray_in(text: &str, variables: &[(&str, &str)]) -> Result<Loaded, Diagnostics> {
    load_ray(text, Path::new("cluster.yaml"), &env(variables), &Overrides::default())
}

pub(crate) fn general(text: &str) -> Result<Loaded, Diagnostics> {
    let read = |path: &Path| match path.to_str() {
        Some("cluster.yaml") => Ok(include_str!("../data/minimal.yaml").to_owned()),
        Some("bad.yaml") => Ok("cluster_name: [\n".to_owned()),
        _ => Err("no such file".to_owned()),
    };
    load(text, Path::new("ostler.yaml"), &env(&[("HOME", "/home/me")]), &read, &Overrides::default())
}

/// Compares the errors, the warnings, or `fine` if there are none.
pub(crate) fn check(loaded: Result<Loaded, Diagnostics>, expected: Expect) {
    let said = match loaded {
        Err(errors) => errors.to_string(),
        Ok(loaded) if loaded.warnings.is_empty() => "fine".to_owned(),
        Ok(loaded) => loaded.warnings.iter().map(|warning| format!("{warning}\n")).collect(),
    };
    expected.assert_eq(&said);
}
