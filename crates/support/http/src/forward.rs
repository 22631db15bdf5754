//! Passes a request on to another server.

use axum::body::Body;
use axum::http::header::{CONNECTION, HOST, TRANSFER_ENCODING};
use axum::http::{Request, Response, Version};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use std::net::SocketAddr;
use std::time::Duration;

const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// A stream from a host that has disappeared ends after a few unanswered probes.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const UNANSWERED_PROBES_MAX: u32 = 2;

/// Sends a request to `server` with its own headers, and adds no credentials. The body of the answer is streamed.
///
/// # Errors
/// Why the answer has not begun within `patience`.
pub async fn forward(
    mut request: Request<Body>,
    server: SocketAddr,
    patience: Duration,
) -> Result<Response<Body>, String> {
    // HTTP/2 has the host in the URL, which is replaced here. The server compares it with the `Origin`.
    if let Some(host) = request.uri().authority().and_then(|host| host.as_str().parse().ok()) {
        request.headers_mut().insert(HOST, host);
    }
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let url = format!("http://{server}{path}").parse().map_err(|_| "the path is not valid".to_owned())?;
    *request.uri_mut() = url;
    *request.version_mut() = Version::HTTP_11;

    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT_WITHIN));
    connector.set_keepalive(Some(KEEP_ALIVE));
    connector.set_keepalive_interval(Some(KEEP_ALIVE));
    connector.set_keepalive_retries(Some(UNANSWERED_PROBES_MAX));
    let client = Client::builder(TokioExecutor::new()).build(connector);

    let mut response = match tokio::time::timeout(patience, client.request(request)).await {
        Ok(Ok(response)) => response.map(Body::new),
        Ok(Err(error)) if error.is_connect() => return Err(format!("{server} cannot be reached")),
        Ok(Err(_)) => return Err(format!("the connection to {server} broke")),
        Err(_) => return Err(format!("{server} did not answer within {} s", patience.as_secs())),
    };
    for name in [CONNECTION, TRANSFER_ENCODING] {
        response.headers_mut().remove(name);
    }
    Ok(response)
}
