//! Providers whose machines are objects of a Kubernetes cluster, in front of a real control plane.

mod cluster_api;
mod cluster_autoscaler;
mod handover;
mod in_place;
mod kuberay;
pub(crate) mod nodeclaims;
mod one_node_pool;
mod pods;
mod prices;
mod read_only;
mod revoked_permission;
mod savings;
mod shell;

use crate::kubernetes::ostler::Ostler;
use ostler_e2e::seeded;
use std::time::Duration;

/// `kill -9` now and at three random moments after that, with a restart each time.
async fn crash(ostler: &mut Ostler) {
    let mut random = seeded();
    for life in [0, random.below(400), random.below(1000), random.below(2500)] {
        tokio::time::sleep(Duration::from_millis(life)).await;
        ostler.kill();
        ostler.start(&[]);
    }
}
