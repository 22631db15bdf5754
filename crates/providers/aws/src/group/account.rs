//! The groups of an account, for `ostler init` and `ostler handover`.

use super::api::{AutoScaling, Description, Specification};
use super::managed::NodeGroup;
use crate::api::{AUTO_SCALING, Api, EC2, EKS, Location, Parameters};
use crate::login::Sources;
use crate::map::{Page, Set};
use ostler_model::Access;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// One region, with the credentials of the environment.
#[derive(Debug)]
pub struct Account {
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
    /// Whether each instance is protected from scale-in, by its id.
    pub instances: BTreeMap<String, bool>,
    pub protects_new_instances: bool,
    /// It belongs to a managed node group.
    pub is_managed: bool,
    pub has_weights: bool,
    description: Description,
}

/// What a group launches.
#[derive(Debug, Default)]
pub struct Hardware {
    pub instance_types: Vec<String>,
    pub is_spot: bool,
    /// In GiB, if a size is set.
    pub largest_volume: Option<u32>,
}

/// A block device mapping, as EC2 or Auto Scaling writes it.
#[derive(Deserialize)]
pub(super) struct Device {
    #[serde(alias = "Ebs")]
    ebs: Option<Volume>,
}

#[derive(Deserialize)]
struct Volume {
    #[serde(default, rename = "volumeSize", alias = "VolumeSize")]
    size: String,
}

pub(super) fn largest_volume(devices: &[Device]) -> Option<u32> {
    devices.iter().filter_map(|device| device.ebs.as_ref()?.size.parse().ok()).max()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    launch_template_data: Data,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    instance_type: Option<String>,
    instance_market_options: Option<IgnoredAny>,
    #[serde(default)]
    block_device_mapping_set: Set<Device>,
}

/// All methods fail if AWS refuses a call or does not answer.
#[allow(clippy::missing_errors_doc, reason = "it is said once for all")]
impl Account {
    pub fn open(region: &str, access: Access) -> Result<Self, ProviderError> {
        let location = Location { region, endpoint: None, profile: None };
        let sources = Sources::new(None);
        let api = |service| Api::new(service, location, &sources, access);
        Ok(Self { ec2: api(EC2)?, scaling: AutoScaling(api(AUTO_SCALING)?), eks: api(EKS)? })
    }

    pub async fn groups(&self) -> Result<Vec<Group>, ProviderError> {
        let group = |description: Description| Group {
            name: description.name.clone(),
            min: description.min_size,
            max: description.max_size,
            zones: description.zones().to_vec(),
            tags: description.tags().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            instances: description
                .members()
                .iter()
                .filter_map(|one| Some((one.instance_id.clone(), one.protection()?)))
                .collect(),
            protects_new_instances: description.new_instances_protected_from_scale_in,
            is_managed: description.node_group().is_some(),
            has_weights: description.has_weights(),
            description,
        };
        Ok(self.scaling.describe_all().await?.into_iter().map(group).collect())
    }

    /// `None` if the group is self-managed.
    pub async fn node_group(&self, group: &Group) -> Result<Option<NodeGroup>, ProviderError> {
        let Some(names) = group.description.node_group() else { return Ok(None) };
        NodeGroup::read(&self.eks, names).await.map(Some)
    }

    pub async fn hardware(&self, group: &Group) -> Result<Hardware, ProviderError> {
        let described = &group.description;
        let mixed = described.mixed_hardware();
        let of_template = match (described.specification(), &described.launch_configuration_name) {
            (Some(template), _) => self.of_launch_template(template).await,
            (None, Some(name)) => self.scaling.of_launch_configuration(name).await,
            (None, None) => return Ok(mixed),
        };
        if mixed.instance_types.is_empty() {
            return of_template;
        }

        // The template adds only the disk here, so the group can be converted without it.
        Ok(Hardware { largest_volume: of_template.unwrap_or_default().largest_volume, ..mixed })
    }

    pub async fn protect_new_instances(&self, group: &Group, is_on: bool) -> Result<(), ProviderError> {
        self.scaling.protect_new_instances(&group.name, is_on).await
    }

    pub async fn unprotect(&self, group: &Group, instances: &[&str]) -> Result<(), ProviderError> {
        self.scaling.set_protection(&group.name, instances, false).await
    }

    async fn of_launch_template(&self, template: &Specification) -> Result<Hardware, ProviderError> {
        let by_id = template.launch_template_id.clone().map(|id| ("LaunchTemplateId", id));
        let which = by_id.or_else(|| Some(("LaunchTemplateName", template.launch_template_name.clone()?)));
        let version =
            ("LaunchTemplateVersion.1", template.version.clone().unwrap_or_else(|| "$Default".to_owned()));
        let question: Parameters =
            which.into_iter().chain([version]).map(|(key, value)| (key.to_owned(), value)).collect();

        let page: Page<Version> = self
            .ec2
            .call("DescribeLaunchTemplateVersions", &question)
            .await?
            .map_err(|refusal| refusal.error())?;
        let hardware = |Version { launch_template_data: data }| Hardware {
            instance_types: Vec::from_iter(data.instance_type),
            is_spot: data.instance_market_options.is_some(),
            largest_volume: largest_volume(&data.block_device_mapping_set.item),
        };
        Ok(page.items.item.into_iter().next().map(hardware).unwrap_or_default())
    }
}
