//! Runs commands and copies files on remote hosts with the system's `ssh` and `rsync`, and turns their failures into
//! errors that say what to do.

use ostler_config::LoginConfig;
use ostler_model::FailureClass;
use ostler_provider::{ProviderError, shell_quote};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// How much of a script's stdout and of its stderr is read.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const CONNECT_TIMEOUT_SECS: u32 = 5;

/// A line that separates a script's output from whatever the host's shell prints at login, as from `~/.bashrc`.
const OUTPUT_MARKER: &str = "ostler-output";

/// A shell expression whose value changes with each boot of the host. It includes the start time of PID 1, so that it
/// also changes when the host is a container that is restarted.
pub const BOOT_ID_EXPRESSION: &str =
    "$(cat /proc/sys/kernel/random/boot_id)-$(cut -d ' ' -f 22 /proc/1/stat 2>/dev/null || true)";

/// An SSH destination: `HOST`, `USER@HOST`, `HOST:PORT` or `USER@HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    user: Option<String>,
    name: String,
    port: Option<u16>,
}

impl Host {
    /// The host name or IP address, without the user and the port.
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
        // An IPv6 address with a port is written in brackets, as in `[fd00::5]:22`.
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

        // Reject anything that `ssh` would take for an option, or that a shell would interpret.
        let is_plain = |text: &str| {
            let allowed = |c: char| c.is_ascii_alphanumeric() || "._-:%".contains(c);
            !text.is_empty() && !text.starts_with('-') && text.chars().all(allowed)
        };
        if !is_plain(name) || !user.as_deref().is_none_or(is_plain) {
            return Err(());
        }
        Ok(Self { user, name: name.to_owned(), port })
    }
}

impl fmt::Display for Host {
    /// Formats the host as in `known_hosts`, which is also what `ssh-keygen -R` expects.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "[{}]:{port}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// The policy for verifying SSH host keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum HostKeys {
    /// Accept any key. A new cloud machine has a new key, and often reuses the address of an earlier machine.
    Any,
    /// Trust on first use: check against this file and the user's `known_hosts`, and add new hosts to this file.
    Known(PathBuf),
}

/// An SSH client with fixed login settings. Commands for the same host share one connection (`ControlMaster`).
#[derive(Debug)]
pub struct Ssh {
    login: LoginConfig,
    host_keys: HostKeys,
    /// The directory for the control sockets of shared connections.
    socket_dir: PathBuf,
}

impl Ssh {
    /// Creates a client, without connecting to any host.
    pub fn new(login: LoginConfig, host_keys: HostKeys) -> Self {
        Self { socket_dir: default_socket_dir(), login, host_keys }
    }

    /// The command line of `ssh` with all options for `host`, but without the destination.
    fn base_argv(&self, host: &Host) -> Vec<String> {
        let mut argv = vec!["ssh".to_owned()];
        for option in self.config_options() {
            argv.extend(["-o".to_owned(), option]);
        }
        if let Some(file) = &self.login.key_file {
            argv.extend(["-i".to_owned(), file.display().to_string()]);
        }
        if let Some(port) = host.port {
            argv.extend(["-p".to_owned(), port.to_string()]);
        }
        argv
    }

    /// The `ssh_config` options that are passed with `-o`.
    fn config_options(&self) -> Vec<String> {
        let mut options = vec![
            "BatchMode=yes".to_owned(),
            "LogLevel=ERROR".to_owned(),
            format!("ConnectTimeout={CONNECT_TIMEOUT_SECS}"),
            "ServerAliveInterval=5".to_owned(),
            "ServerAliveCountMax=3".to_owned(),
        ];
        match &self.host_keys {
            HostKeys::Any => {
                options.push("StrictHostKeyChecking=no".to_owned());
                options.push("UserKnownHostsFile=/dev/null".to_owned());
            }
            HostKeys::Known(file) => {
                options.push("StrictHostKeyChecking=accept-new".to_owned());
                options.push(format!("UserKnownHostsFile=\"{}\" ~/.ssh/known_hosts", file.display()));
            }
        }
        if let Some(command) = &self.login.proxy_command {
            options.push(format!("ProxyCommand={command}"));
        }

        // The directory is checked for every command, since a cleaner of temporary files may have removed it.
        if ensure_private_dir(&self.socket_dir) {
            // The socket's name includes a hash of the login, so that different keys do not share a connection.
            let mut hasher = DefaultHasher::new();
            (&self.login, &self.host_keys).hash(&mut hasher);
            options.push("ControlMaster=auto".to_owned());
            options.push("ControlPersist=30".to_owned());
            options.push(format!(
                "ControlPath={}/{:08x}-%C",
                self.socket_dir.display(),
                hasher.finish() as u32
            ));
        }

        if self.login.key_file.is_some() {
            options.push("IdentitiesOnly=yes".to_owned());
        }
        options
    }

