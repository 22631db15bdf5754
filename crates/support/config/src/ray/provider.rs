//! The `provider` and `auth` sections of a Ray cluster file. They are translated to one of Ostler's providers
//! (`process`, `ssh` or `ray`), and each node type to a template for that provider.
//!
//! A template holds the settings with which a provider launches and sets up a machine. Its hash, the *launch hash*,
//! tells whether a running machine is outdated. A file is *prepared* once `ray up` has completed it and copied it to
//! the head.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::configuration::{ProcessConfig, ProviderConfig, StoreConfig};
use crate::providers::interface::ProviderSection;
use crate::providers::{LoginConfig, RayNodeProviderConfig, RedactedJson, SshConfig};
use crate::ray::cluster_file::{ClusterNodeType, RayCluster};
use crate::ray::options::RayOptions;
use crate::ray::up;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Range, Section, Settings, settings};
use crate::reader::value::{Command, Environment, Seconds, Value};
use crate::reader::yaml;
use crate::service::DAY;
use ostler_model::Price;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

settings! {
    /// Starts each machine as a group of processes on this host. Other types are Ray's own: `aws`, `azure`, `gcp`,
    /// `aliyun`, `vsphere` and `external`, with the settings that they have there, and `local`.
    struct RayProcess("provider (type: ostler-process)") {
        /// The command that starts a machine: a text for `/bin/sh -c`, or a list of words to run without a shell. It
        /// must stay in the foreground for as long as the machine lives.
        command: Option<Command> = ("each node type sets its own in its `node_config`");
        /// The user that machines run as, so that their work cannot read Ostler's store and secrets. Ostler must run as
        /// root for this.
        user: Option<String> = ("the user that Ostler runs as");
        /// Environment variables for each machine. From Ostler's own environment, a machine gets only `HOME`, `LANG`,
        /// `LC_ALL`, `LC_CTYPE`, `LD_LIBRARY_PATH`, `LOGNAME`, `PATH`, `SHELL`, `TMPDIR`, `TZ` and `USER`.
        environment: Environment = ("none");
        /// How many seconds a machine may take to stop after SIGTERM before it gets SIGKILL.
        stop_grace_s: Seconds [0..=DAY] = 10;
        /// Directory for the records and logs of the machines.
        state_dir: PathBuf = ("beside the store: `STORE-local` for `STORE.db`");
        /// Maximum number of machines, regardless of the node types' `max_workers`.
        max_machines: u32 [0..=100_000] = 64;
        /// Price of a machine per hour for each node type, such as `{cpu.small: 0.19}`, in any currency.
        prices: BTreeMap<Arc<str>, Price> = ("none");
        /// Ostler's own settings, which Ray does not have. Every type of provider accepts them.
        ostler: Option<RayOptions> = ("none");
        /// `false` replaces machines that were launched with an older configuration.
        disable_launch_config_check: bool = true;
        /// Has no effect, because these machines join the cluster by themselves.
        disable_node_updaters: bool = true;
    }

    /// A fixed list of hosts, which Ostler reaches over SSH. They have one node type, `local.cluster.node`, and by
    /// default each runs a worker.
    struct RayHosts("provider (type: local)") {
        /// The address of the head's host.
        head_ip: Arc<str> = required;
        /// The addresses of the workers' hosts.
        worker_ips: Vec<Arc<str>> = required;
        /// Ostler's own settings, which Ray does not have. Every type of provider accepts them.
        ostler: Option<RayOptions> = ("none");
        /// Used only by `ray up`.
        external_head_ip: Option<String> = ("none");
        /// Set by `ray up`. Ostler does not read it.
        _config_cache_path: Json = ("none");
    }
}

/// The only node type of clusters of `type: local`.
pub(crate) const LOCAL_NODE_TYPE: &str = "local.cluster.node";

