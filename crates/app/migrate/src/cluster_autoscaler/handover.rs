//! Stops Cluster Autoscaler, or starts it again. The nodes stay, because both autoscalers use the same groups.
//!
//! The first write saves the old state on the Deployment, and the last write of the way back removes it. So either direction
//! can go on wherever the other has stopped.

use crate::cluster_autoscaler::installation::{Installation, objects};
use crate::common::handover::{
    Disown, Forecast, Halt, Ostler, Outcome, failed, placement_warning, removals, section, stranded_pods,
    unless_gone, write_and_disown,
};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{Permission, list_all, now, require, status, timestamp};
use ostler_model::kube::Prospect;
use ostler_model::{Access, Millis, counted};
use ostler_provider_aws::Group;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const SAVED: &str = "ostler.dev/before-handover";
const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";
const TAINTS: [&str; 2] = [TO_BE_DELETED, "DeletionCandidateOfClusterAutoscaler"];
const POLL: Duration = Duration::from_secs(1);
/// Ostler adopts an instance once that is ten minutes old, and sees it with its next listing.
const ADOPTED_WITHIN: Millis = Millis::secs(660);
const REFRESH_WARNING: &str = "Warning: by default, an instance refresh waits an hour for protected instances, and then fails. \
    Start it with the preference ScaleInProtectedInstances=Refresh.";

/// The state before the switch. Its names are released.
#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    replicas: u64,
    groups: BTreeMap<String, Protection>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Protection {
    of_new_instances: bool,
    /// The instances that differed from that.
    exceptions: BTreeSet<String>,
}

/// A handover that has been checked, and has changed nothing yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Handover {
    ostler: Ostler,
    installation: Installation,
    saved: Option<Saved>,
    /// What it will do, for people.
    pub preview: Vec<String>,
}

impl Handover {
    /// # Errors
    /// A permission is missing, no Ostler would take over, or a server failed.
    pub async fn prepare_takeover(ostler: Ostler) -> Result<Self, Halt> {
        let mut handover = Self::read(ostler).await?;
        let forecast = handover.ostler.forecast(BTreeSet::new()).await?;
        let nodes = &forecast.nodes;

        let unserved = handover.unserved_groups(&forecast);
        if !unserved.is_empty() {
            return Err(Halt::Refused(format!(
                "Ostler has no working pool for these groups, so nobody would scale them: {}. Convert again, or see `ostler status`",
                unserved.join(", ")
            )));
        }

        let groups = || handover.installation.groups.iter();
        let due = nodes.iter().filter_map(|(node, prospect)| match prospect {
            Prospect::Managed { removal, .. } => Some(format!("node/{node}: {}", removal.as_ref()?)),
            Prospect::Refused(_) => None,
        });
        handover.preview = [
            vec![format!("Deployment to scale to 0: {}", handover.title())],
            section(
                "Its groups",
                groups()
                    .map(|group| format!("{}: {}", group.name, counted(group.instances.len(), "instance"))),
            ),
            vec![format!(
                "Ostler manages {} so far. It adopts an instance once that is ten minutes old.",
                counted(nodes.len(), "node")
            )],
            section(
                "Groups to protect from scale-in",
                groups().filter(|group| lacks_protection(group)).map(|group| group.name.clone()),
            ),
            Vec::from_iter(groups().any(lacks_protection).then(|| REFRESH_WARNING.to_owned())),
            removals("Ostler", due),
            stranded_pods(&forecast.coverage.stranded),
            Vec::from_iter(placement_warning(handover.ostler.client(), &forecast).await),
        ]
        .concat();
        Ok(handover)
    }

    /// # Errors
    /// A permission is missing, or a server failed.
    pub async fn prepare_way_back(ostler: Ostler) -> Result<Self, Halt> {
        let mut handover = Self::read(ostler).await?;

        let changed =
            handover.installation.groups.iter().filter(|group| {
                handover.was_protected_since(group) || !handover.to_unprotect(group).is_empty()
            });
        let line = |group: &Group| {
            format!("{}: {}", group.name, counted(handover.to_unprotect(group).len(), "instance"))
        };
        handover.preview = [
            section("Scale-in protection to remove", changed.map(line)),
            vec![format!("Deployment to scale to {}: {}", handover.old_replicas(), handover.title())],
        ]
        .concat();
        Ok(handover)
    }

