//! Where a launch names its subnet. If it has network interfaces, AWS accepts subnet and security groups only inside of them.

use crate::api::{Api, Parameters};
use crate::map::{Page, Set};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const INTERFACE: &str = "NetworkInterface.";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    launch_template_data: Data,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    #[serde(default)]
    network_interface_set: Set<Interface>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Interface {
    #[serde(default)]
    group_set: Groups,
    #[serde(flatten)]
    settings: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
struct Groups {
    #[serde(default, rename = "groupId", alias = "item")]
    ids: Vec<String>,
}

impl Interface {
    fn write(&self, at: &str, parameters: &mut Parameters) {
        let groups = (1..).zip(&self.group_set.ids);
        parameters.extend(groups.map(|(n, id)| (format!("{at}.SecurityGroupId.{n}"), id.clone())));
        // Lists name particular addresses, which belong to one subnet and one instance.
        let settings = self.settings.iter().filter(|(name, _)| *name != "subnetId" && !name.ends_with("Set"));
        settings.for_each(|(name, value)| write(at, name, value, parameters));
    }
}

/// A parameter has the name of the answer's element, with a capital first letter.
fn write(at: &str, name: &str, element: &Value, parameters: &mut Parameters) {
    let (first, rest) = name.split_at_checked(1).unwrap_or_default();
    let at = format!("{at}.{}{rest}", first.to_uppercase());
    match element.as_str().or_else(|| element["$text"].as_str()) {
        Some(text) => drop(parameters.insert(at, text.to_owned())),
        None => element
            .as_object()
            .into_iter()
            .flatten()
            .for_each(|(name, inner)| write(&at, name, inner, parameters)),
    }
}

/// Adds the subnet to the parameters of `RunInstances`.
pub(crate) fn place(parameters: &mut Parameters, subnet: Option<&str>) {
    let number = |name: &String| Some(name.strip_prefix(INTERFACE)?.split_once('.')?.0.to_owned());
    let interfaces: BTreeSet<String> = parameters.keys().filter_map(number).collect();
    if interfaces.is_empty() {
        parameters.extend(subnet.map(|subnet| ("SubnetId".to_owned(), subnet.to_owned())));
        return;
    }
    let groups: Vec<_> = parameters.extract_if(.., |name, _| name.starts_with("SecurityGroupId.")).collect();
    for at in interfaces.iter().map(|n| format!("{INTERFACE}{n}.")) {
        let has_groups = parameters.keys().any(|name| name.starts_with(&format!("{at}SecurityGroupId.")));
        if !has_groups {
            parameters.extend(groups.iter().map(|(name, id)| (format!("{at}{name}"), id.clone())));
        }
        if let Some(subnet) = subnet {
            parameters.entry(format!("{at}SubnetId")).or_insert_with(|| subnet.to_owned());
        }
    }
}

/// The network interfaces of the launch template that `parameters` name, without their subnets. A launch that has interfaces replaces
/// those of its template, so it must repeat all of their settings.
pub(crate) async fn of_launch_template(
    ec2: &Api,
    parameters: &Parameters,
) -> Result<Parameters, ProviderError> {
    let key = |name: &str| match name.strip_prefix("LaunchTemplate.")? {
        "Version" => Some("LaunchTemplateVersion.1".to_owned()),
        name => Some(name.to_owned()),
    };
    let question: Parameters =
        parameters.iter().filter_map(|(name, value)| Some((key(name)?, value.clone()))).collect();
    let mut interfaces = Parameters::new();
    if question.is_empty() || parameters.keys().any(|name| name.starts_with(INTERFACE)) {
        return Ok(interfaces);
    }
    match ec2.call::<Page<Version>>("DescribeLaunchTemplateVersions", &question).await? {
        Ok(page) => {
            let versions = page.items.item.into_iter().take(1);
            for (n, interface) in
                (1..).zip(versions.flat_map(|one| one.launch_template_data.network_interface_set.item))
            {
                interface.write(&format!("{INTERFACE}{n}"), &mut interfaces);
            }
            Ok(interfaces)
        }
        // Templates without interfaces work without this permission. For others, the refusal of the launch names it.
        Err(refusal) if refusal.class() == FailureClass::Denied => Ok(interfaces),
        Err(refusal) => Err(refusal.error()),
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
        place(&mut parameters, Some("subnet-a"));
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
