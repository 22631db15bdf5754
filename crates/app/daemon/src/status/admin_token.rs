//! Keeps the admin token in a Kubernetes Secret, where all replicas and permitted operators find it.
//!
//! The chart renders the Secret empty. Argo CD renders charts without a cluster, so a random token of the chart's would
//! change with each sync. The Secret is read through the API server, because a mounted one is up to a minute late.

use crate::error::DaemonError;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, PostParams};
use ostler_kube_client::{Connection, KubeError, status};
use ostler_model::Access;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

const KEY: &str = "token";
const RANDOM_BYTES: usize = 32;
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Ostler starts without the Secret if the API server is slower than this.
const PATIENCE: Duration = Duration::from_secs(5);

/// The Secret with the admin token.
#[derive(Debug, Clone)]
pub struct AdminSecret {
    namespace: String,
    name: String,
}

impl FromStr for AdminSecret {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some((namespace, name)) if !namespace.is_empty() && !name.is_empty() && !name.contains('/') => {
                Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
            }
            _ => Err("write NAMESPACE/NAME".to_owned()),
        }
    }
}

impl AdminSecret {
    /// Writes the Secret's token to `file`, and keeps doing so in the background. Until the Secret can be read, the file
    /// has a token that nobody knows.
    ///
    /// # Errors
    /// There is no cluster to connect to, or the file cannot be written.
    pub async fn copy_to(self, file: PathBuf) -> Result<(), DaemonError> {
        let unusable = |why: String| DaemonError::Unusable(format!("the admin token: {why}"));
        let client = Connection::default().with(Access::ReadWrite).client();
        let client = client.map_err(|error| unusable(error.message))?;
        let token = random_token().map_err(|error| unusable(format!("no random numbers: {error}")))?;
        write_private(&file, &token)
            .map_err(|error| unusable(format!("cannot write {}: {error}", file.display())))?;

        let secrets = Api::namespaced(client, &self.namespace);
        let mut copier = Copier { secrets, name: self.name, file, token, failure: None };
        copier.check().await;
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                copier.check().await;
            }
        });
        Ok(())
    }
}

struct Copier {
    secrets: Api<Secret>,
    name: String,
    file: PathBuf,
    /// What the file has. An emptied Secret gets it back, so that it also survives a sync that replaces objects.
    token: Vec<u8>,
    failure: Option<String>,
}

impl Copier {
    async fn check(&mut self) {
        let failure = match tokio::time::timeout(PATIENCE, self.copy()).await {
            Ok(result) => result.err(),
            Err(_) => Some(format!("the API server does not answer for Secret {}", self.name)),
        };
        if let Some(error) = failure.as_ref().filter(|_| failure != self.failure) {
            tracing::warn!(error, "the admin token may be out of date, trying again");
        }
        self.failure = failure;
    }

    async fn copy(&mut self) -> Result<(), String> {
        let token = self.stored_token().await.map_err(|error| {
            KubeError::new(&format!("use Secret {}", self.name), &error, "to get and update it").message
        })?;
        if let Some(token) = token.filter(|token| *token != self.token) {
            write_private(&self.file, &token)
                .map_err(|error| format!("cannot write {}: {error}", self.file.display()))?;
            self.token = token;
        }
        Ok(())
    }

    /// Puts our token into the Secret if it has none.
    async fn stored_token(&self) -> Result<Option<Vec<u8>>, kube::Error> {
        let mut secret = self.secrets.get(&self.name).await?;
        if let Some(token) = token_in(&secret) {
            return Ok(Some(token));
        }

        secret.data.get_or_insert_default().insert(KEY.to_owned(), ByteString(self.token.clone()));
        match self.secrets.replace(&self.name, &PostParams::default(), &secret).await {
            // The other replica was quicker.
            Err(error) if status(&error) == Some(409) => Ok(token_in(&self.secrets.get(&self.name).await?)),
            written => Ok(token_in(&written?)),
        }
    }
}

fn token_in(secret: &Secret) -> Option<Vec<u8>> {
    let token = secret.data.as_ref()?.get(KEY)?.0.trim_ascii();
    (!token.is_empty()).then(|| token.to_vec())
}

fn random_token() -> Result<Vec<u8>, getrandom::Error> {
    let mut random = [0; RANDOM_BYTES];
    getrandom::fill(&mut random)?;
    Ok(random.iter().flat_map(|byte| format!("{byte:02x}").into_bytes()).collect())
}

/// Readers see the old token or the new one, and never a part of it.
fn write_private(file: &Path, token: &[u8]) -> io::Result<()> {
    let new = file.with_extension("new");
    std::fs::File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&new)?
        .write_all(token)?;
    std::fs::rename(new, file)
}
