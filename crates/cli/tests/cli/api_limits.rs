//! The API of a running Ostler under oversized requests, and when its token is replaced.

use ostler_testkit::ports::free_address;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// What a liveness probe waits by default.
const PROBE: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(30);
/// The beginning of an HTTP/2 connection: the preface and empty settings.
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// `ostler run` with an API and a scaling service, both with a token.
struct Ostler {
    dir: TempDir,
    api: SocketAddr,
    rest: SocketAddr,
    grpc: SocketAddr,
    process: Child,
}

impl Ostler {
    /// Allows it to open this many files.
    fn start(files: u32) -> Self {
        let [api, rest, grpc] = [(); 3].map(|()| free_address());
        let dir = TempDir::new().expect("a directory");
        let text = format!(
            "
workloads:
  analytics:
    kind: polars
    rest: {{listen: '{rest}'}}
    grpc: {{listen: '{grpc}'}}
    access: {{token_file: token}}
    pools: {{worker: {{provider: here, max: 8}}}}
providers: {{here: {{type: process, command: sleep 1000}}}}
store: {{path: s.db}}
api: {{listen: '{api}', token_file: token}}
"
        );
        std::fs::write(dir.path().join("ostler.yaml"), text).expect("a file");
        std::fs::write(dir.path().join("token"), "first\n").expect("a file");
        let script = format!("ulimit -n {files}; exec {} run -f ostler.yaml", env!("CARGO_BIN_EXE_ostler"));
        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(dir.path()).stdin(Stdio::null()).stderr(Stdio::null());
        let ostler = Self { process: command.spawn().expect("a shell"), dir, api, rest, grpc };
        ostler.until("it answers", || ostler.status(rest, "/scale_config", "first") == 200);
        ostler
    }

    /// The status of a GET with this token; 0 if there is none within the patience of a probe.
    fn status(&self, address: SocketAddr, path: &str, token: &str) -> u16 {
        let request = format!(
            "GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {token}\r\n\r\n"
        );
        let answer = exchange(address, request.as_bytes(), PROBE).unwrap_or_default();
        answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0)
    }

    fn until(&self, what: &str, holds: impl Fn() -> bool) {
        let start = Instant::now();
        while !holds() {
            assert!(start.elapsed() < PATIENCE, "not in time: {what}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn assert_well(&self) {
        for (address, path) in [(self.api, "/healthz"), (self.api, "/metrics"), (self.rest, "/scale_config")]
        {
            assert_eq!(self.status(address, path, "first"), 200, "{path}");
        }
        // gRPC answers with settings of its own.
        let answer = exchange(self.grpc, HTTP2, PROBE).expect("an answer");
        assert!(answer.len() >= 9, "{answer:?}");
    }

    /// The most memory that it has ever used, in MB.
    fn peak_memory(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("Linux says it");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") / 1024
    }
}

impl Drop for Ostler {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Sends everything, then reads until the other side closes or falls silent.
fn exchange(address: SocketAddr, bytes: &[u8], within: Duration) -> std::io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, within)?;
    stream.set_read_timeout(Some(within))?;
    stream.write_all(bytes)?;
    let (mut answer, mut part) = (Vec::new(), [0; 4096]);
    while let Ok(n @ 1..) = stream.read(&mut part) {
        answer.extend_from_slice(&part[..n]);
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Opens connections from ten addresses, sends the same on each and keeps them.
async fn connect(count: u8, address: SocketAddr, bytes: &[u8]) -> Vec<tokio::net::TcpStream> {
    let mut all = Vec::new();
    for n in 0..count {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(SocketAddr::from(([127, 0, 0, 10 + n % 10], 0))).expect("an address of this host");
        let stream = socket.connect(address).await.expect("it listens");
        let _ = stream.try_write(bytes); // it may be closed already
        all.push(stream);
    }
    all
}

/// More connections than the process may have files: without limits, nothing else can connect.
#[tokio::test]
async fn idle_connections_leave_files_for_others() {
    let ostler = Ostler::start(200);
    let _idle = connect(250, ostler.grpc, HTTP2).await;
    ostler.assert_well();
}

#[tokio::test]
async fn half_sent_requests_do_not_delay_a_health_check() {
    let ostler = Ostler::start(1024);
    for _ in 0..2 {
        let _half = connect(200, ostler.api, b"GET /healthz HTTP/1.1\r\nhost: ").await;
        ostler.assert_well();
    }
}

#[test]
fn a_large_request_takes_little_memory() {
    let ostler = Ostler::start(1024);
    let post = |body: &str| {
        let head = format!(
            "POST /scale_to HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer first\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        exchange(ostler.rest, format!("{head}{body}").as_bytes(), PATIENCE).expect("the answer arrives")
    };
    let before = ostler.peak_memory();
    let unknown = format!(r#"{{"amount": 0, "unknown": [{}1]}}"#, r#"{"":1},"#.repeat(590_000));
    let answer = post(&unknown);
    assert!(answer.starts_with("HTTP/1.1 204"), "{answer}");
    let after = ostler.peak_memory();
    assert!(after - before < 40, "from {before} to {after} MB");
    // A client that sends everything before it reads gets the answer, too.
    for size in [5 << 20, 20 << 20] {
        let answer = post(&" ".repeat(size));
        assert!(answer.starts_with("HTTP/1.1 413") && answer.contains("max_body_bytes"), "{answer}");
    }
}

#[test]
fn a_replaced_token_needs_no_restart() {
    let ostler = Ostler::start(1024);
    std::fs::write(ostler.dir.path().join("token"), "second\n").expect("a file");
    for (address, path) in [(ostler.api, "/metrics"), (ostler.rest, "/scale_config")] {
        ostler.until("the new token works", || ostler.status(address, path, "second") == 200);
        assert_eq!(ostler.status(address, path, "first"), 401, "{path}");
    }
}
