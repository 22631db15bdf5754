//! Implements [`Provider`] by creating, listing and deleting Karpenter NodeClaims. Each claim is one machine.
//!
//! `site` is the setting that identifies this installation of Ostler. The provider lists only the claims that carry it.
//! A claim is "waiting" until Karpenter has launched or deleted it. An offering is one kind of machine of a pool.

use crate::cache::{KarpenterCache, KarpenterCaches};
use crate::claim::{
    api_resource, azure_label_warning, belongs_to_site, build_claim, is_launched, is_waiting, open_launch,
    to_machine,
};
use crate::converted::ConvertedPools;
use crate::deletion::DeletionCauses;
use crate::launch::{Outcome, Refusal, failure_scope, wait_for_launch};
use crate::template::Template;
use async_trait::async_trait;
use kube::api::{Api, DynamicObject};
use kube::{ResourceExt, discovery};
use ostler_config::{NodeClaimsConfig, NodeClass};
use ostler_kube_client::{
    Connection, ErrorCause, KubeError, Machines, Permission, SITE_LABEL, age, condition, is_label_value,
    object_name, require_permissions,
};
use ostler_model::{
    Access, CloudId, CloudInstance, FailureClass, LaunchToken, Millis, OfferingId, pluralize,
};
use ostler_provider::{
    Capabilities, CheckFailure, LaunchSpec, Listing, OpenLaunch, Provider, ProviderError, ServedPool,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long Karpenter may take to launch a claim before Ostler deletes it. After five minutes Karpenter would delete
/// the claim itself, and the reason for the delay would be lost.
const GIVE_UP_AFTER: Millis = Millis::secs(240);
/// The age at which no launch call waits for an unlaunched claim any more. Karpenter may still launch the claim, so
/// it is listed as a machine from then on.
const ABANDONED_AFTER: Millis = Millis::secs(360);
/// The age at which an unlaunched claim causes a warning. Karpenter normally launches a claim within seconds.
const WARN_AFTER: Millis = Millis::secs(60);
/// How long one launch call waits for Karpenter. This is shorter than the default of `deadlines.launch`, and the call
/// is retried.
const LAUNCH_WAIT: Duration = Duration::from_secs(45);

/// A provider that launches machines through Karpenter.
pub struct NodeClaimsProvider {
    config: NodeClaimsConfig,
    client: kube::Client,
    /// The API for the NodeClaims of this provider's site.
    claims: Machines,
    /// The source of listings. Launches and terminations ask the API server itself.
    cache: Arc<KarpenterCache>,
    /// The state of the pools that were converted from Karpenter NodePools.
    converted_pools: ConvertedPools,
    deletion_causes: DeletionCauses,
    /// [`LAUNCH_WAIT`], unless overridden.
    launch_wait: Duration,
    /// [`GIVE_UP_AFTER`], unless overridden.
    give_up_after: Millis,
    /// Whether [`Provider::check_warnings`] has reported that watches are forbidden.
    has_check_warned_of_watch: AtomicBool,
}

impl fmt::Debug for NodeClaimsProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeClaimsProvider").field("config", &self.config).finish_non_exhaustive()
    }
}

impl NodeClaimsProvider {
    /// Creates the Kubernetes client, without sending a request. Must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P620` if the site is invalid, `OSTLER-P621` if there is no way to connect.
    pub fn open(
        config: NodeClaimsConfig,
        access: Access,
        caches: &KarpenterCaches,
    ) -> Result<Self, ProviderError> {
        if !is_label_value(&config.site) {
            let message = format!("`site` {:?} is not valid as the value of a label", config.site);
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P620", message));
        }
        let unusable =
            |error: KubeError| ProviderError::new(error.cause.class(), "OSTLER-P621", error.message);
        let connection = Connection::new(&config.connection, access);
        let client = connection.client().map_err(unusable)?;
        let cache = caches.open(&connection).map_err(unusable)?;
        let claims = Machines::new(client.clone(), api_resource(), None, &config.site);
        Ok(Self {
            converted_pools: ConvertedPools::new(access),
            config,
            client,
            claims,
            cache,
            deletion_causes: DeletionCauses::default(),
            launch_wait: LAUNCH_WAIT,
            give_up_after: GIVE_UP_AFTER,
            has_check_warned_of_watch: AtomicBool::new(false),
        })
    }

