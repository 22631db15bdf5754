//! Rollouts, pauses and other controllers, which keep Cluster API from doing what the replicas say.

use super::fixture::{Cluster, PATIENCE, pool};
use super::{size, spec};
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::{Provider, ProviderError};
use ostler_testkit::kube::wait_until;
use serde_json::json;
use std::collections::BTreeSet;

impl Cluster {
    pub(super) fn run(&self, arguments: &[&str]) -> String {
        let done = self.lab.kubectl(&[&["-n", self.namespace], arguments].concat());
        assert!(done.status.success(), "{arguments:?}: {done:?}");
        String::from_utf8_lossy(&done.stdout).into_owned()
    }

    fn replicas(&self) -> String {
        self.run(&["get", "machinedeployment", "general", "-o", "jsonpath={.spec.replicas}"])
    }

    /// A finalizer keeps a deleted machine, as a PodDisruptionBudget would.
    fn hold(&self, machine: &str, is_held: bool) {
        let change = json!({"metadata": {"finalizers": is_held.then_some(["example.com/hold"])}});
        self.run(&["patch", "machine", machine, "--type=merge", "-p", &change.to_string()]);
    }

    pub(super) async fn until_machines(
        &self,
        what: &str,
        so: impl Fn(&BTreeSet<String>) -> bool,
    ) -> BTreeSet<String> {
        wait_until(what, PATIENCE, async || {
            let names = self.names("general").await;
            if so(&names) { Ok(()) } else { Err(format!("{names:?}")) }
        })
        .await;
        self.names("general").await
    }
}

async fn launch(provider: &impl Provider, instance: &str) -> Result<CloudId, ProviderError> {
    let spec = spec("general", instance);
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await
}

