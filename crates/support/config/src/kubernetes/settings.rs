//! The settings of a Kubernetes workload in `ostler.yaml`. The doc comments in these declarations are published in the
//! configuration reference and the JSON schema.
//!
//! A workload is a cluster that Ostler scales. It has pools of nodes, and an offering is one kind of machine in a pool.
//! `NodePool` here is the section of such a pool, not Karpenter's object.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::cost::Cost;
use super::repair::Repair;
use super::rules::Rules;
use crate::headroom::AutoSetting;
use crate::pools::Tags;
use crate::reader::settings::settings;
use crate::reader::value::{Named, NodeResources, Text, choices, text_values};
use crate::requirements::{KubeletSettings, RequirementsSetting};
use crate::schedule::{Day, ScheduleEntry, TimeOfDay};
use crate::service::{DAY, SECOND};
use ostler_model::cron::Cron;
use ostler_model::kube::{DrainReason, Expander, Filter, NodeAllowance, Taint, TaintEffect, WhilePending};
use ostler_model::time_zone::TimeZone;
use ostler_model::{FailureClass, Labels, Millis, Price, WorkloadLimits};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

settings! {
    /// How to reach the API server.
    struct KubeConnection("") {
        /// Path of the kubeconfig file.
        kubeconfig: Option<PathBuf> = ("`$KUBECONFIG` or `~/.kube/config`; inside a cluster, the service account of the pod");
        /// The context in the kubeconfig.
        context: Option<String> = ("the current context");
    }

    /// The connection to a Kubernetes cluster, leader election, and the timing of drains and batches.
    struct KubernetesConfig("workloads.NAME (kind: kubernetes)") {
        /// How to reach the API server.
        connection: KubeConnection = flat;
        /// The namespace for Ostler's own objects: the ConfigMap `ostler-status` and the Lease.
        namespace: String = "ostler";
        /// Leader election. Required if you run more than one Ostler for the cluster.
        lease: Option<LeaseConfig> = ("no leader election");
        /// The waits and the timeout of a node's drain.
        drain: DrainConfig = ("defaults");
        /// How long to collect changes in the cluster before planning.
        batch: BatchConfig = ("defaults");
        /// The Deployment of Cluster Autoscaler. While it has replicas, Ostler removes no node of an Auto Scaling
        /// group.
        cluster_autoscaler: Option<DeploymentName> = ("none");
    }

    /// The Deployment of the Cluster Autoscaler from which Ostler takes over.
    struct DeploymentName("workloads.NAME.cluster_autoscaler (kind: kubernetes)") {
        /// The namespace in which Cluster Autoscaler runs.
        namespace: String = "kube-system";
        /// The name that `kubectl get deployments` shows for Cluster Autoscaler.
        name: String = "cluster-autoscaler";
    }

    /// Leader election with a Lease in `namespace`.
    struct LeaseConfig("workloads.NAME.lease (kind: kubernetes)") {
        /// The name of the Lease.
        name: String = "ostler";
        /// How long the leader may go without renewing the Lease before another Ostler takes over.
        duration: Millis [2 * SECOND..=DAY] = "10s";
    }

    /// To drain a node, Ostler taints it, checks once more that it may be removed, and then evicts its pods.
    struct DrainConfig("workloads.NAME.drain (kind: kubernetes)") {
        /// How long to wait after tainting a node, so that the scheduler has seen the taint before the last check.
        settle: Millis [0..=DAY] = "2s";
        /// How long a drain may take. After that, the node is put back into service, and the reason is reported. For a
        /// drain that leaves each app a ready replica, the timeout restarts with each eviction.
        timeout: Millis [SECOND..=DAY] = "10min";
        /// How long to keep a machine after the first eviction, so that external load balancers can stop sending
        /// traffic to its node. Set it to `0s` if you have none.
        load_balancers: Millis [0..=DAY] = "10s";
        /// How long to keep a machine after the last pod has left, if volumes are still attached to it or DaemonSet
        /// pods with the annotation `enable-ds-eviction` are still stopping.
        detach: Millis [0..=DAY] = "2min";
    }

    /// Ostler collects changes for a short time before it plans, so that pods that are created together are planned
    /// together.
    struct BatchConfig("workloads.NAME.batch (kind: kubernetes)") {
        /// Plan once nothing has changed for this long.
        idle: Millis [0..=DAY] = "1s";
        /// Plan after this long, even if changes keep coming.
        max: Millis [0..=DAY] = "10s";
    }

    /// Scales the nodes of a Kubernetes cluster: adds nodes for pods that cannot be scheduled, and removes nodes that
    /// are not needed.
    struct Kubernetes("workloads.NAME (kind: kubernetes)") {
        /// The connection to the cluster, and the timing of drains and batches.
        cluster: KubernetesConfig = flat;
        /// Only report what would be done, for example next to another autoscaler. Same as `ostler run --shadow`.
        shadow: bool = false;
        /// How to choose between several pools that can run the pending pods.
        expander: Expander = "cost";
        /// What nodes cost beyond their price, and how long to search for the cheapest plan.
        cost: Cost = ("defaults");
        /// Maximum number of nodes in all pools together.
        max_nodes: Option<u32> = ("the sum of the pools' `max`");
        /// Spare capacity that adapts to the growth of demand. Use it if pods often wait for a node to boot.
        headroom: Option<AutoSetting> = ("none");
        /// Which nodes to remove, and when.
        scale_down: ScaleDown = ("defaults");
        /// Which nodes count as broken, and when to replace them.
        repair: Repair = ("defaults");
        /// Add nodes only for pods of these schedulers.
        schedulers: Option<BTreeSet<Arc<str>>> = ("`default-scheduler`, or all with `follow_node_pools`");
        /// Scheduler plug-ins that your scheduler's profile turns off, such as `PodTopologySpread`.
        filters_off: BTreeSet<Filter> = ("none");
        /// Pods with a lower priority than this never cause a scale-up, and never prevent a scale-down.
        expendable_below: i32 = "-10";
        /// How long a pod must have been pending before a node is added for it.
        new_pod_delay: Millis [0..=DAY] = "0s";
        /// Launch nodes that meet the preferences of pending pods, even if that costs more, and keep those nodes.
        /// Preferences are preferred node affinity, pod affinity and anti-affinity, and topology spread constraints
        /// with `ScheduleAnyway`. Karpenter does this by default.
        buy_for_preferences: bool = false;
        /// How long a new node may take to get the labels that its pool declares, and to lose taints that its pool does
        /// not declare. After that, Ostler plans with what the node has.
        node_settle: Millis [0..=DAY] = "5min";
        /// If the scheduler leaves a pod pending although it should fit on a node of a pool, launch no more nodes of
        /// that pool for the pod for this long.
        not_taken_retry: Millis [0..=30 * DAY] = "24h";
        /// Maximum number of launches in progress, over all pools.
        max_concurrent_launches: u32 = 1000;
        /// How long to avoid a pool after a failed launch. Doubles with each failure in a row. Other pools take over
        /// immediately. Unless you set this or `launch_backoff_max`, a pool that is out of capacity is retried every
        /// three minutes while pods are pending.
        launch_backoff: Millis = "1min";
        /// The upper limit for `launch_backoff`.
        launch_backoff_max: Millis = "30min";
        /// How long to wait for a launched machine to appear before launching again.
        launch_timeout: Millis = "10min";
        /// How long a machine may take until its node is ready and has everything its pool declares. After that, it is
        /// replaced.
        node_timeout: Millis = "15min";
        /// How long a terminated machine may still be listed before it is terminated again.
        terminate_timeout: Millis = "5min";
        /// Replace nodes that were created from an older configuration of their pool. With `kwok` and `nodeclaims` that
        /// means other labels, taints, resources, `instance_type` or `template`; for `externalgrpc` another `template`
        /// of an offering, because only the server knows the rest.
        replace_outdated: bool = false;
        /// Limits on the resources and the cost of all machines together.
        limits: Option<WorkloadLimits> = ("no limits"), common;
        /// The largest percentage of a pool's cores that one instance type in one zone gets as spot machines. With
        /// `100`, only prices decide.
        max_spot_share: Option<u32> [5..=100] = ("a third");
        /// Tags for each machine, for example for cost reports. Machines that already exist keep the tags they have.
        tags: Tags = ("none");
        /// Create a pool for each of Karpenter's NodePools, and update it when the NodePool changes. `pools` is then
        /// optional, and adds settings to the NodePools of the same names. See `docs/providers/karpenter.md`.
        follow_node_pools: bool = false, common;
        /// The node pools, each under a name of your choice.
        pools: Named<NodePool> = required;
    }

    /// A node is removed only if all of its pods can run elsewhere.
    struct ScaleDown("workloads.NAME.scale_down (kind: kubernetes)") {
        /// Whether to remove nodes at all.
        enabled: bool = true;
        /// With `consolidate: false`, remove only nodes whose utilization is below this percentage. Utilization is what
        /// the pods request of CPU or memory, whichever is higher, or of GPUs if the node has any.
        utilization_threshold: u32 [0..=100] = 50;
        /// How long a node must have been unneeded before it is removed. Any time in between during which it is needed
        /// is subtracted. While new pods keep arriving, `consolidate` waits up to five times as long before it moves
        /// the pods of a well-used node.
        unneeded: Option<Millis> [0..=DAY] = ("`15min`"), common;
        /// How long a node must have had no pods, other than those of DaemonSets, before it is removed.
        empty: Option<Millis> [0..=DAY] = ("`unneeded` if that is set, otherwise `1min`");
        /// How long a node must have been not ready before it is removed.
        unready: Millis [0..=DAY] = "20min";
        /// If more than this percentage of all nodes is not ready, remove none of them: the fault is more likely in the
        /// network or the API server.
        max_unready: u32 [0..=100] = 20;
        /// If at most this many nodes are not ready, they may be removed regardless of `max_unready`.
        ok_unready: u32 = 1;
        /// How long to pause all scale-down after a node was added.
        delay_after_add: Millis [0..=DAY] = "0s";
        /// How long to wait before draining a node again after its drain failed. The wait grows with each failure in a
        /// row.
        delay_after_failure: Millis [0..=DAY] = "3min";
        /// Replace nodes with cheaper ones, in addition to removing unneeded nodes.
        consolidate: bool = true;
        /// Give nodes that should be removed the taint `ostler.dev/closed:PreferNoSchedule`, so that new pods go
        /// elsewhere.
        close: bool = true;
        /// Set `pod-deletion-cost` on a few replicas of each Deployment, so that scaling the Deployment down empties
        /// nodes. See `docs/guides/moves.md`.
        deletion_costs: bool = true;
        /// The least that a replacement must save, as a percentage of the price of what it replaces.
        min_saving: Option<u32> [0..=100] = ("`15`, or `4` for nodes that have overspent `move_cost`");
        /// Moving a pod costs as much as running it for this long. A node is replaced once its extra cost, compared
        /// with cheaper nodes, adds up to the cost of moving its pods. See `docs/guides/scale-down.md`.
        move_cost: Millis [0..=DAY] = "10min";
        /// Pending pods block the removal of the nodes that they could run on (`reachable`), or of all nodes
        /// (`strict`). Nodes above a maximum and outdated ones are removed in either case.
        while_pending: WhilePending = "reachable";
        /// How long a pending pod blocks the removal of the nodes that it could run on, with `while_pending:
        /// reachable`.
        pending_hold: Millis [0..=DAY] = "15min";
        /// Move pods with `emptyDir` or `hostPath` volumes, whose data they lose.
        local_storage: bool = false;
        /// Move pods with `emptyDir` volumes, whose data they lose. Pods with a `hostPath` volume need `local_storage`.
        empty_dir: bool = false, common;
        /// Evict pods without a controller. Nothing creates them again.
        uncontrolled: bool = false;
        /// Keep a node until the pods on it that run to completion have finished: those of Jobs and RayClusters, and
        /// all whose `restartPolicy` is not `Always`.
        let_jobs_finish: bool = true;
        /// Limits on the number of nodes that are removed at the same time, each under a name of your choice. The
        /// tightest applies.
        budgets: Named<Budget> = ("no limit"), common;
    }

    /// Limits how many nodes are removed at the same time, or within some time.
    struct Budget("workloads.NAME.scale_down.budgets.BUDGET") {
        /// How many nodes may be removed at the same time: a number, or a percentage of all nodes, rounded up.
        nodes: NodeAllowance = required;
        /// Count all drains that began within this time. Use it if pods need time to warm up after they were moved.
        within: Option<Millis> [SECOND..=7 * DAY] = ("count the drains in progress");
        /// Apply the limit separately for each value of this node label, such as `topology.kubernetes.io/zone`.
        per: Option<String> = ("over all nodes");
        /// Apply the limit only to nodes with these labels, such as those of one pool. A percentage then refers to
        /// these nodes.
        labels: Labels = ("all nodes");
        /// Apply the limit only to nodes removed for these reasons: `empty`, `underused`, `outdated`, `over_max`,
        /// `unready`. Without `empty`, empty nodes do not count. `outdated` includes `max_age`, and `unready` includes
        /// broken nodes.
        reasons: BTreeSet<DrainReason> = ("all");
        /// Apply the limit only on these days: `mon`, `tue`, `wed`, `thu`, `fri`, `sat`, `sun`.
        days: BTreeSet<Day> = ("every day");
        /// Apply the limit from this time of day, for as long as `lasts` says.
        from: Option<TimeOfDay> = ("all day");
        /// Apply the limit whenever this cron expression fires, such as `"0 0 20 dec *"` or `"@daily"`. It needs
        /// `lasts`, and replaces `days` and `from`. Its fields are minute, hour, date, month and weekday, where Sunday
        /// is 0. Ranges must ascend. With both a date and a weekday, either is enough.
        schedule: Option<Cron> = ("`days` and `from`");
        /// How long the limit applies, starting at `from` or `schedule`.
        lasts: Millis = "24h";
        /// The time zone of `days`, `from` and `schedule`. Daylight saving time applies.
        time_zone: Option<TimeZone> = ("UTC");
    }

    /// Nodes of one kind, or of several kinds with common limits (`offerings`).
    struct NodePool("workloads.NAME.pools.POOL (kind: kubernetes)") {
        /// The name of the provider, from `providers`, that launches the pool's machines.
        provider: String = required, common;
        /// Minimum number of nodes. With `offerings`, the minimum is filled from the first offering up to its `max`,
        /// then from the next.
        min: u32 = 0, common;
        /// Higher minimums by day and hour, each under a name of your choice. Use it to have machines ready before
        /// people or nightly jobs need them.
        schedule: Named<ScheduleEntry> = ("none");
        /// Maximum number of nodes.
        max: u32 = required, common;
        /// The `requirements` setting, which selects instance types.
        selection: RequirementsSetting = flat;
        /// With `requirements`: set this if the node class uses an instance type's local disks as the node's
        /// `ephemeral-storage`.
        local_disks: bool = false;
        /// With `requirements`: the number of `nvidia.com/gpu` that each physical GPU provides. Set it to the
        /// `replicas` of the device plugin.
        time_slices: u32 = 1;
        /// With `requirements`: the kubelet's reservations, which Ostler subtracts from each instance type.
        kubelet: KubeletSettings = ("the defaults of the instance type");
        /// The allocatable resources of a node: `cpu`, `memory`, `pods` (110 if not set), `ephemeral-storage`, or
        /// devices such as `nvidia.com/gpu`. A node that lacks one of these is not considered ready.
        resources: NodeResources = ("learned from the pool's nodes");
        /// The resources of a machine before the kubelet's reservations, such as `{cpu: 4, memory: 16Gi}`. Only the
        /// pool's `limits` count it.
        capacity: NodeResources = ("`resources`");
        /// Limits on the resources of all nodes of this pool together.
        limits: PoolLimits = ("no limits");
        /// Labels of each node.
        labels: Labels = ("none"), common;
        /// Taints of each node, written as for `kubectl taint`.
        taints: Vec<Taint> = ("none"), common;
        /// Taints that a node starts with and loses before it accepts pods.
        startup_taints: Vec<Taint> = ("none");
        /// Price of a node per hour, in any currency as long as it is the same for all pools.
        price: Price = 0;
        /// The nodes are already paid for, as with a Savings Plan or Reserved Instances, so plans count them as free.
        /// Set `limits` or `max` to what you have paid for.
        prepaid: bool = false;
        /// For spot nodes: interruptions per 100 nodes per month. Each costs `cost.per_interruption`.
        interruption_rate: u32 = 0;
        /// How long you pay for a node before it runs pods. Matters if `cost.lifetime` is short.
        boot_time: Millis [0..=DAY] = "0s";
        /// For `expander: priority`: pools with higher values are preferred.
        priority: i32 = 0;
        /// How long a machine of this pool may take to become a ready node.
        start_timeout: Option<Millis> = ("`node_timeout`");
        /// Number of volumes that can be attached to a node, by CSI driver. Needed only until the pool's first node
        /// reports it.
        attach_limits: BTreeMap<Arc<str>, u32> = ("unknown");
        /// The provider's name for this type of machine.
        instance_type: Option<String> = ("none");
        /// Spare capacity to keep free on nodes of this pool.
        headroom: Option<Headroom> = ("none"), common;
        /// When the nodes of the pool are removed or replaced.
        rules: Rules = flat;
        /// Tags for each machine of this pool, in addition to those of the workload.
        tags: Tags = ("none");
        /// Settings for the provider. See the sections about templates.
        template: Json = ("the provider's defaults");
        /// Several kinds of machines with common limits, each under a name of your choice. Ostler chooses between them.
        offerings: Named<OfferingSettings> = ("one kind of machine");
    }

    /// Limits on all offerings of a pool together. They stop launches; they never remove a node.
    struct PoolLimits("workloads.NAME.pools.POOL.limits") {
        /// Totals of the nodes' `capacity`, such as `{cpu: 1000, memory: 1000Gi}`. `nodes` counts the nodes.
        resources: NodeResources = ("no limit");
    }

    /// Spare capacity that is kept free on the nodes of a pool, so that new pods do not wait for a boot.
    struct Headroom("workloads.NAME.pools.POOL.headroom") {
        /// How many pods with the requests in `shape` must always fit.
        count: u32 = required;
        /// The resource requests of one pod, such as `{cpu: 1, memory: 2Gi}`.
        shape: NodeResources = required;
    }

    /// One kind of machine in a pool. Settings that are missing here are those of the pool.
    struct OfferingSettings("workloads.NAME.pools.POOL.offerings.OFFERING") {
        /// Maximum number of nodes of this kind, for example the number that you have reserved.
        max: Option<u32> = ("the pool's");
        /// The allocatable resources of a node.
        resources: Option<NodeResources> = ("the pool's");
        /// The resources of a machine before the kubelet's reservations.
        capacity: Option<NodeResources> = ("the pool's");
        /// Labels of each node, in addition to those of the pool.
        labels: Labels = ("none");
        /// Taints of each node, instead of those of the pool.
        taints: Option<Vec<Taint>> = ("the pool's");
        /// Price of a node per hour.
        price: Option<Price> = ("the pool's");
        /// The nodes are already paid for, so plans count them as free.
        prepaid: Option<bool> = ("the pool's");
        /// Interruptions per 100 nodes per month.
        interruption_rate: Option<u32> = ("the pool's");
        /// How long you pay for a node before it runs pods.
        boot_time: Option<Millis> [0..=DAY] = ("the pool's");
        /// The provider's name for this type of machine.
        instance_type: Option<String> = ("the pool's");
        /// Settings for the provider.
        template: Option<Json> = ("the pool's");
    }
}

