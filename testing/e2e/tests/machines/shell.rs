//! Runs the commands of the manual as an administrator would.

use ostler_e2e::ostler_binary;
use ostler_testkit::kube::{Lab, wait_until};
use ostler_testkit::last_lines;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::process::{Child, Command};

pub(crate) const PATIENCE: Duration = Duration::from_secs(180);

/// The commands under a heading of a page.
pub(crate) fn printed(page: &'static str, heading: &str) -> Vec<&'static str> {
    let section = page.split_once(&format!("# {heading}\n")).expect("the heading").1;
    let section = section.split("\n##").next().unwrap_or_default();
    section.split("```").filter_map(|block| block.strip_prefix("sh\n")).flat_map(str::lines).collect()
}

pub(crate) struct Shell<'a> {
    lab: &'a Lab,
    home: tempfile::TempDir,
    api: String,
    pub(crate) variables: BTreeMap<String, String>,
}

impl<'a> Shell<'a> {
    pub(crate) fn new(lab: &'a Lab) -> Self {
        let api = ostler_testkit::ports::free_address().to_string();
        Self { lab, home: tempfile::tempdir().expect("a directory"), api, variables: BTreeMap::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("a file");
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {line}")]).current_dir(&self.home).kill_on_drop(true).env_clear();
        command.env("PATH", ostler_binary().with_file_name("")).env("HOME", self.home.path());
        command.env("KUBECONFIG", self.lab.kubeconfig()).envs(&self.variables);
        command
    }

    /// Starts Ostler with this configuration, under the account of `deploy/rbac.yaml`.
    pub(crate) async fn start(&self, line: &str, configuration: &str) -> Child {
        self.write("ostler.yaml", &format!("{configuration}api: {{listen: '{}'}}\n", self.api));

        let mut command = self.command(&format!("{line} 2>>ostler.log"));
        command
            .env("KUBECONFIG", self.lab.kubeconfig_of("ostler", "ostler").await)
            .spawn()
            .expect("Ostler starts")
    }

    /// Runs a command that must exit with this code and say all of these parts.
    #[allow(clippy::print_stdout, reason = "a test that fails shows what the commands have said")]
    pub(crate) async fn run(&self, line: &str, code: i32, parts: &[&str]) -> String {
        let output = tokio::time::timeout(PATIENCE * 2, self.command(line).output()).await;
        let output =
            output.unwrap_or_else(|_| panic!("{line} does not end\n{}", self.logs())).expect("a shell");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("$ {line}\n{text}");

        assert_eq!(output.status.code(), Some(code), "{}", self.logs());
        parts
            .iter()
            .for_each(|part| assert!(text.contains(part), "it does not say {part:?}\n{}", self.logs()));
        text
    }

    /// The command is killed when the result is dropped.
    pub(crate) fn spawn(&self, line: &str) -> Child {
        self.command(line).spawn().expect("a shell")
    }

    pub(crate) async fn until_it_says(&self, line: &str, part: &str) {
        wait_until(part, PATIENCE, async || {
            let output = self.command(line).output().await.expect("a shell");
            let has_part = String::from_utf8_lossy(&output.stdout).contains(part);
            if has_part { Ok(()) } else { Err(format!("{output:?}\n{}", self.logs())) }
        })
        .await;
    }

    pub(crate) fn kubectl(&self, arguments: &str) -> String {
        let output = self.lab.kubectl(&arguments.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "kubectl {arguments}: {output:?}\n{}", self.logs());
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub(crate) fn apply(&self, object: &Value) {
        self.write("object.json", &object.to_string());
        self.kubectl(&format!("apply -f {}", self.path("object.json").display()));
    }

    pub(crate) fn get(&self, what: &str) -> Vec<Value> {
        let list: Value = serde_json::from_str(&self.kubectl(&format!("get {what} -o json"))).expect("JSON");
        list["items"].as_array().expect("a list").clone()
    }

    pub(crate) async fn until(&self, what: &str, is_so: impl Fn() -> bool) {
        wait_until(what, PATIENCE, async || {
            if is_so() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            Err(self.logs())
        })
        .await;
    }

    pub(crate) fn api_url(&self) -> String {
        format!("http://{}", self.api)
    }

    /// What the running Ostler's API answers; empty while it does not.
    pub(crate) fn fetch(&self, path: &str) -> String {
        let answer = ureq::get(format!("{}{path}", self.api_url())).call();
        answer.and_then(|mut answer| answer.body_mut().read_to_string()).unwrap_or_default()
    }

    pub(crate) async fn until_status_has(&self, text: &str) {
        self.until(text, || self.fetch("/api/v1/status").contains(text)).await;
    }

    fn logs(&self) -> String {
        let karpenter =
            std::fs::read_to_string(self.lab.directory().join("karpenter.log")).unwrap_or_default();
        let end = |log: String| last_lines(log.lines(), 20);
        [karpenter, self.read("ostler.log")].map(end).join("\n")
    }
}
