//! The cases in which Ostler treats a NodePool differently from Karpenter, and which NodePools each of them concerns.
//!
//! `ostler status`, `ostler handover` and `ostler init` show these.
//! `testing/e2e/tests/node_pool_oracle/situations.yaml` runs them under the real Karpenter, and the table in
//! `docs/providers/karpenter.md` is generated from both.

use super::convert::{self, requirement};
use super::installation::Installation;
use crate::common::convert::parse_seconds;
use ostler_catalogue::{CAPACITY_TYPE, requirements_allow};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::NodePoolDifference;
use ostler_provider_nodeclaims::claim::DO_NOT_DISRUPT;
use ostler_provider_nodeclaims::node_pool;
use serde_json::Value;

/// Ostler's longest wait before it removes an unneeded node of a NodePool, in seconds.
const LONGEST_WAIT: u64 = 25 * 60;

/// One way in which Ostler, at its defaults, behaves differently from Karpenter.
#[derive(Debug)]
pub struct Difference {
    /// The name by which the situations of the comparison refer to it.
    pub id: &'static str,
    /// A clause that follows "If".
    pub case: &'static str,
    /// A predicate that follows "Karpenter".
    pub karpenter: &'static str,
    /// A predicate that follows "Ostler".
    pub ostler: &'static str,
    /// What brings Ostler closer to Karpenter.
    pub remedy: &'static str,
    /// Whether this comes from how Ostler works, and not from a setting that the NodePool's author has chosen.
    pub is_general: bool,
    concerns: fn(&NodePool<'_>) -> bool,
}

pub const DIFFERENCES: &[Difference] = &[
    Difference {
        id: "static",
        case: "the NodePool is static",
        karpenter: "keeps its `replicas`",
        ostler: "leaves it to Karpenter in an in-place handover, and launches no node for pods that select it",
        remedy: "hand it over without `--in-place`, and let its pods select `ostler.dev/nodepool`",
        is_general: false,
        concerns: |pool| node_pool::is_static(pool.object),
    },
    Difference {
        id: "overlay",
        case: "a NodeOverlay changes prices or resources",
        karpenter: "plans with those",
        ostler: "ignores it, so it can launch other types, more nodes, or none",
        remedy: "`discounts` or `prices` of the provider, and `resources` of the pool",
        is_general: false,
        concerns: |pool| pool.installation.has_overlay_for(pool.object),
    },
    Difference {
        id: "termination-grace-period",
        case: "a pod blocks the renewal of a node that has a `terminationGracePeriod`",
        karpenter: "deletes the pod after that time",
        ostler: "keeps the pod and its old node, unless the node is interrupted",
        remedy: "end the pod when the alert `OstlerNodesOverdue` fires",
        is_general: false,
        concerns: |pool| pool.is_dynamic() && !pool.template("terminationGracePeriod").is_null(),
    },
    Difference {
        id: "min-values",
        case: "a requirement has `minValues`",
        karpenter: "launches a node only if that many values suit the pod",
        ostler: "ignores it, and tries other types if the cheapest are refused",
        remedy: "`max_spot_share` spreads spot nodes over types and zones",
        is_general: false,
        concerns: |pool| pool.requirements().any(|requirement| !requirement["minValues"].is_null()),
    },
    Difference {
        id: "balanced",
        case: "the policy is `Balanced`",
        karpenter: "weighs each saving against its disruption",
        ostler: "consolidates by its own rules, as for `WhenEmptyOrUnderutilized`",
        remedy: "`cost.per_move` and `scale_down.min_saving`",
        is_general: false,
        concerns: |pool| pool.moves_pods_to_save() && pool.disruption("consolidationPolicy") == "Balanced",
    },
    Difference {
        id: "unknown-repair",
        case: "Karpenter has the feature gate `NodeRepair`, which Ostler could not find out",
        karpenter: "replaces nodes with conditions such as `KernelReady=False`",
        ostler: "keeps those nodes",
        remedy: "list the conditions in `repair.conditions`",
        is_general: false,
        concerns: |pool| pool.installation.node_repair.is_none() && pool.allows_repair(),
    },
    Difference {
        id: "repair",
        case: "`NodeRepair` is on, and a node has a bad condition",
        karpenter: "replaces it after 10 to 30 minutes, even if its pods forbid that",
        ostler: "replaces it after 10 minutes, unless its pods forbid that",
        remedy: "`repair.after`",
        is_general: true,
        concerns: |pool| pool.installation.node_repair == Some(true) && pool.allows_repair(),
    },
    Difference {
        id: "not-ready",
        case: "`NodeRepair` is off, and a node is not ready or has lost a GPU",
        karpenter: "keeps it",
        ostler: "removes it after 20 minutes, or replaces it after 10",
        remedy: "`scale_down.unready` and `repair.devices`",
        is_general: true,
        concerns: |pool| {
            pool.installation.node_repair != Some(true)
                && pool.allows_repair()
                && !node_pool::keeps_empty_nodes(pool.object)
        },
    },
    Difference {
        id: "wait",
        case: "a node is no longer needed",
        karpenter: "removes it after `consolidateAfter`",
        ostler: "waits at least 5 to 25 minutes, or 1 if the node is empty",
        remedy: "`scale_down.unneeded` and `empty`",
        is_general: true,
        concerns: |pool| {
            let wait = parse_seconds(&text(pool.disruption("consolidateAfter"))).unwrap_or(0);
            pool.consolidates() && wait < LONGEST_WAIT
        },
    },
    Difference {
        id: "small-saving",
        case: "a cheaper node would do",
        karpenter: "replaces the node for any saving",
        ostler: "replaces it to save 15 %, or after some hours to save 4 %",
        remedy: "`scale_down.min_saving`",
        is_general: true,
        concerns: |pool| pool.moves_pods_to_save(),
    },
    Difference {
        id: "spot-to-spot",
        case: "a cheaper spot node would do for a spot node",
        karpenter: "keeps the node, unless `SpotToSpotConsolidation` is on",
        ostler: "replaces it to save 15 % of the cores, or a third of the price",
        remedy: "`scale_down.consolidate: false` stops all replacements that only save money",
        is_general: true,
        concerns: |pool| {
            let requirements: Vec<_> = pool.requirements().filter_map(requirement::parse).collect();
            pool.moves_pods_to_save() && requirements_allow(&requirements, CAPACITY_TYPE, "spot")
        },
    },
    Difference {
        id: "expiry",
        case: "a node reaches `expireAfter`",
        karpenter: "drains it at once, whatever the budgets say",
        ostler: "launches a replacement first, and respects protected pods and all budgets except a permanent 0",
        remedy: "watch the alerts `OstlerNodesOverdue` and `OstlerRenewalStalled`",
        is_general: true,
        concerns: |pool| pool.is_dynamic() && pool.template("expireAfter") != "Never",
    },
    Difference {
        id: "job",
        case: "a Job runs on a node that should be removed",
        karpenter: "evicts it",
        ostler: "lets it finish",
        remedy: "`scale_down.let_jobs_finish: false`",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
    Difference {
        id: "no-controller",
        case: "a pod without a controller runs on a node that should be removed",
        karpenter: "evicts it",
        ostler: "keeps the node",
        remedy: "`scale_down.uncontrolled: true`",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
    Difference {
        id: "no-pod-disruption-budget",
        case: "an app has no PodDisruptionBudget",
        karpenter: "can evict all of its replicas together",
        ostler: "moves a quarter at a time, and stops if they do not become ready",
        remedy: "a PodDisruptionBudget",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
    Difference {
        id: "blocked-drain",
        case: "a drain is blocked after it has begun",
        karpenter: "waits",
        ostler: "gives the node back after 10 minutes, and tries again later",
        remedy: "`drain.timeout`",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
    Difference {
        id: "node-annotation",
        case: "you set `karpenter.sh/do-not-disrupt` or `do-not-repair` on a node after the switch",
        karpenter: "leaves the node alone",
        ostler: "cannot see that, because all of its nodes have both",
        remedy: "the annotation `ostler.dev/do-not-disrupt: \"true\"`",
        is_general: true,
        concerns: |pool| pool.is_dynamic() && !node_pool::annotates_nodes(pool.object, DO_NOT_DISRUPT),
    },
    Difference {
        id: "low-priority",
        case: "a pod has a priority below -10",
        karpenter: "launches a node for it",
        ostler: "launches none",
        remedy: "`expendable_below`",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
    Difference {
        id: "host-spread",
        case: "pods have a hard topology spread constraint over hosts",
        karpenter: "can launch a node for each pod",
        ostler: "launches at least two nodes, which the pods share",
        remedy: "`minDomains`, or anti-affinity",
        is_general: true,
        concerns: |pool| pool.is_dynamic(),
    },
];

impl Difference {
    /// The difference as two sentences.
    pub fn text(&self) -> String {
        format!("If {}, Karpenter {}. Ostler {}", self.case, self.karpenter, self.ostler)
    }
}

/// A NodePool, with the installation of Karpenter that runs it.
struct NodePool<'a> {
    object: &'a Value,
    installation: &'a Installation,
}

impl NodePool<'_> {
    fn template(&self, field: &str) -> &Value {
        &self.object["spec"]["template"]["spec"][field]
    }

    fn disruption(&self, field: &str) -> &Value {
        &self.object["spec"]["disruption"][field]
    }

    fn requirements(&self) -> impl Iterator<Item = &Value> {
        self.template("requirements").as_array().into_iter().flatten()
    }

    fn is_dynamic(&self) -> bool {
        !node_pool::is_static(self.object)
    }

    fn consolidates(&self) -> bool {
        self.is_dynamic() && !node_pool::keeps_empty_nodes(self.object)
    }

    fn moves_pods_to_save(&self) -> bool {
        self.is_dynamic() && !node_pool::keeps_nodes_with_pods(self.object)
    }

    fn allows_repair(&self) -> bool {
        self.is_dynamic() && !node_pool::forbids_repair(self.object, self.installation.node_repair)
    }
}

/// The differences that concern a NodePool.
fn concerning(object: &Value, installation: &Installation) -> Vec<&'static Difference> {
    let pool = NodePool { object, installation };
    DIFFERENCES.iter().filter(|difference| (difference.concerns)(&pool)).collect()
}

/// The differences that the NodePool's own settings cause, each with its remedy, for the notes of a converted file.
pub(super) fn notes(node_pool: &Value, installation: &Installation) -> Vec<String> {
    let specific =
        concerning(node_pool, installation).into_iter().filter(|difference| !difference.is_general);
    specific
        .map(|difference| format!("{}. To change that: {}", difference.text(), difference.remedy))
        .collect()
}

/// Collects differences, so that each is listed once with all the NodePools that it concerns.
#[derive(Debug, Clone, Default)]
pub(super) struct Differences(Vec<NodePoolDifference>);

impl Differences {
    /// Adds the differences of a NodePool. `notes` are the converter's remarks on it, such as an unknown field.
    pub(super) fn add(&mut self, node_pool: &Value, installation: &Installation, notes: &[String]) {
        for note in notes {
            self.add_note(node_pool, note);
        }
        for difference in concerning(node_pool, installation) {
            self.insert(node_pool, difference.text(), difference.is_general);
        }
    }

    pub(super) fn add_note(&mut self, node_pool: &Value, note: &str) {
        self.insert(node_pool, note.replace(char::is_control, " "), false);
    }

    fn insert(&mut self, node_pool: &Value, text: String, is_general: bool) {
        let name = name(node_pool).to_owned();
        match self.0.iter_mut().find(|listed| listed.text == text) {
            Some(listed) if listed.node_pools.contains(&name) => {}
            Some(listed) => listed.node_pools.push(name),
            None => self.0.push(NodePoolDifference { text, node_pools: vec![name], is_general }),
        }
    }

    /// The differences, with the general ones last.
    pub(super) fn into_vec(mut self) -> Vec<NodePoolDifference> {
        self.0.sort_by_key(|difference| difference.is_general);
        self.0
    }
}

/// The section of a handover's preview that lists the differences of these NodePools.
pub(super) async fn preview<'p>(
    client: &kube::Client,
    node_pools: impl Iterator<Item = &'p Value>,
) -> Vec<String> {
    let node_pools: Vec<Value> = node_pools.cloned().collect();
    let objects = convert::related_objects(client, &node_pools).await;
    let installation = Installation::from_objects(&objects);

    let mut differences = Differences::default();
    for node_pool in &node_pools {
        let notes = convert::notes_for_preview(node_pool, &objects, &installation);
        differences.add(node_pool, &installation, &notes);
    }
    let lines = differences.into_vec().into_iter().map(|difference| difference.to_string());
    crate::common::handover::section(NodePoolDifference::HEADING, lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "| if | Karpenter | Ostler | to change it |";

    #[test]
    fn the_table_in_the_docs_is_fresh() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
        let situations: Vec<Value> =
            serde_saphyr::from_str(&read("testing/e2e/tests/node_pool_oracle/situations.yaml")).unwrap();
        for situation in &situations {
            let is_known = DIFFERENCES.iter().any(|difference| situation["difference"] == difference.id);
            let is_equal = situation["difference"].is_null() && !situation["both"].is_null();
            assert!(is_known || is_equal, "{} must name a difference", situation["name"]);
        }

        let mut table = format!("{START} compared |\n|---|---|---|---|---|\n");
        for Difference { id, case, karpenter, ostler, remedy, .. } in DIFFERENCES {
            let situation = situations.iter().find(|situation| situation["difference"] == *id).expect(id);
            let is_compared = if situation["not_run"].is_null() { "yes" } else { "no" };
            table += &format!("| {case} | {karpenter} | {ostler} | {remedy} | {is_compared} |\n");
        }

        let path = "docs/providers/karpenter.md";
        let page = read(path);
        let (before, rest) = page.split_once(START).unwrap();
        let fresh = format!("{before}{table}\n{}", rest.split_once("\n\n").unwrap().1);
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(root.join(path), fresh).unwrap();
        } else {
            assert!(page == fresh, "{path} is stale: run `make docs`");
        }
    }
}
