//! What machines have and cost, where the configuration leaves it out and the provider knows it.

use crate::connections::Connections;
use crate::sources::within;
use ostler_config::{Configuration, WorkloadKind};
use ostler_model::{Failure, Millis, PoolId, Price, Quantity, Resources, WorkloadId};
use ostler_provider::Offer;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Spot prices change slowly.
const EVERY: Duration = Duration::from_secs(600);
/// If a provider did not answer.
const AGAIN: Duration = Duration::from_secs(30);
/// For one pool. Ostler's start waits for this.
const LIMIT: Millis = Millis::secs(10);

/// By pool.
pub(crate) type Offers = BTreeMap<(WorkloadId, PoolId), Offer>;

/// The configuration with what the providers know.
pub(crate) fn complete(written: &Configuration, offers: &Offers) -> Configuration {
    let mut config = written.clone();
    for workload in &mut config.workloads {
        // Nodes of Kubernetes say what they have, and for Polars it does not matter.
        let is_ray = matches!(workload.kind, WorkloadKind::Ray(_));
        for pool in workload.pools.iter_mut().map(|pool| &mut pool.pool) {
            let Some(offer) = offers.get(&(workload.id.clone(), pool.id.clone())) else { continue };
            if pool.price.is_zero() {
                pool.price = offer.price;
            }
            if is_ray && pool.resources.0.is_empty() {
                pool.resources = of_ray(offer);
            }
        }
    }
    config
}

/// As Ray's own autoscaler counts: the other 30 % of the memory are for the object store.
fn of_ray(offer: &Offer) -> Resources {
    let memory = i64::try_from(offer.memory / 10 * 7).unwrap_or(i64::MAX);
    let amounts = [("CPU", offer.cpus.into()), ("GPU", offer.gpus.into()), ("memory", memory)];
    let known = amounts.into_iter().filter(|(_, amount)| *amount > 0);
    known.map(|(name, amount)| (name, Quantity::units(amount))).collect()
}

/// Asks for what is missing, and says whether all providers have answered.
pub(crate) async fn learn(connections: &Connections) -> (Offers, bool) {
    let written = connections.written();
    let mut calls = JoinSet::new();
    for pool in written.iter().flat_map(|config| &config.workloads).flat_map(|workload| &workload.pools) {
        let pool = &pool.pool;
        let is_complete = pool.price != Price::ZERO && !pool.resources.0.is_empty();
        let context = connections.launch_context(&pool.workload, &pool.id).filter(|_| !is_complete);
        let Some(context) = context else { continue };
        let key = (pool.workload.clone(), pool.id.clone());
        calls.spawn(async move {
            let spec = context.spec("ostler-check".into(), 1);
            (key, within(LIMIT, context.provider.offer(&spec)).await)
        });
    }
    let (mut offers, mut all) = (Offers::new(), true);
    while let Some(answer) = calls.join_next().await {
        let Ok((key, answer)) = answer else { continue };
        match answer {
            Ok(offer) => drop(offers.insert(key, offer)),
            Err(failure) => {
                warn(&key.1, &failure);
                all = false;
            }
        }
    }
    (offers, all)
}

fn warn(pool: &PoolId, failure: &Failure) {
    tracing::warn!(%pool, %failure, "cannot find out the resources and price of its machines");
}

/// Keeps asking, and says when something has changed. Needs a Tokio runtime.
pub(crate) fn follow(connections: Arc<Connections>) -> mpsc::Receiver<()> {
    let (sender, changes) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut pause = AGAIN;
        while !sender.is_closed() {
            tokio::time::sleep(pause).await;
            let (offers, all) = learn(&connections).await;
            pause = if all { EVERY } else { AGAIN };
            if connections.learned(offers) {
                let _ = sender.send(()).await; // if nobody listens any more, the loop ends
            }
        }
    });
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reload::tests::configuration;

    /// What is written counts.
    #[test]
    fn offers_stand_in_for_what_is_missing() {
        let config = configuration(
            "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {\
             a: {provider: aws, max: 3, instance_type: m5.large}, b: {provider: aws, max: 3, resources: {CPU: 1}, price: 2}}}}\n\
             providers: {aws: {type: aws, region: us-west-2, image: ami-1}}",
        );
        let offer = Offer { cpus: 2, gpus: 0, memory: 8 << 30, price: Price(96_000) };
        let offers = ["a", "b"].map(|pool| (("w".into(), pool.into()), offer)).into();
        let pools = complete(&config, &offers).workloads.remove(0).pools;
        let told: Vec<_> =
            pools.iter().map(|one| format!("{} for {}", one.pool.resources, one.pool.price)).collect();
        assert_eq!(told, ["CPU 2, memory 6012954213 for 0.096", "CPU 1 for 2"]);
    }
}
