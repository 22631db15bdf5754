//! The commands of `docs/getting-started/eks.md`, as they are written.

use super::account::{Account, JOINING, PATIENCE};
use super::switch::deploy;
use kube::ResourceExt;
use ostler_model::kube::OWN_POOL;
use ostler_testkit::kube::wait_until;
use ostler_testkit::ports::free_port;
use ostler_testkit::project;
use serde_json::json;
use tokio::process::Child;

#[tokio::test(flavor = "multi_thread")]
async fn the_chart_takes_a_cluster_over_and_gives_it_back() {
    let account = Account::new().await;
    let category = json!({"key": "karpenter.k8s.aws/instance-category", "operator": "In", "values": ["m"]});
    account.create(&json!({
        "apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "general"},
        "spec": {
            "disruption": {"consolidateAfter": "1h"},
            "template": {"spec": {"nodeClassRef": account.node_class(JOINING, &["x86_64"]), "requirements": [category]}},
        },
    }));
    deploy(&account, "web", json!({"cpu": "1"}), json!({"karpenter.k8s.aws/instance-family": "m5a"})).await;
    let web = account.kubectl("get pods -l app=web -o name");

    let mut terminal = Terminal { account: &account, api: format!("127.0.0.1:{}", free_port()), pod: None };
    terminal.follow("1. ", "per hour for 1 node").await;
    terminal.follow("2. ", "general").await;
    terminal.follow("3. ", "[shadow]").await;
    assert!(!account.ostler_log().contains("is not stopped"), "a shadow is no rival of Karpenter");
    terminal.follow("4. ", "Handed ").await;

    let claim = deploy(&account, "api", json!({"cpu": "3"}), json!({})).await;
    assert!(claim.labels().contains_key(OWN_POOL), "{claim:?}");
    let node = account.kubectl("get pods -l app=web -o jsonpath={.items[0].spec.nodeName}");
    terminal.ask_pod(&format!("ostler explain {node} --token-file token"), "Reason").await;

    terminal.follow("Go back", "uninstalled").await;
    assert_eq!(account.kubectl("get pods -l app=web -o name"), web);
    assert!(account.claims().await.iter().all(|claim| claim.owner_references()[0].name == "general"));
}

/// The nodes run no containers. So a process takes the place of Ostler's pod, with its configuration and its account.
struct Terminal<'a> {
    account: &'a Account,
    api: String,
    pod: Option<Child>,
}

impl Terminal<'_> {
    async fn follow(&mut self, heading: &str, expected: &str) {
        let page = include_str!("../../../../docs/getting-started/eks.md");
        let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect("the heading");
        let commands: String = section.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();

        let mut said = String::new();
        for line in commands.replace("\\\n", "").lines() {
            said += &format!("$ {line}\n{}", self.enter(line).await);
        }
        assert!(said.contains(expected), "{said}");
    }

    async fn enter(&mut self, line: &str) -> String {
        if let Some((_, in_pod)) = line.split_once(" exec deploy/ostler -- ") {
            return self.ask_pod(&in_pod.replace("/etc/ostler-api/", ""), "planned").await;
        }

        if let Some(arguments) = line.strip_prefix("kubectl ") {
            if arguments.ends_with("--replicas=0") {
                self.stop_pod().await;
            }
            return self
                .account
                .kubectl(&arguments.replace("-f deploy/", &format!("-f {}", project("deploy/"))));
        }

        let Some(arguments) = line.strip_prefix("helm ") else { return self.account.run(line).await };
        let arguments = arguments.replace("deploy/", &project("deploy/"));
        let said = self.account.run(&format!("{} {arguments}", ostler_testkit::helm().display())).await;
        if !arguments.starts_with("uninstall") {
            self.restart_pod().await;
        }
        said
    }

    async fn ask_pod(&self, command: &str, expected: &str) -> String {
        let command = format!("{command} --api http://{}", self.api);
        wait_until(&command, PATIENCE, async || {
            let said = self.account.try_run(&command).await?;
            if said.contains(expected) { Ok(()) } else { Err(said) }
        })
        .await;
        self.account.run(&command).await
    }

    async fn restart_pod(&mut self) {
        self.stop_pod().await;

        let account = self.account;
        let configuration = account
            .kubectl("-n ostler get configmap ostler -o jsonpath={.data.ostler\\.yaml}")
            .replace("http://karpenter.kube-system:8080/metrics", &account.prices_url)
            .replace("0.0.0.0:8270", &self.api)
            .replace("/run/ostler/", "")
            .replace("/etc/ostler-api/", "");
        std::fs::write(account.path("pod.yaml"), configuration).expect("a file");
        std::fs::write(account.path("token"), "0123456789abcdef0123456789abcdef").expect("a file");

        let arguments = account
            .kubectl("-n ostler get deploy ostler -o jsonpath={.spec.template.spec.containers[0].args[*]}")
            .replace("/etc/ostler/ostler.yaml", "pod.yaml")
            .replace("/var/lib/ostler/", "");
        let mut command = account.command(&format!("ostler {arguments} 2> ostler.log"));
        command.env("KUBECONFIG", account.lab.kubeconfig_of("ostler", "ostler").await);
        self.pod = Some(command.spawn().expect("a shell"));
        self.ask_pod("ostler status --token-file token", "planned").await;
    }

    async fn stop_pod(&mut self) {
        if let Some(mut pod) = self.pod.take() {
            pod.kill().await.expect("it ends");
        }
    }
}