    /// The destination argument of `ssh`. A user in `host` overrides the configured one.
    fn destination(&self, host: &Host) -> String {
        match host.user.as_ref().or(self.login.user.as_ref()) {
            Some(user) => format!("{user}@{}", host.name),
            None => host.name.clone(),
        }
    }

    /// Builds an `ssh` command that runs `command` in a pseudo-terminal. `sudo` may require one, and it makes the
    /// remote processes exit when the connection closes.
    pub(crate) fn terminal_command(&self, host: &Host, command: &str) -> Command {
        let argv = self.base_argv(host);
        let mut ssh = Command::new(&argv[0]);
        ssh.args(&argv[1..]).args(["-tt", &self.destination(host), "--", command]).stdin(Stdio::null());
        ssh
    }

    /// Stops sharing the current connection, so that the next command logs in again. Running commands continue.
    pub(crate) async fn log_out(&self, host: &Host) {
        let argv = self.base_argv(host);
        let mut ssh = Command::new(&argv[0]);
        ssh.args(&argv[1..]).args(["-O", "stop", &self.destination(host)]);
        // This fails if there is no shared connection, which is fine.
        let _ = ssh.stdin(Stdio::null()).kill_on_drop(true).output().await;
    }

    /// The private key, if one is configured.
    pub(crate) fn key_file(&self) -> Option<&Path> {
        self.login.key_file.as_deref()
    }

    /// Builds an `rsync` command that copies a file or directory to a host.
    pub(crate) fn copy_command(&self, host: &Host, from: &str, to: &str, options: &[String]) -> Command {
        // Output from the remote login shell would corrupt rsync's protocol. So the remote side prints the marker
        // before it starts rsync, and a wrapper around `ssh` discards everything up to that line.
        let skip_banner = format!(
            r#""$@" | {{ while read -r line && [ "$line" != {OUTPUT_MARKER} ]; do :; done; exec cat; }}"#
        );
        let argv =
            ["sh", "-c", &skip_banner, "sh"].map(str::to_owned).into_iter().chain(self.base_argv(host));
        let rsh: Vec<String> = argv.map(|word| quote_for_rsh(&word)).collect();

        // rsync needs brackets around an IPv6 address.
        let name = if host.name.contains(':') { format!("[{}]", host.name) } else { host.name.clone() };
        let destination = self.destination(host).replace(&host.name, &name);

        let mut rsync = Command::new("rsync");
        rsync.args(["-az", "--blocking-io", "--rsh", &rsh.join(" ")]);
        rsync.arg(format!("--rsync-path=echo; echo {OUTPUT_MARKER}; rsync")).args(options).arg("--");
        rsync.args([from, &format!("{destination}:{to}")]).stdin(Stdio::null());
        rsync
    }

