//! How an instance is asked for. Pure.

use crate::api::{Parameters, fingerprint};
use crate::network;
use crate::user_data::user_data;
use ostler_config::{AwsLaunch, AwsTemplate, CapacityType, Environment};
use ostler_model::{FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, ProviderError, tags, variables};
use reqsign_core::hash::base64_encode;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fmt;

/// What the tags of a machine say about it alone.
pub(crate) const OWN_TAGS: [&str; 3] = [tags::INSTANCE, tags::ATTEMPT, tags::TOKEN];
/// Characters of a tag's value.
const TAG_MAX: usize = 256;
/// Bytes of user data, less what Ostler writes once.
const USER_DATA_MAX: usize = 14 << 10;
/// Room for the variables of one machine.
const VARIABLES_MAX: usize = 512;
/// Parameters of a launch that Ostler needs for itself or has a setting for, and what to use instead.
const TAKEN: [(&str, &str); 9] = [
    ("ClientToken", ""),
    ("ImageId", "; set `image`"),
    ("InstanceMarketOptions", "; set `capacity_types`"),
    ("InstanceType", "; set `instance_types`"),
    ("LaunchTemplate", "; set `launch_template`"),
    ("MaxCount", ""),
    ("SubnetId", "; set `subnets`"),
    ("TagSpecification", "; set `tags` of the pool or the workload"),
    ("UserData", "; set `user_data`"),
];

/// One of the instances that would do.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Offer {
    pub(crate) capacity_type: CapacityType,
    /// `None`: that of the launch template.
    pub(crate) instance_type: Option<String>,
    /// `None`: that of the launch template, or a default one.
    pub(crate) subnet: Option<String>,
}

impl fmt::Display for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.capacity_type, self.instance_type.as_deref().unwrap_or("instance"))?;
        self.subnet.iter().try_for_each(|subnet| write!(f, " in {subnet}"))
    }
}

/// A machine that is wanted.
#[derive(Clone)]
pub(crate) struct Launch {
    pub(crate) spec: LaunchSpec,
    pub(crate) token: LaunchToken,
    /// In order of preference.
    pub(crate) offers: Vec<Offer>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The Auto Scaling group that it must come from.
    pub(crate) group: Option<String>,
    pub(crate) parameters: Parameters,
    user_data: Option<String>,
    /// For the user data.
    variables: BTreeMap<String, String>,
}

impl fmt::Debug for Launch {
    /// Without the user data, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Launch")
            .field("token", &self.token)
            .field("offers", &self.offers)
            .finish_non_exhaustive()
    }
}

