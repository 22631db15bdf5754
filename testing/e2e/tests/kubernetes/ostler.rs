//! One `ostler run`, with a directory of its own: configuration, store, log, API.

use ostler_e2e::ostler_binary;
use ostler_testkit::kube::wait_until;
use ostler_testkit::last_lines;
use ostler_testkit::ports::free_address;
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// See the module. It is killed when it is dropped.
#[derive(Debug)]
pub(crate) struct Ostler {
    dir: tempfile::TempDir,
    pub(crate) api: String,
    /// More variables for `ostler run`.
    pub(crate) env: Vec<(&'static str, String)>,
    child: Option<Child>,
}

impl Ostler {
    /// One that does not run yet.
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        Self { dir, api: free_address().to_string(), env: Vec::new(), child: None }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Its store, unless its configuration says otherwise.
    pub(crate) fn store(&self) -> PathBuf {
        self.path("ostler.db")
    }

    /// Writes the configuration; one that runs reads it again.
    pub(crate) fn configure(&self, mut all: Value) {
        all["api"]["listen"] = self.api.as_str().into();
        if all["store"]["path"].is_null() {
            all["store"]["path"] = self.store().display().to_string().into();
        }
        // JSON is YAML. Another file in its place, so that no half of it is ever read.
        let new = self.path("ostler.yaml.new");
        fs::write(&new, format!("{all:#}\n")).expect("a configuration can be written");
        fs::rename(new, self.path("ostler.yaml")).expect("it can be moved");
    }

    /// Starts it, with more arguments.
    pub(crate) fn start(&mut self, arguments: &[&str]) {
        let log = OpenOptions::new().create(true).append(true).open(self.path("log")).expect("a log");
        let mut command = Command::new(ostler_binary());
        command.args(["run", "-f"]).arg(self.path("ostler.yaml")).args(arguments).envs(self.env.clone());
        command.stdin(Stdio::null()).stdout(Stdio::null());
        self.child = Some(command.stderr(log).spawn().expect("Ostler starts"));
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill(); // it may have ended by itself
            let _ = child.wait();
        }
    }

    /// Asks it to stop, and waits until it has.
    pub(crate) fn stop(&mut self) {
        self.signal("TERM");
        let status = self.child.take().expect("it runs").wait().expect("it can be waited for");
        assert!(status.success(), "{status}:\n{}", self.last_words());
    }

    /// `ostler down` with its configuration, to its end.
    pub(crate) fn down(&self) -> Output {
        self.down_with(&[])
    }

    /// The same with more arguments.
    pub(crate) fn down_with(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(ostler_binary());
        command
            .args(["down", "--yes", "-f"])
            .arg(self.path("ostler.yaml"))
            .args(arguments)
            .stdin(Stdio::null());
        command.output().expect("ostler can be started")
    }

    /// Sends it a signal, such as `STOP`.
    pub(crate) fn signal(&self, name: &str) {
        let pid = self.child.as_ref().expect("it runs").id().to_string();
        let sent = ostler_testkit::kill().args(["-s", name, &pid]).status().expect("kill can be started");
        assert!(sent.success(), "kill -s {name} {pid}: {sent}");
    }

    /// Has it ended by itself?
    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().expect("it can be asked").is_some())
    }

    /// What it has logged.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    /// How often its log says so.
    pub(crate) fn times_said(&self, what: &str) -> usize {
        self.log().matches(what).count()
    }

    /// Waits until its log says so.
    pub(crate) async fn until_said(&self, what: &str) {
        let patience = Instant::now() + Duration::from_secs(60);
        while !self.log().contains(what) {
            assert!(Instant::now() < patience, "it does not say {what:?}:\n{}", self.last_words());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The end of its log.
    pub(crate) fn last_words(&self) -> String {
        last_lines(self.log().lines(), 40)
    }

    /// What a command of `ostler` says of it, such as `status`; empty while it does not answer.
    pub(crate) fn says(&self, command: &str) -> String {
        let api = format!("http://{}", self.api);
        let output = Command::new(ostler_binary()).args(command.split(' ')).args(["--api", &api]).output();
        String::from_utf8_lossy(&output.expect("ostler can be started").stdout).into_owned()
    }

    /// What its API answers to a client with the token in the file `token`, if there is one.
    pub(crate) fn get(&self, path: &str) -> Result<String, String> {
        let mut request = ureq::get(format!("http://{}{path}", self.api));
        if let Ok(token) = fs::read_to_string(self.path("token")) {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        request
            .call()
            .and_then(|mut answer| answer.body_mut().read_to_string())
            .map_err(|why| why.to_string())
    }

    /// Waits until a series has a value in this range.
    pub(crate) async fn until_metric(&self, series: &str, range: impl RangeBounds<f64>) {
        let look = async || {
            let text = self.get("/metrics")?;
            let value = text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse::<f64>().ok());
            if value.is_some_and(|value| range.contains(&value)) { Ok(()) } else { Err(text) }
        };
        wait_until(series, Duration::from_secs(90), look).await;
    }

    /// Its last decisions, for people.
    pub(crate) fn decisions(&self) -> String {
        let mut command = Command::new(ostler_binary());
        command.args(["journal", "--limit", "60", "--store"]).arg(self.path("ostler.db"));
        let output = command.output().expect("ostler can be started");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// What a store holds of decisions, oldest first.
    pub(crate) fn journal(store: &Path) -> Vec<Value> {
        Self::journal_by(Command::new(ostler_binary()), store)
    }

    /// The same of a store in a cluster.
    pub(crate) fn journal_in_cluster(kubeconfig: &Path, namespace: &str) -> Vec<Value> {
        let mut command = Command::new(ostler_binary());
        command.env("KUBECONFIG", kubeconfig);
        Self::journal_by(command, format!("kubernetes:{namespace}/ostler").as_ref())
    }

    fn journal_by(mut command: Command, store: &Path) -> Vec<Value> {
        let output = command.args(["journal", "--format", "json", "--store"]).arg(store).output();
        let output = output.expect("ostler can be started");
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
    }
}

impl Drop for Ostler {
    fn drop(&mut self) {
        self.kill();
    }
}
