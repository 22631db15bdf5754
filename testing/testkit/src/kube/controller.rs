//! Controllers in front of a control plane: KubeRay, Karpenter and Cluster API.

use super::Lab;
use super::server::Server;
use crate::ports::free_port;
use k8s_openapi::ByteString;
use std::fs;
use std::path::{Path, PathBuf};

/// A running controller. It ends when it is dropped, and when this process ends, however it does.
#[derive(Debug)]
pub struct Controller {
    program: PathBuf,
    arguments: Vec<String>,
    variables: Vec<(&'static str, String)>,
    log: PathBuf,
    server: Option<Server>,
}

impl Controller {
    /// The KubeRay operator.
    pub async fn kuberay(lab: &Lab) -> Self {
        // Workers would wait for the head with a program of Ray's image that takes long to start.
        let variables = vec![("ENABLE_INIT_CONTAINER_INJECTION", "false".to_owned())];
        Self::start(lab, "kuberay", vec![], variables).await
    }

    /// Karpenter with its simulated cloud.
    pub async fn karpenter(lab: &Lab) -> Self {
        Self::start(lab, "karpenter", vec![], karpenter_variables("StaticCapacity=true")).await
    }

    /// The newest supported core of Karpenter with its simulated cloud. Its provider for AWS may need an older one.
    pub async fn newest_karpenter(lab: &Lab, feature_gates: &str) -> Self {
        let place = super::built_by("tools/controllers/newest-karpenter.sh");
        assert!(place.is_dir(), "there is no Karpenter in {}: run `make newest-karpenter`", place.display());
        Self::start_from(&place, lab, "karpenter", vec![], karpenter_variables(feature_gates)).await
    }

    /// Karpenter with its provider for AWS, which finds all of AWS on one port of this host.
    pub async fn karpenter_on_aws(lab: &Lab, aws: u16, metrics: u16) -> Self {
        let fixed = [
            ("AWS_REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", "lab"),
            ("AWS_SECRET_ACCESS_KEY", "lab"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("CLUSTER_NAME", "lab"),
            ("CLUSTER_ENDPOINT", "https://127.0.0.1:6443"),
            // It then takes its built-in on-demand prices, which moto does not have.
            ("ISOLATED_VPC", "true"),
            ("DISABLE_DRY_RUN", "true"),
            ("DISABLE_LEADER_ELECTION", "true"),
            ("SYSTEM_NAMESPACE", "kube-system"),
        ];
        let mut variables = Vec::from(fixed.map(|(name, value)| (name, value.to_owned())));
        variables.extend([
            ("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{aws}")),
            ("METRICS_PORT", metrics.to_string()),
            ("HEALTH_PROBE_PORT", free_port().to_string()),
        ]);
        Self::start(lab, "karpenter-aws", vec![], variables).await
    }

    /// Cluster API without an infrastructure provider. Its webhooks answer a moment later.
    pub async fn cluster_api(lab: &Lab) -> Self {
        let port = free_port();
        let keys = lab.directory().join("keys");
        let arguments = [
            format!("--webhook-port={port}"),
            format!("--webhook-cert-dir={}", keys.display()),
            "--webhook-cert-name=server.crt".to_owned(),
            "--webhook-key-name=server.key".to_owned(),
            "--health-addr=127.0.0.1:0".to_owned(),
            "--diagnostics-address=127.0.0.1:0".to_owned(),
            "--insecure-diagnostics=true".to_owned(),
            "--feature-gates=ClusterTopology=false".to_owned(),
            "--skip-crd-migration-phases=StorageVersionMigration,CleanupManagedFields".to_owned(),
        ];
        let controller = Self::start(lab, "cluster-api", arguments.into(), vec![]).await;
        let authority = serde_json::json!(ByteString(lab.authority().into_bytes())); // in base64
        // The released manifest leads to a Service. This one leads to the program.
        let service = "    service:\n      name: webhook-service\n      namespace: system\n      path: ";
        let url = format!("    caBundle: {authority}\n    url: https://127.0.0.1:{port}");
        let webhooks = fs::read_to_string(place().join("cluster-api-webhooks.yaml")).expect("webhooks");
        let path = lab.directory().join("cluster-api-webhooks.yaml");
        fs::write(&path, webhooks.replace(service, &url)).expect("a file can be written");
        lab.create(&path);
        controller
    }

    async fn start(
        lab: &Lab,
        name: &str,
        arguments: Vec<String>,
        variables: Vec<(&'static str, String)>,
    ) -> Self {
        Self::start_from(&place(), lab, name, arguments, variables).await
    }

    /// Adds the CustomResourceDefinitions of a program in `place` to the control plane, and starts it.
    async fn start_from(
        place: &Path,
        lab: &Lab,
        name: &str,
        arguments: Vec<String>,
        mut variables: Vec<(&'static str, String)>,
    ) -> Self {
        lab.add_kinds(&place.join(format!("{name}-crds"))).await;
        variables.push(("KUBECONFIG", lab.kubeconfig().display().to_string()));
        let (program, log) = (place.join(name), lab.directory().join(format!("{name}.log")));
        let mut controller = Self { program, arguments, variables, log, server: None };
        controller.revive();
        controller
    }

    /// `kill -9`
    pub fn kill(&mut self) {
        self.server = None;
    }

    /// Starts it again.
    pub fn revive(&mut self) {
        self.kill();
        self.server = Some(Server::start(&self.program, &self.log, |command| {
            command.args(&self.arguments).envs(self.variables.clone())
        }));
    }

    /// What it has said, in all of its lives.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

fn karpenter_variables(feature_gates: &str) -> Vec<(&'static str, String)> {
    vec![
        ("DISABLE_LEADER_ELECTION", "true".to_owned()),
        ("METRICS_PORT", free_port().to_string()),
        ("HEALTH_PROBE_PORT", free_port().to_string()),
        ("FEATURE_GATES", feature_gates.to_owned()),
    ]
}

/// The directory with the CRDs of the supported releases of Karpenter, in the folders `oldest` and `newest`.
pub fn karpenter_crds() -> PathBuf {
    let place = super::built_by("tools/controllers/karpenter-crds.sh");
    assert!(place.is_dir(), "there are no CRDs in {}: run `make karpenter-crds`", place.display());
    place
}

/// What `make controllers` has built.
fn place() -> PathBuf {
    let place = super::built_by("tools/controllers/build.sh");
    assert!(place.is_dir(), "there are no controllers in {}: run `make controllers`", place.display());
    place
}
