//! Reads all Auto Scaling groups of one region, and changes their scale-in protection.
//!
//! Two commands need this. `ostler init` writes a configuration for the existing groups. `ostler handover` transfers
//! them from another autoscaler to Ostler, or back.

use super::api::{AutoScaling, GroupDescription, LaunchTemplateRef};
use super::managed::NodeGroup;
use crate::api::{AUTO_SCALING, Api, CallTarget, EC2, EKS, Parameters};
use crate::credentials::CredentialSources;
use crate::instances::{Page, Set};
use ostler_model::Access;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// A client for the Auto Scaling groups of one region. Uses the credentials from the environment.
#[derive(Debug)]
pub struct AutoScalingGroups {
    ec2: Api,
    scaling: AutoScaling,
    eks: Api,
}

/// An Auto Scaling group.
#[derive(Debug)]
pub struct Group {
    pub name: String,
    pub min: i64,
    pub max: i64,
    pub zones: Vec<String>,
    pub tags: BTreeMap<String, String>,
    /// Whether each instance that is in service is protected from scale-in, by EC2 instance id.
    pub scale_in_protection: BTreeMap<String, bool>,
    pub protects_new_instances: bool,
    /// Whether the group belongs to an EKS managed node group.
    pub is_managed: bool,
    /// Whether the group measures its size in something other than instances, such as weights or vCPUs.
    pub has_weights: bool,
    description: GroupDescription,
}

impl Group {
    fn from_description(description: GroupDescription) -> Self {
        Self {
            name: description.name.clone(),
            min: description.min_size,
            max: description.max_size,
            zones: description.zones().to_vec(),
            tags: description.tags().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            scale_in_protection: description
                .members()
                .iter()
                .filter_map(|member| Some((member.instance_id.clone(), member.protection()?)))
                .collect(),
            protects_new_instances: description.new_instances_protected_from_scale_in,
            is_managed: description.node_group().is_some(),
            has_weights: description.has_weights(),
            description,
        }
    }
}

/// The kind of instances that an Auto Scaling group launches.
#[derive(Debug, Default)]
pub struct Hardware {
    pub instance_types: Vec<String>,
    pub is_spot: bool,
    /// The size of the largest EBS volume in GiB, or `None` if no size is set.
    pub largest_volume_gib: Option<u32>,
}

/// A block device mapping, as EC2 or Auto Scaling writes it.
#[derive(Deserialize)]
pub(super) struct BlockDeviceMapping {
    #[serde(alias = "Ebs")]
    ebs: Option<Volume>,
}

#[derive(Deserialize)]
struct Volume {
    #[serde(default, rename = "volumeSize", alias = "VolumeSize")]
    size: String,
}

/// The size in GiB of the largest EBS volume among `devices`.
pub(super) fn largest_volume(devices: &[BlockDeviceMapping]) -> Option<u32> {
    devices.iter().filter_map(|device| device.ebs.as_ref()?.size.parse().ok()).max()
}

/// An item of `DescribeLaunchTemplateVersions`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TemplateVersion {
    launch_template_data: TemplateData,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TemplateData {
    instance_type: Option<String>,
    instance_market_options: Option<IgnoredAny>,
    #[serde(default)]
    block_device_mapping_set: Set<BlockDeviceMapping>,
}

/// All methods fail if AWS refuses a call or does not answer.
#[allow(clippy::missing_errors_doc, reason = "the comment on the impl block covers all methods")]
impl AutoScalingGroups {
    pub fn open(region: &str, access: Access) -> Result<Self, ProviderError> {
        let location = CallTarget { region, endpoint: None, profile: None };
        let sources = CredentialSources::new(None);
        let api = |service| Api::new(service, location, &sources, access);
        Ok(Self { ec2: api(EC2)?, scaling: AutoScaling(api(AUTO_SCALING)?), eks: api(EKS)? })
    }

    /// All Auto Scaling groups of the region.
    pub async fn groups(&self) -> Result<Vec<Group>, ProviderError> {
        Ok(self.scaling.describe_all().await?.into_iter().map(Group::from_description).collect())
    }

    /// The EKS managed node group that owns `group`, or `None` if the group is self-managed.
    pub async fn node_group(&self, group: &Group) -> Result<Option<NodeGroup>, ProviderError> {
        let Some((cluster, node_group)) = group.description.node_group() else { return Ok(None) };
        NodeGroup::read(&self.eks, (cluster, node_group)).await.map(Some)
    }

    /// What `group` launches, according to its mixed instances policy, launch template or launch configuration.
    pub async fn hardware(&self, group: &Group) -> Result<Hardware, ProviderError> {
        let description = &group.description;
        let mixed = description.mixed_hardware();
        let from_template = match (description.template_ref(), &description.launch_configuration_name) {
            (Some(template), _) => self.launch_template_hardware(template).await,
            (None, Some(name)) => self.scaling.launch_configuration_hardware(name).await,
            (None, None) => return Ok(mixed),
        };
        if mixed.instance_types.is_empty() {
            return from_template;
        }

        // The policy names the instance types, so the template only adds the disk size. Ignore a failure to read it.
        Ok(Hardware { largest_volume_gib: from_template.unwrap_or_default().largest_volume_gib, ..mixed })
    }

    /// Turns scale-in protection for the group's future instances on or off.
    pub async fn protect_new_instances(&self, group: &Group, is_on: bool) -> Result<(), ProviderError> {
        self.scaling.protect_new_instances(&group.name, is_on).await
    }

    /// Removes scale-in protection from the given EC2 instance ids.
    pub async fn unprotect(&self, group: &Group, instances: &[&str]) -> Result<(), ProviderError> {
        self.scaling.set_protection(&group.name, instances, false).await
    }

    async fn launch_template_hardware(
        &self,
        template: &LaunchTemplateRef,
    ) -> Result<Hardware, ProviderError> {
        let mut request = Parameters::new();
        if let Some(id) = &template.launch_template_id {
            request.insert("LaunchTemplateId".to_owned(), id.clone());
        } else if let Some(name) = &template.launch_template_name {
            request.insert("LaunchTemplateName".to_owned(), name.clone());
        }
        let version = template.version.clone().unwrap_or_else(|| "$Default".to_owned());
        request.insert("LaunchTemplateVersion.1".to_owned(), version);

        let page: Page<TemplateVersion> = self
            .ec2
            .call("DescribeLaunchTemplateVersions", &request)
            .await?
            .map_err(|api_error| api_error.to_provider_error())?;
        let hardware = |TemplateVersion { launch_template_data: data }| Hardware {
            instance_types: Vec::from_iter(data.instance_type),
            is_spot: data.instance_market_options.is_some(),
            largest_volume_gib: largest_volume(&data.block_device_mapping_set.item),
        };
        Ok(page.items.item.into_iter().next().map(hardware).unwrap_or_default())
    }
}
