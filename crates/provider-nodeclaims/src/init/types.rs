//! What `--instance-types` says, and how the converted file gets at it.

use ostler_catalogue::Prices;
use ostler_config::write_settings;
use serde_json::json;
use std::sync::Arc;

/// Where Karpenter's chart serves its metrics.
const USUAL_URL: &str = "http://karpenter.kube-system:8080/metrics";
/// A longer table is not copied into the file, because that must fit into a ConfigMap.
const COPIED_BYTES_MAX: usize = 8_000;

/// Instance types and their prices.
#[derive(Debug, Clone)]
pub struct InstanceTypes {
    pub(super) prices: Arc<Prices>,
    /// A URL or a path.
    origin: String,
    /// The table, if it is copied.
    copy: Option<String>,
}

impl InstanceTypes {
    /// Reads Karpenter's metrics or a table. `origin` is the URL or the absolute path that `text` is from.
    ///
    /// # Errors
    /// There are no prices, or a line of the table is invalid. The text says which.
    pub fn read(origin: &str, text: &str) -> Result<Self, String> {
        let prices = Prices::read(text)?;
        let is_copied = !origin.contains("://") && !prices.is_complete && text.len() <= COPIED_BYTES_MAX;
        Ok(Self {
            prices: prices.into(),
            origin: origin.to_owned(),
            copy: is_copied.then(|| text.to_owned()),
        })
    }

    /// What is doubtful in the table.
    pub fn warnings(&self) -> &[String] {
        &self.prices.warnings
    }

    /// A table that people wrote is also their choice of types.
    pub(super) const fn is_choice(&self) -> bool {
        self.copy.is_some()
    }
}

/// The provider's section. `are_built_in`: Ostler knows the types of all pools.
pub(super) fn provider(types: Option<&InstanceTypes>, are_built_in: bool, notes: &mut Vec<String>) -> String {
    let mut settings = json!({ "type": "nodeclaims" });
    let usual = format!(
        "Live prices come from {USUAL_URL}, which works only inside the cluster. Correct `prices_url` if Karpenter is elsewhere"
    );
    match types {
        Some(InstanceTypes { copy: Some(_), .. }) => {}
        Some(InstanceTypes { origin, .. }) if origin.contains("://") => {
            settings["prices_url"] = origin.as_str().into();
            if ["//127.", "//localhost", "//[::1]"].iter().any(|host| origin.contains(host)) {
                notes.push(format!(
                    "`prices_url` works only on this host. Inside the cluster, set it to {USUAL_URL}"
                ));
            }
        }
        Some(InstanceTypes { origin, .. }) if !are_built_in => {
            settings["prices_file"] = origin.as_str().into();
            notes.push("The instance types are too many to copy. Inside the cluster, mount `prices_file` or set `prices_url`".to_owned());
        }
        _ if are_built_in => {
            settings["prices_url"] = USUAL_URL.into();
            notes.push(usual);
            notes.extend(types.map(|_| {
                "The prices of --instance-types are not copied. To use them, set `prices_file`".to_owned()
            }));
        }
        _ => {}
    }
    let mut text = String::from("providers:\n  karpenter:\n");
    write_settings(&mut text, &settings, 4);
    if let Some(table) = types.and_then(|types| types.copy.as_ref()) {
        text.push_str("    prices: |\n");
        let is_break =
            |c: char| c.is_control() && c != '\t' || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}');
        let lines = table.split(['\n', '\r']).map(|line| line.replace(is_break, " ").trim().to_owned());
        text.extend(lines.filter(|line| !line.is_empty()).map(|line| format!("      {line}\n")));
    }
    text
}
