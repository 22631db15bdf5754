//! Machines that are EC2 instances.

use super::interface::{MachineTraits, PoolTemplate, ProviderSettings, type_and_site};
use crate::providers::custom::Url;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::{Section, settings};
use crate::reader::value::{Environment, choices};
use crate::reader::yaml::Value;
use crate::requirements::PriceConfig;
use ostler_model::ProviderId;
use serde::{Deserialize, Deserializer};
use serde_json::{Value as Json, json};
use std::fmt;
use std::path::Path;

settings! {
    /// Launches an EC2 instance for each machine. `docs/providers/aws.md` shows how, and which permissions Ostler needs.
    struct AwsConfig("providers.NAME (type: aws)") {
        /// The region, such as `eu-central-1`.
        region: String = required;
        /// How all pools launch their instances.
        template: AwsLaunch = flat;
        /// Marks the instances of this Ostler, as the tag `ostler-site`. Set it if several of them use the same account.
        site: String = ("the provider's name");
        /// Profile in `~/.aws/config` or `~/.aws/credentials`.
        profile: Option<String> = ("`$AWS_PROFILE`; see `docs/providers/aws.md`");
        /// Where EC2's API is, if you use an endpoint of your own.
        endpoint: Option<Url> = ("AWS's own for the region");
        /// What its machines are and cost.
        prices: PriceConfig = flat;
    }

    /// How a pool launches its instances. What you set here replaces what the provider sets.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct AwsTemplate("workloads.NAME.pools.POOL.template (provider type: aws)") {
        /// Name of an Auto Scaling group that launches the instances, with its own settings in place of all others here.
        auto_scaling_group: Option<String> = ("Ostler launches them itself");
        /// Also use the group while it does not protect new instances from scale-in. Managed node groups of EKS never need to.
        allow_unprotected: bool = false;
        /// How Ostler launches them itself.
        #[serde(flatten)]
        launch: AwsLaunch = flat;
    }

    /// How instances are launched.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct AwsLaunch("workloads.NAME.pools.POOL.template (instances)") {
        /// Id of the AMI. Required, unless `launch_template` is set.
        image: Option<String> = ("the launch template's");
        /// Name or id of a launch template. A version may follow, as in `workers:3`.
        launch_template: Option<String> = ("none");
        /// Instance types in order of preference.
        instance_types: Vec<String> = ("the pool's `instance_type`, or the launch template's");
        /// `spot`, `on-demand` or both, in order of preference.
        capacity_types: Vec<CapacityType> = ("`[on-demand]`");
        /// Subnets in order of preference. Name one for each zone that you want to use.
        subnets: Vec<String> = ("the launch template's, or a default one");
        /// What an instance runs when it starts. In a script (`#!`), the variables that a worker needs to join are set.
        user_data: Option<String> = ("the launch template's");
        /// Environment variables for `user_data`.
        environment: Environment = ("none");
        /// More parameters of `RunInstances`, by the names in AWS's API reference: `{KeyName: ops, SecurityGroupId: [sg-1]}`.
        #[serde(deserialize_with = "section")]
        parameters: Option<Json> = ("none");
    }
}

impl AwsTemplate {
    /// The names of all its settings. Serde does not list them in its errors, because some are flattened.
    pub fn setting_names() -> Vec<&'static str> {
        Section::of::<Self>().settings.iter().map(|setting| setting.spec.name).collect()
    }
}

impl AwsLaunch {
    /// The entries of `parameters`.
    pub fn parameters(&self) -> impl Iterator<Item = (&String, &Json)> {
        self.parameters.iter().filter_map(Json::as_object).flatten()
    }
}

/// Deserializes a JSON object, and refuses other values.
fn section<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Ok(Some(Json::Object(Deserialize::deserialize(deserializer)?)))
}

/// How an instance is paid for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CapacityType {
    /// At the full price, for as long as it is needed.
    OnDemand,
    /// Cheaper, until AWS needs it.
    Spot,
}

impl fmt::Display for CapacityType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Spot { "spot" } else { "on-demand" })
    }
}

choices! {
    CapacityType: [("on-demand", CapacityType::OnDemand), ("spot", CapacityType::Spot)];
}

impl ProviderSettings for AwsConfig {
    fn site(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("aws {} {} {:?}", self.site, self.region, self.profile)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        format!("{} in {}", type_and_site("aws", &self.site), self.region)
    }

    fn machines(&self) -> MachineTraits {
        MachineTraits::CLOUD
    }

    fn check(&self, at: &Cursor<'_>) {
        check_launch(at);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        let template = pool.template;
        let own = template.section::<AwsTemplate>(None);
        check_launch(template);
        if own.is_some_and(|own| own.auto_scaling_group.is_some()) {
            if let Some(other) = template
                .entries()
                .into_iter()
                .flatten()
                .find(|one| !["auto_scaling_group", "allow_unprotected"].contains(&one.key))
            {
                let message = format!("{other} has no effect with `auto_scaling_group`");
                other.error(Code::Conflict, message, "set it in the group's launch template");
            }
            return;
        }
        let general = &self.template;
        let is_set = template.key("image").is_set() || template.key("launch_template").is_set();
        if !is_set && general.image.is_none() && general.launch_template.is_none() && pool.may_launch {
            let message = format!("{template}: `image` or `launch_template` is required");
            let hint = "set one of them here or in the provider, to say what a machine starts from";
            pool.at.file.error(Code::MissingKey, pool.at.key_at, message, hint);
        }
    }

    fn launch_hash_input(&self, template: Json) -> Json {
        let AwsLaunch { image, launch_template, user_data, environment, parameters, .. } = &self.template;
        let provider = json!({
            "image": image,
            "launch_template": launch_template,
            "user_data": user_data,
            "environment": environment.0,
            "parameters": parameters,
        });
        json!({ "provider": provider, "template": template })
    }

    fn prices(&self) -> Option<&PriceConfig> {
        Some(&self.prices)
    }
}

/// Checks the settings of [`AwsLaunch`], in a provider or in a template.
fn check_launch(at: &Cursor<'_>) {
    let user_data = at.key("user_data");
    if let Some(Value::Text(text)) = user_data.node.map(|node| &node.value)
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !["MIME-Version:", "Content-Type:"].iter().any(|head| text.starts_with(head))
    {
        let message = format!("{user_data} is not a script, so an instance would ignore it");
        user_data.error(Code::BadForm, message, "begin with a line such as `#!/bin/sh`");
    }
    let parameters = at.key("parameters");
    if parameters.is_set() && parameters.entries().is_none() {
        parameters.mismatch::<()>("a section", "write `{KeyName: ops}`");
    }
}

/// Can Ostler find out what the pool's machines have?
pub(crate) fn knows_size(config: &AwsConfig, template: &Cursor<'_>, instance_type: Option<&str>) -> bool {
    let is_launched = !template.key("auto_scaling_group").is_set();
    let in_template = template.key("instance_types").is_set() || !config.template.instance_types.is_empty();
    instance_type.is_some() || is_launched && in_template
}
