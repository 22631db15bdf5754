//! Auto Scaling groups in states that moto cannot show.

use super::mock_group::Group;
use axum::extract::State;
use axum::http::StatusCode;
use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, CloudPhase, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, ProviderError, ServedPool};
use ostler_provider_aws::AwsProvider;
use serde_json::json;
use std::sync::{Arc, Mutex, MutexGuard};

struct Place {
    group: Arc<Mutex<Group>>,
    provider: AwsProvider,
}

fn pool() -> ServedPool {
    ServedPool { workload: "w".into(), offering: "p".into(), template: json!({"auto_scaling_group": "g"}) }
}

fn id(n: usize) -> CloudId {
    CloudId::new(format!("aws:///a/i-{n}"))
}

impl Place {
    async fn new(group: Group) -> Self {
        let group = Arc::new(Mutex::new(group));
        let answer = async |State(group): State<Arc<Mutex<Group>>>, body: String| {
            let pairs = body.split('&').filter_map(|pair| pair.split_once('='));
            let query = pairs.map(|(key, value)| (key.to_owned(), value.replace("%3A", ":"))).collect();
            match group.lock().expect("no panic").answer(&query) {
                Ok(text) => (StatusCode::OK, format!("<Response>{text}</Response>")),
                Err(code) => {
                    let error = format!("<Error><Code>{code}</Code><Message>refused</Message></Error>");
                    (StatusCode::BAD_REQUEST, format!("<ErrorResponse>{error}</ErrorResponse>"))
                }
            }
        };
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let endpoint = format!("http://{}", socket.local_addr().expect("an address"));
        tokio::spawn(
            axum::serve(socket, axum::Router::new().fallback(answer).with_state(group.clone())).into_future(),
        );
        let config = provider_for_test(format!(
            "{{type: aws, site: ours, region: us-west-2, endpoint: '{endpoint}'}}"
        ));
        let provider = AwsProvider::open(config, Access::ReadWrite).expect("a good configuration");
        provider.configure(&[pool()]).expect("a good pool");
        Self { group, provider }
    }

    fn group(&self) -> MutexGuard<'_, Group> {
        self.group.lock().expect("no panic")
    }

    async fn launch(&self, instance: &str) -> Result<CloudId, ProviderError> {
        let spec = LaunchSpec { instance: instance.into(), ..pool().dry_run_spec() };
        self.provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await
    }

    /// Whether each machine can be terminated.
    async fn can_end(&self) -> Vec<bool> {
        let listing = self.provider.list().await.expect("a listing");
        listing.instances.iter().map(|one| one.termination_blocker.is_none()).collect()
    }

    async fn listed(&self) -> Vec<(CloudId, CloudPhase)> {
        self.provider
            .list()
            .await
            .expect("a listing")
            .instances
            .into_iter()
            .map(|one| (one.id, one.phase))
            .collect()
    }
}

/// Runs the calling test once more with credentials in its environment, so that no other source of them is asked.
fn has_credentials() -> bool {
    if std::env::var("AWS_ACCESS_KEY_ID").is_ok_and(|key| key == "stand-in") {
        return true;
    }
    let mut again = crate::this_test_again();
    again.envs(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name, "stand-in")));
    assert!(again.status().expect("it starts").success());
    false
}

#[tokio::test]
async fn only_instances_in_service_count() {
    if !has_credentials() {
        return;
    }
    let place = Place::new(Group::with(&["InService", "InService", "Warmed:Stopped", "Standby"])).await;
    for _ in 0..2 {
        place.provider.terminate(&id(0)).await.expect("it is accepted");
    }
    assert_eq!(place.group().desired, 1, "the termination that waits for its hook is not sent again");
    assert_eq!(place.listed().await, [(id(0), CloudPhase::Stopping), (id(1), CloudPhase::Running)]);
    assert_eq!(place.launch("new").await, Ok(id(4)));
    assert_eq!(place.group().desired, 2);
}

#[tokio::test]
async fn a_minimum_is_reported_and_kept() {
    if !has_credentials() {
        return;
    }
    let place = Place::new(Group { min: 1, ..Group::with(&["InService"]) }).await;
    let minimums = place.provider.list().await.expect("a listing").minimums;
    assert_eq!(minimums.into_values().collect::<Vec<_>>(), [1]);
    let error = place.provider.terminate(&id(0)).await.expect_err("it is the minimum");
    assert!(error.message.contains("minimum of 1"), "{error}");
}

#[tokio::test]
async fn weights_are_refused() {
    if !has_credentials() {
        return;
    }
    for more in [
        "<DesiredCapacityType>vcpu</DesiredCapacityType>",
        "<MixedInstancesPolicy><LaunchTemplate><Overrides><member><InstanceType>m5.large</InstanceType>\
         <WeightedCapacity>2</WeightedCapacity></member></Overrides></LaunchTemplate></MixedInstancesPolicy>",
    ] {
        let place = Place::new(Group { more, ..Group::default() }).await;
        let error = place.launch("i").await.expect_err("the size is not in instances");
        assert!(
            place.provider.check(&[pool()]).await.iter().any(|problem| problem.error == error),
            "{error}"
        );
        assert_eq!((error.code, place.group().desired), ("OSTLER-P824", 0));
    }
}

