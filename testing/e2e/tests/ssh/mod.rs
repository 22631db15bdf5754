//! Machines that Ostler logs in to: hosts of one's own, and those of Ray's node providers. Needs `make ray-env ssh-env moto-env`.

mod clouds;
mod clusters;
mod hosts;
mod node_providers;
mod occupied;

use ostler_model::{CloudId, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, ProviderError, ServedPool};
use std::collections::BTreeMap;

/// A small machine for a record.
fn spec(instance: &str) -> LaunchSpec {
    let pool = ServedPool { workload: "w".into(), offering: "p".into(), template: serde_json::Value::Null };
    LaunchSpec {
        instance: instance.into(),
        tags: BTreeMap::from([("team".into(), "blue".into())]),
        environment: BTreeMap::from([("SECRET".into(), "it's a \"secret\"".into())]),
        ..pool.dry_run_spec()
    }
}

async fn launch(provider: &dyn Provider, spec: &LaunchSpec) -> Result<CloudId, ProviderError> {
    provider.launch(spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}
