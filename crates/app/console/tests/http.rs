//! Tests the HTTP API with real requests to a server on a free port of 127.0.0.1.

mod fixture;

use expect_test::{Expect, expect};
use fixture::{Fixture, STATUS};
use ostler_console::explain::{ExplainQuery, explanation, find};
use ostler_console::{Tokens, serve};
use ostler_http::{Reloadable, Token};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(20);

async fn served(token: Option<&str>, model: Fixture) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address");
    let secret = token.and_then(Token::new).map(Reloadable::fixed);
    tokio::spawn(serve(
        listener,
        Arc::new(model),
        Tokens { read: secret, admin: None },
        std::future::pending(),
    ));
    address
}

async fn well(token: Option<&str>) -> SocketAddr {
    served(token, Fixture { ready: Ok(()), alive: Ok(()) }).await
}

/// Sends a request line with headers, and returns the status, headers and body of the response.
async fn ask(address: SocketAddr, line: &str, fields: &str) -> (u16, String, String) {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    let host = if fields.contains("Host:") { String::new() } else { format!("Host: {address}\r\n") };
    let request = format!("{line} HTTP/1.1\r\n{host}{fields}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut text = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut text)).await.expect("in time").expect("an answer");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head");
    let (first, fields) = head.split_once("\r\n").expect("a status line");
    let status = first.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    (status, fields.replace("\r\n", "\n"), body.to_owned())
}

async fn check(address: SocketAddr, line: &str, fields: &str, expected: Expect) {
    let (status, _, body) = ask(address, line, fields).await;
    expected.assert_eq(&format!("{status} {body}"));
}