/// Why each machine that stays cannot be terminated.
async fn blockers(provider: &impl Provider) -> Vec<Option<String>> {
    let machines = provider.list().await.expect("a listing").instances.into_iter();
    machines.filter(|one| one.phase != CloudPhase::Stopping).map(|one| one.termination_blocker).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_do_not_pile_up_while_no_machine_is_created() {
    let cluster = Cluster::new("capi-paused").await;
    cluster.create("MachineDeployment", "general", 0, &json!({"cluster.x-k8s.io/paused": ""}));
    let provider = cluster.provider(&["general"]).with_launch_timeout(Millis(500));
    for round in 0..3 {
        let (first, second) = (format!("a{round}"), format!("b{round}"));
        let (first, second) = tokio::join!(launch(&provider, &first), launch(&provider, &second));
        for error in [first, second].map(|launched| launched.expect_err("nothing is created")) {
            assert_eq!((error.class, error.code), (FailureClass::OutOfCapacity, "OSTLER-P649"));
        }
        assert_eq!(cluster.replicas(), "0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_waits_for_the_end_of_a_rollout_and_blocks_no_launch() {
    let cluster = Cluster::new("capi-rollout").await;
    cluster.create("MachineDeployment", "general", 1, &json!({}));
    let old =
        cluster.until_machines("the first machine", |names| names.len() == 1).await.pop_first().expect("one");
    cluster.hold(&old, true);
    let change = json!({"spec": {
        "rollout": {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}}},
        "template": {"spec": {"bootstrap": {"dataSecretName": "other"}}},
    }});
    cluster.run(&["patch", "machinedeployment", "general", "--type=merge", "-p", &change.to_string()]);
    let both = cluster.until_machines("the machine of the rollout", |names| names.len() == 2).await;
    let new = both.into_iter().find(|name| *name != old).expect("two");

    let provider = cluster.provider(&["general"]);
    let error =
        provider.terminate(&new.as_str().into()).await.expect_err("Cluster API could delete another one");
    assert!(error.class == FailureClass::Transient && error.message.contains(&new), "{error}");
    assert_eq!(cluster.replicas(), "1");
    assert!(blockers(&provider).await.contains(&Some("general is being rolled out".into())));
    launch(&provider, "during").await.expect("launches go on");
    assert_eq!(cluster.replicas(), "2");

    cluster.hold(&old, false);
    let mut stay = cluster.until_machines("the end of the rollout", |names| !names.contains(&old)).await;
    assert!(blockers(&provider).await.iter().all(Option::is_none));
    provider.terminate(&new.as_str().into()).await.expect("now it can go");
    stay.remove(&new);
    cluster.until_machines("exactly that machine to go", |names| *names == stay && stay.len() == 1).await;
}

/// The annotation is what an earlier release left behind when Cluster API had deleted another machine than the marked one.
#[tokio::test(flavor = "multi_thread")]
async fn a_marked_machine_that_stayed_blocks_nothing() {
    let cluster = Cluster::new("capi-stayed").await;
    cluster.create("MachineDeployment", "general", 1, &json!({}));
    let stayed =
        cluster.until_machines("a machine", |names| names.len() == 1).await.pop_first().expect("one");
    let stored = format!(r#"ostler.dev/launches={{"asked":{{}},"ending":["{stayed}"],"ended":{{}}}}"#);
    cluster.run(&["annotate", "machinedeployment", "general", &stored]);
    let provider = cluster.provider(&["general"]);
    assert_ne!(provider.list().await.expect("a listing").instances[0].phase, CloudPhase::Stopping);
    launch(&provider, "next").await.expect("a machine");
    provider.terminate(&stayed.as_str().into()).await.expect("it is accepted");
    cluster.until_machines("it to go", |names| names.len() == 1 && !names.contains(&stayed)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_finds_a_topology_that_sets_replicas_and_missing_permissions() {
    let cluster = Cluster::new("capi-check").await;
    cluster.create("MachineDeployment", "general", 0, &json!({}));
    let provider = cluster.provider(&["general"]);
    let problems = async || format!("{:?}", provider.check(&[pool("general")]).await);
    assert_eq!(problems().await, "[]");
    assert_eq!(provider.check_warnings(&pool("general")).await, [""; 0]);

    let on_delete = r#"{"spec":{"rollout":{"strategy":{"type":"OnDelete","rollingUpdate":null}}}}"#;
    cluster.run(&["patch", "machinedeployment", "general", "--type=merge", "-p", on_delete]);
    assert_eq!(problems().await, "[]");
    assert!(provider.check_warnings(&pool("general")).await.concat().contains("OnDelete"));

    cluster.run(&[
        "patch",
        "role",
        "ostler",
        "--type=json",
        "-p",
        r#"[{"op":"replace","path":"/rules/1/verbs","value":["list"]}]"#,
    ]);
    wait_until("the missing permission", PATIENCE, async || {
        let found = problems().await;
        if found.contains("may not patch machines.cluster.x-k8s.io") { Ok(()) } else { Err(found) }
    })
    .await;

    let replicas = r#"{"spec":{"replicas":1}}"#;
    cluster.run(&[
        "patch",
        "machinedeployment",
        "general",
        "--field-manager=capi-topology",
        "--type=merge",
        "-p",
        replicas,
    ]);
    assert!(problems().await.contains("Remove `replicas`"));
    assert_eq!(launch(&provider, "i").await.expect_err("it would be undone").class, FailureClass::Permanent);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_is_being_deleted_blocks_no_launch() {
    let cluster = Cluster::new("capi-deleting").await;
    cluster.create("MachineDeployment", "general", 2, &json!({(size("max")): "2"}));
    let stuck =
        cluster.until_machines("two machines", |names| names.len() == 2).await.pop_first().expect("two");
    cluster.hold(&stuck, true);
    cluster.run(&["delete", "machine", &stuck, "--wait=false"]);
    let provider = cluster.provider(&["general"]);
    assert_eq!(blockers(&provider).await, [Some(format!("machine {stuck} is still being deleted"))]);
    let error = launch(&provider, "beyond").await.expect_err("it counts toward the maximum");
    assert!(error.code == "OSTLER-P646" && error.message.contains(&stuck), "{error}");
    assert_eq!(cluster.replicas(), "2");

    cluster.run(&["annotate", "--overwrite", "machinedeployment", "general", &format!("{}=3", size("max"))]);
    launch(&provider, "beside").await.expect("a machine");
    assert_eq!(cluster.replicas(), "2", "nothing comes in place of the deleted machine");
    assert_eq!(blockers(&provider).await, [None, None]);
    let mut stay = cluster.names("general").await;
    stay.remove(&stuck);
    wait_until("the MachineSet to follow", PATIENCE, async || {
        let counts = cluster.run(&["get", "machinesets", "-o", "jsonpath={.items[*].spec.replicas}"]);
        if counts == "2" { Ok(()) } else { Err(counts) }
    })
    .await;
    cluster.hold(&stuck, false);
    cluster.until_machines("only that machine to go", |names| *names == stay).await;

    // The provider may not read the Cluster, and learns of its pause from the MachineDeployment.
    cluster.run(&["patch", "cluster", "prod", "--type=merge", "-p", r#"{"spec":{"paused":true}}"#]);
    wait_until("the pause to be known", PATIENCE, async || {
        let found = blockers(&provider).await;
        let is_known = found.iter().all(|why| why.as_ref().is_some_and(|why| why.contains("paused")));
        if is_known { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
    let error =
        provider.terminate(&stay.first().expect("two").as_str().into()).await.expect_err("it would stay");
    assert!(error.message.contains("paused") && cluster.replicas() == "2", "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wide_selector_brings_in_neither_the_control_plane_nor_other_groups() {
    let cluster = Cluster::new("capi-wide").await;
    cluster.create("MachineDeployment", "other", 1, &json!({}));
    let mut wide = cluster.group("MachineDeployment", "general", 1, &json!({}));
    wide["spec"]["selector"]["matchLabels"] = json!({"cluster.x-k8s.io/cluster-name": "prod"});
    cluster.apply(&wide).expect("it is accepted");
    let own = cluster.until_machines("a machine", |names| names.len() == 1).await.pop_first().expect("one");
    let provider = cluster.provider(&["general"]);
    wait_until("only the own machine to be listed, with its node", PATIENCE, async || {
        let listed = provider.list().await.expect("a listing").instances;
        let nodes: Vec<_> = listed.iter().map(|machine| machine.joined_as.as_deref()).collect();
        let has_other = cluster.names("other").await.len() == 1;
        if has_other && nodes == [Some(own.as_str())] { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
    launch(&provider, "i").await.expect("a machine");
    assert_eq!(cluster.replicas(), "2");
    provider.terminate(&own.as_str().into()).await.expect("it is accepted");
    cluster.until_machines("it to go", |names| names.len() == 1 && !names.contains(&own)).await;
}
