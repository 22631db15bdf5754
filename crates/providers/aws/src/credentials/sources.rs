//! The chain of AWS credential sources. The first source that yields credentials is used until Ostler restarts.
//!
//! Falling back to a later source would be dangerous, because it may belong to another account. Ostler would not find
//! its machines there, and would launch all of them again.

use reqsign_aws_v4::{
    AssumeRoleWithWebIdentityCredentialProvider, Credential, DefaultCredentialProvider,
    ECSCredentialProvider, EnvCredentialProvider, IMDSv2CredentialProvider, ProcessCredentialProvider,
};
use reqsign_core::{Context, Error, ProvideCredential, ProvideCredentialDyn, Result};
use std::sync::{Arc, OnceLock};

/// The credential sources, in the order in which they are tried.
#[derive(Debug, Clone)]
pub(crate) struct CredentialSources {
    all: Arc<[Source]>,
    /// The index of the first source that yielded credentials. Shared between clones.
    chosen: Arc<OnceLock<usize>>,
}

#[derive(Debug)]
struct Source {
    /// The name of the source in error messages.
    name: &'static str,
    provider: Box<dyn ProvideCredentialDyn<Credential = Credential>>,
}

impl Source {
    fn new(name: &'static str, provider: impl ProvideCredential<Credential = Credential>) -> Self {
        Self { name, provider: Box::new(provider) }
    }

    /// Loads the source's credentials. Returns `None` if the source is not configured.
    async fn load(&self, context: &Context) -> Result<Option<Credential>> {
        let result = self.provider.provide_credential_dyn(context).await;
        result.map_err(|error| Error::unexpected(format!("{} failed", self.name)).with_source(error))
    }
}

impl CredentialSources {
    pub(crate) fn new(profile: Option<&str>) -> Self {
        let mut files =
            DefaultCredentialProvider::builder().no_env().no_web_identity().no_process().no_ecs().no_imds();
        let mut process = ProcessCredentialProvider::new();

        let mut all = Vec::new();
        // A profile in Ostler's configuration takes precedence over keys in the environment.
        if let Some(profile) = profile {
            files = files.with_profile(profile);
            process = process.with_profile(profile);
        } else {
            all.push(Source::new("the environment", EnvCredentialProvider::new()));
        }

        all.extend([
            Source::new("the profile", files.build()),
            Source::new("the web identity", AssumeRoleWithWebIdentityCredentialProvider::new()),
            Source::new("the profile's `credential_process`", process),
            Source::new("the container's endpoint", ECSCredentialProvider::new()),
            Source::new("the instance metadata service", IMDSv2CredentialProvider::new()),
        ]);
        Self { all: all.into(), chosen: Arc::default() }
    }
}

impl ProvideCredential for CredentialSources {
    type Credential = Credential;

    async fn provide_credential(&self, context: &Context) -> Result<Option<Credential>> {
        if let Some(&chosen) = self.chosen.get() {
            let source = &self.all[chosen];
            let message = format!("{} no longer has any; restart Ostler to use another source", source.name);
            return source.load(context).await?.map(Some).ok_or_else(|| Error::config_invalid(message));
        }

        for (index, source) in self.all.iter().enumerate() {
            // A concurrent call may have chosen another source meanwhile.
            if let Some(credential) = source.load(context).await?
                && *self.chosen.get_or_init(|| index) == index
            {
                return Ok(Some(credential));
            }
        }
        Err(Error::config_invalid("no source is configured"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credentials::{CommandRunner, Ring};
    use bytes::Bytes;
    use http::{Request, Response};
    use reqsign_core::{FileRead, HttpSend, StaticEnv};

    const KEYS: &str = "aws_access_key_id = PROFILE\naws_secret_access_key = secret";

    /// A container with a role, and with these lines in the profile `workers`.
    #[derive(Debug)]
    struct Container(&'static str);

    impl FileRead for Container {
        async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
            let text = format!("[profile workers]\nregion = eu-central-1\n{}", self.0);
            Ok(if path == "/config" { text.into() } else { Vec::new() })
        }
    }

    impl HttpSend for Container {
        async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
            if request.uri().path() != "/role" {
                return Err(Error::unexpected("no answer"));
            }
            let role = serde_json::json!({
                "AccessKeyId": "CONTAINER", "SecretAccessKey": "secret", "Token": "token",
                "Expiration": "2100-01-01T00:00:00Z",
            });
            Ok(Response::new(role.to_string().into()))
        }
    }

    /// The id of the key that is found, or the error.
    async fn found(sources: &CredentialSources, profile: &'static str, variables: &[(&str, &str)]) -> String {
        let usual =
            [("AWS_CONFIG_FILE", "/config"), ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/role")];
        let envs = usual.iter().chain(variables).map(|&(name, value)| (name.into(), value.into())).collect();
        let context = Context::new()
            .with_crypto(Ring)
            .with_env(StaticEnv { home_dir: Some("/home".into()), envs })
            .with_file_read(Container(profile))
            .with_http_send(Container(profile))
            .with_command_execute(CommandRunner);

        match sources.provide_credential(&context).await {
            Ok(credential) => credential.expect("a credential").access_key_id,
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test]
    async fn a_source_that_fails_ends_the_search() {
        let sources = CredentialSources::new(Some("workers"));
        let web_identity =
            [("AWS_ROLE_ARN", "arn:aws:iam::1:role/r"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
        let broken_endpoint = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/broken")];

        assert_eq!(
            found(&sources, "credential_process = false", &[]).await,
            "the profile's `credential_process` failed"
        );
        assert_eq!(found(&sources, "", &web_identity).await, "the web identity failed");
        assert_eq!(found(&sources, "", &broken_endpoint).await, "the container's endpoint failed");
        assert_eq!(found(&sources, "", &[]).await, "CONTAINER");
    }

    #[tokio::test]
    async fn the_first_source_that_worked_stays() {
        let sources = CredentialSources::new(Some("workers"));
        assert_eq!(found(&sources.clone(), KEYS, &[]).await, "PROFILE");
        assert!(found(&sources, "", &[]).await.starts_with("the profile no longer has any"));
        assert_eq!(found(&sources, KEYS, &[]).await, "PROFILE");

        let sources = CredentialSources::new(Some("workers"));
        assert_eq!(found(&sources, "", &[]).await, "CONTAINER");
        assert_eq!(found(&sources, KEYS, &[]).await, "CONTAINER");
    }
}
