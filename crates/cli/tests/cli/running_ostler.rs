//! Test helper: a running Ostler that scales a Polars cluster through a custom provider. Several can share one mock
//! cloud.

use ostler_testkit::ports::free_address;
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(90);

/// A machine is a file with its line of the listing. The files `empty` and `denied` switch faults on.
const PROVIDER: &str = r#"echo "$1" >>calls
case $1 in
list) [ -e empty ] || cat machines/* 2>/dev/null || true ;;
launch)
    printf '{"id": "vm-%s", "tags": %s}\n' "$OSTLER_TOKEN" "$OSTLER_TAGS" >"$OSTLER_TOKEN"
    mv "$OSTLER_TOKEN" "machines/vm-$OSTLER_TOKEN"
    printf '{"id": "vm-%s"}' "$OSTLER_TOKEN" ;;
terminate)
    if [ -e denied ]; then echo '{"error": "no permission to delete", "class": "denied"}'; exit 1; fi
    rm "machines/$OSTLER_ID" ;;
esac
"#;

pub(crate) struct Cloud(TempDir);

impl Cloud {
    pub(crate) fn new() -> Self {
        let cloud = Self(TempDir::new().expect("a directory"));
        fs::create_dir(cloud.path("machines")).expect("a directory");
        fs::write(cloud.path("provider.sh"), PROVIDER).expect("it is written");
        cloud
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn machines(&self) -> Vec<String> {
        let files = fs::read_dir(self.path("machines")).expect("it is there").flatten();
        let mut ids: Vec<String> =
            files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
        ids.sort();
        ids
    }

    /// How often an operation was called.
    pub(crate) fn calls(&self, operation: &str) -> usize {
        fs::read_to_string(self.path("calls"))
            .unwrap_or_default()
            .lines()
            .filter(|line| *line == operation)
            .count()
    }

    pub(crate) fn set(&self, fault: &str, on: bool) {
        let path = self.path(fault);
        if on { fs::write(path, "") } else { fs::remove_file(path) }.expect("the fault is switched");
    }
}

pub(crate) struct Site {
    dir: TempDir,
    rest: SocketAddr,
    api: SocketAddr,
    child: Option<Child>,
}

impl Site {
    /// Every site has the same file, except for its ports.
    pub(crate) fn on(cloud: &Cloud) -> Self {
        let (rest, api) = (free_address(), free_address());
        let site = Self { dir: TempDir::new().expect("a directory"), rest, api, child: None };
        let text = format!(
            "workloads:
  analytics:
    kind: polars
    rest: {{listen: '{rest}'}}
    pools: {{worker: {{provider: mine, max: 2000}}}}
providers:
  mine: {{type: exec, command: [sh, provider.sh], working_dir: {}, appears_within: 2s}}
store: {{path: store/ostler.db}}
api: {{listen: '{api}', admin_token_file: admin}}
",
            cloud.path("").display()
        );
        fs::write(site.path("ostler.yaml"), text).expect("it is written");
        fs::write(site.path("admin"), "admin-0123456789abcdef0123456789").expect("it is written");
        site
    }

    pub(crate) fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn edit(&self, from: &str, to: &str) {
        let text = fs::read_to_string(self.path("ostler.yaml")).expect("it is there");
        fs::write(self.path("ostler.yaml"), text.replace(from, to)).expect("it is written");
    }

    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ostler"));
        command.args(args.split(' ')).current_dir(self.dir.path()).stdin(Stdio::null());
        command.env("OSTLER_API", format!("http://{}", self.api));
        command
    }

    /// Runs a command to its end, and returns its exit code and everything that it printed.
    pub(crate) fn call(&self, args: &str) -> (i32, String) {
        let output = self.command(args).output().expect("it runs");
        (
            output.status.code().unwrap_or(-1),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    /// Starts a command, with its messages in the log.
    pub(crate) fn spawn(&mut self, args: &str) {
        let log = fs::OpenOptions::new().create(true).append(true).open(self.path("log")).expect("a log");
        let mut command = self.command(args);
        command.stdout(log.try_clone().expect("a log")).stderr(log);
        self.child = Some(command.spawn().expect("it starts"));
    }

    /// Waits for the started command to end, and returns its exit code.
    pub(crate) fn finish(&mut self) -> i32 {
        self.child.take().expect("it runs").wait().expect("it ends").code().unwrap_or(-1)
    }

    /// Starts `ostler run`, and waits for its first plan.
    pub(crate) fn start(&mut self) {
        self.spawn("run -f ostler.yaml");
        self.until("the first plan", || self.report().is_object());
    }

    pub(crate) fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(self.child.as_ref().expect("it runs"));
        rustix::process::kill_process(pid, signal).expect("it is our child");
    }

    pub(crate) fn stop(&mut self) {
        self.signal(rustix::process::Signal::TERM);
        assert_eq!(self.finish(), 0, "{}", self.log());
    }

    pub(crate) fn lose_store(&self) {
        fs::remove_dir_all(self.path("store")).expect("it is there");
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    pub(crate) fn get(&self, path: &str) -> String {
        let answer = agent().get(format!("http://{}{path}", self.api)).call();
        answer.and_then(|mut answer| answer.body_mut().read_to_string()).unwrap_or_default()
    }

    pub(crate) fn report(&self) -> Value {
        let status: Value = serde_json::from_str(&self.get("/api/v1/status")).unwrap_or_default();
        status["workloads"][0]["report"].clone()
    }

    pub(crate) fn running(&self) -> u64 {
        self.report()["pools"][0]["states"]["running"].as_u64().unwrap_or(0)
    }

    pub(crate) fn unowned(&self) -> usize {
        self.report()["unowned"].as_array().map_or(0, Vec::len)
    }

    /// Sends the request of a scheduler.
    pub(crate) fn ask(&self, amount: u64, keep: &[String]) {
        let request = agent().post(format!("http://{}/scale_to", self.rest)).content_type("application/json");
        request.send(json!({"amount": amount, "workers_to_keep": keep}).to_string()).expect("it is accepted");
    }

    /// Asks for workers, and waits until there are that many and no others.
    pub(crate) fn scale_to(&self, amount: u64) {
        self.ask(amount, &[]);
        let states = if amount == 0 { json!({}) } else { json!({"running": amount}) };
        self.until("the requested workers", || self.report()["pools"][0]["states"] == states);
    }

    pub(crate) fn until(&self, what: &str, holds: impl Fn() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !holds() {
            assert!(
                Instant::now() < deadline,
                "waited in vain for {what}:\n{}\n{}",
                self.report(),
                self.log()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill(); // it may have ended by itself
            let _ = child.wait();
        }
    }
}

fn agent() -> ureq::Agent {
    ureq::Agent::config_builder().timeout_global(Some(PATIENCE)).proxy(None).build().into()
}
