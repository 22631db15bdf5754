//! Auto Scaling groups. An instance comes when the size of the group is raised, and a launch takes it by giving it its tags.
//!
//! The size is always set to what is needed in all, so a call that is repeated after a crash or a lost answer changes nothing.

use crate::api::{Api, Parameters};
use crate::batch::Batch;
use crate::launch::{Launch, tag};
use crate::map::{GROUP, Instance, Reservation, time};
use crate::provider::lock;
use ostler_model::{CloudId, CloudPhase, FailureClass, LaunchToken, Millis, Timestamp};
use ostler_provider::{ProviderError, now};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Between two looks at a group: the first wait, which doubles, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// How far the clocks of AWS and of this host may be apart.
const CLOCKS: Millis = Millis::secs(10);

/// `<…Result><AutoScalingGroups><member>`, and the same with activities.
#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Answer<T> {
    #[serde(alias = "DescribeAutoScalingGroupsResult", alias = "DescribeScalingActivitiesResult")]
    result: Lists<T>,
}

#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Lists<T> {
    #[serde(alias = "AutoScalingGroups", alias = "Activities")]
    list: Members<T>,
}

#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Members<T> {
    #[serde(default = "Vec::new")]
    member: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Size {
    min_size: usize,
    max_size: usize,
    desired_capacity: usize,
    #[serde(default)]
    new_instances_protected_from_scale_in: bool,
}

/// What a group has tried.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Activity {
    start_time: String,
    status_code: String,
    #[serde(default)]
    status_message: String,
}

/// `None`: there is no instance yet.
type Step = Option<Result<CloudId, ProviderError>>;

#[derive(Debug)]
pub(crate) struct Groups {
    ec2: Arc<Api>,
    scaling: Api,
    known: Mutex<BTreeMap<String, Arc<Group>>>,
}

#[derive(Debug, Default)]
struct Group {
    steps: Batch<Launch, Step>,
    /// Launches that have no instance yet. One may be asked for several times.
    waiting: Mutex<Vec<LaunchToken>>,
    /// Instances that launches took a moment ago. AWS may show their tags late.
    taken: Mutex<BTreeMap<String, LaunchToken>>,
    raised_at: Mutex<Option<Timestamp>>,
}

/// A launch waits for as long as this exists.
struct Waits<'a>(&'a Group, LaunchToken);

impl<'a> Waits<'a> {
    fn new(group: &'a Group, token: &LaunchToken) -> Self {
        lock(&group.waiting).push(token.clone());
        Self(group, token.clone())
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        let mut waiting = lock(&self.0.waiting);
        let at = waiting.iter().position(|token| *token == self.1);
        at.map(|at| waiting.swap_remove(at));
    }
}

impl Groups {
    pub(crate) fn new(ec2: Arc<Api>, scaling: Api) -> Self {
        Self { ec2, scaling, known: Mutex::default() }
    }

    /// Waits for an instance, but not for longer than `patience`.
    pub(crate) async fn launch(
        &self,
        name: &str,
        launch: Launch,
        patience: Duration,
    ) -> Result<CloudId, ProviderError> {
        let group = lock(&self.known).entry(name.to_owned()).or_default().clone();
        let _waits = Waits::new(&group, &launch.token);
        let (began_at, mut pause) = (Instant::now(), PAUSE.0);
        while began_at.elapsed() < patience {
            let step = |launches| self.step(name, &group, launches);
            if let Some(Some(answer)) = group.steps.ask(launch.clone(), usize::MAX, step).await {
                return answer;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE.1);
        }
        let message = format!("Auto Scaling group {name} has not launched an instance yet");
        Err(ProviderError::new(FailureClass::Transient, "OSTLER-P825", message))
    }

    async fn step(&self, name: &str, group: &Group, launches: Vec<Launch>) -> Vec<Step> {
        let answers = self.try_step(name, group, &launches).await;
        answers.unwrap_or_else(|error| vec![Some(Err(error)); launches.len()])
    }

