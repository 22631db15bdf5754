//! Signed calls to AWS, over its query protocol.

use crate::login::{Ring, Sources, signer};
use crate::map::Page;
use crate::refusal::Refusal;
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

/// How long one call may take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// How long it may take to fetch credentials.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// For this long, a call that AWS refuses because there were too many is repeated. AWS counts the calls of each kind by themselves, so
/// others need not wait.
pub(crate) const THROTTLED: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
/// A page has 1,000 instances at most, of some kilobytes each.
const ANSWER_MAX: u64 = 64 << 20;
const PAGES_MAX: usize = 1_000;

/// What a call says, by the names of AWS's API reference.
pub(crate) type Parameters = BTreeMap<String, String>;

/// A part of AWS.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    pub(crate) version: &'static str,
    /// The environment variable with its endpoint.
    pub(crate) variable: &'static str,
}

pub(crate) const EC2: Service =
    Service { name: "ec2", version: "2016-11-15", variable: "AWS_ENDPOINT_URL_EC2" };
pub(crate) const AUTO_SCALING: Service =
    Service { name: "autoscaling", version: "2011-01-01", variable: "AWS_ENDPOINT_URL_AUTO_SCALING" };

pub(crate) const EKS: Service = Service { name: "eks", version: "", variable: "AWS_ENDPOINT_URL_EKS" };

#[derive(Debug)]
pub(crate) struct Api {
    version: &'static str,
    access: Access,
    url: String,
    client: Client,
    signer: Signer<Credential>,
}

/// Where calls go, and whose credentials they use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Location<'a> {
    pub(crate) region: &'a str,
    /// `None`: AWS's own for the region.
    pub(crate) endpoint: Option<&'a str>,
    /// `None`: the credentials of the environment.
    pub(crate) profile: Option<&'a str>,
}

impl<'a> Location<'a> {
    pub(crate) fn of(config: &'a AwsConfig) -> Self {
        let endpoint = config.endpoint.as_ref().map(|url| url.0.as_str());
        Self { region: &config.region, endpoint, profile: config.profile.as_deref() }
    }
}

impl Api {
    pub(crate) fn new(
        service: Service,
        Location { region, endpoint, profile }: Location<'_>,
        sources: &Sources,
        access: Access,
    ) -> Result<Self, ProviderError> {
        let client = |timeout| Client::new(timeout, None).map_err(|error| failed("", &error.to_string()));
        let url = crate::endpoint::url(service, region, endpoint, |name| std::env::var(name).ok());
        let signer = signer(client(LOGIN_TIMEOUT)?, service.name, region, profile, sources.clone())?;
        Ok(Self { version: service.version, access, url, client: client(TIMEOUT)?, signer })
    }