#[tokio::test]
async fn a_launch_that_comes_to_nothing_gives_its_replica_back() {
    if !has_credentials() {
        return;
    }
    for status in ["Failed", "Cancelled"] {
        let place = Place::new(Group { launches_end_as: Some(status), ..Group::with(&["InService"]) }).await;
        let error = place.launch("i").await.expect_err("nothing comes");
        assert_eq!((error.class, place.group().desired), (FailureClass::OutOfCapacity, 1), "{error}");
    }
}

#[tokio::test]
async fn existing_instances_are_protected_before_the_group_shrinks() {
    if !has_credentials() {
        return;
    }
    let place =
        Place::new(Group { denied: "SetInstanceProtection", ..Group::with(&["InService", "InService"]) })
            .await;
    place.group().instances[1].protected = false;
    let command = "--protected-from-scale-in --instance-ids i-1`";
    assert!(
        place.provider.check(&[pool()]).await.iter().any(|problem| problem.error.message.contains(command))
    );
    assert!(
        place
            .provider
            .list()
            .await
            .expect("a listing")
            .warnings
            .iter()
            .any(|warning| warning.contains(command))
    );
    assert!(place.group().calls.iter().all(|call| call.starts_with("Describe")), "a check changes nothing");
    let error = place.provider.terminate(&id(0)).await.expect_err("the other instance could be terminated");
    assert!(error.message.contains(command) && place.group().desired == 2, "{error}");
    assert_eq!(place.can_end().await, [false, false]);

    place.group().denied = "";
    assert_eq!(place.can_end().await, [true, true]);
    place.provider.terminate(&id(0)).await.expect("it is accepted");
    let group = place.group();
    assert!(group.instances[1].protected && group.desired == 1);
}

#[tokio::test]
async fn no_machine_can_end_while_termination_is_suspended() {
    if !has_credentials() {
        return;
    }
    let more =
        "<SuspendedProcesses><member><ProcessName>AZRebalance</ProcessName></member></SuspendedProcesses>";
    let place = Place::new(Group { more, ..Group::with(&["InService"]) }).await;
    assert_eq!(place.can_end().await, [true]);
    place.group().more =
        "<SuspendedProcesses><member><ProcessName>Terminate</ProcessName></member></SuspendedProcesses>";
    assert_eq!(place.can_end().await, [false]);
    assert!(place.provider.check_warnings(&pool()).await[0].contains("resume-processes"));
}

#[tokio::test]
async fn membership_proves_ownership_only_for_the_pool_that_names_the_group() {
    if !has_credentials() {
        return;
    }
    let place = Place::new(Group::default()).await;
    place.launch("i").await.expect("a machine");
    let seen_with = async |pool: ServedPool| {
        place.provider.configure(&[pool]).expect("a good pool");
        let listing = place.provider.list().await.expect("a listing");
        (listing.instances.iter().map(|one| one.in_named_group).collect::<Vec<_>>(), listing.strays.len())
    };
    assert_eq!(seen_with(pool()).await, (vec![true], 0));
    assert_eq!(seen_with(ServedPool { offering: "renamed".into(), ..pool() }).await, (vec![false], 0));
    assert_eq!(seen_with(ServedPool { template: json!({}), ..pool() }).await, (vec![], 1));
}

#[tokio::test]
async fn a_check_tries_the_calls_that_change_nothing_and_names_the_others() {
    if !has_credentials() {
        return;
    }
    for denied in ["CreateTags", "DescribeScalingActivities"] {
        let place = Place::new(Group { denied, ..Group::with(&["InService"]) }).await;
        let problems = place.provider.check(&[pool()]).await;
        assert!(problems.iter().any(|problem| problem.error.message.contains(denied)), "{problems:?}");
    }
    for states in [&["InService"][..], &[]] {
        let place = Place::new(Group::with(states)).await;
        assert_eq!(place.provider.check(&[pool()]).await, []);
        assert!(place.group().instances.iter().all(|one| one.tags.is_empty()));
        let warnings = place.provider.check_warnings(&pool()).await.concat();
        assert!(warnings.contains("SetDesiredCapacity"), "{warnings}");
        assert_eq!(warnings.contains("CreateTags"), states.is_empty(), "{warnings}");
    }
}

#[tokio::test]
async fn an_instance_that_cannot_be_tagged_is_listed_and_can_be_terminated() {
    if !has_credentials() {
        return;
    }
    let place = Place::new(Group { denied: "CreateTags", ..Group::default() }).await;
    assert_eq!(place.launch("i").await.expect_err("it has no tags").class, FailureClass::Denied);
    assert_eq!(place.listed().await, [(id(0), CloudPhase::Running)]);
    place.provider.terminate(&id(0)).await.expect("it is accepted");
    assert_eq!(place.group().desired, 0);
}

#[tokio::test]
async fn an_instance_that_ec2_does_not_know_yet_is_tagged_later() {
    if !has_credentials() {
        return;
    }
    let place = Place::new(Group { unknown_for: 1, ..Group::default() }).await;
    assert_eq!(place.launch("i").await.expect_err("it is too early").class, FailureClass::Transient);
    assert_eq!(place.launch("i").await, Ok(id(0)));
    let group = place.group();
    assert!(group.desired == 1 && !group.instances[0].tags.is_empty());
}
