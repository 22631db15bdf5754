//! Where machines come from.

pub(crate) mod aws;
pub(crate) mod cluster_api;
pub(crate) mod custom;
pub(crate) mod nodeclaims;
pub(crate) mod pods;
pub(crate) mod slurm;
pub(crate) mod ssh;

use crate::configuration::StoreConfig;
use crate::hash::launch_hash;
use crate::kubernetes::{KwokConfig, KwokTemplate};
use crate::ray::kuberay::KubeRayConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{one_of, settings};
use crate::reader::value::{Address, Command, Environment};
use crate::requirements::PriceConfig;
use crate::service::DAY;
use aws::AwsConfig;
use cluster_api::{ClusterApiConfig, ClusterApiTemplate};
use custom::{CallsConfig, ExecConfig, WebhookConfig};
use nodeclaims::{NodeClaimsConfig, NodeClaimsTemplate};
use ostler_model::{Millis, ProviderId};
use pods::PodsConfig;
use serde_json::{Value as Json, json};
use slurm::SlurmConfig;
use ssh::{RayNodesConfig, RayNodesTemplate, SshConfig, SshTemplate};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) type Providers = BTreeMap<ProviderId, ProviderConfig>;

one_of! {
    /// Where machines come from.
    enum ProviderConfig by "type" with CallLimits {
        Aws(AwsConfig) = "aws";
        ClusterApi(ClusterApiConfig) = "cluster-api";
        Exec(ExecConfig) = "exec";
        ExternalGrpc(ExternalGrpcConfig) = "externalgrpc";
        KubeRay(KubeRayConfig) = "kuberay";
        Kwok(KwokConfig) = "kwok";
        NodeClaims(NodeClaimsConfig) = "nodeclaims";
        Pods(PodsConfig) = "pods";
        Process(ProcessConfig) = "process", once "local";
        Ray(RayNodesConfig) = "ray";
        Slurm(SlurmConfig) = "slurm";
        Ssh(SshConfig) = "ssh";
        Webhook(WebhookConfig) = "webhook";
    }
    not yet: "azure" "gcp" "kubernetes",
        "for Ray, use `type: ray`; for nodes of Kubernetes, `nodeclaims` or `cluster-api`. `docs/providers/README.md` compares all types"
}

settings! {
    /// How often Ostler calls a provider, whatever its type. If the provider answers that this is too often, Ostler slows down
    /// by itself.
    struct CallLimits("providers.NAME") {
        /// Maximum number of calls per second. Further calls wait.
        max_calls_per_second: Option<u32> [1..=10_000] = ("no limit");
        /// Maximum number of launches and terminations in progress. Further ones wait.
        max_concurrent_calls: Option<u32> [1..=10_000] = ("64");
        /// How long a call to this provider may take before it counts as failed.
        deadline: Option<Millis> [100..=DAY] = ("see `deadlines`");
    }

    /// Starts each machine as a group of processes on this host.
    struct ProcessConfig("providers.NAME (type: process)") {
        /// The command that starts a machine: a text for `/bin/sh -c`, or a list of words to run without a shell. It must
        /// stay in the foreground for as long as the machine lives.
        command: Option<Command> = ("each pool sets its own in its `template`");
        /// The user that machines run as, so that their work cannot read Ostler's store and secrets. Ostler must run as
        /// root for this.
        user: Option<String> = ("the user that Ostler runs as");
        /// Environment variables for each machine. From Ostler's own environment it gets only `HOME`, `LANG`, `LC_ALL`,
        /// `LC_CTYPE`, `LD_LIBRARY_PATH`, `LOGNAME`, `PATH`, `SHELL`, `TMPDIR`, `TZ` and `USER`.
        environment: Environment = ("none");
        /// How long a machine may take to stop after SIGTERM before it gets SIGKILL.
        stop_grace: Millis [0..=DAY] = "10s";
        /// Directory for the records and logs of the machines.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
        /// Maximum number of machines, whatever the pools ask for.
        max_machines: u32 [0..=100_000] = 64;
    }

    /// Settings of a pool whose provider has `type: process`. In a Ray cluster file they belong in `node_config`.
    struct ProcessTemplate("workloads.NAME.pools.POOL.template (provider type: process)") {
        /// The command that starts a machine of this pool.
        command: Option<Command> = ("the provider's");
        /// Environment variables to add to those of the provider.
        environment: Environment = ("none");
    }

    /// Uses a server that implements Cluster Autoscaler's external gRPC provider protocol. Each pool is one of its node
    /// groups: `template.group`, or else the group with the pool's name.
    struct ExternalGrpcConfig("providers.NAME (type: externalgrpc)") {
        /// Address of the server.
        address: Address = required;
        /// PEM file with the authorities that may have signed the server's certificate. Turns on TLS.
        ca_file: Option<PathBuf> = ("no TLS");
        /// PEM file with Ostler's own certificate. Requires `key_file`.
        cert_file: Option<PathBuf> = ("none");
        /// PEM file with the private key of `cert_file`.
        key_file: Option<PathBuf> = ("none");
        /// How long a call may take before it counts as failed.
        timeout: Millis [100..=DAY] = "5s";
    }
}

