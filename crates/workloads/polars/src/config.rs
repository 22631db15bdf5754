//! The settings of a Polars workload: its scaling service's listeners and access rules, and its readiness probe.

use crate::error::PolarsError;
use ostler_http::{FileError, IpNet, Reloadable, TlsFiles, Token};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The settings of one Polars workload.
#[derive(Debug, Clone)]
pub struct Config {
    /// The REST API. `None` disables it.
    pub rest: Option<Rest>,
    /// The listen address of the gRPC API, which may be the same as that of REST. `None` disables it.
    pub grpc: Option<SocketAddr>,
    /// The server's certificate and key. `None` serves plain HTTP.
    pub tls: Option<TlsFiles>,
    /// The bearer token that callers must send, which is reloaded when its file changes.
    pub token: Option<Arc<Reloadable<Token>>>,
    /// Networks that may connect. Empty means all.
    pub networks: Vec<IpNet>,
    /// Host names of the service. Callers without credentials may use no other names, except for IP addresses and
    /// `localhost`.
    pub host_names: Vec<String>,
    /// Allows listening on an address other than loopback without any access rule.
    pub insecure: bool,
    /// The maximum size of a request body.
    pub max_body_bytes: usize,
    /// The readiness probe for workers.
    pub probe: Probe,
}

/// The settings of the REST API.
#[derive(Clone)]
pub struct Rest {
    /// The listen address.
    pub listen: SocketAddr,
    /// The base path of the API's routes: empty, or for example `/analytics`.
    pub path: Arc<Reloadable<String>>,
    /// Whether the base path is a secret that only the scheduler knows. It then serves as a credential.
    pub secret: bool,
}

impl Rest {
    /// Serves REST under the secret base path in `file`, which is reloaded when the file changes.
    ///
    /// # Errors
    /// The file cannot be read, or does not contain a valid path.
    pub fn secret(listen: SocketAddr, file: PathBuf) -> Result<Self, PolarsError> {
        let path = Reloadable::from_files(vec![file.clone()], move |contents| {
            let text = contents.first().map(|content| String::from_utf8_lossy(content)).unwrap_or_default();
            parse_secret_path(&text)
                .ok_or_else(|| FileError { file: file.clone(), reason: INVALID_SECRET_PATH.to_owned() })
        });
        Ok(Self { listen, path: path?, secret: true })
    }
}

const INVALID_SECRET_PATH: &str =
    "it must contain one path of at least 16 letters, digits, `-`, `_`, `.` and `~`";

/// Validates the content of a secret path file, and returns the path with a leading slash.
fn parse_secret_path(text: &str) -> Option<String> {
    let path = text.trim().trim_matches('/');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.~".contains(c);
    (path.len() >= 16 && path.chars().all(is_allowed)).then(|| format!("/{path}"))
}

impl fmt::Debug for Rest {
    /// Redacts a secret path.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.get();
        let path = if self.secret { "(secret)" } else { path.as_str() };
        f.debug_struct("Rest").field("listen", &self.listen).field("path", &path).finish()
    }
}

/// A readiness probe, which determines whether a worker counts as available.
#[derive(Debug, Clone)]
pub struct Probe {
    /// The check to run.
    pub kind: ProbeKind,
    /// The time between probes of a ready worker. Workers that are not ready yet are probed more often.
    pub interval: Duration,
    /// A probe that takes longer than this counts as failed.
    pub timeout: Duration,
}

/// The condition under which a readiness probe succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeKind {
    /// The provider lists the machine as running.
    Running,
    /// This port accepts connections.
    Tcp(u16),
    /// A GET of this path on this port returns a 2xx status.
    Http(u16, String),
    /// This program exits with 0. It gets the worker's name and address as environment variables.
    Command(Vec<String>),
}
