//! The `provider` section of Ray's cluster files, and what its machines are made of.

use crate::configuration::{ProcessConfig, ProviderConfig, StoreConfig};
use crate::providers::interface::ProviderSection;
use crate::providers::{Hidden, LoginConfig, RayNodesConfig, SshConfig};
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
    /// Starts each machine as a group of processes on this host. Other types are Ray's own: `aws`, `azure`, `gcp`, `aliyun`, `vsphere` and
    /// `external`, with the settings that they have there, and `local`.
    struct RayProcess("provider (type: ostler-process)") {
        /// The command that starts a machine: a text for `/bin/sh -c`, or a list of words to run without a shell. It must
        /// stay in the foreground for as long as the machine lives.
        command: Option<Command> = ("each node type sets its own in its `node_config`");
        /// The user that machines run as, so that their work cannot read Ostler's store and secrets. Ostler must run as
        /// root for this.
        user: Option<String> = ("the user that Ostler runs as");
        /// Environment variables for each machine. From Ostler's own environment it gets only `HOME`, `LANG`, `LC_ALL`,
        /// `LC_CTYPE`, `LD_LIBRARY_PATH`, `LOGNAME`, `PATH`, `SHELL`, `TMPDIR`, `TZ` and `USER`.
        environment: Environment = ("none");
        /// How many seconds a machine may take to stop after SIGTERM before it gets SIGKILL.
        stop_grace_s: Seconds [0..=DAY] = 10;
        /// Directory for the records and logs of the machines.
        state_dir: PathBuf = ("beside the store: `STORE-local` for `STORE.db`");
        /// Maximum number of machines, whatever the node types ask for.
        max_machines: u32 [0..=100_000] = 64;
        /// Price of a machine per hour for each node type, such as `{cpu.small: 0.19}`, in any currency.
        prices: BTreeMap<Arc<str>, Price> = ("none");
        /// Settings that Ray does not have. Every type of provider takes them.
        ostler: Option<RayOptions> = ("none");
        /// `false` replaces machines that were launched with an older configuration.
        disable_launch_config_check: bool = true;
        /// Has no effect, because these machines join the cluster by themselves.
        disable_node_updaters: bool = true;
    }

    /// Hosts of your own. There is one node type for all of them, `local.cluster.node`, and by default all of them are workers.
    struct RayHosts("provider (type: local)") {
        /// The host of the head.
        head_ip: Arc<str> = required;
        /// The hosts of the workers.
        worker_ips: Vec<Arc<str>> = required;
        /// Settings that Ray does not have. Every type of provider takes them.
        ostler: Option<RayOptions> = ("none");
        /// For `ray up`.
        external_head_ip: Option<String> = ("none");
        /// Set by `ray up`. Ostler does not read it.
        _config_cache_path: Json = ("none");
    }
}

/// The only node type of clusters of `type: local`.
pub(crate) const LOCAL_NODE_TYPE: &str = "local.cluster.node";

/// Where the machines of a cluster file come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RayProvider {
    Process(RayProcess),
    Hosts(RayHosts),
    /// A node provider of Ray, by its type, with its settings.
    Nodes(&'static str, Hidden),
    /// The cluster is only observed, or the section is not valid.
    None,
}

impl Value for RayProvider {
    fn what() -> String {
        RayProcess::what()
    }
    fn schema(range: Range) -> Json {
        RayProcess::schema(range)
    }
    fn sections() -> Vec<Section> {
        RayProcess::sections().into_iter().chain(RayHosts::sections()).collect()
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        const NAMES: [&str; 8] =
            ["ostler-process", "aws", "azure", "gcp", "aliyun", "vsphere", "local", "external"];
        const OTHERS: [&str; 5] = ["fake_multinode", "fake_multinode_docker", "kuberay", "readonly", "spark"];
        if at.file.overrides.look_only {
            return Some(Self::None);
        }
        let name = at.tag("type", &NAMES, &[("ostler-local", NAMES[0])], &OTHERS, "");
        Some(match name {
            Some("ostler-process") => at.section(Some("type")).map_or(Self::None, Self::Process),
            Some("local") if !at.key("coordinator_address").is_set() => {
                at.section(Some("type")).map_or(Self::None, Self::Hosts)
            }
            Some(name) => Hidden::read(at).map_or(Self::None, |mut settings| {
                // These are not for the provider, and a change of them must not make its machines outdated.
                settings.0.as_object_mut().and_then(|settings| settings.remove("ostler"));
                Self::Nodes(name, settings)
            }),
            None => Self::None,
        })
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::None
    }
}