impl ProviderConfig {
    /// What marks the machines of this Ostler.
    pub(crate) fn site(&mut self) -> Option<&mut String> {
        match self {
            Self::Aws(config) => Some(&mut config.site),
            Self::ClusterApi(config) => Some(&mut config.site),
            Self::Exec(config) => Some(&mut config.calls.site),
            Self::NodeClaims(config) => Some(&mut config.site),
            Self::Pods(config) => Some(&mut config.site),
            Self::Ray(config) => Some(&mut config.site),
            Self::Slurm(config) => Some(&mut config.site),
            Self::Ssh(config) => Some(&mut config.site),
            Self::Webhook(config) => Some(&mut config.calls.site),
            Self::ExternalGrpc(_) | Self::KubeRay(_) | Self::Kwok(_) | Self::Process(_) => None,
        }
    }

    /// Where its types and prices come from, if its pools may have `requirements`.
    pub const fn prices(&self) -> Option<&PriceConfig> {
        match self {
            Self::Aws(config) => Some(&config.prices),
            Self::Kwok(config) => Some(&config.prices),
            Self::NodeClaims(config) => Some(&config.prices),
            _ => None,
        }
    }

    /// The same provider with machines that a running Ostler does not see, for a trial; `None` if it cannot be tried in this way.
    /// `again` is for a second look at the trial after a restart: a command finds what it remembered, a webhook must do without.
    pub fn apart(&self, scratch: &Path, again: bool) -> Option<Self> {
        let apart = |calls: &CallsConfig, dir: &str| CallsConfig {
            site: format!("{}-check", calls.site),
            state_dir: scratch.join(dir),
            ..calls.clone()
        };
        match self {
            Self::Exec(config) => {
                Some(Self::Exec(ExecConfig { calls: apart(&config.calls, "command"), ..config.clone() }))
            }
            Self::Webhook(config) => {
                let dir = if again { "restarted" } else { "webhook" };
                Some(Self::Webhook(WebhookConfig { calls: apart(&config.calls, dir), ..config.clone() }))
            }
            Self::Slurm(config) => {
                Some(Self::Slurm(SlurmConfig { site: format!("{}-check", config.site), ..config.clone() }))
            }
            _ => None,
        }
    }
}

#[allow(clippy::derivable_impls, reason = "`settings!` writes the derives")]
impl Default for CallLimits {
    fn default() -> Self {
        Self { max_calls_per_second: None, max_concurrent_calls: None, deadline: None }
    }
}

/// The provider with what depends on other settings.
pub(crate) fn provider(
    name: &str,
    mut provider: ProviderConfig,
    at: &Cursor<'_>,
    store: &StoreConfig,
) -> ProviderConfig {
    if let Some(site) = provider.site().filter(|site| site.is_empty()) {
        name.clone_into(site);
    }
    if let Some(prices) = provider.prices() {
        prices.check(at);
    }
    match provider {
        ProviderConfig::Process(config) => ProviderConfig::Process(process(name, config, at, store)),
        ProviderConfig::ExternalGrpc(config) => {
            if config.cert_file.is_some() != config.key_file.is_some() {
                let message = format!("{at}: `cert_file` and `key_file` must be set together");
                at.file.error(Code::MissingKey, at.key_at, message, "set both or neither");
            }
            ProviderConfig::ExternalGrpc(config)
        }
        ProviderConfig::Exec(config) => ProviderConfig::Exec(custom::exec(name, config, at, &store.path)),
        ProviderConfig::Ray(config) => ProviderConfig::Ray(ssh::ray_nodes(name, config, &store.path)),
        ProviderConfig::Ssh(config) => ProviderConfig::Ssh(ssh::ssh(name, config, &store.path)),
        ProviderConfig::Webhook(config) => {
            ProviderConfig::Webhook(custom::webhook(name, config, at, &store.path))
        }
        ProviderConfig::Aws(_) => {
            aws::check(at);
            provider
        }
        ProviderConfig::Slurm(config) => ProviderConfig::Slurm(slurm::provider(config, at)),
        ProviderConfig::ClusterApi(_)
        | ProviderConfig::KubeRay(_)
        | ProviderConfig::Kwok(_)
        | ProviderConfig::NodeClaims(_)
        | ProviderConfig::Pods(_) => provider,
    }
}

