//! A stand-in for the metrics of Karpenter's provider for AWS. The simulated cloud exports no prices.

use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Two types of the simulated cloud with 4 cores.
pub(crate) const TYPES: [&str; 2] = ["c-4x-amd64-linux", "s-4x-amd64-linux"];
const GIBIBYTES: [u64; 2] = [8, 16];

pub(crate) struct Metrics {
    pub(crate) url: String,
    prices: Arc<Mutex<Option<[f64; 2]>>>,
    _server: JoinSet<()>,
}

impl Metrics {
    /// Every other answer is that of a replica that stands by, as behind Karpenter's Service.
    pub(crate) async fn serve(prices: [f64; 2]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/metrics", listener.local_addr().expect("an address"));
        let (prices, mut server) = (Arc::new(Mutex::new(Some(prices))), JoinSet::new());
        let told = prices.clone();
        server.spawn(async move {
            for leads in [false, true].into_iter().cycle() {
                let (mut stream, _) = listener.accept().await.expect("a connection");
                let mut request = BufReader::new(&mut stream).lines();
                while request.next_line().await.is_ok_and(|line| line.is_some_and(|line| !line.is_empty())) {}
                let prices = told.lock().expect("no panic before").filter(|_| leads);
                let body = format!(
                    "# TYPE go_threads gauge\ngo_threads 9\n{}",
                    prices.map(text).unwrap_or_default()
                );
                let answer = format!(
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                    body.len()
                );
                let _ = stream.write_all(answer.as_bytes()).await; // Ostler may have been killed
            }
        });
        Self { url, prices, _server: server }
    }

    /// A type with the price 0 is not sold. With `None`, no replica leads.
    pub(crate) fn set(&self, prices: Option<[f64; 2]>) {
        *self.prices.lock().expect("no panic before") = prices;
    }
}

fn text(prices: [f64; 2]) -> String {
    let samples = |((name, gibibytes), price): ((&str, u64), f64)| {
        let offering = format!(r#"{{capacity_type="on-demand",instance_type="{name}",zone="test-zone-a"}}"#);
        [
            format!(r#"cpu_cores{{instance_type="{name}"}} 4"#),
            format!(r#"memory_bytes{{instance_type="{name}"}} {:e}"#, (gibibytes << 30) as f64),
            format!("offering_available{offering} {}", u8::from(price > 0.0)),
            format!("offering_price_estimate{offering} {price}"),
        ]
    };
    let all = TYPES.into_iter().zip(GIBIBYTES).zip(prices).flat_map(samples);
    all.map(|sample| format!("karpenter_cloudprovider_instance_type_{sample}\n")).collect()
}
