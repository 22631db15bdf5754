//! Runs a single readiness probe on a Polars worker, by TCP, HTTP or a command.

use crate::config::{Probe, ProbeKind};
use ostler_model::{CloudInstance, CloudPhase};
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

/// Returns whether the worker is ready, or `None` if the probe could not run on this host, for example because it is
/// out of file descriptors. A machine without an address is probed on localhost.
pub(crate) async fn is_ready(probe: &Probe, name: &str, machine: &CloudInstance) -> Option<bool> {
    let host = if machine.address.is_empty() { "127.0.0.1" } else { &machine.address };
    let probed = async {
        match &probe.kind {
            ProbeKind::Running => Ok(machine.phase == CloudPhase::Running),
            ProbeKind::Tcp(port) => TcpStream::connect((host, *port)).await.map(|_| true),
            ProbeKind::Http(port, path) => http_get(host, *port, path).await,
            ProbeKind::Command(argv) => run_command(argv, name, host).await,
        }
    };
    match timeout(probe.timeout, probed).await {
        Ok(Ok(ready)) => Some(ready),
        Ok(Err(error)) if is_local_resource_error(&error) => None,
        Ok(Err(_)) | Err(_) => Some(false),
    }
}

/// Whether the error comes from exhausted resources on this host, and so says nothing about the worker.
fn is_local_resource_error(error: &std::io::Error) -> bool {
    /// Linux's `ENOMEM`, `ENFILE`, `EMFILE` and `ENOBUFS`.
    const RESOURCE_ERRNOS: [i32; 4] = [12, 23, 24, 105];
    error.raw_os_error().is_some_and(|code| RESOURCE_ERRNOS.contains(&code))
}

/// Sends a GET request, and returns whether the status is 2xx. Only the start of the status line is read.
async fn http_get(host: &str, port: u16, path: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect((host, port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; 12]; // "HTTP/1.1 200"
    stream.read_exact(&mut status).await?;
    Ok(status.starts_with(b"HTTP/1.") && status[9] == b'2')
}

/// Runs the probe command, and returns whether it exits with 0.
async fn run_command(argv: &[String], name: &str, host: &str) -> std::io::Result<bool> {
    let Some((program, arguments)) = argv.split_first() else { return Ok(false) };
    let mut command = Command::new(program);
    command.args(arguments).env("OSTLER_INSTANCE_ID", name).env("OSTLER_ADDRESS", host);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    Ok(command.status().await?.success())
}
