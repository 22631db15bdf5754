//! The settings of the `aws` provider, which launches EC2 instances directly or through an Auto Scaling group.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::interface::{ListingProperties, PoolTemplate, ProviderSettings, type_and_site};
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
    /// Launches an EC2 instance for each machine. `docs/providers/aws.md` shows how, and which permissions Ostler
    /// needs.
    struct AwsConfig("providers.NAME (type: aws)") {
        /// The region, such as `eu-central-1`.
        region: String = required;
        /// The default launch settings for all pools.
        template: AwsLaunch = flat;
        /// Identifies the instances of this Ostler installation, as the tag `ostler-site`. Set it if several
        /// installations use the same account.
        site: String = ("the provider's name");
        /// Profile in `~/.aws/config` or `~/.aws/credentials`.
        profile: Option<String> = ("`$AWS_PROFILE`; see `docs/providers/aws.md`");
        /// The URL of EC2's API, if you use a custom endpoint.
        endpoint: Option<Url> = ("AWS's own for the region");
        /// The sources of instance types and prices.
        prices: PriceConfig = flat;
    }

    /// How a pool launches its instances. What you set here replaces what the provider sets.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct AwsTemplate("workloads.NAME.pools.POOL.template (provider type: aws)") {
        /// Name of an Auto Scaling group that launches the instances, with its own launch settings. Only
        /// `allow_unprotected` can be combined with it.
        auto_scaling_group: Option<String> = ("Ostler launches them itself");
        /// Use the Auto Scaling group even if it does not protect new instances from scale-in. Managed node groups of
        /// EKS do not need this setting.
        allow_unprotected: bool = false;
        /// The launch settings, if there is no `auto_scaling_group`.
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
        /// The user data that an instance runs when it starts. In a script (`#!`), the variables that a worker needs to
        /// join are set.
        user_data: Option<String> = ("the launch template's");
        /// Environment variables for `user_data`.
        environment: Environment = ("none");
        /// More parameters of `RunInstances`, by the names in AWS's API reference: `{KeyName: ops, SecurityGroupId:
        /// [sg-1]}`.
        #[serde(deserialize_with = "deserialize_object")]
        parameters: Option<Json> = ("none");
    }
}

impl AwsTemplate {
    /// The names of all its settings. Serde does not list them in its errors, because some are flattened.
    pub fn setting_names() -> Vec<&'static str> {
        Section::new::<Self>().settings.iter().map(|setting| setting.spec.name).collect()
    }
}

impl AwsLaunch {
    /// The entries of `parameters`.
    pub fn parameters(&self) -> impl Iterator<Item = (&String, &Json)> {
        self.parameters.iter().filter_map(Json::as_object).flatten()
    }
}

/// Deserializes a JSON object, and rejects any other value.
fn deserialize_object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Ok(Some(Json::Object(Deserialize::deserialize(deserializer)?)))
}

/// The EC2 purchase option of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CapacityType {
    /// Runs at the full price until it is terminated.
    OnDemand,
    /// Costs less, but AWS may reclaim it.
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

/// The provider's identity, which must not change while it has machines, consists of its `site` tag and its region.
/// While Ostler runs, the profile is part of it too.
impl ProviderSettings for AwsConfig {
    fn site_mut(&mut self) -> Option<&mut String> {
        Some(&mut self.site)
    }

    fn identity(&self, _: &ProviderId) -> String {
        format!("aws {} {} {:?}", self.site, self.region, self.profile)
    }

    fn stored_identity(&self, _: &ProviderId, _: &Path) -> String {
        format!("{} in {}", type_and_site("aws", &self.site), self.region)
    }

    fn listing_properties(&self) -> ListingProperties {
        ListingProperties::CLOUD
    }

    fn check(&self, cursor: &Cursor<'_>) {
        check_launch(cursor);
    }

    fn check_template(&self, pool: &PoolTemplate<'_>) {
        let template = pool.template;
        let settings = template.read_section::<AwsTemplate>();
        check_launch(template);

        // An Auto Scaling group launches instances with its own settings, so any here would be ignored.
        if settings.is_some_and(|settings| settings.auto_scaling_group.is_some()) {
            let is_ignored =
                |entry: &Cursor<'_>| !["auto_scaling_group", "allow_unprotected"].contains(&entry.key);
            if let Some(ignored) = template.entries().into_iter().flatten().find(is_ignored) {
                let message = format!("{ignored} has no effect with `auto_scaling_group`");
                ignored.error(Code::Conflict, message, "set it in the group's launch template");
            }
            return;
        }

        let pool_has_image = template.key("image").is_set() || template.key("launch_template").is_set();
        let provider_has_image = self.template.image.is_some() || self.template.launch_template.is_some();
        if !pool_has_image && !provider_has_image && pool.may_launch {
            let message = format!("{template}: `image` or `launch_template` is required");
            let hint = "set one of them here or in the provider, to say what a machine starts from";
            pool.cursor.error_at_key(Code::MissingKey, message, hint);
        }
    }

    /// The settings whose change makes running instances outdated. The provider's lists of instance types, capacity
    /// types and subnets are not among them.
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

/// Validates the [`AwsLaunch`] settings in a provider or a template: `user_data` must not be plain text, which an
/// instance would ignore, and `parameters` must be a mapping.
fn check_launch(cursor: &Cursor<'_>) {
    let user_data = cursor.key("user_data");
    // A script or a cloud-config starts with `#`. Of the texts that start with a letter, only MIME archives are valid.
    if let Some(Value::Text(text)) = user_data.node.map(|node| &node.value)
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !["MIME-Version:", "Content-Type:"].iter().any(|header| text.starts_with(header))
    {
        let message = format!("{user_data} is not a script, so an instance would ignore it");
        user_data.error(Code::BadForm, message, "begin with a line such as `#!/bin/sh`");
    }
    let parameters = cursor.key("parameters");
    if parameters.is_set() && parameters.entries().is_none() {
        parameters.mismatch::<()>("a section", "write `{KeyName: ops}`");
    }
}

/// Whether the settings name an instance type for a pool, so that Ostler can look up the resources of its machines.
pub(crate) fn names_instance_type(
    config: &AwsConfig,
    template: &Cursor<'_>,
    instance_type: Option<&str>,
) -> bool {
    // An Auto Scaling group ignores `instance_types`.
    let uses_group = template.key("auto_scaling_group").is_set();
    let has_instance_types =
        template.key("instance_types").is_set() || !config.template.instance_types.is_empty();
    instance_type.is_some() || (!uses_group && has_instance_types)
}