    /// What AWS answers, or its refusal.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        action: &'static str,
        parameters: &Parameters,
    ) -> Result<Result<T, Refusal>, ProviderError> {
        let began_at = Instant::now();
        loop {
            let answer = self.call_once(action, parameters).await?;
            let too_often = matches!(&answer, Err(refusal) if refusal.class() == FailureClass::Throttled);
            if !too_often || began_at.elapsed() > THROTTLED {
                return Ok(answer);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn call_once<T: DeserializeOwned>(
        &self,
        action: &'static str,
        parameters: &Parameters,
    ) -> Result<Result<T, Refusal>, ProviderError> {
        if !self.access.may_write() && !changes_nothing(self.version, action, parameters) {
            return Err(ProviderError::read_only(action));
        }

        let body = form([("Action", action), ("Version", self.version)].into_iter().chain(pairs(parameters)));
        let request = Request::post(&self.url)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded; charset=utf-8");
        let answer = self.send(action, request, body).await?;
        let text = String::from_utf8_lossy(answer.body());
        if !answer.status().is_success() {
            return Ok(Err(Refusal::read(action, answer.status(), &text)));
        }
        let read = quick_xml::de::from_str(&text);
        read.map(Ok)
            .map_err(|error| failed(action, &format!("{} sent something unexpected: {error}", self.url)))
    }

    /// Reads a resource of a service that speaks JSON, as EKS does.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        action: &'static str,
        path: &[&str],
    ) -> Result<T, ProviderError> {
        let path: Vec<String> =
            path.iter().map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect()).collect();
        let answer =
            self.send(action, Request::get(format!("{}{}", self.url, path.join("/"))), String::new()).await?;

        if !answer.status().is_success() {
            let said: serde_json::Value = serde_json::from_slice(answer.body()).unwrap_or_default();
            let why = ostler_provider::one_line(said["message"].as_str().unwrap_or("no reason given"));
            return Err(failed(action, &format!("{}: {why}", answer.status())));
        }
        serde_json::from_slice(answer.body())
            .map_err(|error| failed(action, &format!("{} sent something unexpected: {error}", self.url)))
    }

    /// The items of all pages.
    pub(crate) async fn all<T: DeserializeOwned>(
        &self,
        action: &'static str,
        filters: &[(&str, &[&str])],
    ) -> Result<Vec<T>, ProviderError> {
        self.pages(action, filtered(filters)).await
    }

    /// The same with any parameters.
    pub(crate) async fn pages<T: DeserializeOwned>(
        &self,
        action: &'static str,
        mut parameters: Parameters,
    ) -> Result<Vec<T>, ProviderError> {
        parameters.insert("MaxResults".to_owned(), "1000".to_owned());
        let mut items = Vec::new();
        for _ in 0..PAGES_MAX {
            let page = self.call::<Page<T>>(action, &parameters).await?;
            let page = page.map_err(|refusal| refusal.error())?;
            items.extend(page.items.item);
            match page.next_token.filter(|token| !token.is_empty()) {
                Some(token) => parameters.insert("NextToken".to_owned(), token),
                None => return Ok(items),
            };
        }
        Err(failed(action, "the answer has no end"))
    }

    async fn send(
        &self,
        action: &str,
        request: http::request::Builder,
        body: String,
    ) -> Result<http::Response<Vec<u8>>, ProviderError> {
        let sum = hash::hex_sha256(&Ring, body.as_bytes());
        let sum = sum.map_err(|error| failed(action, &error.to_string()))?;
        let request = request.header("x-amz-content-sha256", sum).body(());
        let (mut head, ()) = request.map_err(|error| failed(action, &error.to_string()))?.into_parts();
        self.signer.sign(&mut head, None).await.map_err(|error| {
            let message = format!(
                "no AWS credentials found: {error}{}. docs/providers/aws.md says where Ostler looks",
                cause(&error)
            );
            ProviderError::new(FailureClass::Denied, "OSTLER-P821", message)
        })?;

        let answer = self.client.send(Request::from_parts(head, body.into_bytes()), ANSWER_MAX).await;
        answer.map_err(|error| failed(action, &format!("no answer from {}: {error}", self.url)))
    }
}

/// Only EC2 has dry runs. Auto Scaling would ignore the parameter.
fn changes_nothing(version: &str, action: &str, parameters: &Parameters) -> bool {
    let is_dry_run = version == EC2.version && parameters.get("DryRun").is_some_and(|value| value == "true");
    is_dry_run || action.starts_with("Describe")
}

fn pairs(parameters: &Parameters) -> impl Iterator<Item = (&str, &str)> {
    parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

fn form<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// The same for the same parameters, and no others.
pub(crate) fn fingerprint(parameters: &Parameters) -> String {
    let sum = ring::digest::digest(&ring::digest::SHA256, form(pairs(parameters)).as_bytes());
    sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn filtered(filters: &[(&str, &[&str])]) -> Parameters {
    let mut parameters = Parameters::new();
    for (n, (name, values)) in (1..).zip(filters) {
        parameters.insert(format!("Filter.{n}.Name"), (*name).to_owned());
        let values =
            (1..).zip(*values).map(|(m, value)| (format!("Filter.{n}.Value.{m}"), (*value).to_owned()));
        parameters.extend(values);
    }
    parameters
}

/// What an error began with, if it says so.
fn cause(error: &dyn Error) -> String {
    let first = std::iter::successors(error.source(), |error| (**error).source()).last();
    first.map(|first| format!(": {first}")).unwrap_or_default().chars().take(300).collect()
}

fn failed(action: &str, why: &str) -> ProviderError {
    ProviderError::new(FailureClass::Transient, "OSTLER-P823", format!("{action}: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_only_client_only_describes_and_tries() {
        let dry_run = Parameters::from([("DryRun".to_owned(), "true".to_owned())]);
        assert!(changes_nothing(AUTO_SCALING.version, "DescribeAutoScalingGroups", &Parameters::new()));
        assert!(changes_nothing(EC2.version, "RunInstances", &dry_run));
        assert!(!changes_nothing(EC2.version, "RunInstances", &Parameters::new()));
        assert!(!changes_nothing(AUTO_SCALING.version, "SetDesiredCapacity", &dry_run));
    }
}
