//! The chart as Argo CD installs it: rendered without a cluster, and applied. Processes of the test take the place of its
//! pods, at addresses that exist only in the sandbox.

use crate::kubernetes::deploy::helm;
use crate::kubernetes::fixture::{PATIENCE, World};
use crate::kubernetes::objects::Pool;
use crate::kubernetes::ostler::Ostler;
use k8s_openapi::ByteString;
use ostler_e2e::ostler_binary;
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};

/// The name of the release, and the port of its API.
const NAME: &str = "ostler";
pub(super) const PORT: u16 = 8270;

pub(super) struct Release {
    pub(super) world: World,
    /// By the names of their pods.
    pub(super) replicas: BTreeMap<String, Ostler>,
    values: Value,
}

/// What a command has printed on both streams, and its exit code.
#[derive(Debug)]
pub(super) struct Said {
    pub(super) text: String,
    pub(super) code: i32,
}

impl Said {
    #[track_caller]
    pub(super) fn has(&self, code: i32, text: &str) -> &Self {
        assert!(
            self.code == code && self.text.contains(text),
            "expected {code} and {text:?}, got {}:\n{}",
            self.code,
            self.text
        );
        self
    }
}

impl Release {
    pub(super) async fn install() -> Self {
        let pools = [Pool::of("general", 5).with("price", json!(360))];
        let world = World::without_ostler(&pools).await;
        // No node suits the pods, so no simulated kubelet changes the status that the test gives them.
        let config = world.config(&pools, json!({})).to_string();
        let values = json!({"config": config, "nodeSelector": {"role": "system"}});

        let mut release = Self { world, replicas: BTreeMap::new(), values };
        release.sync("apply");
        release.start_pods().await;
        release
    }

