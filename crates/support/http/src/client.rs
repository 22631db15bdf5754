//! An HTTP client for Ostler's calls to other services.

use crate::reload::FileError;
use crate::tls::crypto_provider;
use axum::http::{Request, Response};
use std::path::Path;
use std::time::Duration;
use ureq::Agent;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

/// An HTTP and HTTPS client with a timeout. It never follows redirects, so a token cannot leak to another host.
#[derive(Debug, Clone)]
pub struct Client(Agent);

impl Client {
    /// Creates a client that trusts the system's certificate authorities, or only those in `ca_file` (PEM). It uses the
    /// proxy of the environment (`$HTTPS_PROXY`, `$NO_PROXY`). `timeout` limits each whole request.
    ///
    /// # Errors
    /// If `ca_file` cannot be read or holds no certificate.
    pub fn new(timeout: Duration, ca_file: Option<&Path>) -> Result<Self, FileError> {
        let roots = ca_file.map_or(Ok(RootCerts::PlatformVerifier), read_root_certificates)?;
        let tls =
            TlsConfig::builder().root_certs(roots).unversioned_rustls_crypto_provider(crypto_provider());
        let config = Agent::config_builder()
            .timeout_global(Some(timeout))
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .tls_config(tls.build());
        Ok(Self(config.build().into()))
    }

    /// Sends a request and reads the whole response, whatever its status.
    ///
    /// # Errors
    /// There is no response, or its body has more than `bytes_max` bytes.
    pub async fn send(&self, request: Request<Vec<u8>>, bytes_max: u64) -> Result<Response<Vec<u8>>, String> {
        let agent = self.0.clone();
        let call = move || {
            let (head, mut body) = agent.run(request)?.into_parts();
            let body = body.with_config().limit(bytes_max).read_to_vec()?;
            Ok(Response::from_parts(head, body))
        };
        // `ureq` blocks, so it must not run on an async worker thread.
        let result = tokio::task::spawn_blocking(call).await.map_err(|error| error.to_string())?;
        result.map_err(|error| match error {
            ureq::Error::Io(error) => error.to_string(),
            error => error.to_string(),
        })
    }
}

/// Reads the certificates in a PEM file, and skips its other or malformed items. Fails if there is no certificate.
fn read_root_certificates(file: &Path) -> Result<RootCerts, FileError> {
    let pem = std::fs::read(file).map_err(|error| FileError::new(file, error))?;
    let mut certificates = Vec::new();
    for item in parse_pem(&pem) {
        if let Ok(PemItem::Certificate(certificate)) = item {
            certificates.push(certificate);
        }
    }
    if certificates.is_empty() {
        return Err(FileError::new(file, "it contains no PEM certificate"));
    }
    Ok(RootCerts::from(certificates))
}
