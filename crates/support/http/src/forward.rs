//! A minimal reverse proxy, with which a standby replica of Ostler forwards an API request to the leader.

use axum::body::Body;
use axum::http::header::{CONNECTION, HOST, TRANSFER_ENCODING};
use axum::http::{Request, Response, Version};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use std::net::SocketAddr;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval of TCP keep-alive probes, which end a stream from a host that has disappeared.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const UNANSWERED_PROBES_MAX: u32 = 2;

/// Sends a request to `server` with its original headers, and adds no credentials. The response body is streamed.
///
/// # Errors
/// The connection fails, or the response does not begin within `timeout`.
pub async fn forward(
    mut request: Request<Body>,
    server: SocketAddr,
    timeout: Duration,
) -> Result<Response<Body>, String> {
    // In HTTP/2, the original host is only in the URL, which is replaced below. The server needs it to check `Origin`.
    if let Some(host) = request.uri().authority().and_then(|host| host.as_str().parse().ok()) {
        request.headers_mut().insert(HOST, host);
    }
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let url = format!("http://{server}{path}").parse().map_err(|_| "the path is not valid".to_owned())?;
    *request.uri_mut() = url;
    *request.version_mut() = Version::HTTP_11;

    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    connector.set_keepalive(Some(KEEP_ALIVE));
    connector.set_keepalive_interval(Some(KEEP_ALIVE));
    connector.set_keepalive_retries(Some(UNANSWERED_PROBES_MAX));
    let client = Client::builder(TokioExecutor::new()).build(connector);

    let mut response = match tokio::time::timeout(timeout, client.request(request)).await {
        Ok(Ok(response)) => response.map(Body::new),
        Ok(Err(error)) if error.is_connect() => return Err(format!("{server} cannot be reached")),
        Ok(Err(_)) => return Err(format!("the connection to {server} broke")),
        Err(_) => return Err(format!("{server} did not answer within {} s", timeout.as_secs())),
    };

    // These hop-by-hop headers apply only to the connection to `server`.
    for name in [CONNECTION, TRANSFER_ENCODING] {
        response.headers_mut().remove(name);
    }
    Ok(response)
}