    /// Gives new instances to launches, and asks for as many as are missing.
    async fn try_step(
        &self,
        name: &str,
        group: &Group,
        launches: &[Launch],
    ) -> Result<Vec<Step>, ProviderError> {
        let size = self.size(name).await?;
        let members = self.members(&[name]).await?;
        let mut answers: BTreeMap<&LaunchToken, Step> = BTreeMap::new();
        for launch in launches {
            if !answers.contains_key(&launch.token) {
                let id = self.take(group, &members, launch).await?;
                answers.insert(&launch.token, id.map(Ok));
            }
        }
        let missing = answers.values().filter(|answer| answer.is_none()).count();
        if missing > 0 {
            let is_there =
                |one: &&Instance| matches!(one.phase(), Some(CloudPhase::Pending | CloudPhase::Running));
            let waiting: BTreeSet<LaunchToken> = lock(&group.waiting).iter().cloned().collect();
            let others = waiting.iter().filter(|token| !answers.contains_key(token)).count();
            let needed = members.iter().filter(is_there).count() + others;
            let room = size.max_size.saturating_sub(needed);
            let mut open: Vec<_> = answers.values_mut().filter(|answer| answer.is_none()).collect();
            for answer in open.drain(room.min(missing)..) {
                *answer = Some(Err(full(name, &size)));
            }
            if !open.is_empty()
                && let Some(refusal) = self.raise(name, group, &size, needed, open.len()).await?
            {
                open.into_iter().for_each(|answer| *answer = Some(Err(refusal.clone())));
            }
        }
        // The next step may run before these launches have woken up, and must not count them as waiting.
        lock(&group.waiting).retain(|token| answers.get(token).is_none_or(Option::is_none));
        Ok(launches.iter().map(|launch| answers.get(&launch.token).cloned().flatten()).collect())
    }

    /// The instance of a launch: the one that it has, or one that nobody has.
    async fn take(
        &self,
        group: &Group,
        members: &[Instance],
        launch: &Launch,
    ) -> Result<Option<CloudId>, ProviderError> {
        let (token, now) = (&launch.token, now());
        let owner =
            |one: &Instance| lock(&group.taken).get(&one.instance_id).cloned().or_else(|| one.token());
        let alive = |one: &&Instance| one.phase().is_some();
        let own = || members.iter().filter(|one| owner(one).as_ref() == Some(token));
        if let Some(own) = own().find(alive).or_else(|| own().next()) {
            return Ok(Some(own.id()));
        }
        let Some(free) = members.iter().find(|one| owner(one).is_none() && one.is_free(now)) else {
            return Ok(None);
        };
        let mut parameters = Parameters::from([("ResourceId.1".to_owned(), free.instance_id.clone())]);
        tag("", &launch.tags, &mut parameters);
        let tagged = self.ec2.call::<IgnoredAny>("CreateTags", &parameters).await?;
        tagged.map_err(|refusal| refusal.error())?;
        let mut taken = lock(&group.taken);
        taken.retain(|id, _| members.iter().any(|one| one.instance_id == *id));
        taken.insert(free.instance_id.clone(), token.clone());
        Ok(Some(free.id()))
    }

    /// Makes the group large enough for `missing` more than are `needed` without them. Answers with a refusal if they will not come.
    async fn raise(
        &self,
        name: &str,
        group: &Group,
        size: &Size,
        needed: usize,
        missing: usize,
    ) -> Result<Option<ProviderError>, ProviderError> {
        if size.desired_capacity < needed + missing {
            self.resize(name, needed + missing).await?;
            *lock(&group.raised_at) = Some(now());
            return Ok(None);
        }
        let raised_at = *lock(&group.raised_at).get_or_insert_with(now);
        let refusal = self.refusal(name, raised_at).await?;
        if refusal.is_some() {
            // Instances that come all the same are protected, and nobody's work ends.
            self.resize(name, needed.max(size.min_size)).await?;
        }
        Ok(refusal)
    }

    async fn resize(&self, name: &str, size: usize) -> Result<(), ProviderError> {
        let parameters = [
            ("AutoScalingGroupName", name.to_owned()),
            ("DesiredCapacity", size.to_string()),
            ("HonorCooldown", "false".to_owned()),
        ];
        let parameters = parameters.map(|(key, value)| (key.to_owned(), value)).into();
        let set = self.scaling.call::<IgnoredAny>("SetDesiredCapacity", &parameters).await?;
        set.map(drop).map_err(|refusal| refusal.error())
    }

