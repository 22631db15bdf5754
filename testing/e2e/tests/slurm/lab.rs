//! A Slurm of our own on loopback: a controller and four nodes, with their own keys, ports and directories.

use ostler_config::provider_for_test;
use ostler_provider_slurm::SlurmProvider;
use serde_json::json;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// For the cluster to come up, and for jobs to end.
const PATIENCE: Duration = Duration::from_secs(60);

/// Ends with this object, together with all of its jobs.
pub(crate) struct Lab {
    pub(crate) dir: tempfile::TempDir,
    daemons: Vec<Child>,
    /// Accepts connections and never answers.
    silent: TcpListener,
}

impl Lab {
    pub(crate) fn start() -> Self {
        let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let mut lab = Self { dir: tempfile::tempdir().expect("a directory"), daemons: Vec::new(), silent };
        let dir = lab.dir.path().to_owned();
        fs::create_dir(dir.join("state")).expect("a directory");
        fs::write(dir.join("munge.key"), random()).expect("a key");
        Command::new("chmod").arg("600").arg(dir.join("munge.key")).status().expect("chmod runs");
        fs::write(lab.conf(), conf(&dir)).expect("a configuration");
        let file = |option: &str, name: &str| format!("--{option}={}", dir.join(name).display());
        let munge = [
            ("socket", "munge.sock"),
            ("key-file", "munge.key"),
            ("pid-file", "munged.pid"),
            ("log-file", "munged.log"),
        ];
        let mut options: Vec<_> = munge.map(|(option, name)| file(option, name)).into();
        options.extend([file("seed-file", "munge.seed"), "--foreground".into(), "--force".into()]);
        lab.daemon("munged", &options);
        lab.wait_for("munged", |lab| lab.dir.path().join("munge.sock").exists());
        // Each job that starts reads the file of the daemons, and is cancelled if that is being rewritten just then.
        let conf = dir.join("daemons.conf").display().to_string();
        fs::copy(lab.conf(), &conf).expect("a copy");
        lab.daemon("slurmctld", &["-D".into(), "-c".into(), "-f".into(), conf.clone()]);
        for node in 1..=4 {
            let steps = format!("-d{}", unpacked().join("bin/slurmstepd").display());
            lab.daemon("slurmd", &["-D".into(), format!("-Nn{node}"), "-f".into(), conf.clone(), steps]);
        }
        lab.wait_for("four idle nodes", |lab| {
            lab.run("sinfo", &["-h", "-p", "cpu", "-t", "idle", "-o", "%D"]).trim() == "4"
        });
        lab
    }

    /// The file that Slurm's commands read.
    pub(crate) fn conf(&self) -> PathBuf {
        self.dir.path().join("slurm.conf")
    }

    /// Sends Slurm's commands to a controller that does not answer, or to the real one again.
    pub(crate) fn silence_controller(&self, is_silent: bool) {
        let port = self.silent.local_addr().expect("an address").port();
        let (real, silent) = ("\nSlurmctldPort=", format!("\nMessageTimeout=1\nSlurmctldPort={port}\n#"));
        let conf = fs::read_to_string(self.conf()).expect("it can be read").replace(&silent, real);
        fs::write(self.conf(), if is_silent { conf.replace(real, &silent) } else { conf })
            .expect("it is written");
    }

    fn daemon(&mut self, program: &str, options: &[String]) {
        let log = fs::File::create(self.dir.path().join(format!("{program}-{}.out", self.daemons.len())))
            .expect("a log");
        let mut command = Command::new(program);
        command.args(options).stdin(Stdio::null()).stdout(log.try_clone().expect("a log")).stderr(log);
        self.daemons
            .push(command.spawn().expect("`make slurm` unpacks Slurm, and tools/suite/sandbox.sh finds it"));
    }

