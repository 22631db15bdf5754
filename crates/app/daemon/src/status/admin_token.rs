//! Shares the admin token between replicas and operators through a Kubernetes Secret. The first replica writes a random
//! token into the Secret, and every replica copies the Secret's token to the file that its HTTP API reads.
//!
//! The Helm chart renders the Secret empty. Argo CD renders charts without access to the cluster, so a random token
//! from the chart would change with each sync. The Secret is read through the API server, because a mounted Secret is
//! up to a minute out of date.

use crate::error::DaemonError;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, PostParams};
use ostler_kube_client::{Connection, KubeError, status_code};
use ostler_model::Access;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// The key of the token in the Secret's `data`.
const SECRET_KEY: &str = "token";
/// The length of a generated token before its hex encoding.
const RANDOM_BYTES: usize = 32;
/// How often the Secret is copied to the file.
const SYNC_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of one sync. If the first one times out, Ostler starts without the Secret's token.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of the Secret that holds the admin token. Parsed from `NAMESPACE/NAME`.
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
    /// Writes the Secret's token to `file`, and keeps the file up to date in the background. Until the Secret can be
    /// read, the file holds a random token that nobody knows.
    ///
    /// # Errors
    /// There is no cluster to connect to, or the file cannot be written.
    pub async fn copy_to(self, file: PathBuf) -> Result<(), DaemonError> {
        let unusable = |why: String| DaemonError::Unusable(format!("the admin token: {why}"));
        let client = Connection::default().with_access(Access::ReadWrite).client();
        let client = client.map_err(|error| unusable(error.message))?;
        let token = random_token().map_err(|error| unusable(format!("no random numbers: {error}")))?;
        write_private(&file, &token)
            .map_err(|error| unusable(format!("cannot write {}: {error}", file.display())))?;

        let secrets = Api::namespaced(client, &self.namespace);
        let mut syncer = TokenSyncer { secrets, name: self.name, file, token, last_error: None };
        syncer.sync().await;
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(SYNC_INTERVAL).await;
                syncer.sync().await;
            }
        });
        Ok(())
    }
}

/// Keeps the token file in sync with the Secret.
struct TokenSyncer {
    secrets: Api<Secret>,
    /// The name of the Secret.
    name: String,
    file: PathBuf,
    /// The token in `file`. It is written back to a Secret that has been emptied, so that it survives a GitOps sync
    /// that replaces objects.
    token: Vec<u8>,
    /// Why the latest sync failed, so that the same error is logged only once. `None` if it succeeded.
    last_error: Option<String>,
}

impl TokenSyncer {
    /// Copies the token with a timeout, and logs a new error.
    async fn sync(&mut self) {
        let new_error = match tokio::time::timeout(SYNC_TIMEOUT, self.copy_token()).await {
            Ok(result) => result.err(),
            Err(_) => Some(format!("the API server does not answer for Secret {}", self.name)),
        };
        if new_error != self.last_error
            && let Some(error) = &new_error
        {
            tracing::warn!(error, "the admin token may be out of date, trying again");
        }
        self.last_error = new_error;
    }

    /// Writes the Secret's token to the file, if it has changed.
    async fn copy_token(&mut self) -> Result<(), String> {
        let token = self.read_or_initialize_secret().await.map_err(|error| {
            KubeError::new(&format!("use Secret {}", self.name), &error, "to get and update it").message
        })?;
        if let Some(token) = token
            && token != self.token
        {
            write_private(&self.file, &token)
                .map_err(|error| format!("cannot write {}: {error}", self.file.display()))?;
            self.token = token;
        }
        Ok(())
    }

    /// Returns the Secret's token. If the Secret has none, this replica's token is stored in it first.
    async fn read_or_initialize_secret(&self) -> Result<Option<Vec<u8>>, kube::Error> {
        let mut secret = self.secrets.get(&self.name).await?;
        if let Some(token) = token_in(&secret) {
            return Ok(Some(token));
        }

        secret.data.get_or_insert_default().insert(SECRET_KEY.to_owned(), ByteString(self.token.clone()));
        match self.secrets.replace(&self.name, &PostParams::default(), &secret).await {
            // A conflict means that another replica has just stored its token, so use that one.
            Err(error) if status_code(&error) == Some(409) => {
                Ok(token_in(&self.secrets.get(&self.name).await?))
            }
            written => Ok(token_in(&written?)),
        }
    }
}

/// The token in a Secret, without surrounding whitespace. `None` if it is missing or empty.
fn token_in(secret: &Secret) -> Option<Vec<u8>> {
    let token = secret.data.as_ref()?.get(SECRET_KEY)?.0.trim_ascii();
    (!token.is_empty()).then(|| token.to_vec())
}

/// Generates a token of [`RANDOM_BYTES`] random bytes, in hex.
fn random_token() -> Result<Vec<u8>, getrandom::Error> {
    let mut random = [0; RANDOM_BYTES];
    getrandom::fill(&mut random)?;
    Ok(random.iter().flat_map(|byte| format!("{byte:02x}").into_bytes()).collect())
}

/// Replaces a file with one that only its owner can read. The rename is atomic, so readers never see a partial token.
fn write_private(file: &Path, token: &[u8]) -> io::Result<()> {
    let temporary = file.with_extension("new");
    std::fs::File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary)?
        .write_all(token)?;
    std::fs::rename(temporary, file)
}