/// Where a provider keeps its state unless `state_dir` is set.
pub(crate) fn beside(store: &Path, name: &str) -> PathBuf {
    let mut path = store.with_extension("").into_os_string();
    path.push(format!("-{name}"));
    path.into()
}

pub(crate) fn process(
    name: &str,
    config: ProcessConfig,
    at: &Cursor<'_>,
    store: &StoreConfig,
) -> ProcessConfig {
    // A command that is not valid has been reported, and is not reported as missing once more for each pool.
    let invalid = at.key("command").is_set().then(|| Command::Words(Vec::new()));
    let state_dir = Some(config.state_dir).filter(|dir| !dir.as_os_str().is_empty());
    ProcessConfig {
        command: config.command.or(invalid),
        state_dir: state_dir.unwrap_or_else(|| beside(&store.path, name)),
        ..config
    }
}

/// Checks the template of a pool, and hashes everything that determines what its machines are.
pub(crate) fn check_template(
    provider: Option<&ProviderConfig>,
    template: &Cursor<'_>,
    pool_at: &Cursor<'_>,
    max: u32,
) -> String {
    let json = || template.node.map_or(Json::Null, |node| node.to_json());
    let parts = match provider {
        Some(ProviderConfig::Process(process)) => {
            check_command(process.command.as_ref(), template, pool_at, max);
            json!({ "provider": process_parts(process), "template": json() })
        }
        Some(ProviderConfig::Exec(_) | ProviderConfig::Webhook(_)) => json!({ "template": json() }),
        Some(ProviderConfig::Aws(config)) => {
            aws::check_template(config, template, pool_at, max);
            json!({ "provider": aws::parts(config), "template": json() })
        }
        Some(ProviderConfig::Slurm(config)) => {
            slurm::check_template(config, template, pool_at, max);
            json!({ "provider": slurm::parts(config), "template": json() })
        }
        // A scenario plays a pool of Karpenter as it is.
        Some(ProviderConfig::Kwok(_))
            if template.file.is_scenario() && template.key("node_class").is_set() =>
        {
            template.section::<NodeClaimsTemplate>(None);
            json!({ "template": json() })
        }
        Some(ProviderConfig::Kwok(_)) => {
            template.section::<KwokTemplate>(None);
            json!({ "template": json() })
        }
        Some(ProviderConfig::ClusterApi(_)) => {
            template.section::<ClusterApiTemplate>(None);
            json!({ "template": json() })
        }
        Some(ProviderConfig::NodeClaims(_)) => {
            template.section::<NodeClaimsTemplate>(None);
            json!({ "template": json() })
        }
        Some(ProviderConfig::Pods(_)) => {
            pods::check_template(template, pool_at, max);
            json!({ "template": json() })
        }
        Some(ProviderConfig::Ray(config)) => {
            template.section::<RayNodesTemplate>(None);
            json!({ "provider": config.provider.0, "template": json() })
        }
        Some(ProviderConfig::Ssh(_)) => {
            template.section::<SshTemplate>(None);
            json!({ "template": json() })
        }
        Some(ProviderConfig::ExternalGrpc(_) | ProviderConfig::KubeRay(_)) | None => Json::Null,
    };
    launch_hash(&parts)
}

/// A pool that may launch machines needs a command, its own or the provider's.
pub(crate) fn check_command(
    general: Option<&Command>,
    template: &Cursor<'_>,
    pool_at: &Cursor<'_>,
    max: u32,
) {
    template.section::<ProcessTemplate>(None);
    let own = template.key("command");
    if !own.is_set() && general.is_none() && max > 0 {
        let hint = "set it here or in the provider, to say what starts a machine";
        pool_at.file.error(Code::MissingKey, pool_at.key_at, format!("{own} is required"), hint);
    }
}

/// What in a provider determines what its machines are.
pub(crate) fn process_parts(process: &ProcessConfig) -> Json {
    let command = process.command.as_ref().map(Command::to_json);
    let mut parts = json!({ "command": command, "environment": process.environment.0 });
    if let Some(user) = &process.user {
        parts["user"] = json!(user);
    }
    parts
}