    /// Renders the chart, and gives it to `kubectl apply` or `kubectl replace`.
    pub(super) fn sync(&self, verb: &str) {
        let (values, rendered) =
            (self.world.ostler.path("values.json"), self.world.ostler.path("rendered.yaml"));
        std::fs::write(&values, self.values.to_string()).expect("a file");
        let mut template = helm();
        template.args([
            "template",
            NAME,
            &project("deploy/helm/ostler"),
            "--namespace",
            &self.world.namespace,
        ]);
        if verb == "replace" {
            template.arg("--show-only=templates/api.yaml");
        }
        let done = template.arg("--values").arg(values).output().expect("Helm runs");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));

        std::fs::write(&rendered, done.stdout).expect("a file");
        self.kubectl(&format!("{verb} --filename={}", rendered.display()));
    }

    /// Runs kubectl as an administrator, in the release's namespace.
    pub(super) fn kubectl(&self, arguments: &str) -> String {
        let mut words = vec!["--namespace", &self.world.namespace];
        words.extend(arguments.split(' '));
        let done = self.world.lab.kubectl(&words);
        assert!(done.status.success(), "kubectl {arguments}: {}", String::from_utf8_lossy(&done.stderr));
        String::from_utf8_lossy(&done.stdout).into_owned()
    }

    /// Starts a process for each pod that has none.
    async fn start_pods(&mut self) {
        let pods = || {
            let names =
                self.kubectl(&format!("get pods --selector=app.kubernetes.io/instance={NAME} --output=name"));
            names.lines().map(|line| line.trim_start_matches("pod/").to_owned()).collect::<Vec<_>>()
        };
        wait_until(
            "two pods",
            PATIENCE,
            async || if pods().len() == 2 { Ok(()) } else { Err(pods().join(" ")) },
        )
        .await;

        for pod in pods() {
            if !self.replicas.contains_key(&pod) {
                let replica = self.start(&pod).await;
                self.replicas.insert(pod, replica);
            }
        }
    }

    /// Runs the pod's command, with its configuration and its service account.
    async fn start(&self, pod: &str) -> Ostler {
        let (world, address) = (&self.world, new_address());
        let account = world.lab.kubeconfig_of(&world.namespace, NAME).await;
        let mut ostler = Ostler::new();
        ostler.api = format!("{address}:{PORT}");
        ostler.env.push(("KUBECONFIG", account.display().to_string()));
        std::fs::write(ostler.path("token"), self.token("api").await).expect("a file");

        let map = world.get("v1", "ConfigMap", NAME).await;
        let mut config: Value =
            serde_saphyr::from_str(map["data"]["ostler.yaml"].as_str().expect("a text")).expect("YAML");
        config["workloads"]["prod"]["kubeconfig"] = json!(account);
        for key in ["token_file", "admin_token_file"] {
            let file = config["api"][key].as_str().and_then(|path| path.rsplit('/').next()).expect("a path");
            config["api"][key] = json!(ostler.path(file));
        }
        ostler.configure(config);

        let spec = world.get("v1", "Pod", pod).await;
        let arguments = spec["spec"]["containers"][0]["args"].as_array().expect("arguments").iter();
        let arguments = arguments.filter_map(Value::as_str).skip_while(|word| *word != "--log-format");
        // The replicas share one network, so each may listen only on the address of its pod.
        let arguments: Vec<String> = arguments.map(|word| word.replace("0.0.0.0", &address)).collect();
        ostler.start(&Vec::from_iter(arguments.iter().map(String::as_str)));
        let is_ready =
            async || ostler.get("/readyz").map(drop).map_err(|why| format!("{why}\n{}", ostler.last_words()));
        wait_until("the replica is ready", PATIENCE, is_ready).await;

        self.mark_running(pod, &address);
        ostler
    }

    pub(super) fn mark_running(&self, pod: &str, address: &str) {
        let status = json!({"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}});
        self.kubectl(&format!("patch pod {pod} --subresource=status --type=merge --patch={status}"));
    }

    /// The token in the Secret `ostler-api` or `ostler-admin`, or nothing.
    pub(super) async fn token(&self, secret: &str) -> String {
        let secret = self.world.get("v1", "Secret", &format!("{NAME}-{secret}")).await;
        let token: ByteString = serde_json::from_value(secret["data"]["token"].clone()).unwrap_or_default();
        String::from_utf8(token.0).expect("a text")
    }

    /// The name of the pod that leads, or of the one that stands by.
    pub(super) fn pod(&self, leads: bool) -> String {
        let says_so = |ostler: &Ostler| {
            ostler.get("/healthz").is_ok_and(|text| text.contains(&format!("\"leads\":{leads}")))
        };
        self.replicas.iter().find(|(_, ostler)| says_so(ostler)).expect("such a replica").0.clone()
    }

    /// `kill -9` of the leader. Its pod stays, as on a node that has died, until [`Self::replace`].
    pub(super) fn kill_leader(&mut self) -> String {
        let pod = self.pod(true);
        self.replicas.remove(&pod);
        pod
    }

    pub(super) async fn replace(&mut self, pod: &str) {
        self.kubectl(&format!("delete pod {pod}"));
        self.start_pods().await;
    }

    /// The kubeconfig of a new user without permissions.
    pub(super) async fn user(&self, name: &str) -> PathBuf {
        self.kubectl(&format!("create serviceaccount {name}"));
        self.world.lab.kubeconfig_of(&self.world.namespace, name).await
    }

    /// The kubeconfig of a new user with one of the chart's Roles.
    pub(super) async fn user_with(&self, role: &str) -> PathBuf {
        let account = format!("{}:{role}", self.world.namespace);
        self.kubectl(&format!("create rolebinding {role} --role={NAME}-{role} --serviceaccount={account}"));
        self.user(role).await
    }

    /// Runs `ostler` on a host that has nothing but this kubeconfig. `-n ostler` stands for the release's namespace.
    pub(super) fn ostler(&self, kubeconfig: &Path, arguments: &str) -> Said {
        let arguments = arguments.replace("-n ostler", &format!("-n {}", self.world.namespace));
        let mut command = Command::new(ostler_binary());
        command.env_clear().env("HOME", self.world.ostler.path("home")).env("KUBECONFIG", kubeconfig);
        let done = command.args(arguments.split(' ')).output().expect("ostler can be started");

        let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        self.world.say(&format!("ostler {arguments}\n{text}"));
        Said { text, code: done.status.code().unwrap_or(-1) }
    }
}

/// The API server refuses to be a proxy for loopback addresses, so each pod gets another address of the loopback device.
pub(crate) fn new_address() -> String {
    static COUNT: AtomicU8 = AtomicU8::new(1);
    let ip = |arguments: &[&str]| Command::new("ip").args(arguments).output().expect("ip can be started");
    let advice = "run this in `tools/suite/sandbox.sh --as namespace-root`";
    assert!(ip(&["route", "show", "default"]).stdout.is_empty(), "{advice}");

    let address = format!("10.81.0.{}", COUNT.fetch_add(1, Ordering::Relaxed));
    assert!(ip(&["address", "add", &format!("{address}/32"), "dev", "lo"]).status.success(), "{advice}");
    address
}
