//! Builds the HTTP stack of a Kubernetes client: TCP, an optional proxy, TLS and authentication.
//!
//! kube's own builder sets no TCP keep-alive, and its support for proxies rejects values of `NO_PROXY` that
//! `kubectl` accepts.

use base64::prelude::{BASE64_STANDARD, Engine};
use http::Uri;
use hyper::rt::{Read, Write};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Builder;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use percent_encoding::percent_decode_str;
use std::time::Duration;
use tower::{BoxError, Service, ServiceBuilder};

/// The interval of TCP keep-alive probes. A watch fails within 15 s if its server's host disappears.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const UNANSWERED_PROBES_MAX: u32 = 2;
const DEFAULT_SOCKS_PORT: u16 = 1080;

/// Builds a client. This blocks while a credential plug-in runs.
pub(crate) fn open(config: &Config) -> Result<Client, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_keepalive(Some(KEEP_ALIVE));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE));
    tcp.set_keepalive_retries(Some(UNANSWERED_PROBES_MAX));

    let Some(proxy) = &config.proxy_url else { return build_client(tcp, config) };
    match proxy.scheme_str().unwrap_or("http") {
        "http" => build_client(tunnel(proxy, tcp)?, config),
        "https" => build_client(tunnel(proxy, config.rustls_https_connector_with_connector(tcp)?)?, config),
        "socks5" | "socks5h" => build_client(socks(proxy, tcp)?, config),
        other => Err(format!("a proxy must use http, https or socks5, not {other}").into()),
    }
}

/// Formats the host, port and path of a URL for messages. The full URL is not shown, because it may contain a password.
pub fn address(url: &Uri) -> String {
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}{port}{}", url.host().unwrap_or_default(), url.path().trim_end_matches('/'))
}

/// A connector that tunnels through an HTTP proxy with `CONNECT`.
fn tunnel<C>(proxy: &Uri, connector: C) -> Result<Tunnel<C>, BoxError> {
    let url = format!("{}://{}", proxy.scheme_str().unwrap_or("http"), address(proxy));
    let tunnel = Tunnel::new(url.parse()?, connector);

    let Some((user, password)) = proxy_credentials(proxy) else { return Ok(tunnel) };
    let header = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
    Ok(tunnel.with_auth(header.parse()?))
}

fn socks<C>(proxy: &Uri, connector: C) -> Result<SocksV5<C>, BoxError> {
    let port = proxy.port_u16().unwrap_or(DEFAULT_SOCKS_PORT);
    let url = format!("socks5://{}:{port}", proxy.host().unwrap_or_default());
    let socks = SocksV5::new(url.parse()?, connector);

    let Some((user, password)) = proxy_credentials(proxy) else { return Ok(socks) };
    Ok(socks.with_auth(user, password))
}

/// Returns the user and the password in a proxy's URL.
fn proxy_credentials(proxy: &Uri) -> Option<(String, String)> {
    let (user_info, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    Some((decode(user), decode(password)))
}

/// Builds a client that adds TLS and the configured credentials on top of `connector`.
fn build_client<C>(connector: C, config: &Config) -> Result<Client, BoxError>
where
    C: Service<Uri, Future: Send, Error: Into<BoxError>> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin,
{
    let credentials = config.auth_layer()?;
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(connector)?);
    connector.set_connect_timeout(config.connect_timeout);

    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(credentials)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(Builder::new(TokioExecutor::new()).build::<_, Body>(connector));
    Ok(Client::new(service, &config.default_namespace))
}
