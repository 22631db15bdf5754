//! Builds the parameters of `RunInstances` from a launch specification and the configured templates. Makes no calls.
//!
//! Launches that differ only in their identity (the id of Ostler's record of the machine, the attempt number and the
//! launch token, which is the idempotency key) can share one call. The tags and the user data then list the values of
//! all its instances, and an instance's launch index selects the value that applies to it.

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

/// The tags whose values differ between the instances of one call.
pub(crate) const PER_INSTANCE_TAGS: [&str; 3] = [tags::INSTANCE, tags::ATTEMPT, tags::TOKEN];
/// EC2's limit on the characters in a tag value.
const TAG_MAX: usize = 256;
/// EC2's limit on the bytes of user data (16 KiB), less room for the variables that all instances share.
const USER_DATA_MAX: usize = 14 << 10;
/// The bytes of user data that are reserved for the variables of each instance.
const VARIABLES_MAX: usize = 512;
/// The `RunInstances` parameters that users may not set directly, each with a hint for the error message.
const RESERVED_PARAMETERS: [(&str, &str); 9] = [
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

/// One combination of capacity type, instance type and subnet that would satisfy a launch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LaunchOption {
    pub(crate) capacity_type: CapacityType,
    /// `None` uses the instance type of the launch template.
    pub(crate) instance_type: Option<String>,
    /// `None` uses the subnet of the launch template, or a default subnet.
    pub(crate) subnet: Option<String>,
}

impl fmt::Display for LaunchOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.capacity_type, self.instance_type.as_deref().unwrap_or("instance"))?;
        if let Some(subnet) = &self.subnet {
            write!(f, " in {subnet}")?;
        }
        Ok(())
    }
}

/// A validated request for one machine, with the provider's and the pool's templates merged.
#[derive(Clone)]
pub(crate) struct Launch {
    pub(crate) spec: LaunchSpec,
    pub(crate) token: LaunchToken,
    /// The alternatives to try, in order of preference.
    pub(crate) options: Vec<LaunchOption>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The Auto Scaling group that must supply the instance, or `None` for a standalone instance.
    pub(crate) group: Option<String>,
    /// The `RunInstances` parameters that are the same for all options.
    pub(crate) parameters: Parameters,
    user_data: Option<String>,
    /// The environment variables to export in the user data.
    variables: BTreeMap<String, String>,
}

impl fmt::Debug for Launch {
    /// Omits the user data, which may hold secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Launch")
            .field("token", &self.token)
            .field("offers", &self.options)
            .finish_non_exhaustive()
    }
}

