//! A cluster on another continent, as a laptop reaches it.

use super::fixture::World;
use super::objects::Pool;
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

const ONE_WAY: Duration = Duration::from_millis(50);

/// Returns an address that leads to the server, with a delay in each direction.
async fn far_from(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address");

    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = TcpStream::connect(server).await.expect("it listens").into_split();
            tokio::spawn(pass_on(from_client, to_server));
            tokio::spawn(pass_on(from_server, to_client));
        }
    });
    address
}

async fn pass_on(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(1 << 20);
    while from.read_buf(&mut bytes).await? > 0 {
        tokio::time::sleep(ONE_WAY).await;
        to.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_check_waits_for_a_distant_cluster() {
    let pools = [Pool::of("general", 1)];
    let world = World::without_ostler(&pools).await;

    let text = std::fs::read(world.lab.kubeconfig()).expect("a kubeconfig");
    let mut kubeconfig: Value = serde_json::from_slice(&text).expect("the lab writes JSON");
    let server = &mut kubeconfig["clusters"][0]["cluster"]["server"];
    let near = server.as_str().and_then(|url| url.strip_prefix("https://")?.parse().ok());
    *server = json!(format!("https://{}", far_from(near.expect("an address")).await));
    let path = world.ostler.path("distant.kubeconfig");
    std::fs::write(&path, kubeconfig.to_string()).expect("a file");

    let mut config = world.config(&pools, json!({"kubeconfig": path}));
    // As in a large cluster, the first list takes longer than a look may.
    config["deadlines"] = json!({"observe": "100ms"});
    world.ostler.configure(config);

    let mut check = Command::new(ostler_e2e::ostler_binary());
    check.args(["check", "--live"]).arg(world.ostler.path("ostler.yaml"));
    let done = check.output().await.expect("it starts");
    assert!(done.status.success(), "{done:?}");
    world.finish(&[]).await;
}
