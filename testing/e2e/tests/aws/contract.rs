use super::cloud::{Cloud, Running};
use async_trait::async_trait;
use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis, Price};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{LaunchSpec, Offer, Provider, ProviderError, ServedPool, conformance};
use ostler_provider_aws::AwsProvider;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;
use tokio::task::JoinSet;

pub(crate) fn spec(instance: &str, template: Value) -> LaunchSpec {
    let pool = ServedPool { workload: "w".into(), offering: "p".into(), template };
    LaunchSpec { instance: instance.into(), ..pool.dry_run_spec() }
}

pub(crate) async fn launch(
    provider: &AwsProvider,
    instance: &str,
    template: Value,
) -> Result<CloudId, ProviderError> {
    let spec = spec(instance, template);
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}

impl Cloud {
    pub(crate) fn provider(&self, site: &str) -> AwsProvider {
        let config = provider_for_test(json!({
            "type": "aws", "site": site, "region": "us-west-2", "endpoint": self.url, "image": self.image,
        }));
        AwsProvider::open(config, Access::ReadWrite).expect("a good configuration")
    }
}

#[async_trait]
impl conformance::ProviderFixture for Cloud {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.provider("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        spec("i", json!({"capacity_types": ["spot"], "instance_types": ["m5.large"]}))
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i", json!({"instance_types": ["x1.32xlarge"]})))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.provider("theirs"), "theirs", Value::Null).await.expect("a good launch")]
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(self.provider("second")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let is_denied = disturbance == Some(Disturbance::DeniedTermination);
        self.deny(if is_denied { "TerminateInstances" } else { "" });
        is_denied
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.provider("theirs").list().await.expect("a listing").instances.len() == 1
    }
    async fn announce_termination(&self, id: &CloudId) {
        self.interrupt(id.as_str().rsplit('/').next().expect("an id"));
    }
    /// The stand-in sees everything at once.
    async fn pause(&self, span: Millis) {
        tokio::time::sleep(std::time::Duration::from_millis(span.0.min(20))).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ec2_keeps_the_contract() {
    let Some(cloud) = Cloud::given() else {
        return Running::start().rerun_test();
    };
    conformance::assert_documented("aws", &cloud.provider("ours").capabilities());
    conformance::suite(&cloud).await;
    another_zone_has_what_one_lacks(&cloud).await;
    a_lost_answer_makes_no_second_machine(&cloud).await;
    a_check_launches_nothing(&cloud).await;
    sizes_and_prices_are_known(&cloud).await;
}

/// Instances that an Auto Scaling group launches.
struct Grouped(Cloud);

impl Grouped {
    fn provider(&self, site: &str) -> Arc<dyn Provider> {
        let provider = self.0.provider(site);
        let LaunchSpec { workload, offering: pool, template, .. } = conformance::ProviderFixture::spec(self);
        provider.configure(&[ServedPool { workload, offering: pool, template }]).expect("a good pool");
        Arc::new(provider)
    }
}

#[async_trait]
impl conformance::ProviderFixture for Grouped {
    async fn connect(&self) -> Arc<dyn Provider> {
        self.provider("ours")
    }
    fn spec(&self) -> LaunchSpec {
        spec("i", json!({"auto_scaling_group": "workers"}))
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(spec("i", json!({"auto_scaling_group": "starved"})))
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        conformance::ProviderFixture::create_foreign_machines(&self.0).await
    }
    async fn second_site(&self) -> Option<Arc<dyn Provider>> {
        Some(self.provider("second"))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let is_denied = disturbance == Some(Disturbance::DeniedTermination);
        self.0.deny(if is_denied { "TerminateInstanceInAutoScalingGroup" } else { "" });
        is_denied
    }
    async fn stall(&self, is_stalled: bool) -> bool {
        self.0.stall("workers", is_stalled);
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        conformance::ProviderFixture::foreign_machines_exist(&self.0).await
    }
    async fn announce_termination(&self, id: &CloudId) {
        conformance::ProviderFixture::announce_termination(&self.0, id).await;
    }
    async fn pause(&self, span: Millis) {
        conformance::ProviderFixture::pause(&self.0, span).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_scaling_groups_keep_the_contract() {
    let Some(cloud) = Cloud::given() else {
        return Running::start().rerun_test();
    };
    for name in ["workers", "starved", "unprotected"] {
        cloud.make_group(name, "#!/bin/sh\nexec sleep 600\n");
    }
    let cloud = Grouped(cloud);
    conformance::suite(&cloud).await;

    let provider = cloud.0.provider("ours");
    let refusal = async |group: &str| {
        launch(&provider, group, json!({"auto_scaling_group": group})).await.expect_err("it is refused")
    };
    let starved = refusal("starved").await;
    assert_eq!(starved.class, FailureClass::OutOfCapacity, "{starved}");
    assert!(refusal("unprotected").await.message.contains("--new-instances-protected-from-scale-in"));
    assert!(refusal("typo").await.message.contains("does not exist in this region"));
    // The group has 16 instances at most.
    let launched = launch_all(provider, 17, &json!({"auto_scaling_group": "workers"})).await;
    let refused: Vec<_> = launched.into_iter().filter_map(|launched| Some(launched.err()?.class)).collect();
    assert_eq!(refused, [FailureClass::Quota]);
}

/// Launches at the same time.
async fn launch_all(
    provider: AwsProvider,
    count: usize,
    template: &Value,
) -> Vec<Result<CloudId, ProviderError>> {
    let (provider, mut launches) = (Arc::new(provider), JoinSet::new());
    for n in 0..count {
        let (provider, template) = (provider.clone(), template.clone());
        launches.spawn(async move { launch(&provider, &format!("i-0123abcd-{n}"), template).await });
    }
    launches.join_all().await
}

/// `MACHINES=1000` for more.
#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the figures are for people")]
async fn many_machines_come_within_the_limits_of_the_api() {
    let Some(cloud) = Cloud::given() else {
        return Running::start().rerun_test();
    };
    let count = std::env::var("MACHINES").map_or(40, |count| count.parse().expect("a number"));
    cloud.limits();
    let began_at = Instant::now();
    let launched = launch_all(cloud.provider("ours"), count, &Value::Null).await;
    let ids: BTreeSet<_> = launched.into_iter().map(|id| id.expect("a machine")).collect();
    let launched_in = began_at.elapsed();
    assert_eq!(ids.len(), count, "each launch has a machine of its own");
    let calls = cloud.limits();
    assert!(calls["RunInstances"] <= count / 10 + 5, "{calls:?}");

    cloud.fill(5 * count);
    let began_at = Instant::now();
    let pages = cloud.limits()["DescribeInstances"];
    let listed = cloud.provider("full").list().await.expect("a listing").instances.len();
    assert_eq!(listed, 5 * count, "all pages are read");
    let pages = cloud.limits()["DescribeInstances"] - pages;
    println!(
        "{count} launched in {launched_in:?}, {listed} listed in {:?} and {pages} pages; {calls:?}",
        began_at.elapsed()
    );
}

async fn sizes_and_prices_are_known(cloud: &Cloud) {
    let provider = cloud.provider("ours");
    let offer = async |template| provider.offer(&spec("i", template)).await.expect("AWS knows it");
    let gpu = offer(json!({"instance_types": ["g5.xlarge", "g5.2xlarge"]})).await;
    assert_eq!(
        gpu,
        Offer {
            cpus: 4,
            gpus: 1,
            accelerator: Some("A10G".into()),
            memory: 16 << 30,
            price: Price(1_006_000)
        }
    );
    // The stand-in has one spot price for everything.
    let spot = offer(json!({"instance_types": ["m5.large"], "capacity_types": ["spot"]})).await;
    assert_eq!(spot, Offer { cpus: 2, gpus: 0, accelerator: None, memory: 8 << 30, price: Price(10) });

    // The first choice is out of stock, so the pool counts at the price of the second.
    let (provider, fallback) =
        (cloud.provider("priced"), json!({"instance_types": ["x1.32xlarge", "c5.large"]}));
    let id = launch(&provider, "priced", fallback.clone()).await.expect("a machine");
    provider.list().await.expect("a listing");
    assert_eq!(provider.offer(&spec("i", fallback)).await.expect("an offer").price, Price(85_000));
    provider.terminate(&id).await.expect("it ends");
}

async fn another_zone_has_what_one_lacks(cloud: &Cloud) {
    let provider = cloud.provider("ours");
    let in_subnets = |subnets: &[String]| json!({"instance_types": ["m5.large"], "subnets": subnets});
    let error =
        launch(&provider, "one", in_subnets(&cloud.subnets[..1])).await.expect_err("it is out of stock");
    assert_eq!(error.class, FailureClass::OutOfCapacity, "{error}");
    let id = launch(&provider, "two", in_subnets(&cloud.subnets[..2])).await.expect("the other zone has it");
    assert!(id.as_str().starts_with("aws:///us-west-2b/i-"), "{id}");
    provider.terminate(&id).await.expect("it is accepted");
}

async fn a_lost_answer_makes_no_second_machine(cloud: &Cloud) {
    let provider = cloud.provider("ours");
    let small = json!({"instance_types": ["t3.nano"]});
    let error = launch(&provider, "lost", small.clone()).await.expect_err("the answer is lost");
    assert_eq!(error.class, FailureClass::Transient, "{error}");
    let id = launch(&cloud.provider("ours"), "lost", small).await.expect("it is there");
    let listed = provider.list().await.expect("a listing").instances;
    assert_eq!(listed.iter().map(|machine| &machine.id).collect::<Vec<_>>(), [&id]);
    provider.terminate(&id).await.expect("it is accepted");
}

async fn a_check_launches_nothing(cloud: &Cloud) {
    let provider = cloud.provider("ours");
    let pool = |name: &str, template| ServedPool { workload: "w".into(), offering: name.into(), template };
    let wrong = json!({"parameters": {"UserData": "x"}});
    let problems = provider.check(&[pool("good", Value::Null), pool("wrong", wrong)]).await;
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert_eq!(problems[0].offering.as_ref().map(|pool| pool.as_str()), Some("wrong"));
    assert_eq!(provider.list().await.expect("a listing").instances, []);
}
