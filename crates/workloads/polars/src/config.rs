//! What the service is told.

use crate::error::PolarsError;
use ostler_http::{FileError, Followed, IpNet, TlsFiles, Token};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// One scaling service.
#[derive(Debug, Clone)]
pub struct Config {
    /// REST, unless it is off.
    pub rest: Option<Rest>,
    /// The address of gRPC, unless it is off. May be REST's address.
    pub grpc: Option<SocketAddr>,
    /// The server's certificate, unless it serves plain HTTP.
    pub tls: Option<TlsFiles>,
    /// The token that callers must send.
    pub token: Option<Arc<Followed<Token>>>,
    /// Networks that may connect. Empty means all.
    pub networks: Vec<IpNet>,
    /// Host names of the service. Callers without credentials may use no other names, except for IP addresses and
    /// `localhost`.
    pub host_names: Vec<String>,
    /// Allows other hosts to connect although no access rule is set.
    pub insecure: bool,
    /// The largest request.
    pub max_body_bytes: usize,
    /// When a worker is ready.
    pub probe: Probe,
}

/// REST.
#[derive(Clone)]
pub struct Rest {
    /// Where it listens.
    pub listen: SocketAddr,
    /// What comes before the paths of the specification: nothing, or for example `/analytics`.
    pub path: Arc<Followed<String>>,
    /// Only the scheduler knows the path, so it protects the service like a token.
    pub secret: bool,
}

impl Rest {
    /// REST below the secret path in this file, also after the file changes.
    ///
    /// # Errors
    /// If there is no such path in the file now.
    pub fn secret(listen: SocketAddr, file: PathBuf) -> Result<Self, PolarsError> {
        let path = Followed::start(vec![file.clone()], move |contents| {
            let text = contents.first().map(|content| String::from_utf8_lossy(content)).unwrap_or_default();
            secret_path(&text).ok_or_else(|| FileError { file: file.clone(), reason: SECRET_PATH.to_owned() })
        });
        Ok(Self { listen, path: path?, secret: true })
    }
}

const SECRET_PATH: &str = "it must contain one path of at least 16 letters, digits, `-`, `_`, `.` and `~`";

fn secret_path(text: &str) -> Option<String> {
    let path = text.trim().trim_matches('/');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.~".contains(c);
    (path.len() >= 16 && path.chars().all(is_allowed)).then(|| format!("/{path}"))
}

impl fmt::Debug for Rest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.get();
        let path = if self.secret { "(secret)" } else { path.as_str() };
        f.debug_struct("Rest").field("listen", &self.listen).field("path", &path).finish()
    }
}

/// How a worker shows that it is ready.
#[derive(Debug, Clone)]
pub struct Probe {
    /// What is checked.
    pub kind: ProbeKind,
    /// How often. Workers that are not ready yet are checked more often.
    pub interval: Duration,
    /// A worker that does not answer in this time is not ready.
    pub timeout: Duration,
}

/// What is checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeKind {
    /// The provider says that the machine runs.
    Running,
    /// This port accepts connections.
    Tcp(u16),
    /// A GET of this path on this port returns a 2xx status.
    Http(u16, String),
    /// This program exits with 0. It gets the worker's name and address as environment variables.
    Command(Vec<String>),
}