impl RayProvider {
    /// What people call it, and the end of its directory's name.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Nodes(name, _) => name,
            Self::Hosts(_) => "ssh",
            Self::Process(_) | Self::None => "local",
        }
    }

    pub(crate) fn replaces_outdated(&self) -> bool {
        match self {
            Self::Process(ours) => !ours.disable_launch_config_check,
            Self::Nodes(_, Hidden(settings)) => settings["disable_launch_config_check"] == json!(false),
            Self::Hosts(_) | Self::None => false,
        }
    }

    /// The provider as `ostler.yaml` would configure it.
    pub(crate) fn config(
        &self,
        name: &str,
        cluster: &RayCluster,
        at: &Cursor<'_>,
        store: &StoreConfig,
    ) -> Option<ProviderConfig> {
        // The settings that a cluster file lacks have the defaults of `ostler.yaml`.
        let nothing = Cursor::root(at.file, None);
        let mut provider = match self {
            Self::Process(ours) => ProviderConfig::Process(ours.config()),
            Self::Hosts(hosts) => ProviderConfig::Ssh(SshConfig {
                hosts: hosts.worker_ips.clone(),
                login: cluster.auth.login(),
                site: cluster.cluster_name.clone(),
                ..Settings::read(&nothing)
            }),
            Self::Nodes(_, settings) => ProviderConfig::Ray(RayNodesConfig {
                provider: settings.clone(),
                cluster_name: cluster.cluster_name.clone(),
                site: cluster.cluster_name.clone(),
                login: cluster.auth.login(),
                ..Settings::read(&nothing)
            }),
            Self::None => return None,
        };
        provider.settings_mut().fill_defaults(&ProviderSection { name, at, store: &store.path });
        Some(provider)
    }

    /// The node types, where the provider settles them.
    pub(crate) fn settle(&self, cluster: &mut RayCluster, root: &Cursor<'_>) {
        let Self::Hosts(hosts) = self else { return };
        let count = u32::try_from(hosts.worker_ips.len()).unwrap_or(u32::MAX);
        if !root.key("max_workers").is_set() {
            cluster.max_workers = count;
        }
        let types = &mut cluster.available_node_types.0;
        if let Some((other, _)) =
            types.first().filter(|_| types.iter().all(|(name, _)| name != LOCAL_NODE_TYPE))
        {
            let at = root.key("available_node_types");
            let message = format!("{at}: clusters of `type: local` have no node type `{other}`");
            root.file.error(Code::Conflict, at.key_at, message, "remove it");
        } else if types.is_empty() {
            let mut only = <ClusterNodeType as Settings>::read(&Cursor::root(root.file, None));
            only.max_workers = Some(cluster.max_workers.min(count));
            only.min_workers = cluster.min_workers.unwrap_or(count).min(cluster.max_workers).min(count);
            types.push((LOCAL_NODE_TYPE.to_owned(), only));
            cluster.head_node_type = Some(LOCAL_NODE_TYPE.to_owned());
        }
    }

    /// How a machine of a node type is made.
    pub(crate) fn template(&self, cluster: &RayCluster, own: &ClusterNodeType) -> Json {
        if let Self::Process(_) | Self::None = self {
            return own.node_config.clone();
        }
        let mut docker = cluster.docker.clone();
        if let (Some(all), Some(own)) = (docker.as_object_mut(), own.docker.as_object()) {
            all.extend(own.clone());
        }
        let common = cluster.setup_commands.iter().flatten();
        let general = cluster.worker_setup_commands.iter().flatten();
        let setup: Vec<_> = match &own.worker_setup_commands {
            Some(own) => own.iter().collect(),
            // `ray up` has put them together already.
            None if cluster.is_prepared() => general.collect(),
            None => common.chain(general).collect(),
        };
        let start = cluster.worker_start_ray_commands.clone();
        let standard = || vec!["ray stop".into(), "ray start --address=$RAY_HEAD_IP:6379".into()];
        let mut template = json!({
            "node_config": own.node_config,
            "file_mounts": cluster.file_mounts,
            "cluster_synced_files": cluster.cluster_synced_files,
            "rsync_exclude": cluster.rsync_exclude,
            "rsync_filter": cluster.rsync_filter,
            "initialization_commands":
                own.initialization_commands.as_ref().or(cluster.initialization_commands.as_ref()).unwrap_or(&Vec::new()),
            "docker": docker,
            "setup_commands": setup,
            "start_commands": start.unwrap_or_else(standard),
        });
        // Such a file can only be checked, and no launch can be tried before `ray up` has added the network and the key.
        if matches!(self, Self::Nodes(name, _) if *name != "external") && !cluster.is_prepared() {
            template["awaits_ray_up"] = json!(true);
        }
        template
    }

    /// What in the provider determines what its machines are.
    pub(crate) fn parts(&self) -> Json {
        match self {
            Self::Process(ours) => ours.config().hashed_settings(),
            Self::Nodes(_, Hidden(settings)) => {
                let mut settings = settings.clone();
                if let Some(settings) = settings.as_object_mut() {
                    settings.remove("_config_cache_path");
                }
                settings
            }
            Self::Hosts(_) | Self::None => Json::Null,
        }
    }

    /// Warns of what means nothing to this provider, and of what only `ray up` can complete.
    pub(crate) fn check_rest(&self, cluster: &RayCluster, root: &Cursor<'_>) {
        let is_launched = matches!(self, Self::Hosts(_) | Self::Nodes(..));
        let awaits_ray_up = is_launched && !cluster.is_prepared() && root.file.overrides.check_only;
        let mut unused = if awaits_ray_up { Vec::new() } else { vec!["head_node", "worker_nodes"] };
        match self {
            Self::Process(_) | Self::None => {
                unused.extend(["docker", "file_mounts", "cluster_synced_files", "min_workers"]);
            }
            Self::Hosts(_) | Self::Nodes("local", _) => {}
            Self::Nodes(..) => unused.push("min_workers"),
        }
        for key in unused {
            let at = root.key(key);
            let empty = at.node.is_none_or(|node| match &node.value {
                yaml::Value::Map(map) => map.entries.is_empty(),
                yaml::Value::List(items) => items.is_empty(),
                _ => false,
            });
            if !empty {
                at.file.warning(Code::NoEffect, at.key_at, format!("{at} has no effect in Ostler"), "");
            }
        }
        if awaits_ray_up {
            up::check_refusals(cluster, root, matches!(self, Self::Nodes(name, _) if *name != "external"));
        }
        if awaits_ray_up || is_launched && cluster.is_prepared() {
            up::check_start(cluster, root);
        }
        if let Self::Nodes(name, _) = self
            && !matches!(*name, "external")
            && !cluster.is_prepared()
            && !root.file.overrides.check_only
        {
            let at = root.key("provider");
            let message = format!("{at}: `{name}` needs what `ray up` adds to this file");
            let hint = "run Ostler on the head, with the file that `ray up` puts there: `~/ray_bootstrap_config.yaml`";
            at.file.error(Code::NotPrepared, at.key_at, message, hint);
        }
    }
}

impl RayProcess {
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
    /// How Ostler logs in to machines. Not for `type: ostler-process`.
    struct RayLogin("auth") {
        /// The user.
        ssh_user: Option<String> = ("as `ssh` does");
        /// The private key.
        ssh_private_key: Option<PathBuf> = ("as `ssh` does");
        /// The command that connects to a machine.
        ssh_proxy_command: Option<String> = ("none");
        /// For `ray up`.
        ssh_public_key: Json = ("none");
        /// For `ray up`.
        ssh_proxy_use_node_id: Json = ("none");
    }
}

impl RayLogin {
    fn login(&self) -> LoginConfig {
        LoginConfig {
            user: self.ssh_user.clone(),
            key_file: self.ssh_private_key.clone(),
            proxy_command: self.ssh_proxy_command.clone(),
        }
    }
}
