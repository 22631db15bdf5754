//! Test helper: mock clusters that a test changes, and records as `ostler record` or `ostler run --record` would.

use crate::harness::TestEnv;
use ostler_config::scenario::load_scenario;
use ostler_model::kube::{
    Cluster, HOSTNAME, INSTANCE_TYPE, KubeNode, NODE_POOL, Owner, PODS, Pod, PodSpec, ZONE,
};
use ostler_model::{Millis, Observed, Quantity, SpecIx, Timestamp, WorkloadState};
use ostler_planner::{Memory, Snapshot};
use ostler_sim::kube::App;
use ostler_wire::changes::{ClusterIdentity, Conversion, Differ, Frame, Header, Kind, Writer};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) const START: Timestamp = Timestamp(1_790_000_000_000);

/// A Kubernetes cluster whose nodes have 4 cores and 16 GiB.
#[derive(Default)]
pub(crate) struct Kube(pub(crate) Cluster);

impl Kube {
    /// `pool` is also its instance type, and the value of its label `disk`.
    pub(crate) fn node(&mut self, name: &str, pool: &str) -> &mut KubeNode {
        let labels = [
            (HOSTNAME, name),
            (NODE_POOL, pool),
            (INSTANCE_TYPE, pool),
            ("disk", pool),
            (ZONE, "us-east-1a"),
        ];
        let resources = [("cpu", 4), ("memory", 16 << 30), (PODS, 110)];
        self.0.nodes.push(KubeNode {
            id: name.into(),
            labels: labels.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: resources
                .into_iter()
                .map(|(name, amount)| (name, Quantity::units(amount)))
                .collect(),
            attach_limits: Default::default(),
            features: Default::default(),
            ready: true,
            ready_since: START,
            created_at: START,
            draining: false,
            protection_reason: None,
        });
        self.0.nodes.last_mut().expect("it was just added")
    }

    /// Returns their names.
    pub(crate) fn nodes(&mut self, count: usize, pool: &str) -> Vec<String> {
        (0..count).map(|n| self.node(&format!("{pool}-{n}"), pool).id.to_string()).collect()
    }

    /// A pod of the ReplicaSet that its label `app` names.
    pub(crate) fn pod(&mut self, name: &str, node: Option<&str>, spec: PodSpec) -> &mut Pod {
        let app = spec.labels["app"].clone();
        let pod = Pod {
            name: name.into(),
            uid: name.into(),
            spec: self.spec(spec),
            node: node.map(Into::into),
            nominated: None,
            created_at: START,
            terminating: false,
            ignore_reason: None,
            owner: Some(Arc::new(Owner { kind: "ReplicaSet".into(), name: app.clone(), uid: app })),
            eviction: Default::default(),
        };
        self.0.pods.retain(|old| old.name != pod.name);
        self.0.pods.push(pod);
        self.0.pods.last_mut().expect("it was just added")
    }

    pub(crate) fn spec(&mut self, spec: PodSpec) -> SpecIx {
        if !self.0.specs.contains(&spec) {
            self.0.specs.push(spec.clone());
        }
        SpecIx::find(&self.0.specs, |known| *known == spec).expect("it is there")
    }

    pub(crate) fn state(&self) -> WorkloadState {
        WorkloadState { cluster: Some(Arc::new(self.0.clone())), ..WorkloadState::default() }
    }
}

pub(crate) fn spec(app: &str, millicores: i64) -> PodSpec {
    App::new(app, 0, millicores, 512).spec
}

pub(crate) fn owned_by(pod: &mut Pod, kind: &str) {
    pod.owner = pod.owner.as_deref().map(|owner| Arc::new(Owner { kind: kind.into(), ..owner.clone() }));
}

/// Writes one file into the directory `recorded`.
pub(crate) struct Recorder {
    path: PathBuf,
    differ: Differ,
    writer: Writer<File>,
    /// The settings of the shadow that records, if one does.
    shadow: Option<Snapshot>,
    pub(crate) conversion: Option<Conversion>,
}