    /// Why the group has given up for now. After a failure in one zone, it first tries the others.
    async fn refusal(&self, name: &str, since: Timestamp) -> Result<Option<ProviderError>, ProviderError> {
        let parameters = Parameters::from([("AutoScalingGroupName".to_owned(), name.to_owned())]);
        let answer = self.scaling.call::<Answer<Activity>>("DescribeScalingActivities", &parameters).await?;
        let activities = answer.map_err(|refusal| refusal.error())?.result.list.member;
        let newest = activities.into_iter().next().filter(|newest| {
            let is_new = time(&newest.start_time).is_some_and(|at| at + CLOCKS >= since);
            is_new && newest.status_code == "Failed"
        });
        Ok(newest.map(|newest| {
            let message =
                format!("Auto Scaling group {name}: {}", ostler_provider::one_line(&newest.status_message));
            ProviderError::new(class(&newest.status_message), "OSTLER-P825", message)
        }))
    }

    /// What the group allows. A group that could end busy machines is refused.
    async fn size(&self, name: &str) -> Result<Size, ProviderError> {
        let parameters = Parameters::from([("AutoScalingGroupNames.member.1".to_owned(), name.to_owned())]);
        let answer = self.scaling.call::<Answer<Size>>("DescribeAutoScalingGroups", &parameters).await?;
        let found = answer.map_err(|refusal| refusal.error())?.result.list.member.into_iter().next();
        let unusable = |why: &str| {
            let message = format!("Auto Scaling group {name} {why}");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P824", message)
        };
        let size =
            found.ok_or_else(|| unusable("does not exist in this region; correct `auto_scaling_group`"))?;
        if size.new_instances_protected_from_scale_in {
            return Ok(size);
        }
        Err(unusable(&format!(
            "may terminate busy machines. Run `aws autoscaling update-auto-scaling-group --auto-scaling-group-name {name} \
             --new-instances-protected-from-scale-in`"
        )))
    }

    /// Can the group be used?
    pub(crate) async fn check(&self, name: &str) -> Result<(), ProviderError> {
        self.size(name).await.map(drop)
    }

    /// All instances of some groups, those that have ended recently, too.
    pub(crate) async fn members(&self, groups: &[&str]) -> Result<Vec<Instance>, ProviderError> {
        let filter = format!("tag:{GROUP}");
        let found: Vec<Reservation> = self.ec2.all("DescribeInstances", &[(&filter, groups)]).await?;
        Ok(found.into_iter().flat_map(|all| all.instances.item).collect())
    }

    /// Terminates an instance, and makes its group smaller. Repeated for the same instance, this would end another one's place.
    pub(crate) async fn terminate(&self, instance: &str) -> Result<(), ProviderError> {
        let parameters = [("InstanceId", instance), ("ShouldDecrementDesiredCapacity", "true")];
        let parameters = parameters.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let ended =
            self.scaling.call::<IgnoredAny>("TerminateInstanceInAutoScalingGroup", &parameters).await?;
        ended.map(drop).map_err(|refusal| refusal.error())
    }
}

fn full(name: &str, size: &Size) -> ProviderError {
    let message = format!(
        "Auto Scaling group {name} is at its maximum of {} instances; raise its maximum size, or lower `max` of the pool",
        size.max_size
    );
    ProviderError::new(FailureClass::Quota, "OSTLER-P825", message)
}

/// AWS explains failures only in words.
fn class(message: &str) -> FailureClass {
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    match () {
        () if has(&["limit", "Limit", "quota", "MaxSpotInstanceCountExceeded"]) => FailureClass::Quota,
        () if has(&["capacity", "Capacity", "SpotMaxPriceTooLow"]) => FailureClass::OutOfCapacity,
        () if has(&["not authorized", "UnauthorizedOperation", "AccessDenied"]) => FailureClass::Denied,
        () => FailureClass::Permanent,
    }
}
