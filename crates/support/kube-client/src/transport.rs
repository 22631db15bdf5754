//! Sockets, proxies and TLS for one set of credentials.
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

/// A quiet connection is probed this often, so a watch fails within 15 s if its server's host disappears.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const UNANSWERED_PROBES_MAX: u32 = 2;
const SOCKS_PORT: u16 = 1080;

/// Builds a client. This blocks while a credential plug-in runs.
pub(crate) fn open(config: &Config) -> Result<Client, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_keepalive(Some(KEEP_ALIVE));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE));
    tcp.set_keepalive_retries(Some(UNANSWERED_PROBES_MAX));

    let Some(proxy) = &config.proxy_url else { return client_over(tcp, config) };
    match proxy.scheme_str().unwrap_or("http") {
        "http" => client_over(tunnel(proxy, tcp)?, config),
        "https" => client_over(tunnel(proxy, config.rustls_https_connector_with_connector(tcp)?)?, config),
        "socks5" | "socks5h" => client_over(socks(proxy, tcp)?, config),
        other => Err(format!("a proxy must use http, https or socks5, not {other}").into()),
    }
}

/// Returns the host, port and path of a URL. The whole URL may hold a password.
pub fn address(url: &Uri) -> String {
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}{port}{}", url.host().unwrap_or_default(), url.path().trim_end_matches('/'))
}

fn tunnel<C>(proxy: &Uri, connector: C) -> Result<Tunnel<C>, BoxError> {
    let url = format!("{}://{}", proxy.scheme_str().unwrap_or("http"), address(proxy));
    let tunnel = Tunnel::new(url.parse()?, connector);

    let Some((user, password)) = login(proxy) else { return Ok(tunnel) };
    let header = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
    Ok(tunnel.with_auth(header.parse()?))
}

fn socks<C>(proxy: &Uri, connector: C) -> Result<SocksV5<C>, BoxError> {
    let port = proxy.port_u16().unwrap_or(SOCKS_PORT);
    let url = format!("socks5://{}:{port}", proxy.host().unwrap_or_default());
    let socks = SocksV5::new(url.parse()?, connector);

    let Some((user, password)) = login(proxy) else { return Ok(socks) };
    Ok(socks.with_auth(user, password))
}

/// Returns the user and the password in a proxy's URL.
fn login(proxy: &Uri) -> Option<(String, String)> {
    let (login, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    Some((decode(user), decode(password)))
}

fn client_over<C>(connector: C, config: &Config) -> Result<Client, BoxError>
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
