//! Tracks the pools that were converted from Karpenter NodePools.
//!
//! Each time the provider lists its NodeClaims ("claims"), it also reads the NodePools. It suspends the pools that
//! Karpenter still scales, so that Ostler launches nothing in them. It marks drifted machines as outdated, so that they
//! are replaced, and warns about NodePools that have two autoscalers or none.
//!
//! `ostler handover` transfers a NodePool to Ostler. It "stops" the NodePool by setting its limit and disruption budget
//! to zero, and with `--in-place` "adopts" its nodes by adding Ostler's labels. A pool's "origin" names the NodePool
//! from which it was converted. A "static" NodePool has a fixed number of `replicas`.

use crate::cache::KarpenterCache;
use crate::origin::{self, NodePools};
use crate::renewal::{Drifts, NODE_POOL_DRIFTED, drift, is_cloud_drift};
use crate::template::Template;
use crate::{node_class, node_pool};
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use ostler_config::NodePoolOrigin;
use ostler_kube_client::{Condition, now, status_code};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL};
use ostler_model::{Access, PoolName, WorkloadId, pluralize};
use ostler_provider::{Listing, ServedPool, WithheldLabels};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Identifies a pool among those of all workloads.
type PoolKey = (WorkloadId, PoolName);

/// The state that the provider keeps about its converted pools between listings.
#[derive(Default)]
pub(crate) struct ConvertedPools {
    /// The template of each converted pool, taken from one of its offerings.
    templates: Mutex<Arc<BTreeMap<PoolKey, Template>>>,
    /// The drift of each pool's claims, which detects replacements that would never end.
    drifts: Mutex<BTreeMap<PoolKey, Drifts>>,
    /// The NodePools from the last listing that could read them. `None` before that.
    node_pools: Mutex<Option<NodePools>>,
    /// Whether Ostler runs in read-only shadow mode, in which Karpenter is expected to keep scaling its NodePools.
    is_shadow: bool,
}

impl ConvertedPools {
    pub(crate) fn new(access: Access) -> Self {
        Self { is_shadow: access == Access::ReadOnly, ..Self::default() }
    }

    /// Stores the templates of the pools that name a NodePool.
    pub(crate) fn configure(&self, pools: &[ServedPool]) {
        let by_pool: BTreeMap<PoolKey, &ServedPool> = pools
            .iter()
            .filter(|served| served.template.get("node_pool").is_some())
            .map(|served| ((served.workload.clone(), served.offering.presumed_pool().into()), served))
            .collect();

        // An invalid template is skipped here, because launches and checks report it.
        let templates = by_pool
            .into_iter()
            .filter_map(|(key, served)| Some((key, Template::read("", &served.template).ok()?)));
        *self.templates.lock() = Arc::new(templates.collect());
    }

    /// Applies [`NodePools::strip_invalid_label`] to a new claim, if the NodePools have been read.
    pub(crate) fn strip_invalid_label(&self, claim: &mut DynamicObject) {
        if let Some(node_pools) = &*self.node_pools.lock() {
            node_pools.strip_invalid_label(claim);
        }
    }

    /// The labels that [`Self::strip_invalid_label`] removes until the next listing. The planner must not rely on them.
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

