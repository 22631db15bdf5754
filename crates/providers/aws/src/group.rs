//! Launches and terminates instances through Auto Scaling groups.
//!
//! A launch raises the group's desired capacity, waits for a new instance, and claims it by tagging it. The
//! `ostler_replicas` crate matches launches to instances, and keeps that state in a [`Ledger`] for each group. A
//! *reconciliation* updates the ledger and resizes the group.
//!
//! An *open launch* is one that has raised the desired capacity but has no instance yet. An instance that Ostler
//! manages although no launch has claimed it is *adopted*. A pool's setting `allow_unprotected` lets Ostler scale a
//! group that has no scale-in protection.

pub(crate) mod account;
mod api;
pub(crate) mod managed;
mod scale;

use crate::api::Api;
use crate::check;
use crate::instances::{GROUP_TAG, Instance, Reservation};
use crate::launch::Launch;
use api::{AutoScaling, GroupDescription, MemberRole, missing_group_error};
use managed::{NodeGroup, UpdateStatus};
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, OfferingId, WorkloadId};
use ostler_provider::{Listing, OpenLaunch, ProviderError, now};
use ostler_replicas::{Ledger, Scaler};
use parking_lot::Mutex;
use scale::GroupReconciler;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The placeholder token under which listings report desired capacity that has neither an instance nor a known launch.
/// That happens after a restart, because the ledger is only kept in memory.
const UNFILLED_TOKEN: &str = "unfilled-capacity";

/// How long listings reuse a node group's update status from EKS. A reconciliation always fetches the current status.
const UPDATE_STATUS_TTL: Duration = Duration::from_secs(10);

/// The clients and the in-memory state for all Auto Scaling groups of one provider.
#[derive(Debug)]
pub(crate) struct Groups {
    ec2: Arc<Api>,
    scaling: AutoScaling,
    eks: Api,
    /// The name of this installation of Ostler, which its instances carry in a tag.
    site: String,
    /// The state of each group, by the group's name.
    states: Mutex<BTreeMap<String, Arc<GroupState>>>,
}

/// What Ostler keeps in memory about one Auto Scaling group.
#[derive(Debug, Default)]
struct GroupState {
    ledger: Mutex<Ledger>,
    /// Batches concurrent launches, terminations and cancellations into shared reconciliations.
    scaler: Scaler<()>,
    /// Whether the last reconciliation was denied the permission to protect instances from scale-in. While that is the
    /// case, no instance is terminated.
    is_protection_denied: AtomicBool,
    /// Whether the group's pool sets `allow_unprotected`.
    may_be_unprotected: AtomicBool,
    /// The last update status from EKS, and when it was fetched.
    update: Mutex<Option<(Instant, UpdateStatus)>>,
}

impl GroupState {
    /// The desired capacity above the minimum size that neither an instance nor a waiting launch accounts for.
    /// The result can be negative.
    fn unfilled_capacity(&self, group: &GroupDescription) -> i64 {
        let instances = group.members().iter().filter(|member| member.role() == MemberRole::Counted).count();
        let explained = (instances + self.ledger.lock().waiting.len()) as i64;
        group.desired_capacity - explained.max(group.min_size)
    }

    /// Why no instance of the group can be terminated at present, or `None` if terminations are possible.
    fn termination_blocker(&self, group: &GroupDescription) -> Option<String> {
        let name = &group.name;
        if group.suspension_error().is_some() {
            return Some(format!("Auto Scaling group {name} has its process Terminate suspended"));
        }
        if let Some(reason) = group.update.termination_blocker() {
            return Some(format!("Auto Scaling group {name} {reason}"));
        }
        let is_protection_denied = self.is_protection_denied.load(Ordering::Relaxed);
        is_protection_denied.then(|| {
            format!("Ostler may not protect the instances of Auto Scaling group {name} from scale-in")
        })
    }
}

impl Groups {
    pub(crate) fn new(ec2: Arc<Api>, scaling: Api, eks: Api, site: &str) -> Self {
        Self { ec2, scaling: AutoScaling(scaling), eks, site: site.to_owned(), states: Mutex::default() }
    }

    fn state(&self, name: &str) -> Arc<GroupState> {
        self.states.lock().entry(name.to_owned()).or_default().clone()
    }

    pub(crate) fn allow_unprotected(&self, name: &str, is_allowed: bool) {
        self.state(name).may_be_unprotected.store(is_allowed, Ordering::Relaxed);
    }

