//! Hands a cluster over from Cluster Autoscaler to Ostler by scaling its Deployment to zero (a takeover), and back. The
//! nodes keep running, because both autoscalers use the same Auto Scaling groups; Ostler "adopts" their instances,
//! which means that it starts to manage them. A takeover also turns on the groups' scale-in protection, so that AWS
//! does not choose which instances to terminate.
//!
//! The first write of a takeover saves the old state in an annotation of the Deployment, and the last write of the
//! reverse handover removes it. So either direction can continue wherever the other was interrupted.

use crate::cluster_autoscaler::installation::{Installation, objects};
use crate::common::handover::{
    Disown, Forecast, HandoverError, OstlerClient, Outcome, failed, ignore_not_found, placement_warning,
    removals_section, section, stranded_pods_section, write_and_disown,
};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{Permission, list_all, now, require_permissions, status_code, timestamp};
use ostler_model::kube::TakeoverOutcome;
use ostler_model::{Access, Millis, pluralize};
use ostler_provider_aws::Group;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The annotation of the Deployment that holds the [`SavedState`].
const SAVED_STATE: &str = "ostler.dev/before-handover";
const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";
/// The taints that Cluster Autoscaler puts on nodes that it is removing, or may remove.
const TAINTS: [&str; 2] = [TO_BE_DELETED, "DeletionCandidateOfClusterAutoscaler"];
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The age by which Ostler has adopted an instance: it does so at its first poll of AWS after the instance has become
/// ten minutes old.
const ADOPTED_WITHIN: Millis = Millis::secs(660);
const REFRESH_WARNING: &str = "Warning: by default, an instance refresh waits an hour for protected instances, and then fails. \
    Start it with the preference ScaleInProtectedInstances=Refresh.";

/// The state before the takeover. Other releases read it, so the serialized names must not change.
#[derive(Debug, Serialize, Deserialize)]
struct SavedState {
    /// The replicas of Cluster Autoscaler's Deployment.
    replicas: u64,
    /// The scale-in protection of each Auto Scaling group, by its name.
    groups: BTreeMap<String, Protection>,
}

/// The scale-in protection of an Auto Scaling group.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Protection {
    /// The group's `NewInstancesProtectedFromScaleIn`.
    #[serde(rename = "of_new_instances")]
    protects_new_instances: bool,
    /// The ids of the instances whose own protection differs from that of new instances.
    exceptions: BTreeSet<String>,
}

/// A handover that has passed its checks, and has not changed anything yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Handover {
    /// The client for the running Ostler daemon.
    ostler: OstlerClient,
    installation: Installation,
    /// The state that an earlier takeover has saved, if any.
    saved: Option<SavedState>,
    /// The lines that show the user what the handover would do.
    pub preview: Vec<String>,
}

impl Handover {
    /// Checks that Ostler has a pool for each of Cluster Autoscaler's groups, and builds the preview.
    ///
    /// # Errors
    /// A permission is missing, no Ostler would take over, or a server failed.
    pub async fn prepare_takeover(ostler: OstlerClient) -> Result<Self, HandoverError> {
        let mut handover = Self::read(ostler).await?;
        // Ask the running Ostler which groups it has a pool for, and what it would do with each node.
        let forecast = handover.ostler.forecast(BTreeSet::new()).await?;
        let nodes = &forecast.nodes;

        let unserved = handover.unserved_groups(&forecast);
        if !unserved.is_empty() {
            return Err(HandoverError::Refused(format!(
                "Ostler has no working pool for these groups, so nobody would scale them: {}. Convert again, or see `ostler status`",
                unserved.join(", ")
            )));
        }

        let groups = &handover.installation.groups;
        let unprotected: Vec<String> =
            groups.iter().filter(|group| needs_protection(group)).map(|group| group.name.clone()).collect();
        let refresh_warning =
            if unprotected.is_empty() { Vec::new() } else { vec![REFRESH_WARNING.to_owned()] };
        let due_for_removal = nodes.iter().filter_map(|(node, outcome)| match outcome {
            TakeoverOutcome::Managed { removal, .. } => Some(format!("node/{node}: {}", removal.as_ref()?)),
            TakeoverOutcome::Refused(_) => None,
        });
        handover.preview = [
            vec![format!("Deployment to scale to 0: {}", handover.deployment_name())],
            section(
                "Its groups",
                groups.iter().map(|group| {
                    format!("{}: {}", group.name, pluralize(group.scale_in_protection.len(), "instance"))
                }),
            ),
            vec![format!(
                "Ostler manages {} so far. It adopts an instance once that is ten minutes old.",
                pluralize(nodes.len(), "node")
            )],
            section("Groups to protect from scale-in", unprotected),
            refresh_warning,
            removals_section("Ostler", due_for_removal),
            stranded_pods_section(&forecast.coverage.stranded),
            Vec::from_iter(placement_warning(handover.ostler.client(), &forecast).await),
        ]
        .concat();
        Ok(handover)
    }

