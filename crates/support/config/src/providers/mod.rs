//! The `providers` section of `ostler.yaml`. A provider lists, launches and terminates machines. Each type of provider
//! has a module here, which declares its settings and implements [`ProviderSettings`] for them.
//!
//! A pool's `template` holds the provider's settings for launching that pool's machines. The *store* is where Ostler
//! saves its state.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

pub(crate) mod aws;
pub(crate) mod cluster_api;
pub(crate) mod custom;
mod exec;
mod external_grpc;
pub(crate) mod install;
pub(crate) mod interface;
mod kuberay;
pub(crate) mod kwok;
pub(crate) mod nodeclaims;
pub(crate) mod pods;
mod process;
pub(crate) mod ray;
mod slurm;
pub(crate) mod ssh;
mod webhook;

pub use aws::{AwsConfig, AwsLaunch, AwsTemplate, CapacityType};
pub use cluster_api::{ClusterApiConfig, ClusterApiTemplate};
pub use custom::{CallsConfig, Url};
pub use exec::ExecConfig;
pub use external_grpc::ExternalGrpcConfig;
pub use install::{InstallTemplate, LoginConfig};
pub use interface::ListingProperties;
pub use kuberay::KubeRayConfig;
pub use kwok::{KwokConfig, KwokTemplate};
pub use nodeclaims::{NodeClaimsConfig, NodeClaimsTemplate, NodeClass, NodePoolOrigin};
pub use pods::{PodsConfig, PodsTemplate};
pub use process::{ProcessConfig, ProcessTemplate};
pub use ray::{RayNodeProviderConfig, RedactedJson};
pub use slurm::{SlurmConfig, SlurmTemplate};
pub use ssh::SshConfig;
pub use webhook::WebhookConfig;

use crate::hash::launch_hash;
use crate::reader::settings::{one_of, settings};
use crate::requirements::PriceConfig;
use crate::service::DAY;
use interface::{PoolTemplate, ProviderSection, ProviderSettings, Trial};
use ostler_model::{Millis, ProviderId};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) type Providers = BTreeMap<ProviderId, ProviderConfig>;

one_of! {
    /// The settings of a provider, selected by its `type`.
    enum ProviderConfig: ProviderSettings by "type" with CallLimits {
        Aws(AwsConfig) = "aws";
        ClusterApi(ClusterApiConfig) = "cluster-api";
        Exec(ExecConfig) = "exec";
        ExternalGrpc(ExternalGrpcConfig) = "externalgrpc";
        KubeRay(KubeRayConfig) = "kuberay";
        Kwok(KwokConfig) = "kwok";
        NodeClaims(NodeClaimsConfig) = "nodeclaims";
        Pods(PodsConfig) = "pods";
        Process(ProcessConfig) = "process", once "local";
        Ray(RayNodeProviderConfig) = "ray";
        Slurm(SlurmConfig) = "slurm";
        Ssh(SshConfig) = "ssh";
        Webhook(WebhookConfig) = "webhook";
    }
    not yet: "azure" "gcp" "kubernetes",
        "for Ray, use `type: ray`; for nodes of Kubernetes, `nodeclaims` or `cluster-api`. `docs/providers/README.md` compares all types"
}

settings! {
    /// Rate limits for the calls to a provider of any type. If the provider throttles calls, Ostler slows down by
    /// itself.
    #[derive(Default)]
    struct CallLimits("providers.NAME") {
        /// Maximum number of calls per second. Further calls wait.
        max_calls_per_second: Option<u32> [1..=10_000] = ("no limit");
        /// Maximum number of launches and terminations in progress. Further ones wait.
        max_concurrent_calls: Option<u32> [1..=10_000] = ("64");
        /// How long a call to this provider may take before it counts as failed.
        deadline: Option<Millis> [100..=DAY] = ("see `deadlines`");
    }
}

impl ProviderConfig {
    /// A fingerprint of the settings that determine which machines the provider lists. A reload must not change it
    /// while the provider has machines.
    pub fn identity(&self, name: &ProviderId) -> String {
        self.settings().identity(name)
    }

    /// The part of [`identity`](Self::identity) that is saved in the store, and must stay the same across restarts.
    pub fn stored_identity(&self, name: &ProviderId, store: &Path) -> String {
        self.settings().stored_identity(name, store)
    }

    /// What Ostler may assume about the provider's list of machines.
    pub fn listing_properties(&self) -> ListingProperties {
        self.settings().listing_properties()
    }

    /// The sources of instance types and prices. `None` if this type of provider does not support `requirements`.
    pub fn prices(&self) -> Option<&PriceConfig> {
        self.settings().prices()
    }

    /// A copy of the provider for a trial, in which `ostler check --live --launch` launches real machines. A running
    /// Ostler does not see the copy's machines. `None` if this type cannot be isolated. `scratch` is a temporary
    /// directory, and `is_restarted` selects the second half of the trial, which simulates a restart.
    pub fn isolated_for_trial(&self, scratch: &Path, is_restarted: bool) -> Option<Self> {
        let mut provider = self.clone();
        let is_isolated = provider.settings_mut().isolate_for_trial(&Trial { scratch, is_restarted });
        is_isolated.then_some(provider)
    }

    /// Validates the combination of settings, and fills in the defaults that depend on the rest of the configuration.
    pub(crate) fn complete(&mut self, section: &ProviderSection<'_>) {
        let settings = self.settings_mut();
        // `site` is the tag that marks the machines of this installation. It defaults to the provider's name.
        if let Some(site) = settings.site_mut()
            && site.is_empty()
        {
            section.name.clone_into(site);
        }
        if let Some(prices) = settings.prices() {
            prices.check(section.cursor);
        }
        settings.check(section.cursor);
        settings.fill_defaults(section);
    }
}

/// Validates the template of a pool, and returns the pool's launch hash: a hash of the settings whose change makes its
/// machines outdated. `provider` is `None` if the pool names an unknown provider.
pub(crate) fn check_template(provider: Option<&ProviderConfig>, pool: &PoolTemplate<'_>) -> String {
    let Some(settings) = provider.map(ProviderConfig::settings) else { return launch_hash(&Json::Null) };
    settings.check_template(pool);
    let template = pool.template.node.map_or(Json::Null, |node| node.to_json());
    launch_hash(&settings.launch_hash_input(template))
}
