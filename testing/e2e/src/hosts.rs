//! Hosts to log in to: sshd on ports of the loopback device, each with a home of its own. Needs `make ssh-env`
//! and `tools/suite/sandbox.sh`.

use ostler_testkit::ray::{kill_all, wait_for};
use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::TempDir;

/// On everything that somebody has started on a host.
const HOST_MARK: &str = "OSTLER_TEST_HOST";

/// Some hosts, and the key for them.
#[derive(Debug)]
pub struct Hosts {
    dir: TempDir,
    hosts: Vec<Host>,
}

/// One host.
#[derive(Debug)]
pub struct Host {
    home: PathBuf,
    port: u16,
    sshd: Option<Child>,
}

impl Hosts {
    /// Starts so many hosts. `script` is the `.bashrc` of each.
    pub fn start(count: usize, script: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        keygen(&dir.path().join("key"));
        fs::copy(dir.path().join("key.pub"), dir.path().join("authorized_keys")).expect("the key is copied");
        let host = |n: usize| {
            let home = dir.path().join(format!("host-{n}"));
            fs::create_dir(&home).expect("a home");
            fs::write(home.join(".bashrc"), script).expect("a .bashrc");
            let mut host = Host { home, port: port(), sshd: None };
            host.reinstall();
            host.boot();
            host
        };
        let hosts = (0..count).map(host).collect();
        Self { dir, hosts }
    }

    /// The private key that all of them accept.
    pub fn key(&self) -> PathBuf {
        self.dir.path().join("key")
    }
    /// `127.0.0.1:PORT` of each.
    pub fn names(&self) -> Vec<String> {
        self.hosts.iter().map(|host| format!("127.0.0.1:{}", host.port)).collect()
    }
    /// One of them.
    pub fn host(&mut self, n: usize) -> &mut Host {
        &mut self.hosts[n]
    }
    /// Which of them are claimed for a machine.
    pub fn claimed(&self) -> usize {
        let is_claim = |entry: &fs::DirEntry| entry.file_name().to_string_lossy().starts_with("ostler-");
        let claims =
            |host: &Host| fs::read_dir(&host.home).into_iter().flatten().flatten().filter(is_claim).count();
        self.hosts.iter().filter(|host| claims(host) > 0).count()
    }
}

impl Host {
    /// Gives it a new host key.
    pub fn reinstall(&mut self) {
        let key = self.home.join("host_key");
        let _ = fs::remove_file(&key); // there is none at first
        keygen(&key);
    }

    /// Starts its sshd and waits until it listens.
    pub fn boot(&mut self) {
        self.halt();
        let home = self.home.display();
        let config = format!(
            "Port {}\nListenAddress 127.0.0.1\nHostKey {home}/host_key\nAuthorizedKeysFile {home}/../authorized_keys\n\
             PidFile none\nStrictModes no\nUsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\n\
             MaxStartups 100\nMaxSessions 100\nSetEnv HOME={home} PATH={home}/bin:{} OSTLER_HOST_DIR={home} {HOST_MARK}={home}\n",
            self.port,
            std::env::var("PATH").expect("there is a path"),
        );
        fs::write(self.home.join("sshd_config"), config).expect("a configuration");
        let log = fs::File::create(self.home.join("sshd.log")).expect("a log");
        let mut sshd = Command::new("sshd");
        sshd.args(["-D", "-e", "-f"]).arg(self.home.join("sshd_config")).stdin(Stdio::null()).stderr(log);
        self.sshd = Some(sshd.spawn().expect("sshd starts; `make ssh-env` fetches it"));
        wait_for("sshd to listen", || TcpStream::connect(("127.0.0.1", self.port)).ok());
    }

    /// Takes it off the network.
    pub fn halt(&mut self) {
        let Some(mut sshd) = self.sshd.take() else { return };
        let connections = connections(sshd.id());
        let _ = sshd.kill(); // it may have ended
        let _ = sshd.wait();
        let _ = ostler_testkit::kill().arg("-KILL").args(connections).stderr(Stdio::null()).status(); // so may they
    }

    /// Gives it a program, as a shell script.
    pub fn install(&self, name: &str, script: &str) {
        let bin = self.home.join("bin");
        fs::create_dir_all(&bin).expect("a directory");
        fs::write(bin.join(name), script).expect("a script");
        fs::set_permissions(bin.join(name), PermissionsExt::from_mode(0o755)).expect("it is executable");
    }

    /// Its home, where its claim is as well.
    pub fn home(&self) -> &Path {
        &self.home
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.halt();
        let mark = format!("{HOST_MARK}={}", self.home.display());
        kill_all(|marks| marks.contains(&mark.as_str()));
    }
}

/// A free port for good: below those that the system gives to anybody.
fn port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    loop {
        let next = std::process::id().wrapping_mul(101).wrapping_add(TAKEN.fetch_add(1, Ordering::Relaxed));
        let port = 20_000 + (next % 12_000) as u16;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// The processes that an sshd has for its connections, each below the one before.
fn connections(sshd: u32) -> Vec<String> {
    let mut found = vec![sshd.to_string()];
    let mut next = 0;
    while let Some(parent) = found.get(next).cloned() {
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            // `PID (PROGRAM) STATE PARENT …`
            if stat.contains("(sshd")
                && stat.rsplit(") ").next().and_then(|rest| rest.split(' ').nth(1)) == Some(&*parent)
            {
                found.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        next += 1;
    }
    found.split_off(1)
}

fn keygen(file: &Path) {
    let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(file).status();
    assert!(made.is_ok_and(|status| status.success()), "ssh-keygen makes a key");
}
