//! One probe of one worker.

use crate::config::{Probe, ProbeKind};
use ostler_model::{CloudInstance, CloudPhase};
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

/// Whether the worker is ready. `None` if this host could not check, for example because it has no file descriptors left:
/// that says nothing about the worker.
pub(crate) async fn is_ready(probe: &Probe, name: &str, machine: &CloudInstance) -> Option<bool> {
    let host = if machine.address.is_empty() { "127.0.0.1" } else { &machine.address };
    let probed = async {
        match &probe.kind {
            ProbeKind::Running => Ok(machine.phase == CloudPhase::Running),
            ProbeKind::Tcp(port) => TcpStream::connect((host, *port)).await.map(|_| true),
            ProbeKind::Http(port, path) => get(host, *port, path).await,
            ProbeKind::Command(words) => command(words, name, host).await,
        }
    };
    match timeout(probe.timeout, probed).await {
        Ok(Ok(answer)) => Some(answer),
        Ok(Err(error)) if is_ours(&error) => None,
        Ok(Err(_)) | Err(_) => Some(false),
    }
}

/// Whether this host lacks something, and not the worker.
fn is_ours(error: &std::io::Error) -> bool {
    /// No memory, no file descriptors in the system or the process, no buffers.
    const SHORTAGES: [i32; 4] = [12, 23, 24, 105];
    error.raw_os_error().is_some_and(|code| SHORTAGES.contains(&code))
}

/// Reads only the status line of the answer.
async fn get(host: &str, port: u16, path: &str) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect((host, port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; 12]; // "HTTP/1.1 200"
    stream.read_exact(&mut status).await?;
    Ok(status.starts_with(b"HTTP/1.") && status[9] == b'2')
}

async fn command(words: &[String], name: &str, host: &str) -> std::io::Result<bool> {
    let Some((program, arguments)) = words.split_first() else { return Ok(false) };
    let mut command = Command::new(program);
    command.args(arguments).env("OSTLER_INSTANCE_ID", name).env("OSTLER_ADDRESS", host);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    Ok(command.status().await?.success())
}
