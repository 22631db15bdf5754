//! Commands on other hosts, by the system's `ssh`.

use ostler_config::LoginConfig;
use ostler_model::FailureClass;
use ostler_provider::{ProviderError, quote};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// Bytes that are read of what a script prints.
const OUTPUT_MAX: u64 = 1 << 20;
/// How long a host may take to accept a connection.
const CONNECT_S: u32 = 5;

/// A line that sets our output apart from what a host's shell prints at login, for example in `~/.bashrc`.
const MARK: &str = "ostler-output";

/// In a shell: a text that is another one after each start of the host, also if the host is a container.
pub const LIFE: &str =
    "$(cat /proc/sys/kernel/random/boot_id)-$(cut -d ' ' -f 22 /proc/1/stat 2>/dev/null || true)";

/// Where a host is: `HOST`, `USER@HOST`, `HOST:PORT` or `USER@HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    user: Option<String>,
    name: String,
    port: Option<u16>,
}

impl Host {
    /// Its name or address, without the user and the port.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl FromStr for Host {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (user, address) = match text.rsplit_once('@') {
            Some((user, address)) => (Some(user.to_owned()), address),
            None => (None, text),
        };
        let (name, port) = match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((name, "")) => (name, None),
            Some((name, port)) => (name, Some(port.strip_prefix(':').ok_or(())?)),
            // An IPv6 address without brackets has no port.
            None => match address.split_once(':').filter(|(_, rest)| !rest.contains(':')) {
                Some((name, port)) => (name, Some(port)),
                None => (address, None),
            },
        };
        let port = port.map(|port| port.parse().map_err(drop)).transpose()?;
        // Nothing that `ssh` would take for an option, or a shell for more than a word.
        let is_plain = |text: &str| {
            let allowed = |c: char| c.is_ascii_alphanumeric() || "._-:%".contains(c);
            !text.is_empty() && !text.starts_with('-') && text.chars().all(allowed)
        };
        let plain = is_plain(name) && user.as_deref().is_none_or(is_plain);
        plain.then(|| Self { user, name: name.to_owned(), port }).ok_or(())
    }
}

impl fmt::Display for Host {
    /// As `ssh-keygen -R` wants it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "[{}]:{port}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// Which host keys are accepted.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum HostKeys {
    /// Any. A new machine has a new key, and often the address of an old machine.
    Any,
    /// The one that this file or the user's own `known_hosts` has. The first key of a new host is added to the file.
    Known(PathBuf),
}

/// Runs `ssh`. Commands for one host share a connection.
#[derive(Debug)]
pub struct Ssh {
    login: LoginConfig,
    host_keys: HostKeys,
    /// Where connections are shared.
    sockets: PathBuf,
}

impl Ssh {
    /// Connects to nothing yet.
    pub fn new(login: LoginConfig, host_keys: HostKeys) -> Self {
        Self { sockets: sockets(), login, host_keys }
    }

    /// `ssh` with its options, without a host.
    fn program(&self, host: &Host) -> Vec<String> {
        let mut words = vec!["ssh".to_owned()];
        let mut option = |text: String| words.extend(["-o".to_owned(), text]);
        option("BatchMode=yes".to_owned());
        option("LogLevel=ERROR".to_owned());
        option(format!("ConnectTimeout={CONNECT_S}"));
        option("ServerAliveInterval=5".to_owned());
        option("ServerAliveCountMax=3".to_owned());
        match &self.host_keys {
            HostKeys::Any => {
                option("StrictHostKeyChecking=no".to_owned());
                option("UserKnownHostsFile=/dev/null".to_owned());
            }
            HostKeys::Known(file) => {
                option("StrictHostKeyChecking=accept-new".to_owned());
                option(format!("UserKnownHostsFile=\"{}\" ~/.ssh/known_hosts", file.display()));
            }
        }
        if let Some(command) = &self.login.proxy_command {
            option(format!("ProxyCommand={command}"));
        }
        // A cleaner of temporary files may have removed the directory since the last command.
        if let Some(dir) = private(&self.sockets) {
            // A connection that was made with another key is another one.
            let mut login = DefaultHasher::new();
            (&self.login, &self.host_keys).hash(&mut login);
            option("ControlMaster=auto".to_owned());
            option("ControlPersist=30".to_owned());
            option(format!("ControlPath={}/{:08x}-%C", dir.display(), login.finish() as u32));
        }
        if let Some(file) = &self.login.key_file {
            option("IdentitiesOnly=yes".to_owned());
            words.extend(["-i".to_owned(), file.display().to_string()]);
        }
        if let Some(port) = host.port {
            words.extend(["-p".to_owned(), port.to_string()]);
        }
        words
    }

