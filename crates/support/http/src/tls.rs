//! Server-side TLS with certificates from PEM files, which are reloaded when they change.

use crate::access::SecurityLevel;
use crate::reload::{FileError, Reloadable};
use crate::stream::Stream;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The first byte of a TLS connection.
const HANDSHAKE_RECORD: u8 = 22;
/// The response to a client that sends plain HTTP to a TLS port.
const PLAIN_HTTP_RESPONSE: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\n\
    this port speaks TLS: use https:// [OSTLER-L014]\n";

/// The paths of the PEM files for TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's certificate, followed by the intermediate ones.
    pub certificate: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The certificate authorities for mutual TLS. `None` means that clients need no certificate.
    pub client_ca: Option<PathBuf>,
}

/// Accepts TLS connections with the most recent certificates.
#[derive(Debug)]
pub struct Tls {
    config: Arc<Reloadable<ServerConfig>>,
    security: SecurityLevel,
}

impl Tls {
    /// Reads the files, and starts watching them for changes. This must be called in a Tokio runtime.
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn from_files(files: TlsFiles) -> Result<Arc<Self>, FileError> {
        let security =
            if files.client_ca.is_some() { SecurityLevel::Authenticated } else { SecurityLevel::Encrypted };
        let paths = [Some(&files.certificate), Some(&files.key), files.client_ca.as_ref()];
        let paths = paths.into_iter().flatten().cloned().collect();
        let config = Reloadable::from_files(paths, move |contents| server_config(&files, contents))?;
        Ok(Arc::new(Self { config, security }))
    }

    /// The security level of the connections that this accepts.
    pub const fn security(&self) -> SecurityLevel {
        self.security
    }

    /// Performs the TLS handshake. A client that sends plain HTTP gets a plain error response that explains the
    /// mistake.
    pub(crate) async fn accept(&self, tcp: TcpStream) -> io::Result<TlsStream<Stream>> {
        let mut first_byte = [0];
        let is_tls = tcp.peek(&mut first_byte).await? == 1 && first_byte[0] == HANDSHAKE_RECORD;
        let mut stream = Stream::new(tcp);
        if !is_tls {
            stream.write_all(PLAIN_HTTP_RESPONSE).await?;
            stream.shutdown().await?;
            return Err(io::Error::other("the client speaks plain HTTP"));
        }
        TlsAcceptor::from(self.config.get()).accept(stream).await
    }
}

/// The cryptography of all HTTPS clients and servers.
#[expect(deprecated, reason = "the successor, aws-lc-rs, is a large C library that every user would compile")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Builds the configuration. `contents` holds the certificate, the key and the optional client CA, in this order.
fn server_config(files: &TlsFiles, contents: &[Vec<u8>]) -> Result<ServerConfig, FileError> {
    let provider = crypto_provider();
    let content = |n: usize| contents.get(n).map_or(&[][..], Vec::as_slice);
    let chain = parse_certificates(&files.certificate, content(0))?;
    let key = PrivateKeyDer::from_pem_slice(content(1)).map_err(|error| FileError::new(&files.key, error))?;
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| FileError::new(&files.certificate, error))?;
    let builder = match &files.client_ca {
        Some(file) => builder.with_client_cert_verifier(client_verifier(file, content(2), provider)?),
        None => builder.with_no_client_auth(),
    };
    let config = builder.with_single_cert(chain, key);
    let mut config = config.map_err(|error| FileError::new(&files.certificate, error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

fn client_verifier(
    file: &Path,
    content: &[u8],
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, FileError> {
    let mut roots = RootCertStore::empty();
    for certificate in parse_certificates(file, content)? {
        roots.add(certificate).map_err(|error| FileError::new(file, error))?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
    verifier.map_err(|error| FileError::new(file, error))
}

/// Parses the PEM certificates in a file's content. Fails if there is none.
fn parse_certificates(file: &Path, content: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(content).collect();
    let parsed = parsed.map_err(|error| FileError::new(file, error))?;
    if parsed.is_empty() { Err(FileError::new(file, "it contains no certificate")) } else { Ok(parsed) }
}
