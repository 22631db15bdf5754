//! The test fixture: an `exec` or `webhook` provider whose fake machines are kept in a temporary directory.

use async_trait::async_trait;
use ostler_config::provider_for_test;
use ostler_model::{Access, CloudId, LaunchToken, Millis, NodeKind};
use ostler_provider::conformance::Disturbance;
use ostler_provider::{LaunchSpec, Provider, ProviderError, conformance};
use ostler_provider_exec::ExecProvider;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

pub(crate) struct Fixture {
    pub(crate) dir: tempfile::TempDir,
    /// The provider's configuration, without the settings that [`Self::open_with`] adds.
    settings: Value,
    /// The file that tells the script of [`Self::disturbable`] how to misbehave.
    pub(crate) disturbance: Option<PathBuf>,
}

impl Fixture {
    /// A program that keeps its machines in the directory `$MACHINES`.
    pub(crate) fn command(program: impl Into<String>) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let machines = dir.path().join("machines");
        std::fs::create_dir_all(&machines).expect("a directory");
        let settings = json!({
            "type": "exec", "command": [program.into()], "working_dir": dir.path(), "environment": {"MACHINES": machines},
        });
        Self { dir, settings, disturbance: None }
    }

    /// A provider that runs the shell script `text`.
    pub(crate) fn script(text: &str) -> Self {
        let mut fixture = Self::command("");
        let script = fixture.dir.path().join("script.sh");
        std::fs::write(&script, format!("#!/bin/sh\n{text}\n")).expect("it is written");
        std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).expect("it is executable");
        fixture.settings["command"] = json!([script]);
        fixture
    }

    /// A provider that runs `program` through a wrapper script, which injects faults on request.
    pub(crate) fn disturbable(program: &str) -> Self {
        let mut fixture = Self::script(&format!(
            r#"case "$1 $(cat "$MACHINES/../disturbance" 2>/dev/null)" in
            "list EmptyListing") exit 0 ;;
            "terminate DeniedTermination") echo '{{"error": "no permission", "class": "denied"}}'; exit 1 ;;
            *Noise) echo "Welcome to the cloud" ;;
            esac
            exec '{program}' "$@""#
        ));
        fixture.disturbance = Some(fixture.dir.path().join("disturbance"));
        fixture
    }

    /// A webhook that expects the token `a-secret`.
    pub(crate) fn webhook(url: String) -> Self {
        let mut fixture = Self::command("");
        std::fs::write(fixture.token_file(), "a-secret\n").expect("it is written");
        fixture.settings = json!({"type": "webhook", "url": url, "token_file": fixture.token_file()});
        fixture
    }

    pub(crate) fn token_file(&self) -> PathBuf {
        self.dir.path().join("token")
    }

    pub(crate) fn open(&self, site: &str) -> ExecProvider {
        self.open_with(site, Millis::secs(20))
    }

    pub(crate) fn open_with(&self, site: &str, timeout: Millis) -> ExecProvider {
        let mut settings = self.settings.clone();
        settings["site"] = json!(site);
        settings["state_dir"] = json!(self.dir.path().join(site));
        settings["timeout"] = json!(format!("{}ms", timeout.0));
        settings["appears_within"] = json!("0s");
        settings["gone_within"] = json!("5s");

        let opened = if settings["type"] == "webhook" {
            ExecProvider::webhook(&provider_for_test(settings), Access::ReadWrite)
        } else {
            ExecProvider::command(&provider_for_test(settings), Access::ReadWrite)
        };
        opened.expect("a good configuration")
    }

    pub(crate) fn calls(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("machines/calls")).unwrap_or_default()
    }
}

/// The path of an example provider in `examples/custom-provider`.
pub(crate) fn template(name: &str) -> String {
    format!("{}/../../../examples/custom-provider/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn spec(instance: &str) -> LaunchSpec {
    LaunchSpec {
        workload: "w".into(),
        offering: "p".into(),
        instance: instance.into(),
        attempt: 1,
        kind: NodeKind::Worker,
        instance_type: "small".into(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: BTreeMap::from([("team".into(), "blue \"and\" green".into())]),
        template: json!({"command": "exec sleep 600"}),
        environment: BTreeMap::from([("JOIN_SECRET".into(), "a-secret".into())]),
    }
}

pub(crate) async fn launch(provider: &ExecProvider, instance: &str) -> Result<CloudId, ProviderError> {
    let spec = spec(instance);
    provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, spec.attempt)).await
}

#[async_trait]
impl conformance::ProviderFixture for Fixture {
    async fn connect(&self) -> std::sync::Arc<dyn Provider> {
        std::sync::Arc::new(self.open("ours"))
    }
    fn spec(&self) -> LaunchSpec {
        spec("i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(LaunchSpec { template: json!(null), ..spec("i") })
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        vec![launch(&self.open("theirs"), "theirs").await.expect("a good launch")]
    }
    async fn second_site(&self) -> Option<std::sync::Arc<dyn Provider>> {
        Some(std::sync::Arc::new(self.open("theirs")))
    }
    async fn disturb(&self, disturbance: Option<Disturbance>) -> bool {
        let Some(file) = &self.disturbance else { return false };
        let name = disturbance.map(|disturbance| format!("{disturbance:?}")).unwrap_or_default();
        std::fs::write(file, name).expect("it is written");
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        let theirs = self.open("theirs");
        let machines = theirs.list().await.expect("a listing").instances;
        for machine in &machines {
            theirs.terminate(&machine.id).await.expect("it is ours to end now");
        }
        machines.len() == 1
    }
}