/// The `provider` section of a Ray cluster file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RayProvider {
    /// `type: ostler-process`: processes on this host.
    Process(RayProcess),
    /// `type: local` without a coordinator: a fixed list of hosts, which Ostler reaches over SSH.
    Hosts(RayHosts),
    /// One of Ray's Python node providers, with its `type` and its whole section.
    NodeProvider(&'static str, RedactedJson),
    /// The command only observes the cluster, and so needs no provider, or the section is invalid.
    None,
}

impl Value for RayProvider {
    fn description() -> String {
        RayProcess::description()
    }
    fn schema(range: Range) -> Json {
        RayProcess::schema(range)
    }
    fn sections() -> Vec<Section> {
        RayProcess::sections().into_iter().chain(RayHosts::sections()).collect()
    }
    fn read(cursor: &Cursor<'_>) -> Option<Self> {
        const TYPES: [&str; 8] =
            ["ostler-process", "aws", "azure", "gcp", "aliyun", "vsphere", "local", "external"];
        const UNSUPPORTED_TYPES: [&str; 5] =
            ["fake_multinode", "fake_multinode_docker", "kuberay", "readonly", "spark"];
        if cursor.file.overrides.observe_only {
            return Some(Self::None);
        }

        // `ostler-local` is the deprecated name of `ostler-process`.
        let name = cursor.read_tag("type", &TYPES, &[("ostler-local", TYPES[0])], &UNSUPPORTED_TYPES, "");
        Some(match name {
            Some("ostler-process") => {
                cursor.read_section_with(Some("type"), &[]).map_or(Self::None, Self::Process)
            }
            Some("local") if !cursor.key("coordinator_address").is_set() => {
                cursor.read_section_with(Some("type"), &[]).map_or(Self::None, Self::Hosts)
            }
            Some(name) => {
                let Some(mut settings) = RedactedJson::read(cursor) else { return Some(Self::None) };
                // Ostler's own options are not for the node provider, and changing them must not make machines
                // outdated.
                if let Some(section) = settings.0.as_object_mut() {
                    section.remove("ostler");
                }
                Self::NodeProvider(name, settings)
            }
            None => Self::None,
        })
    }
    fn fallback(_: &Cursor<'_>) -> Self {
        Self::None
    }
}