    /// Describes the groups, and adds each one's `allow_unprotected` setting and EKS update status. The status may be
    /// cached for up to `max_age`.
    async fn describe(
        &self,
        names: &[&str],
        max_age: Duration,
    ) -> Result<Vec<GroupDescription>, ProviderError> {
        let mut groups = self.scaling.describe(names).await?;
        for group in &mut groups {
            let state = self.state(&group.name);
            group.may_be_unprotected = state.may_be_unprotected.load(Ordering::Relaxed);

            let recent = state.update.lock().clone().filter(|(at, _)| at.elapsed() < max_age);
            let (at, update) = match recent {
                Some(recent) => recent,
                None => (Instant::now(), self.fetch_update_status(group).await),
            };
            group.update = update.clone();
            *state.update.lock() = Some((at, update));
        }
        Ok(groups)
    }

    /// Fetches the update status of a managed node group. Skips a group with scale-in protection unless its pool sets
    /// `allow_unprotected`, because that may be an older setup without the permission to call EKS.
    async fn fetch_update_status(&self, group: &GroupDescription) -> UpdateStatus {
        let Some(names) = group.node_group() else { return UpdateStatus::None };
        if !group.is_scaled_unprotected() && !group.may_be_unprotected {
            return UpdateStatus::None;
        }

        match NodeGroup::read(&self.eks, names).await {
            Ok(managed) => managed.update_status(),
            Err(error) => UpdateStatus::Unknown(error.message),
        }
    }

    /// Scales the group up for `launch`, and waits for the instance. Fails with a transient error after `timeout`.
    pub(crate) async fn launch(
        &self,
        name: &str,
        launch: Launch,
        timeout: Duration,
    ) -> Result<CloudId, ProviderError> {
        let state = self.state(name);
        let group = GroupReconciler { groups: self, name, state: &state };
        let launched = state.scaler.launch(&group, &launch.spec, &launch.token, timeout).await?;
        launched.ok_or_else(|| timeout_error(name, "launched an instance"))
    }

    /// Withdraws a launch that has no instance yet, and waits until the desired capacity has been lowered.
    pub(crate) async fn cancel(
        &self,
        name: &str,
        launch: &LaunchToken,
        timeout: Duration,
    ) -> Result<(), ProviderError> {
        let state = self.state(name);
        let group = GroupReconciler { groups: self, name, state: &state };
        let is_withdrawn = |(): &()| state.ledger.lock().has_withdrawn(launch);
        let is_done = state.scaler.cancel(&group, launch, timeout, is_withdrawn).await?;
        if is_done { Ok(()) } else { Err(timeout_error(name, "lowered its desired capacity")) }
    }

    /// Terminates a member of the group, and waits until Auto Scaling has accepted the request.
    pub(crate) async fn terminate(
        &self,
        name: &str,
        id: &CloudId,
        timeout: Duration,
    ) -> Result<(), ProviderError> {
        let state = self.state(name);
        let group = GroupReconciler { groups: self, name, state: &state };
        let accepted = state.scaler.terminate(&group, id, timeout).await?;
        if accepted { Ok(()) } else { Err(timeout_error(name, "accepted the termination")) }
    }

    /// Checks the group's settings, and the permissions that can be tested without changing anything.
    pub(crate) async fn check(&self, name: &str) -> Result<(), ProviderError> {
        let description =
            self.describe(&[name], Duration::ZERO).await?.pop().ok_or_else(|| missing_group_error(name))?;
        if let Some(error) = description.configuration_error().or_else(|| description.protection_error()) {
            return Err(error);
        }
        if matches!(description.update, UpdateStatus::Unknown(_))
            && let Some(reason) = description.update.termination_blocker()
        {
            return Err(api::unusable_group_error(name, &reason));
        }

        // The result is not needed. The call tests the permission to read scaling activities.
        self.scaling.latest_failure(name, now()).await?;
        match description.members().first() {
            Some(member) => check::can_tag(&self.ec2, &member.instance_id, &self.site).await,
            None => Ok(()),
        }
    }

    /// Warns about a suspended `Terminate` process, and about the permissions that [`check`](Self::check) cannot test:
    /// Auto Scaling has no dry runs, and the permission to tag can only be tested on an existing instance.
    pub(crate) async fn check_warnings(&self, name: &str) -> Vec<String> {
        let description = self.describe(&[name], Duration::ZERO).await.ok().and_then(|mut found| found.pop());
        let has_members = description.as_ref().is_some_and(|group| !group.members().is_empty());
        let tagging = if has_members { "" } else { ", nor CreateTags while the group is empty" };
        let untried = format!(
            "Auto Scaling group {name}: the check cannot try SetDesiredCapacity, SetInstanceProtection and \
             TerminateInstanceInAutoScalingGroup{tagging}. Compare Ostler's permissions with docs/providers/aws.md"
        );
        let suspension_error = description.and_then(|group| group.suspension_error());
        match suspension_error {
            Some(error) => vec![error.to_string(), untried],
            None => vec![untried],
        }
    }

