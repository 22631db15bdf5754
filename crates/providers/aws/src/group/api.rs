//! A client for the EC2 Auto Scaling API, with the types of its responses and checks of a group's settings.

use super::account::{BlockDeviceMapping, Hardware, largest_volume};
use super::managed::UpdateStatus;
use crate::api::{Api, Parameters};
use crate::instances::parse_time;
use ostler_model::{CloudId, FailureClass, Millis, Timestamp};
use ostler_provider::{ProviderError, one_line};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// The tolerated difference between the clocks of AWS and of this host.
const CLOCK_SKEW: Millis = Millis::secs(10);
/// The most group names or instance ids that AWS accepts in one call.
const NAMES_MAX: usize = 50;
/// The most pages that are read when all groups are listed.
const PAGES_MAX: usize = 200;
/// The last argument of [`AutoScaling::call`] for an action without a list parameter.
const NO_LIST: (&str, &[&str]) = ("", &[]);

/// The response to a `Describe…` call, such as `<DescribeAutoScalingGroupsResult><AutoScalingGroups><member>…`.
#[derive(Deserialize)]
struct DescribeResponse<T> {
    #[serde(
        alias = "DescribeAutoScalingGroupsResult",
        alias = "DescribeScalingActivitiesResult",
        alias = "DescribeLaunchConfigurationsResult"
    )]
    result: DescribeResult<T>,
}

#[derive(Deserialize)]
struct DescribeResult<T> {
    #[serde(alias = "AutoScalingGroups", alias = "Activities", alias = "LaunchConfigurations")]
    list: Members<T>,
    #[serde(rename = "NextToken")]
    next_token: Option<String>,
}

/// A list in an Auto Scaling response, which is a sequence of `<member>` elements.
#[derive(Debug, Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Members<T> {
    #[serde(default = "Vec::new")]
    member: Vec<T>,
}

/// An item of `DescribeAutoScalingGroups`, plus two fields that Ostler fills in afterwards.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct GroupDescription {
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
    mixed_instances_policy: Option<MixedInstancesPolicy>,
    suspended_processes: Option<Members<Process>>,
    availability_zones: Option<Members<String>>,
    tags: Option<Members<Tag>>,
    launch_template: Option<LaunchTemplateRef>,
    pub(super) launch_configuration_name: Option<String>,
    /// Whether the pool that uses the group sets `allow_unprotected`, which lets Ostler scale the group without
    /// scale-in protection.
    #[serde(skip)]
    pub(super) may_be_unprotected: bool,
    /// Whether EKS is changing the group.
    #[serde(skip)]
    pub(super) update: UpdateStatus,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

/// A reference to one version of a launch template.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct LaunchTemplateRef {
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
    block_device_mappings: Option<Members<BlockDeviceMapping>>,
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

