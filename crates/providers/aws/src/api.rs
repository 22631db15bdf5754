//! A minimal AWS client: signs requests with Signature Version 4, retries throttled calls, and follows pagination.
//!
//! EC2 and Auto Scaling use the query protocol, with XML responses. EKS uses REST with JSON.

use crate::credentials::{CredentialSources, Ring, signer};
use crate::instances::Page;
use crate::refusal::ApiError;
use http::{Request, header};
use ostler_config::AwsConfig;
use ostler_http::Client;
use ostler_model::{Access, FailureClass};
use ostler_provider::ProviderError;
use reqsign_aws_v4::Credential;
use reqsign_core::{Signer, hash};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, Instant};

/// The timeout of one HTTP request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of a request for credentials.
const CREDENTIALS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a throttled call is retried. AWS limits each action separately, so other calls do not have to wait.
pub(crate) const THROTTLE_RETRY_WINDOW: Duration = Duration::from_secs(10);
/// The delay before a throttled call is retried.
const THROTTLE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The largest accepted response, in bytes. A page has at most 1,000 instances of a few kilobytes each.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
/// A paginated call fails after this many pages, so that it cannot loop forever.
const PAGES_MAX: usize = 1_000;

/// The parameters of a call, under their names in AWS's API reference.
pub(crate) type Parameters = BTreeMap<String, String>;

/// An AWS service that Ostler calls.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Service {
    /// The name in host names and signatures.
    pub(crate) name: &'static str,
    /// The API version for the query protocol. Empty for a REST service.
    pub(crate) version: &'static str,
    /// The environment variable that overrides the service's endpoint.
    pub(crate) endpoint_env_var: &'static str,
}

pub(crate) const EC2: Service =
    Service { name: "ec2", version: "2016-11-15", endpoint_env_var: "AWS_ENDPOINT_URL_EC2" };
pub(crate) const AUTO_SCALING: Service =
    Service { name: "autoscaling", version: "2011-01-01", endpoint_env_var: "AWS_ENDPOINT_URL_AUTO_SCALING" };

pub(crate) const EKS: Service =
    Service { name: "eks", version: "", endpoint_env_var: "AWS_ENDPOINT_URL_EKS" };

/// A client for one service in one region.
#[derive(Debug)]
pub(crate) struct Api {
    version: &'static str,
    access: Access,
    url: String,
    client: Client,
    signer: Signer<Credential>,
}

/// The region and endpoint that calls are sent to, and the profile whose credentials sign them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallTarget<'a> {
    pub(crate) region: &'a str,
    /// `None` selects the endpoint from the environment, or else the region's default.
    pub(crate) endpoint: Option<&'a str>,
    /// `None` selects the credentials from the environment.
    pub(crate) profile: Option<&'a str>,
}

impl<'a> CallTarget<'a> {
    pub(crate) fn from_config(config: &'a AwsConfig) -> Self {
        let endpoint = config.endpoint.as_ref().map(|url| url.0.as_str());
        Self { region: &config.region, endpoint, profile: config.profile.as_deref() }
    }
}

impl Api {
    pub(crate) fn new(
        service: Service,
        CallTarget { region, endpoint, profile }: CallTarget<'_>,
        sources: &CredentialSources,
        access: Access,
    ) -> Result<Self, ProviderError> {
        let client =
            |timeout| Client::new(timeout, None).map_err(|error| transient_error("", &error.to_string()));
        let url = crate::endpoint::url(service, region, endpoint, |name| std::env::var(name).ok());
        let signer = signer(client(CREDENTIALS_TIMEOUT)?, service.name, region, profile, sources.clone())?;
        Ok(Self { version: service.version, access, url, client: client(TIMEOUT)?, signer })
    }