#[tokio::test]
async fn the_status_is_served_whole_and_safe() {
    let address = well(None).await;
    let (status, fields, body) = ask(address, "GET /api/v1/status", "").await;
    assert_eq!(status, 200);
    let (served, fixture): (serde_json::Value, serde_json::Value) =
        (serde_json::from_str(&body).expect("JSON"), serde_json::from_str(STATUS).expect("JSON"));
    assert!(served == fixture, "what is served has the shape of the fixture");
    let fields: Vec<_> =
        fields.lines().filter(|l| !l.starts_with("date") && !l.starts_with("content-length")).collect();
    expect![[r#"
        content-type: application/json
        cache-control: no-store
        content-security-policy: default-src 'none'; frame-ancestors 'none'
        cross-origin-opener-policy: same-origin
        cross-origin-resource-policy: same-origin
        referrer-policy: no-referrer
        x-content-type-options: nosniff
        x-frame-options: DENY
        connection: close"#]]
    .assert_eq(&fields.join("\n"));
}

#[tokio::test]
async fn the_view_says_it_in_words() {
    let (_, _, body) = ask(well(None).await, "GET /api/v1/view", "").await;
    let view: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    let demo = &view["workloads"][1];
    let parts = [
        &demo["pools"][2],
        &demo["machines"][5],
        &demo["demand"][1],
        &view["workloads"][0]["hold"],
        &view["events"][0],
    ];
    let lines: Vec<String> = parts.iter().map(|part| part.to_string()).collect();
    expect![[r#"
        {"capped":false,"max":2,"min":0,"name":"gpu","states":[],"trouble":"backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)"}
        {"cloud":null,"instance":"i-0000002a-7","launched_for":"demand","node":null,"pool":"cpu","since":"1 s","state":"queued","why":{"code":"held_concurrent","text":"waiting: at the limit of concurrent launches (1)"}}
        {"count":3,"index":1,"kind":"task","state":"waiting for capacity","unplaced":3,"what":"{CPU: 1, GPU: 1}","why":["gpu: backing off after a failure","head: only for the head node","cpu: no GPU"]}
        {"code":"held_unobserved","text":"cannot observe the Ray cluster: 10.0.9.1:6379 does not answer (transient)"}
        {"at":1790000007000,"code":"launch_demand","message":"pool cpu, wanted: wanted for waiting requests","seq":9,"subject":"instance:i-0000002a-7","workload":"demo"}"#]].assert_eq(&lines.join("\n"));
}

#[tokio::test]
async fn health_and_readiness_say_what_is_missing() {
    let address = well(None).await;
    check(address, "GET /healthz", "", expect![[r#"200 {"alive":true,"leads":true}"#]]).await;
    check(address, "GET /readyz", "", expect![[r#"200 {"ready":true}"#]]).await;
    let (ready, alive) = (Err("workload batch has not been seen".to_owned()), Err("for 31 s".to_owned()));
    let address = served(None, Fixture { ready: ready.clone(), alive }).await;
    check(address, "GET /healthz", "", expect![[r#"503 {"code":"OSTLER-A006","detail":"Ostler is unhealthy: for 31 s.","status":503,"title":"Service Unavailable","type":"about:blank"}"#]]).await;
    check(address, "GET /readyz", "", expect![[r#"503 {"code":"OSTLER-A005","detail":"Ostler is not ready: workload batch has not been seen.","status":503,"title":"Service Unavailable","type":"about:blank"}"#]]).await;
    let address = served(Some("s3cret"), Fixture { ready, alive: Ok(()) }).await;
    check(address, "GET /readyz", "", expect![[r#"503 {"code":"OSTLER-A005","detail":"Ostler is not ready: send the token to see the reason.","status":503,"title":"Service Unavailable","type":"about:blank"}"#]]).await;
}

#[tokio::test]
async fn without_an_admin_token_nobody_can_act_or_read_logs() {
    for token in [None, Some("s3cret")] {
        let address = well(token).await;
        for line in ["POST /api/v1/admin/actions", "GET /api/v1/admin/log?workload=demo&instance=i-1"] {
            let (status, _, body) = ask(address, line, "Authorization: Bearer s3cret\r\n").await;
            assert!(status == 403 && body.contains("turned off"), "{line}: {status} {body}");
        }
    }
}

#[tokio::test]
async fn with_a_token_nothing_but_health_is_open() {
    let address = well(Some("s3cret")).await;
    check(address, "GET /healthz", "", expect![[r#"200 {"alive":true,"leads":true}"#]]).await;
    check(address, "GET /readyz", "", expect![[r#"200 {"ready":true}"#]]).await;
    for path in ["/api/v1/status", "/api/v1/view", "/metrics", "/nothing", "/api/v1/status?token=s3cret"] {
        for fields in [
            "",
            "Authorization: Bearer s3cre\r\n",
            "Authorization: Basic s3cret\r\n",
            "Authorization: s3cret\r\n",
        ] {
            let (status, head, body) = ask(address, &format!("GET {path}"), fields).await;
            assert_eq!(status, 401, "{path} {fields}");
            assert!(head.contains("www-authenticate: Bearer"), "{head}");
            assert!(body.contains("OSTLER-A001"), "{body}");
        }
    }
    for fields in [
        "Authorization: Bearer s3cret\r\n",
        "authorization: bearer s3cret\r\n",
        "Authorization: Bearer s3cret\r\nHost: ostler.example\r\n",
    ] {
        let (status, ..) = ask(address, "GET /api/v1/status", fields).await;
        assert_eq!(status, 200, "{fields}");
    }
}

#[tokio::test]
async fn the_page_without_a_token_is_a_door_without_data() {
    let address = well(Some("s3cret")).await;
    let (status, head, body) = ask(address, "GET /", "").await;
    assert_eq!(status, 401);
    assert!(head.contains("www-authenticate: Bearer") && head.contains("text/html"), "{head}");
    assert!(body.contains("API token") && !body.contains("demo"), "{body}");
    let (status, head, _) = ask(well(None).await, "GET /", "").await;
    assert_eq!(status, 200);
    assert!(head.contains("script-src 'self';") && !head.contains("unsafe"), "{head}");
}

/// A browser loads the static files before the user has entered the token.
#[tokio::test]
async fn the_files_of_the_page_are_open() {
    let address = well(Some("s3cret")).await;
    let (status, head, body) = ask(address, "GET /page/main.js", "").await;
    assert_eq!(status, 200);
    assert!(head.contains("content-type: text/javascript") && body.contains("import"), "{head}");
    let (status, ..) = ask(address, "GET /page/nothing.js", "").await;
    assert_eq!(status, 404);
}

#[tokio::test]
async fn the_picture_has_machines_and_what_waits() {
    let (status, _, body) = ask(well(None).await, "GET /api/v1/picture", "").await;
    assert_eq!(status, 200);
    let picture: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    let machines = picture["machines"].as_array().expect("a list");
    let machine = |key: &str| machines.iter().find(|one| one[0] == key).expect("it is there")[1].to_string();
    let parts = [
        picture["head"]["counts"].to_string(),
        picture["head"]["waiting"][0].to_string(),
        machine("demo/instance:i-0000002a-2"),
        machine("demo/instance:i-0000002a-6"),
    ];
    expect![[r#"
        {"coming":2,"leaving":1,"price":0,"ready":4,"troubled":0,"waiting":16}
        {"count":3,"since":1790007500000,"verdict":"no_room","what":"{CPU: 1, GPU: 1}","why":[{"ja":"gpu: 失敗の後なので避けている\nhead: ヘッドノード専用\ncpu: GPU が足りない(要求 1、1 台あたり 0)","text":"gpu: backing off after a failure\nhead: only for the head node\ncpu: no GPU"}],"workload":"demo"}
        {"id":"instance:i-0000002a-2","instance_type":"m5.xlarge","load":875,"name":"10.0.0.2","phase":"ready","pool":"cpu","pool_name":"cpu","since":1790003900000,"why":{"code":"kept","ja":"使用中","text":"in use"},"workload":"demo"}
        {"id":"instance:i-0000002a-6","load":0,"name":"i-0000002a-6","phase":"booting","pool":"cpu","pool_name":"cpu","ready_at":1790007480500,"since":1790007479000,"why":{"code":"kept","ja":"起動中","text":"starting"},"workload":"demo"}"#]]
    .assert_eq(&parts.join("\n"));
}

#[tokio::test]
async fn the_stream_begins_with_everything() {
    let address = well(None).await;
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    let request = format!("GET /api/v1/stream HTTP/1.1\r\nHost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut text = String::new();
    while !text.contains("\"more\":false") {
        let mut bytes = vec![0; 4096];
        let count = timeout(PATIENCE, stream.read(&mut bytes)).await.expect("in time").expect("open");
        text += &String::from_utf8_lossy(&bytes[..count]);
    }
    assert!(text.contains("content-type: text/event-stream"), "{text}");
    assert!(text.contains("data: {\"at\":") && text.contains("i-0000002a-6"), "{text}");
}

#[tokio::test]
async fn what_was_and_why() {
    let address = well(None).await;
    let (_, _, body) = ask(address, "GET /api/v1/explain?what=pool:gpu&workload=demo", "").await;
    assert!(body.contains("backing off for 25 s: no p3.2xlarge left"), "{body}");
    let (_, _, body) = ask(address, "GET /api/v1/journal?text=WANTED", "").await;
    assert!(body.starts_with("[{") && !body.contains("launch_refused"), "{body}");
    let (status, _, body) = ask(address, "GET /api/v1/history", "").await;
    assert!(status == 200 && body.starts_with('['), "{body}");
}

#[test]
fn a_node_that_is_not_ready_yet_is_explained_with_its_machine() {
    let mut status: serde_json::Value = serde_json::from_str(STATUS).expect("it is JSON");
    let record = &mut status["workloads"][1]["report"]["instances"][0];
    let node = record["node"].take();
    record["state"] = "allocated".into();
    let status = serde_json::from_value(status).expect("it is a status");
    let found = find(&status, &ExplainQuery::new(node.as_str().expect("it had a node"), None));
    let names: Vec<_> = found.iter().map(|one| explanation(one, &status).name).collect();
    assert_eq!(names, ["i-0000002a-1"]);
}

#[test]
fn a_node_shows_what_it_has_overspent() {
    let mut status: serde_json::Value = serde_json::from_str(STATUS).expect("it is JSON");
    let report = &mut status["workloads"][1]["report"];
    let since = report["at"].as_u64().expect("a time") - 3_600_000;
    report["instances"][0]["overspend"] = serde_json::json!({"since": since, "at": since, "total": 0, "per_hour": 80_000, "move_cost": 120_000});

    let status = serde_json::from_value(status).expect("it is a status");
    let found = find(&status, &ExplainQuery::new("i-0000002a-1", None));
    let facts = format!("{:?}", explanation(&found[0], &status).facts);
    assert!(facts.contains("0.080 so far, +0.080 per hour; moving its pods costs 0.120"), "{facts}");
}

#[tokio::test]
async fn only_a_demo_has_buttons() {
    let address = well(None).await;
    let (status, ..) = ask(address, "POST /api/v1/demo", "Content-Length: 0\r\n").await;
    assert_eq!(status, 404);
}

#[tokio::test]
async fn a_foreign_name_for_this_host_is_not_answered() {
    let address = well(None).await;
    check(address, "GET /api/v1/status", "Host: evil.example\r\n", expect![[r#"421 {"code":"OSTLER-A002","detail":"Use an IP address or `localhost` instead of this host name, or set `api.token_file`.","status":421,"title":"Misdirected Request","type":"about:blank"}"#]]).await;
    let (status, ..) = ask(address, "GET /api/v1/status", "Host: localhost:1\r\n").await;
    assert_eq!(status, 200);
}

#[tokio::test]
async fn what_is_not_there_or_cannot_be_done_has_a_code() {
    let address = well(None).await;
    check(address, "GET /api/v2/status", "", expect![[r#"404 {"code":"OSTLER-A003","detail":"Try /, /api/v1/status, /api/v1/view, /healthz, /readyz or /metrics.","status":404,"title":"Not Found","type":"about:blank"}"#]]).await;
    check(address, "POST /api/v1/status", "Content-Length: 0\r\n", expect![[r#"405 {"code":"OSTLER-A004","detail":"This path does not take this method.","status":405,"title":"Method Not Allowed","type":"about:blank"}"#]]).await;
    let (status, _, body) = ask(address, "HEAD /api/v1/status", "").await;
    assert_eq!((status, body.as_str()), (200, ""));
}

#[tokio::test]
async fn metrics_for_a_scraper() {
    let (status, fields, body) = ask(well(None).await, "GET /metrics", "").await;
    assert_eq!(status, 200);
    assert!(
        fields.contains("content-type: application/openmetrics-text; version=1.0.0; charset=utf-8"),
        "{fields}"
    );
    expect![[r##"
        # HELP ostler_build_info Always 1; the version is in the label.
        # TYPE ostler_build_info gauge
        ostler_build_info{version="0.1.0"} 1.0
        # HELP ostler_start_time_seconds Start time, in seconds since 1970.
        # TYPE ostler_start_time_seconds gauge
        ostler_start_time_seconds 1790000000.0
        # HELP ostler_passes Planning passes.
        # TYPE ostler_passes counter
        ostler_passes_total 7400.0
        # HELP ostler_passes_failed Planning passes that failed or whose plan was rejected. Each is a bug in Ostler.
        # TYPE ostler_passes_failed counter
        ostler_passes_failed_total 1.0
        # HELP ostler_plan_seconds Seconds spent planning.
        # TYPE ostler_plan_seconds counter
        ostler_plan_seconds_total 0.25
        # HELP ostler_last_plan_timestamp_seconds Start time of the last plan that took effect, even if it changed nothing. Absent on a standby, and before the first plan.
        # TYPE ostler_last_plan_timestamp_seconds gauge
        ostler_last_plan_timestamp_seconds{workload="batch"} 1790007498.1
        ostler_last_plan_timestamp_seconds{workload="demo"} 1790007499.7
        # HELP ostler_plan_delay_seconds Seconds for which the workload has been waiting for a plan to take effect. Up to about 30 is normal in an idle cluster. Absent on a standby.
        # TYPE ostler_plan_delay_seconds gauge
        ostler_plan_delay_seconds{workload="demo"} 3.0
        # HELP ostler_commits Plans with changes that were committed to the store.
        # TYPE ostler_commits counter
        ostler_commits_total 41.0
        # HELP ostler_commits_refused Commits that the store rejected.
        # TYPE ostler_commits_refused counter
        ostler_commits_refused_total 2.0
        # HELP ostler_looks_failed Failed observations of workloads and providers.
        # TYPE ostler_looks_failed counter
        ostler_looks_failed_total 3.0
        # HELP ostler_launches Launches by outcome: `requested` from the provider, `refused` by it, `allocated` (the machine was created), `joined` (its node joined the cluster).
        # TYPE ostler_launches counter
        ostler_launches_total{workload="demo",pool="cpu",outcome="requested"} 6.0
        ostler_launches_total{workload="demo",pool="cpu",outcome="refused"} 0.0
        ostler_launches_total{workload="demo",pool="cpu",outcome="allocated"} 5.0
        ostler_launches_total{workload="demo",pool="cpu",outcome="joined"} 5.0
        ostler_launches_total{workload="demo",pool="gpu",outcome="requested"} 2.0
        ostler_launches_total{workload="demo",pool="gpu",outcome="refused"} 2.0
        ostler_launches_total{workload="demo",pool="gpu",outcome="allocated"} 0.0
        ostler_launches_total{workload="demo",pool="gpu",outcome="joined"} 0.0
        # HELP ostler_launch_join_seconds Total seconds from launch request to joined node.
        # TYPE ostler_launch_join_seconds counter
        ostler_launch_join_seconds_total{workload="demo",pool="cpu"} 7.5
        ostler_launch_join_seconds_total{workload="demo",pool="gpu"} 0.0
        # HELP ostler_removals Removed nodes by cause.
        # TYPE ostler_removals counter
        ostler_removals_total{workload="demo",pool="cpu",cause="idle"} 2.0
        # HELP ostler_terminations Terminations by outcome: `done` (the machine is gone), `failed` (an attempt was refused or took too long, and is repeated).
        # TYPE ostler_terminations counter
        # HELP ostler_drains_rejected Drains that the cluster rejected because the node was in use again.
        # TYPE ostler_drains_rejected counter
        ostler_drains_rejected_total{workload="demo"} 1.0
        # HELP ostler_workload_up 1 if the last observation of the workload succeeded.
        # TYPE ostler_workload_up gauge
        ostler_workload_up{workload="batch"} 0.0
        ostler_workload_up{workload="demo"} 1.0
        # HELP ostler_workload_cache_age_seconds Seconds since the Kubernetes objects of this kind were last known to be current. 0 while their watch is open.
        # TYPE ostler_workload_cache_age_seconds gauge
        ostler_workload_cache_age_seconds{workload="demo",kind="Pod"} 2.0
        # HELP ostler_workload_observed_timestamp_seconds Start time of the last observation of the workload.
        # TYPE ostler_workload_observed_timestamp_seconds gauge
        ostler_workload_observed_timestamp_seconds{workload="batch"} 1790007498.0
        ostler_workload_observed_timestamp_seconds{workload="demo"} 1790007499.6
        # HELP ostler_workload_held 1 while nothing is launched or removed for the workload. The label has the reason code.
        # TYPE ostler_workload_held gauge
        ostler_workload_held{workload="batch",reason="held_unobserved"} 1.0
        # HELP ostler_paused_timestamp_seconds When an operator paused the workload, while that lasts. The scope is `all` or `disruption`.
        # TYPE ostler_paused_timestamp_seconds gauge
        # HELP ostler_warning Number of problems that need attention. The label has the reason code.
        # TYPE ostler_warning gauge
        # HELP ostler_notice Number of notices in `ostler status` with this error code.
        # TYPE ostler_notice gauge
        # HELP ostler_provider_up 1 if the provider could list its machines last time.
        # TYPE ostler_provider_up gauge
        ostler_provider_up{provider="local"} 1.0
        ostler_provider_up{provider="spot"} 0.0
        # HELP ostler_provider_listed_timestamp_seconds Start time of the provider's last listing.
        # TYPE ostler_provider_listed_timestamp_seconds gauge
        ostler_provider_listed_timestamp_seconds{provider="local"} 1790007499.75
        ostler_provider_listed_timestamp_seconds{provider="spot"} 1790007439.0
        # HELP ostler_provider_machines Machines that the provider lists for Ostler.
        # TYPE ostler_provider_machines gauge
        ostler_provider_machines{provider="local"} 4.0
        ostler_provider_machines{provider="spot"} 0.0
        # HELP ostler_machines_unowned Machines with the workload's tags that are left alone, because they may belong to another cluster.
        # TYPE ostler_machines_unowned gauge
        ostler_machines_unowned{workload="batch"} 0.0
        ostler_machines_unowned{workload="demo"} 0.0
        # HELP ostler_machines_held Machines that are left alone because Ostler cannot tell whether work runs on them, including those without proof of ownership. The label has the reason code.
        # TYPE ostler_machines_held gauge
        # HELP ostler_machines_held_price_per_hour What those machines cost in an hour, from the configured prices.
        # TYPE ostler_machines_held_price_per_hour gauge
        # HELP ostler_nodes_overdue Nodes that are due for removal, and stay for work that would not survive their removal. The label says why they should be removed.
        # TYPE ostler_nodes_overdue gauge
        # HELP ostler_nodes_awaiting_renewal Kubernetes nodes that are outdated or too old, by what their renewal waits for. Nodes whose renewal a budget of zero forbids do not count.
        # TYPE ostler_nodes_awaiting_renewal gauge
        # HELP ostler_pool_machines Machines of the pool by state, without terminated ones.
        # TYPE ostler_pool_machines gauge
        ostler_pool_machines{workload="demo",pool="head",state="running"} 1.0
        ostler_pool_machines{workload="demo",pool="cpu",state="queued"} 1.0
        ostler_pool_machines{workload="demo",pool="cpu",state="requested"} 1.0
        ostler_pool_machines{workload="demo",pool="cpu",state="running"} 2.0
        ostler_pool_machines{workload="demo",pool="cpu",state="draining"} 1.0
        # HELP ostler_pool_min Configured minimum of the pool.
        # TYPE ostler_pool_min gauge
        ostler_pool_min{workload="batch",pool="cpu"} 0.0
        ostler_pool_min{workload="demo",pool="head"} 0.0
        ostler_pool_min{workload="demo",pool="cpu"} 1.0
        ostler_pool_min{workload="demo",pool="gpu"} 0.0
        # HELP ostler_pool_max Configured maximum of the pool. While a pool with `requirements` is full, each offering is at its maximum.
        # TYPE ostler_pool_max gauge
        ostler_pool_max{workload="batch",pool="cpu"} 3.0
        ostler_pool_max{workload="demo",pool="head"} 0.0
        ostler_pool_max{workload="demo",pool="cpu"} 5.0
        ostler_pool_max{workload="demo",pool="gpu"} 2.0
        # HELP ostler_pool_backing_off 1 while the pool is backing off after a failure.
        # TYPE ostler_pool_backing_off gauge
        ostler_pool_backing_off{workload="batch",pool="cpu"} 0.0
        ostler_pool_backing_off{workload="demo",pool="head"} 0.0
        ostler_pool_backing_off{workload="demo",pool="cpu"} 0.0
        ostler_pool_backing_off{workload="demo",pool="gpu"} 1.0
        # HELP ostler_price_per_hour What the pool's machines cost in an hour, from the configured prices.
        # TYPE ostler_price_per_hour gauge
        ostler_price_per_hour{workload="batch",pool="cpu"} 0.0
        ostler_price_per_hour{workload="demo",pool="head"} 0.0
        ostler_price_per_hour{workload="demo",pool="cpu"} 0.0
        ostler_price_per_hour{workload="demo",pool="gpu"} 0.0
        # HELP ostler_cost What the pool's machines have cost while this replica led, with all of its offerings.
        # TYPE ostler_cost counter
        ostler_cost_total{workload="demo",pool="cpu"} 1.25
        # HELP ostler_last_launch_cost_per_hour What the machines of the last launch for demand cost in an hour.
        # TYPE ostler_last_launch_cost_per_hour gauge
        ostler_last_launch_cost_per_hour{workload="demo"} 0.42
        # HELP ostler_last_launch_bound_per_hour No machines for the same demand cost less than this; 0 if nothing was proven.
        # TYPE ostler_last_launch_bound_per_hour gauge
        ostler_last_launch_bound_per_hour{workload="demo"} 0.4175
        # HELP ostler_headroom_cost_per_hour What the machines cost in an hour that run or start only as headroom.
        # TYPE ostler_headroom_cost_per_hour gauge
        # HELP ostler_nodes Nodes as the cluster reports them, without dead ones: `running`, `idle`, `draining`, `drained`, `not_ready` or `unknown`.
        # TYPE ostler_nodes gauge
        ostler_nodes{workload="batch",status="draining"} 0.0
        ostler_nodes{workload="batch",status="idle"} 0.0
        ostler_nodes{workload="batch",status="not_ready"} 0.0
        ostler_nodes{workload="batch",status="running"} 0.0
        ostler_nodes{workload="demo",status="draining"} 1.0
        ostler_nodes{workload="demo",status="idle"} 2.0
        ostler_nodes{workload="demo",status="not_ready"} 0.0
        ostler_nodes{workload="demo",status="running"} 2.0
        # HELP ostler_nodes_cordoned Nodes that are marked unschedulable, as by `kubectl cordon`. They also count in `ostler_nodes`.
        # TYPE ostler_nodes_cordoned gauge
        ostler_nodes_cordoned{workload="batch"} 0.0
        ostler_nodes_cordoned{workload="demo"} 0.0
        # HELP ostler_nodes_unneeded Nodes that nothing needs. They are removed when their timers and budgets allow it.
        # TYPE ostler_nodes_unneeded gauge
        ostler_nodes_unneeded{workload="batch"} 0.0
        ostler_nodes_unneeded{workload="demo"} 0.0
        # HELP ostler_evictions Requests to evict a pod: `accepted`, or `refused`, usually because of a PodDisruptionBudget. A refused request is repeated.
        # TYPE ostler_evictions counter
        ostler_evictions_total{workload="demo",outcome="accepted"} 4.0
        ostler_evictions_total{workload="demo",outcome="refused"} 1.0
        # HELP ostler_pod_pending_seconds Seconds from the creation of a pod until it runs, for pods that the scheduler found unschedulable.
        # TYPE ostler_pod_pending_seconds histogram
        ostler_pod_pending_seconds_sum{workload="demo"} 4061.0
        ostler_pod_pending_seconds_count{workload="demo"} 3
        ostler_pod_pending_seconds_bucket{le="5.0",workload="demo"} 0
        ostler_pod_pending_seconds_bucket{le="15.0",workload="demo"} 0
        ostler_pod_pending_seconds_bucket{le="30.0",workload="demo"} 1
        ostler_pod_pending_seconds_bucket{le="60.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="90.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="120.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="180.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="300.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="600.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="1800.0",workload="demo"} 2
        ostler_pod_pending_seconds_bucket{le="+Inf",workload="demo"} 3
        # HELP ostler_shadow_launches Nodes that Ostler would have launched if it were not in shadow mode.
        # TYPE ostler_shadow_launches counter
        ostler_shadow_launches_total{workload="demo",pool="cpu"} 3.0
        # HELP ostler_shadow_removals Nodes that Ostler would have removed if it were not in shadow mode. Each node counts once.
        # TYPE ostler_shadow_removals counter
        ostler_shadow_removals_total{workload="demo",pool="cpu"} 1.0
        # HELP ostler_shadow_price_per_hour In shadow mode, the price of the nodes that run `now`, and of those that `ostler` would run.
        # TYPE ostler_shadow_price_per_hour gauge
        ostler_shadow_price_per_hour{workload="demo",nodes="now"} 2.0
        ostler_shadow_price_per_hour{workload="demo",nodes="ostler"} 1.5
        # HELP ostler_shadow_cores In shadow mode, the allocatable cores of the nodes that run `now`, and of those that `ostler` would run.
        # TYPE ostler_shadow_cores gauge
        ostler_shadow_cores{workload="demo",nodes="now"} 32.0
        ostler_shadow_cores{workload="demo",nodes="ostler"} 24.0
        # HELP ostler_demand Demand by kind: `task` (tasks and actors), `gang` (placement groups), `floor` (`request_resources`), `pod`.
        # TYPE ostler_demand gauge
        ostler_demand{workload="batch",kind="floor"} 0.0
        ostler_demand{workload="batch",kind="gang"} 0.0
        ostler_demand{workload="batch",kind="task"} 0.0
        ostler_demand{workload="demo",kind="floor"} 1.0
        ostler_demand{workload="demo",kind="gang"} 1.0
        ostler_demand{workload="demo",kind="task"} 15.0
        # HELP ostler_demand_unplaced Demand that no pool can take at the moment.
        # TYPE ostler_demand_unplaced gauge
        ostler_demand_unplaced{workload="batch",kind="floor"} 0.0
        ostler_demand_unplaced{workload="batch",kind="gang"} 0.0
        ostler_demand_unplaced{workload="batch",kind="task"} 0.0
        ostler_demand_unplaced{workload="demo",kind="floor"} 0.0
        ostler_demand_unplaced{workload="demo",kind="gang"} 0.0
        ostler_demand_unplaced{workload="demo",kind="task"} 3.0
        # HELP ostler_faults Inconsistent records that were ignored or corrected.
        # TYPE ostler_faults gauge
        ostler_faults{workload="batch"} 0.0
        ostler_faults{workload="demo"} 1.0
        # HELP autoscaler_pending_nodes Nodes that are queued, requested, allocated or installing.
        # TYPE autoscaler_pending_nodes gauge
        autoscaler_pending_nodes{NodeType="head",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        autoscaler_pending_nodes{NodeType="cpu",SessionName="session_2026-09-21_10-13-20_1"} 2.0
        autoscaler_pending_nodes{NodeType="gpu",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        # HELP autoscaler_active_nodes Running nodes, including those being drained.
        # TYPE autoscaler_active_nodes gauge
        autoscaler_active_nodes{NodeType="head",SessionName="session_2026-09-21_10-13-20_1"} 1.0
        autoscaler_active_nodes{NodeType="cpu",SessionName="session_2026-09-21_10-13-20_1"} 3.0
        autoscaler_active_nodes{NodeType="gpu",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        # HELP autoscaler_recently_failed_nodes Nodes whose machines are being terminated (the definition of Ray 2.60.0).
        # TYPE autoscaler_recently_failed_nodes gauge
        autoscaler_recently_failed_nodes{NodeType="head",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        autoscaler_recently_failed_nodes{NodeType="cpu",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        autoscaler_recently_failed_nodes{NodeType="gpu",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        # HELP autoscaler_running_workers Worker nodes that Ray reports as running.
        # TYPE autoscaler_running_workers gauge
        autoscaler_running_workers{SessionName="session_2026-09-21_10-13-20_1"} 3.0
        # HELP autoscaler_cluster_resources Logical resources of running nodes.
        # TYPE autoscaler_cluster_resources gauge
        autoscaler_cluster_resources{resource="CPU",SessionName="session_2026-09-21_10-13-20_1"} 11.0
        autoscaler_cluster_resources{resource="memory",SessionName="session_2026-09-21_10-13-20_1"} 38654705664.0
        # HELP autoscaler_pending_resources Logical resources of pending nodes.
        # TYPE autoscaler_pending_resources gauge
        autoscaler_pending_resources{resource="CPU",SessionName="session_2026-09-21_10-13-20_1"} 8.0
        autoscaler_pending_resources{resource="GPU",SessionName="session_2026-09-21_10-13-20_1"} 0.0
        # HELP autoscaler_started_nodes Nodes that joined since Ostler started.
        # TYPE autoscaler_started_nodes counter
        autoscaler_started_nodes_total{SessionName="session_2026-09-21_10-13-20_1"} 5.0
        # HELP autoscaler_failed_create_nodes Launches that the provider refused since Ostler started.
        # TYPE autoscaler_failed_create_nodes counter
        autoscaler_failed_create_nodes_total{SessionName="session_2026-09-21_10-13-20_1"} 2.0
        # HELP autoscaler_stopped_nodes Nodes removed since Ostler started.
        # TYPE autoscaler_stopped_nodes counter
        autoscaler_stopped_nodes_total{SessionName="session_2026-09-21_10-13-20_1"} 2.0
        # EOF
    "##]].assert_eq(&body);
}
