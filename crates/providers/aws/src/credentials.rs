//! Builds the request signer, and connects the `reqsign` library to Ostler's HTTP client, `ring` and subprocesses.

mod sources;

pub(crate) use sources::CredentialSources;

use bytes::Bytes;
use http::{Request, Response};
use ostler_http::Client;
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use reqsign_aws_v4::{Credential, RequestSigner};
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::time::Timestamp;
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Env, Error, HttpSend, OsEnv, ProvideCredential, Result, Signer,
    StaticEnv,
};
use reqsign_file_read_tokio::TokioFileRead;
use ring::{digest, hmac};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// The largest accepted response from a credentials endpoint, in bytes.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// The artificial lifetime of access keys without an expiry. `reqsign` renews credentials two minutes before they
/// expire, so the keys are read again once a minute.
const STATIC_KEY_LIFETIME: Duration = Duration::from_secs(180);

/// Creates the signer for one service. Credentials are loaded on first use, and again before they expire. `client`
/// fetches those that come over HTTP, such as from the instance metadata service.
pub(crate) fn signer(
    client: Client,
    service: &str,
    region: &str,
    profile: Option<&str>,
    sources: CredentialSources,
) -> std::result::Result<Signer<Credential>, ProviderError> {
    // Check that the profile in use exists. `AWS_PROFILE` is not in use if the environment also has keys.
    if let Some(profile) = profile {
        ensure_profile_exists(profile)?;
    } else if let Ok(profile) = std::env::var("AWS_PROFILE")
        && !profile.is_empty()
        && std::env::var_os("AWS_ACCESS_KEY_ID").is_none()
    {
        ensure_profile_exists(&profile)?;
    }

    // The web identity source reads its endpoint from the profile, and only learns the profile from this variable.
    let mut variables = StaticEnv { home_dir: OsEnv.home_dir(), envs: OsEnv.vars() };
    if let Some(profile) = profile {
        variables.envs.insert("AWS_PROFILE".to_owned(), profile.to_owned());
    }

    let context = Context::new()
        .with_crypto(Ring)
        .with_env(variables)
        .with_file_read(TokioFileRead)
        .with_http_send(HttpSender(client))
        .with_command_execute(CommandRunner);
    Ok(Signer::new(context, Expiring(sources), RequestSigner::new(service, region)))
}

/// Fails unless AWS's configuration files define `profile`. With a misspelled profile, the search for credentials would
/// fall through to the instance's role, which may belong to another account.
fn ensure_profile_exists(profile: &str) -> std::result::Result<(), ProviderError> {
    let has_section = |(variable, default_path): (&str, &str)| {
        let file = std::env::var(variable).unwrap_or_else(|_| default_path.to_owned());
        let home = std::env::home_dir().unwrap_or_default();
        let file = file.strip_prefix("~/").map_or_else(|| PathBuf::from(&file), |rest| home.join(rest));
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let mut sections = text.lines().filter_map(|line| line.trim().strip_prefix('[')?.split_once(']'));
        sections.any(|(name, _)| name.trim_start_matches("profile ").trim().trim_matches('"') == profile)
    };
    let files = [("AWS_CONFIG_FILE", "~/.aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")];
    if profile == "default" || files.into_iter().any(has_section) {
        return Ok(());
    }
    let message = format!("there is no AWS profile `{profile}` in `~/.aws/config` or `~/.aws/credentials`");
    Err(ProviderError::new(FailureClass::Denied, "OSTLER-P821", message))
}

/// Gives long-term keys an expiry, so that rotated keys are picked up without a restart.
#[derive(Debug)]
struct Expiring<P>(P);

impl<P: ProvideCredential<Credential = Credential>> ProvideCredential for Expiring<P> {
    type Credential = Credential;

    async fn provide_credential(&self, context: &Context) -> Result<Option<Credential>> {
        let mut credential = self.0.provide_credential(context).await?;
        if let Some(credential) = &mut credential {
            credential.expires_in.get_or_insert_with(|| Timestamp::now() + STATIC_KEY_LIFETIME);
        }
        Ok(credential)
    }
}

/// Provides `reqsign` with hashes from `ring`, which TLS already depends on.
#[derive(Debug)]
pub(crate) struct Ring;

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        to_array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input).as_ref())
    }
    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        to_array(digest::digest(&digest::SHA256, input).as_ref())
    }
    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input).as_ref())
    }
    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input).as_ref())
    }
}

fn to_array<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| Error::unexpected("a digest of another length"))
}

/// Lets `reqsign` send requests with Ostler's HTTP client.
#[derive(Debug)]
struct HttpSender(Client);

impl HttpSend for HttpSender {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let response = self.0.send(request.map(|body| body.to_vec()), RESPONSE_BYTES_MAX).await;
        Ok(response.map_err(Error::unexpected)?.map(Bytes::from))
    }
}

/// Lets `reqsign` run the `credential_process` of a profile.
#[derive(Debug)]
struct CommandRunner;

impl CommandExecute for CommandRunner {
    async fn command_execute<'a>(&'a self, program: &'a str, args: &'a [&'a str]) -> Result<CommandOutput> {
        let output = Command::new(program).args(args).stdin(Stdio::null()).kill_on_drop(true).output().await;
        let output = output.map_err(|error| Error::command_unavailable(format!("{program}: {error}")))?;
        let status = output.status.code().unwrap_or(-1);
        Ok(CommandOutput { status, stdout: output.stdout, stderr: output.stderr })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reqsign_aws_v4::StaticCredentialProvider;

    #[test]
    fn a_profile_must_exist() {
        let error = ensure_profile_exists("no-such-profile").expect_err("it is misspelled");
        assert!(error.message.starts_with("there is no AWS profile `no-such-profile`"), "{error}");
    }

    #[tokio::test]
    async fn keys_are_read_again() {
        let keys = Expiring(StaticCredentialProvider::new("a", "b"));
        let found = keys.provide_credential(&Context::new().with_crypto(Ring)).await.expect("there are keys");
        assert!(found.and_then(|keys| keys.expires_in).is_some());
    }
}
