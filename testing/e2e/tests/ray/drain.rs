//! A node that is in use again stays.

use ostler_e2e::{Gate, World, alone, pools, step};
use ostler_testkit::ray::{Cluster, NEWEST, Options, PATIENCE};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;

/// No call times out while the drain is held, however long the work takes to begin.
const OSTLER: &str = "
deadlines: {observe: 10min, publish: 10min, drain: 10min}
workloads:
  e2e: {kind: ray, cluster_yaml: cluster.yaml}";

const ASK_FOR_A_NODE: &str = "
from ray.autoscaler.sdk import request_resources
request_resources(num_cpus=1)
gate()
request_resources(bundles=[])";

/// The task may be tried once only.
const WORK: &str = "
@ray.remote(num_cpus=1, max_retries=0)
def work():
    print('at work')
    return gate()
ray.get(work.remote())";

#[test]
fn a_drain_is_rejected_since_work_came_back() {
    let _alone = alone();
    step("a head");
    let cluster = Cluster::start(Options::of(NEWEST));
    let small = "small: {resources: {CPU: 1}, max_workers: 1}";
    let yaml = pools(&cluster, "max_workers: 1\nidle_timeout_minutes: 0.05", &[small]);
    let proxy = Proxy::to(cluster.address());
    let mut world = World::prepare(&cluster, &yaml);
    world.ostler.use_own_file(OSTLER);
    world.ostler.use_address(&proxy.address);
    world.ostler.start();

    step("a node comes, and is then no longer needed");
    let asked = Gate::new(&cluster, "asked");
    let asking = cluster.start_driver(&asked.script(ASK_FOR_A_NODE));
    world.wait_for_machines("small 1 running");
    asked.open();
    world.finish(asking);
    proxy.held.recv_timeout(PATIENCE).expect("Ostler asks for a drain");

    step("work comes back while the drain is on its way");
    let working = Gate::new(&cluster, "working");
    let mut work = cluster.start_driver(&working.script(WORK));
    work.wait_until_said("at work");
    proxy.release.send(()).expect("the drain is held");
    step(&world.ostler.wait_for_entry("drain_rejected").message);

    step("the work ends well, and then the node goes");
    working.open();
    world.finish(work);
    world.settle("");
}

/// On a drained node, the second task would never start.
const IN_A_GROUP: &str = "
group = placement_group([{'CPU': 1}])
@ray.remote(num_cpus=1, max_retries=0, scheduling_strategy=ray.util.scheduling_strategies.PlacementGroupSchedulingStrategy(group))
def work(): return 1
ray.get(work.remote())
print('at work', flush=True)
gate()
ray.get(work.remote())";

#[test]
fn a_placement_group_keeps_a_node_above_the_maximum() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let at_most = |max: u32| {
        let small = format!("small: {{resources: {{CPU: 1}}, max_workers: {max}}}");
        pools(&cluster, "max_workers: 1", &[&small])
    };
    let mut world = World::start(&cluster, &at_most(1));
    let working = Gate::new(&cluster, "working");
    let mut work = cluster.start_driver(&working.script(IN_A_GROUP));
    work.wait_until_said("at work");

    step("an Ostler with a lower maximum finds the group");
    world.ostler.kill();
    world.ostler.configure(&at_most(0));
    world.ostler.start();
    step(&world.ostler.wait_for_entry("overdue_stateful").message);

    step("the job goes on, and then the node goes");
    working.open();
    world.finish(work);
    world.settle("");
}

/// Passes connections on to the GCS, and holds back the first request for a drain.
struct Proxy {
    address: String,
    held: Receiver<()>,
    release: Sender<()>,
}

/// The proxy's ends of `held` and `release`, until a connection has used them.
type Hold = Arc<Mutex<Option<(Sender<()>, Receiver<()>)>>>;

impl Proxy {
    fn to(gcs: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it listens").to_string();
        let (is_held, held) = mpsc::channel();
        let (release, is_released) = mpsc::channel();
        let hold: Hold = Arc::new(Mutex::new(Some((is_held, is_released))));

        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = TcpStream::connect(&gcs).expect("the GCS listens");
                let hold = hold.clone();
                thread::spawn(move || pass_on(client, server, &hold));
            }
        });
        Self { address, held, release }
    }
}

fn pass_on(mut client: TcpStream, mut server: TcpStream, hold: &Hold) -> io::Result<()> {
    let mut answers = server.try_clone()?;
    let mut back = client.try_clone()?;
    thread::spawn(move || io::copy(&mut answers, &mut back));

    let mut buffer = vec![0; 1 << 20];
    loop {
        let length = client.read(&mut buffer)?;
        if length == 0 {
            return server.shutdown(Shutdown::Both);
        }

        let bytes = &buffer[..length];
        let first = hold.lock().expect("no panic").take_if(|_| asks_for_a_drain(bytes));
        if let Some((is_held, is_released)) = first {
            // Both fail only when the test is over.
            let _ = is_held.send(());
            let _ = is_released.recv();
        }
        server.write_all(bytes)?;
    }
}

/// HTTP/2 compresses the name of the call, so this looks at the message: a node's id of 28 bytes, and the reason "idle".
fn asks_for_a_drain(bytes: &[u8]) -> bool {
    bytes.windows(33).any(|message| message.starts_with(&[0x0a, 28]) && message.ends_with(&[0x10, 1, 0x1a]))
}
