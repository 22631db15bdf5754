//! Ostler as the autoscaler of a RayCluster: a real control plane, the real KubeRay operator, and real Ray workers.

mod consolidation;
mod fixture;
mod groups;
mod guide;
mod node_autoscalers;
mod ray_service;

use fixture::{IMAGE, PATIENCE, Rig};
use ostler_e2e::seeded;
use ostler_testkit::kube::wait_until;
use serde_json::json;
use std::io::{BufRead, BufReader, Write};
use std::time::Duration;

/// Holds a worker for each of four actors, prints where they are, and frees all but the first. The first one stays until the end of the input.
const PROGRAM: &str = "
import ray, socket, sys
ray.init(address='auto', log_to_driver=False)
@ray.remote(num_cpus=1)
class Work:
    def where(self): return socket.gethostname()
actors = [Work.remote() for _ in range(4)]
hosts = ray.get([actor.where.remote() for actor in actors])
print('hosts:', *hosts, flush=True)
sys.stdin.readline()
[ray.kill(actor) for actor in actors[1:]]
sys.stdin.readline()
";

/// Asks the pod's own address, as Prometheus does.
const SCRAPE: &str = "
import http.client, ray
for path in '/metrics', '/api/v1/status', '/':
    connection = http.client.HTTPConnection(ray.util.get_node_ip_address(), 44217)
    connection.request('GET', path)
    answer = connection.getresponse()
    print(answer.status, b'autoscaler_active_nodes' in answer.read())
";

/// The preferred group has a quota of two pods, so the other group takes over. Ostler and the operator are killed on the way up and on the way
/// down. Each time exactly the pods that are needed exist, and none was created twice.
#[tokio::test(flavor = "multi_thread")]
async fn workers_come_and_go_with_the_work() {
    let mut rig = Rig::start().await;
    rig.create_cluster(json!({"version": "v2", "image": IMAGE, "idleTimeoutSeconds": 5}), 2).await;
    let mut program = rig.program(PROGRAM).await;
    let mut input = program.stdin.take().expect("a pipe");
    let output = BufReader::new(program.stdout.take().expect("a pipe"));

    rig.wait_for_workers("the first worker", |pods| !pods.is_empty()).await;
    crash(&rig).await;
    rig.operator.revive();
    let workers = rig.wait_for_workers("four workers", |pods| pods.len() == 4).await;
    let of = |group: &str| workers.iter().filter(|pod| pod.contains(group)).count();
    assert_eq!((of("-first-"), of("-second-")), (2, 2), "{workers:?}");
    // Ray prints the warnings of its raylets there too, even without `log_to_driver`.
    let mut lines = output.lines().map_while(Result::ok);
    let read = tokio::task::spawn_blocking(move || {
        lines.find_map(|line| line.split_once("hosts:").map(|(_, hosts)| hosts.to_owned()))
    });
    let Ok(hosts) = tokio::time::timeout(PATIENCE, read).await else {
        panic!("the actors do not run\n{}", rig.logs(&workers).await)
    };
    let hosts = hosts.expect("no panic").expect("a line");
    let busy = hosts.split_whitespace().next().expect("a host").to_owned();

    let scraped = rig.program(SCRAPE).await.wait_with_output().expect("it ends");
    assert_eq!(String::from_utf8_lossy(&scraped.stdout), "200 True\n404 False\n404 False\n");

    input.write_all(b"\n").expect("it reads");
    rig.wait_for_workers("an idle worker to go", |pods| pods.len() < 4).await;
    crash(&rig).await;
    let left = rig.wait_for_workers("the busy worker to be alone", |pods| pods.len() == 1).await;
    assert_eq!(left, [busy].into());

    drop(input);
    rig.wait_for_workers("no workers", |pods| pods.is_empty()).await;
    rig.wait_for_the_operator_to_want_none().await;
    assert!(rig.pods("worker").await.is_empty(), "nobody creates them again");
    assert_eq!(rig.created(), 4, "one pod for each worker");
    let _ = program.wait();
}

/// `kill -9` of Ostler, now and at a random moment after that.
async fn crash(rig: &Rig) {
    let mut random = seeded();
    for life in [0, random.below(4000)] {
        tokio::time::sleep(Duration::from_millis(life)).await;
        wait_until("Ostler to run", PATIENCE, async || {
            if rig.kill_ostler().await { Ok(()) } else { Err(rig.autoscaler_log().await) }
        })
        .await;
    }
}
