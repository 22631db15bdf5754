//! Follows the pools that were converted from NodePools: whether Karpenter still runs them, and which nodes have drifted.

use crate::claim::kind;
use crate::origin::{self, NodePools};
use crate::renewal::{Drifts, OLDER_THAN_NODE_POOL, drift, is_of_the_cloud};
use crate::template::Template;
use crate::{node_class, node_pool};
use kube::api::{Api, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{Condition, SITE, for_each_object, now, status};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL};
use ostler_model::{Access, PoolName, WorkloadId, counted};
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
            .filter_map(|(pool, template)| {
                Some((pool.clone(), node_pools.withheld_label(&template.settings)?))
            })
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
        let origins = || {
            templates.iter().filter_map(|(key, template)| Some((key, template.settings.node_pool.as_ref()?)))
        };
        let labelled = claims.iter().filter_map(|claim| claim.labels().get(CONVERTED_FROM));
        let with_nodes: BTreeSet<&str> = labelled.map(String::as_str).collect();
        if templates.is_empty() && with_nodes.is_empty() {
            return Ok(());
        }

        let node_pools = NodePools::read(client).await;
        for (key, template) in templates.iter() {
            self.mark_drifted(client, (key, template), node_pools.as_ref().ok(), claims, listing).await;
        }

        let node_pools = match node_pools {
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

        // With a converted file, both autoscalers launch until the first handover, so
        // that pods get nodes whichever of them the user stops.
        let converted: BTreeSet<String> = origins().map(|(_, origin)| origin.name.clone()).collect();
        let is_following = origins().any(|(_, origin)| origin.followed);
        let has_begun =
            !self.is_shadow && (is_following || node_pools.among(&converted).any(node_pool::is_handed_over));
        let karpenters = node_pools
            .names(|pool| has_begun && !node_pool::is_static(pool) && !node_pool::is_handed_over(pool));
        let suspended = origins().filter(|(_, origin)| karpenters.contains(&origin.name));
        listing.suspended.extend(suspended.map(|(key, _)| key.clone()));

        let is_scaled =
            |name: &str| with_nodes.contains(name) || converted.contains(name) && !karpenters.contains(name);
        listing.warnings.extend(node_pools.rivals(|name| !self.is_shadow && is_scaled(name)));
        listing.warnings.extend(abandoned_nodes(client, &node_pools).await);
        listing
            .warnings
            .extend(templates.values().filter_map(|template| node_pools.warning(&template.settings)));

        *self.node_pools.lock() = Some(node_pools);
        Ok(())
    }

    async fn mark_drifted(
        &self,
        client: &Client,
        (key, template): (&PoolKey, &Template),
        node_pools: Option<&NodePools>,
        claims: &[DynamicObject],
        listing: &mut Listing,
    ) {
        let Some(origin) = template.settings.node_pool.as_ref().filter(|origin| origin.renew_drifted) else {
            return;
        };
        // Adopted nodes have no launch hash, so only Karpenter's drift shows that they are older than the NodePool. If the
        // NodePool has changed since it was converted, new nodes would have the same drift.
        let renews_older =
            template.replace_outdated && node_pools.is_some_and(|pools| pools.is_unchanged(origin));
        let heeds = |drift: &Condition| {
            is_of_the_cloud(drift) || renews_older && drift.reason == OLDER_THAN_NODE_POOL
        };

        let by_name: BTreeMap<String, &DynamicObject> =
            claims.iter().map(|claim| (claim.name_any(), claim)).collect();
        let members = listing
            .instances
            .iter_mut()
            .filter(|one| one.workload == key.0 && one.pool.presumed_pool() == key.1.as_str());
        let (claims, machines): (Vec<&DynamicObject>, Vec<_>) =
            members.filter_map(|one| Some((*by_name.get(one.id.as_str())?, one))).unzip();

        let has_drift = claims.iter().filter_map(|claim| drift(claim)).any(|drift| heeds(&drift));
        let class =
            if has_drift { node_class::version(client, &template.settings.node_class).await } else { None };

        let mut all = self.drifts.lock();
        let drifts = all.entry(key.clone()).or_default();
        drifts.follow(&claims, heeds, class, now());

        let mut unheeded = BTreeSet::new();
        for (claim, machine) in claims.into_iter().zip(machines) {
            match drifts.why_outdated(claim).or_else(|| origin::why_outdated(origin, claim)) {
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

/// A warning for each stopped NodePool that has nodes which Ostler has not adopted. A failed list only delays it.
async fn abandoned_nodes(client: &Client, node_pools: &NodePools) -> Vec<String> {
    let mut by_pool: BTreeMap<String, Vec<String>> =
        node_pools.names(node_pool::is_stopped).into_iter().map(|name| (name, Vec::new())).collect();
    if by_pool.is_empty() {
        return Vec::new();
    }

    let theirs = ListParams::default().labels(&format!("{NODE_POOL},!{SITE}"));
    let _ = for_each_object(&Api::all_with(client.clone(), &kind()), theirs, |claim: DynamicObject| {
        let names = claim.labels().get(NODE_POOL).and_then(|pool| by_pool.get_mut(pool));
        if let Some(names) = names.filter(|_| claim.metadata.deletion_timestamp.is_none()) {
            names.push(claim.name_any());
        }
    })
    .await;

    let warning = |(pool, claims): (&String, &Vec<String>)| {
        Some(format!(
            "NodePool {pool} is stopped, so no autoscaler removes the {} that Ostler has not adopted, such as nodeclaim/{}. Run \
             `ostler handover --from-karpenter --in-place {pool}` [OSTLER-P638]",
            counted(claims.len(), "node"),
            claims.first()?
        ))
    };
    by_pool.iter().filter_map(warning).collect()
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
