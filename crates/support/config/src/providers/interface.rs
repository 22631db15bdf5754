//! What the rest of Ostler asks of a provider's settings. Each file of this folder answers for one type of provider.

use crate::configuration::Overrides;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Place;
use crate::reader::file::File;
use crate::reader::settings::Settings;
use crate::reader::yaml::Node;
use crate::requirements::PriceConfig;
use ostler_model::ProviderId;
use serde_json::{Value as Json, json};
use std::path::{Path, PathBuf};

/// The settings of one type of provider.
pub(crate) trait ProviderSettings {
    /// The setting `site`, which marks the machines of this Ostler. It defaults to the provider's name.
    fn site(&mut self) -> Option<&mut String>;

    /// The settings that decide which machines the provider finds. A reload that changes this text is refused while the
    /// provider has machines.
    fn identity(&self, name: &ProviderId) -> String;

    /// The same for a restart, in words for users. Stores keep this text, so it must not change between releases. It leaves
    /// out how the provider is reached, which may differ between `ostler run` in a cluster and `ostler down` on a laptop.
    fn stored_identity(&self, name: &ProviderId, store: &Path) -> String;

    /// How far Ostler can trust the provider's list of machines.
    fn machines(&self) -> MachineTraits;

    /// Sets the defaults that depend on the rest of the configuration.
    fn fill_defaults(&mut self, _section: &ProviderSection<'_>) {}

    /// Reports the mistakes that the types of the settings cannot express. `at` is the provider's section.
    fn check(&self, _at: &Cursor<'_>) {}

    /// Reports the mistakes in the `template` of a pool.
    fn check_template(&self, _pool: &PoolTemplate<'_>) {}

    /// All that determines what the machines of a pool with this template are. Machines carry a hash of it, and are
    /// replaced when it changes, so it must not change between releases.
    fn launch_hash_input(&self, template: Json) -> Json {
        json!({ "template": template })
    }

    /// Where instance types and prices come from, if the provider's pools may have `requirements`.
    fn prices(&self) -> Option<&PriceConfig> {
        None
    }

    /// Changes the settings so that a running Ostler does not see the machines of a trial. Returns `false` if that is impossible.
    fn isolate(&mut self, _trial: &Trial<'_>) -> bool {
        false
    }
}

/// How far Ostler can trust a provider's list of machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineTraits {
    /// Another cluster with the same `site` could have machines with the same tags there. This cannot happen to machines in
    /// a group that the configuration names, in the workload's own cluster, or in a locked directory.
    pub may_be_shared: bool,
    /// The list can be incomplete without an error.
    pub may_be_omitted: bool,
    /// The machines have no tags, so they are found only as long as their pool is configured.
    pub are_found_by_pool: bool,
    /// An Ostler on another host can list the same machines.
    pub are_reachable_from_other_hosts: bool,
}

impl MachineTraits {
    /// Tagged machines in an account that other clusters may use too. This is the cautious choice for a new provider.
    pub(crate) const CLOUD: Self = Self {
        may_be_shared: true,
        may_be_omitted: true,
        are_found_by_pool: false,
        are_reachable_from_other_hosts: true,
    };

    /// Objects of the workload's own Kubernetes cluster, whose API server returns complete lists.
    pub(crate) const KUBERNETES: Self = Self { may_be_shared: false, may_be_omitted: false, ..Self::CLOUD };
}

/// The section of one provider in a file.
pub(crate) struct ProviderSection<'a> {
    pub(crate) name: &'a str,
    pub(crate) at: &'a Cursor<'a>,
    /// The file of the store.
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
            *working_dir = self.at.file.resolve(".");
        }
    }
}

/// The `template` of one pool in a file.
pub(crate) struct PoolTemplate<'a> {
    pub(crate) template: &'a Cursor<'a>,
    /// The pool's section, where a missing setting is reported.
    pub(crate) at: &'a Cursor<'a>,
    /// A pool with `max: 0` launches nothing, so its template may be incomplete.
    pub(crate) may_launch: bool,
}

/// Reads the template that a provider was given as JSON, by the rules that apply in a file. Serde cannot do this for
/// settings whose types are written in another way in a file than in the store, such as durations and taints.
pub(crate) fn read_template<T: Settings>(template: &Json) -> Result<T, String> {
    let overrides = Overrides::default();
    let file = File::new(Path::new("template"), "", &|_| None, &overrides);
    // Required settings are only demanded of a section that exists.
    let empty = json!({});
    let node = Node::of_json(if template.is_null() { &empty } else { template }, Place::START);
    let mut at = Cursor::root(&file, Some(&node));
    at.key = "template";
    let settings = at.section(None);

    if let Err(problems) = file.verdict() {
        let messages: Vec<String> = problems.all.into_iter().map(|problem| problem.message).collect();
        return Err(messages.join("; "));
    }
    Ok(settings.expect("a section that cannot be read causes an error"))
}

/// A trial of a provider by `ostler check`, with real machines.
pub(crate) struct Trial<'a> {
    /// A temporary directory.
    pub(crate) scratch: &'a Path,
    /// The provider is opened for the second time, as if Ostler had restarted.
    pub(crate) is_restarted: bool,
}

/// The usual [`ProviderSettings::stored_identity`].
pub(crate) fn type_and_site(kind: &str, site: &str) -> String {
    format!("`type: {kind}` and `site: {site}`")
}
