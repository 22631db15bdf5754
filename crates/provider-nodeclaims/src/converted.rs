//! Follows the pools that were converted from NodePools: whether Karpenter still runs them, and which nodes have drifted.

use crate::claim::{Template, kind};
use crate::node_pool;
use crate::origin::NodePools;
use crate::renewal::{Drifts, drift};
use kube::api::{Api, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{SITE, now, status};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL};
use ostler_model::{Access, PoolName, WorkloadId};
use ostler_provider::{Listing, ServedPool, WithheldLabels};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type PoolKey = (WorkloadId, PoolName);

#[derive(Default)]
pub(crate) struct ConvertedPools {
    /// That of one offering stands for all of its pool.
    templates: Mutex<Arc<BTreeMap<PoolKey, Template>>>,
    drifts: Mutex<BTreeMap<PoolKey, Drifts>>,
    /// As of the last listing. `None` if they cannot be read.
    node_pools: Mutex<Option<NodePools>>,
    /// A shadow is meant to run beside Karpenter's own scaling.
    is_shadow: bool,
}

impl ConvertedPools {
    pub(crate) fn new(access: Access) -> Self {
        Self { is_shadow: access == Access::ReadOnly, ..Self::default() }
    }

    pub(crate) fn configure(&self, pools: &[ServedPool]) {
        let converted = pools.iter().filter(|pool| pool.template.get("node_pool").is_some());
        let by_pool: BTreeMap<PoolKey, _> =
            converted.map(|one| ((one.workload.clone(), one.pool.presumed_pool().into()), one)).collect();

        // A launch or a check reports an invalid template.
        let read =
            by_pool.into_iter().filter_map(|(key, one)| Some((key, Template::read("", &one.template).ok()?)));
        *self.templates.lock() = Arc::new(read.collect());
    }

    pub(crate) fn vet(&self, claim: &mut DynamicObject) {
        if let Some(node_pools) = &*self.node_pools.lock() {
            node_pools.vet(claim);
        }
    }

    /// Tells the planner what [`Self::vet`] does until the next listing.
    pub(crate) fn withheld_labels(&self) -> WithheldLabels {
        let templates = self.templates.lock().clone();
        let Some(node_pools) = &*self.node_pools.lock() else { return WithheldLabels::new() };

        templates
            .iter()
            .filter_map(|(pool, template)| Some((pool.clone(), node_pools.withheld_label(template)?)))
            .collect()
    }

    /// Adds what the NodePools and the drift of the claims mean to the listing.
    pub(crate) async fn review(
        &self,
        client: &Client,
        claims: &[DynamicObject],
        listing: &mut Listing,
    ) -> Result<(), kube::Error> {
        let templates = self.templates.lock().clone();
        let origins =
            || templates.iter().filter_map(|(key, template)| Some((key, template.node_pool.as_ref()?)));
        let labelled = claims.iter().filter_map(|claim| claim.labels().get(CONVERTED_FROM));
        let names: BTreeSet<&str> =
            origins().map(|(_, origin)| &origin.name).chain(labelled).map(String::as_str).collect();
        if names.is_empty() {
            return Ok(());
        }

        for (key, _) in origins().filter(|(_, origin)| origin.renews_drifted()) {
            self.mark_drifted(key, claims, listing);
        }

        let node_pools = match NodePools::read(client).await {
            Ok(node_pools) => node_pools,
            Err(_) if templates.is_empty() => return Ok(()),
            Err(error) if matches!(status(&error), Some(403 | 404)) => {
                listing.warnings.push(
                    "Ostler may not list the NodePools. Apply deploy/karpenter.yaml [OSTLER-P622]".to_owned(),
                );
                return Ok(());
            }
            Err(error) => return Err(error),
        };

        for (key, origin) in origins() {
            if runs_static_nodes(client, &node_pools, &origin.name).await? {
                listing.suspended.insert(key.clone());
                listing.warnings.push(format!(
                    "pool {}: Ostler launches nothing while Karpenter runs the static NodePool {}",
                    key.1, origin.name
                ));
            }
        }
        listing.warnings.extend(node_pools.rivals(|name| !self.is_shadow && names.contains(name)));
        listing.warnings.extend(templates.values().filter_map(|template| node_pools.warning(template)));

        *self.node_pools.lock() = Some(node_pools);
        Ok(())
    }

    fn mark_drifted(&self, key: &PoolKey, claims: &[DynamicObject], listing: &mut Listing) {
        let by_name: BTreeMap<String, &DynamicObject> =
            claims.iter().map(|claim| (claim.name_any(), claim)).collect();
        let members = listing
            .instances
            .iter_mut()
            .filter(|one| one.workload == key.0 && one.pool.presumed_pool() == key.1.as_str());
        let (claims, machines): (Vec<&DynamicObject>, Vec<_>) =
            members.filter_map(|one| Some((*by_name.get(one.id.as_str())?, one))).unzip();

        let mut all = self.drifts.lock();
        let drifts = all.entry(key.clone()).or_default();
        drifts.follow(&claims, now());

        let mut unheeded = BTreeSet::new();
        for (claim, machine) in claims.into_iter().zip(machines) {
            match drifts.why_outdated(claim) {
                None => unheeded.extend(drift(claim).map(|drift| drift.reason)),
                why => machine.outdated = why,
            }
        }

        let warning = |reason| {
            format!(
                "pool {}: nodes with {reason} are not renewed, because new ones may have it too [OSTLER-P629]",
                key.1
            )
        };
        listing.warnings.extend(unheeded.into_iter().map(warning));
    }
}

async fn runs_static_nodes(client: &Client, node_pools: &NodePools, name: &str) -> Result<bool, kube::Error> {
    let Some(pool) =
        node_pools.get(name).filter(|pool| node_pool::is_static(pool) && !node_pool::is_stopped(pool))
    else {
        return Ok(false);
    };

    // Karpenter reports the size of each NodePool that it looks after, also while that is zero.
    if !pool["status"]["resources"]["nodes"].is_null() {
        return Ok(true);
    }

    let theirs = ListParams::default().labels(&format!("{NODE_POOL}={name}"));
    let claims = Api::<DynamicObject>::all_with(client.clone(), &kind()).list(&theirs).await?;
    Ok(claims.iter().any(|claim| !claim.labels().contains_key(SITE)))
}
