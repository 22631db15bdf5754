//! Tests the server over real connections, with slow, idle and rejected clients.

use axum::Router;
use axum::response::IntoResponse;
use axum::routing::get;
use ostler_http::{ConnectionLimit, serve, with_connection_close};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(30);
const LARGE: usize = 64 << 20;
/// The preface of HTTP/2 and empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Only one test asks for `/slow`.
static SLOW_HAS_BEGUN: Notify = Notify::const_new();

/// A server that runs until the sender is dropped.
async fn start() -> (SocketAddr, oneshot::Sender<()>, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address");
    let (stop, stopped) = oneshot::channel::<()>();
    let slow = async |milliseconds| {
        sleep(Duration::from_millis(milliseconds)).await;
        "done"
    };
    let router = Router::new()
        .route("/", get(async || "here").post(async || "not read"))
        .route(
            "/slow",
            get(move || {
                SLOW_HAS_BEGUN.notify_one();
                slow(300)
            }),
        )
        .route("/slower", get(move || slow(3000)))
        .route("/large", get(async || vec![b'x'; LARGE]))
        .route("/refused", get(async || with_connection_close("no".into_response())));
    let limit = ConnectionLimit::new(100);
    let served = serve(listener, limit, || None, router, async { drop(stopped.await) });
    (address, stop, tokio::spawn(served))
}

async fn send(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    stream.write_all(bytes).await.expect("the server reads everything");
    stream
}

/// Everything until the server closes the connection, and how long that took.
async fn read_to_end(mut stream: TcpStream) -> (Vec<u8>, Duration) {
    let (start, mut answer) = (Instant::now(), Vec::new());
    let read = timeout(PATIENCE, stream.read_to_end(&mut answer)).await;
    let _ = read.expect("it closes"); // a reset closes, too
    (answer, start.elapsed())
}

#[tokio::test]
async fn a_client_that_sends_everything_first_gets_an_early_answer() {
    let (address, _stop, _) = start().await;
    let head = format!("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: {LARGE}\r\n\r\n");
    let mut stream = send(address, head.as_bytes()).await;
    stream.write_all(&vec![b'x'; LARGE]).await.expect("the server reads everything");
    let (answer, _) = read_to_end(stream).await;
    assert!(answer.ends_with(b"not read"), "{answer:?}");
}

#[tokio::test]
async fn a_client_that_does_not_read_is_disconnected() {
    let (address, _stop, _) = start().await;
    let mut stream = send(address, b"GET /large HTTP/1.1\r\nhost: x\r\n\r\n").await;

    // Without reading, a client notices the end only when a write fails. Empty lines are no request.
    let is_closed = async {
        while stream.write_all(b"\r\n").await.is_ok() {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(4 * PATIENCE, is_closed).await.expect("the server gives up");

    let (answer, _) = read_to_end(stream).await;
    assert!(answer.starts_with(b"HTTP/1.1 200") && answer.len() < LARGE, "{} bytes", answer.len());
}

#[tokio::test]
async fn a_refused_client_is_disconnected() {
    let (address, _stop, _) = start().await;
    let (answer, after) = read_to_end(send(address, b"GET /refused HTTP/1.1\r\nhost: x\r\n\r\n").await).await;
    assert!(answer.ends_with(b"no") && after < Duration::from_secs(5), "{after:?}");
    let (answer, after) = read_to_end(send(address, &http2(&["/refused"])).await).await;
    assert!(answer.windows(2).any(|part| part == b"no") && after < Duration::from_secs(5), "{after:?}");
}

/// The connection may belong to a proxy with several clients.
#[tokio::test]
async fn a_refused_client_does_not_end_the_requests_of_others() {
    let (address, _stop, _) = start().await;
    let (answer, _) = read_to_end(send(address, &http2(&["/slower", "/refused"])).await).await;
    assert!(answer.windows(4).any(|part| part == b"done"), "{answer:?}");
}

/// An HTTP/2 connection with a GET for each path.
fn http2(paths: &[&str]) -> Vec<u8> {
    let mut bytes = PREFACE.to_vec();
    for (path, stream) in paths.iter().zip([1, 3]) {
        let length = u8::try_from(path.len()).expect("a short path");
        bytes.extend([0, 0, length + 7, 1, 5, 0, 0, 0, stream]); // HEADERS, the end of the stream
        bytes.extend([0x82, 0x86, 4, length]); // GET, http, and a path
        bytes.extend(path.bytes());
        bytes.extend(b"\x41\x01x"); // the authority `x`
    }
    bytes
}

#[tokio::test]
async fn an_idle_connection_is_closed() {
    let (address, _stop, _) = start().await;
    for bytes in [&b"GET / HTTP/1.1\r\nhost: x\r\n\r\n"[..], PREFACE] {
        let (answer, after) = read_to_end(send(address, bytes).await).await;
        assert!(!answer.is_empty(), "{after:?}");
        assert!(after > Duration::from_secs(8) && after < Duration::from_secs(20), "{after:?}");
    }
}

#[tokio::test]
async fn running_requests_finish_before_it_stops() {
    let (address, stop, served) = start().await;
    let stream = send(address, b"GET /slow HTTP/1.1\r\nhost: x\r\n\r\n").await;
    timeout(PATIENCE, SLOW_HAS_BEGUN.notified()).await.expect("the request arrives");
    drop(stop);
    timeout(PATIENCE, served).await.expect("it stops").expect("no panic");
    assert!(read_to_end(stream).await.0.ends_with(b"done"));
    TcpStream::connect(address).await.expect_err("it has stopped");
}