    /// Runs `script` with `sh` on the host, with `arguments` as `$1` and so on, and returns its stdout.
    ///
    /// # Errors
    /// - `OSTLER-P720`: the host cannot be reached, or does not finish within `limit`.
    /// - `OSTLER-P721`: the host refuses the login.
    /// - `OSTLER-P722`: the host's key has changed.
    /// - `OSTLER-P723`: the script failed.
    pub async fn run(
        &self,
        host: &Host,
        script: &str,
        arguments: &[&str],
        limit: Duration,
    ) -> Result<String, ProviderError> {
        let argv = self.base_argv(host);
        let arguments: Vec<String> = arguments.iter().map(|argument| shell_quote(argument)).collect();
        let mut ssh = Command::new(&argv[0]);
        ssh.args(&argv[1..]).args([&self.destination(host), "--", "sh", "-s", "--"]).args(arguments);
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = ssh.spawn().map_err(|error| missing_program_error("ssh", &error))?;
        let (Some(mut stdin), Some(stdout), Some(stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(unreachable_error(host, "ssh has no pipes"));
        };

        // Markers around the script's output separate it from what the shell prints at login and logout.
        let script = format!("printf '\\n{OUTPUT_MARKER}\\n'; trap 'echo {OUTPUT_MARKER}' EXIT\n{script}");
        let mut stdout = stdout.take(OUTPUT_BYTES_MAX);
        let mut stderr = stderr.take(OUTPUT_BYTES_MAX);
        let mut output = Vec::new();
        let mut error_output = Vec::new();
        let communicate = async {
            let write = async {
                // If the write fails, ssh has exited, and its stderr gives the better explanation.
                let _ = stdin.write_all(script.as_bytes()).await;
                drop(stdin);
            };
            let (_, read, _) =
                tokio::join!(write, stdout.read_to_end(&mut output), stderr.read_to_end(&mut error_output));
            read?;
            child.wait().await
        };

        match tokio::time::timeout(limit, communicate).await {
            Err(_) => Err(unreachable_error(host, &format!("no answer within {} s", limit.as_secs()))),
            Ok(Err(error)) => Err(unreachable_error(host, &error.to_string())),
            Ok(Ok(status)) if status.success() => {
                let output = String::from_utf8_lossy(&output);
                let between_markers = output.split(&format!("{OUTPUT_MARKER}\n")).nth(1).map(str::to_owned);
                between_markers.ok_or_else(|| {
                    let message =
                        format!("{host}: its shell does not run Ostler's commands: {}", last_line(&output));
                    ProviderError::new(FailureClass::Transient, "OSTLER-P723", message)
                })
            }
            Ok(Ok(status)) => {
                Err(classify_failure(host, status.code(), &String::from_utf8_lossy(&error_output)))
            }
        }
    }
}

/// Builds the error for a failed `ssh` from its exit code and stderr. The code 255 means that `ssh` itself failed, and
/// any other comes from the remote command.
pub(crate) fn classify_failure(host: &Host, code: Option<i32>, error_output: &str) -> ProviderError {
    let last = last_line(error_output);
    if code != Some(255) {
        let exit = code.map_or("was killed".to_owned(), |code| format!("exit code {code}"));
        let message = format!("{host}: {last} ({exit})");
        return ProviderError::new(FailureClass::Transient, "OSTLER-P723", message);
    }

    let denied =
        |code, reason: String| ProviderError::new(FailureClass::Denied, code, format!("{host}: {reason}"));
    if error_output.contains("Host key verification failed")
        || error_output.contains("HOST IDENTIFICATION HAS CHANGED")
    {
        // ssh names the file with the old key in a line such as `Offending ED25519 key in FILE:LINE`.
        let offending =
            error_output.lines().find_map(|line| line.strip_prefix("Offending ")?.split_once(" key in "));
        let file =
            offending.and_then(|(_, location)| location.trim().rsplit_once(':')).map_or("", |(file, _)| file);
        let file = if file.is_empty() { String::new() } else { format!("-f {} ", shell_quote(file)) };
        let reason = format!(
            "its host key has changed. If the host was reinstalled, run `ssh-keygen {file}-R '{host}'`. Otherwise another machine may be answering at its address"
        );
        return denied("OSTLER-P722", reason);
    }
    if error_output.contains("Permission denied") {
        return denied("OSTLER-P721", format!("the login was refused; check the user and the key ({last})"));
    }
    unreachable_error(host, &last)
}

pub(crate) fn unreachable_error(host: &Host, reason: &str) -> ProviderError {
    let message = format!("{host} cannot be reached over SSH: {reason}");
    ProviderError::new(FailureClass::Transient, "OSTLER-P720", message)
}

pub(crate) fn missing_program_error(name: &str, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot run `{name}`: {error}. Install it where Ostler runs");
    ProviderError::new(FailureClass::Permanent, "OSTLER-P724", message)
}

/// The last line of a program's output, for an error message.
pub(crate) fn last_line(text: &str) -> String {
    ostler_provider::last_line(text).unwrap_or_else(|| "no output".to_owned())
}

/// Quotes an argument for `rsync --rsh`, which supports quotes but not backslash escapes.
fn quote_for_rsh(text: &str) -> String {
    if text.contains([' ', '\'']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
}

/// The directory for control sockets. It is not in Ostler's state directory, because socket paths must be short.
fn default_socket_dir() -> PathBuf {
    match std::env::var_os("XDG_RUNTIME_DIR").filter(|dir| Path::new(dir).is_dir()) {
        Some(dir) => PathBuf::from(dir).join("ostler-ssh"),
        None => PathBuf::from(format!("/tmp/ostler-ssh-{}", rustix::process::getuid().as_raw())),
    }
}

/// Creates the directory if it is missing, and returns whether it exists and only the current user can access it.
fn ensure_private_dir(dir: &Path) -> bool {
    // Creating fails if the directory exists, and the check below covers all other failures.
    let _ = std::fs::DirBuilder::new().mode(0o700).create(dir);
    let Ok(metadata) = std::fs::symlink_metadata(dir) else { return false };
    metadata.is_dir() && metadata.uid() == rustix::process::getuid().as_raw() && metadata.mode() & 0o077 == 0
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
            (Ssh { login, host_keys, socket_dir: parent.join("ssh") }, "a".parse().expect("an address"));
        let shares = || ssh.base_argv(&host).iter().any(|word| word.starts_with("ControlPath="));
        for _ in 0..2 {
            std::fs::create_dir(&parent).expect("a directory");
            assert!(shares() && ssh.socket_dir.is_dir());
            std::fs::remove_dir_all(&parent).expect("a cleaner removes it");
        }
        assert!(!shares(), "without a place for sockets, each command connects by itself");
    }

    #[test]
    fn each_error_says_what_to_do() {
        let host: Host = "node-1:2222".parse().expect("an address");
        let changed = "@@@\n@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nOffending RSA key in /k/hosts:7\nHost key verification failed.\n";
        let texts = [
            classify_failure(&host, Some(255), changed),
            classify_failure(&host, Some(255), "ray@node-1: Permission denied (publickey).\r\n"),
            classify_failure(
                &host,
                Some(255),
                "ssh: connect to host node-1 port 2222: Connection refused\r\n",
            ),
            classify_failure(&host, Some(1), "mktemp: failed to create file: No space left on device\n"),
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