impl RayProvider {
    /// The name that the provider gets in Ostler. Its default state directory ends with this name too.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::NodeProvider(name, _) => name,
            Self::Hosts(_) => "ssh",
            Self::Process(_) | Self::None => "local",
        }
    }

    /// Whether outdated machines are replaced, which `disable_launch_config_check: false` turns on.
    pub(crate) fn replaces_outdated(&self) -> bool {
        match self {
            Self::Process(process) => !process.disable_launch_config_check,
            Self::NodeProvider(_, RedactedJson(settings)) => {
                settings["disable_launch_config_check"] == json!(false)
            }
            Self::Hosts(_) | Self::None => false,
        }
    }

    /// The equivalent provider of `ostler.yaml`. `None` if the cluster is only observed, or the section is invalid.
    pub(crate) fn config(
        &self,
        name: &str,
        cluster: &RayCluster,
        cursor: &Cursor<'_>,
        store: &StoreConfig,
    ) -> Option<ProviderConfig> {
        // The settings that a cluster file lacks have the defaults of `ostler.yaml`. `site`, the tag that marks this
        // installation's machines, is the cluster's name.
        let defaults = Cursor::root(cursor.file, None);
        let mut provider = match self {
            Self::Process(process) => ProviderConfig::Process(process.config()),
            Self::Hosts(hosts) => ProviderConfig::Ssh(SshConfig {
                hosts: hosts.worker_ips.clone(),
                login: cluster.auth.to_login_config(),
                site: cluster.cluster_name.clone(),
                ..Settings::read(&defaults)
            }),
            Self::NodeProvider(_, settings) => ProviderConfig::Ray(RayNodeProviderConfig {
                provider: settings.clone(),
                cluster_name: cluster.cluster_name.clone(),
                site: cluster.cluster_name.clone(),
                login: cluster.auth.to_login_config(),
                ..Settings::read(&defaults)
            }),
            Self::None => return None,
        };
        provider.settings_mut().fill_defaults(&ProviderSection { name, cursor, store: &store.path });
        Some(provider)
    }

    /// For `type: local`, creates the only node type as Ray would, and makes `max_workers` default to the number of
    /// hosts. Does nothing for other providers.
    pub(crate) fn fill_local_defaults(&self, cluster: &mut RayCluster, root: &Cursor<'_>) {
        let Self::Hosts(hosts) = self else { return };
        let host_count = u32::try_from(hosts.worker_ips.len()).unwrap_or(u32::MAX);
        if !root.key("max_workers").is_set() {
            cluster.max_workers = host_count;
        }

        let node_types = &mut cluster.available_node_types.0;
        if node_types.is_empty() {
            // By default, every host is a worker all the time.
            let mut node_type = <ClusterNodeType as Settings>::read(&Cursor::root(root.file, None));
            node_type.max_workers = Some(cluster.max_workers.min(host_count));
            node_type.min_workers =
                cluster.min_workers.unwrap_or(host_count).min(cluster.max_workers).min(host_count);
            node_types.push((LOCAL_NODE_TYPE.to_owned(), node_type));
            cluster.head_node_type = Some(LOCAL_NODE_TYPE.to_owned());
        } else if node_types.iter().all(|(name, _)| name != LOCAL_NODE_TYPE) {
            let (first, _) = &node_types[0];
            let cursor = root.key("available_node_types");
            let message = format!("{cursor}: clusters of `type: local` have no node type `{first}`");
            root.file.error(Code::Conflict, cursor.key_location, message, "remove it");
        }
    }

    /// The template with which the provider launches and sets up the machines of a node type. For Ray's own providers
    /// it is part of the launch hash.
    pub(crate) fn template(&self, cluster: &RayCluster, node_type: &ClusterNodeType) -> Json {
        if let Self::Process(_) | Self::None = self {
            return node_type.node_config.clone();
        }

        let mut docker = cluster.docker.clone();
        if let Some(section) = docker.as_object_mut()
            && let Some(overrides) = node_type.docker.as_object()
        {
            section.extend(overrides.clone());
        }

        let common_setup = cluster.setup_commands.iter().flatten();
        let worker_setup = cluster.worker_setup_commands.iter().flatten();
        let setup: Vec<_> = match &node_type.worker_setup_commands {
            Some(commands) => commands.iter().collect(),
            // `ray up` has already prepended `setup_commands` to `worker_setup_commands`.
            None if cluster.is_prepared() => worker_setup.collect(),
            None => common_setup.chain(worker_setup).collect(),
        };
        let initialization =
            node_type.initialization_commands.as_ref().or(cluster.initialization_commands.as_ref());
        let start = match &cluster.worker_start_ray_commands {
            Some(commands) => commands.clone(),
            None => vec!["ray stop".into(), "ray start --address=$RAY_HEAD_IP:6379".into()],
        };
        let mut template = json!({
            "node_config": node_type.node_config,
            "file_mounts": cluster.file_mounts,
            "cluster_synced_files": cluster.cluster_synced_files,
            "rsync_exclude": cluster.rsync_exclude,
            "rsync_filter": cluster.rsync_filter,
            "initialization_commands": initialization.unwrap_or(&Vec::new()),
            "docker": docker,
            "setup_commands": setup,
            "start_commands": start,
        });

        // Until `ray up` has added the network and the SSH key, a launch cannot work. Mark the template, so that the
        // file can be checked without trying one.
        if self.requires_ray_up() && !cluster.is_prepared() {
            template["awaits_ray_up"] = json!(true);
        }
        template
    }

    /// Whether the provider only works with a file that `ray up` has completed. That holds for Ray's built-in node
    /// providers.
    fn requires_ray_up(&self) -> bool {
        matches!(self, Self::NodeProvider(name, _) if *name != "external")
    }

    /// The provider settings that go into the launch hash.
    pub(crate) fn hashed_settings(&self) -> Json {
        match self {
            Self::Process(process) => process.config().hashed_settings(),
            Self::NodeProvider(_, RedactedJson(settings)) => {
                // `ray up` adds this path for its own use. It does not affect the machines.
                let mut settings = settings.clone();
                if let Some(settings) = settings.as_object_mut() {
                    settings.remove("_config_cache_path");
                }
                settings
            }
            Self::Hosts(_) | Self::None => Json::Null,
        }
    }

    /// Reports the settings of the cluster file that have no effect with this provider, and those that would cause
    /// problems with `ray up`.
    pub(crate) fn check_cluster(&self, cluster: &RayCluster, root: &Cursor<'_>) {
        let uses_ray_up = matches!(self, Self::Hosts(_) | Self::NodeProvider(..));
        // The user is checking a file that they will pass to `ray up`.
        let awaits_ray_up = uses_ray_up && !cluster.is_prepared() && root.file.overrides.check_only;

        // If the file is for `ray up`, `check_refusals` reports `head_node` and `worker_nodes` instead.
        let mut unused_keys = if awaits_ray_up { Vec::new() } else { vec!["head_node", "worker_nodes"] };
        match self {
            Self::Process(_) | Self::None => {
                unused_keys.extend(["docker", "file_mounts", "cluster_synced_files", "min_workers"]);
            }
            Self::Hosts(_) | Self::NodeProvider("local", _) => {}
            Self::NodeProvider(..) => unused_keys.push("min_workers"),
        }
        for key in unused_keys {
            warn_unless_empty(&root.key(key));
        }

        up::check_reuse_of_stopped_machines(cluster, root);
        if awaits_ray_up {
            up::check_refusals(cluster, root, self.requires_ray_up());
        }
        if awaits_ray_up || (uses_ray_up && cluster.is_prepared()) {
            up::check_head_starts_ostler(cluster, root);
        }
        if self.requires_ray_up() && !cluster.is_prepared() && !root.file.overrides.check_only {
            let cursor = root.key("provider");
            let message = format!("{cursor}: `{}` needs what `ray up` adds to this file", self.name());
            let hint = "run Ostler on the head, with the file that `ray up` puts there: `~/ray_bootstrap_config.yaml`";
            cursor.error_at_key(Code::NotPrepared, message, hint);
        }
    }
}