    fn target(&self, host: &Host) -> String {
        match host.user.as_ref().or(self.login.user.as_ref()) {
            Some(user) => format!("{user}@{}", host.name),
            None => host.name.clone(),
        }
    }

    /// Runs a command as a person in a terminal would: what it starts ends when the connection does, and `sudo` may ask for a terminal.
    pub(crate) fn terminal(&self, host: &Host, command: &str) -> Command {
        let words = self.program(host);
        let mut ssh = Command::new(&words[0]);
        ssh.args(&words[1..]).args(["-tt", &self.target(host), "--", command]).stdin(Stdio::null());
        ssh
    }

    /// Makes the next command log in again. Commands that are using the shared connection go on.
    pub(crate) async fn log_out(&self, host: &Host) {
        let words = self.program(host);
        let mut ssh = Command::new(&words[0]);
        ssh.args(&words[1..]).args(["-O", "stop", &self.target(host)]);
        let _ = ssh.stdin(Stdio::null()).kill_on_drop(true).output().await; // there may be no shared connection
    }

    /// The private key, if one is configured.
    pub(crate) fn key_file(&self) -> Option<&Path> {
        self.login.key_file.as_deref()
    }

    /// Copies a file or a directory to a host.
    pub(crate) fn copy(&self, host: &Host, from: &str, to: &str, options: &[String]) -> Command {
        // rsync takes anything before its own first bytes for another protocol.
        let skip =
            format!(r#""$@" | {{ while read -r line && [ "$line" != {MARK} ]; do :; done; exec cat; }}"#);
        let words = ["sh", "-c", &skip, "sh"].map(str::to_owned).into_iter().chain(self.program(host));
        let rsh: Vec<String> = words.map(|word| rsh_word(&word)).collect();
        let name = if host.name.contains(':') { format!("[{}]", host.name) } else { host.name.clone() };
        let target = self.target(host).replace(&host.name, &name);
        let mut rsync = Command::new("rsync");
        rsync.args(["-az", "--blocking-io", "--rsh", &rsh.join(" ")]);
        rsync.arg(format!("--rsync-path=echo; echo {MARK}; rsync")).args(options).arg("--");
        rsync.args([from, &format!("{target}:{to}")]).stdin(Stdio::null());
        rsync
    }

    /// Runs a script with `sh`, which gets `arguments` as `$1` and so on, and returns what it prints.
    ///
    /// # Errors
    /// `OSTLER-P720` the host cannot be reached, `OSTLER-P721` it refuses the login, `OSTLER-P722` its key has changed, `OSTLER-P723` the
    /// script failed.
    pub async fn run(
        &self,
        host: &Host,
        script: &str,
        arguments: &[&str],
        limit: Duration,
    ) -> Result<String, ProviderError> {
        let words = self.program(host);
        let arguments: Vec<String> = arguments.iter().map(|argument| quote(argument)).collect();
        let mut ssh = Command::new(&words[0]);
        ssh.args(&words[1..]).args([&self.target(host), "--", "sh", "-s", "--"]).args(arguments);
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = ssh.spawn().map_err(|error| no_program("ssh", &error))?;
        let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(mut stdin), Some(stdout), Some(stderr)) = (stdin, stdout, stderr) else {
            return Err(unreachable(host, "ssh has no pipes"));
        };
        let (mut output, mut complaint) = (Vec::new(), Vec::new());
        let (mut stdout, mut stderr) = (stdout.take(OUTPUT_MAX), stderr.take(OUTPUT_MAX));
        let script = format!("printf '\\n{MARK}\\n'; trap 'echo {MARK}' EXIT\n{script}");
        let talk = async {
            let write = async {
                let _ = stdin.write_all(script.as_bytes()).await; // ssh says itself why it does not listen
                drop(stdin);
            };
            let (_, read, _) =
                tokio::join!(write, stdout.read_to_end(&mut output), stderr.read_to_end(&mut complaint));
            read?;
            child.wait().await
        };
        match tokio::time::timeout(limit, talk).await {
            Err(_) => Err(unreachable(host, &format!("no answer within {} s", limit.as_secs()))),
            Ok(Err(error)) => Err(unreachable(host, &error.to_string())),
            Ok(Ok(status)) if status.success() => {
                let output = String::from_utf8_lossy(&output);
                let answer = output.split(&format!("{MARK}\n")).nth(1).map(str::to_owned);
                answer.ok_or_else(|| {
                    let message =
                        format!("{host}: its shell does not run Ostler's commands: {}", last_line(&output));
                    ProviderError::new(FailureClass::Transient, "OSTLER-P723", message)
                })
            }
            Ok(Ok(status)) => Err(explain(host, status.code(), &String::from_utf8_lossy(&complaint))),
        }
    }
}

