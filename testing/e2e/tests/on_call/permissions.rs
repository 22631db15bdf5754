//! Who may read and who may act, and where tokens and credentials go.

use super::release::{PORT, Release, new_address};
use crate::kubernetes::fixture::{PATIENCE, World};
use crate::kubernetes::objects::Pool;
use crate::kubernetes::ostler::Ostler;
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;

/// The HTTP status of a pause that is sent straight to a replica, as through the Service or a port-forward.
fn pause_at(address: &str, token: Option<&str>) -> u16 {
    let mut request = ureq::post(format!("http://{address}/api/v1/admin/actions"));
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let request = request.config().http_status_as_error(false).build();
    request.send(r#"{"workload": "prod", "action": "pause"}"#).expect("an answer").status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_can_act() {
    let release = Release::install().await;
    let (reader, operator) = (release.user_with("reader").await, release.user_with("operator").await);
    let stranger = release.user("stranger").await;

    release.ostler(&stranger, "status -n ostler").has(3, "you may not list pods in namespace");
    for action in ["pause", "drain node/any"] {
        release
            .ostler(&reader, &format!("{action} -n ostler"))
            .has(3, "you may not get secrets/ostler-admin");
    }
    let (read_token, admin_token) = (release.token("api").await, release.token("admin").await);
    let file = release.replicas[&release.pod(true)].path("token");
    let with_read_token = format!("pause -n ostler --token-file {}", file.display());
    release.ostler(&reader, &with_read_token).has(3, "you may not create pods/proxy");
    release.ostler(&operator, &with_read_token).has(3, "needs the token");

    for replica in release.replicas.values() {
        assert_eq!([None, Some(&*read_token)].map(|token| pause_at(&replica.api, token)), [403, 403]);
        assert!(ureq::get(format!("http://{}/api/v1/status", replica.api)).call().is_err());
        let status = replica.get("/api/v1/status").expect("a status");
        assert!(!status.contains(&admin_token) && !replica.log().contains(&admin_token));
    }

    // The current context is enough to read, but not to act.
    let admin = release.world.lab.kubeconfig();
    release.ostler(admin, "pause").has(3, "cannot reach Ostler at http://127.0.0.1:8270");
    assert!(!release.ostler(admin, "status").has(0, "Workload prod").text.contains("paused"));

    assert_eq!(pause_at(&release.replicas[&release.pod(false)].api, Some(&admin_token)), 204);
    release.ostler(admin, "resume --context lab").has(0, "in cluster lab");
    release.kubectl("delete deployment ostler --cascade=foreground");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_admin_token_survives_syncs() {
    let release = Release::install().await;
    let operator = release.user_with("operator").await;
    let (read_token, admin_token) = (release.token("api").await, release.token("admin").await);
    assert_eq!(admin_token.len(), 64);

    // The replicas keep the old token for reading, as pods do for a minute.
    release.sync("apply");
    assert_ne!(release.token("api").await, read_token);
    assert_eq!(release.token("admin").await, admin_token);
    release.ostler(&operator, "pause --only-disruption -n ostler").has(0, "paused");
    release.ostler(&operator, "status -n ostler").has(0, "Workload prod");

    release.sync("replace");
    let is_back =
        async || if release.token("admin").await == admin_token { Ok(()) } else { Err(String::new()) };
    wait_until("the token is back", PATIENCE, is_back).await;

    release.kubectl(r#"patch secret ostler-admin --patch={"stringData":{"token":"a-token-of-my-own"}}"#);
    let applies = async || {
        let said = release.ostler(&operator, "resume -n ostler");
        if said.code == 0 { Ok(()) } else { Err(said.text) }
    };
    wait_until("the new token applies", PATIENCE, applies).await;
    assert_eq!(pause_at(&release.replicas[&release.pod(true)].api, Some(&admin_token)), 403);
    release.kubectl("delete deployment ostler --cascade=foreground");
}

/// Answers as a leader would to a probe, and passes on the head of each request.
fn record_requests(address: &str) -> mpsc::Receiver<String> {
    let listener = TcpListener::bind((address, PORT)).expect("a free address");
    let (heads, received) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let _ = heads.send(lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n"));
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{\"leads\": true}");
        }
    });
    received
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_ostler_must_be_chosen_and_gets_no_credentials() {
    let mut release = Release::install().await;
    let operator = release.user_with("operator").await;
    let container =
        json!({"name": "ostler", "image": "none", "ports": [{"name": "api", "containerPort": PORT}]});
    let labels = json!({"app.kubernetes.io/name": "ostler", "app.kubernetes.io/instance": "other"});
    let spec = json!({"containers": [container], "nodeSelector": {"role": "system"}});
    let metadata = json!({"name": "other", "labels": labels});
    release.world.apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})).await;
    let address = new_address();
    release.mark_running("other", &address);

    release
        .ostler(&operator, "status -n ostler --release other")
        .has(3, "cannot reach port 8270 of pod other");
    let requests = record_requests(&address);
    release.ostler(&operator, "pause -n ostler").has(2, "--release other").has(2, "--release ostler");
    assert!(requests.try_recv().is_err());
    assert!(
        !release
            .ostler(&operator, "status -n ostler --release ostler")
            .has(0, "prod")
            .text
            .contains("paused")
    );

    release.ostler(&operator, "status -n ostler --release other").has(3, "is not Ostler");
    let kubeconfig: Value = serde_json::from_slice(&std::fs::read(&operator).expect("a file")).expect("JSON");
    let credential = kubeconfig["users"][0]["user"]["token"].as_str().expect("a token");
    let heads = requests.try_iter().collect::<Vec<_>>().join("\n");
    assert!(heads.contains("/api/v1/status") && !heads.contains(credential), "{heads}");
    assert!(!heads.to_lowercase().contains("authorization"), "{heads}");
    release.kubectl("delete deployment ostler --cascade=foreground");
}

/// A port-forward arrives on loopback, which a pod listens on too.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_listen_everywhere_find_each_other_and_do_not_trust_loopback() {
    let pools = [Pool::of("general", 1)];
    let world = World::without_ostler(&pools).await;
    let mut replicas = Vec::new();
    for says in ["Ostler is running", "standing by"] {
        let (mut ostler, address) = (Ostler::new(), new_address());
        let mut config = world.config(&pools, json!({"lease": {"name": "ostler"}}));
        std::fs::write(ostler.path("token"), "to-read").expect("a file");
        std::fs::write(ostler.path("admin"), "to-act").expect("a file");
        config["api"] = json!({"token_file": ostler.path("token"), "admin_token_file": ostler.path("admin")});
        ostler.configure(config);
        ostler.env.push(("OSTLER_POD_IP", address));
        let everywhere = ostler.api.replace("127.0.0.1", "0.0.0.0");
        ostler.start(&["--listen", &everywhere]);
        ostler.until_said(says).await;
        replicas.push(ostler);
    }

    let is_forwarded = async || {
        let status = replicas[1].get("/api/v1/status")?;
        if status.contains("general") { Ok(()) } else { Err(status) }
    };
    wait_until("the leader's status", PATIENCE, is_forwarded).await;
    for replica in &replicas {
        assert_eq!(
            [None, Some("to-read"), Some("to-act")].map(|token| pause_at(&replica.api, token)),
            [403, 403, 204]
        );
    }
}