    /// Reads the NodePools, and adds outdated machines, suspended pools and warnings to the listing. `claims` are
    /// those of this site, and `unadopted` those that belong to no Ostler.
    pub(crate) async fn update_listing(
        &self,
        client: &Client,
        cache: &KarpenterCache,
        claims: &[&DynamicObject],
        unadopted: &[&DynamicObject],
        listing: &mut Listing,
    ) -> Result<(), Arc<kube::Error>> {
        let templates = self.templates.lock().clone();
        let labelled = claims.iter().filter_map(|claim| claim.labels().get(CONVERTED_FROM));
        let node_pools_with_ostler_nodes: BTreeSet<&str> = labelled.map(String::as_str).collect();
        if templates.is_empty() && node_pools_with_ostler_nodes.is_empty() {
            return Ok(());
        }

        // Drift is reported on the claims, so it is handled even if the NodePools cannot be listed.
        let node_pools = cache.node_pools.read().await;
        let node_pools =
            node_pools.map(|pools| NodePools(pools.into_iter().map(Arc::unwrap_or_clone).collect()));
        for (key, template) in templates.iter() {
            self.mark_drifted(client, key, template, node_pools.as_ref().ok(), claims, listing).await;
        }

        let node_pools = match node_pools {
            Ok(node_pools) => node_pools,
            // No configured pool depends on the NodePools, so the error only costs some warnings.
            Err(_) if templates.is_empty() => return Ok(()),
            Err(error) if matches!(status_code(&error), Some(403 | 404)) => {
                listing.warnings.push(
                    "Ostler may not list the NodePools. Apply deploy/karpenter.yaml [OSTLER-P622]".to_owned(),
                );
                return Ok(());
            }
            Err(error) => return Err(error),
        };

        let origins: Vec<(&PoolKey, &NodePoolOrigin)> = templates
            .iter()
            .filter_map(|(key, template)| Some((key, template.settings.node_pool.as_ref()?)))
            .collect();

        // Suspend the pool of a static NodePool while Karpenter runs its replicas.
        for &(key, origin) in &origins {
            if runs_static_nodes(&node_pools, &origin.name, unadopted) {
                let (_, pool) = key;
                listing.suspended.insert(key.clone());
                // `ostler status` lists a followed static NodePool among the differences from Karpenter.
                if !origin.followed {
                    listing.warnings.push(format!(
                        "pool {}: Ostler launches nothing while Karpenter runs the static NodePool {}",
                        pool, origin.name
                    ));
                }
            }
        }

        // Suspend the pools whose NodePool stays with Karpenter. If the pools are `followed` (converted again whenever
        // a NodePool changes), only one autoscaler ever launches for a NodePool. If they were converted once into a
        // file, that begins only with the first handover. Until then both autoscalers launch, so that pods get nodes
        // whichever of them the user stops.
        let converted: BTreeSet<String> = origins.iter().map(|(_, origin)| origin.name.clone()).collect();
        let is_following = origins.iter().any(|(_, origin)| origin.followed);
        let allows_only_one_autoscaler = !self.is_shadow
            && (is_following || node_pools.with_names(&converted).any(node_pool::is_handed_over));
        let left_to_karpenter = node_pools.names(|pool| {
            allows_only_one_autoscaler && !node_pool::is_static(pool) && !node_pool::is_handed_over(pool)
        });
        for &(key, origin) in &origins {
            if left_to_karpenter.contains(&origin.name) {
                listing.suspended.insert(key.clone());
            }
        }

        // Warn about NodePools that have two autoscalers or none, or that have changed since their conversion.
        let is_scaled_by_ostler = |name: &str| {
            let has_ostler_nodes = node_pools_with_ostler_nodes.contains(name);
            let may_launch = converted.contains(name) && !left_to_karpenter.contains(name);
            !self.is_shadow && (has_ostler_nodes || may_launch)
        };
        listing.warnings.extend(node_pools.not_stopped_warnings(is_scaled_by_ostler));
        listing.warnings.extend(unadopted_node_warnings(&node_pools, unadopted));
        for template in templates.values() {
            listing.warnings.extend(node_pools.change_warning(&template.settings));
        }

        *self.node_pools.lock() = Some(node_pools);
        Ok(())
    }