/// Why `ssh` failed, in one sentence.
pub(crate) fn explain(host: &Host, code: Option<i32>, complaint: &str) -> ProviderError {
    let last = last_line(complaint);
    if code != Some(255) {
        let how = code.map_or("was killed".to_owned(), |code| format!("exit code {code}"));
        let message = format!("{host}: {last} ({how})");
        return ProviderError::new(FailureClass::Transient, "OSTLER-P723", message);
    }
    let (code, why) = if complaint.contains("Host key verification failed")
        || complaint.contains("HOST IDENTIFICATION HAS CHANGED")
    {
        // ssh says `Offending ED25519 key in FILE:LINE`.
        let offending =
            complaint.lines().find_map(|line| line.strip_prefix("Offending ")?.split_once(" key in "));
        let file =
            offending.and_then(|(_, place)| place.trim().rsplit_once(':')).map_or("", |(file, _)| file);
        let file = if file.is_empty() { String::new() } else { format!("-f {} ", quote(file)) };
        let why = format!(
            "its host key has changed. If the host was reinstalled, run `ssh-keygen {file}-R '{host}'`. Otherwise another machine may be answering at its address"
        );
        ("OSTLER-P722", why)
    } else if complaint.contains("Permission denied") {
        ("OSTLER-P721", format!("the login was refused; check the user and the key ({last})"))
    } else {
        return unreachable(host, &last);
    };
    ProviderError::new(FailureClass::Denied, code, format!("{host}: {why}"))
}

pub(crate) fn unreachable(host: &Host, why: &str) -> ProviderError {
    let message = format!("{host} cannot be reached over SSH: {why}");
    ProviderError::new(FailureClass::Transient, "OSTLER-P720", message)
}

pub(crate) fn no_program(name: &str, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot run `{name}`: {error}. Install it where Ostler runs");
    ProviderError::new(FailureClass::Permanent, "OSTLER-P724", message)
}

/// What a program said last.
pub(crate) fn last_line(text: &str) -> String {
    ostler_provider::last_line(text).unwrap_or_else(|| "no output".to_owned())
}

