//! Auto Scaling groups. An instance comes when the size of the group is raised, and a launch takes it by giving it its tags.

pub(crate) mod account;
mod api;
pub(crate) mod managed;
mod scale;

use crate::api::Api;
use crate::check;
use crate::launch::Launch;
use crate::map::{GROUP, Instance, Reservation};
use api::{AutoScaling, Description, Role, missing};
use managed::{NodeGroup, Update};
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, OfferingId, WorkloadId};
use ostler_provider::{Listing, OpenLaunch, ProviderError, now};
use ostler_replicas::{Ledger, Scaler};
use parking_lot::Mutex;
use scale::Scaled;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The token of desired capacity that has neither an instance nor a known launch. The ledger does not survive a restart.
const UNFILLED: &str = "unfilled-capacity";

/// Listings ask EKS no more often than this. A pass that may change a group always asks.
const UPDATE_KNOWN_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Groups {
    ec2: Arc<Api>,
    scaling: AutoScaling,
    eks: Api,
    site: String,
    known: Mutex<BTreeMap<String, Arc<Known>>>,
}

#[derive(Debug, Default)]
struct Known {
    ledger: Mutex<Ledger>,
    scaler: Scaler<()>,
    /// The last pass could not protect the instances from scale-in, so it terminates none.
    is_exposed: AtomicBool,
    may_be_unprotected: AtomicBool,
    /// What EKS has said last, and when.
    update: Mutex<Option<(Instant, Update)>>,
}

impl Known {
    fn unfilled_capacity(&self, group: &Description) -> i64 {
        let instances = group.members().iter().filter(|member| member.role() == Role::Counted).count();
        let explained = (instances + self.ledger.lock().waiting.len()) as i64;
        group.desired_capacity - explained.max(group.min_size)
    }

    /// Why no instance of the group is terminated for the time being.
    fn blocker(&self, group: &Description) -> Option<String> {
        let name = &group.name;
        if group.suspension().is_some() {
            return Some(format!("Auto Scaling group {name} has its process Terminate suspended"));
        }
        if let Some(why) = group.update.blocker() {
            return Some(format!("Auto Scaling group {name} {why}"));
        }
        let is_exposed = self.is_exposed.load(Ordering::Relaxed);
        is_exposed.then(|| {
            format!("Ostler may not protect the instances of Auto Scaling group {name} from scale-in")
        })
    }
}

impl Groups {
    pub(crate) fn new(ec2: Arc<Api>, scaling: Api, eks: Api, site: &str) -> Self {
        Self { ec2, scaling: AutoScaling(scaling), eks, site: site.to_owned(), known: Mutex::default() }
    }

    fn known(&self, name: &str) -> Arc<Known> {
        self.known.lock().entry(name.to_owned()).or_default().clone()
    }

    pub(crate) fn allow_unprotected(&self, name: &str, is_allowed: bool) {
        self.known(name).may_be_unprotected.store(is_allowed, Ordering::Relaxed);
    }

    /// The groups, with what their pools and EKS say. An answer of EKS may be as old as `max_age`.
    async fn describe(&self, names: &[&str], max_age: Duration) -> Result<Vec<Description>, ProviderError> {
        let mut groups = self.scaling.describe(names).await?;
        for group in &mut groups {
            let known = self.known(&group.name);
            group.may_be_unprotected = known.may_be_unprotected.load(Ordering::Relaxed);

            let recent = known.update.lock().clone().filter(|(at, _)| at.elapsed() < max_age);
            let (at, update) = match recent {
                Some(recent) => recent,
                None => (Instant::now(), self.update_of(group).await),
            };
            group.update = update.clone();
            *known.update.lock() = Some((at, update));
        }
        Ok(groups)
    }

    /// A managed group with protection may be from an older set-up, in which Ostler cannot call EKS.
    async fn update_of(&self, group: &Description) -> Update {
        let Some(names) = group.node_group().filter(|_| group.goes_unprotected() || group.may_be_unprotected)
        else {
            return Update::None;
        };

        match NodeGroup::read(&self.eks, names).await {
            Ok(managed) => managed.update(),
            Err(error) => Update::Unknown(error.message),
        }
    }

    /// Waits for an instance, but not for longer than `patience`.
    pub(crate) async fn launch(
        &self,
        name: &str,
        launch: Launch,
        patience: Duration,
    ) -> Result<CloudId, ProviderError> {
        let known = self.known(name);
        let group = Scaled { groups: self, name, known: &known };
        let launched = known.scaler.launch(&group, &launch.spec, &launch.token, patience).await?;
        launched.ok_or_else(|| not_yet(name, "launched an instance"))
    }

    pub(crate) async fn cancel(
        &self,
        name: &str,
        launch: &LaunchToken,
        patience: Duration,
    ) -> Result<(), ProviderError> {
        let known = self.known(name);
        let group = Scaled { groups: self, name, known: &known };
        let is_withdrawn = |(): &()| known.ledger.lock().has_withdrawn(launch);
        let is_done = known.scaler.cancel(&group, launch, patience, is_withdrawn).await?;
        if is_done { Ok(()) } else { Err(not_yet(name, "lowered its desired capacity")) }
    }