    /// Stops Cluster Autoscaler, and checks that Ostler has taken over.
    ///
    /// # Errors
    /// Cluster Autoscaler does not stop in time, or the API server failed.
    pub async fn take_over(self, timeout: Duration) -> Result<Outcome, Halt> {
        let Installation { account, groups, .. } = &self.installation;
        let present = Saved {
            replicas: self.old_replicas(),
            groups: groups.iter().map(|group| (group.name.clone(), protection(group))).collect(),
        };
        self.scale(0, Some(self.saved.as_ref().unwrap_or(&present)), Disown::Metadata).await?;

        let deadline = Instant::now() + timeout;
        while self.has_pods().await? || !self.clear_taints().await? {
            if Instant::now() >= deadline {
                return Err(Halt::Refused(
                    "the pods or the taints of Cluster Autoscaler are not gone in time".to_owned(),
                ));
            }
            tokio::time::sleep(POLL).await;
        }

        let mut unprotected = Vec::new();
        let is_saved =
            |group: &Group| self.saved.as_ref().is_none_or(|saved| saved.groups.contains_key(&group.name));
        for group in groups.iter().filter(|group| lacks_protection(group) && is_saved(group)) {
            let failure = account.protect_new_instances(group, true).await.err();
            unprotected.extend(failure.map(|error| format!("{}: {error}", group.name)));
        }

        Ok(Outcome {
            summary: "Cluster Autoscaler is stopped. If GitOps manages it, set its replicas to 0 there too."
                .to_owned(),
            problems: self.ostlers_problems().await?,
            advice: section("These groups stay without protection, as under Cluster Autoscaler", unprotected),
        })
    }

    fn unserved_groups(&self, forecast: &Forecast) -> Vec<&str> {
        let names = self.installation.groups.iter().map(|group| group.name.as_str());
        names.filter(|name| !forecast.coverage.groups.contains(*name)).collect()
    }

