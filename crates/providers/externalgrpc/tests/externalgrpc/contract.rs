//! Runs the provider conformance suite against the mock server.

use crate::common::{Place, spec};
use async_trait::async_trait;
use ostler_config::{ExternalGrpcConfig, provider_for_test};
use ostler_model::CloudId;
use ostler_provider::{LaunchSpec, Provider, conformance};
use ostler_provider_externalgrpc::mock::{Fault, MockGroup};
use serde_json::json;
use std::sync::Arc;

struct Subject(Place);

#[async_trait]
impl conformance::ProviderFixture for Subject {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.0.open().await)
    }
    fn spec(&self) -> LaunchSpec {
        spec("i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(LaunchSpec { template: json!({"group": "no-such-group"}), ..spec("i") })
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        self.0
            .cloud
            .with_state(|w| w.groups["theirs"].machines.iter().map(|m| m.id.as_str().into()).collect())
    }
    async fn disturb(&self, disturbance: Option<conformance::Disturbance>) -> bool {
        self.0.fleet(|fleet| fleet.hidden = disturbance == Some(conformance::Disturbance::EmptyListing));
        if disturbance == Some(conformance::Disturbance::DeniedTermination) {
            let denied = vec![Fault::Status(tonic::Code::PermissionDenied); 2];
            self.0.cloud.with_state(|world| world.inject_faults("NodeGroupDeleteNodes", &denied));
        }
        disturbance != Some(conformance::Disturbance::Noise)
    }
    async fn stall(&self, is_stalled: bool) -> bool {
        self.0.fleet(|fleet| fleet.is_out_of_capacity = is_stalled);
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.0.cloud.with_state(|world| world.groups["theirs"].alive().count() == 1)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keeps_the_contract() {
    let subject = Subject(Place::new(MockGroup::default()).await);
    conformance::suite(&subject).await;
    let place = subject.0;
    assert_eq!((place.target(), place.alive()), (0, vec![]), "nothing is left, and nothing is wanted");
    let increases = place.changes().iter().filter(|line| line.starts_with("increase")).count();
    let deletes = place.changes().iter().filter(|line| line.starts_with("delete")).count();
    let decreases = place.changes().iter().filter(|line| line.starts_with("decrease")).count();
    assert_eq!(decreases, 1, "the cancelled launch gave its replica back");
    assert!(increases <= deletes + decreases, "no machine came that was not ended: {:?}", place.changes());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_of_providers_is_up_to_date() {
    let place = Place::new(MockGroup::default()).await;
    let default: ExternalGrpcConfig = provider_for_test("{type: externalgrpc, address: 'localhost:1'}");
    let appears_within = default.timeout;
    let can = ostler_provider::Capabilities { appears_within, ..place.open().await.capabilities() };
    conformance::assert_documented("externalgrpc", &can);
}