    /// Marks the drifted machines of one pool as outdated, and warns about drift that a replacement may not fix. Does
    /// nothing if the pool's `renew_drifted` is off.
    async fn mark_drifted(
        &self,
        client: &Client,
        key: &PoolKey,
        template: &Template,
        node_pools: Option<&NodePools>,
        claims: &[&DynamicObject],
        listing: &mut Listing,
    ) {
        let Some(origin) = template.settings.node_pool.as_ref().filter(|origin| origin.renew_drifted) else {
            return;
        };
        let (workload, pool) = key;

        // Ostler normally detects an outdated node by a hash of the settings that it was launched with. Adopted nodes
        // have no such hash, so only Karpenter's drift shows that they are older than the NodePool. If the NodePool has
        // changed since it was converted, new nodes would have the same drift, so replacing does not help.
        let replaces_older_nodes =
            template.replace_outdated && node_pools.is_some_and(|pools| pools.is_unchanged(origin));
        // A replacement fixes drift from the cloud or the node class, such as a new image, in any case.
        let is_fixable = |drift: &Condition| {
            is_cloud_drift(drift) || (replaces_older_nodes && drift.reason == NODE_POOL_DRIFTED)
        };

        // Pair each machine of the pool with its claim.
        let claims_by_name: BTreeMap<String, &DynamicObject> =
            claims.iter().map(|&claim| (claim.name_any(), claim)).collect();
        let (claims, machines): (Vec<&DynamicObject>, Vec<_>) = listing
            .instances
            .iter_mut()
            .filter(|machine| {
                machine.workload == *workload && machine.offering.presumed_pool() == pool.as_str()
            })
            .filter_map(|machine| Some((*claims_by_name.get(machine.id.as_str())?, machine)))
            .unzip();

        // Reading the node class costs API calls, and is only needed while a claim is drifted.
        let has_drift = claims.iter().filter_map(|claim| drift(claim)).any(|drift| is_fixable(&drift));
        let class_version =
            if has_drift { node_class::version(client, &template.settings.node_class).await } else { None };

        let mut drifts_by_pool = self.drifts.lock();
        let drifts = drifts_by_pool.entry(key.clone()).or_default();
        drifts.update(&claims, is_fixable, class_version, now());

        let mut ignored_reasons = BTreeSet::new();
        for (claim, machine) in claims.into_iter().zip(machines) {
            if let Some(why) = drifts.why_outdated(claim).or_else(|| origin::why_outdated(origin, claim))
                && !origin::would_drift_again(origin, claim)
            {
                machine.outdated = Some(why);
            } else if let Some(drift) = drift(claim) {
                ignored_reasons.insert(drift.reason);
            }
        }
        for reason in ignored_reasons {
            listing.warnings.push(format!(
                "pool {pool}: nodes with {reason} are not renewed, because new ones may have it too [OSTLER-P629]"
            ));
        }
    }
}

/// A warning for each stopped NodePool that has nodes which Ostler has not adopted.
fn unadopted_node_warnings(node_pools: &NodePools, unadopted: &[&DynamicObject]) -> Vec<String> {
    let mut claims_by_pool: BTreeMap<String, Vec<String>> =
        node_pools.names(node_pool::is_stopped).into_iter().map(|name| (name, Vec::new())).collect();
    for claim in unadopted {
        if claim.metadata.deletion_timestamp.is_none()
            && let Some(pool) = claim.labels().get(NODE_POOL)
            && let Some(names) = claims_by_pool.get_mut(pool)
        {
            names.push(claim.name_any());
        }
    }

    let mut warnings = Vec::new();
    for (pool, claims) in &claims_by_pool {
        let Some(example) = claims.first() else { continue };
        warnings.push(format!(
            "NodePool {pool} is stopped, so no autoscaler removes the {} that Ostler has not adopted, such as nodeclaim/{}. Run \
             `ostler handover --from-karpenter --in-place {pool}` [OSTLER-P638]",
            pluralize(claims.len(), "node"),
            example
        ));
    }
    warnings
}

/// Whether the named NodePool is static, is not stopped, and is being managed by Karpenter.
fn runs_static_nodes(node_pools: &NodePools, name: &str, unadopted: &[&DynamicObject]) -> bool {
    let Some(pool) =
        node_pools.get(name).filter(|pool| node_pool::is_static(pool) && !node_pool::is_stopped(pool))
    else {
        return false;
    };

    // Karpenter reports the node count of each NodePool that it manages, even if the count is zero.
    if !pool["status"]["resources"]["nodes"].is_null() {
        return true;
    }

    // Without a node count, look for a claim of the NodePool that is not Ostler's.
    unadopted.iter().any(|claim| claim.labels().get(NODE_POOL).is_some_and(|pool| pool == name))
}
