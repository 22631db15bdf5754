//! The calls of Auto Scaling, and what they answer.

use super::account::{Device, Hardware, largest_volume};
use super::managed::Update;
use crate::api::{Api, Parameters};
use crate::map::time;
use ostler_model::{CloudId, FailureClass, Millis, Timestamp};
use ostler_provider::{ProviderError, one_line};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// How far the clocks of AWS and of this host may be apart.
const CLOCKS: Millis = Millis::secs(10);
/// AWS accepts this many groups or instances in one call.
const NAMES_MAX: usize = 50;
const PAGES_MAX: usize = 200;

/// `<…Result><AutoScalingGroups><member>`, and the same with activities.
#[derive(Deserialize)]
struct Answer<T> {
    #[serde(
        alias = "DescribeAutoScalingGroupsResult",
        alias = "DescribeScalingActivitiesResult",
        alias = "DescribeLaunchConfigurationsResult"
    )]
    result: Lists<T>,
}

#[derive(Deserialize)]
struct Lists<T> {
    #[serde(alias = "AutoScalingGroups", alias = "Activities", alias = "LaunchConfigurations")]
    list: Members<T>,
    #[serde(rename = "NextToken")]
    next_token: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Members<T> {
    #[serde(default = "Vec::new")]
    member: Vec<T>,
}

/// A group as Auto Scaling sees it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Description {
    #[serde(rename = "AutoScalingGroupName")]
    pub(super) name: String,
    pub(super) min_size: i64,
    pub(super) max_size: i64,
    pub(super) desired_capacity: i64,
    #[serde(default)]
    desired_capacity_type: String,
    #[serde(default)]
    pub(super) new_instances_protected_from_scale_in: bool,
    instances: Option<Members<Member>>,
    mixed_instances_policy: Option<Policy>,
    suspended_processes: Option<Members<Process>>,
    availability_zones: Option<Members<String>>,
    tags: Option<Members<Tag>>,
    launch_template: Option<Specification>,
    pub(super) launch_configuration_name: Option<String>,
    /// Its pool has `allow_unprotected`.
    #[serde(skip)]
    pub(super) may_be_unprotected: bool,
    #[serde(skip)]
    pub(super) update: Update,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

/// Names a launch template.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Specification {
    pub(super) launch_template_id: Option<String>,
    pub(super) launch_template_name: Option<String>,
    pub(super) version: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LaunchConfiguration {
    instance_type: String,
    #[serde(default)]
    spot_price: String,
    block_device_mappings: Option<Members<Device>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Distribution {
    #[serde(default)]
    on_demand_percentage_above_base_capacity: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Process {
    process_name: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Member {
    pub(super) instance_id: String,
    availability_zone: String,
    lifecycle_state: String,
    #[serde(default)]
    protected_from_scale_in: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Policy {
    launch_template: Option<PolicyTemplate>,
    instances_distribution: Option<Distribution>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PolicyTemplate {
    overrides: Option<Members<Override>>,
    launch_template_specification: Option<Specification>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Override {
    #[serde(default)]
    weighted_capacity: String,
    instance_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Activity {
    start_time: String,
    status_code: String,
    #[serde(default)]
    status_message: String,
}

/// What the lifecycle state of an instance means for the size of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It is part of the desired capacity.
    Counted,
    /// The group terminates it. A lifecycle hook may keep it running for hours.
    Terminating,
    Standby,
    /// It is in the warm pool, or is being detached.
    Outside,
}

impl Member {
    pub(super) fn id(&self) -> CloudId {
        CloudId::new(format!("aws:///{}/{}", self.availability_zone, self.instance_id))
    }

    /// `None` unless it is in service, because only then can its protection be changed.
    pub(super) fn protection(&self) -> Option<bool> {
        (self.lifecycle_state == "InService").then_some(self.protected_from_scale_in)
    }

    pub(super) fn role(&self) -> Role {
        match self.lifecycle_state.split(':').next().unwrap_or_default() {
            "Terminating" | "Terminated" => Role::Terminating,
            "Standby" | "EnteringStandby" => Role::Standby,
            "Warmed" | "Detaching" | "Detached" => Role::Outside,
            _ => Role::Counted,
        }
    }
}

impl Description {
    pub(super) fn members(&self) -> &[Member] {
        self.instances.as_ref().map_or(&[], |all| &all.member)
    }

    pub(super) fn zones(&self) -> &[String] {
        self.availability_zones.as_ref().map_or(&[], |all| &all.member)
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.tags.iter().flat_map(|all| &all.member).map(|tag| (&*tag.key, &*tag.value))
    }

    /// The cluster and the name of its managed node group.
    pub(super) fn node_group(&self) -> Option<(&str, &str)> {
        let tag = |wanted: &str| self.tags().find(|(key, _)| *key == wanted).map(|(_, value)| value);
        tag("eks:cluster-name").zip(tag("eks:nodegroup-name"))
    }

    /// Such a group is used as Cluster Autoscaler uses it. AWS may then choose an instance to terminate.
    pub(super) fn goes_unprotected(&self) -> bool {
        !self.new_instances_protected_from_scale_in
            && (self.may_be_unprotected || self.node_group().is_some())
    }

    fn policy_template(&self) -> Option<&PolicyTemplate> {
        self.mixed_instances_policy.as_ref()?.launch_template.as_ref()
    }

    fn overrides(&self) -> &[Override] {
        self.policy_template().and_then(|template| template.overrides.as_ref()).map_or(&[], |all| &all.member)
    }

    pub(super) fn specification(&self) -> Option<&Specification> {
        self.launch_template
            .as_ref()
            .or_else(|| self.policy_template()?.launch_template_specification.as_ref())
    }

    /// What its mixed instances policy says.
    pub(super) fn mixed_hardware(&self) -> Hardware {
        let distribution =
            self.mixed_instances_policy.as_ref().and_then(|policy| policy.instances_distribution.as_ref());
        Hardware {
            instance_types: self.overrides().iter().filter_map(|one| one.instance_type.clone()).collect(),
            is_spot: distribution.is_some_and(|one| one.on_demand_percentage_above_base_capacity == "0"),
            largest_volume: None,
        }
    }

    pub(super) fn has_weights(&self) -> bool {
        self.overrides().iter().any(|one| !["", "1"].contains(&one.weighted_capacity.as_str()))
            || !["", "units"].contains(&self.desired_capacity_type.as_str())
    }

    /// Why the group terminates nothing, and the command that changes it.
    pub(super) fn suspension(&self) -> Option<ProviderError> {
        let mut suspended = self.suspended_processes.iter().flat_map(|all| &all.member);
        let name = &self.name;
        suspended.any(|process| process.process_name == "Terminate").then(|| {
            let why = format!(
                "has its process Terminate suspended, so Ostler removes none of its machines. Run `aws autoscaling resume-processes \
                 --auto-scaling-group-name {name} --scaling-processes Terminate`"
            );
            unusable(name, &why)
        })
    }

    /// Protection of new instances does not cover those that were there before it was turned on.
    pub(super) fn unprotected(&self) -> Vec<&str> {
        let is_exposed = |one: &&Member| one.protection() == Some(false) && !self.goes_unprotected();
        self.members().iter().filter(is_exposed).map(|one| one.instance_id.as_str()).collect()
    }

    /// Names the instances that AWS may terminate without a drain, and the command that protects them.
    pub(super) fn exposure(&self) -> Option<ProviderError> {
        let (name, ids) = (&self.name, self.unprotected());
        let first = ids.chunks(NAMES_MAX).next()?.join(" ");
        let why = format!(
            "may terminate busy machines, because {} of its instances are not protected from scale-in. Run `aws autoscaling \
             set-instance-protection --auto-scaling-group-name {name} --protected-from-scale-in --instance-ids {first}`",
            ids.len()
        );
        Some(unusable(name, &why))
    }

    /// Why Ostler cannot launch instances in this group.
    pub(super) fn unusable(&self) -> Option<ProviderError> {
        let name = &self.name;
        if self.has_weights() {
            let why = "does not count its size in instances, so Ostler cannot ask it for one. Remove its instance weights, and set its \
                       desired capacity type to units";
            return Some(unusable(name, why));
        }
        (!self.new_instances_protected_from_scale_in && !self.goes_unprotected()).then(|| {
            let why = format!(
                "may terminate busy machines. Run `aws autoscaling update-auto-scaling-group --auto-scaling-group-name {name} \
                 --new-instances-protected-from-scale-in`"
            );
            unusable(name, &why)
        })
    }
}

pub(super) fn unusable(name: &str, why: &str) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P824", format!("Auto Scaling group {name} {why}"))
}

pub(super) fn missing(name: &str) -> ProviderError {
    unusable(name, "does not exist in this region; correct `auto_scaling_group`")
}

#[derive(Debug)]
pub(super) struct AutoScaling(pub(super) Api);

impl AutoScaling {
    /// Groups that do not exist are left out.
    pub(super) async fn describe(&self, names: &[&str]) -> Result<Vec<Description>, ProviderError> {
        let mut groups = Vec::new();
        for names in names.chunks(NAMES_MAX) {
            let answer: Answer<Description> =
                self.call("DescribeAutoScalingGroups", &[], ("AutoScalingGroupNames", names)).await?;
            groups.extend(answer.result.list.member);
        }
        Ok(groups)
    }

    pub(super) async fn describe_all(&self) -> Result<Vec<Description>, ProviderError> {
        let (mut groups, mut token) = (Vec::new(), None::<String>);
        for _ in 0..PAGES_MAX {
            let values = Vec::from_iter(token.as_deref().map(|token| ("NextToken", token)));
            let answer: Answer<Description> =
                self.call("DescribeAutoScalingGroups", &values, ("", &[])).await?;
            groups.extend(answer.result.list.member);

            token = answer.result.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                break;
            }
        }
        Ok(groups)
    }

    pub(super) async fn of_launch_configuration(&self, name: &str) -> Result<Hardware, ProviderError> {
        let answer: Answer<LaunchConfiguration> =
            self.call("DescribeLaunchConfigurations", &[], ("LaunchConfigurationNames", &[name])).await?;
        let hardware = |one: LaunchConfiguration| Hardware {
            instance_types: vec![one.instance_type],
            is_spot: !one.spot_price.is_empty(),
            largest_volume: one.block_device_mappings.and_then(|all| largest_volume(&all.member)),
        };
        Ok(answer.result.list.member.into_iter().next().map(hardware).unwrap_or_default())
    }

    pub(super) async fn protect_new_instances(&self, name: &str, is_on: bool) -> Result<(), ProviderError> {
        let values =
            [("AutoScalingGroupName", name), ("NewInstancesProtectedFromScaleIn", &is_on.to_string())];
        self.call::<IgnoredAny>("UpdateAutoScalingGroup", &values, ("", &[])).await.map(drop)
    }

    pub(super) async fn resize(&self, name: &str, size: i64) -> Result<(), ProviderError> {
        let size = size.to_string();
        let values = [("AutoScalingGroupName", name), ("DesiredCapacity", &size), ("HonorCooldown", "false")];
        self.call::<IgnoredAny>("SetDesiredCapacity", &values, ("", &[])).await.map(drop)
    }

    pub(super) async fn protect(&self, group: &Description) -> Result<(), ProviderError> {
        self.set_protection(&group.name, &group.unprotected(), true).await
    }

    pub(super) async fn set_protection(
        &self,
        name: &str,
        instances: &[&str],
        is_on: bool,
    ) -> Result<(), ProviderError> {
        let values = [("AutoScalingGroupName", name), ("ProtectedFromScaleIn", &is_on.to_string())];
        for ids in instances.chunks(NAMES_MAX) {
            self.call::<IgnoredAny>("SetInstanceProtection", &values, ("InstanceIds", ids)).await?;
        }
        Ok(())
    }

    pub(super) async fn terminate(&self, instance: &str, decrement: bool) -> Result<(), ProviderError> {
        let values = [("InstanceId", instance), ("ShouldDecrementDesiredCapacity", &decrement.to_string())];
        self.call::<IgnoredAny>("TerminateInstanceInAutoScalingGroup", &values, ("", &[])).await.map(drop)
    }

    /// Why the group has given up since that time. After a failure in one zone, it first tries the others.
    pub(super) async fn failure(
        &self,
        name: &str,
        since: Timestamp,
    ) -> Result<Option<ProviderError>, ProviderError> {
        let answer: Answer<Activity> =
            self.call("DescribeScalingActivities", &[("AutoScalingGroupName", name)], ("", &[])).await?;
        let newest = answer.result.list.member.into_iter().next().filter(|newest| {
            let is_new = time(&newest.start_time).is_some_and(|at| at + CLOCKS >= since);
            is_new && ["Failed", "Cancelled"].contains(&newest.status_code.as_str())
        });
        Ok(newest.map(|newest| {
            let message = format!("Auto Scaling group {name}: {}", one_line(&newest.status_message));
            ProviderError::new(class(&newest.status_message), "OSTLER-P825", message)
        }))
    }

    async fn call<T: DeserializeOwned>(
        &self,
        action: &'static str,
        values: &[(&str, &str)],
        (list, items): (&str, &[&str]),
    ) -> Result<T, ProviderError> {
        let mut parameters: Parameters =
            values.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        parameters.extend((1..).zip(items).map(|(n, &item)| (format!("{list}.member.{n}"), item.to_owned())));
        self.0.call(action, &parameters).await?.map_err(|refusal| refusal.error())
    }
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
