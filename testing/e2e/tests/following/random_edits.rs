//! Random steps, after which every pod has a node or an explanation, and no node is left over.

use super::budget_checker::Watcher;
use super::cluster::{FOLLOW, World};
use super::manifest::{BUDGETS, CLASSES, LARGE, LIMITS, Limit, Manifest, SMALL, cores};
use super::mock::{Mock, WatchFault};
use crate::machines::nodeclaims::KUBELETS;
use kube::ResourceExt;
use ostler_model::kube::{INSTANCE_TYPE, OSTLER_POOL_LABEL};
use ostler_provider_kwok::SITE_LABEL;
use ostler_testkit::Dice;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

const STEPS: usize = 14;

#[derive(Debug, Clone, Copy)]
enum Step {
    Scale,
    EditRequirements,
    EditClass,
    EditLabel,
    EditLimit,
    EditBudget,
    Break,
    Create,
    Prune,
    Sync,
    HandOver,
    KillHandOver,
    Restart,
}

/// A step that is named twice is twice as likely.
const MIX: [Step; 16] = {
    use Step::*;
    [
        Scale,
        Scale,
        Scale,
        EditRequirements,
        EditClass,
        EditLabel,
        EditLimit,
        EditBudget,
        Break,
        Create,
        Prune,
        Sync,
        HandOver,
        KillHandOver,
        Restart,
        Restart,
    ]
};

#[derive(Default)]
struct NodePool {
    manifest: Manifest,
    replicas: usize,
    /// It is invalid in the cluster, until the next sync.
    is_broken: bool,
}

struct Series {
    world: World,
    watcher: Watcher,
    dice: Dice,
    git: BTreeMap<String, NodePool>,
    pruned: Vec<String>,
}

/// A mock gets the CRD of Karpenter 1.16 before the series, during it or never, each for a third of the seeds.
/// With an even seed, its watches of NodeClaims and NodePools also break.
#[allow(clippy::print_stdout, reason = "the counts show that the series has tested something")]
pub(super) async fn play(mut world: World, mock: Option<&Mock>, seed: u64) {
    world.story.push(format!("OSTLER_E2E_SEED={seed}"));
    let watcher = Watcher::start(&world.client);
    let mut series =
        Series { world, watcher, dice: Dice::of(seed), git: BTreeMap::new(), pruned: Vec::new() };

    if let Some(mock) = mock
        && seed.is_multiple_of(3)
    {
        series.upgrade_crd(mock);
    }
    series.begin().await;
    // Separate dice keep the steps of a seed the same with and without a mock.
    let mut watch_dice = Dice::of(!seed);
    for number in 0..STEPS as u64 {
        if let Some(mock) = mock
            && seed % 3 == 1
            && number == seed % STEPS as u64
        {
            series.upgrade_crd(mock);
        }
        if let Some(mock) = mock
            && seed.is_multiple_of(2)
        {
            series.disturb_watches(mock, &mut watch_dice);
        }
        let step = series.dice.one_of(&MIX);
        series.take(step).await;
        tokio::time::sleep(Duration::from_millis(series.dice.below(1500))).await;
    }
    series.pods_get_a_node_or_an_explanation().await;
    series.after_the_repairs_all_pods_run().await;
    series.no_node_is_left_over().await;

    series.world.stop().await;
    let (faults, launches, drains) = {
        let seen = series.watcher.seen.lock();
        (seen.faults.join("\n"), seen.launches, seen.drains)
    };
    let is_sound = faults.is_empty() && !series.world.read("ostler.log").contains("bug in Ostler");
    assert!(is_sound, "{faults}\n{}", series.world.report().await);
    println!("seed {seed}: {launches} launches, {drains} drains");
}