    /// One of Slurm's commands, and what it prints.
    pub(crate) fn run(&self, program: &str, arguments: &[&str]) -> String {
        let output =
            Command::new(program).args(arguments).env("SLURM_CONF", self.conf()).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Jobs that have not ended.
    pub(crate) fn jobs(&self) -> Vec<String> {
        self.run("squeue", &["-h", "-o", "%i %T %r"]).lines().map(str::to_owned).collect()
    }

    pub(crate) fn wait_for(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let begun = Instant::now();
        while !is_so(self) {
            assert!(
                begun.elapsed() < PATIENCE,
                "waited for {what}; jobs: {:?}\n{}",
                self.jobs(),
                self.logs()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn logs(&self) -> String {
        let files = fs::read_dir(self.dir.path()).expect("a directory").flatten().map(|entry| entry.path());
        let logs = files.filter(|path| path.extension().is_some_and(|ending| ending == "out"));
        logs.filter_map(|path| fs::read_to_string(path).ok()).collect()
    }

    pub(crate) fn provider(&self, site: &str) -> SlurmProvider {
        SlurmProvider::new(provider_for_test(json!({
            "type": "slurm", "site": site, "command": "exec sleep 600", "working_dir": self.dir.path(),
            "conf_file": self.conf(), "timeout": "20s", "gone_within": "10s",
        })))
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for job in self.jobs() {
            self.run("scancel", &[job.split(' ').next().unwrap_or_default()]);
        }
        let begun = Instant::now();
        while !self.jobs().is_empty() && begun.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(50));
        }
        for daemon in self.daemons.iter_mut().rev() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
    }
}

/// Where `make slurm` has put it. Slurm would look for its plugins and helpers where packages are installed.
fn unpacked() -> PathBuf {
    ostler_testkit::cache().join("slurm")
}

fn random() -> Vec<u8> {
    use std::io::Read;
    let mut key = vec![0; 128];
    fs::File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut key)).expect("random bytes");
    key
}

/// Free ports, all different. They are below those that the kernel hands out, or any connection could take one before its daemon does.
fn ports<const N: usize>() -> [u16; N] {
    let bytes = random();
    let tried = bytes.as_chunks::<2>().0.iter().map(|&pair| 20_000 + u16::from_le_bytes(pair) % 10_000);
    let mut free = tried.filter_map(|port| TcpListener::bind(("127.0.0.1", port)).ok());
    let listeners = [(); N].map(|()| free.next().expect("a free port"));
    listeners.map(|listener| listener.local_addr().expect("an address").port())
}

fn conf(dir: &Path) -> String {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").expect("a name");
    let host = host.trim().split('.').next().unwrap_or_default();
    let user = Command::new("id").arg("-un").output().expect("id runs").stdout;
    let user = String::from_utf8_lossy(&user).trim().to_owned();
    let plugins = unpacked().join(format!("root/usr/lib/{}-linux-gnu/slurm-wlm", std::env::consts::ARCH));
    let [controller, nodes @ ..] = ports::<5>();
    let mut text = format!(
        "ClusterName=lab\nSlurmctldHost={host}(127.0.0.1)\nSlurmctldPort={controller}\nSlurmUser={user}\nSlurmdUser={user}\n\
         PluginDir={plugins}\nAuthType=auth/munge\nCredType=cred/munge\nAuthInfo=socket={dir}/munge.sock\n\
         StateSaveLocation={dir}/state\nSlurmdSpoolDir={dir}/spool.%n\nSlurmctldPidFile={dir}/slurmctld.pid\n\
         SlurmdPidFile={dir}/slurmd.%n.pid\nCommunicationParameters=NoCtldInAddrAny,NoInAddrAny\n\
         ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\nJobAcctGatherType=jobacct_gather/none\n\
         AccountingStorageType=accounting_storage/none\nJobCompType=jobcomp/none\nSwitchType=switch/none\nMpiDefault=none\n\
         SelectType=select/cons_tres\nSelectTypeParameters=CR_Core\nSchedulerParameters=sched_interval=1,bf_interval=1\n\
         SlurmdParameters=config_overrides\nReturnToService=2\nKillWait=2\nMinJobAge=600\nSlurmdTimeout=60\n",
        dir = dir.display(),
        plugins = plugins.display(),
    );
    for (n, port) in (1..).zip(nodes) {
        text += &format!(
            "NodeName=n{n} NodeHostname={host} NodeAddr=127.0.0.1 Port={port} CPUs=4 RealMemory=4000 State=UNKNOWN\n"
        );
    }
    text + "PartitionName=cpu Nodes=ALL Default=YES MaxTime=INFINITE State=UP\n\
            PartitionName=short Nodes=n1 MaxTime=5 State=UP\n\
            PartitionName=hidden Nodes=ALL Hidden=YES State=UP\n\
            PartitionName=physics Nodes=ALL AllowAccounts=physics State=UP\n"
}
