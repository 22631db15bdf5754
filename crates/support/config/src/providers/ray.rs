//! The settings of the `ray` provider, which launches machines through one of Ray's Python node providers. Ostler
//! runs the node provider in a Python subprocess.
//!
//! As a default, "the provider's name" is the NAME in `providers.NAME`; it is unrelated to the setting `provider`. The
//! *store* is the SQLite file with Ostler's state.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::install::{InstallTemplate, LoginConfig};
use super::interface::{ListingProperties, PoolTemplate, ProviderSection, ProviderSettings, type_and_site};
use crate::reader::cursor::Cursor;
use crate::reader::settings::{Range, settings};
use crate::reader::value::{Environment, Value};
use crate::service::DAY;
use ostler_model::{Millis, ProviderId};
use serde_json::{Value as Json, json};
use std::fmt;
use std::path::{Path, PathBuf};

settings! {
    /// Launches machines through one of Ray's node providers: for a cloud that `ray up` supports, or a Python class of
    /// your own. Needs Ray on this host. See `docs/guides/ray.md`.
    struct RayNodeProviderConfig("providers.NAME (type: ray)") {
        /// The `provider` section of a Ray cluster file, such as `{type: aws, region: us-west-2}`.
        provider: RedactedJson = required;
        /// The cluster's name, by which the node provider tags its machines.
        cluster_name: String = ("the provider's name");
        /// SSH settings for connecting to new machines.
        login: LoginConfig = flat;
        /// A Python interpreter that has Ray installed. Ostler runs the node provider with it.
        python: Option<String> = ("the one that `ray` runs with");
        /// Environment variables to add to Ostler's own for the node provider.
        environment: Environment = ("none");
        /// How long a call to the node provider may take before Ostler restarts the Python subprocess that runs it.
        timeout: Millis [100..=DAY] = "2min";
        /// How long a launched machine may be missing from the node provider's `non_terminated_nodes`. After that, it
        /// counts as lost and is replaced.
        appears_within: Millis [0..=DAY] = "30s";
        /// How long a terminated machine may stay in the node provider's `non_terminated_nodes`.
        gone_within: Millis [0..=DAY] = "10min";
        /// A tag value that identifies the machines of this Ostler installation. Set it if several installations use
        /// the same cluster name.
        site: String = ("the provider's name");
        /// Directory for logs, and for the records of launches, installations and tags, which must survive a restart.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
    }

    /// A pool's launch settings for the node provider, and the commands that install and start its workers.
    struct RayNodesTemplate("workloads.NAME.pools.POOL.template (provider type: ray)") {
        /// The launch settings, as in the `node_config` of a Ray cluster file.
        node_config: Json = ("the node provider's defaults");
        /// Files to copy and commands to run after a machine boots.
        install: InstallTemplate = flat;
    }
}

/// The provider's identity, which must not change while it has machines, consists of its `site` tag and the cluster's
/// name.
impl ProviderSettings for RayNodeProviderConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("ray {} {}", self.site, self.cluster_name)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        format!("{} in cluster {}", type_and_site("ray", &self.site), self.cluster_name)
    }

    fn listing_properties(&self) -> ListingProperties {
        ListingProperties::CLOUD
    }

    fn fill_defaults(&mut self, section: &ProviderSection<'_>) {
        if self.cluster_name.is_empty() {
            section.name.clone_into(&mut self.cluster_name);
        }
        section.fill_state_dir(&mut self.state_dir);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        pool.template.check_section::<RayNodesTemplate>();
    }

    /// The settings whose change makes running machines outdated.
    fn launch_hash_input(&self, template: Json) -> Json {
        json!({ "provider": self.provider.0, "template": template })
    }
}

/// A section that is passed on as JSON. It may contain secrets, so `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct RedactedJson(pub Json);

impl fmt::Debug for RedactedJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

impl Value for RedactedJson {
    fn description() -> String {
        "a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        json!({ "type": "object" })
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        match cursor.entries() {
            Some(_) => Json::read(cursor).map(Self),
            None => cursor.mismatch("a section", "write `{type: aws, region: us-west-2}`"),
        }
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}
