//! `ostler init --from-…`: converts the configuration of Karpenter, Cluster Autoscaler or Cluster API to an
//! `ostler.yaml`. The objects are read from the cluster or from manifest files, and `ostler-migrate` converts them.

use crate::configuration::read_referenced_file;
use crate::exit::{CliError, Exit, print_stderr};
use crate::files;
use crate::output::Output;
use crate::runtime::build_runtime;
use clap::Args;
use ostler_config::{ClusterApiConfig, KubeConnection};
use ostler_config::{Manifest, Overrides, load_manifests};
use ostler_kube_client::Connection;
use ostler_migrate::cluster_api;
use ostler_migrate::cluster_autoscaler::convert as cluster_autoscaler;
use ostler_migrate::common::convert::{Converted, InvalidObject};
use ostler_migrate::common::survey::PodSurvey;
use ostler_migrate::karpenter::convert::{InstanceTypes, configuration, objects};
use ostler_model::Access;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The size limit of a price source. Karpenter's metrics for all instance types of a cloud have several megabytes.
const PRICES_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The timeout for downloading a price source.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);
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
    /// Overrides the connection of a Kubernetes workload with the flags that are given.
    pub(crate) fn apply_to(&self, workload: &mut ostler_config::WorkloadConfig) {
        if let ostler_config::WorkloadKind::Kubernetes(cluster) = &mut workload.kind {
            self.override_connection(&mut cluster.connection);
        }
    }

    /// If the configuration reads its pools from Karpenter's NodePools (`following`), overrides the connection of that
    /// provider, since the NodePools are in the workload's cluster.
    pub(crate) fn apply_to_node_pools(&self, file: &mut ostler_config::Configuration) {
        let provider =
            file.following.as_ref().and_then(|following| file.providers.get_mut(&following.provider));
        if let Some(ostler_config::ProviderConfig::NodeClaims(karpenter)) = provider {
            self.override_connection(&mut karpenter.connection);
        }
    }

    fn override_connection(&self, connection: &mut ostler_config::KubeConnection) {
        connection.kubeconfig = self.kubeconfig.clone().or(connection.kubeconfig.take());
        connection.context = self.context.clone().or(connection.context.take());
    }
}