/// Warns that a setting has no effect, unless it is unset or an empty list or mapping.
fn warn_unless_empty(cursor: &Cursor<'_>) {
    let is_empty = cursor.node.is_none_or(|node| match &node.value {
        yaml::Value::Map(map) => map.entries.is_empty(),
        yaml::Value::List(items) => items.is_empty(),
        _ => false,
    });
    if !is_empty {
        cursor.warning_at_key(Code::NoEffect, format!("{cursor} has no effect in Ostler"), "");
    }
}

impl RayProcess {
    /// The equivalent `process` provider of `ostler.yaml`.
    pub(crate) fn config(&self) -> ProcessConfig {
        ProcessConfig {
            command: self.command.clone(),
            user: self.user.clone(),
            environment: self.environment.clone(),
            stop_grace: self.stop_grace_s.0,
            state_dir: self.state_dir.clone(),
            max_machines: self.max_machines,
        }
    }
}

settings! {
    /// SSH settings for connecting to machines. Not for `type: ostler-process`.
    struct RayLogin("auth") {
        /// The SSH user.
        ssh_user: Option<String> = ("as `ssh` does");
        /// File with the SSH private key.
        ssh_private_key: Option<PathBuf> = ("as `ssh` does");
        /// The command that connects to a machine, as `ProxyCommand` in `~/.ssh/config`.
        ssh_proxy_command: Option<String> = ("none");
        /// Used only by `ray up`.
        ssh_public_key: Json = ("none");
        /// Used only by `ray up`.
        ssh_proxy_use_node_id: Json = ("none");
    }
}

impl RayLogin {
    fn to_login_config(&self) -> LoginConfig {
        LoginConfig {
            user: self.ssh_user.clone(),
            key_file: self.ssh_private_key.clone(),
            proxy_command: self.ssh_proxy_command.clone(),
        }
    }
}
