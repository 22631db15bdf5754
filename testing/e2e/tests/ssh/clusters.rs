//! Ostler in front of a real Ray whose workers are on other hosts.

use super::occupied::Raylet;
use super::spec;
use ostler_e2e::{Hosts, Ostler, World, alone, ostler_binary, step};
use ostler_provider::{LaunchSpec, tags};
use ostler_testkit::last_lines;
use ostler_testkit::ports::free_port;
use ostler_testkit::project;
use ostler_testkit::ray::{Cluster, NEWEST, Options, environment, minimal, wait_for};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// How a worker starts on a host that is the same machine as the head: without `ray stop`, and with directories of its own.
fn start(cluster: &Cluster) -> String {
    let (mark, value) = cluster.mark();
    let ray = cluster.environment().join("bin/ray");
    format!(
        "{mark}={value} PYTHONPATH={} {} start --address=$RAY_HEAD_IP:{} --disable-usage-stats --node-ip-address=127.0.0.1 --min-worker-port=0 \
         --max-worker-port=0 --object-store-memory=80000000 --temp-dir={value}/$OSTLER_INSTANCE_ID",
        minimal(cluster.environment()).display(),
        ray.display(),
        cluster.address().rsplit_once(':').expect("it has a port").1
    )
}

const WORK: &str = "
import os, ray, time
ray.init(logging_level='ERROR')
@ray.remote(num_cpus=1, max_retries=0)
def work():
    time.sleep(1)
    return os.environ['RAY_CLOUD_INSTANCE_ID']
print(len(set(ray.get([work.remote() for _ in range(4)]))), 'hosts worked')";

/// Ray's own `type: local`, as `ray up` writes it for the head: one node type, without resources.
#[test]
fn hosts_of_a_cluster_file_work_and_are_given_back() {
    let _alone = alone();
    step("a head and two hosts");
    let cluster = Cluster::start(Options::of(NEWEST));
    let mut hosts = Hosts::start(2, "");
    let homes = [0, 1].map(|n| hosts.host(n).home().to_owned());
    let yaml = |workers: u32| {
        format!(
            "cluster_name: e2e\nmax_workers: 2\nidle_timeout_minutes: 0.05\nprovider: {{type: local, head_ip: 127.0.0.1, worker_ips: {:?}}}\n\
             head_node_type: local.cluster.node\navailable_node_types:\n  \
             local.cluster.node: {{node_config: {{}}, resources: {{}}, min_workers: {workers}, max_workers: 2}}\n\
             auth: {{ssh_private_key: {}}}\nsetup_commands: [\"sleep 3; echo $OSTLER_LAUNCH_TOKEN >>~/installed\"]\n\
             worker_start_ray_commands:\n  - {} --num-cpus=2\n",
            hosts.names(),
            hosts.key().display(),
            start(&cluster),
        )
    };
    let mut world = World::prepare(&cluster, &yaml(2));
    world.ostler.start();
    wait_for("an installation", || {
        let status = world.ostler.get("/api/v1/status")?.1;
        status.contains("installing: setup command 1 of 1").then_some(())
    });
    step("Ostler is killed while it installs");
    world.ostler.kill();
    world.ostler.start();
    world.settle("local.cluster.node 2 running");
    // Ray adds warnings of its own on a host without a network, or with a full disk.
    let output = world.finish(cluster.start_driver(WORK));
    assert!(output.lines().any(|line| line == "2 hosts worked"), "{output}");
    step("a smaller minimum lets idle hosts go");
    world.ostler.configure(&yaml(0));
    world.settle("");
    wait_for("the hosts to be free", || (hosts.claimed() == 0).then_some(()));
    step("work starts a host whose size is not known, because its setup has changed");
    world.ostler.configure(&yaml(0).replace("sleep 3; ", ""));
    wait_for("the new setup", || {
        (world.ostler.log().matches("configuration reloaded").count() == 2).then_some(())
    });
    let output = world.finish(cluster.start_driver(WORK));
    assert!(output.contains("hosts worked\n") && world.ostler.count("size_unknown") > 0, "{output}");
    world.settle("");

    step("workers that somebody else has started are taken over: one before Ostler starts, and one later");
    wait_for("the hosts to be free", || (hosts.claimed() == 0).then_some(()));
    let start_on = |home: &Path, id: &str| {
        fs::write(home.join("installed"), "").expect("a file");
        let mut shell = cluster.program("/bin/sh".as_ref());
        shell.args(["-c", &format!("{} --num-cpus=2", start(&cluster))]).env("OSTLER_HOST_DIR", home);
        shell.envs([("RAY_HEAD_IP", "127.0.0.1"), ("RAY_CLOUD_INSTANCE_ID", id), ("OSTLER_INSTANCE_ID", id)]);
        assert!(shell.stdout(Stdio::null()).status().expect("it runs").success());
    };
    world.ostler.kill();
    start_on(&homes[0], "early");
    let foreign = Raylet::start(&homes[1], "foreign", &[]);
    let mut check = cluster.program(ostler_binary());
    check.args(["check", "--live", "--ray", "cluster.yaml"]).current_dir(cluster.dir());
    let check = check.env("RAY_ADDRESS", cluster.address()).output().expect("it runs");
    let said = String::from_utf8_lossy(&check.stdout);
    assert!(check.status.success() && said.matches(" is not used, because ").count() == 1, "{check:?}");
    assert!(said.contains(&format!("host {} is not used", hosts.names()[1])), "{said}");
    drop(foreign);
    world.ostler.configure(&yaml(1).replace("idle_timeout_minutes: 0.05", "idle_timeout_minutes: 10"));
    world.ostler.start();
    world.wait_for_machines("local.cluster.node 1 running");
    start_on(&homes[1], "late");
    world.wait_for_machines("local.cluster.node 2 running");
    for home in &homes {
        assert_eq!(fs::read_to_string(home.join("installed")).expect("a file"), "", "nothing was run there");
    }
    world.ostler.configure(&yaml(0));
    wait_for("the hosts to be free", || (hosts.claimed() == 0).then_some(()));
}

