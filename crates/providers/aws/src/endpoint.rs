//! Resolves the URL of an AWS service from the configuration, the environment and the region.

use crate::api::Service;

/// Region prefixes whose partition does not use `amazonaws.com`, each with its domain.
const DOMAINS: [(&str, &str); 2] = [("cn-", "amazonaws.com.cn"), ("eusc-", "amazonaws.eu")];

/// The URL of `service`, with a trailing slash. `setting` is the provider's `endpoint`, and `variable` reads an
/// environment variable.
pub(crate) fn url(
    service: Service,
    region: &str,
    setting: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> String {
    let is_ignored =
        variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS").is_some_and(|text| text.eq_ignore_ascii_case("true"));
    let variable = |name: &str| variable(name).filter(|url| !url.is_empty() && !is_ignored);
    let name = service.name;
    let service_variable = variable(service.endpoint_env_var);

    // The setting is the URL of EC2. Real AWS has a host for each service, so replace the service's name in the host.
    // Any other URL, such as that of a mock, is used for all services.
    let setting = setting.map(|url| match url.strip_prefix("https://ec2") {
        Some(rest) if rest.starts_with(['.', '-']) && rest.contains(".amazonaws.") => {
            format!("https://{name}{rest}")
        }
        _ => url.to_owned(),
    });
    // The setting wins for EC2. For other services, their own variable is more specific.
    let chosen = if name == "ec2" { setting.or(service_variable) } else { service_variable.or(setting) };

    let domain = DOMAINS
        .iter()
        .find(|(start, _)| region.starts_with(start))
        .map_or("amazonaws.com", |(_, domain)| domain);
    let url = chosen.or_else(|| variable("AWS_ENDPOINT_URL"));
    let url = url.unwrap_or_else(|| format!("https://{name}.{region}.{domain}"));
    format!("{}/", url.trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{AUTO_SCALING, EC2};

    fn both(region: &str, setting: Option<&str>, variables: &[(&str, &str)]) -> String {
        let variable =
            |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        [EC2, AUTO_SCALING].map(|service| url(service, region, setting, variable)).join(" ")
    }

    #[test]
    fn each_service_has_its_own_host() {
        assert_eq!(
            both("eusc-de-east-1", None, &[]),
            "https://ec2.eusc-de-east-1.amazonaws.eu/ https://autoscaling.eusc-de-east-1.amazonaws.eu/"
        );
        assert_eq!(
            both("us-east-1", Some("https://ec2-fips.us-east-1.amazonaws.com"), &[]),
            "https://ec2-fips.us-east-1.amazonaws.com/ https://autoscaling-fips.us-east-1.amazonaws.com/"
        );
    }

    #[test]
    fn variables_count_unless_there_is_a_setting() {
        let (all, scaling) =
            (("AWS_ENDPOINT_URL", "http://all/"), ("AWS_ENDPOINT_URL_AUTO_SCALING", "http://own"));
        assert_eq!(both("r", None, &[all]), "http://all/ http://all/");
        assert_eq!(both("r", Some("http://set"), &[all]), "http://set/ http://set/");
        assert_eq!(both("r", Some("http://set"), &[all, scaling]), "http://set/ http://own/");
        let ignored = both("r", None, &[all, ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true")]);
        assert!(ignored.starts_with("https://ec2.r.amazonaws.com/"), "{ignored}");
    }
}
