//! The [`ProviderSettings`] trait, which the settings of every type of provider implement, and its argument types.
//!
//! A provider lists, launches and terminates machines. A *store* is where Ostler saves its state, and a pool's
//! `template` holds the provider's settings for launching that pool's machines. A [`Cursor`] is a position in
//! the YAML file, and collects the errors and warnings that are reported there.

use crate::configuration::Overrides;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Location;
use crate::reader::file::SourceFile;
use crate::reader::settings::Settings;
use crate::reader::yaml::Node;
use crate::requirements::PriceConfig;
use ostler_model::ProviderId;
use serde_json::{Value as Json, json};
use std::path::{Path, PathBuf};

/// The settings of one type of provider.
pub(crate) trait ProviderSettings {
    /// The `site` setting, a tag that marks the machines of this installation of Ostler. It is mutable so that the
    /// caller can fill in its default, the provider's name. `None` if this type of provider has no such setting.
    fn site_mut(&mut self) -> Option<&mut String>;

    /// A fingerprint of the settings that determine which machines the provider lists. A reload that changes it is
    /// rejected while the provider has machines.
    fn identity(&self, name: &ProviderId) -> String;

    /// Like [`identity`](Self::identity), but compared across restarts and shown to users. Stores save this text, so it
    /// must not change between releases. It omits the connection settings, which may differ between `ostler run` in a
    /// cluster and `ostler down` on a laptop.
    fn stored_identity(&self, name: &ProviderId, store: &Path) -> String;

    /// What Ostler may assume about the provider's list of machines.
    fn listing_properties(&self) -> ListingProperties;

    /// Sets the defaults that depend on the rest of the configuration.
    fn fill_defaults(&mut self, _section: &ProviderSection<'_>) {}

    /// Reports errors that the types of the settings cannot express. The cursor points at the provider's section.
    fn check(&self, _cursor: &Cursor<'_>) {}

    /// Reports errors in the `template` of a pool.
    fn check_template(&self, _pool: &PoolTemplate<'_>) {}

    /// The input of the launch hash: all settings whose change makes a machine with this template outdated (drifted).
    /// Machines carry the hash, so the result must not change between releases.
    fn launch_hash_input(&self, template: Json) -> Json {
        json!({ "template": template })
    }

    /// The sources of instance types and prices. `None` if this type of provider does not support `requirements`.
    fn prices(&self) -> Option<&PriceConfig> {
        None
    }

    /// Changes the settings so that a running Ostler does not see the machines that a [`Trial`] launches. Returns
    /// `false` if this type of provider cannot do that.
    fn isolate_for_trial(&mut self, _trial: &Trial<'_>) -> bool {
        false
    }
}

/// What Ostler may assume about a provider's list of machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListingProperties {
    /// Another cluster with the same `site` could have machines with the same tags in this provider. That is impossible
    /// for the node groups that an `externalgrpc` pool names, for objects in the scaled Kubernetes cluster itself, and
    /// for local processes, whose state directory is locked.
    pub may_be_shared: bool,
    /// The list can be incomplete without an error.
    pub may_be_incomplete: bool,
    /// The machines have no tags, so they are found only as long as their pool is configured.
    pub are_found_by_pool: bool,
    /// An Ostler on another host can list the same machines.
    pub are_reachable_from_other_hosts: bool,
}

impl ListingProperties {
    /// Tagged machines in an account that other clusters may use too. This is the cautious choice for a new provider.
    pub(crate) const CLOUD: Self = Self {
        may_be_shared: true,
        may_be_incomplete: true,
        are_found_by_pool: false,
        are_reachable_from_other_hosts: true,
    };

    /// Objects of the workload's own Kubernetes cluster, whose API server returns complete lists.
    pub(crate) const KUBERNETES: Self =
        Self { may_be_shared: false, may_be_incomplete: false, ..Self::CLOUD };
}

/// The context for validating one provider, and for filling in its defaults.
pub(crate) struct ProviderSection<'a> {
    /// The NAME in `providers.NAME`.
    pub(crate) name: &'a str,
    /// Points at the provider's section.
    pub(crate) cursor: &'a Cursor<'a>,
    /// The path of the store.
    pub(crate) store: &'a Path,
}

impl ProviderSection<'_> {
    /// Sets an unset `state_dir` to `STORE-NAME`, beside the store `STORE.db`.
    pub(crate) fn fill_state_dir(&self, state_dir: &mut PathBuf) {
        if state_dir.as_os_str().is_empty() {
            let mut path = self.store.with_extension("").into_os_string();
            path.push(format!("-{}", self.name));
            *state_dir = path.into();
        }
    }

    /// Sets an unset `working_dir` to the directory of the configuration file.
    pub(crate) fn fill_working_dir(&self, working_dir: &mut PathBuf) {
        if working_dir.as_os_str().is_empty() {
            *working_dir = self.cursor.file.resolve_path(".");
        }
    }
}

/// The context for validating the `template` of one pool.
pub(crate) struct PoolTemplate<'a> {
    pub(crate) template: &'a Cursor<'a>,
    /// Points at the pool's section, where a missing setting is reported.
    pub(crate) cursor: &'a Cursor<'a>,
    /// `false` for a pool with `max: 0`. It launches nothing, so its template may be incomplete.
    pub(crate) may_launch: bool,
}

/// Reads a template that a provider received as JSON, by the same rules as in a file. Serde cannot be used for types
/// that are written differently in a file and in the store, such as durations and taints.
///
/// # Errors
/// The messages of all problems, separated by semicolons.
pub(crate) fn read_template<T: Settings>(template: &Json) -> Result<T, String> {
    let overrides = Overrides::default();
    let file = SourceFile::new(Path::new("template"), "", &|_| None, &overrides);
    // Replace `null` with an empty section, because missing settings are only reported for a section that exists.
    let empty = json!({});
    let node = Node::from_json(if template.is_null() { &empty } else { template }, Location::START);
    let mut cursor = Cursor::root(&file, Some(&node));
    cursor.key = "template";
    let settings: Option<T> = cursor.read_section();

    if let Err(diagnostics) = file.into_result() {
        let messages: Vec<String> =
            diagnostics.all.into_iter().map(|diagnostic| diagnostic.message).collect();
        return Err(messages.join("; "));
    }
    Ok(settings.expect("a section that cannot be read causes an error"))
}

/// A trial launch, in which `ostler check --live --launch` tests a provider with real machines.
pub(crate) struct Trial<'a> {
    /// A temporary directory.
    pub(crate) scratch: &'a Path,
    /// The provider is opened for the second time, as if Ostler had restarted.
    pub(crate) is_restarted: bool,
}

/// Formats the [`ProviderSettings::stored_identity`] of a provider that is identified by its type and its site.
pub(crate) fn type_and_site(kind: &str, site: &str) -> String {
    format!("`type: {kind}` and `site: {site}`")
}