    /// Sets how long one call waits for Karpenter to launch a machine.
    #[must_use]
    pub fn with_launch_wait(self, launch_wait: Duration) -> Self {
        Self { launch_wait, ..self }
    }

    /// Sets how long Karpenter may take to launch a claim before Ostler deletes it and refuses the launch.
    #[must_use]
    pub fn with_give_up_after(self, give_up_after: Millis) -> Self {
        Self { give_up_after, ..self }
    }

    /// Creates the claim of a launch unless it exists, and waits for Karpenter. This asks the API server and never the
    /// cache, so a claim that the cache lacks is not created again.
    async fn create_and_wait(
        &self,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<CloudId, ProviderError> {
        let name = object_name(token.as_str());
        let what = format!("create NodeClaim {name}");
        let failed = |error: kube::Error| failed(&what, &error);
        let mut claim = build_claim(&self.config.site, &name, spec, token)?;

        // A `followed` pool is converted again whenever its NodePool changes, so it is at most seconds behind. Its
        // claims always keep the NodePool label, so that Karpenter can report their drift. A pool that was converted
        // once may name a NodePool that has since been deleted or has changed its node class.
        if spec.template.get("node_pool").is_some_and(|origin| origin["followed"] != true) {
            self.converted_pools.strip_invalid_label(&mut claim);
        }

        // Cancel the previous attempt of this launch. Otherwise Karpenter could launch both claims, although Ostler
        // tracks only one machine.
        if spec.attempt > 1 {
            self.delete_unlaunched(&LaunchToken::from_attempt(&spec.instance, spec.attempt - 1), Millis(0))
                .await?;
        }

        // A repeated call finds the claim of the first, and only waits for it. `create` returns false if a claim that
        // is not Ostler's has the name.
        let was_created_earlier = self.claims.was_created(&name).await.map_err(failed)?;
        if !was_created_earlier && !self.claims.create(claim).await.map_err(failed)? {
            let message = format!("NodeClaim {name} exists already, and is not Ostler's; delete it");
            return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P624", message));
        }

        match wait_for_launch(&self.claims, &name, self.launch_wait).await.map_err(failed)? {
            Outcome::Launched => Ok(CloudId::new(name)),
            Outcome::Refused(Refusal { class, message: reason }) => {
                let message = format!("pool {}: Karpenter cannot launch a machine: {reason}", spec.offering);
                let error = ProviderError::new(class, "OSTLER-P625", message);
                Err(match failure_scope(class, spec) {
                    Some(scope) => error.with_scope(scope),
                    None => error,
                })
            }
            Outcome::Deleted => {
                // The usual cause is a node class that is not ready, which gives a more helpful error.
                let template = Template::read(spec.offering.as_str(), &spec.template)?;
                self.check_node_class(&spec.offering, &template.settings.node_class).await?;
                let message = format!(
                    "pool {}: Karpenter has deleted NodeClaim {name} without a reason; see its log",
                    spec.offering
                );
                Err(ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P625", message))
            }
            Outcome::Waiting(reason) => {
                let reason = if reason.is_empty() { "is Karpenter running?" } else { &reason };
                if self.delete_unlaunched(token, self.give_up_after).await? {
                    let message = format!(
                        "pool {}: Ostler deleted NodeClaim {name}, not launched within {}: {reason}",
                        spec.offering, self.give_up_after
                    );
                    return Err(ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P626", message));
                }

                let message = format!(
                    "pool {}: Karpenter has not launched NodeClaim {name} yet: {reason}",
                    spec.offering
                );
                Err(ProviderError::new(FailureClass::Transient, "OSTLER-P626", message))
            }
        }
    }

    /// Deletes a claim of this site, if it exists.
    async fn delete(&self, name: &str) -> Result<(), kube::Error> {
        let write = self.cache.claims.begin_write(name);
        let result = self.claims.delete(name).await;
        write.finish().await;
        result
    }

    /// Deletes the claim of a launch if it is unlaunched and at least `min_age` old. Returns whether it was deleted.
    async fn delete_unlaunched(&self, token: &LaunchToken, min_age: Millis) -> Result<bool, ProviderError> {
        let name = object_name(token.as_str());
        let failed = |error| failed(&format!("delete NodeClaim {name}"), &error);
        let Some(claim) = self.claims.get(&name).await.map_err(failed)? else { return Ok(false) };
        if !is_waiting(&claim) || age(&claim) < min_age {
            return Ok(false);
        }

        self.delete(&name).await.map_err(failed)?;
        Ok(true)
    }

    async fn check_permissions(&self) -> Result<(), ProviderError> {
        let mut wanted: Vec<_> = ["get", "list", "create", "delete"]
            .map(|verb| Permission::new(verb, "karpenter.sh", "nodeclaims", None))
            .into();
        wanted.extend(
            ["get", "list", "create"].map(|verb| Permission::new(verb, "", "events", Some("default"))),
        );
        let allowed = require_permissions(&self.client, wanted, "docs/providers/karpenter.md").await;
        allowed.map_err(|error| ProviderError::new(error.cause.class(), "OSTLER-P622", error.message))
    }

    /// Checks a pool's template and node class, and submits a claim as a dry run. The cloud itself is not checked.
    async fn dry_run_launch(&self, pool: &ServedPool) -> Result<(), ProviderError> {
        let template = Template::read(pool.offering.as_str(), &pool.template)?;
        self.check_node_class(&pool.offering, &template.settings.node_class).await?;
        let spec = LaunchSpec { instance_type: "any".to_owned(), ..pool.dry_run_spec() };
        let claim = build_claim(&self.config.site, "ostler-check", &spec, &"ostler-check".into())?;
        let accepted = self.claims.create_dry_run(&claim).await;
        accepted.map_err(|error| failed(&format!("create NodeClaims of pool {}", pool.offering), &error))
    }

    /// Fails if the node class does not exist or is not ready.
    async fn check_node_class(&self, offering: &OfferingId, class: &NodeClass) -> Result<(), ProviderError> {
        let missing = |what: &str| {
            let message = format!("pool {offering}: {what}; correct `template.node_class`");
            Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P623", message))
        };
        let group = discovery::group(&self.client, &class.group).await;
        let Some((kind, _)) = group.ok().and_then(|group| group.recommended_kind(&class.kind)) else {
            return missing(&format!("the cluster has no {} of {}", class.kind, class.group));
        };
        let classes: Api<DynamicObject> = Api::all_with(self.client.clone(), &kind);
        match classes.get_opt(&class.name).await {
            Ok(None) => missing(&format!("there is no {} {}", class.kind, class.name)),
            Ok(Some(found)) => {
                let unready = condition(&found, "Ready").filter(|ready| ready.status == Some(false));
                let Some(unready) = unready else { return Ok(()) };
                let NodeClass { kind, name, .. } = class;
                let message = format!(
                    "pool {offering}: {kind} {name} is not ready: {}; see `kubectl describe {kind} {name}`",
                    unready.message
                );
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P623", message))
            }
            // A node class that Ostler may not read can still be used.
            Err(_) => Ok(()),
        }
    }
}

/// The claims that belong to no installation of Ostler.
fn unadopted_claims(claims: &[Arc<DynamicObject>]) -> Vec<&DynamicObject> {
    claims.iter().map(Arc::as_ref).filter(|claim| !claim.labels().contains_key(SITE_LABEL)).collect()
}

/// A warning about claims that Karpenter should have launched by now.
fn overdue_warning(claims: &[&DynamicObject]) -> Option<String> {
    let late: Vec<_> = claims.iter().filter(|claim| is_waiting(claim) && age(claim) >= WARN_AFTER).collect();
    let example = late.first()?.name_any();
    Some(format!(
        "Karpenter has not launched {} within {WARN_AFTER}. Check that it runs, and see `kubectl describe \
         nodeclaim {example}` [OSTLER-P626]",
        pluralize(late.len(), "NodeClaim")
    ))
}

/// Converts the error of an API call. `what` names the call, such as "list the NodeClaims".
fn failed(what: &str, error: &kube::Error) -> ProviderError {
    let error = KubeError::new(what, error, "the permissions in docs/providers/karpenter.md");
    let advice = if error.cause == ErrorCause::UnknownKind { " Install Karpenter first" } else { "" };
    ProviderError::new(error.cause.class(), "OSTLER-P622", error.message + advice)
}

#[async_trait]
impl Provider for NodeClaimsProvider {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            // Karpenter's images join the cluster without an installation step.
            joins_by_itself: true,
            // A termination removes exactly the machine that it names.
            chooses_victims: false,
            responds_within: Millis(self.launch_wait.as_millis() as u64 + 10_000),
            appears_within: Millis(0),
            // Karpenter drains the node before it terminates the machine.
            gone_within: Millis::secs(600),
            shows_tags: true,
            has_termination_notices: true,
        }
    }

    fn configure(&self, pools: &[ServedPool]) -> Result<(), ProviderError> {
        self.converted_pools.configure(pools);
        Ok(())
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let cached = self.cache.claims.read().await.map_err(|error| failed("list the NodeClaims", &error))?;
        let claims: Vec<_> = cached
            .iter()
            .map(Arc::as_ref)
            .filter(|claim| belongs_to_site(claim, &self.config.site))
            .collect();
        let unadopted = unadopted_claims(&cached);

        let mut listing = Listing::default();
        for claim in claims.iter().filter(|claim| is_launched(claim) || is_waiting(claim)) {
            // Report a recent unlaunched claim as an unfinished launch, and not as a machine. Karpenter may still
            // reject it, and only a launch call can report a rejection.
            if is_waiting(claim) && age(claim) < ABANDONED_AFTER {
                listing.open_launches.extend(open_launch(&self.config.site, claim));
                continue;
            }

            let is_deleted_by_ostler = claim.metadata.deletion_timestamp.is_some()
                && self
                    .claims
                    .was_deleted(&claim.name_any())
                    .await
                    .map_err(|error| failed("read events", &error))?;
            match to_machine(&self.config.site, claim, is_deleted_by_ostler) {
                Some(Ok(machine)) => listing.instances.push(machine),
                Some(Err(reason)) => listing.skipped.push(reason),
                None => {}
            }
        }

        self.deletion_causes.explain(&self.claims, &claims, &mut listing.instances).await;

        let updated = self
            .converted_pools
            .update_listing(&self.client, &self.cache, &claims, &unadopted, &mut listing)
            .await;
        updated.map_err(|error| failed("list the NodePools", &error))?;
        listing.withheld_labels = self.converted_pools.withheld_labels();
        listing.warnings.extend(azure_label_warning(&claims));
        listing.warnings.extend(overdue_warning(&claims));
        listing.warnings.extend(self.cache.permission_warning());
        listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(listing)
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let name = object_name(token.as_str());
        let write = self.cache.claims.begin_write(&name);
        let result = self.create_and_wait(spec, token).await;
        write.finish().await;
        result
    }

    async fn cancel(&self, launch: &OpenLaunch) -> Result<(), ProviderError> {
        self.delete_unlaunched(&launch.token, Millis(0)).await.map(drop)
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        self.delete(id.as_str()).await.map_err(|error| failed(&format!("delete NodeClaim {id}"), &error))
    }

    async fn check(&self, pools: &[ServedPool]) -> Vec<CheckFailure> {
        let mut access = self.list().await.map(drop);
        if access.is_ok() {
            access = self.check_permissions().await;
        }
        if let Err(error) = access {
            return vec![CheckFailure { offering: None, error }];
        }
        CheckFailure::from_pool_checks(pools.iter().map(|pool| (pool, self.dry_run_launch(pool)))).await
    }

    async fn check_warnings(&self, pool: &ServedPool) -> Vec<String> {
        // Use separate state, so that the check reports only this pool and does not affect later listings.
        let single_pool = ConvertedPools::default();
        single_pool.configure(std::slice::from_ref(pool));

        // This runs for each pool, so it reuses the claims that `check` has just read.
        let cached = self.cache.claims.last_known();
        let unadopted = unadopted_claims(&cached);

        let mut listing = Listing::default();
        if let Err(error) =
            single_pool.update_listing(&self.client, &self.cache, &[], &unadopted, &mut listing).await
        {
            listing.warnings.push(failed("list the NodePools", &error).to_string());
        }

        // A missing permission concerns all offerings, so only one of them reports it.
        if let Some(warning) = self.cache.permission_warning()
            && !self.has_check_warned_of_watch.swap(true, Ordering::Relaxed)
        {
            listing.warnings.push(warning);
        }
        listing.warnings
    }

    async fn list_read_only(&self, _: &[ServedPool]) -> Option<Vec<CloudInstance>> {
        Some(self.list().await.ok()?.instances)
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        Some(format!("kubectl describe nodeclaim {id}"))
    }
}