    /// Builds the preview of a handover back to Cluster Autoscaler.
    ///
    /// # Errors
    /// A permission is missing, or a server failed.
    pub async fn prepare_give_back(ostler: OstlerClient) -> Result<Self, HandoverError> {
        let mut handover = Self::read(ostler).await?;

        let changed = handover.installation.groups.iter().filter(|group| {
            handover.was_protected_by_takeover(group) || !handover.instances_to_unprotect(group).is_empty()
        });
        let line = |group: &Group| {
            format!("{}: {}", group.name, pluralize(handover.instances_to_unprotect(group).len(), "instance"))
        };
        handover.preview = [
            section("Scale-in protection to remove", changed.map(line)),
            vec![format!(
                "Deployment to scale to {}: {}",
                handover.old_replicas(),
                handover.deployment_name()
            )],
        ]
        .concat();
        Ok(handover)
    }

    /// Stops Cluster Autoscaler, and checks that Ostler has taken over.
    ///
    /// # Errors
    /// Cluster Autoscaler does not stop in time, or the API server failed.
    pub async fn take_over(self, timeout: Duration) -> Result<Outcome, HandoverError> {
        let Installation { account, groups, .. } = &self.installation;

        // A repeated takeover keeps the state that the first one has saved.
        let current = SavedState {
            replicas: self.old_replicas(),
            groups: groups.iter().map(|group| (group.name.clone(), current_protection(group))).collect(),
        };
        // Ostler's field manager keeps owning `replicas`, so that applying the old manifest conflicts instead of
        // restarting Cluster Autoscaler.
        self.scale(0, Some(self.saved.as_ref().unwrap_or(&current)), Disown::Metadata).await?;

        // Cluster Autoscaler could taint nodes again while it runs, so clear its taints only after its pods are gone.
        let deadline = Instant::now() + timeout;
        while self.has_pods().await? || !self.clear_taints().await? {
            if Instant::now() >= deadline {
                return Err(HandoverError::Refused(
                    "the pods or the taints of Cluster Autoscaler are not gone in time".to_owned(),
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        // Protect only the groups whose earlier state is saved, so that every change can be reverted.
        let mut unprotected = Vec::new();
        let is_saved =
            |group: &Group| self.saved.as_ref().is_none_or(|saved| saved.groups.contains_key(&group.name));
        for group in groups.iter().filter(|group| needs_protection(group) && is_saved(group)) {
            if let Err(error) = account.protect_new_instances(group, true).await {
                unprotected.push(format!("{}: {error}", group.name));
            }
        }

        Ok(Outcome {
            summary: "Cluster Autoscaler is stopped. If GitOps manages it, set its replicas to 0 there too."
                .to_owned(),
            problems: self.verify_ostler_took_over().await?,
            advice: section("These groups stay without protection, as under Cluster Autoscaler", unprotected),
        })
    }

    /// The names of the groups for which Ostler has no working pool.
    fn unserved_groups(&self, forecast: &Forecast) -> Vec<&str> {
        let names = self.installation.groups.iter().map(|group| group.name.as_str());
        names.filter(|name| !forecast.coverage.groups.contains(*name)).collect()
    }

    /// Returns the groups that Ostler does not scale, and the nodes that it should have adopted by now but has not.
    async fn verify_ostler_took_over(&self) -> Result<BTreeMap<String, String>, HandoverError> {
        let forecast = self.ostler.forecast(BTreeSet::new()).await?;
        let mut problems = BTreeMap::new();
        for group in self.unserved_groups(&forecast) {
            problems.insert(format!("group {group}"), "Ostler has no working pool for it".to_owned());
        }

        let nodes = list_all(&Api::<Node>::all(self.client()), ListParams::default()).await;
        for node in nodes.map_err(failed("list the nodes"))? {
            let is_member = |id: &str| {
                self.installation.groups.iter().any(|group| group.scale_in_protection.contains_key(id))
            };
            if instance_id(&node).is_some_and(is_member)
                && should_be_adopted(&node)
                && !forecast.manages(&node.name_any())
            {
                let why = "Ostler has not adopted it; see `ostler status`".to_owned();
                problems.insert(format!("node/{}", node.name_any()), why);
            }
        }
        Ok(problems)
    }

    /// Starts Cluster Autoscaler, and checks that it runs.
    ///
    /// # Errors
    /// AWS or the API server failed.
    pub async fn give_back(self) -> Result<Outcome, HandoverError> {
        // Start Cluster Autoscaler first, so that the cluster has an autoscaler even if a call to AWS fails.
        self.scale(self.old_replicas(), self.saved.as_ref(), Disown::Everything).await?;

        let Installation { account, groups, .. } = &self.installation;
        for group in groups {
            let failed = |error| {
                HandoverError::Failed(format!(
                    "Cluster Autoscaler is started, but group {} is still protected: {error}",
                    group.name
                ))
            };
            if self.was_protected_by_takeover(group) {
                account.protect_new_instances(group, false).await.map_err(failed)?;
            }
            account.unprotect(group, &self.instances_to_unprotect(group)).await.map_err(failed)?;
        }

        // Remove the saved state only now that everything is restored.
        self.scale(self.old_replicas(), None, Disown::Everything).await?;

        let patch = json!({"spec": {"replicas": self.old_replicas()}});
        let mut outcome = Outcome {
            summary: "Cluster Autoscaler is started.".to_owned(),
            advice: section(
                "If GitOps manages it, its next sync stops it again. Apply this to its manifest",
                [patch.to_string()],
            ),
            ..Outcome::default()
        };
        if !self.wait_until_ready().await? {
            let why = format!(
                "no pod of Cluster Autoscaler is ready; see the Deployment {}",
                self.deployment_name()
            );
            outcome
                .problems
                .extend(groups.iter().map(|group| (format!("group {}", group.name), why.clone())));
        }
        Ok(outcome)
    }

    /// Waits until the Deployment has a ready pod, and returns whether it has. One without a status counts as ready.
    async fn wait_until_ready(&self) -> Result<bool, HandoverError> {
        let deadline = Instant::now() + self.ostler.response_timeout();
        loop {
            let selector = ListParams::default()
                .fields(&format!("metadata.name={}", name(&self.installation.deployment)));
            let mut found =
                self.deployments().list(&selector).await.map_err(failed("list the Deployments"))?;
            let Some(Deployment { metadata, status, .. }) = found.items.pop() else { return Ok(false) };
            let Some(status) = status else { return Ok(true) };

            if status.observed_generation >= metadata.generation && status.ready_replicas > Some(0) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Finds the installation and its saved state, and checks the user's permissions.
    async fn read(ostler: OstlerClient) -> Result<Self, HandoverError> {
        let installation = Installation::find(&objects(ostler.client()).await?, Access::ReadWrite)
            .await
            .map_err(HandoverError::Refused)?;
        let annotation = installation.deployment["metadata"]["annotations"][SAVED_STATE].as_str();
        let saved = annotation.map(serde_json::from_str).transpose();
        let saved = saved.map_err(|error| {
            HandoverError::Refused(format!(
                "the annotation {SAVED_STATE} of its Deployment is damaged ({error}); remove it"
            ))
        })?;

        let handover = Self { ostler, installation, saved, preview: Vec::new() };
        let namespace = handover.namespace();
        let mut required = Vec::from(["get", "patch"].map(|verb| Permission::new(verb, "", "nodes", None)));
        required.extend([
            Permission::new("patch", "apps", "deployments", Some(namespace)),
            Permission::new("list", "", "pods", Some(namespace)),
        ]);
        require_permissions(handover.ostler.client(), required, "docs/guides/cluster-autoscaler.md").await?;
        Ok(handover)
    }

    fn client(&self) -> kube::Client {
        self.ostler.client().clone()
    }

    fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.client(), self.namespace())
    }

    fn namespace(&self) -> &str {
        self.installation.deployment["metadata"]["namespace"].as_str().unwrap_or_default()
    }

    /// The `NAMESPACE/NAME` of the Deployment.
    fn deployment_name(&self) -> String {
        format!("{}/{}", self.namespace(), name(&self.installation.deployment))
    }

    fn replicas(&self) -> u64 {
        self.installation.deployment["spec"]["replicas"].as_u64().unwrap_or(1)
    }

    /// The replicas to restore: the saved number, or else the current one, but at least one.
    fn old_replicas(&self) -> u64 {
        self.saved.as_ref().map_or(self.replicas().max(1), |saved| saved.replicas)
    }

    /// Whether the group protects new instances now, but did not before the takeover. Always false for the group of an
    /// EKS managed node group (`is_managed`).
    fn was_protected_by_takeover(&self, group: &Group) -> bool {
        let before = self.saved.as_ref().and_then(|saved| saved.groups.get(&group.name));
        group.protects_new_instances
            && !group.is_managed
            && before.is_some_and(|before| !before.protects_new_instances)
    }

    /// The ids of the group's instances that have been protected from scale-in since the takeover.
    fn instances_to_unprotect<'g>(&self, group: &'g Group) -> Vec<&'g str> {
        // If the user stopped Cluster Autoscaler by hand, nothing was saved. In a group that protects new instances,
        // all protection is then assumed to be Ostler's.
        let unprotected = Protection::default();
        let before = match &self.saved {
            Some(saved) => saved.groups.get(&group.name),
            None if self.replicas() == 0 && group.protects_new_instances => Some(&unprotected),
            None => None,
        };
        let Some(before) = before else { return Vec::new() };

        // Each instance had the group's setting, except that the listed exceptions had the opposite.
        let was_protected = |id: &String| {
            if before.exceptions.contains(id) {
                !before.protects_new_instances
            } else {
                before.protects_new_instances
            }
        };
        group
            .scale_in_protection
            .iter()
            .filter(|(id, is_protected)| **is_protected && !was_protected(id))
            .map(|(id, _)| id.as_str())
            .collect()
    }

    /// Sets the Deployment's replicas and its saved state in one patch. `None` removes the saved state.
    async fn scale(
        &self,
        replicas: u64,
        saved: Option<&SavedState>,
        disown: Disown,
    ) -> Result<(), HandoverError> {
        let annotations = json!({SAVED_STATE: saved.map(|saved| json!(saved).to_string())});
        let patch = json!({"metadata": {"annotations": annotations}, "spec": {"replicas": replicas}});

        let written =
            write_and_disown(&self.deployments(), name(&self.installation.deployment), &patch, disown).await;
        Ok(written.map_err(failed("scale Cluster Autoscaler"))?)
    }

    /// Whether a pod of Cluster Autoscaler is still running.
    async fn has_pods(&self) -> Result<bool, HandoverError> {
        let labels = self.installation.deployment["spec"]["template"]["metadata"]["labels"]
            .as_object()
            .into_iter()
            .flatten();
        let selector: Vec<String> = labels.map(|(key, value)| format!("{key}={}", text(value))).collect();

        let running = ListParams::default().labels(&selector.join(",")).fields("status.phase=Running");
        let pods = Api::<Pod>::namespaced(self.client(), self.namespace()).list(&running).await;
        Ok(!pods.map_err(failed("list the pods of Cluster Autoscaler"))?.items.is_empty())
    }

    /// Removes Cluster Autoscaler's taints from all nodes. Returns `false` if a patch conflicted and must be retried.
    async fn clear_taints(&self) -> Result<bool, HandoverError> {
        let nodes: Api<Node> = Api::all(self.client());
        let mut is_complete = true;

        for node in list_all(&nodes, ListParams::default()).await.map_err(failed("list the nodes"))? {
            let Some(patch) = untaint_patch(&node) else { continue };
            match ignore_not_found(
                nodes.patch(&node.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await,
            ) {
                Err(error) if status_code(&error) == Some(409) => is_complete = false,
                patched => patched.map_err(failed("untaint a node"))?,
            }
        }
        Ok(is_complete)
    }
}

/// The node's EC2 instance id, which is the last part of its provider id.
fn instance_id(node: &Node) -> Option<&str> {
    node.spec.as_ref()?.provider_id.as_deref()?.rsplit('/').next()
}

/// Whether the node is ready, and old enough that Ostler should have adopted it.
fn should_be_adopted(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    is_ready && node.creation_timestamp().is_some_and(|at| now().since(timestamp(at.0)) >= ADOPTED_WITHIN)
}

/// Whether a takeover should turn on the group's scale-in protection. The groups of EKS managed node groups are not
/// changed, because EKS owns them and its updates expect their settings.
fn needs_protection(group: &Group) -> bool {
    !group.is_managed && !group.protects_new_instances
}

/// The group's scale-in protection as it is now, to be saved before a takeover changes it.
fn current_protection(group: &Group) -> Protection {
    let exceptions = group
        .scale_in_protection
        .iter()
        .filter(|(_, is_protected)| **is_protected != group.protects_new_instances);
    Protection {
        protects_new_instances: group.protects_new_instances,
        exceptions: exceptions.map(|(id, _)| id.clone()).collect(),
    }
}

/// The patch that removes Cluster Autoscaler's taints from a node. `None` if the node has none of them.
fn untaint_patch(node: &Node) -> Option<Value> {
    let (removed, kept): (Vec<_>, Vec<_>) =
        node.spec.as_ref()?.taints.as_ref()?.iter().partition(|taint| TAINTS.contains(&&*taint.key));
    if removed.is_empty() {
        return None;
    }

    let mut patch =
        json!({"metadata": {"resourceVersion": node.resource_version()}, "spec": {"taints": kept}});
    // Cluster Autoscaler cordons a node when it adds this taint.
    if removed.iter().any(|taint| taint.key == TO_BE_DELETED) {
        patch["spec"]["unschedulable"] = false.into();
    }
    Some(patch)
}