/// Karpenter itself runs somewhere, so its cluster is never without a node. `handover` needs one for its questions.
pub(crate) fn system_node() -> Value {
    let size = json!({"cpu": "2", "memory": "8Gi", "pods": "29"});
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"labels": {SITE_LABEL: KUBELETS}},
        "spec": {"taints": [{"key": "CriticalAddonsOnly", "effect": "NoSchedule"}]},
        "status": {"capacity": size, "allocatable": size, "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

impl Series {
    async fn begin(&mut self) {
        // An empty node whose drain was cancelled would otherwise stay for longer than the series waits.
        self.world.configure(&format!(
            "{FOLLOW}, scale_down: {{delay_after_failure: 5s, unneeded: 2s, empty: 2s}}"
        ));
        self.world.apply("system", system_node()).await;
        self.world.restart().await;
        let names = [self.create().await, self.create().await];
        for name in &names {
            self.world.until("Karpenter has launched nodes", async || self.runs(name).await).await;
        }

        self.watcher.seen.lock().offered.insert(names[0].clone());
        self.world.hand_over(&names[0]).await;
        self.commit(&names[0], |manifest| manifest.is_stopped = true).await;
    }

    /// Lets the watches of NodeClaims or NodePools expire, be refused, or work again.
    fn disturb_watches(&mut self, mock: &Mock, dice: &mut Dice) {
        let resource = dice.one_of(&["nodeclaims", "nodepools"]);
        let code = dice.one_of(&[200, 200, 403, 410, 500]);
        self.world.story.push(format!("watches of {resource} get {code}"));
        match code {
            200 => mock.break_watches(resource, None),
            410 => mock.compact(resource),
            _ => mock.break_watches(resource, Some(WatchFault::Refused(code))),
        }
    }

    fn upgrade_crd(&mut self, mock: &Mock) {
        self.world.story.push("the CRD is upgraded".to_owned());
        mock.upgrade_crd();
    }

    async fn create(&mut self) -> String {
        let name = format!("pool-{}", self.git.len() + self.pruned.len());
        let manifest = Manifest { budget: self.dice.one_of(&[1, 1, 2]), ..Manifest::default() };
        self.git.insert(name.clone(), NodePool { manifest, ..NodePool::default() });

        self.sync(&name).await;
        let replicas = self.dice.one_of(&[1, 2, 3]);
        self.scale(&name, replicas).await;
        name
    }

    async fn take(&mut self, step: Step) {
        let names: Vec<String> = self.git.keys().cloned().collect();
        let name = &names[self.dice.below(names.len() as u64) as usize];
        let pick = self.dice.below(60) as usize;
        self.world.story.push(format!("{step:?} {name}"));

        match step {
            Step::Scale => self.scale(name, pick % 6).await,
            Step::EditRequirements => {
                let choices: [&'static [&str]; 3] = [&[SMALL], &[LARGE], &[SMALL, LARGE]];
                self.commit(name, |manifest| manifest.types = choices[pick % 3]).await;
            }
            Step::EditClass => {
                self.commit(name, |manifest| {
                    manifest.class = CLASSES[usize::from(manifest.class == CLASSES[0])]
                })
                .await
            }
            Step::EditLabel => self.commit(name, |manifest| manifest.version += 1).await,
            Step::EditLimit => {
                let choices = [
                    Limit::Cores(2),
                    Limit::Cores(8),
                    Limit::Cores(16),
                    Limit::Nodes(1),
                    Limit::Nodes(3),
                    Limit::AMPLE,
                ];
                self.commit(name, |manifest| manifest.limit = choices[pick % 6]).await;
            }
            Step::EditBudget => self.commit(name, |manifest| manifest.budget = pick % 3).await,
            Step::Break => self.damage(name, pick).await,
            Step::Create if names.len() < 4 => _ = self.create().await,
            Step::Prune if names.len() > 1 => {
                self.watcher.seen.lock().freeze(name);
                self.git.remove(name);
                self.pruned.push(name.clone());
                self.world.delete("NodePool", name).await;
            }
            Step::Create | Step::Prune | Step::Sync => {
                for name in &names {
                    self.sync(name).await;
                }
            }
            Step::HandOver => self.hand_over(name, !pick.is_multiple_of(3)).await,
            Step::KillHandOver => {
                self.watcher.seen.lock().offered.insert(name.clone());
                let mut command = self.world.command(&format!("handover --from-karpenter --in-place {name}"));
                let mut handover =
                    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("Ostler starts");
                tokio::time::sleep(Duration::from_millis(50 * pick as u64)).await;
                handover.kill().await.expect("it ends");
            }
            Step::Restart => self.world.restart().await,
        }
    }

    async fn scale(&mut self, name: &str, replicas: usize) {
        self.world.story.push(format!("  {name} has {replicas} pods"));
        self.git.get_mut(name).expect("a NodePool").replicas = replicas;
        self.world.scale(name, replicas).await;
    }

    async fn commit(&mut self, name: &str, edit: impl FnOnce(&mut Manifest)) {
        edit(&mut self.git.get_mut(name).expect("a NodePool").manifest);
        self.sync(name).await;
    }

    /// If Git lacks the patch of `handover`, this lets Karpenter scale the NodePool again.
    async fn sync(&mut self, name: &str) {
        let pool = self.git.get_mut(name).expect("a NodePool");
        pool.is_broken = false;
        self.world.story.push(format!("  {name} is {:?}", pool.manifest));
        self.watcher.seen.lock().edit(name, &pool.manifest);
        self.world.apply(name, pool.manifest.patch()).await;
    }

    /// Only a NodePool whose annotations are in Git is repaired by a sync.
    async fn damage(&mut self, name: &str, pick: usize) {
        let pool = self.git.get_mut(name).expect("a NodePool");
        if !pool.manifest.is_stopped {
            return;
        }

        let damages = [
            json!({LIMITS: "cpu: 8"}),
            json!({BUDGETS: r#"[{"nodes": "all"}]"#}),
            json!({LIMITS: null, BUDGETS: null}),
        ];
        pool.is_broken = true;
        self.watcher.seen.lock().freeze(name);
        self.world.story.push(format!("  {name} gets {}", damages[pick % 3]));
        self.world
            .apply(name, json!({"kind": "NodePool", "metadata": {"annotations": damages[pick % 3]}}))
            .await;
    }

    /// The command may leave nodes, such as those above a limit. Once it has stopped the NodePool, the patch may be committed.
    async fn hand_over(&mut self, name: &str, commits: bool) {
        self.watcher.seen.lock().offered.insert(name.to_owned());
        let (_, said) =
            self.world.run(&format!("handover --from-karpenter --in-place --timeout 20s {name}")).await;
        self.world.story.push(format!("  {}", said.lines().last().unwrap_or_default()));

        if commits && said.contains("Handed ") {
            self.commit(name, |manifest| manifest.is_stopped = true).await;
        }
    }

    async fn runs(&self, name: &str) -> bool {
        self.world.placed(name).await.len() == self.git[name].replicas
    }

    async fn pods_get_a_node_or_an_explanation(&self) {
        for (name, pool) in &self.git {
            let is_served = async || {
                if !pool.is_broken && self.runs(name).await {
                    return true;
                }

                let status = self.world.status().await;
                if pool.is_broken {
                    return status.contains(&format!("NodePool {name} ")) && status.contains("OSTLER-P631");
                }
                self.is_at_its_limit(name, &status).await
            };
            self.world.until(&format!("the pods of {name} run, or status says why not"), is_served).await;
        }
    }

    /// Karpenter explains its own limits.
    async fn is_at_its_limit(&self, name: &str, status: &str) -> bool {
        let manifest = &self.git[name].manifest;
        let nodes = self.world.list("Node", &format!("karpenter.sh/nodepool={name}")).await;
        let mut sizes: Vec<u64> = nodes.iter().map(|node| cores(&node.labels()[INSTANCE_TYPE])).collect();
        sizes.extend(manifest.types.iter().map(|one| cores(one)).min());

        let is_explained = status.contains(&format!("`{LIMITS}` of NodePool {name}"));
        !manifest.limit.allows(&sizes) && (is_explained || !manifest.is_stopped)
    }

    /// An administrator raises the limits, and repeats the handover of all NodePools.
    async fn after_the_repairs_all_pods_run(&mut self) {
        let names: Vec<String> = self.git.keys().cloned().collect();
        for name in &names {
            self.commit(name, |manifest| {
                (manifest.limit, manifest.budget) = (Limit::AMPLE, manifest.budget.max(1))
            })
            .await;
        }

        self.watcher.seen.lock().offered.extend(names.clone());
        let handover = format!("handover --from-karpenter --in-place {}", names.join(" "));
        self.world.until("all nodes are handed over", async || self.world.run(&handover).await.0).await;
        for name in &names {
            self.world.until(&format!("the pods of {name} run"), async || self.runs(name).await).await;
        }
    }

    /// A pruned NodePool whose last budget was 0 keeps its nodes, and status says so.
    async fn no_node_is_left_over(&mut self) {
        for name in self.git.keys().chain(&self.pruned) {
            self.world.scale(name, 0).await;
        }

        let is_clean = async || {
            let claims = self.world.list("NodeClaim", "").await;
            let mut pools = claims.iter().map(|claim| {
                claim.labels().get(OSTLER_POOL_LABEL).and(claim.labels().get("karpenter.sh/nodepool"))
            });
            let is_kept =
                |name: &String| self.pruned.contains(name) && self.watcher.seen.lock().may_keep_all(name);
            if !pools.clone().all(|pool| pool.is_some_and(is_kept)) {
                return false;
            }

            let status = if claims.is_empty() { String::new() } else { self.world.status().await };
            pools
                .all(|pool| pool.is_some_and(|name| status.contains(&format!("NodePool {name} was deleted"))))
        };
        self.world.until("the empty nodes are removed", is_clean).await;
    }
}
