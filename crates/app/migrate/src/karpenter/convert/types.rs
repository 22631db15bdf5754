//! What `--instance-types` says, and how the converted file gets at it.

use crate::karpenter::service::{self, USUAL_URL};
use ostler_catalogue::{AWS, Prices};
use ostler_config::write_settings;
use serde_json::{Value, json};
use std::sync::Arc;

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

    /// The table of a provider. Where Ostler knows the cloud's types, it only corrects them.
    pub(super) fn of_provider(text: &str, are_built_in: bool) -> Result<Self, String> {
        let copy = (!are_built_in).then(|| text.to_owned());
        Ok(Self { prices: Prices::read(text)?.into(), origin: String::new(), copy })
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
pub(super) fn provider(
    types: Option<&InstanceTypes>,
    are_built_in: bool,
    objects: &[Value],
    notes: &mut Vec<String>,
) -> String {
    let mut settings = json!({ "type": "nodeclaims" });
    let found = objects.iter().find_map(service::metrics_url);
    let url = found.as_deref().unwrap_or(USUAL_URL);
    let doubt = if found.is_some() { "" } else { ". Correct `prices_url` if Karpenter is elsewhere" };
    let usual = format!("Live prices come from {url}, which works only inside the cluster{doubt}");
    let mut node_pools = objects.iter().filter(|object| object["kind"] == "NodePool");
    let is_auto_mode =
        node_pools.all(|one| one["spec"]["template"]["spec"]["nodeClassRef"]["group"] == AWS[1]);
    match types {
        Some(InstanceTypes { copy: Some(_), .. }) => {}
        Some(InstanceTypes { origin, .. }) if origin.contains("://") => {
            settings["prices_url"] = origin.as_str().into();
            if ["//127.", "//localhost", "//[::1]"].iter().any(|host| origin.contains(host)) {
                notes.push(format!(
                    "`prices_url` works only on this host. Inside the cluster, set it to {url}"
                ));
            }
        }
        Some(InstanceTypes { origin, .. }) if !are_built_in => {
            settings["prices_file"] = origin.as_str().into();
            notes.push("The instance types are too many to copy. Inside the cluster, mount `prices_file` or set `prices_url`".to_owned());
        }
        _ if is_auto_mode && found.is_none() => notes.push(
            "EKS Auto Mode exports no prices, so the built-in ones of us-east-1 apply. For others, set `prices_file`".to_owned(),
        ),
        _ if are_built_in => {
            settings["prices_url"] = url.into();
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
