//! Machines that are EC2 instances.

use crate::clients::connect::{Opened, variables};
use ostler_config::{AwsConfig, AwsLaunch, CapacityType};
use ostler_model::Access;
use ostler_provider_aws::{self as aws, AwsProvider, Template};
use std::sync::Arc;

pub(crate) fn provider(settings: &AwsConfig, access: Access) -> Opened {
    Ok(Arc::new(AwsProvider::open(config(settings, access))?))
}

pub(crate) fn config(settings: &AwsConfig, access: Access) -> aws::AwsConfig {
    aws::AwsConfig {
        site: settings.site.clone(),
        region: settings.region.clone(),
        endpoint: settings.endpoint.as_ref().map(|url| url.0.clone()),
        profile: settings.profile.clone(),
        prices_file: settings.prices.prices_file.clone(),
        catalogue: settings.prices.catalogue(),
        template: template(&settings.template),
        access,
    }
}

fn template(settings: &AwsLaunch) -> Template {
    let capacity_type = |of: &CapacityType| match of {
        CapacityType::OnDemand => aws::CapacityType::OnDemand,
        CapacityType::Spot => aws::CapacityType::Spot,
    };
    let parameters = settings.parameters.as_ref().and_then(|value| value.as_object());
    Template {
        image: settings.image.clone(),
        launch_template: settings.launch_template.clone(),
        instance_types: settings.instance_types.clone(),
        capacity_types: settings.capacity_types.iter().map(capacity_type).collect(),
        subnets: settings.subnets.clone(),
        user_data: settings.user_data.clone(),
        environment: variables(&settings.environment),
        parameters: parameters.into_iter().flatten().map(|(k, v)| (k.clone(), v.clone())).collect(),
        auto_scaling_group: None,
        allow_unprotected: false,
    }
}
