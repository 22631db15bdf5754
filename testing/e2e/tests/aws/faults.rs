//! Where AWS is stricter or less reliable than a first try suggests.

use super::cloud::{Cloud, Running};
use super::contract::{launch, spec};
use ostler_e2e::ostler_binary;
use ostler_model::FailureClass;
use ostler_provider::Provider;
use serde_json::{Value, json};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn ec2_is_used_as_it_really_behaves() {
    let Some(cloud) = Cloud::given() else {
        return Running::start().rerun_test();
    };
    a_check_tries_every_call(&cloud);
    super::neighbours::clusters_with_the_same_tags_end_only_their_own(&cloud).await;
    a_subnet_goes_into_the_network_interface(&cloud).await;
    an_instance_that_dies_at_once_says_why(&cloud).await;
    listings_and_sizes_do_not_depend_on_other_calls(&cloud).await;
    a_batch_without_an_answer_is_not_launched_twice(&cloud).await;
}

/// The file names no endpoint: the variable does.
fn a_check_tries_every_call(cloud: &Cloud) {
    let dir = tempfile::tempdir().expect("a directory");
    let check = |instance_type: &str| {
        let text = format!(
            "api: {{listen: '127.0.0.1:0'}}\nworkloads:\n  w:\n    kind: polars\n    rest: {{listen: '127.0.0.1:0'}}\n\
             \x20   pools: {{p: {{provider: aws, max: 1, instance_type: {instance_type}}}}}\n\
             providers: {{aws: {{type: aws, region: us-west-2, image: {}, capacity_types: [spot]}}}}\n",
            cloud.image
        );
        std::fs::write(dir.path().join("ostler.yaml"), text).expect("it is written");
        let mut ostler = Command::new(ostler_binary());
        ostler
            .args(["check", "--live", "ostler.yaml"])
            .current_dir(dir.path())
            .env("AWS_ENDPOINT_URL", &cloud.url);
        let output = ostler.output().expect("it runs");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    let (passes, text) = check("m5.large");
    assert!(passes, "{text}");
    let (passes, text) = check("m5.larg");
    assert!(!passes && text.contains("do not exist: [m5.larg]"), "{text}");
    for action in [
        "DescribeInstanceStatus",
        "DescribeInstanceTypes",
        "DescribeSpotInstanceRequests",
        "DescribeSpotPriceHistory",
        "RunInstances",
        "TerminateInstances",
    ] {
        cloud.deny(action);
        let (passes, text) = check("m5.large");
        assert!(!passes && text.contains(&format!("does not let Ostler use {action}")), "{action}: {text}");
    }
    cloud.deny("");
}

async fn a_subnet_goes_into_the_network_interface(cloud: &Cloud) {
    let provider = cloud.provider("network");
    let (types, subnets) = (["m5.xlarge"], [&cloud.subnets[1]]);
    let of_template = json!({"launch_template": "eks", "instance_types": types, "subnets": subnets});
    let interface = json!({"NetworkInterface": [{"DeviceIndex": 0, "AssociatePublicIpAddress": true}]});
    let own = json!({"parameters": interface, "instance_types": types, "subnets": subnets});
    for (name, template) in [("template", &of_template), ("own", &own)] {
        let id = launch(&provider, name, template.clone()).await.expect("a machine");
        assert!(id.as_str().starts_with("aws:///us-west-2b/"), "{id}");
    }
    cloud.deny("DescribeLaunchTemplateVersions");
    let error = provider.dry_run(&spec("i", of_template)).await.expect_err("the interface is not known");
    assert!(error.message.contains("Allow ec2:DescribeLaunchTemplateVersions"), "{error}");
    cloud.deny("");
}

async fn an_instance_that_dies_at_once_says_why(cloud: &Cloud) {
    let provider = cloud.provider("keys");
    let id = launch(&provider, "i", json!({"instance_types": ["t3.small"]})).await.expect("it is accepted");
    let listing = provider.list().await.expect("a listing");
    let reason = provider.details(&id).expect("a reason");
    assert!(reason.contains("Client error on launch") && reason.contains("KMS"), "{reason}");
    assert_eq!((listing.instances, listing.warnings), (vec![], vec![reason]));
}

async fn listings_and_sizes_do_not_depend_on_other_calls(cloud: &Cloud) {
    let provider = cloud.provider("partly");
    launch(&provider, "i", Value::Null).await.expect("a machine");
    cloud.deny("DescribeInstanceStatus,DescribeSpotPriceHistory");
    let spot = spec("i", json!({"instance_types": ["m5.large"], "capacity_types": ["spot"]}));
    assert_eq!(provider.offer(&spot).await.expect("the size is known").cpus, 2);
    let listing = provider.list().await.expect("a listing");
    assert_eq!((listing.instances.len(), listing.warnings.len()), (1, 2), "{listing:?}");
    cloud.deny("");
}

/// The second and third launch are one call, and are repeated one by one.
async fn a_batch_without_an_answer_is_not_launched_twice(cloud: &Cloud) {
    cloud.lag();
    let provider = cloud.provider("lost");
    let start = async |name| launch(&provider, name, json!({"instance_types": ["t3.nano"]})).await;
    let (a, b, c) = tokio::join!(start("a"), start("b"), start("c"));
    assert_eq!([a, b, c].map(|lost| lost.expect_err("no answer").class), [FailureClass::Transient; 3]);
    let mut ids = Vec::new();
    for name in ["c", "a", "b"] {
        ids.push(start(name).await.expect("the machine of the first call"));
    }
    ids.sort();
    let listed = provider.list().await.expect("a listing").instances;
    assert_eq!(listed.into_iter().map(|machine| machine.id).collect::<Vec<_>>(), ids);
}
