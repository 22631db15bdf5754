//! Parses the text format in which the tests describe clusters.
//!
//! ```text
//! pool small cpu=4 mem=16 price=0.2 max=10 zone=a
//! node n1 small
//! pods 3 web cpu=1 mem=2 on=n1
//! pods 2 web cpu=1 mem=2
//! ```
//!
//! Words with `=` are amounts and names, words alone are switches; each is explained where it is read. CPU is
//! in cores, memory in GiB, times are in seconds before now.

use super::fixture_attributes::{Words, ago, cause, label_key, node, of_app, price, spec, taint};
use ostler_model::kube::{
    CapacityBuffer, Cluster, DaemonSetTemplate, DisruptionBudget, DrainBudget, DrainReason, Eviction,
    Expander, HOSTNAME, KubePolicy, NodeAllowance, Owner, Pod, PoolHeadroom, ProvisioningRequest,
    WhilePending,
};
use ostler_model::{ChangeIx, Millis, Pool, PoolKind, Price, RemovalCause, SpecIx, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::types::{
    KeepReason, Machine, OfferingOption, ScalingInput, ScanCursor, WORK_LIMIT,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The moment of every test, long after the epoch.
pub(crate) const NOW: Timestamp = Timestamp(1_000_000_000);

/// A problem that owns its cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) policy: KubePolicy,
    pub(crate) offerings: Vec<OfferingOption>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) max_machines: Option<u64>,
    pub(crate) quiet_until: Option<Timestamp>,
    /// Looks at nodes in one plan, and where the turn is.
    pub(crate) work: Option<u64>,
    pub(crate) turn: ScanCursor,
    /// Machines that came since it was read.
    pub(crate) made: usize,
}

