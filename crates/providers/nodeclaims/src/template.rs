//! Parses the `template` of a pool: the user's settings, and two keys that the daemon adds for the provider.

use ostler_config::NodeClaimsTemplate;
use ostler_model::{FailureClass, Offering};
use ostler_provider::{LaunchSpec, ProviderError};
use serde_json::Value;

const ALTERNATIVES: &str = "alternatives";
const REPLACE_OUTDATED: &str = "replace_outdated";

/// The parsed template of a pool.
#[derive(Debug)]
pub(crate) struct Template {
    pub(crate) settings: NodeClaimsTemplate,
    /// Other instance types that the cloud may launch. [`allow_alternatives`] sets them.
    pub(crate) alternatives: Vec<String>,
    /// Whether the pool's workload has `replace_outdated`, which replaces nodes that were launched with older settings.
    /// [`enable_replace_outdated`] sets this.
    pub(crate) replace_outdated: bool,
}

impl Template {
    /// Parses a template. `pool` is only used in the error message.
    pub(crate) fn read(pool: &str, template: &Value) -> Result<Self, ProviderError> {
        let mut settings = template.clone();
        if let Some(settings) = settings.as_object_mut() {
            settings.remove(ALTERNATIVES);
            settings.remove(REPLACE_OUTDATED);
        }
        let settings = NodeClaimsTemplate::from_json(&settings).map_err(|why| {
            ProviderError::new(FailureClass::Permanent, "OSTLER-P620", format!("pool {pool}: {why}"))
        })?;

        let alternatives = template[ALTERNATIVES].as_array().into_iter().flatten();
        Ok(Self {
            settings,
            alternatives: alternatives.filter_map(Value::as_str).map(str::to_owned).collect(),
            replace_outdated: template[REPLACE_OUTDATED] == true,
        })
    }
}

/// Allows the cloud to launch the instance type of one of `alternatives` instead of the requested one, if that has more
/// capacity. The launch keeps only the labels that all alternatives share, since the others would rule some out.
pub fn allow_alternatives(spec: &mut LaunchSpec, alternatives: &[Offering]) {
    if alternatives.is_empty() {
        return;
    }
    spec.labels.retain(|key, value| alternatives.iter().all(|other| other.labels.get(key) == Some(&*value)));
    spec.template[ALTERNATIVES] = alternatives.iter().map(|other| other.instance_type.as_str()).collect();
}

/// Records in a pool's template that its workload has the setting `replace_outdated`.
pub fn enable_replace_outdated(template: &mut Value) {
    if let Some(template) = template.as_object_mut() {
        template.insert(REPLACE_OUTDATED.to_owned(), true.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn template() -> Value {
        json!({"node_class": {"group": "g", "kind": "K", "name": "n"}, "node_pool": {"name": "general"}})
    }

    #[test]
    fn the_daemons_keys_are_read_beside_the_settings() {
        let plain = Template::read("p", &template()).expect("it is valid");
        assert!(!plain.replace_outdated && plain.alternatives.is_empty());
        assert!(plain.settings.node_pool.as_ref().is_some_and(|origin| origin.renew_drifted));

        let mut extended = template();
        enable_replace_outdated(&mut extended);
        extended[ALTERNATIVES] = json!(["m6a.large"]);
        let extended = Template::read("p", &extended).expect("it is valid");
        assert!(extended.replace_outdated);
        assert_eq!(extended.alternatives, ["m6a.large"]);
        assert_eq!(extended.settings, plain.settings);
    }

    #[test]
    fn a_missing_node_class_is_named() {
        let error = Template::read("p", &Value::Null).expect_err("it has no node class");
        assert_eq!(error.code, "OSTLER-P620");
        assert_eq!(error.message, "pool p: `template.node_class` is required");
    }
}
