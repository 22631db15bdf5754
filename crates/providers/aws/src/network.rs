//! Puts the subnet into a `RunInstances` request.
//!
//! If a request or its launch template has network interfaces, EC2 accepts the subnet and the security groups only
//! inside those interfaces.

use crate::api::{Api, Parameters};
use crate::instances::{Page, Set};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the parameters that describe network interfaces.
const INTERFACE_PREFIX: &str = "NetworkInterface.";

/// An item of `DescribeLaunchTemplateVersions`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TemplateVersion {
    launch_template_data: TemplateData,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TemplateData {
    #[serde(default)]
    network_interface_set: Set<Interface>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Interface {
    #[serde(default)]
    group_set: SecurityGroups,
    #[serde(flatten)]
    settings: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
struct SecurityGroups {
    #[serde(default, rename = "groupId", alias = "item")]
    ids: Vec<String>,
}

impl Interface {
    /// Adds the interface's settings, except its subnet, to `parameters` under `prefix`, such as `NetworkInterface.1`.
    fn write(&self, prefix: &str, parameters: &mut Parameters) {
        for (n, id) in (1..).zip(&self.group_set.ids) {
            parameters.insert(format!("{prefix}.SecurityGroupId.{n}"), id.clone());
        }
        for (name, value) in &self.settings {
            // Skip the lists too: they hold specific addresses, which belong to one subnet and one instance.
            if name != "subnetId" && !name.ends_with("Set") {
                write_element(prefix, name, value, parameters);
            }
        }
    }
}

/// Converts an XML element of a response to request parameters. For example, `deviceIndex` becomes `DeviceIndex`.
fn write_element(prefix: &str, name: &str, element: &Value, parameters: &mut Parameters) {
    let (first, rest) = name.split_at_checked(1).unwrap_or_default();
    let key = format!("{prefix}.{}{rest}", first.to_uppercase());
    if let Some(text) = element.as_str().or_else(|| element["$text"].as_str()) {
        parameters.insert(key, text.to_owned());
    } else if let Some(children) = element.as_object() {
        for (name, child) in children {
            write_element(&key, name, child, parameters);
        }
    }
}

/// Adds `subnet` to the parameters of `RunInstances`. If they have network interfaces, also moves the security groups
/// into the interfaces. An interface keeps a subnet or security groups of its own.
pub(crate) fn set_subnet(parameters: &mut Parameters, subnet: Option<&str>) {
    let interface_number =
        |name: &String| Some(name.strip_prefix(INTERFACE_PREFIX)?.split_once('.')?.0.to_owned());
    let interfaces: BTreeSet<String> = parameters.keys().filter_map(interface_number).collect();
    if interfaces.is_empty() {
        if let Some(subnet) = subnet {
            parameters.insert("SubnetId".to_owned(), subnet.to_owned());
        }
        return;
    }

    let groups: Vec<_> = parameters.extract_if(.., |name, _| name.starts_with("SecurityGroupId.")).collect();
    for prefix in interfaces.iter().map(|n| format!("{INTERFACE_PREFIX}{n}.")) {
        let has_groups = parameters.keys().any(|name| name.starts_with(&format!("{prefix}SecurityGroupId.")));
        if !has_groups {
            parameters.extend(groups.iter().map(|(name, id)| (format!("{prefix}{name}"), id.clone())));
        }
        if let Some(subnet) = subnet {
            parameters.entry(format!("{prefix}SubnetId")).or_insert_with(|| subnet.to_owned());
        }
    }
}

/// Fetches the network interfaces of the launch template that `parameters` name, without their subnets. Interfaces in a
/// request replace those of the template, so the request must repeat all of their settings.
///
/// The result is empty if there is no launch template, or if `parameters` already have interfaces.
pub(crate) async fn launch_template_interfaces(
    ec2: &Api,
    parameters: &Parameters,
) -> Result<Parameters, ProviderError> {
    let key = |name: &str| match name.strip_prefix("LaunchTemplate.")? {
        "Version" => Some("LaunchTemplateVersion.1".to_owned()),
        name => Some(name.to_owned()),
    };
    let request: Parameters =
        parameters.iter().filter_map(|(name, value)| Some((key(name)?, value.clone()))).collect();
    let mut interfaces = Parameters::new();
    if request.is_empty() || parameters.keys().any(|name| name.starts_with(INTERFACE_PREFIX)) {
        return Ok(interfaces);
    }
    match ec2.call::<Page<TemplateVersion>>("DescribeLaunchTemplateVersions", &request).await? {
        Ok(page) => {
            let versions = page.items.item.into_iter().take(1);
            for (n, interface) in (1..)
                .zip(versions.flat_map(|version| version.launch_template_data.network_interface_set.item))
            {
                interface.write(&format!("{INTERFACE_PREFIX}{n}"), &mut interfaces);
            }
            Ok(interfaces)
        }
        // Ostler may not read the launch template. If the template has no interfaces, the launch works anyway.
        // Otherwise it fails, with a message that names the missing permission.
        Err(api_error) if api_error.class() == FailureClass::Denied => Ok(interfaces),
        Err(api_error) => Err(api_error.to_provider_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    #[test]
    fn the_interface_of_a_launch_template_moves_to_the_subnet() {
        let interface: Interface = quick_xml::de::from_str(
            "<item><associatePublicIpAddress>true</associatePublicIpAddress><deviceIndex>0</deviceIndex>\
             <groupSet><groupId>sg-1</groupId><groupId>sg-2</groupId></groupSet><subnetId>subnet-old</subnetId>\
             <enaSrdSpecification><enaSrdEnabled>true</enaSrdEnabled></enaSrdSpecification><ipv6AddressesSet/></item>",
        )
        .expect("it is valid");
        let mut parameters = Parameters::from([("SecurityGroupId.1".into(), "sg-3".into())]);
        parameters.insert("NetworkInterface.2.DeviceIndex".into(), "1".into());
        interface.write("NetworkInterface.1", &mut parameters);
        set_subnet(&mut parameters, Some("subnet-a"));
        expect![[r#"
            NetworkInterface.1.AssociatePublicIpAddress=true
            NetworkInterface.1.DeviceIndex=0
            NetworkInterface.1.EnaSrdSpecification.EnaSrdEnabled=true
            NetworkInterface.1.SecurityGroupId.1=sg-1
            NetworkInterface.1.SecurityGroupId.2=sg-2
            NetworkInterface.1.SubnetId=subnet-a
            NetworkInterface.2.DeviceIndex=1
            NetworkInterface.2.SecurityGroupId.1=sg-3
            NetworkInterface.2.SubnetId=subnet-a
        "#]]
        .assert_eq(&parameters.iter().map(|(name, value)| format!("{name}={value}\n")).collect::<String>());
    }
}
