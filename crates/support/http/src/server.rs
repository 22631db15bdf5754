//! Accepting connections and serving requests on them.

use crate::access::{Caller, Secured};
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

/// For a TLS handshake. A Polars scheduler gives up after 5 s.
const HANDSHAKE: Duration = Duration::from_secs(5);
/// For the head of a request, and for a connection without requests.
const IDLE: Duration = Duration::from_secs(10);
/// For requests that are still running when their connection or the server closes.
const CLOSING: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Concurrent requests on one HTTP/2 connection.
const STREAMS_MAX: u32 = 256;
/// Unread bytes that one HTTP/2 connection may send ahead.
const WINDOW_BYTES: u32 = 128 * 1024;
/// An HTTP/2 client with a long-lived stream is pinged this often, to notice when it is gone.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// After a failed `accept`, because the next one would most likely fail too.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves until `shutdown` is ready, then gives running requests a moment to finish. New connections use TLS if `tls`
/// says so at that moment. Requests carry their [`Caller`] as an extension.
pub async fn serve(
    listener: TcpListener,
    limit: Arc<ConnectionLimit>,
    tls: impl Fn() -> Option<Arc<Tls>>,
    router: Router,
    shutdown: impl Future<Output = ()>,
) {
    let stop = CancellationToken::new();
    let mut open = JoinSet::new(); // dropped with this future, and every connection with it
    let mut shutdown = pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = &mut shutdown => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                let connection = limit.add(peer.ip());
                let (tls, router, stop) = (tls(), router.clone(), stop.clone());
                open.spawn(async move {
                    let served = serve_stream(stream, tls, &connection, router, stop);
                    connection.displaced.run_until_cancelled(served).await;
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
        while open.try_join_next().is_some() {}
    }
    drop(listener);
    stop.cancel();
    let _ = timeout(CLOSING, async { while open.join_next().await.is_some() {} }).await;
}

async fn serve_stream(
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    connection: &Arc<Connection>,
    router: Router,
    stop: CancellationToken,
) {
    let _ = stream.set_nodelay(true);
    let caller = |secured| Caller { address: connection.address, secured };
    let Some(tls) = tls else {
        return serve_http(Stream::new(stream), caller(Secured::Plain), connection, router, stop).await;
    };
    match timeout(HANDSHAKE, tls.accept(stream)).await {
        Ok(Ok(stream)) => serve_http(stream, caller(tls.secured()), connection, router, stop).await,
        Ok(Err(error)) => tracing::debug!(peer = %connection.address, %error, "TLS handshake failed"),
        Err(_) => tracing::debug!(peer = %connection.address, "TLS handshake timed out"),
    }
}

async fn serve_http<IO>(
    io: IO,
    caller: Caller,
    connection: &Arc<Connection>,
    router: Router,
    stop: CancellationToken,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let refused = CancellationToken::new();
    let answer = service_fn(|request: Request<Incoming>| {
        let (running, refused, version) = (connection.begin(), refused.clone(), request.version());
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(caller);
        let response = router.clone().oneshot(request);
        async move {
            let mut response = response.await?;
            // Other requests on the same connection may come from other clients of a proxy.
            if response.extensions().get::<Disconnect>().is_some() && running.is_only() {
                match version {
                    Version::HTTP_2 => refused.cancel(),
                    _ => drop(response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"))),
                }
            }
            // The request is running until its answer has been sent.
            Ok::<_, Infallible>(response.map(|body| {
                body.map_frame(move |frame| {
                    let _running = &running;
                    frame
                })
            }))
        }
    });
    let http = http();
    let mut served = pin!(http.serve_connection(TokioIo::new(io), answer));
    let end = async {
        tokio::select! {
            () = connection.idle(IDLE) => {}
            () = refused.cancelled() => {}
            () = stop.cancelled() => {}
        }
    };
    let ended = tokio::select! {
        ended = served.as_mut() => ended,
        () = end => {
            served.as_mut().graceful_shutdown();
            timeout(CLOSING, served).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = ended {
        tracing::debug!(peer = %caller.address, %error, "a connection failed");
    }
}

fn http() -> auto::Builder<TokioExecutor> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new()).header_read_timeout(IDLE).max_buf_size(HEAD_BYTES_MAX);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    http
}