impl Recorder {
    /// `number` orders the files.
    pub(crate) fn new(test_env: &TestEnv, kind: Kind, number: u32) -> Self {
        Self::of_cluster(test_env, kind, number, "prod")
    }

    pub(crate) fn of_cluster(test_env: &TestEnv, kind: Kind, number: u32, name: &str) -> Self {
        let path = test_env.path().join(format!("recorded/prod-{number:013}.changes"));
        std::fs::create_dir_all(test_env.path().join("recorded")).expect("a directory");
        let mut header = Header::new("prod".into(), kind, None);
        header.cluster = ClusterIdentity { id: format!("uid-of-{name}"), name: name.to_owned() };
        let writer = Writer::new(File::create(&path).expect("a file"), &header).expect("written");
        Self { path, differ: Differ::default(), writer, shadow: None, conversion: None }
    }

    /// As a shadow with this workload. It also becomes `ostler.yaml`.
    pub(crate) fn of_shadow(test_env: &TestEnv, workload: &str) -> Self {
        configure(test_env, "ostler.yaml", workload);
        let text = format!("workloads: {{prod: {workload}}}\nproviders: {{cloud: {{}}}}");
        let mut config =
            load_scenario(&text, Path::new("shadow.yaml")).expect("a workload").workloads.remove(0);
        config.policy.enable_shadow_mode();

        let kind = Kind::from_policy(&config.policy);
        let shadow = Snapshot {
            now: START,
            offerings: config.all_offerings().collect(),
            workload: config.id,
            policy: config.policy,
            state: None,
            listings: Default::default(),
            reports: Vec::new(),
            instances: Vec::new(),
            memory: Memory::default(),
            last_search: None,
        };
        Self { shadow: Some(shadow), ..Self::new(test_env, kind, 0) }
    }

    pub(crate) fn see(&mut self, second: u64, state: WorkloadState) -> &mut Self {
        let at = START + Millis::secs(second);
        let frame: Frame = match &mut self.shadow {
            Some(shadow) => {
                shadow.now = at;
                shadow.state = Some(Observed { at, result: Ok(state) });
                self.differ.diff_snapshot(shadow).expect("it was observed")
            }
            None => self.differ.diff_with_conversion(at, &state, self.conversion.clone()),
        };
        self.writer.write(&frame).expect("written");
        self
    }

    pub(crate) fn finish(self) -> PathBuf {
        self.writer.finish().expect("written");
        self.path
    }

    /// Records a state that does not change.
    pub(crate) fn steady(mut self, seconds: u64, state: &WorkloadState) -> PathBuf {
        self.see(0, state.clone()).see(seconds, state.clone());
        self.finish()
    }
}

/// Writes a configuration whose pools have the provider `cloud`.
pub(crate) fn configure(test_env: &TestEnv, file: &str, workload: &str) {
    let text = format!("workloads: {{prod: {workload}}}\nproviders: {{cloud: {{type: kwok}}}}");
    std::fs::write(test_env.path().join(file), text).expect("written");
}

/// What a command that succeeds prints with `--json`.
pub(crate) fn json(test_env: &TestEnv, arguments: &str) -> serde_json::Value {
    let output = test_env.command(&format!("{arguments} --json")).output().expect("it runs");
    assert!(output.status.success(), "{arguments}: {}", test_env.shown(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Saves what `sim --from` makes of the recording as `scenario.yaml`, and returns it.
pub(crate) fn scenario(test_env: &TestEnv) -> String {
    let output = test_env.command("sim --from recorded").output().expect("it runs");
    assert!(output.status.success(), "{}", test_env.shown(&output));
    std::fs::write(test_env.path().join("scenario.yaml"), &output.stdout).expect("written");
    String::from_utf8(output.stdout).expect("text")
}