impl Launch {
    /// Merges the pool's template over the provider's `defaults`, and validates it. `site` is the name of this
    /// installation of Ostler, for the tags.
    pub(crate) fn new(
        site: &str,
        defaults: &AwsLaunch,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<Self, ProviderError> {
        let tags = tags::write(site, spec, token)?;
        let AwsTemplate { launch: template, auto_scaling_group, .. } = merge_templates(defaults, spec)?;

        let mut parameters = Parameters::new();
        // An instance that shuts itself down must not linger in the state `stopped`.
        parameters.insert("InstanceInitiatedShutdownBehavior".to_owned(), "terminate".to_owned());
        for (name, value) in template.parameters() {
            flatten(name, value, &mut parameters);
        }
        if let Some(image) = &template.image {
            parameters.insert("ImageId".to_owned(), image.clone());
        }
        if let Some(name) = &template.launch_template {
            parameters.extend(launch_template_parameters(name));
        }

        Ok(Self {
            spec: spec.clone(),
            token: token.clone(),
            options: options(&template),
            tags,
            variables: environment(&template, spec, token),
            group: auto_scaling_group,
            parameters,
            user_data: template.user_data,
        })
    }

    /// A key that is equal for launches that can share one `RunInstances` call.
    pub(crate) fn batch_key(&self) -> String {
        let mut shared_tags = self.tags.clone();
        for key in PER_INSTANCE_TAGS {
            shared_tags.remove(key);
        }

        let mut parameters = self.parameters.clone();
        add_tags("", &shared_tags, &mut parameters);
        parameters.insert("UserData".to_owned(), self.user_data.clone().unwrap_or_default());
        parameters.insert("Offers".to_owned(), format!("{:?}", self.options));
        fingerprint(&parameters)
    }

    /// How many launches like this one fit into a call, given EC2's limits on tag values and user data.
    /// For example, a tag holds 17 tokens of 14 characters.
    pub(crate) fn max_batch_size(&self) -> usize {
        let script_bytes = self.user_data.as_ref().map_or(0, String::len);
        let limit_by_user_data = USER_DATA_MAX.saturating_sub(script_bytes) / VARIABLES_MAX;
        let limit_by_tags = TAG_MAX / (self.token.as_str().len() + 1);
        limit_by_tags.min(limit_by_user_data).max(1)
    }
}

/// The parameters of one `RunInstances` call for `launches`, which must have the same batch key. The instance with
/// launch index `i` belongs to `launches[i]`. `interfaces` are the network interfaces of the launch template.
pub(crate) fn request(launches: &[&Launch], option: &LaunchOption, interfaces: &Parameters) -> Parameters {
    let Some(first) = launches.first() else { return Parameters::new() };
    let mut parameters = first.parameters.clone();

    // Accept fewer instances than requested, even if the user has set `MinCount`. The caller tries the next option for
    // the rest.
    parameters.insert("MinCount".to_owned(), "1".to_owned());
    parameters.insert("MaxCount".to_owned(), launches.len().to_string());

    let tags = merge_values(launches, |launch| &launch.tags);
    let tags = tags.into_iter().map(|(key, values)| (key.to_owned(), values.join(" "))).collect();
    for (n, resource) in [(1, "instance"), (2, "volume")] {
        add_tags(&format!("TagSpecification.{n}."), &tags, &mut parameters);
        parameters.insert(format!("TagSpecification.{n}.ResourceType"), resource.to_owned());
    }

    if let Some(text) = &first.user_data {
        let mut variables = merge_values(launches, |launch| &launch.variables);
        // The node reports this name, so that `ostler status` and `ray status` show which option was launched.
        let suffix = if option.capacity_type == CapacityType::Spot { " (spot)" } else { "" };
        let type_name = option.instance_type.as_ref().map(|name| format!("{name}{suffix}"));
        if let Some(name) = &type_name {
            variables.insert("RAY_CLOUD_INSTANCE_TYPE_NAME", vec![name]);
        }
        let text = user_data(text, &variables);
        parameters.insert("UserData".to_owned(), base64_encode(text.as_bytes()));
    }

    if let Some(name) = &option.instance_type {
        parameters.insert("InstanceType".to_owned(), name.clone());
    }
    parameters.extend(interfaces.clone());
    network::set_subnet(&mut parameters, option.subnet.as_deref());
    if option.capacity_type == CapacityType::Spot {
        parameters.insert("InstanceMarketOptions.MarketType".to_owned(), "spot".to_owned());
    }

    // EC2 rejects a client token that it has seen with other parameters, so derive the token from all of them.
    // Ostler's launch tokens are among the tags, so different launches get different client tokens.
    parameters.insert("ClientToken".to_owned(), fingerprint(&parameters));
    parameters
}

/// Merges one map from each launch. A name gets a single value if all launches agree, and otherwise one per launch.
fn merge_values<'l>(
    launches: &[&'l Launch],
    select: impl Fn(&'l Launch) -> &'l BTreeMap<String, String>,
) -> BTreeMap<&'l str, Vec<&'l str>> {
    let mut merged: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, value) in launches.iter().flat_map(|launch| select(launch)) {
        merged.entry(name).or_default().push(value);
    }
    for values in merged.values_mut() {
        if values.iter().all(|value| *value == values[0]) {
            values.truncate(1);
        }
    }
    merged
}

/// Merges the pool's template over the provider's `defaults`, and validates the result.
pub(crate) fn merge_templates(defaults: &AwsLaunch, spec: &LaunchSpec) -> Result<AwsTemplate, ProviderError> {
    let invalid = |text: String| {
        let message = format!("pool {}: `template`: {text}", spec.offering);
        ProviderError::new(FailureClass::Permanent, "OSTLER-P820", message)
    };
    let parsed = if spec.template.is_null() {
        Ok(AwsTemplate::default())
    } else {
        AwsTemplate::deserialize(&spec.template)
    };
    let AwsTemplate { launch: overrides, auto_scaling_group, allow_unprotected } =
        parsed.map_err(|error| match error.to_string() {
            text if text.starts_with("unknown field") => {
                invalid(format!("{text}, expected one of `{}`", AwsTemplate::setting_names().join("`, `")))
            }
            text => invalid(text),
        })?;

    // The pool's settings win. Parameters and environment variables are merged by name, while lists are replaced.
    let parameters = defaults.parameters().chain(overrides.parameters());
    let parameters: Map<_, _> = parameters.map(|(name, value)| (name.clone(), value.clone())).collect();
    let reserved = RESERVED_PARAMETERS.iter().find(|(name, _)| parameters.contains_key(*name));
    let instance_types = if !overrides.instance_types.is_empty() {
        overrides.instance_types
    } else if !spec.instance_type.is_empty() {
        vec![spec.instance_type.clone()]
    } else {
        defaults.instance_types.clone()
    };
    let launch = AwsLaunch {
        image: overrides.image.or_else(|| defaults.image.clone()),
        launch_template: overrides.launch_template.or_else(|| defaults.launch_template.clone()),
        instance_types,
        capacity_types: if overrides.capacity_types.is_empty() {
            defaults.capacity_types.clone()
        } else {
            overrides.capacity_types
        },
        subnets: if overrides.subnets.is_empty() { defaults.subnets.clone() } else { overrides.subnets },
        user_data: overrides.user_data.or_else(|| defaults.user_data.clone()),
        environment: Environment(
            defaults.environment.0.clone().into_iter().chain(overrides.environment.0).collect(),
        ),
        parameters: Some(Value::Object(parameters)),
    };

    if auto_scaling_group.is_none() && launch.image.is_none() && launch.launch_template.is_none() {
        return Err(invalid("`image` or `launch_template` is required".to_owned()));
    }
    match reserved {
        Some((name, hint)) => Err(invalid(format!("`parameters` cannot have `{name}`{hint}"))),
        None => Ok(AwsTemplate { auto_scaling_group, allow_unprotected, launch }),
    }
}

/// All combinations that `template` allows, ordered by capacity type, then by instance type, then by subnet.
fn options(template: &AwsLaunch) -> Vec<LaunchOption> {
    // An empty list yields one choice, which leaves the decision to the launch template.
    let choices = |names: &[String]| -> Vec<Option<String>> {
        if names.is_empty() { vec![None] } else { names.iter().cloned().map(Some).collect() }
    };
    let capacity_types = match &*template.capacity_types {
        [] => &[CapacityType::OnDemand][..],
        configured => configured,
    };
    let instance_types = choices(&template.instance_types);
    let subnets = choices(&template.subnets);

    let mut options = Vec::new();
    for capacity_type in capacity_types.iter().copied() {
        for instance_type in &instance_types {
            for subnet in &subnets {
                options.push(LaunchOption {
                    capacity_type,
                    instance_type: instance_type.clone(),
                    subnet: subnet.clone(),
                });
            }
        }
    }
    options
}

/// Converts the setting `launch_template`, such as `workers:3` or `lt-0abc`, to `RunInstances` parameters.
fn launch_template_parameters(name: &str) -> [(String, String); 2] {
    let (name, version) = name.split_once(':').unwrap_or((name, "$Default"));
    let key = if name.starts_with("lt-") { "LaunchTemplateId" } else { "LaunchTemplateName" };
    [(key, name), ("Version", version)]
        .map(|(key, value)| (format!("LaunchTemplate.{key}"), value.to_owned()))
}

/// Encodes a JSON value as query parameters. For example, `{"B": ["x"]}` under the name `A` becomes `A.B.1=x`.
fn flatten(name: &str, value: &Value, parameters: &mut Parameters) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            for (field, value) in fields {
                flatten(&format!("{name}.{field}"), value, parameters);
            }
        }
        Value::Array(items) => {
            for (n, item) in (1..).zip(items) {
                flatten(&format!("{name}.{n}"), item, parameters);
            }
        }
        Value::String(text) => {
            parameters.insert(name.to_owned(), text.clone());
        }
        other => {
            parameters.insert(name.to_owned(), other.to_string());
        }
    }
}

