//! Makes the workers of Ray's own autoscaler Ostler's, without touching what runs on them.
//!
//! Each gets the tags of a launch, under a name that ends with the mark of the cluster. That is proof of ownership, so the first plan
//! gives it a record like any machine that Ostler finds again.

use crate::clock::now;
use crate::connections::served;
use crate::error::DaemonError;
use crate::logins;
use ostler_config::{Configuration, ProviderConfig};
use ostler_model::{ClusterMark, InstanceId};
use ostler_provider::Provider;
use std::error::Error;

/// Takes over the workers of the configuration's Ray cluster, and returns how many were new to Ostler.
///
/// # Errors
/// [`DaemonError::Unusable`] if the cluster or its provider does not answer.
pub async fn take_over(configuration: &Configuration) -> Result<usize, DaemonError> {
    workers(configuration).await.map_err(|error| {
        DaemonError::Unusable(format!(
            "cannot take over the workers of Ray's autoscaler: {error} [OSTLER-D031]"
        ))
    })
}

async fn workers(configuration: &Configuration) -> Result<usize, Box<dyn Error>> {
    let observed = crate::look(configuration).await?.state;
    let state = observed.and_then(|observed| observed.result.ok()).unwrap_or_default();
    let (mark, seed, mut serial) = (ClusterMark::of(&state.session), (now().0 / 1000) as u32, 0);
    let mut name = || {
        serial += 1;
        InstanceId::new(format!("i-{seed:08x}-{serial}-{mark}"))
    };
    let mut count = 0;
    for (id, provider) in &configuration.providers {
        let pools = served(configuration, id);
        match provider {
            ProviderConfig::Ray(config) => {
                let provider = logins::ray_provider(config, true)?;
                provider.configure(&pools)?;
                count += provider.take_over(&mut name).await?;
            }
            ProviderConfig::Ssh(config) => {
                count += logins::ssh_provider(config)?.take_over(&pools, &state.nodes, &mut name).await?;
            }
            _ => {}
        }
    }
    Ok(count)
}