impl Launch {
    pub(crate) fn new(
        site: &str,
        general: &AwsLaunch,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Self, ProviderError> {
        let tags = tags::write(site, spec, token)?;
        let AwsTemplate { launch: template, auto_scaling_group, .. } = template(general, spec)?;
        let mut parameters = Parameters::new();
        // Nothing is left when the machine shuts itself down.
        parameters.insert("InstanceInitiatedShutdownBehavior".to_owned(), "terminate".to_owned());
        for (name, value) in template.parameters() {
            flatten(name, value, &mut parameters);
        }
        parameters.extend(template.image.as_ref().map(|image| ("ImageId".to_owned(), image.clone())));
        parameters.extend(template.launch_template.iter().flat_map(|name| launch_template(name)));
        Ok(Self {
            spec: spec.clone(),
            token: token.clone(),
            offers: offers(&template),
            tags,
            variables: environment(&template, spec, token),
            group: auto_scaling_group,
            parameters,
            user_data: template.user_data,
        })
    }

    /// The same for launches that can be one call.
    pub(crate) fn kind(&self) -> String {
        let mut all = self.parameters.clone();
        let mut tags = self.tags.clone();
        OWN_TAGS.iter().for_each(|key| drop(tags.remove(*key)));
        tag("", &tags, &mut all);
        all.insert("UserData".to_owned(), self.user_data.clone().unwrap_or_default());
        all.insert("Offers".to_owned(), format!("{:?}", self.offers));
        fingerprint(&all)
    }

    /// How many launches like this one fit into a call: AWS limits the length of tags and of user data.
    pub(crate) fn most(&self) -> usize {
        let script = self.user_data.as_ref().map_or(0, String::len);
        let by_script = USER_DATA_MAX.saturating_sub(script) / VARIABLES_MAX;
        (TAG_MAX / (self.token.as_str().len() + 1)).min(by_script).max(1)
    }
}

/// What `RunInstances` is called with. AWS numbers the instances of a call, so what differs between the launches is written down in their
/// order. `interfaces` are those of the launch template.
pub(crate) fn request(launches: &[&Launch], offer: &Offer, interfaces: &Parameters) -> Parameters {
    let Some(first) = launches.first() else { return Parameters::new() };
    let mut parameters = first.parameters.clone();
    let count = launches.len().to_string();
    parameters
        .extend([("MinCount", "1"), ("MaxCount", count.as_str())].map(|(k, v)| (k.to_owned(), v.to_owned())));
    let tags = values(launches, |launch| &launch.tags);
    let tags = tags.into_iter().map(|(key, values)| (key.to_owned(), values.join(" "))).collect();
    for (n, resource) in [(1, "instance"), (2, "volume")] {
        tag(&format!("TagSpecification.{n}."), &tags, &mut parameters);
        parameters.insert(format!("TagSpecification.{n}.ResourceType"), resource.to_owned());
    }
    if let Some(text) = &first.user_data {
        let mut variables = values(launches, |launch| &launch.variables);
        // The node reports this, so that `ostler status` and `ray status` show which of the offers was launched.
        let market = if offer.capacity_type == CapacityType::Spot { " (spot)" } else { "" };
        let launched = offer.instance_type.as_ref().map(|name| format!("{name}{market}"));
        variables.extend(launched.as_deref().map(|name| ("RAY_CLOUD_INSTANCE_TYPE_NAME", vec![name])));
        let text = user_data(text, &variables);
        parameters.insert("UserData".to_owned(), base64_encode(text.as_bytes()));
    }
    parameters.extend(offer.instance_type.clone().map(|name| ("InstanceType".to_owned(), name)));
    parameters.extend(interfaces.clone());
    network::place(&mut parameters, offer.subnet.as_deref());
    if offer.capacity_type == CapacityType::Spot {
        parameters.insert("InstanceMarketOptions.MarketType".to_owned(), "spot".to_owned());
    }
    // AWS refuses a token that it has seen with other parameters. Ostler's own tokens are among the tags.
    parameters.insert("ClientToken".to_owned(), fingerprint(&parameters));
    parameters
}

/// By name, the one value that all launches have, or the value of each.
fn values<'l>(
    launches: &[&'l Launch],
    of: impl Fn(&'l Launch) -> &'l BTreeMap<String, String>,
) -> BTreeMap<&'l str, Vec<&'l str>> {
    let mut all: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, value) in launches.iter().flat_map(|launch| of(launch)) {
        all.entry(name).or_default().push(value);
    }
    for values in all.values_mut() {
        if values.iter().all(|value| *value == values[0]) {
            values.truncate(1);
        }
    }
    all
}

/// The provider's template with what the pool sets.
pub(crate) fn template(general: &AwsLaunch, spec: &LaunchSpec) -> Result<AwsTemplate, ProviderError> {
    let invalid = |text: String| {
        let message = format!("pool {}: `template`: {text}", spec.pool);
        ProviderError::new(FailureClass::Permanent, "OSTLER-P820", message)
    };
    let own = Some(&spec.template).filter(|template| !template.is_null());
    let AwsTemplate { launch: own, auto_scaling_group, allow_unprotected } = own
        .map_or(Ok(AwsTemplate::default()), AwsTemplate::deserialize)
        .map_err(|error| match error.to_string() {
            text if text.starts_with("unknown field") => {
                invalid(format!("{text}, expected one of `{}`", AwsTemplate::setting_names().join("`, `")))
            }
            text => invalid(text),
        })?;
    let or = |own: Vec<String>, general: &Vec<String>| if own.is_empty() { general.clone() } else { own };
    let of_pool = Some(spec.instance_type.clone()).filter(|name| !name.is_empty());
    let parameters = general.parameters().chain(own.parameters());
    let parameters: Map<_, _> = parameters.map(|(name, value)| (name.clone(), value.clone())).collect();
    let taken = TAKEN.iter().find(|(name, _)| parameters.contains_key(*name));
    let launch = AwsLaunch {
        image: own.image.or_else(|| general.image.clone()),
        launch_template: own.launch_template.or_else(|| general.launch_template.clone()),
        instance_types: or(or(own.instance_types, &of_pool.into_iter().collect()), &general.instance_types),
        capacity_types: if own.capacity_types.is_empty() {
            general.capacity_types.clone()
        } else {
            own.capacity_types
        },
        subnets: or(own.subnets, &general.subnets),
        user_data: own.user_data.or_else(|| general.user_data.clone()),
        environment: Environment(
            general.environment.0.clone().into_iter().chain(own.environment.0).collect(),
        ),
        parameters: Some(Value::Object(parameters)),
    };
    if auto_scaling_group.is_none() && launch.image.is_none() && launch.launch_template.is_none() {
        return Err(invalid("`image` or `launch_template` is required".to_owned()));
    }
    match taken {
        Some((name, instead)) => Err(invalid(format!("`parameters` cannot have `{name}`{instead}"))),
        None => Ok(AwsTemplate { auto_scaling_group, allow_unprotected, launch }),
    }
}

/// A preferred capacity type is tried with all instance types, and those in all subnets, before the next one.
fn offers(template: &AwsLaunch) -> Vec<Offer> {
    let all = |names: &[String]| -> Vec<Option<String>> {
        if names.is_empty() { vec![None] } else { names.iter().cloned().map(Some).collect() }
    };
    let capacity_types = match &*template.capacity_types {
        [] => &[CapacityType::OnDemand][..],
        some => some,
    };
    let (instance_types, subnets) = (all(&template.instance_types), all(&template.subnets));
    let mut offers = Vec::new();
    for capacity_type in capacity_types.iter().copied() {
        for instance_type in &instance_types {
            let in_subnet = |subnet: &Option<String>| Offer {
                capacity_type,
                instance_type: instance_type.clone(),
                subnet: subnet.clone(),
            };
            offers.extend(subnets.iter().map(in_subnet));
        }
    }
    offers
}

fn launch_template(name: &str) -> [(String, String); 2] {
    let (name, version) = name.split_once(':').unwrap_or((name, "$Default"));
    let key = if name.starts_with("lt-") { "LaunchTemplateId" } else { "LaunchTemplateName" };
    [(key, name), ("Version", version)]
        .map(|(key, value)| (format!("LaunchTemplate.{key}"), value.to_owned()))
}

/// Lists are numbered from 1, and the parts of a name are separated by dots.
fn flatten(name: &str, value: &Value, parameters: &mut Parameters) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields.iter().for_each(|(field, value)| flatten(&format!("{name}.{field}"), value, parameters));
        }
        Value::Array(items) => {
            (1..).zip(items).for_each(|(n, item)| flatten(&format!("{name}.{n}"), item, parameters));
        }
        Value::String(text) => drop(parameters.insert(name.to_owned(), text.clone())),
        other => drop(parameters.insert(name.to_owned(), other.to_string())),
    }
}