choices! {
    Expander: [
        ("cost", Expander::Cost),
        ("least-waste", Expander::LeastWaste),
        ("priority", Expander::Priority),
        ("most-pods", Expander::MostPods),
    ];
    WhilePending: [("reachable", WhilePending::Reachable), ("strict", WhilePending::Strict)];
    Filter: Filter::ALL.map(|filter| (filter.name(), filter));
    DrainReason: DrainReason::ALL.map(|reason| (reason.name(), reason));
    FailureClass: [
        ("out_of_capacity", FailureClass::OutOfCapacity),
        ("quota", FailureClass::Quota),
        ("denied", FailureClass::Denied),
        ("transient", FailureClass::Transient),
    ];
}

text_values! { Taint NodeAllowance }

impl Text for Taint {
    const NAME: &'static str = "taint";
    const EXAMPLE: &'static str = "dedicated=special:NoSchedule";
    fn foreign_syntax_hint(value: &Json) -> Option<String> {
        crate::reader::karpenter_hints::for_taint(value)
    }
    fn parse(text: &str) -> Option<Self> {
        let (name, effect) = text.rsplit_once(':')?;
        let effect = TaintEffect::parse(effect)?;
        let (key, value) = name.split_once('=').unwrap_or((name, ""));
        (!key.is_empty()).then(|| Self { key: key.into(), value: value.into(), effect })
    }
}

impl Text for NodeAllowance {
    const NAME: &'static str = "number of nodes";
    const EXAMPLE: &'static str = "10%";
    const SCHEMA: fn() -> Json = || json!({ "type": ["string", "integer"] });
    fn parse(text: &str) -> Option<Self> {
        match text.strip_suffix('%') {
            Some(percent) => percent.parse().ok().filter(|percent| *percent <= 100).map(Self::Percent),
            None => text.parse().ok().map(Self::Count),
        }
    }
}
