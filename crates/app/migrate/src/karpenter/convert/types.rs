//! Reads the instance types and prices that the user passes as `--instance-types`, and writes the provider's section of
//! the converted file, which says where Ostler gets them at run time.

use super::offerings::is_auto_mode;
use crate::karpenter::service::{self, DEFAULT_METRICS_URL};
use ostler_catalogue::Prices;
use ostler_config::write_settings;
use serde_json::{Value, json};
use std::sync::Arc;

/// The size of the largest table that is copied into the converted file. The file must fit into a ConfigMap.
const COPIED_BYTES_MAX: usize = 8_000;

/// Instance types and their prices.
#[derive(Debug, Clone)]
pub struct InstanceTypes {
    pub(super) prices: Arc<Prices>,
    /// The URL or path that the types were read from.
    origin: String,
    /// The text of the user's table, if it is copied into the converted file.
    copy: Option<String>,
}

impl InstanceTypes {
    /// Reads Karpenter's metrics or a table. `origin` is the URL or the absolute path that `text` is from.
    ///
    /// # Errors
    /// There are no prices, or a line of the table is invalid.
    pub fn read(origin: &str, text: &str) -> Result<Self, String> {
        let prices = Prices::parse(text)?;
        // Copy only a small table from a local file. `is_complete` marks Karpenter's metrics, which list every type.
        let is_copied = !origin.contains("://") && !prices.is_complete && text.len() <= COPIED_BYTES_MAX;
        let copy = if is_copied { Some(text.to_owned()) } else { None };
        Ok(Self { prices: prices.into(), origin: origin.to_owned(), copy })
    }

    /// Reads the table in a provider's settings. If Ostler has the cloud's types built in, the table only corrects
    /// them.
    pub(super) fn from_provider(text: &str, are_types_built_in: bool) -> Result<Self, String> {
        let copy = if are_types_built_in { None } else { Some(text.to_owned()) };
        Ok(Self { prices: Prices::parse(text)?.into(), origin: String::new(), copy })
    }

    /// The warnings from parsing the table.
    pub fn warnings(&self) -> &[String] {
        &self.prices.warnings
    }

    /// Whether the pools may use only these types. A table that the user wrote is also their choice of types.
    pub(super) const fn restricts_types(&self) -> bool {
        self.copy.is_some()
    }
}

/// Returns the YAML of the `providers` section. `are_types_built_in` is whether Ostler knows the instance types of all
/// pools.
pub(super) fn provider_section(
    types: Option<&InstanceTypes>,
    are_types_built_in: bool,
    objects: &[Value],
    notes: &mut Vec<String>,
) -> String {
    let mut settings = json!({ "type": "nodeclaims" });
    let service_url = objects.iter().find_map(service::metrics_url);
    let url = service_url.as_deref().unwrap_or(DEFAULT_METRICS_URL);
    let are_all_auto_mode = objects.iter().filter(|object| object["kind"] == "NodePool").all(is_auto_mode);

    // Choose the source of the prices.
    match types {
        // The table is appended below.
        Some(InstanceTypes { copy: Some(_), .. }) => {}
        Some(InstanceTypes { origin, .. }) if origin.contains("://") => {
            settings["prices_url"] = origin.as_str().into();
            if ["//127.", "//localhost", "//[::1]"].iter().any(|host| origin.contains(host)) {
                notes.push(format!(
                    "`prices_url` works only on this host. Inside the cluster, set it to {url}"
                ));
            }
        }
        Some(InstanceTypes { origin, .. }) if !are_types_built_in => {
            settings["prices_file"] = origin.as_str().into();
            notes.push("The instance types are too many to copy. Inside the cluster, mount `prices_file` or set `prices_url`".to_owned());
        }
        _ if are_all_auto_mode && service_url.is_none() => notes.push(
            "EKS Auto Mode exports no prices, so the built-in ones of us-east-1 apply. For others, set `prices_file`".to_owned(),
        ),
        _ if are_types_built_in => {
            settings["prices_url"] = url.into();
            let hint = if service_url.is_some() { "" } else { ". Correct `prices_url` if Karpenter is elsewhere" };
            notes.push(format!("Live prices come from {url}, which works only inside the cluster{hint}"));
            if types.is_some() {
                notes.push("The prices of --instance-types are not copied. To use them, set `prices_file`".to_owned());
            }
        }
        _ => {}
    }

    let mut text = String::from("providers:\n  karpenter:\n");
    write_settings(&mut text, &settings, 4);
    if let Some(table) = types.and_then(|types| types.copy.as_ref()) {
        text.push_str("    prices: |\n");
        // Replace the characters that would end the YAML block, or that YAML does not allow in it.
        let is_break =
            |c: char| c.is_control() && c != '\t' || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}');
        let lines = table.split(['\n', '\r']).map(|line| line.replace(is_break, " ").trim().to_owned());
        text.extend(lines.filter(|line| !line.is_empty()).map(|line| format!("      {line}\n")));
    }
    text
}