    /// The members of all groups that count as machines although no launch has claimed them.
    pub(crate) fn adopted(&self) -> BTreeSet<CloudId> {
        let mut adopted = BTreeSet::new();
        for state in self.states.lock().values() {
            let ledger = state.ledger.lock();
            adopted.extend(
                ledger.machines.iter().filter(|(_, launch)| launch.is_none()).map(|(id, _)| id.clone()),
            );
        }
        adopted
    }

    /// All instances that are tagged as members of `groups`, including recently terminated ones and those in warm
    /// pools.
    pub(crate) async fn members(&self, groups: &[&str]) -> Result<Vec<Instance>, ProviderError> {
        let filter = format!("tag:{GROUP_TAG}");
        let found: Vec<Reservation> = self.ec2.describe("DescribeInstances", &[(&filter, groups)]).await?;
        Ok(found.into_iter().flat_map(|reservation| reservation.instances.item).collect())
    }

    /// Adds what only Auto Scaling knows to a listing of EC2 `instances`: open launches, minimum sizes, warnings and
    /// lifecycle states. Also reconciles groups that need it, which gives up desired capacity that no launch needs.
    ///
    /// `group_offerings` has the workload (the cluster) and the offering (the kind of machine in a pool) of each
    /// configured group, by the group's name.
    pub(crate) async fn reconcile_listing(
        &self,
        group_offerings: &BTreeMap<String, (WorkloadId, OfferingId)>,
        instances: &[Instance],
        listing: &mut Listing,
    ) -> Result<(), ProviderError> {
        let names: Vec<&str> = group_offerings.keys().map(String::as_str).collect();
        let mut roles = BTreeMap::new();
        for group in self.describe(&names, UPDATE_STATUS_TTL).await? {
            let state = self.state(&group.name);
            // While Ostler lacks the permission to protect instances, they are listed with a termination blocker, so no
            // termination is requested that would trigger a reconciliation. The listing must run one itself, to notice
            // when the permission has been granted.
            if !state.ledger.lock().is_settled() || state.is_protection_denied.load(Ordering::Relaxed) {
                let reconciler = GroupReconciler { groups: self, name: &group.name, state: &state };
                if let Err(error) = state.scaler.observe(&reconciler, Instant::now()).await {
                    listing.warnings.push(error.to_string());
                }
            }

            if let Some((workload, offering)) = group_offerings.get(&group.name) {
                listing.open_launches.extend(state.ledger.lock().open_launches(workload, offering));
                // Report capacity that no known launch accounts for as an open launch, so that Ostler can cancel it.
                if state.unfilled_capacity(&group) > 0 && group.update == UpdateStatus::None {
                    listing.open_launches.push(OpenLaunch {
                        workload: workload.clone(),
                        offering: offering.clone(),
                        token: UNFILLED_TOKEN.into(),
                    });
                }
                if let Ok(min @ 1..) = u32::try_from(group.min_size) {
                    listing.minimums.insert((workload.clone(), offering.clone()), min);
                }
            }

            let termination_blocker = state.termination_blocker(&group);
            for member in group.members() {
                roles.insert(member.id(), (member.role(), termination_blocker.clone()));
            }

            if let Some(error) = group.suspension_error() {
                listing.warnings.push(error.to_string());
            }
            if let Some(error) = group.configuration_error().or_else(|| group.protection_error()) {
                listing.warnings.push(error.to_string());
            }
        }

        // Auto Scaling knows before EC2 that an instance is terminating, for example during a lifecycle hook.
        for machine in &mut listing.instances {
            match roles.get(&machine.id) {
                Some((MemberRole::Counted, blocker)) => {
                    let is_stopping = machine.phase == CloudPhase::Stopping;
                    machine.termination_blocker = if is_stopping { None } else { blocker.clone() };
                }
                Some((MemberRole::Terminating, _)) => machine.phase = CloudPhase::Stopping,
                _ => {}
            }
        }

        // An instance without this site's tag is only a machine while it is an active member of its group. This
        // excludes warm pools, for example.
        let untagged: BTreeSet<CloudId> = instances
            .iter()
            .filter(|instance| !instance.belongs_to_site(&self.site))
            .map(Instance::id)
            .collect();
        listing.instances.retain(|machine| {
            matches!(roles.get(&machine.id), Some((MemberRole::Counted | MemberRole::Terminating, _)))
                || !untagged.contains(&machine.id)
        });
        Ok(())
    }
}

/// The transient error for an operation that the group has not finished in time.
fn timeout_error(name: &str, what: &str) -> ProviderError {
    ProviderError::new(
        FailureClass::Transient,
        "OSTLER-P825",
        format!("Auto Scaling group {name} has not {what} yet"),
    )
}