    /// The groups that Ostler does not scale, and their nodes that it should have adopted by now.
    async fn ostlers_problems(&self) -> Result<BTreeMap<String, String>, Halt> {
        let forecast = self.ostler.forecast(BTreeSet::new()).await?;
        let mut problems = BTreeMap::new();
        for group in self.unserved_groups(&forecast) {
            problems.insert(format!("group {group}"), "Ostler has no working pool for it".to_owned());
        }

        let nodes = list_all(&Api::<Node>::all(self.client()), ListParams::default()).await;
        for node in nodes.map_err(failed("list the nodes"))? {
            let is_member =
                |id: &str| self.installation.groups.iter().any(|group| group.instances.contains_key(id));
            if instance_of(&node).is_some_and(is_member)
                && is_settled(&node)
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
    pub async fn give_back(self) -> Result<Outcome, Halt> {
        // The cluster must have an autoscaler even if AWS refuses the rest.
        self.scale(self.old_replicas(), self.saved.as_ref(), Disown::Everything).await?;

        let Installation { account, groups, .. } = &self.installation;
        for group in groups {
            let failed = |error| {
                Halt::Failed(format!(
                    "Cluster Autoscaler is started, but group {} is still protected: {error}",
                    group.name
                ))
            };
            if self.was_protected_since(group) {
                account.protect_new_instances(group, false).await.map_err(failed)?;
            }
            account.unprotect(group, &self.to_unprotect(group)).await.map_err(failed)?;
        }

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
        if !self.becomes_ready().await? {
            let why = format!("no pod of Cluster Autoscaler is ready; see the Deployment {}", self.title());
            outcome
                .problems
                .extend(groups.iter().map(|group| (format!("group {}", group.name), why.clone())));
        }
        Ok(outcome)
    }

    /// A Deployment without a status shows neither, and gets the benefit of the doubt.
    async fn becomes_ready(&self) -> Result<bool, Halt> {
        let deadline = Instant::now() + self.ostler.patience();
        loop {
            let own = ListParams::default()
                .fields(&format!("metadata.name={}", name(&self.installation.deployment)));
            let mut found = self.deployments().list(&own).await.map_err(failed("list the Deployments"))?;
            let Some(Deployment { metadata, status, .. }) = found.items.pop() else { return Ok(false) };
            let Some(status) = status else { return Ok(true) };

            if status.observed_generation >= metadata.generation && status.ready_replicas > Some(0) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn read(ostler: Ostler) -> Result<Self, Halt> {
        let installation = Installation::find(&objects(ostler.client()).await?, Access::ReadWrite)
            .await
            .map_err(Halt::Refused)?;
        let annotation = installation.deployment["metadata"]["annotations"][SAVED].as_str();
        let saved = annotation.map(serde_json::from_str).transpose();
        let saved = saved.map_err(|error| {
            Halt::Refused(format!("the annotation {SAVED} of its Deployment is damaged ({error}); remove it"))
        })?;

        let handover = Self { ostler, installation, saved, preview: Vec::new() };
        let namespace = handover.namespace();
        let mut wanted = Vec::from(["get", "patch"].map(|verb| Permission::new(verb, "", "nodes", None)));
        wanted.extend([
            Permission::new("patch", "apps", "deployments", Some(namespace)),
            Permission::new("list", "", "pods", Some(namespace)),
        ]);
        require(handover.ostler.client(), wanted, "docs/guides/cluster-autoscaler.md").await?;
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

    fn title(&self) -> String {
        format!("{}/{}", self.namespace(), name(&self.installation.deployment))
    }

    fn replicas(&self) -> u64 {
        self.installation.deployment["spec"]["replicas"].as_u64().unwrap_or(1)
    }

    fn old_replicas(&self) -> u64 {
        self.saved.as_ref().map_or(self.replicas().max(1), |saved| saved.replicas)
    }

    fn was_protected_since(&self, group: &Group) -> bool {
        let before = self.saved.as_ref().and_then(|saved| saved.groups.get(&group.name));
        group.protects_new_instances
            && !group.is_managed
            && before.is_some_and(|before| !before.of_new_instances)
    }

    /// After a switch by hand, nothing was saved, and all protection in a protecting group is taken for Ostler's.
    fn to_unprotect<'g>(&self, group: &'g Group) -> Vec<&'g str> {
        let by_hand = (self.saved.is_none() && self.replicas() == 0 && group.protects_new_instances)
            .then(Protection::default);
        let Some(before) =
            self.saved.as_ref().and_then(|saved| saved.groups.get(&group.name)).or(by_hand.as_ref())
        else {
            return Vec::new();
        };

        let was_protected = |id: &String| before.of_new_instances != before.exceptions.contains(id);
        group
            .instances
            .iter()
            .filter(|(id, is_protected)| **is_protected && !was_protected(id))
            .map(|(id, _)| id.as_str())
            .collect()
    }

    async fn scale(&self, replicas: u64, saved: Option<&Saved>, disown: Disown) -> Result<(), Halt> {
        let annotations = json!({SAVED: saved.map(|saved| json!(saved).to_string())});
        let patch = json!({"metadata": {"annotations": annotations}, "spec": {"replicas": replicas}});

        let written =
            write_and_disown(&self.deployments(), name(&self.installation.deployment), &patch, disown).await;
        Ok(written.map_err(failed("scale Cluster Autoscaler"))?)
    }

    async fn has_pods(&self) -> Result<bool, Halt> {
        let labels = self.installation.deployment["spec"]["template"]["metadata"]["labels"]
            .as_object()
            .into_iter()
            .flatten();
        let selector: Vec<String> = labels.map(|(key, value)| format!("{key}={}", text(value))).collect();

        let running = ListParams::default().labels(&selector.join(",")).fields("status.phase=Running");
        let pods = Api::<Pod>::namespaced(self.client(), self.namespace()).list(&running).await;
        Ok(!pods.map_err(failed("list the pods of Cluster Autoscaler"))?.items.is_empty())
    }

    /// Returns `false` if a node has changed meanwhile, so that this must be repeated.
    async fn clear_taints(&self) -> Result<bool, Halt> {
        let nodes: Api<Node> = Api::all(self.client());
        let mut is_complete = true;

        for node in list_all(&nodes, ListParams::default()).await.map_err(failed("list the nodes"))? {
            let Some(patch) = without_taints(&node) else { continue };
            match unless_gone(
                nodes.patch(&node.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await,
            ) {
                Err(error) if status(&error) == Some(409) => is_complete = false,
                patched => patched.map_err(failed("untaint a node"))?,
            }
        }
        Ok(is_complete)
    }
}

fn instance_of(node: &Node) -> Option<&str> {
    node.spec.as_ref()?.provider_id.as_deref()?.rsplit('/').next()
}

/// Whether it is ready, and old enough to be adopted.
fn is_settled(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.any(|one| one.type_ == "Ready" && one.status == "True");
    is_ready && node.creation_timestamp().is_some_and(|at| now().since(timestamp(at.0)) >= ADOPTED_WITHIN)
}

/// EKS owns the groups of managed node groups, and its updates expect them as they are.
fn lacks_protection(group: &Group) -> bool {
    !group.is_managed && !group.protects_new_instances
}

fn protection(group: &Group) -> Protection {
    let exceptions =
        group.instances.iter().filter(|(_, is_protected)| **is_protected != group.protects_new_instances);
    Protection {
        of_new_instances: group.protects_new_instances,
        exceptions: exceptions.map(|(id, _)| id.clone()).collect(),
    }
}

fn without_taints(node: &Node) -> Option<Value> {
    let (theirs, others): (Vec<_>, Vec<_>) =
        node.spec.as_ref()?.taints.as_ref()?.iter().partition(|taint| TAINTS.contains(&&*taint.key));
    let mut patch =
        json!({"metadata": {"resourceVersion": node.resource_version()}, "spec": {"taints": others}});

    // Cluster Autoscaler cordons a node together with this taint.
    if theirs.iter().any(|taint| taint.key == TO_BE_DELETED) {
        patch["spec"]["unschedulable"] = false.into();
    }
    (!theirs.is_empty()).then_some(patch)
}
