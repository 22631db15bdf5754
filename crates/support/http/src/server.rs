//! The HTTP server loop. It accepts connections, and serves a router on them with limits against slow and idle clients.

use crate::access::{Caller, SecurityLevel};
use crate::connections::{Connection, ConnectionLimit};
use crate::problem::Disconnect;
use crate::stream::Stream;
use crate::tls::Tls;
use axum::Router;
use axum::body::Body;
use axum::http::header::{CONNECTION, HeaderValue};
use axum::http::{Request, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use std::convert::Infallible;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// The time limit for a TLS handshake. It matches that of a Polars scheduler, one of the clients, which gives up after
/// 5 s.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for receiving a request's headers, and for a connection without requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long requests in flight may continue when their connection or the server closes.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// The maximum number of concurrent requests on one HTTP/2 connection.
const STREAMS_MAX: u32 = 256;
/// The HTTP/2 flow-control window: how many unread bytes one connection may send ahead.
const WINDOW_BYTES: u32 = 128 * 1024;
/// An HTTP/2 client with a long-lived stream is pinged this often, to notice when it is gone.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failed `accept`, because an immediate retry would most likely fail too.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves until `shutdown` completes, and then gives requests in flight a moment to finish. `tls` is called for each
/// new connection, and returns `None` for plain HTTP. Each request carries its [`Caller`] as an extension.
pub async fn serve(
    listener: TcpListener,
    limit: Arc<ConnectionLimit>,
    tls: impl Fn() -> Option<Arc<Tls>>,
    router: Router,
    shutdown: impl Future<Output = ()>,
) {
    let stop = CancellationToken::new();
    // If this future is dropped, the set aborts all connections.
    let mut connections = JoinSet::new();
    let mut shutdown = pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = &mut shutdown => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                let connection = limit.add(peer.ip());
                let tls = tls();
                let router = router.clone();
                let stop = stop.clone();
                connections.spawn(async move {
                    let served = serve_stream(stream, tls, &connection, router, stop);
                    // If there are too many connections, `limit` closes an old one by cancelling its `displaced` token.
                    connection.displaced.run_until_cancelled(served).await;
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }

        // Free the tasks of closed connections.
        while connections.try_join_next().is_some() {}
    }

    drop(listener);
    stop.cancel();
    let _ = timeout(SHUTDOWN_GRACE, async { while connections.join_next().await.is_some() {} }).await;
}

/// Performs the TLS handshake if there is one, and then serves the connection.
async fn serve_stream(
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    connection: &Arc<Connection>,
    router: Router,
    stop: CancellationToken,
) {
    let _ = stream.set_nodelay(true);
    let caller = |security| Caller { address: connection.address, security };
    let Some(tls) = tls else {
        return serve_http(Stream::new(stream), caller(SecurityLevel::Plain), connection, router, stop).await;
    };
    match timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
        Ok(Ok(stream)) => serve_http(stream, caller(tls.security()), connection, router, stop).await,
        Ok(Err(error)) => tracing::debug!(peer = %connection.address, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(peer = %connection.address, "TLS handshake timed out"),
    }
}

/// Serves requests until the connection closes or is idle, a handler requests a disconnect, or the server stops.
async fn serve_http<IO>(
    io: IO,
    caller: Caller,
    connection: &Arc<Connection>,
    router: Router,
    stop: CancellationToken,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let disconnect = CancellationToken::new();
    let service = service_fn(|request: Request<Incoming>| {
        let guard = connection.begin_request();
        let disconnect = disconnect.clone();
        let version = request.version();
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(caller);
        let response = router.clone().oneshot(request);
        async move {
            let mut response = response.await?;

            // Do not disconnect while other requests are in flight, because they may come from other clients of a
            // proxy.
            if response.extensions().get::<Disconnect>().is_some() && guard.is_only_request() {
                if version == Version::HTTP_2 {
                    disconnect.cancel();
                } else {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
            }

            // Move the guard into the body, so that the request is in flight until its response has been sent.
            Ok::<_, Infallible>(response.map(|body| {
                body.map_frame(move |frame| {
                    let _guard = &guard;
                    frame
                })
            }))
        }
    });

    let builder = connection_builder();
    let mut served = pin!(builder.serve_connection(TokioIo::new(io), service));
    let should_close = async {
        tokio::select! {
            () = connection.wait_until_idle(IDLE_TIMEOUT) => {}
            () = disconnect.cancelled() => {}
            () = stop.cancelled() => {}
        }
    };
    let result = tokio::select! {
        result = served.as_mut() => result,
        () = should_close => {
            served.as_mut().graceful_shutdown();
            timeout(SHUTDOWN_GRACE, served).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = result {
        tracing::debug!(peer = %caller.address, %error, "a connection failed");
    }
}

/// The HTTP/1 and HTTP/2 settings of a connection.
fn connection_builder() -> auto::Builder<TokioExecutor> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(HEADER_BYTES_MAX);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX as u32)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    http
}