/// An instance of an Auto Scaling group.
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
struct MixedInstancesPolicy {
    launch_template: Option<PolicyTemplate>,
    instances_distribution: Option<Distribution>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PolicyTemplate {
    overrides: Option<Members<Override>>,
    launch_template_specification: Option<LaunchTemplateRef>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Override {
    #[serde(default)]
    weighted_capacity: String,
    instance_type: Option<String>,
}

/// An item of `DescribeScalingActivities`.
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
pub(super) enum MemberRole {
    /// The instance counts towards the desired capacity.
    Counted,
    /// The group is terminating the instance. A lifecycle hook may keep it running for hours.
    Terminating,
    /// The instance is in standby, or is entering it.
    Standby,
    /// The instance is in the warm pool, or is being detached.
    Outside,
}

impl Member {
    pub(super) fn id(&self) -> CloudId {
        CloudId::new(format!("aws:///{}/{}", self.availability_zone, self.instance_id))
    }

    /// Whether the instance is protected from scale-in. `None` unless it is in service, since only then can that
    /// change.
    pub(super) fn protection(&self) -> Option<bool> {
        (self.lifecycle_state == "InService").then_some(self.protected_from_scale_in)
    }

    pub(super) fn role(&self) -> MemberRole {
        match self.lifecycle_state.split(':').next().unwrap_or_default() {
            "Terminating" | "Terminated" => MemberRole::Terminating,
            "Standby" | "EnteringStandby" => MemberRole::Standby,
            "Warmed" | "Detaching" | "Detached" => MemberRole::Outside,
            _ => MemberRole::Counted,
        }
    }
}

impl GroupDescription {
    pub(super) fn members(&self) -> &[Member] {
        self.instances.as_ref().map_or(&[], |list| &list.member)
    }

    pub(super) fn zones(&self) -> &[String] {
        self.availability_zones.as_ref().map_or(&[], |list| &list.member)
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.tags.iter().flat_map(|list| &list.member).map(|tag| (&*tag.key, &*tag.value))
    }

    /// The EKS cluster name and node group name, if the group belongs to a managed node group.
    pub(super) fn node_group(&self) -> Option<(&str, &str)> {
        let tag = |wanted: &str| self.tags().find(|(key, _)| *key == wanted).map(|(_, value)| value);
        tag("eks:cluster-name").zip(tag("eks:nodegroup-name"))
    }

    /// Whether Ostler scales the group without scale-in protection, as Cluster Autoscaler does. AWS may then choose an
    /// instance to terminate.
    pub(super) fn is_scaled_unprotected(&self) -> bool {
        !self.new_instances_protected_from_scale_in
            && (self.may_be_unprotected || self.node_group().is_some())
    }

    fn policy_template(&self) -> Option<&PolicyTemplate> {
        self.mixed_instances_policy.as_ref()?.launch_template.as_ref()
    }

    fn overrides(&self) -> &[Override] {
        self.policy_template()
            .and_then(|template| template.overrides.as_ref())
            .map_or(&[], |list| &list.member)
    }

    /// The group's launch template, named either directly or in its mixed instances policy.
    pub(super) fn template_ref(&self) -> Option<&LaunchTemplateRef> {
        self.launch_template
            .as_ref()
            .or_else(|| self.policy_template()?.launch_template_specification.as_ref())
    }

    /// The instance types and capacity type of the group's mixed instances policy. Empty if it has no such policy.
    pub(super) fn mixed_hardware(&self) -> Hardware {
        let distribution =
            self.mixed_instances_policy.as_ref().and_then(|policy| policy.instances_distribution.as_ref());
        Hardware {
            instance_types: self.overrides().iter().filter_map(|entry| entry.instance_type.clone()).collect(),
            is_spot: distribution
                .is_some_and(|distribution| distribution.on_demand_percentage_above_base_capacity == "0"),
            largest_volume_gib: None,
        }
    }

    /// Whether the group measures its size in something other than instances, such as weights or vCPUs.
    pub(super) fn has_weights(&self) -> bool {
        self.overrides().iter().any(|entry| !["", "1"].contains(&entry.weighted_capacity.as_str()))
            || !["", "units"].contains(&self.desired_capacity_type.as_str())
    }

    /// An error if the group's `Terminate` process is suspended. The message has the command that resumes it.
    pub(super) fn suspension_error(&self) -> Option<ProviderError> {
        let mut suspended = self.suspended_processes.iter().flat_map(|list| &list.member);
        if !suspended.any(|process| process.process_name == "Terminate") {
            return None;
        }
        let name = &self.name;
        let reason = format!(
            "has its process Terminate suspended, so Ostler removes none of its machines. Run `aws autoscaling resume-processes \
             --auto-scaling-group-name {name} --scaling-processes Terminate`"
        );
        Some(unusable_group_error(name, &reason))
    }

    /// The ids of the instances that should be protected from scale-in, but are not. Turning on protection for new
    /// instances does not cover existing ones.
    pub(super) fn unprotected_ids(&self) -> Vec<&str> {
        let needs_protection =
            |member: &&Member| member.protection() == Some(false) && !self.is_scaled_unprotected();
        self.members().iter().filter(needs_protection).map(|member| member.instance_id.as_str()).collect()
    }

    /// An error if AWS may terminate instances without a drain. The message has the command that protects them.
    pub(super) fn protection_error(&self) -> Option<ProviderError> {
        let name = &self.name;
        let ids = self.unprotected_ids();
        let first = ids.chunks(NAMES_MAX).next()?.join(" ");
        let reason = format!(
            "may terminate busy machines, because {} of its instances are not protected from scale-in. Run `aws autoscaling \
             set-instance-protection --auto-scaling-group-name {name} --protected-from-scale-in --instance-ids {first}`",
            ids.len()
        );
        Some(unusable_group_error(name, &reason))
    }

    /// An error if the group's settings prevent Ostler from launching instances in it.
    pub(super) fn configuration_error(&self) -> Option<ProviderError> {
        let name = &self.name;
        if self.has_weights() {
            let reason = "does not count its size in instances, so Ostler cannot ask it for one. Remove its instance weights, and set its \
                       desired capacity type to units";
            return Some(unusable_group_error(name, reason));
        }
        if !self.new_instances_protected_from_scale_in && !self.is_scaled_unprotected() {
            let reason = format!(
                "may terminate busy machines. Run `aws autoscaling update-auto-scaling-group --auto-scaling-group-name {name} \
                 --new-instances-protected-from-scale-in`"
            );
            return Some(unusable_group_error(name, &reason));
        }
        None
    }
}

/// The permanent error for a misconfigured group. `reason` continues a sentence that begins with the group's name.
pub(super) fn unusable_group_error(name: &str, reason: &str) -> ProviderError {
    ProviderError::new(FailureClass::Permanent, "OSTLER-P824", format!("Auto Scaling group {name} {reason}"))
}

pub(super) fn missing_group_error(name: &str) -> ProviderError {
    unusable_group_error(name, "does not exist in this region; correct `auto_scaling_group`")
}

/// A client for the Auto Scaling API.
#[derive(Debug)]
pub(super) struct AutoScaling(pub(super) Api);

impl AutoScaling {
    /// Describes the named groups. Groups that do not exist are omitted.
    pub(super) async fn describe(&self, names: &[&str]) -> Result<Vec<GroupDescription>, ProviderError> {
        let mut groups = Vec::new();
        for names in names.chunks(NAMES_MAX) {
            let response: DescribeResponse<GroupDescription> =
                self.call("DescribeAutoScalingGroups", &[], ("AutoScalingGroupNames", names)).await?;
            groups.extend(response.result.list.member);
        }
        Ok(groups)
    }

    /// Describes all groups of the region, up to [`PAGES_MAX`] pages. At 50 groups a page, that is 10,000 groups.
    pub(super) async fn describe_all(&self) -> Result<Vec<GroupDescription>, ProviderError> {
        let mut groups = Vec::new();
        let mut token: Option<String> = None;
        for _ in 0..PAGES_MAX {
            let values = Vec::from_iter(token.as_deref().map(|token| ("NextToken", token)));
            let response: DescribeResponse<GroupDescription> =
                self.call("DescribeAutoScalingGroups", &values, NO_LIST).await?;
            groups.extend(response.result.list.member);

            token = response.result.next_token.filter(|token| !token.is_empty());
            if token.is_none() {
                break;
            }
        }
        Ok(groups)
    }

    pub(super) async fn launch_configuration_hardware(&self, name: &str) -> Result<Hardware, ProviderError> {
        let response: DescribeResponse<LaunchConfiguration> =
            self.call("DescribeLaunchConfigurations", &[], ("LaunchConfigurationNames", &[name])).await?;
        let hardware = |configuration: LaunchConfiguration| Hardware {
            instance_types: vec![configuration.instance_type],
            is_spot: !configuration.spot_price.is_empty(),
            largest_volume_gib: configuration
                .block_device_mappings
                .and_then(|list| largest_volume(&list.member)),
        };
        Ok(response.result.list.member.into_iter().next().map(hardware).unwrap_or_default())
    }

    pub(super) async fn protect_new_instances(&self, name: &str, is_on: bool) -> Result<(), ProviderError> {
        let values =
            [("AutoScalingGroupName", name), ("NewInstancesProtectedFromScaleIn", &is_on.to_string())];
        self.call::<IgnoredAny>("UpdateAutoScalingGroup", &values, NO_LIST).await.map(drop)
    }

    /// Sets the desired capacity of a group, regardless of its cooldown period.
    pub(super) async fn resize(&self, name: &str, size: i64) -> Result<(), ProviderError> {
        let size = size.to_string();
        let values = [("AutoScalingGroupName", name), ("DesiredCapacity", &size), ("HonorCooldown", "false")];
        self.call::<IgnoredAny>("SetDesiredCapacity", &values, NO_LIST).await.map(drop)
    }

    /// Turns on scale-in protection for the instances of `group` that need it.
    pub(super) async fn protect(&self, group: &GroupDescription) -> Result<(), ProviderError> {
        self.set_protection(&group.name, &group.unprotected_ids(), true).await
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

    /// Terminates an instance. Without `decrement`, the desired capacity stays and the group launches a replacement.
    pub(super) async fn terminate(&self, instance: &str, decrement: bool) -> Result<(), ProviderError> {
        let values = [("InstanceId", instance), ("ShouldDecrementDesiredCapacity", &decrement.to_string())];
        self.call::<IgnoredAny>("TerminateInstanceInAutoScalingGroup", &values, NO_LIST).await.map(drop)
    }

    /// The error of the group's latest scaling activity, if that began after `since` and failed. Earlier activities are
    /// ignored, because after a failure in one zone the group tries the others.
    pub(super) async fn latest_failure(
        &self,
        name: &str,
        since: Timestamp,
    ) -> Result<Option<ProviderError>, ProviderError> {
        let response: DescribeResponse<Activity> =
            self.call("DescribeScalingActivities", &[("AutoScalingGroupName", name)], NO_LIST).await?;
        let newest = response.result.list.member.into_iter().next().filter(|newest| {
            let is_new = parse_time(&newest.start_time).is_some_and(|at| at + CLOCK_SKEW >= since);
            is_new && ["Failed", "Cancelled"].contains(&newest.status_code.as_str())
        });
        Ok(newest.map(|newest| {
            let message = format!("Auto Scaling group {name}: {}", one_line(&newest.status_message));
            ProviderError::new(classify_activity(&newest.status_message), "OSTLER-P825", message)
        }))
    }

    /// Makes a call with the scalar parameters `values`, and with `items` as the list parameter named `list`.
    async fn call<T: DeserializeOwned>(
        &self,
        action: &'static str,
        values: &[(&str, &str)],
        (list, items): (&str, &[&str]),
    ) -> Result<T, ProviderError> {
        let mut parameters: Parameters =
            values.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        parameters.extend((1..).zip(items).map(|(n, &item)| (format!("{list}.member.{n}"), item.to_owned())));
        self.0.call(action, &parameters).await?.map_err(|api_error| api_error.to_provider_error())
    }
}

/// Classifies a failed scaling activity by keywords in its message, because AWS gives no error code for it.
fn classify_activity(message: &str) -> FailureClass {
    let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
    if mentions(&["limit", "Limit", "quota", "MaxSpotInstanceCountExceeded"]) {
        FailureClass::Quota
    } else if mentions(&["capacity", "Capacity", "SpotMaxPriceTooLow"]) {
        FailureClass::OutOfCapacity
    } else if mentions(&["not authorized", "UnauthorizedOperation", "AccessDenied"]) {
        FailureClass::Denied
    } else {
        FailureClass::Permanent
    }
}
