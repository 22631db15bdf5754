//! `ostler init`: a configuration for what is already installed.

use crate::configuration::read_file;
use crate::exit::{Exit, Trouble, say};
use crate::files;
use crate::out::Out;
use crate::run::{runtime, trouble};
use clap::Args;
use ostler_config::{ClusterApiConfig, KubeConnection};
use ostler_config::{Manifest, Overrides, load_manifests};
use ostler_kube_client::Connection;
use ostler_migrate::cluster_api;
use ostler_migrate::cluster_autoscaler::convert as cluster_autoscaler;
use ostler_migrate::common::convert::{Converted, Invalid};
use ostler_migrate::common::survey::Survey;
use ostler_migrate::karpenter::convert::{InstanceTypes, configuration, objects};
use ostler_model::Access;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Karpenter's metrics for all machines of a cloud have some megabytes.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
const TIMEOUT: Duration = Duration::from_secs(60);
const MANIFESTS_MAX: usize = 10_000;

/// How to reach a Kubernetes cluster.
#[derive(Debug, Args)]
pub(crate) struct ConnectionArgs {
    /// The kubeconfig [default: as for kubectl]
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// The context in the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
}

impl ConnectionArgs {
    /// What is given takes the place of what the configuration of a Kubernetes workload says.
    pub(crate) fn apply_to(&self, workload: &mut ostler_config::WorkloadConfig) {
        if let ostler_config::WorkloadKind::Kubernetes(cluster) = &mut workload.kind {
            self.take_place_of(&mut cluster.connection);
        }
    }

    /// Followed NodePools are in the cluster of their workload, so the flags name that too.
    pub(crate) fn apply_to_node_pools(&self, file: &mut ostler_config::Configuration) {
        let provider =
            file.following.as_ref().and_then(|following| file.providers.get_mut(&following.provider));
        if let Some(ostler_config::ProviderConfig::NodeClaims(karpenter)) = provider {
            self.take_place_of(&mut karpenter.connection);
        }
    }

    fn take_place_of(&self, own: &mut ostler_config::KubeConnection) {
        own.kubeconfig = self.kubeconfig.clone().or(own.kubeconfig.take());
        own.context = self.context.clone().or(own.context.take());
    }
}

/// The read-only connection of a Kubernetes workload.
pub(crate) fn connection_of(workload: &ostler_config::WorkloadConfig) -> Option<Connection> {
    let ostler_config::WorkloadKind::Kubernetes(cluster) = &workload.kind else { return None };
    Some(Connection::new(&cluster.connection, Access::ReadOnly))
}

impl From<ConnectionArgs> for Connection {
    fn from(args: ConnectionArgs) -> Self {
        Self { kubeconfig: args.kubeconfig, context: args.context, access: Access::ReadOnly }
    }
}

/// Arguments of `ostler init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Convert the NodePools of a Kubernetes cluster
    #[arg(long, required_unless_present_any = ["from_cluster_api", "from_cluster_autoscaler"])]
    from_karpenter: bool,
    /// Convert the MachineDeployments and MachineSets that Cluster Autoscaler scales
    #[arg(long, conflicts_with = "from_karpenter")]
    from_cluster_api: bool,
    /// Convert the flags of Cluster Autoscaler on EKS, and the Auto Scaling groups that it scales
    #[arg(long, conflicts_with_all = ["from_karpenter", "from_cluster_api"])]
    from_cluster_autoscaler: bool,
    /// Read manifests from this file or directory instead of the cluster; `-` is stdin. May be repeated
    #[arg(short = 'f', long = "file", value_name = "MANIFESTS", conflicts_with = "selector")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// Machines and prices: Karpenter's metrics (a URL or a file), or a file with lines `NAME CPU MEMORY PRICE [ZONE [CAPACITY-TYPE]] [KEY=VALUE…]`
    /// [default: on AWS, the built-in types]
    #[arg(long, value_name = "SOURCE", requires = "from_karpenter")]
    instance_types: Option<String>,
    /// The namespace of the machines [default: the one of the context]
    #[arg(long, value_name = "NAME", requires = "from_cluster_api")]
    namespace: Option<String>,
    /// Only machines of this cluster
    #[arg(long, value_name = "NAME", requires = "from_cluster_api")]
    cluster: Option<String>,
    /// Only MachineDeployments and MachineSets with these labels, such as `tier=web`
    #[arg(
        long,
        value_name = "LABELS",
        requires = "from_cluster_api",
        default_value = "",
        hide_default_value = true
    )]
    selector: String,
    /// The API group of the machines. OpenShift's is `machine.openshift.io`
    #[arg(long, value_name = "GROUP", requires = "from_cluster_api", default_value = "cluster.x-k8s.io")]
    api_group: String,
}

/// Writes the configuration to stdout, and what it lacks also to stderr.
pub(crate) fn init(args: InitArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let manifests = Manifests::read(&args.files)?;
    let Converted { text, notes } = if args.from_cluster_api {
        from_cluster_api(args, &manifests)?
    } else if args.from_cluster_autoscaler {
        from_cluster_autoscaler(args, &manifests)?
    } else {
        from_karpenter(args, &manifests)?
    };
    if let Err(mistakes) =
        ostler_config::load(&text, Path::new("ostler.yaml"), &|_| None, &read_file, &Overrides::default())
    {
        return Err(Trouble::BadInput(format!(
            "the result is not a valid configuration:\n{mistakes}\nCorrect its source"
        )));
    }
    out.verbatim(&text)?;
    notes.iter().for_each(|note| say(&format!("note: {note}")));
    Ok(Exit::Done)
}