/// `at` is where AWS expects the list.
pub(crate) fn tag(at: &str, tags: &BTreeMap<String, String>, parameters: &mut Parameters) {
    for (n, (key, value)) in (1..).zip(tags) {
        parameters.insert(format!("{at}Tag.{n}.Key"), key.clone());
        parameters.insert(format!("{at}Tag.{n}.Value"), value.clone());
    }
}

fn environment(template: &AwsLaunch, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut environment = template.environment.variables();
    environment.extend(variables::for_installation(&"".into(), spec, token));
    // The id is known only once the instance exists.
    environment.remove("RAY_CLOUD_INSTANCE_ID");
    environment
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use ostler_provider::ServedPool;
    use serde_json::json;

    fn spec(template: Value) -> LaunchSpec {
        LaunchSpec {
            instance: "i".into(),
            resources: [("CPU", "4".parse().expect("an amount"))].into_iter().collect(),
            tags: BTreeMap::from([("team".into(), "data".into())]),
            environment: BTreeMap::from([("RAY_ADDRESS".into(), "10.0.0.5:6379".into())]),
            ..ServedPool { workload: "w".into(), pool: "p".into(), template }.trial()
        }
    }

    fn launch(template: Value) -> Result<Launch, ProviderError> {
        Launch::new("here", &AwsLaunch::default(), &spec(template), &"i.1".into())
    }

    #[test]
    fn an_unknown_setting_is_reported_with_the_known_ones() {
        let error =
            launch(json!({"subnet": ["s-1"]})).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(
            error.contains("unknown field `subnet`, expected one of ") && error.contains("`subnets`"),
            "{error}"
        );
    }

    #[test]
    fn a_machine_becomes_a_request() {
        let launch = launch(json!({
            "launch_template": "workers:3", "instance_types": ["m7i.xlarge"], "capacity_types": ["spot"], "subnets": ["subnet-a"],
            "parameters": {"SecurityGroupId": ["sg-1", "sg-2"], "BlockDeviceMapping": [{"DeviceName": "/dev/xvda", "Ebs": {"VolumeSize": 100}}]},
        }));
        let launch = launch.expect("it is valid");
        let parameters = request(&[&launch], &launch.offers[0], &Parameters::new());
        let text: String = parameters.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
        expect![[r#"
            BlockDeviceMapping.1.DeviceName=/dev/xvda
            BlockDeviceMapping.1.Ebs.VolumeSize=100
            ClientToken=403310288116a34817a5e5a3dfad364c498ddd81d0de39a8abcbeff175d70f1f
            InstanceInitiatedShutdownBehavior=terminate
            InstanceMarketOptions.MarketType=spot
            InstanceType=m7i.xlarge
            LaunchTemplate.LaunchTemplateName=workers
            LaunchTemplate.Version=3
            MaxCount=1
            MinCount=1
            SecurityGroupId.1=sg-1
            SecurityGroupId.2=sg-2
            SubnetId=subnet-a
            TagSpecification.1.ResourceType=instance
            TagSpecification.1.Tag.1.Key=ostler-attempt
            TagSpecification.1.Tag.1.Value=1
            TagSpecification.1.Tag.2.Key=ostler-instance
            TagSpecification.1.Tag.2.Value=i
            TagSpecification.1.Tag.3.Key=ostler-kind
            TagSpecification.1.Tag.3.Value=worker
            TagSpecification.1.Tag.4.Key=ostler-pool
            TagSpecification.1.Tag.4.Value=p
            TagSpecification.1.Tag.5.Key=ostler-site
            TagSpecification.1.Tag.5.Value=here
            TagSpecification.1.Tag.6.Key=ostler-token
            TagSpecification.1.Tag.6.Value=i.1
            TagSpecification.1.Tag.7.Key=ostler-workload
            TagSpecification.1.Tag.7.Value=w
            TagSpecification.1.Tag.8.Key=team
            TagSpecification.1.Tag.8.Value=data
            TagSpecification.2.ResourceType=volume
            TagSpecification.2.Tag.1.Key=ostler-attempt
            TagSpecification.2.Tag.1.Value=1
            TagSpecification.2.Tag.2.Key=ostler-instance
            TagSpecification.2.Tag.2.Value=i
            TagSpecification.2.Tag.3.Key=ostler-kind
            TagSpecification.2.Tag.3.Value=worker
            TagSpecification.2.Tag.4.Key=ostler-pool
            TagSpecification.2.Tag.4.Value=p
            TagSpecification.2.Tag.5.Key=ostler-site
            TagSpecification.2.Tag.5.Value=here
            TagSpecification.2.Tag.6.Key=ostler-token
            TagSpecification.2.Tag.6.Value=i.1
            TagSpecification.2.Tag.7.Key=ostler-workload
            TagSpecification.2.Tag.7.Value=w
            TagSpecification.2.Tag.8.Key=team
            TagSpecification.2.Tag.8.Value=data
        "#]]
        .assert_eq(&text);
    }

    /// Each machine finds what is its own by its number.
    #[test]
    fn launches_that_come_together_are_one_request() {
        let template = json!({"image": "ami-1", "user_data": "#!/bin/sh\nwork\n"});
        let launch = |instance: &str| {
            let spec = LaunchSpec { instance: instance.into(), ..spec(template.clone()) };
            let token = LaunchToken::of(&spec.instance, 1);
            Launch::new("here", &AwsLaunch::default(), &spec, &token).expect("it is valid")
        };
        let (one, two) = (launch("i-0123abcd-1"), launch("i-0123abcd-2"));
        assert!(one.kind() == two.kind() && one.most() == 17, "{}", one.most());
        let parameters = request(&[&one, &two], &one.offers[0], &Parameters::new());
        let tags = (1..=7).map(|n| {
            ["Key", "Value"].map(|part| &*parameters[&format!("TagSpecification.1.Tag.{n}.{part}")])
        });
        let tags: Vec<_> = tags.filter(|[key, _]| OWN_TAGS.contains(key)).map(|[_, value]| value).collect();
        assert_eq!(tags, ["1", "i-0123abcd-1 i-0123abcd-2", "i-0123abcd-1.1 i-0123abcd-2.1"]);
        let script = reqsign_core::hash::base64_decode(&parameters["UserData"]).expect("base64");
        let script = String::from_utf8(script).expect("a text");
        let own: Vec<_> = script.lines().skip_while(|line| !line.starts_with("case")).collect();
        expect![[r#"
            case $(cloud-init query ds.meta_data.ami-launch-index) in
            0) export OSTLER_INSTANCE_ID='i-0123abcd-1' OSTLER_LAUNCH_TOKEN='i-0123abcd-1.1' ;;
            1) export OSTLER_INSTANCE_ID='i-0123abcd-2' OSTLER_LAUNCH_TOKEN='i-0123abcd-2.1' ;;
            esac
            export RAY_CLOUD_INSTANCE_ID="aws:///$(cloud-init query v1.availability_zone)/$(cloud-init query v1.instance_id)"
            work"#]]
        .assert_eq(&own.join("\n"));
    }

    #[test]
    fn offers_are_in_order_of_preference() {
        let all = launch(json!({
            "image": "ami-1", "instance_types": ["m7i.large", "m6i.large"], "capacity_types": ["spot", "on-demand"],
            "subnets": ["subnet-a", "subnet-b"],
        }));
        let all: Vec<_> = all.expect("it is valid").offers.iter().map(Offer::to_string).collect();
        expect![[r#"
            spot m7i.large in subnet-a
            spot m7i.large in subnet-b
            spot m6i.large in subnet-a
            spot m6i.large in subnet-b
            on-demand m7i.large in subnet-a
            on-demand m7i.large in subnet-b
            on-demand m6i.large in subnet-a
            on-demand m6i.large in subnet-b"#]]
        .assert_eq(&all.join("\n"));
    }

    /// What the pool says comes before what the provider says.
    #[test]
    fn the_instance_type_of_a_pool_counts() {
        let general = AwsLaunch { instance_types: vec!["m5.large".into()], ..AwsLaunch::default() };
        let types = |of_pool: &str, template| {
            let spec = LaunchSpec { instance_type: of_pool.into(), ..spec(template) };
            let launch = Launch::new("here", &general, &spec, &"i.1".into()).expect("it is valid");
            launch.offers[0].instance_type.clone().unwrap_or_default()
        };
        assert_eq!(types("", json!({"image": "ami-1"})), "m5.large");
        assert_eq!(types("r5.large", json!({"image": "ami-1"})), "r5.large");
        assert_eq!(types("r5.large", json!({"image": "ami-1", "instance_types": ["c5.large"]})), "c5.large");
    }

    #[test]
    fn mistakes_of_a_template_are_named() {
        let error = |template| launch(template).expect_err("a mistake").to_string();
        expect!["pool p: `template`: `image` or `launch_template` is required [OSTLER-P820]"]
            .assert_eq(&error(Value::Null));
        expect!["pool p: `template`: `parameters` cannot have `UserData`; set `user_data` [OSTLER-P820]"]
            .assert_eq(&error(json!({"image": "ami-1", "parameters": {"UserData": "x"}})));
        expect!["pool p: `template`: unknown variant `cheap`, expected `on-demand` or `spot` [OSTLER-P820]"]
            .assert_eq(&error(json!({"image": "ami-1", "capacity_types": ["cheap"]})));
    }
}