/// The store was on a head that has been replaced, and a request of Ray's autoscaler is still on its way.
#[test]
fn the_switch_takes_over_earlier_and_late_machines_and_names_the_rest() {
    let _alone = alone();
    let (cluster, mut hosts) = (Cluster::start(Options::of(NEWEST)), Hosts::start(3, ""));
    let (file, names) = (cluster.dir().join("nodes.json"), hosts.names());
    let module = project("testing/e2e/tests/ssh/nodes.py");
    fs::copy(module, cluster.dir().join("nodes.py")).expect("the module is copied");
    let yaml = format!(
        "cluster_name: e2e\nmax_workers: 3\nprovider: {{type: external, module: nodes.Nodes, hosts: {names:?}, file: {}}}\n\
         auth: {{ssh_private_key: {}}}\nhead_node_type: head\navailable_node_types:\n  head: {{resources: {{CPU: 0}}, node_config: {{}}}}\n  \
         cpu: {{resources: {{CPU: 1}}, node_config: {{}}, min_workers: 1}}\nworker_start_ray_commands:\n  - {}\n",
        file.display(),
        hosts.key().display(),
        start(&cluster),
    );
    fs::write(cluster.dir().join("cluster.yaml"), yaml).expect("a file");
    let earlier = |n: usize| {
        let spec =
            LaunchSpec { workload: "e2e".into(), offering: "cpu".into(), ..spec(&format!("i-00000001-{n}")) };
        json!({"host": names[n], "tags": tags::write("e2e", &spec, &"t".into()).expect("good tags")})
    };
    let mut machines = json!({"earlier": earlier(0), "doubtful": earlier(1)});
    let list = |machines: &Value| {
        fs::write(file.with_extension("test"), machines.to_string()).expect("a file");
        let lock = fs::File::create(file.with_extension("json.lock")).expect("a file");
        lock.lock().and_then(|()| fs::rename(file.with_extension("test"), &file)).expect("it is replaced");
    };
    list(&machines);
    fs::create_dir(hosts.host(0).home().join(".ostler")).expect("a directory");
    fs::write(hosts.host(0).home().join(".ostler/earlier.started"), "").expect("a file");

    let (api, path) = (format!("127.0.0.1:{}", free_port()), std::env::var("PATH").expect("there is a path"));
    let ostler = |words: &[&str]| {
        let mut command = cluster.program(ostler_binary());
        command.env("PATH", format!("{}/bin:{path}", cluster.environment().display()));
        let output = command.env("PYTHONPATH", cluster.dir()).current_dir(cluster.dir()).args(words).output();
        let output = output.expect("it runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let address = cluster.address();
    let site = ["--ray", "cluster.yaml", "--address", &address, "--store", "ostler.db"];
    let said = ostler(&[&["start", "--take-over", "--listen", &api], &site[..]].concat());
    assert!(said.contains("1 machine has the tags") && said.contains("--workload e2e doubtful`"), "{said}");

    machines["late"] =
        json!({"host": names[2], "tags": {"ray-node-type": "worker", "ray-user-node-type": "cpu"}});
    list(&machines);
    wait_for("both machines to join", || {
        let status = ostler(&["status", "--format", "json", "--api", &format!("http://{api}")]);
        let status: Value = serde_json::from_str(&status).ok()?;
        let nodes = status["workloads"][0]["nodes"].as_array()?;
        ["earlier", "late"].iter().all(|id| nodes.iter().any(|node| node["cloud"] == *id)).then_some(())
    });
    let said = ostler(&[&["stop"], &site[..]].concat());
    assert!(said.contains("stopped Ostler"), "{said}");
    let now: Value = serde_json::from_slice(&fs::read(&file).expect("a file")).expect("it is JSON");
    assert_eq!(now, machines, "nothing was launched or terminated");
}

/// A cluster file with a node provider of one's own. The first node type cannot be set up, so the work goes to the second.
#[test]
fn a_node_provider_and_the_installer_serve_a_cluster() {
    let _alone = alone();
    step("a head, three hosts and a node provider in Python");
    let cluster = Cluster::start(Options::of(NEWEST));
    let hosts = Hosts::start(3, "");
    let module = project("testing/e2e/tests/ssh/nodes.py");
    fs::copy(module, cluster.dir().join("nodes.py")).expect("the module is copied");
    let yaml = format!(
        "cluster_name: e2e\nmax_workers: 3\nidle_timeout_minutes: 0.05\nupscaling_speed: 10\n\
         provider: {{type: external, module: nodes.Nodes, hosts: {:?}, file: {}}}\n\
         auth: {{ssh_private_key: {}}}\nhead_node_type: head\navailable_node_types:\n  head: {{resources: {{CPU: 0}}, node_config: {{}}}}\n  \
         broken: {{resources: {{CPU: 2}}, node_config: {{}}, priority: 1, worker_setup_commands: [\"echo no such package; exit 1\"]}}\n  \
         good: {{resources: {{CPU: 2}}, node_config: {{trouble: lost}}}}\nworker_start_ray_commands:\n  - {}\n",
        hosts.names(),
        cluster.dir().join("nodes.json").display(),
        hosts.key().display(),
        start(&cluster),
    );
    // As on a head: `ray` is on the path, and the module can be imported.
    let path = std::env::var("PATH").expect("there is a path");
    let path = format!("{}/bin:{path}", cluster.environment().display());
    let surroundings = |program: &Path| {
        let mut command = cluster.program(program);
        command.env("PATH", &path).env("PYTHONPATH", cluster.dir());
        command
    };
    let ostler = Ostler::new(cluster.dir(), &yaml, &cluster.address(), surroundings);
    let mut world = World { ostler, cluster: &cluster };
    world.ostler.start();
    world.ostler.wait_until_ready();
    let driver = cluster.start_driver(WORK);
    wait_for("the broken node type to be given up", || {
        let status = world.ostler.get("/api/v1/status")?.1;
        status.contains("failed: no such package (exit code 1)").then_some(())
    });
    step("one cannot be set up; Ostler is killed while the other comes");
    world.ostler.kill();
    world.ostler.start();
    let output = world.finish(driver);
    assert!(output.contains("hosts worked\n"), "{output}");
    world.settle("");
    let nodes = fs::read_to_string(cluster.dir().join("nodes.json")).expect("the node provider's file");
    assert_eq!(nodes, "{}", "no machine is left over");
}

/// Runs a script of this directory in namespaces of its own. Returns what it printed, and everything that helps to find a fault.
fn in_namespaces(script: &str) -> (String, String) {
    let dir = tempfile::Builder::new().prefix("o").tempdir_in("/tmp").expect("a directory with a short path");
    let ray = environment(NEWEST).join("bin");
    let tests = project("testing/e2e/tests/ssh");
    fs::copy(format!("{tests}/nodes.py"), dir.path().join("nodes.py")).expect("the module is copied");
    std::os::unix::fs::symlink(ostler_binary(), dir.path().join("ostler")).expect("`ostler` is on the path");
    let path = std::env::var("PATH").expect("there is a path");
    // Others than root may have such namespaces too, as themselves.
    let is_root = fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    let own = if is_root { &[][..] } else { &["--user", "--map-current-user", "--keep-caps"] };
    let output = Command::new("timeout")
        .args([
            "--signal=KILL",
            "480",
            "unshare",
            "--net",
            "--pid",
            "--mount",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ])
        .args(own)
        .args(["bash", &format!("{tests}/{script}")])
        .current_dir(dir.path())
        .env("PATH", format!("{}:{}:{path}", dir.path().display(), ray.display()))
        .env("MINIMAL_RAY", minimal(&environment(NEWEST)))
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let state = fs::read_dir(dir.path().join("1/.local/state/ostler")).into_iter().flatten().flatten();
    let logs =
        state.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == "log"));
    let log: String = logs.filter_map(|path| fs::read_to_string(path).ok()).collect();
    let errors = String::from_utf8_lossy(&output.stderr);
    let all = format!("{said}\n{errors}\nOstler:\n{log}");

    // The report of a test run repeats only the first lines of a panic, so the likely cause comes first.
    let end = |text: &str| last_lines(text.lines().filter(|line| !line.trim().is_empty()), 7);
    assert!(
        output.status.success(),
        "{script}: {}\n{}\n{}\n\n{all}",
        output.status,
        end(&said),
        end(&errors)
    );
    (said, all)
}

#[test]
fn a_cluster_goes_from_ray_up_to_ray_down() {
    let _alone = alone();
    step("twice `ray up` and work on two hosts, then `ostler down` and `ray down`");
    let (said, all) = in_namespaces("up.sh");
    for part in ["stopped Ostler (process", "has kept the machines", "2 machines terminated"] {
        assert!(said.contains(part), "{part} is missing in {all}");
    }
    assert_eq!(said.matches("2 workers worked").count(), 2, "{all}");
    assert_eq!(said.matches("stopped Ray's autoscaler").count(), 2, "{all}");
    assert!(said.ends_with("nodes that are left: {}\n"), "{all}");
}

#[test]
fn work_survives_the_switch_from_rays_autoscaler_and_back() {
    let _alone = alone();
    step("Ray's autoscaler, `ostler start`, `ostler stop`");
    let (said, all) = in_namespaces("switch.sh");
    assert!(said.contains("the actor has survived"), "{all}");
    said.lines().filter(|line| line.contains(" s: ")).for_each(step);
}