    /// Makes a query-protocol call, and retries it for up to [`THROTTLE_RETRY_WINDOW`] while it is throttled.
    ///
    /// The inner error is AWS's error response. The outer error means that the call is a write and the client is
    /// read-only, that the call could not be signed or sent, or that it got no valid response.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        action: &'static str,
        parameters: &Parameters,
    ) -> Result<Result<T, ApiError>, ProviderError> {
        let began_at = Instant::now();
        loop {
            let response = self.call_once(action, parameters).await?;
            let is_throttled =
                matches!(&response, Err(api_error) if api_error.class() == FailureClass::Throttled);
            if !is_throttled || began_at.elapsed() > THROTTLE_RETRY_WINDOW {
                return Ok(response);
            }
            tokio::time::sleep(THROTTLE_RETRY_DELAY).await;
        }
    }

    async fn call_once<T: DeserializeOwned>(
        &self,
        action: &'static str,
        parameters: &Parameters,
    ) -> Result<Result<T, ApiError>, ProviderError> {
        if !self.access.may_write() && !is_read_only(self.version, action, parameters) {
            return Err(ProviderError::read_only(action));
        }

        let body =
            form_encode([("Action", action), ("Version", self.version)].into_iter().chain(pairs(parameters)));
        let request = Request::post(&self.url)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded; charset=utf-8");
        let response = self.send(action, request, body).await?;
        let text = String::from_utf8_lossy(response.body());
        if !response.status().is_success() {
            return Ok(Err(ApiError::parse(action, response.status(), &text)));
        }
        quick_xml::de::from_str(&text).map(Ok).map_err(|error| {
            transient_error(action, &format!("{} sent something unexpected: {error}", self.url))
        })
    }

    /// Reads a resource of a REST service such as EKS. `action` only names the call in error messages.
    ///
    /// Unlike [`Self::call`], this neither retries nor classifies errors: every error response, even a 403, is reported
    /// as transient.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        action: &'static str,
        path: &[&str],
    ) -> Result<T, ProviderError> {
        let path: Vec<String> =
            path.iter().map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect()).collect();
        let response =
            self.send(action, Request::get(format!("{}{}", self.url, path.join("/"))), String::new()).await?;

        if !response.status().is_success() {
            let body: serde_json::Value = serde_json::from_slice(response.body()).unwrap_or_default();
            let reason = ostler_provider::one_line(body["message"].as_str().unwrap_or("no reason given"));
            return Err(transient_error(action, &format!("{}: {reason}", response.status())));
        }
        serde_json::from_slice(response.body()).map_err(|error| {
            transient_error(action, &format!("{} sent something unexpected: {error}", self.url))
        })
    }

    /// Makes a `Describe…` call with `filters`, each a name and its accepted values. Returns the items of all pages.
    pub(crate) async fn describe<T: DeserializeOwned>(
        &self,
        action: &'static str,
        filters: &[(&str, &[&str])],
    ) -> Result<Vec<T>, ProviderError> {
        self.pages(action, filter_parameters(filters)).await
    }

    /// Makes a paginated EC2 call, and returns the items of all pages. Fails if there are more than [`PAGES_MAX`].
    pub(crate) async fn pages<T: DeserializeOwned>(
        &self,
        action: &'static str,
        mut parameters: Parameters,
    ) -> Result<Vec<T>, ProviderError> {
        parameters.insert("MaxResults".to_owned(), "1000".to_owned());
        let mut items = Vec::new();
        for _ in 0..PAGES_MAX {
            let page = self.call::<Page<T>>(action, &parameters).await?;
            let page = page.map_err(|api_error| api_error.to_provider_error())?;
            items.extend(page.items.item);
            match page.next_token.filter(|token| !token.is_empty()) {
                Some(token) => parameters.insert("NextToken".to_owned(), token),
                None => return Ok(items),
            };
        }
        Err(transient_error(action, "the answer has no end"))
    }

    /// Signs and sends one HTTP request.
    async fn send(
        &self,
        action: &str,
        request: http::request::Builder,
        body: String,
    ) -> Result<http::Response<Vec<u8>>, ProviderError> {
        let digest = hash::hex_sha256(&Ring, body.as_bytes());
        let digest = digest.map_err(|error| transient_error(action, &error.to_string()))?;
        let request = request.header("x-amz-content-sha256", digest).body(());
        let (mut head, ()) =
            request.map_err(|error| transient_error(action, &error.to_string()))?.into_parts();
        // The signer loads the credentials on demand, so every signing error is reported as missing credentials.
        self.signer.sign(&mut head, None).await.map_err(|error| {
            let message = format!(
                "no AWS credentials found: {error}{}. docs/providers/aws.md says where Ostler looks",
                root_cause(&error)
            );
            ProviderError::new(FailureClass::Denied, "OSTLER-P821", message)
        })?;

        let response =
            self.client.send(Request::from_parts(head, body.into_bytes()), RESPONSE_BYTES_MAX).await;
        response.map_err(|error| transient_error(action, &format!("no answer from {}: {error}", self.url)))
    }
}

/// Whether a read-only client may make the call. Only EC2 supports `DryRun`; Auto Scaling would ignore the parameter.
fn is_read_only(version: &str, action: &str, parameters: &Parameters) -> bool {
    // Each service has its own API version, so the version identifies EC2.
    let is_ec2 = version == EC2.version;
    let is_dry_run = is_ec2 && parameters.get("DryRun").is_some_and(|value| value == "true");
    is_dry_run || action.starts_with("Describe")
}

fn pairs(parameters: &Parameters) -> impl Iterator<Item = (&str, &str)> {
    parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

fn form_encode<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// A SHA-256 hash of `parameters`, in hexadecimal.
pub(crate) fn fingerprint(parameters: &Parameters) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, form_encode(pairs(parameters)).as_bytes());
    digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Encodes filters as the parameters `Filter.N.Name` and `Filter.N.Value.M`.
fn filter_parameters(filters: &[(&str, &[&str])]) -> Parameters {
    let mut parameters = Parameters::new();
    for (n, (name, values)) in (1..).zip(filters) {
        parameters.insert(format!("Filter.{n}.Name"), (*name).to_owned());
        for (m, value) in (1..).zip(*values) {
            parameters.insert(format!("Filter.{n}.Value.{m}"), (*value).to_owned());
        }
    }
    parameters
}

/// The innermost source of `error` as a suffix for a message, cut off at 300 characters. Empty if there is no source.
fn root_cause(error: &dyn Error) -> String {
    let root = std::iter::successors(error.source(), |error| (**error).source()).last();
    root.map(|root| format!(": {root}")).unwrap_or_default().chars().take(300).collect()
}

fn transient_error(action: &str, reason: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", format!("{action}: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_client_allows_only_describe_and_dry_run() {
        let dry_run = Parameters::from([("DryRun".to_owned(), "true".to_owned())]);
        assert!(is_read_only(AUTO_SCALING.version, "DescribeAutoScalingGroups", &Parameters::new()));
        assert!(is_read_only(EC2.version, "RunInstances", &dry_run));
        assert!(!is_read_only(EC2.version, "RunInstances", &Parameters::new()));
        assert!(!is_read_only(AUTO_SCALING.version, "SetDesiredCapacity", &dry_run));
    }
}
