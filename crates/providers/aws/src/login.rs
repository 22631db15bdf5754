//! Where AWS's credentials come from.

mod sources;

pub(crate) use sources::Sources;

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

const ANSWER_MAX: u64 = 1 << 20;
/// Credentials are renewed two minutes before they expire, so this is once a minute.
const KEYS_LAST: Duration = Duration::from_secs(180);

/// Signs calls to a service. The credentials are looked up when they are first needed, and again before they expire. `client` fetches them where
/// they come from a service, such as the instance's own metadata.
pub(crate) fn signer(
    client: Client,
    service: &str,
    region: &str,
    profile: Option<&str>,
    sources: Sources,
) -> std::result::Result<Signer<Credential>, ProviderError> {
    // Keys in the environment count more than a profile there.
    let of_environment = std::env::var("AWS_PROFILE").ok().filter(|name| !name.is_empty());
    let of_environment = of_environment.filter(|_| std::env::var_os("AWS_ACCESS_KEY_ID").is_none());
    profile.or(of_environment.as_deref()).map_or(Ok(()), exists)?;

    // A web identity takes its endpoint from the profile, which only this variable can name.
    let mut variables = StaticEnv { home_dir: OsEnv.home_dir(), envs: OsEnv.vars() };
    if let Some(profile) = profile {
        variables.envs.insert("AWS_PROFILE".to_owned(), profile.to_owned());
    }

    let context = Context::new()
        .with_crypto(Ring)
        .with_env(variables)
        .with_file_read(TokioFileRead)
        .with_http_send(Web(client))
        .with_command_execute(Programs);
    Ok(Signer::new(context, Expiring(sources), RequestSigner::new(service, region)))
}

/// With a misspelled profile, the search would go on to the role of the instance, which may be in another account.
fn exists(profile: &str) -> std::result::Result<(), ProviderError> {
    let has_section = |(variable, usual): (&str, &str)| {
        let file = std::env::var(variable).unwrap_or_else(|_| usual.to_owned());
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

/// Has keys that never expire read again now and then, because people rotate them.
#[derive(Debug)]
struct Expiring<P>(P);

impl<P: ProvideCredential<Credential = Credential>> ProvideCredential for Expiring<P> {
    type Credential = Credential;

    async fn provide_credential(&self, context: &Context) -> Result<Option<Credential>> {
        let mut credential = self.0.provide_credential(context).await?;
        if let Some(credential) = &mut credential {
            credential.expires_in.get_or_insert_with(|| Timestamp::now() + KEYS_LAST);
        }
        Ok(credential)
    }
}

/// The cryptography that TLS uses already.
#[derive(Debug)]
pub(crate) struct Ring;

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        sized(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input).as_ref())
    }
    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        sized(digest::digest(&digest::SHA256, input).as_ref())
    }
    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        sized(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input).as_ref())
    }
    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        sized(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input).as_ref())
    }
}

fn sized<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| Error::unexpected("a digest of another length"))
}

#[derive(Debug)]
struct Web(Client);

impl HttpSend for Web {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let answer = self.0.send(request.map(|body| body.to_vec()), ANSWER_MAX).await;
        Ok(answer.map_err(Error::unexpected)?.map(Bytes::from))
    }
}

/// For profiles with a `credential_process`.
#[derive(Debug)]
struct Programs;

impl CommandExecute for Programs {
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
        let error = exists("no-such-profile").expect_err("it is misspelled");
        assert!(error.message.starts_with("there is no AWS profile `no-such-profile`"), "{error}");
    }

    #[tokio::test]
    async fn keys_are_read_again() {
        let keys = Expiring(StaticCredentialProvider::new("a", "b"));
        let found = keys.provide_credential(&Context::new().with_crypto(Ring)).await.expect("there are keys");
        assert!(found.and_then(|keys| keys.expires_in).is_some());
    }
}