/// A read-only connection to the cluster of a Kubernetes workload. `None` for other kinds of workloads.
pub(crate) fn read_only_connection(workload: &ostler_config::WorkloadConfig) -> Option<Connection> {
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

/// Writes the converted configuration to stdout, and notes about what could not be converted to stderr.
pub(crate) fn init(args: InitArgs, out: &mut Output) -> Result<Exit, CliError> {
    let manifests = Manifests::read(&args.files)?;
    let Converted { text, notes } = if args.from_cluster_api {
        from_cluster_api(args, &manifests)?
    } else if args.from_cluster_autoscaler {
        from_cluster_autoscaler(args, &manifests)?
    } else {
        from_karpenter(args, &manifests)?
    };

    // Never print a configuration that Ostler itself would reject.
    if let Err(diagnostics) = ostler_config::load(
        &text,
        Path::new("ostler.yaml"),
        &|_| None,
        &read_referenced_file,
        &Overrides::default(),
    ) {
        return Err(CliError::BadInput(format!(
            "the result is not a valid configuration:\n{diagnostics}\nCorrect its source"
        )));
    }
    out.verbatim(&text)?;
    for note in &notes {
        print_stderr(&format!("note: {note}"));
    }
    Ok(Exit::Success)
}

/// The objects in the files of `-f`, each with the path of its file. `None` without `-f`, when the cluster is read.
struct Manifests(Option<Vec<(PathBuf, Manifest)>>);

impl Manifests {
    /// Parses the YAML files in `paths`, which may also be directories.
    fn read(paths: &[PathBuf]) -> Result<Self, CliError> {
        let mut objects = Vec::new();
        for path in paths {
            let found = files::find_yaml_files(std::slice::from_ref(path)).map_err(|error| match error {
                CliError::NoScenarios { path } => {
                    CliError::BadInput(format!("no manifests (*.yaml) in {}", path.display()))
                }
                error => error,
            });
            for file in found? {
                let manifests = load_manifests(&files::read_config(&file)?, &file);
                let manifests =
                    manifests.map_err(|diagnostics| CliError::Configuration(diagnostics.to_string()))?;
                objects.extend(manifests.into_iter().map(|manifest| (file.clone(), manifest)));
                if objects.len() > MANIFESTS_MAX {
                    return Err(CliError::BadInput(format!(
                        "the files have more than {MANIFESTS_MAX} objects"
                    )));
                }
            }
        }
        if paths.is_empty() { Ok(Self(None)) } else { Ok(Self(Some(objects))) }
    }

    fn objects(&self) -> Option<Vec<Value>> {
        Some(self.0.as_ref()?.iter().map(|(_, manifest)| manifest.object.clone()).collect())
    }

    /// The error for an invalid object, with its file and line if it came from a file.
    fn input_error(&self, invalid: &InvalidObject) -> CliError {
        let source = self.0.as_ref().and_then(|objects| objects.get(invalid.object));
        let location =
            source.map(|(file, manifest)| format!("{}:{}: ", file.display(), manifest.line(&invalid.field)));
        CliError::BadInput(location.unwrap_or_default() + &invalid.message.replace(char::is_control, " "))
    }
}

/// Converts the MachineDeployments and MachineSets that have Cluster Autoscaler's size annotations.
fn from_cluster_api(args: InitArgs, manifests: &Manifests) -> Result<Converted, CliError> {
    let config = ClusterApiConfig {
        site: String::new(), // The tag of launched machines. A conversion launches nothing.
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
        None => build_runtime()?
            .block_on(cluster_api::objects(&config, &args.selector))
            .map_err(CliError::daemon)?,
    };
    let converted =
        cluster_api::configuration(&config, &objects).map_err(|invalid| manifests.input_error(&invalid))?;
    let message = "no MachineDeployment or MachineSet there has the annotations of Cluster Autoscaler for its minimum and maximum";
    converted.ok_or_else(|| CliError::daemon(format!("{message} [OSTLER-P641]")))
}

/// Converts Cluster Autoscaler's flags and its Auto Scaling groups. Without `-f`, the conversion also takes the
/// cluster's pods into account.
fn from_cluster_autoscaler(args: InitArgs, manifests: &Manifests) -> Result<Converted, CliError> {
    build_runtime()?.block_on(async {
        let connection = Connection::from(args.connection);
        let (objects, pods) = match manifests.objects() {
            Some(objects) => (objects, PodSurvey::default()),
            None => {
                let client = connection.client().map_err(CliError::daemon)?;
                let objects = cluster_autoscaler::objects(&client).await.map_err(CliError::daemon)?;
                (objects, PodSurvey::read(&connection).await)
            }
        };

        let converted = cluster_autoscaler::configuration(&objects, &pods).await;
        converted.map_err(|reason| CliError::NotConverted(reason.replace(char::is_control, " ")))
    })
}

/// Converts Karpenter's NodePools. Without `-f`, the conversion also takes the cluster's pods into account.
fn from_karpenter(args: InitArgs, manifests: &Manifests) -> Result<Converted, CliError> {
    let types = args.instance_types.as_deref().map(read_instance_types).transpose()?;
    let (objects, pods) = match manifests.objects() {
        Some(objects) => (objects, PodSurvey::default()),
        None => {
            let runtime = build_runtime()?;
            let connection = args.connection.into();
            let pools = runtime.block_on(objects(&connection));
            let pools = pools.map_err(|error| CliError::daemon(format!("{error} [OSTLER-P622]")))?;
            (pools, runtime.block_on(PodSurvey::read(&connection)))
        }
    };
    let converted =
        configuration(&objects, types.as_ref(), &pods).map_err(|invalid| manifests.input_error(&invalid))?;
    converted
        .ok_or_else(|| CliError::BadInput("there is no NodePool of karpenter.sh/v1 to convert".to_owned()))
}

/// Reads the URL or file of `--instance-types`, and prints its warnings.
fn read_instance_types(source: &str) -> Result<InstanceTypes, CliError> {
    // The converted configuration may refer to the file and be saved in another directory, so make the path absolute.
    let origin = match std::path::absolute(source) {
        Ok(path) if !source.contains("://") => path.display().to_string(),
        _ => source.to_owned(),
    };
    let types = read_prices(source, |text| InstanceTypes::read(&origin, text))?;
    print_price_warnings(source, types.warnings());
    Ok(types)
}

/// Prints the warnings about the price table from `source`.
pub(crate) fn print_price_warnings(source: &str, warnings: &[String]) {
    for warning in warnings {
        print_stderr(&format!("warning: {source}: {}", warning.replace(char::is_control, " ")));
    }
}

/// Fetches the text of a URL or a file with instance types and prices, and parses it with `parse`.
pub(crate) fn read_prices<T>(source: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, CliError> {
    let input_error =
        |reason: String| CliError::BadInput(format!("{source}: {}", reason.replace(char::is_control, " ")));
    let text = if source.contains("://") {
        let request = ureq::get(source).config().timeout_global(Some(DOWNLOAD_TIMEOUT)).build();
        let response = request.call().and_then(|mut response| {
            response.body_mut().with_config().limit(PRICES_BYTES_MAX).read_to_string()
        });
        response.map_err(|error| input_error(format!("cannot fetch it: {error}")))?
    } else {
        files::read_prices(Path::new(source), PRICES_BYTES_MAX)?
    };
    parse(&text).map_err(input_error)
}