    pub(crate) async fn terminate(
        &self,
        name: &str,
        id: &CloudId,
        patience: Duration,
    ) -> Result<(), ProviderError> {
        let known = self.known(name);
        let group = Scaled { groups: self, name, known: &known };
        let accepted = known.scaler.terminate(&group, id, patience).await?;
        if accepted { Ok(()) } else { Err(not_yet(name, "accepted the termination")) }
    }

    /// Can the group be used?
    pub(crate) async fn check(&self, name: &str) -> Result<(), ProviderError> {
        let described = self.describe(&[name], Duration::ZERO).await?.pop().ok_or_else(|| missing(name))?;
        described.unusable().or_else(|| described.exposure()).map_or(Ok(()), Err)?;
        if let (Update::Unknown(_), Some(why)) = (&described.update, described.update.blocker()) {
            return Err(api::unusable(name, &why));
        }
        self.scaling.failure(name, now()).await?;
        match described.members().first() {
            Some(member) => check::tagging(&self.ec2, &member.instance_id, &self.site).await,
            None => Ok(()),
        }
    }

    /// Auto Scaling has no dry runs, and the permission to tag depends on the instance.
    pub(crate) async fn check_warnings(&self, name: &str) -> Vec<String> {
        let described = self.describe(&[name], Duration::ZERO).await.ok().and_then(|mut found| found.pop());
        let has_members = described.as_ref().is_some_and(|group| !group.members().is_empty());
        let tagging = if has_members { "" } else { ", nor CreateTags while the group is empty" };
        let untried = format!(
            "Auto Scaling group {name}: the check cannot try SetDesiredCapacity, SetInstanceProtection and \
             TerminateInstanceInAutoScalingGroup{tagging}. Compare Ostler's permissions with docs/providers/aws.md"
        );
        let suspension = described.and_then(|group| group.suspension());
        suspension.iter().map(ToString::to_string).chain([untried]).collect()
    }

    /// The members that are machines without a launch.
    pub(crate) fn adopted(&self) -> BTreeSet<CloudId> {
        let mut adopted = BTreeSet::new();
        for known in self.known.lock().values() {
            let ledger = known.ledger.lock();
            adopted.extend(
                ledger.machines.iter().filter(|(_, launch)| launch.is_none()).map(|(id, _)| id.clone()),
            );
        }
        adopted
    }

    /// All instances with the tag of some groups: those that have ended recently and those of warm pools, too.
    pub(crate) async fn members(&self, groups: &[&str]) -> Result<Vec<Instance>, ProviderError> {
        let filter = format!("tag:{GROUP}");
        let found: Vec<Reservation> = self.ec2.all("DescribeInstances", &[(&filter, groups)]).await?;
        Ok(found.into_iter().flat_map(|all| all.instances.item).collect())
    }

    /// Corrects a listing of `instances` by what only their groups know, and takes back replicas that no launch waits for any more.
    pub(crate) async fn correct(
        &self,
        pools: &BTreeMap<String, (WorkloadId, OfferingId)>,
        instances: &[Instance],
        listing: &mut Listing,
    ) -> Result<(), ProviderError> {
        let names: Vec<&str> = pools.keys().map(String::as_str).collect();
        let mut roles = BTreeMap::new();
        for group in self.describe(&names, UPDATE_KNOWN_FOR).await? {
            let known = self.known(&group.name);
            // No termination comes while the group is exposed, so this pass has to notice that it can be protected.
            if !known.ledger.lock().is_settled() || known.is_exposed.load(Ordering::Relaxed) {
                let scaled = Scaled { groups: self, name: &group.name, known: &known };
                let failed = known.scaler.observe(&scaled, Instant::now()).await.err();
                listing.warnings.extend(failed.map(|error| error.to_string()));
            }
            if let Some((workload, pool)) = pools.get(&group.name) {
                listing.open_launches.extend(known.ledger.lock().open_launches(workload, pool));
                if known.unfilled_capacity(&group) > 0 && group.update == Update::None {
                    listing.open_launches.push(OpenLaunch {
                        workload: workload.clone(),
                        pool: pool.clone(),
                        token: UNFILLED.into(),
                    });
                }
            }
            let blocker = known.blocker(&group);
            roles
                .extend(group.members().iter().map(|member| (member.id(), (member.role(), blocker.clone()))));
            listing.warnings.extend(group.suspension().map(|error| error.to_string()));
            let min = u32::try_from(group.min_size).ok().filter(|min| *min > 0);
            listing.minimums.extend(pools.get(&group.name).cloned().zip(min));
            listing
                .warnings
                .extend(group.unusable().or_else(|| group.exposure()).map(|error| error.to_string()));
        }
        let untagged: BTreeSet<CloudId> =
            instances.iter().filter(|one| !one.is_of(&self.site)).map(Instance::id).collect();
        listing.instances.retain_mut(|machine| match roles.get(&machine.id) {
            Some((Role::Counted, blocker)) => {
                machine.cannot_end = blocker.clone().filter(|_| machine.phase != CloudPhase::Stopping);
                true
            }
            Some((Role::Terminating, _)) => {
                machine.phase = CloudPhase::Stopping;
                true
            }
            _ => !untagged.contains(&machine.id),
        });
        Ok(())
    }
}

fn not_yet(name: &str, what: &str) -> ProviderError {
    ProviderError::new(
        FailureClass::Transient,
        "OSTLER-P825",
        format!("Auto Scaling group {name} has not {what} yet"),
    )
}
