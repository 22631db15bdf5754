use super::lab::Lab;
use async_trait::async_trait;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{Capabilities, LaunchSpec, Provider, ProviderError, ServedPool, conformance};
use ostler_provider_slurm::SlurmProvider;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

fn spec(instance: &str, template: Value) -> LaunchSpec {
    let pool = ServedPool { workload: "w".into(), offering: "p".into(), template };
    let resources = [("CPU", "1".parse().expect("an amount"))].into_iter().collect();
    LaunchSpec { instance: instance.into(), resources, ..pool.dry_run_spec() }
}

async fn launch(provider: &SlurmProvider, instance: &str, template: Value) -> Result<CloudId, ProviderError> {
    let spec = spec(instance, template);
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}

#[async_trait]
impl conformance::ProviderFixture for Lab {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.provider("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        spec("i", Value::Null)
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i", json!({"partitions": ["physics"]})))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.provider("theirs"), "theirs", Value::Null).await.expect("a good launch")]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.provider("second")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        self.silence_controller(disturbance == Some(Disturbance::EmptyListing));
        let name = disturbance.map(|disturbance| format!("{disturbance:?}")).unwrap_or_default();
        std::fs::write(self.dir.path().join("disturbance"), name).expect("it is written");
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.provider("theirs").list().await.expect("a listing").instances.len() == 1
    }
    /// The shortest time limit is a minute, and its last quarter is announced.
    async fn announce_termination(&self, id: &CloudId) {
        self.run("scontrol", &["update", &format!("JobId={id}"), "TimeLimit=1"]);
        self.pause(Millis::secs(25)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slurm_keeps_the_contract_and_its_queue_is_respected() {
    if super::wrappers::rerun() {
        return;
    }
    let lab = Lab::start();
    // With the default of `gone_within`.
    let can = Capabilities { gone_within: Millis::secs(300), ..lab.provider("ours").capabilities() };
    conformance::assert_documented("slurm", &can);
    conformance::suite(&lab).await;
    refusals_have_slurms_reason(&lab).await;
    partitions_are_tried_in_order(&lab).await;
    a_requeued_job_stays_the_same_machine(&lab).await;
    a_job_that_is_held_later_is_a_refusal(&lab).await;
    options_replace_those_of_the_pool(&lab).await;
    a_job_in_another_cluster_is_cancelled_there(&lab).await;
    a_dry_run_submits_nothing(&lab).await;
    a_failed_query_is_not_an_empty_queue(&lab).await;
}

async fn options_replace_those_of_the_pool(lab: &Lab) {
    let provider = lab.provider("ours");
    let resources = [("memory", "1073741824".parse().expect("an amount"))].into_iter().collect();
    let template = json!({"partitions": ["hidden"], "options": ["--mem-per-cpu=100M"]});
    let job = LaunchSpec { resources, ..spec("memory", template) };
    let id = provider.launch(&job, &"memory.1".into()).await.expect("it is accepted");
    assert_eq!(lab.run("squeue", &["-h", "-o", "%m", "-j", id.as_str()]).trim(), "100M");
    provider.terminate(&id).await.expect("it is cancelled");
    for options in
        [json!(["--mem=1G", "--mem-per-cpu=1G"]), json!(["--acount=physics"]), json!(["--time=soon"])]
    {
        let error = launch(&provider, "wrong", json!({"options": options})).await.expect_err("a mistake");
        assert_eq!(error.class, FailureClass::Permanent, "{error}");
    }
}

/// The same number may belong to another job of the user here.
async fn a_job_in_another_cluster_is_cancelled_there(lab: &Lab) {
    let elsewhere = json!({"options": ["--clusters=other"]});
    let error = launch(&lab.provider("ours"), "elsewhere", elsewhere).await.expect_err("it cannot be seen");
    assert!(error.message.starts_with("job 1 went to cluster other"), "{error}");
    let cancelled = std::fs::read_to_string(lab.dir.path().join("cancelled")).expect("it was cancelled");
    assert_eq!(cancelled, "--clusters=other 1\n");
}

async fn a_dry_run_submits_nothing(lab: &Lab) {
    let jobs = || -> BTreeSet<String> {
        lab.run("squeue", &["--all", "--states=all", "-h", "-o", "%i"]).lines().map(str::to_owned).collect()
    };
    let (provider, before) = (lab.provider("ours"), jobs());
    provider.dry_run(&spec("trial", Value::Null)).await.expect("it would be accepted");
    let error =
        provider.dry_run(&spec("trial", json!({"partitions": ["nope"]}))).await.expect_err("a mistake");
    assert!(error.message.contains("Invalid partition name"), "{error}");
    let after = jobs();
    assert!(!before.is_empty() && after.is_subset(&before), "{before:?} became {after:?}");
}

/// Slurm 22.05 exits with 0 then.
async fn a_failed_query_is_not_an_empty_queue(lab: &Lab) {
    lab.silence_controller(true);
    let listing = lab.provider("ours").list().await;
    lab.silence_controller(false);
    let error = listing.expect_err("the controller does not answer");
    assert!(
        error.class == FailureClass::Transient && error.message.starts_with("`squeue` failed"),
        "{error}"
    );
}

async fn refusals_have_slurms_reason(lab: &Lab) {
    let provider = lab.provider("ours");
    for (template, class, words) in [
        (json!({"partitions": ["nope"]}), FailureClass::Permanent, "Invalid partition name"),
        (
            json!({"partitions": ["short"], "options": ["--time=10"]}),
            FailureClass::Permanent,
            "cannot start it (PENDING, Partition",
        ),
        (json!({"options": ["--cpus-per-task=64"]}), FailureClass::Permanent, "PartitionConfig"),
    ] {
        let error = launch(&provider, "refused", template.clone()).await.expect_err("it cannot run");
        assert!(error.class == class && error.message.contains(words), "{template}: {error:?}");
    }
    // Which of its reasons Slurm gives first depends on the moment.
    let error =
        launch(&provider, "refused", json!({"partitions": ["physics"]})).await.expect_err("not for us");
    std::assert_matches!(error.class, FailureClass::Denied | FailureClass::Permanent, "{error:?}");
    assert_eq!(provider.list().await.expect("a listing").instances, []);
}

/// The preferred partition takes the job if it has room. One that can never take it does no harm, and a full cluster is no
/// failure: the job waits.
async fn partitions_are_tried_in_order(lab: &Lab) {
    let provider = lab.provider("ours");
    let partition =
        |id: &CloudId| lab.run("squeue", &["-h", "-o", "%P %T", "-j", id.as_str()]).trim().to_owned();
    let first = launch(&provider, "first", json!({"partitions": ["short", "cpu"]})).await.expect("it runs");
    lab.wait_for("the first job", |_| partition(&first) == "short RUNNING");
    let long = json!({"partitions": ["short", "cpu"], "options": ["--time=10", "--exclusive"]});
    for n in 0..3 {
        launch(&provider, &format!("long-{n}"), long.clone()).await.expect("it runs");
    }
    lab.wait_for("three more jobs", |lab| {
        lab.jobs().iter().filter(|job| job.contains("RUNNING")).count() == 5
    });
    let waits = launch(
        &provider,
        "waits",
        json!({"partitions": ["cpu", "short"], "options": ["--time=10", "--exclusive"]}),
    );
    let waits = waits.await.expect("it may wait");
    let listed = provider.list().await.expect("a listing").instances;
    let phase = |id: &CloudId| listed.iter().find(|machine| machine.id == *id).map(|machine| machine.phase);
    assert_eq!(phase(&waits), Some(CloudPhase::Queued));
    for machine in listed {
        provider.terminate(&machine.id).await.expect("it is cancelled");
    }
}

async fn a_requeued_job_stays_the_same_machine(lab: &Lab) {
    let provider = lab.provider("ours");
    let id = launch(&provider, "again", json!({"options": ["--requeue"]})).await.expect("it runs");
    let is = |state: &str| lab.run("squeue", &["-h", "-o", "%T", "-j", id.as_str()]).trim() == state;
    lab.wait_for("the job to run", |_| is("RUNNING"));
    lab.run("scontrol", &["requeue", id.as_str()]);
    lab.wait_for("the job to wait again", |_| is("PENDING"));
    let listed = provider.list().await.expect("a listing").instances;
    let listed: Vec<_> = listed.iter().filter(|machine| machine.phase != CloudPhase::Stopping).collect();
    assert_eq!((listed.len(), &listed[0].id, listed[0].phase), (1, &id, CloudPhase::Queued));
    provider.terminate(&id).await.expect("it is cancelled");
}

/// Slurm names limits when it would be the job's turn, which may be long after `sbatch` accepted it.
async fn a_job_that_is_held_later_is_a_refusal(lab: &Lab) {
    let provider = lab.provider("ours");
    let alone = json!({"partitions": ["short"], "options": ["--exclusive"]});
    let runs = launch(&provider, "runs", json!({"partitions": ["short"]})).await.expect("it runs");
    lab.wait_for("the first job", |lab| {
        lab.run("squeue", &["-h", "-o", "%T", "-j", runs.as_str()]).trim() == "RUNNING"
    });
    let waits = launch(&provider, "held", alone.clone()).await.expect("it may wait");
    lab.run("scontrol", &["update", "PartitionName=short", "State=DOWN"]);
    lab.wait_for("the reason", |lab| lab.jobs().iter().any(|job| job.ends_with("PartitionDown")));
    let listed = provider.list().await.expect("a listing").instances;
    let notice = |id: &CloudId| listed.iter().find(|one| one.id == *id).and_then(|one| one.notice.clone());
    assert_eq!(notice(&runs), None);
    let reason = notice(&waits).expect("it is to be replaced").reason;
    assert_eq!(reason, "Slurm cannot start it (PENDING, PartitionDown)");
    let error = launch(&provider, "next", alone).await.expect_err("it would be held, too");
    assert!(error.class == FailureClass::OutOfCapacity && error.message.contains("PartitionDown"), "{error}");
    for id in [runs, waits] {
        provider.terminate(&id).await.expect("it is cancelled");
    }
    lab.run("scontrol", &["update", "PartitionName=short", "State=UP"]);
}