impl World {
    pub(crate) fn problem(&self) -> ScalingInput<'_> {
        ScalingInput {
            max_machines: self.max_machines,
            cooldown_until: self.quiet_until,
            work_limit: self.work.unwrap_or(WORK_LIMIT),
            scan_cursor: self.turn.clone(),
            ..ScalingInput::new(
                NOW,
                &self.cluster,
                &self.policy,
                self.offerings.clone(),
                self.machines.clone(),
            )
        }
    }

    /// Reads a world. Every mistake is a panic with the line.
    pub(crate) fn of(text: &str) -> Self {
        // Timers are off unless a test is about them.
        let policy = KubePolicy { unneeded: Millis(0), empty: None, ..KubePolicy::default() };
        let mut world = Self { policy, ..Self::default() };
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let mut words = line.split_whitespace();
            let what = words.next().expect("a line has a word");
            let words: Vec<&str> = words.collect();
            match what {
                "pool" => world.pool(words[0], &Words::of(line, &words[1..])),
                "node" => world.node(words[0], words[1], &Words::of(line, &words[2..])),
                "foreign" => world.foreign(words[0], &Words::of(line, &words[1..])),
                "pods" => {
                    let count = words[0].parse().unwrap_or_else(|_| panic!("no count: {line}"));
                    world.pods(count, words[1], &Words::of(line, &words[2..]));
                }
                "daemon" => world.daemon(words[0], &Words::of(line, &words[1..])),
                "budget" => world.budget(words[0], &Words::of(line, &words[1..])),
                "headroom" => world.headroom(words[0], &Words::of(line, &words[1..])),
                "request" => world.request(words[0], &Words::of(line, &words[1..])),
                "policy" => world.set_policy(&Words::of(line, &words)),
                other => panic!("no such line: {other}"),
            }
        }
        world
    }

    fn pool(&mut self, name: &str, words: &Words<'_>) {
        let mut template = node(name, words);
        template.labels.insert("pool".into(), name.into());
        let most = if words.has("gone") { 0 } else { 1000 };
        self.offerings.push(OfferingOption {
            id: name.into(),
            template,
            price: price(words.text("price").unwrap_or("1")),
            min: words.number("min").filter(|_| !words.has("gone")).unwrap_or(0),
            max: words.number("max").filter(|_| !words.has("gone")).unwrap_or(most),
            pool: Pool {
                kind: if words.text("group").is_some() { PoolKind::Listed } else { PoolKind::Plain },
                max: words.number("groupmax"),
                priority: words.number("priority").unwrap_or(0),
                ..Pool::from_name(words.text("group").unwrap_or(name))
            }
            .into(),
            unavailable: words.has("closed") || words.has("gone"),
            recently_failed: words.has("doubtful"),
            is_refused: false,
            is_too_small: false,
            removed_from_config: words.has("gone"),
        });
    }

    fn node(&mut self, name: &str, pool: &str, words: &Words<'_>) {
        let place = self.offerings.iter().position(|option| option.id.as_str() == pool);
        let place = place.unwrap_or_else(|| panic!("no pool {pool}"));
        let coming = words.has("coming") || words.has("booting");
        let option = &self.offerings[place];
        let stage = match () {
            () if coming => Stage::Allocated,
            () if words.text("leaving").is_some() || words.has("leaving") => Stage::Draining,
            () if words.has("ending") => Stage::Terminating,
            () => Stage::Running,
        };
        let mut machine = Machine::new(name.into(), Some(place.into()), stage, None, option.price);
        machine.drain_cause = words.text("leaving").map(cause);
        if option.removed_from_config {
            machine.forced_replacement = Some(RemovalCause::RemovedFromConfig);
        } else if words.has("outdated") {
            machine.forced_replacement = Some(RemovalCause::Outdated);
        }
        machine.launched_by = words.has("replaces").then_some(ChangeIx(0));
        machine.replaced_by = words.has("replaced").then_some(ChangeIx(0));
        machine.keep_reason = words.has("failed").then_some(KeepReason::DrainFailed);
        machine.unneeded_since = words.number("unneeded").map(ago);
        // One that is booting has a node already, which is not ready.
        if !words.has("coming") {
            let mut node = option.template.clone();
            node.id = name.into();
            node.labels.insert(HOSTNAME.into(), name.into());
            node.unschedulable = words.has("cordoned");
            node.draining = stage.is_draining() || words.has("cancelled");
            node.protection_reason = words.has("held").then(|| "told to".into());
            // Its kubelet is ready sooner if it is only a taint that holds it back.
            node.ready = !words.has("booting") || words.text("taint").is_some();
            node.taints.extend(words.text("taint").map(taint));
            if let Some(since) = words.number("notready") {
                node.ready = false;
                node.ready_since = ago(since);
            }
            machine.unready_since = (!node.ready).then_some(node.ready_since);
            machine.node = Some(self.cluster.nodes.len());
            self.cluster.nodes.push(node);
        }
        self.machines.push(machine);
    }

    /// A node of nobody's pool.
    fn foreign(&mut self, name: &str, words: &Words<'_>) {
        let mut machine = Machine::new(name.into(), None, Stage::Running, None, Price(0));
        machine.node = Some(self.cluster.nodes.len());
        let mut node = node(name, words);
        node.labels.insert(HOSTNAME.into(), name.into());
        self.cluster.nodes.push(node);
        self.machines.push(machine);
    }

    fn spec(&mut self, app: &str, words: &Words<'_>) -> SpecIx {
        let spec = spec(app, words);
        let known = self.cluster.specs.iter().position(|other| *other == spec);
        SpecIx::from(known.unwrap_or_else(|| {
            self.cluster.specs.push(spec);
            self.cluster.specs.len() - 1
        }))
    }

    fn pods(&mut self, count: u32, app: &str, words: &Words<'_>) {
        let spec = self.spec(app, words);
        let kind = match () {
            () if words.has("job") => "Job",
            () if words.has("of-node") => "DaemonSet",
            () => "ReplicaSet",
        };
        let owner = Owner { kind: kind.into(), name: app.into(), uid: app.into() };
        for _ in 0..count {
            let n = self.cluster.pods.len();
            self.cluster.pods.push(Pod {
                name: format!("{app}-{n:05}").into(),
                uid: format!("{n:05}").into(),
                spec,
                node: words.text("on").map(Into::into),
                nominated: words.text("nominated").map(Into::into),
                created_at: ago(words.number("age").unwrap_or(100)),
                terminating: words.has("terminating"),
                ignore_reason: words.text("ignored").map(Into::into),
                owner: (!words.has("bare")).then(|| Arc::new(owner.clone())),
                eviction: Eviction {
                    local_storage: words.has("local"),
                    safe_to_evict: words.has("unsafe").then_some(false),
                    ..Eviction::default()
                },
            });
        }
    }

    fn daemon(&mut self, name: &str, words: &Words<'_>) {
        let spec = self.spec(name, words);
        self.cluster.daemon_sets.push(DaemonSetTemplate { name: name.into(), spec });
    }

    /// `budget web allowed=0`: of the pods of that app.
    fn budget(&mut self, app: &str, words: &Words<'_>) {
        self.cluster.pdbs.push(DisruptionBudget {
            always_allows_unhealthy: false,
            namespace: "default".into(),
            name: app.into(),
            selector: Some(of_app(app)),
            allowed: words.number("allowed").unwrap_or(0),
        });
    }

    /// `headroom 2 cpu=1 mem=1`, or of a pool alone with `pool=`.
    fn headroom(&mut self, count: &str, words: &Words<'_>) {
        let count = count.parse().expect("a count");
        if let Some(pool) = words.text("pool") {
            let shape = words.amounts();
            self.policy.headroom.push(PoolHeadroom { pool: pool.into(), shape, count });
            return;
        }
        let spec = self.spec("headroom", words);
        self.cluster.capacity_buffers.push(CapacityBuffer { name: "default/spare".into(), spec, count });
    }

    /// `request scale_up count=2 cpu=1`
    fn request(&mut self, stage: &str, words: &Words<'_>) {
        let stage = serde_json::from_value(stage.into()).expect("a stage");
        let pod_sets = vec![(self.spec("request", words), words.number("count").expect("a count"))];
        self.cluster.provisioning_requests.push(ProvisioningRequest {
            uid: "request".into(),
            stage,
            pod_sets,
        });
    }

    fn set_policy(&mut self, words: &Words<'_>) {
        let policy = &mut self.policy;
        for word in &words.list {
            let (key, value) = word.split_once('=').unwrap_or((word, ""));
            let number = || value.parse::<u32>().unwrap_or_else(|_| panic!("no number: {word}"));
            match key {
                "expander" => {
                    policy.expander = match value {
                        "cost" => Expander::Cost,
                        "least-waste" => Expander::LeastWaste,
                        "priority" => Expander::Priority,
                        "most-pods" => Expander::MostPods,
                        other => panic!("no expander {other}"),
                    }
                }
                "threshold" => policy.utilization_threshold_percent = number(),
                "unneeded" => policy.unneeded = Millis::secs(number().into()),
                "newpods" => policy.new_pod_delay = Millis::secs(number().into()),
                "saving" => policy.min_saving_percent = number(),
                "move" => policy.cost.per_move = price(value),
                "zone-share" => policy.cost.max_share = [(label_key("zone"), number())].into(),
                "work" => self.work = Some(number().into()),
                "max" => self.max_machines = Some(number().into()),
                "quiet" => self.quiet_until = Some(NOW + Millis::secs(number().into())),
                "drains" => policy.drain_budgets.push(DrainBudget {
                    within: None,
                    labels: Default::default(),
                    nodes: NodeAllowance::Count(number()),
                    per: words.text("per").map(label_key),
                    reasons: words.text("for").map(reasons).unwrap_or_default(),
                    windows: Vec::new(),
                }),
                "percent" => policy.drain_budgets.push(DrainBudget {
                    within: None,
                    labels: Default::default(),
                    nodes: NodeAllowance::Percent(number()),
                    per: None,
                    reasons: BTreeSet::new(),
                    windows: Vec::new(),
                }),
                "per" | "for" => {}
                "strict" => policy.while_pending = WhilePending::Strict,
                "keep-all" => policy.scale_down = false,
                "no-consolidation" => policy.consolidate = false,
                other => panic!("no policy {other}"),
            }
        }
    }
}

/// `outdated,unready`
fn reasons(text: &str) -> BTreeSet<DrainReason> {
    let all = DrainReason::ALL.into_iter();
    all.filter(|reason| text.split(',').any(|name| name == reason.name())).collect()
}