/// One word for `rsync --rsh`, which knows quotes but no backslashes.
fn rsh_word(text: &str) -> String {
    if text.contains([' ', '\'']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
}

/// Sockets have short paths, so their directory cannot be beside the store.
fn sockets() -> PathBuf {
    match std::env::var_os("XDG_RUNTIME_DIR").filter(|dir| Path::new(dir).is_dir()) {
        Some(dir) => PathBuf::from(dir).join("ostler-ssh"),
        None => PathBuf::from(format!("/tmp/ostler-ssh-{}", rustix::process::getuid().as_raw())),
    }
}

/// Creates the directory if it is missing. `None`: that fails, or somebody else could write to it.
fn private(dir: &Path) -> Option<&Path> {
    let _ = std::fs::DirBuilder::new().mode(0o700).create(dir); // it may be there
    let found = std::fs::symlink_metadata(dir).ok()?;
    let is_ours = found.uid() == rustix::process::getuid().as_raw();
    (found.is_dir() && is_ours && found.mode() & 0o077 == 0).then_some(dir)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    #[test]
    fn addresses_are_read() {
        let read = |text: &str| text.parse::<Host>().map(|host| (host.user, host.name, host.port));
        assert_eq!(read("10.0.0.5"), Ok((None, "10.0.0.5".into(), None)));
        assert_eq!(read("ray@node-1:2222"), Ok((Some("ray".into()), "node-1".into(), Some(2222))));
        assert_eq!(read("fd00::5"), Ok((None, "fd00::5".into(), None)));
        assert_eq!(read("[fd00::5]:22"), Ok((None, "fd00::5".into(), Some(22))));
        for wrong in ["", "-oProxyCommand=x", "a b", "a:port", "a;b", "@a", "-x@a", "[a]b"] {
            assert_eq!(read(wrong), Err(()), "{wrong}");
        }
    }

    #[test]
    fn the_directory_of_sockets_is_made_for_each_command() {
        let parent = std::env::temp_dir().join(format!("ostler-sockets-{}", std::process::id()));
        let (login, host_keys) = (LoginConfig::default(), HostKeys::Any);
        let (ssh, host) =
            (Ssh { login, host_keys, sockets: parent.join("ssh") }, "a".parse().expect("an address"));
        let shares = || ssh.program(&host).iter().any(|word| word.starts_with("ControlPath="));
        for _ in 0..2 {
            std::fs::create_dir(&parent).expect("a directory");
            assert!(shares() && ssh.sockets.is_dir());
            std::fs::remove_dir_all(&parent).expect("a cleaner removes it");
        }
        assert!(!shares(), "without a place for sockets, each command connects by itself");
    }

    #[test]
    fn each_trouble_says_what_to_do() {
        let host: Host = "node-1:2222".parse().expect("an address");
        let changed = "@@@\n@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nOffending RSA key in /k/hosts:7\nHost key verification failed.\n";
        let texts = [
            explain(&host, Some(255), changed),
            explain(&host, Some(255), "ray@node-1: Permission denied (publickey).\r\n"),
            explain(&host, Some(255), "ssh: connect to host node-1 port 2222: Connection refused\r\n"),
            explain(&host, Some(1), "mktemp: failed to create file: No space left on device\n"),
        ];
        expect![[r#"
            [node-1]:2222: its host key has changed. If the host was reinstalled, run `ssh-keygen -f '/k/hosts' -R '[node-1]:2222'`. Otherwise another machine may be answering at its address [OSTLER-P722]
            [node-1]:2222: the login was refused; check the user and the key (ray@node-1: Permission denied (publickey).) [OSTLER-P721]
            [node-1]:2222 cannot be reached over SSH: ssh: connect to host node-1 port 2222: Connection refused [OSTLER-P720]
            [node-1]:2222: mktemp: failed to create file: No space left on device (exit code 1) [OSTLER-P723]
        "#]]
        .assert_eq(&texts.map(|error| format!("{error}\n")).concat());
    }
}
