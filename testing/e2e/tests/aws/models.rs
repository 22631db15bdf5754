//! Requests and answers are written by hand, so they are compared with botocore's models of AWS. The mock
//! checks every request of every test.

use super::cloud::{Cloud, Running, python};
use super::contract::launch;
use ostler_provider::Provider;
use ostler_testkit::project;
use serde_json::json;

#[test]
fn every_field_that_is_read_is_in_an_answer() {
    let mut check = python();
    check.current_dir(project("testing/e2e")).args(["tests/aws/models.py", "../../crates/providers/aws/src"]);
    assert!(check.status().expect("it starts").success());
}

/// No other test sends this request to moto.
#[tokio::test(flavor = "multi_thread")]
async fn the_request_for_scale_in_protection_fits_its_model() {
    let Some(cloud) = Cloud::given() else {
        return Running::start().rerun_test();
    };
    cloud.make_group("workers", "#!/bin/sh\n");
    let provider = cloud.provider("ours");
    let id = launch(&provider, "i", json!({"auto_scaling_group": "workers"})).await.expect("a machine");

    cloud.expose("workers", id.as_str().rsplit('/').next().expect("an instance"));
    provider.terminate(&id).await.expect("it is accepted");
    assert_eq!(cloud.limits()["SetInstanceProtection"], 2, "one call is the test's, and one is Ostler's");
}
