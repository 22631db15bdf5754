//! `docs/getting-started/eks.md`. Each block of commands is given to a shell as it stands on the page.

use super::account::{Account, PATIENCE};
use super::switch::deploy;
use super::system_nodes;
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_e2e::ostler_binary;
use ostler_model::kube::{NODE_POOL, OSTLER_POOL_LABEL};
use ostler_provider_nodeclaims::node_pool::HASH;
use ostler_testkit::kube::{program, wait_until};
use ostler_testkit::{helm, project};
use serde_json::{Value, json};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../../../../docs/getting-started/eks.md");
const CATEGORY: &str = "karpenter.k8s.aws/instance-category";
const EDIT_WITHIN: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread")]
async fn the_page_leads_there_and_back() {
    let account = Account::new().await;
    let reader = Reader::new(&account);
    tokio::select! {
        () = system_nodes::serve(&account, "karpenter.scaling.svc") => {}
        () = reader.follows_the_page() => {}
    }
}

fn blocks(section: &str, language: &str) -> Vec<String> {
    section
        .split("```")
        .filter_map(|block| Some(block.strip_prefix(language)?.strip_prefix('\n')?.to_owned()))
        .collect()
}

fn is_ostlers(claim: &DynamicObject) -> bool {
    claim.labels().contains_key(OSTLER_POOL_LABEL)
}

/// Somebody with a clone of the repository, and the programs that the page asks for.
struct Reader<'a> {
    account: &'a Account,
}

impl<'a> Reader<'a> {
    fn new(account: &'a Account) -> Self {
        let bin = account.path("bin");
        std::fs::create_dir(&bin).expect("a directory");
        for (target, link) in
            [(ostler_binary().to_owned(), bin.join("ostler")), (helm().to_owned(), bin.join("helm"))]
        {
            symlink(target, link).expect("a link");
        }
        symlink(project("deploy"), account.path("deploy")).expect("a link");

        let kubectl = format!("#!/bin/sh\nPATH=/usr/bin:/bin exec {} kubectl \"$@\"\n", program().display());
        std::fs::write(bin.join("kubectl"), kubectl).expect("a file");
        std::fs::set_permissions(bin.join("kubectl"), PermissionsExt::from_mode(0o755)).expect("the file");
        Self { account }
    }

    /// All commands must succeed.
    #[allow(clippy::print_stdout, reason = "a test that fails shows what the commands have said")]
    async fn type_in(&self, commands: &str) -> String {
        let mut shell = self.account.command("/bin/sh -ec \"$COMMANDS\" 2>&1");
        let done = shell
            .env("COMMANDS", commands)
            .env("PATH", self.account.path("bin"))
            .output()
            .await
            .expect("a shell");

        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        println!("$ {commands}\n{said}");
        assert!(done.status.success(), "{}", self.account.logs());
        said
    }

    async fn paste(&self, heading: &str, block: usize, expected: &str) -> String {
        let section = PAGE.split("\n## ").find(|section| section.starts_with(heading)).expect("the heading");
        let said = self.type_in(&blocks(section, "sh")[block]).await;
        assert!(said.contains(expected), "it does not say {expected:?}");
        said
    }

    async fn follows_the_page(&self) {
        assert_eq!(blocks(PAGE, "sh").len(), 8, "each block is pasted below");
        self.has_a_cluster_with_karpenter().await;
        self.paste("1. ", 0, "per hour").await;

        let running = self.apps();
        let status = self.paste("2. ", 0, "[shadow]").await;
        assert_eq!(
            status.matches("  would be ").count(),
            2,
            "the first status has the verdicts on Karpenter's nodes"
        );
        self.paste("3. ", 0, "as general/").await;
        self.paste("3. ", 1, "Handed 1 node over").await;
        assert_eq!(self.apps(), running);
        self.each_autoscaler_has_its_node_pool().await;

        self.edits_the_node_pool().await;
        self.lowers_the_limit().await;

        let running = self.apps();
        self.paste("5. ", 0, "Handed 2 nodes over").await;
        assert_eq!(self.apps(), running);
        assert!(is_ostlers(&self.deploy("report", "batch", "3").await));
        let status = self.type_in("ostler status --namespace ostler").await;
        assert!(!status.contains("OSTLER-"), "it has all permissions, and has found Karpenter's prices");

        let running = self.apps();
        self.paste("Go back", 0, "uninstalled").await;
        assert_eq!(self.apps(), running);
        self.karpenter_has_everything_again().await;
    }