/// Adds `tags` to `parameters` as `Tag.N.Key` and `Tag.N.Value`, each name preceded by `prefix`.
pub(crate) fn add_tags(prefix: &str, tags: &BTreeMap<String, String>, parameters: &mut Parameters) {
    for (n, (key, value)) in (1..).zip(tags) {
        parameters.insert(format!("{prefix}Tag.{n}.Key"), key.clone());
        parameters.insert(format!("{prefix}Tag.{n}.Value"), value.clone());
    }
}

/// The environment variables for the machine's startup script.
fn environment(template: &AwsLaunch, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut environment = template.environment.variables();
    environment.extend(variables::for_installation(&"".into(), spec, token));
    // The id is not known before the launch. The user data looks it up on the instance.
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
            ..ServedPool { workload: "w".into(), offering: "p".into(), template }.dry_run_spec()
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
        let parameters = request(&[&launch], &launch.options[0], &Parameters::new());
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

    /// Each instance selects its own tag values and variables by its launch index.
    #[test]
    fn launches_that_come_together_are_one_request() {
        let template = json!({"image": "ami-1", "user_data": "#!/bin/sh\nwork\n"});
        let launch = |instance: &str| {
            let spec = LaunchSpec { instance: instance.into(), ..spec(template.clone()) };
            let token = LaunchToken::from_attempt(&spec.instance, 1);
            Launch::new("here", &AwsLaunch::default(), &spec, &token).expect("it is valid")
        };
        let (one, two) = (launch("i-0123abcd-1"), launch("i-0123abcd-2"));
        assert!(one.batch_key() == two.batch_key() && one.max_batch_size() == 17, "{}", one.max_batch_size());
        let parameters = request(&[&one, &two], &one.options[0], &Parameters::new());
        let tags = (1..=7).map(|n| {
            ["Key", "Value"].map(|part| &*parameters[&format!("TagSpecification.1.Tag.{n}.{part}")])
        });
        let tags: Vec<_> =
            tags.filter(|[key, _]| PER_INSTANCE_TAGS.contains(key)).map(|[_, value]| value).collect();
        assert_eq!(tags, ["1", "i-0123abcd-1 i-0123abcd-2", "i-0123abcd-1.1 i-0123abcd-2.1"]);
        let script = reqsign_core::hash::base64_decode(&parameters["UserData"]).expect("base64");
        let script = String::from_utf8(script).expect("a text");
        let case_lines: Vec<_> = script.lines().skip_while(|line| !line.starts_with("case")).collect();
        expect![[r#"
            case $(cloud-init query ds.meta_data.ami-launch-index) in
            0) export OSTLER_INSTANCE_ID='i-0123abcd-1' OSTLER_LAUNCH_TOKEN='i-0123abcd-1.1' ;;
            1) export OSTLER_INSTANCE_ID='i-0123abcd-2' OSTLER_LAUNCH_TOKEN='i-0123abcd-2.1' ;;
            esac
            export RAY_CLOUD_INSTANCE_ID="aws:///$(cloud-init query v1.availability_zone)/$(cloud-init query v1.instance_id)"
            work"#]]
        .assert_eq(&case_lines.join("\n"));
    }

    #[test]
    fn options_are_in_order_of_preference() {
        let all = launch(json!({
            "image": "ami-1", "instance_types": ["m7i.large", "m6i.large"], "capacity_types": ["spot", "on-demand"],
            "subnets": ["subnet-a", "subnet-b"],
        }));
        let all: Vec<_> = all.expect("it is valid").options.iter().map(LaunchOption::to_string).collect();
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

    /// The pool's settings take precedence over the provider's.
    #[test]
    fn the_instance_type_of_a_pool_counts() {
        let general = AwsLaunch { instance_types: vec!["m5.large".into()], ..AwsLaunch::default() };
        let types = |of_pool: &str, template| {
            let spec = LaunchSpec { instance_type: of_pool.into(), ..spec(template) };
            let launch = Launch::new("here", &general, &spec, &"i.1".into()).expect("it is valid");
            launch.options[0].instance_type.clone().unwrap_or_default()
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
