//! On half of the days, each workload has a further pool with `requirements`: with spot, quotas, selectors and a minimum.

use super::{TROUBLE_S, line};
use ostler_kube_sim::random::Random;

const SHARE: u64 = 50;
const TYPES: [&str; 5] = ["c6a.large", "c5a.large", "m6a.large", "c6a.xlarge", "r6a.2xlarge"];
const SPOT: &str = "{karpenter.sh/capacity-type: spot}";
const SELECTORS: [&str; 3] =
    ["{karpenter.k8s.aws/instance-family: c5a}", "{karpenter.k8s.aws/instance-cpu: \"4\"}", SPOT];

pub(super) struct Requirements {
    random: Option<Random>,
    /// For faults of a whole pool, so that the rest of a day does not depend on them.
    faults: Random,
    markets: Random,
    /// For pods that select a value of an open label.
    teams: Random,
    /// The workloads that have got such a pool.
    workloads: Vec<&'static str>,
}

impl Requirements {
    pub(super) fn of(seed: u64) -> Self {
        let mut random = Random::stream(seed, "requirements");
        Self {
            random: random.chance(SHARE).then_some(random),
            markets: Random::stream(seed, "spot markets"),
            faults: Random::stream(seed, "pool faults"),
            teams: Random::stream(seed, "teams"),
            workloads: Vec::new(),
        }
    }

    /// What follows the other pools of a workload that has these settings.
    pub(super) fn pool(&mut self, workload: &'static str, settings: &str, providers: &[&str]) -> String {
        let Some(random) = self.random.as_mut().filter(|_| !settings.contains("ray-exact")) else {
            return String::new();
        };
        self.workloads.push(workload);

        // The bounds of the workload were drawn for the minimums of the other pools.
        let is_bounded = settings.contains("limits") || settings.contains("max_workers");
        let min = if is_bounded { 0 } else { *random.pick(&[0, 0, 1, 2]) };
        let max = random.between(2, 6);
        let provider = random.pick(providers);
        let types = TYPES[..random.between(2, 5) as usize].join(", ");
        let capacity = random.pick(&["spot", "on-demand", "spot, on-demand"]);
        let has_small_disks = workload == "kubernetes" && self.faults.chance(30);
        let differs = if has_small_disks { ", allocatable: {ephemeral-storage: 8Gi, pods: 20}" } else { "" };
        let open = if workload == "kubernetes" { ", {key: example.com/team, operator: Exists}" } else { "" };
        format!(
            ", any-{workload}: {{provider: {provider}, min: {min}, max: {max}, template: {{boot: 5s{differs}}}, requirements: [\
             {{key: node.kubernetes.io/instance-type, operator: In, values: [{types}]}}, \
             {{key: karpenter.sh/capacity-type, operator: In, values: [{capacity}]}}{open}]}}"
        )
    }

    /// The name of a workload's pool with `requirements`, if it has got one.
    pub(super) fn pool_of(&self, workload: &str) -> Option<String> {
        self.workloads.contains(&workload).then(|| format!("any-{workload}"))
    }

    pub(super) fn write(&mut self, text: &mut String) {
        let Some(random) = &mut self.random else { return };
        for workload in &self.workloads {
            let pool = format!("pool: any-{workload}");
            let lasts = random.between(10, 120);
            let sold_out = format!("{{node.kubernetes.io/instance-type: {}}}", TYPES[0]);
            let troubles = [
                format!("refuse, {pool}, labels: {SPOT}, error: quota, lasts: {lasts}s"),
                format!("refuse, {pool}, labels: {sold_out}, lasts: {lasts}s"),
                format!("reclaim, {pool}, labels: {SPOT}, notice: 60s"),
                format!("kill, {pool}"),
            ];
            for trouble in troubles {
                if random.chance(35) {
                    line(
                        text,
                        format_args!("  - {{at: {}s, event: {trouble}}}", random.between(0, TROUBLE_S - 120)),
                    );
                }
            }

            if self.markets.chance(40) {
                let at = self.markets.between(0, TROUBLE_S - 120);
                let event = format!("reclaim, {pool}, labels: {SPOT}, whole_market: true, notice: 60s");
                line(text, format_args!("  - {{at: {at}s, event: {event}}}"));
            }

            pool_faults(text, &mut self.faults, workload);
            if *workload == "kubernetes" {
                let selector = *random.pick(&SELECTORS);
                choosy_pods(text, random, "choosy", selector);
                if self.teams.chance(30) {
                    choosy_pods(text, &mut self.teams, "red", "{example.com/team: red}");
                }
            }
        }
    }
}

/// Launches that are denied, and nodes that are not what the pool declares.
fn pool_faults(text: &mut String, random: &mut Random, workload: &str) {
    let pool = format!("pool: any-{workload}");
    if random.chance(35) {
        let (at, lasts) = (random.between(0, TROUBLE_S - 120), random.between(10, 120));
        let (error, labels) = (random.pick(&["denied", "transient"]), random.pick(&["{}", "{}", SPOT]));
        line(
            text,
            format_args!(
                "  - {{at: {at}s, event: refuse, {pool}, labels: {labels}, error: {error}, lasts: {lasts}s}}"
            ),
        );
    }

    if workload != "polars" && random.chance(35) {
        let is_tainted = workload == "kubernetes" && random.chance(50);
        let oddity =
            if is_tainted { "taints: [\"example.com/new:NoSchedule\"]" } else { "resources: {cpu: 1}" };
        let (at, count) = (random.between(0, TROUBLE_S - 200), random.between(1, 2));
        line(text, format_args!("  - {{at: {at}s, event: odd_nodes, {pool}, count: {count}, {oddity}}}"));
    }
}

/// The pool may lack what they select.
fn choosy_pods(text: &mut String, random: &mut Random, name: &str, selector: &str) {
    let app = format!(
        "event: pods, app: {name}, requests: {{cpu: 700m, memory: 1Gi, pods: 1}}, node_selector: {selector}"
    );
    line(
        text,
        format_args!(
            "  - {{at: {}s, {app}, replicas: {}}}",
            random.between(0, TROUBLE_S / 2),
            random.between(1, 5)
        ),
    );
    line(text, format_args!("  - {{at: {TROUBLE_S}s, {app}, replicas: 0}}"));
}