    /// Karpenter is not in its usual namespace.
    async fn has_a_cluster_with_karpenter(&self) {
        let account = self.account;
        let port: u16 = account
            .prices_url
            .trim_end_matches("/metrics")
            .rsplit(':')
            .next()
            .and_then(|port| port.parse().ok())
            .expect("a port");
        account.kubectl("create namespace scaling");
        account.create(&json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "karpenter", "namespace": "scaling", "labels": {"app.kubernetes.io/name": "karpenter"}},
            "spec": {"ports": [{"name": "http-metrics", "port": port}]},
        }));

        for class in ["default", "large-disk"] {
            account.node_class(class, &["x86_64"]);
        }
        let disk = json!({"spec": {"blockDeviceMappings": [{"deviceName": "/dev/xvda", "rootVolume": true, "ebs": {"volumeSize": "200Gi"}}]}});
        account.kubectl(&format!("patch ec2nodeclass large-disk --type=merge --patch={disk}"));

        let mut node_pool: Value = serde_saphyr::from_str(&blocks(PAGE, "yaml")[0]).expect("YAML");
        for name in ["general", "batch"] {
            node_pool["metadata"]["name"] = name.into();
            account.create(&node_pool);
        }
        tokio::join!(self.deploy("web", "general", "1500m"), self.deploy("jobs", "batch", "1500m"));
    }

    /// The small types keep each pod on a node of its own.
    async fn deploy(&self, app: &str, node_pool: &str, cores: &str) -> DynamicObject {
        let size = if cores == "3" { "xlarge" } else { "large" };
        deploy(
            self.account,
            app,
            json!({"cpu": cores}),
            json!({NODE_POOL: node_pool, "karpenter.k8s.aws/instance-size": size}),
        )
        .await
    }

    fn apps(&self) -> String {
        self.account.kubectl("get pods,nodes --output=name")
    }

    async fn each_autoscaler_has_its_node_pool(&self) {
        let (api, import) =
            tokio::join!(self.deploy("api", "general", "1500m"), self.deploy("import", "batch", "1500m"));
        assert!(is_ostlers(&api) && !is_ostlers(&import), "{api:?} {import:?}");
        assert_eq!(self.account.claims().await.len(), 4, "no pod has got two nodes");

        let status = async || self.type_in("ostler status --namespace ostler").await;
        self.until("the status has Karpenter's nodes", async || status().await.contains("2 under Karpenter"))
            .await;
    }

    async fn claims_of(&self, node_pool: &str) -> Vec<DynamicObject> {
        self.account
            .claims()
            .await
            .into_iter()
            .filter(|claim| claim.labels()[NODE_POOL] == node_pool)
            .collect()
    }

    async fn until(&self, what: &str, is_so: impl AsyncFn() -> bool) {
        wait_until(what, PATIENCE, async || if is_so().await { Ok(()) } else { Err(self.account.logs()) })
            .await;
    }

    /// One node was adopted and the other launched, and both are renewed.
    async fn edits_the_node_pool(&self) {
        let has_class = |claim: &DynamicObject| claim.data["spec"]["nodeClassRef"]["name"] == "large-disk";
        let is_new = |claim: &DynamicObject| {
            has_class(claim) && claim.labels().get(CATEGORY).is_some_and(|own| own == "r")
        };

        let began = Instant::now();
        self.paste("4. ", 0, "patched").await;
        self.until("a renewal begins", async || self.claims_of("general").await.iter().any(has_class)).await;
        assert!(began.elapsed() < EDIT_WITHIN, "{:?}\n{}", began.elapsed(), self.account.logs());

        // Karpenter updates the NodePool's hash after the edit. A node that is launched before that is renewed again.
        self.until("all nodes are renewed", async || {
            let annotations =
                self.account.kubectl("get nodepool general --output=jsonpath={.metadata.annotations}");
            let has_new_hash = |claim: &DynamicObject| {
                claim.annotations().get(HASH).is_some_and(|hash| annotations.contains(hash))
            };
            let claims = self.claims_of("general").await;
            claims.len() == 2 && claims.iter().all(|claim| is_new(claim) && has_new_hash(claim))
        })
        .await;
        self.type_in("kubectl wait --for=condition=Available --timeout=180s deployment --all").await;
    }

    async fn lowers_the_limit(&self) {
        let began = Instant::now();
        self.paste("4. ", 1, "annotated").await;
        let reloads = || self.account.ostler_log().matches("configuration reloaded").count();
        let earlier = reloads();
        self.until("Ostler has read it", async || reloads() > earlier || began.elapsed() > EDIT_WITHIN / 2)
            .await;

        let pod = json!({"nodeSelector": {NODE_POOL: "general"}, "containers": [{"name": "c", "image": "none", "resources": {"limits": {"cpu": "20"}}}]});
        self.account
            .create(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "large"}, "spec": pod}));
        let status = async || self.type_in("ostler status -v --namespace ostler").await;
        self.until("status names the limit", async || {
            status().await.contains("the limit on cpu in the annotation `ostler.dev/limits`")
        })
        .await;
        assert!(began.elapsed() < EDIT_WITHIN, "{:?}", began.elapsed());

        assert_eq!(self.claims_of("general").await.len(), 2);
        self.type_in("kubectl delete pod large").await;
    }

    async fn karpenter_has_everything_again(&self) {
        let limits = self.account.kubectl("get nodepools --output=jsonpath={.items[*].spec.limits.cpu}");
        assert_eq!(limits, "100 16", "those of batch and general");
        for claim in self.account.claims().await {
            assert!(
                !is_ostlers(&claim) && claim.owner_references()[0].name == claim.labels()[NODE_POOL],
                "{claim:?}"
            );
        }
        assert!(!is_ostlers(&self.deploy("late", "general", "3").await));
    }
}
