//! A proxy in front of the real API server that fails as an overloaded control plane or a bad network does.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use kube::Client;
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::WatchStream;

/// How long a busy API server queues a request before it refuses.
const QUEUED: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// The request succeeds after this time.
    Delay(Duration),
    SlowThrottling,
    Hang,
    /// The request takes effect, but the client gets a 504.
    LostAnswer,
    Forbidden,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) symptom: Symptom,
    /// It affects the paths that contain this.
    pub(crate) path: &'static str,
    /// Watches end with a 410, so the symptom meets the lists that follow.
    pub(crate) expires_watches: bool,
}

#[derive(Clone)]
pub(crate) struct Proxy {
    pub(crate) upstream: Client,
    pub(crate) fault: watch::Receiver<Option<Fault>>,
    /// Requests that it always passes on.
    pub(crate) spares: fn(&Request) -> bool,
}

impl Proxy {
    /// Starts to listen, and writes a kubeconfig that leads here.
    pub(crate) async fn start(self, kubeconfig: &Path) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let server = format!("http://{}", listener.local_addr().expect("an address"));
        let file = json!({
            "current-context": "proxy",
            "contexts": [{"name": "proxy", "context": {"cluster": "proxy"}}],
            "clusters": [{"name": "proxy", "cluster": {"server": server}}],
        });
        std::fs::write(kubeconfig, file.to_string()).expect("a file");

        let router = Router::new().fallback(answer).with_state(self);
        tokio::spawn(async move { axum::serve(listener, router).await });
    }

    async fn forward(&self, request: Request) -> Response {
        let (mut head, body) = request.into_parts();
        head.headers.remove(header::HOST);
        let Ok(body) = to_bytes(body, usize::MAX).await else {
            return StatusCode::BAD_REQUEST.into_response();
        };

        match self.upstream.send(Request::from_parts(head, body.into())).await {
            Ok(response) => response.map(Body::new),
            Err(_) => StatusCode::BAD_GATEWAY.into_response(),
        }
    }

    /// Passes a watch on until a fault begins that affects it.
    async fn forward_watch(self, request: Request) -> Response {
        let path = request.uri().path().to_owned();
        let (head, body) = self.forward(request).await.into_parts();

        let chunks = body.into_data_stream().map(Some).chain(tokio_stream::once(None));
        let cuts =
            WatchStream::new(self.fault).filter(move |fault| fault.is_some_and(|it| path.contains(it.path)));
        let until_cut = chunks.merge(cuts.map(|_| None)).map_while(|chunk| chunk);
        Response::from_parts(head, Body::from_stream(until_cut))
    }
}

pub(crate) fn is_watch(request: &Request) -> bool {
    request.uri().query().is_some_and(|query| query.contains("watch=true"))
}

async fn answer(State(proxy): State<Proxy>, request: Request) -> Response {
    if (proxy.spares)(&request) {
        return proxy.forward(request).await;
    }

    let fault = proxy.fault.borrow().filter(|fault| request.uri().path().contains(fault.path));
    let fault = match fault {
        None if is_watch(&request) => return proxy.forward_watch(request).await,
        None => return proxy.forward(request).await,
        Some(fault) => fault,
    };
    if fault.expires_watches && is_watch(&request) {
        let expired = json!({"kind": "Status", "status": "Failure", "code": 410, "reason": "Expired"});
        return format!("{}\n", json!({"type": "ERROR", "object": expired})).into_response();
    }

    match fault.symptom {
        Symptom::Delay(delay) => {
            tokio::time::sleep(delay).await;
            proxy.forward(request).await
        }
        Symptom::SlowThrottling => {
            tokio::time::sleep(QUEUED).await;
            (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "8")], "overloaded").into_response()
        }
        Symptom::Hang => std::future::pending().await,
        Symptom::LostAnswer => {
            proxy.forward(request).await;
            StatusCode::GATEWAY_TIMEOUT.into_response()
        }
        Symptom::Forbidden => (StatusCode::FORBIDDEN, "not allowed").into_response(),
    }
}