/// The objects of the files that `-f` names, each with its file. `None` without such files.
struct Manifests(Option<Vec<(PathBuf, Manifest)>>);

impl Manifests {
    fn read(paths: &[PathBuf]) -> Result<Self, Trouble> {
        let mut all = Vec::new();
        for path in paths {
            let found = files::scenarios(std::slice::from_ref(path)).map_err(|trouble| match trouble {
                Trouble::NoScenarios { path } => {
                    Trouble::BadInput(format!("no manifests (*.yaml) in {}", path.display()))
                }
                trouble => trouble,
            });
            for file in found? {
                let manifests = load_manifests(&files::config(&file)?, &file);
                let manifests = manifests.map_err(|mistakes| Trouble::Configuration(mistakes.to_string()))?;
                all.extend(manifests.into_iter().map(|manifest| (file.clone(), manifest)));
                if all.len() > MANIFESTS_MAX {
                    return Err(Trouble::BadInput(format!(
                        "the files have more than {MANIFESTS_MAX} objects"
                    )));
                }
            }
        }
        Ok(Self((!paths.is_empty()).then_some(all)))
    }

    fn objects(&self) -> Option<Vec<Value>> {
        Some(self.0.as_ref()?.iter().map(|(_, manifest)| manifest.object.clone()).collect())
    }

    fn refusal(&self, invalid: &Invalid) -> Trouble {
        let source = self.0.as_ref().and_then(|all| all.get(invalid.object));
        let place =
            source.map(|(file, manifest)| format!("{}:{}: ", file.display(), manifest.line(&invalid.field)));
        Trouble::BadInput(place.unwrap_or_default() + &invalid.message.replace(char::is_control, " "))
    }
}

fn from_cluster_api(args: InitArgs, manifests: &Manifests) -> Result<Converted, Trouble> {
    let config = ClusterApiConfig {
        site: String::new(), // nothing is launched
        connection: KubeConnection {
            kubeconfig: args.connection.kubeconfig,
            context: args.connection.context,
        },
        namespace: args.namespace,
        cluster: args.cluster,
        api_group: args.api_group,
    };
    let objects = match manifests.objects() {
        Some(objects) => objects,
        None => runtime()?.block_on(cluster_api::objects(&config, &args.selector)).map_err(trouble)?,
    };
    let converted =
        cluster_api::configuration(&config, &objects).map_err(|invalid| manifests.refusal(&invalid))?;
    let message = "no MachineDeployment or MachineSet there has the annotations of Cluster Autoscaler for its minimum and maximum";
    converted.ok_or_else(|| trouble(format!("{message} [OSTLER-P641]")))
}

fn from_cluster_autoscaler(args: InitArgs, manifests: &Manifests) -> Result<Converted, Trouble> {
    runtime()?.block_on(async {
        let connection = Connection::from(args.connection);
        let (objects, pods) = match manifests.objects() {
            Some(objects) => (objects, Survey::default()),
            None => {
                let client = connection.client().map_err(trouble)?;
                (cluster_autoscaler::objects(&client).await.map_err(trouble)?, Survey::of(&connection).await)
            }
        };

        let converted = cluster_autoscaler::configuration(&objects, &pods).await;
        converted.map_err(|why| Trouble::NotConverted(why.replace(char::is_control, " ")))
    })
}

fn from_karpenter(args: InitArgs, manifests: &Manifests) -> Result<Converted, Trouble> {
    let read = |source: String| {
        // The converted file may name it, and may be saved in another directory.
        let path = std::path::absolute(&source).ok().filter(|_| !source.contains("://"));
        let origin = path.map_or_else(|| source.clone(), |path| path.display().to_string());
        let types = read_prices(&source, |text| InstanceTypes::read(&origin, text))?;
        warn(&source, types.warnings());
        Ok::<_, Trouble>(types)
    };
    let types = args.instance_types.map(read).transpose()?;
    let (objects, pods) = match manifests.objects() {
        Some(objects) => (objects, Survey::default()),
        None => {
            let runtime = runtime()?;
            let connection = args.connection.into();
            let pools = runtime.block_on(objects(&connection));
            let pools = pools.map_err(|error| trouble(format!("{error} [OSTLER-P622]")))?;
            (pools, runtime.block_on(Survey::of(&connection)))
        }
    };
    let converted =
        configuration(&objects, types.as_ref(), &pods).map_err(|invalid| manifests.refusal(&invalid))?;
    converted
        .ok_or_else(|| Trouble::BadInput("there is no NodePool of karpenter.sh/v1 to convert".to_owned()))
}

/// Says what is doubtful in a table of prices.
pub(crate) fn warn(source: &str, warnings: &[String]) {
    for warning in warnings {
        say(&format!("warning: {source}: {}", warning.replace(char::is_control, " ")));
    }
}

/// Reads types and prices from a URL or a file.
pub(crate) fn read_prices<T>(source: &str, read: impl Fn(&str) -> Result<T, String>) -> Result<T, Trouble> {
    let refusal =
        |why: String| Trouble::BadInput(format!("{source}: {}", why.replace(char::is_control, " ")));
    let text = if source.contains("://") {
        let request = ureq::get(source).config().timeout_global(Some(TIMEOUT)).build();
        let answer = request
            .call()
            .and_then(|mut answer| answer.body_mut().with_config().limit(BYTES_MAX).read_to_string());
        answer.map_err(|error| refusal(format!("cannot fetch it: {error}")))?
    } else {
        files::prices(Path::new(source), BYTES_MAX)?
    };
    read(&text).map_err(refusal)
}
