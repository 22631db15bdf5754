//! Starts a scaling service on real sockets, with a fake main loop whose replies the test controls.

use ostler_http::Reloadable;
use ostler_model::{Scale, ScaleRequest};
use ostler_testkit::polars::http;
use ostler_testkit::ports::free_address;
use ostler_workload::{Outcome, Workload};
use ostler_workload_polars::{Config, PolarsWorkload, Probe, ProbeKind, Rest, Sockets, proto};
use proto::scaling_service_client::ScalingServiceClient;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

pub(crate) const JSON: &str = "application/json";
pub(crate) const SHOWN: Scale = Scale { desired: 4, available: 4, min: 0, max: 16 };

pub(crate) struct Served {
    pub(crate) workload: Arc<PolarsWorkload>,
    pub(crate) rest: SocketAddr,
    pub(crate) grpc: SocketAddr,
    pub(crate) wishes: Arc<Mutex<Vec<ScaleRequest>>>,
}

pub(crate) fn config(rest: SocketAddr, grpc: SocketAddr) -> Config {
    Config {
        rest: Some(Rest { listen: rest, path: Reloadable::fixed(String::new()), secret: false }),
        grpc: Some(grpc),
        tls: None,
        token: None,
        networks: Vec::new(),
        host_names: Vec::new(),
        insecure: false,
        max_body_bytes: 4 << 20,
        probe: Probe {
            kind: ProbeKind::Running,
            interval: Duration::from_millis(50),
            timeout: Duration::from_secs(1),
        },
    }
}

/// A service whose loop answers every wish so.
pub(crate) fn serve(outcome: Outcome, change: impl FnOnce(&mut Config)) -> Served {
    let (rest, grpc) = (free_address(), free_address());
    let mut config = config(rest, grpc);
    change(&mut config);
    let workload =
        Arc::new(PolarsWorkload::start(config, BTreeSet::new(), &Sockets::default()).expect("free ports"));
    let requests = workload.scale_requests().expect("it has some");
    requests.set_scale(SHOWN);
    let (mut inbox, wishes) =
        (requests.take_inbox().expect("nobody has it"), Arc::new(Mutex::new(Vec::new())));
    let seen = wishes.clone();
    tokio::spawn(async move {
        while let Some(asked) = inbox.recv().await {
            seen.lock().expect("nobody panics").push(asked.request);
            let _ = asked.reply.send(outcome.clone());
        }
    });
    Served { workload, rest, grpc, wishes }
}

pub(crate) async fn client(address: SocketAddr) -> ScalingServiceClient<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a URI");
    ScalingServiceClient::new(endpoint.connect().await.expect("it listens"))
}

pub(crate) async fn scale_to(served: &Served, body: &str) -> (u16, String) {
    http(served.rest, "POST", "/scale_to", JSON, body).await.expect("an answer")
}
