//! The declarations of a scenario file: its top-level sections, and one struct for each kind of event in its timeline.
//! The doc comments in these declarations are published in `docs/reference/scenarios.md` and in the JSON schema.
//!
//! A scenario is an input file of the simulator. A *workload* is a simulated cluster, an *offering* is one kind of
//! machine in a pool, and the *store* is where Ostler saves its records of machines.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::apply::Apply;
use super::choices::{
    CallFault, MistakeKind, Operation, ProviderCall, Rejoin, Scoring, StoreFault, SurvivingRecords,
};
use super::price_change::PriceChange;
use super::timeline::Timeline;
use crate::ostler::Workload;
use crate::reader::settings::{one_of, settings};
use crate::reader::value::{Named, NodeResources};
use crate::requirements::DiscountRule;
use crate::service::DAY;
use ostler_model::kube::Taint;
use ostler_model::{FailureClass, Labels, Millis, OfferingId, Price, Resources, Strategy};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

settings! {
    /// A scenario describes simulated clusters and providers, a timeline of events, and the expected result.
    struct ScenarioFile("Scenario files") {
        /// Random seed, for example for how long calls take. The same file always gives the same run.
        seed: u32 [0..=4_294_967_295] = 0;
        /// How long the scenario lasts.
        end: Millis [1000..=30 * DAY] = "10min";
        /// The clusters to scale, as in `ostler.yaml`. Addresses are not needed, and each `provider` is one of those
        /// below.
        workloads: Named<Workload> = required;
        /// The simulated providers, each under a name of your choice.
        providers: Named<Cloud> = required;
        /// Machines that run when Ostler starts, as after a handover: a number for each pool or offering.
        machines: BTreeMap<OfferingId, u32> = ("none");
        /// The poll interval, and the latencies of calls and clusters.
        speed: Speed = ("defaults");
        /// How kube-scheduler chooses between nodes: `LeastAllocated` prefers the emptiest, `MostAllocated` the
        /// fullest.
        scoring: Scoring = "LeastAllocated";
        /// The events, in any order.
        timeline: Timeline = ("nothing");
        /// The assertions on the result.
        expect: Expect = ("nothing");
    }

    /// A simulated provider. A pool's `template` takes the settings of the provider type `kwok`.
    struct Cloud("providers.NAME") {
        /// Time from a launch until the machine is listed.
        appears: Millis [0..=DAY] = "1s";
        /// Time from a launch until the machine is running.
        boots: Millis [0..=DAY] = "2s";
        /// Time from a termination until the machine is gone.
        stops: Millis [0..=DAY] = "1s";
        /// The id of a machine changes when it starts running.
        renames: bool = false;
        /// The provider's pools are groups that the configuration names, such as Auto Scaling groups.
        groups: bool = false;
        /// The provider reports the Kubernetes node of each machine, as Cluster API does.
        knows_nodes: bool = false;
        /// Machines join a Ray cluster only after Ostler has set them up, as over SSH.
        sets_up: bool = false;
        /// The provider's listings can be incomplete without an error, like those of a script. Ostler then distrusts a
        /// listing from which many machines are missing.
        may_omit_machines: bool = false;
        /// Prices and instance types for pools with `requirements`, as in `ostler.yaml`.
        prices: Option<String> = ("EC2's built-in ones");
        /// Discounts for pools with `requirements`, as in `ostler.yaml`.
        discounts: Vec<DiscountRule> = ("none");
    }

    /// The poll interval, and the latencies of calls and clusters.
    struct Speed("speed") {
        /// Time between two polls of a workload or a provider. In a scenario of more than an hour, the default is
        /// 1/3600 of its length, but at most 30 seconds.
        poll: Millis [100..=DAY] = "1s";
        /// How long a call takes, one way.
        call: Millis [0..=DAY] = "20ms";
        /// The longest that a call takes, one way. The shortest is `call`.
        call_max: Option<Millis> = ("`call`");
        /// Time from a crash of Ostler to its restart.
        restart: Millis [0..=DAY] = "2s";
        /// Time until a Ray cluster reports a new request.
        reports: Millis [0..=DAY] = "300ms";
        /// Time from the drain of an idle Ray node until it leaves the cluster.
        drains: Millis [0..=DAY] = "300ms";
        /// Time until a Ray cluster notices that a machine is gone.
        notices: Millis [0..=DAY] = "1s";
    }

    /// The assertions on the result. Only those that are set are checked.
    struct Expect("expect") {
        /// Number of machines of each pool or offering at the end.
        machines: BTreeMap<OfferingId, u32> = ("not checked");
        /// Maximum number of requests (tasks, pods, queries) that still wait at the end.
        waiting: Option<u32> = ("not checked");
        /// Maximum number of requests that fail because Ostler terminated their machine.
        failed: Option<u32> = ("not checked");
        /// Maximum number of machines launched.
        launched: Option<u32> = ("not checked");
        /// Maximum number of launch attempts, including those that the provider refuses.
        attempts: Option<u32> = ("not checked");
        /// Maximum time that any request waits.
        wait: Option<Millis> = ("not checked");
        /// Maximum total cost, in the currency of `price`.
        cost: Option<Price> = ("not checked");
        /// Maximum number of pods that Ostler evicts.
        evictions: Option<u32> = ("not checked");
        /// For each app in a Kubernetes cluster: the number of pods that must keep running, from the time at which all
        /// of its pods have first run.
        available: BTreeMap<String, u32> = ("not checked");
        /// The codes of reasons that Ostler must report at some time, such as `launch_refused`.
        /// `docs/reference/reasons.md` lists them.
        reasons: BTreeSet<Arc<str>> = ("not checked");
    }

    /// The time of an event, how often it repeats, and the workload that it applies to.
    struct When("") {
        /// Time since the start.
        at: Millis [0..=30 * DAY] = required;
        /// Repeat the event at this interval.
        every: Option<Millis> [100..=DAY] = ("once");
        /// Stop repeating the event at this time.
        until: Option<Millis> = ("the end");
        /// The workload that the event applies to. Needed only if there is more than one to choose from.
        workload: Option<String> = ("the only one");
    }

    /// Tasks or actors of a Ray cluster.
    struct Tasks("event: tasks") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of tasks.
        count: u32 = 1;
        /// The resources that each task needs, such as `{CPU: 1}`.
        shape: Resources = required;
        /// Labels that the node must have.
        labels: Labels = ("any node");
        /// How long each task runs.
        lasts: Millis = "1min";
    }

    /// A placement group of a Ray cluster.
    struct PlacementGroup("event: placement_group") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Ray's strategy for placing the bundles.
        strategy: Strategy = "PACK";
        /// Number of bundles.
        count: u32 = required;
        /// The resources that each bundle needs.
        shape: Resources = required;
        /// How long the placement group runs.
        lasts: Millis = "1min";
    }

    /// Capacity that a Ray cluster should have whether or not it is used (`request_resources`).
    struct RequestResources("event: request_resources") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of bundles.
        count: u32 = 1;
        /// The resources that each bundle needs.
        shape: Resources = required;
        /// How long the request stays in effect.
        lasts: Millis = "1min";
    }

    /// The number of replicas of an app in a Kubernetes cluster.
    struct Pods("event: pods") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The name of the app. A later event with the same name updates the app.
        app: String = required;
        /// Number of pods from now on.
        replicas: u32 = required;
        /// The resources that each pod requests.
        requests: NodeResources = ("as before");
        /// Replicas that must be available, as in a PodDisruptionBudget.
        min_available: Option<u32> = ("as before");
        /// The pods belong to a Job, and are not moved.
        job: bool = false;
        /// The pods have `restartPolicy: Never` and belong to a controller other than a Job, such as a workflow. They
        /// are not moved.
        runs_once: bool = false;
        /// Labels that the node must have (`nodeSelector`).
        node_selector: Labels = ("as before");
        /// Taints that the pods tolerate, written as for `kubectl taint`.
        tolerations: Vec<Taint> = ("as before");
        /// The pods tolerate every taint, including those of a drain.
        tolerates_all: bool = false;
        /// From now on the pods have a `nodeName`: the node of the app's oldest running pod. They bypass the scheduler,
        /// and lose the name when that node is removed.
        node_name: bool = false;
        /// No two of the pods run on nodes with the same value of this label, such as `kubernetes.io/hostname`.
        anti_affinity: Option<String> = ("as before");
        /// The pods are spread evenly over the values of this node label, such as `topology.kubernetes.io/zone`.
        spread: Option<String> = ("as before");
        /// For `spread`: the minimum number of label values, including those that no node has yet (`minDomains`).
        min_domains: u32 = 0;
        /// The pods form a PodGroup: the scheduler places all of them or none.
        gang: bool = false;
        /// The pods have a scheduling gate, like those over a quota: they wait for something other than a node.
        gated: bool = false;
        /// The priority of the pods. Pods with a higher one are scheduled first, and preempt others.
        priority: Option<i32> = ("as before");
        /// Time from the placement of a pod until it is available.
        startup: Option<Millis> [0..=DAY] = ("as before");
        /// Time that a pod takes to stop once it is deleted or evicted. It keeps its room until then, unless it is
        /// preempted.
        grace_period: Option<Millis> [0..=DAY] = ("as before");
        /// The kubelet cannot stop the pods, so they stay terminating after their grace period.
        stuck: Option<bool> = ("as before");
        /// If the app has one replica, start a replacement before that pod is evicted, as with the annotation
        /// `ostler.dev/surge`.
        surge: Option<bool> = ("as before");
        /// Replace the pods by a rolling update, with `maxSurge` and `maxUnavailable` of 25 %. Without it, the other
        /// settings change the pods in place.
        rollout: bool = false;
    }

    /// A DaemonSet of a Kubernetes cluster. It runs one pod on each matching node that has room.
    struct DaemonSet("event: daemon_set") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The resources that each pod requests.
        requests: NodeResources = required;
        /// Labels that the node must have (`nodeSelector`).
        node_selector: Labels = ("none");
        /// Taints that the pods tolerate, written as for `kubectl taint`.
        tolerations: Vec<Taint> = ("none");
    }

    /// A query of a Polars cluster.
    struct Query("event: query") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of workers that the query needs.
        workers: u32 [1..=100_000] = 1;
        /// How long the query runs.
        lasts: Millis = "1min";
    }

    /// The provider refuses to launch machines of a pool.
    struct Refuse("event: refuse") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose launches fail.
        pool: String = required;
        /// Restrict the event to the offerings of the pool that have these labels.
        labels: Labels = ("all offerings");
        /// The error that the provider returns. In a pool with `requirements`, a `quota` error applies to all offerings
        /// that share the quota on EC2.
        error: FailureClass = "out_of_capacity";
        /// How long launches fail.
        lasts: Millis = "1min";
    }

    /// A fault is injected into the next calls to a provider.
    struct Calls("event: calls") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider whose calls are affected.
        provider: Option<String> = ("all of them");
        /// The kind of call that is affected.
        call: ProviderCall = "launch";
        /// The fault to inject. A `queued` launch stays open at the provider, and gets its machine later unless Ostler
        /// cancels it.
        fault: CallFault = "lost";
        /// The delay for `slow`, `late` and `queued`.
        by: Millis [0..=DAY] = "5s";
        /// Number of calls that are affected.
        times: u32 = 1;
    }

    /// The machines of a provider cannot be listed.
    struct Outage("event: outage") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider that has the outage.
        provider: Option<String> = ("all of them");
        /// How long the outage lasts.
        lasts: Millis = "1min";
    }

    /// A provider reports that its machines are outside the groups that the configuration names.
    struct Strays("event: strays") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider whose machines are affected.
        provider: Option<String> = ("all of them");
        /// How long the machines stay outside their groups.
        lasts: Millis = "1min";
    }

    /// The provider reports that another autoscaler runs a pool, as for a NodePool that is still Karpenter's. Ostler
    /// launches nothing for it. Only in Kubernetes.
    struct Suspend("event: suspend") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool that the other autoscaler runs, with all of its offerings.
        pool: String = required;
        /// How long the other autoscaler runs the pool.
        lasts: Millis = "1min";
    }

    /// A machine crashes without notice.
    struct Kill("event: kill") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose oldest machine is terminated.
        pool: String = required;
        /// Restrict the event to the offerings of the pool that have these labels.
        labels: Labels = ("all offerings");
        /// Crash only a machine that is younger than this. With `every`, new machines keep crashing.
        younger_than: Option<Millis> = ("any age");
    }

    /// A spot interruption: the provider announces that it will terminate a machine, and then does so.
    struct Reclaim("event: reclaim") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose oldest machine is terminated.
        pool: String = required;
        /// Restrict the event to the offerings of the pool that have these labels.
        labels: Labels = ("all offerings");
        /// Interrupt all machines that have the oldest one's instance type and zone, each with its own notice.
        whole_market: bool = false;
        /// Time from the announcement until the termination.
        notice: Millis [0..=DAY] = "2min";
    }

    /// The head of a Ray cluster is replaced.
    struct ReplaceHead("event: replace_head") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long there is no head.
        down: Millis = "3s";
        /// What happens to the workers: they rejoin as the `same` nodes, as `new` nodes, or `never`.
        nodes: Rejoin = "same";
        /// Time from the start of the new head until the workers rejoin.
        after: Millis = "2s";
    }

    /// The next machines that are launched never join the cluster.
    struct NeverJoin("event: never_join") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of machines that never join.
        count: u32 = 1;
    }

    /// The cluster rejects the next drains.
    struct RejectDrains("event: reject_drains") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of drains that are rejected.
        count: u32 = 1;
    }

    /// The control plane (GCS, API server) does not answer. The work in the cluster keeps running.
    struct Silence("event: silence") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long the control plane does not answer.
        lasts: Millis = "1min";
    }

    /// Nodes lose their connection to the control plane, which shows them as not ready. Their work keeps running.
    struct NotReady("event: not_ready") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The percentage of nodes that are affected.
        percent: u32 [1..=100] = 100;
        /// How long the nodes are not ready.
        lasts: Millis = "1min";
    }

    /// A third party deletes Node objects. The machines keep running, and Kubernetes deletes their pods after a minute.
    struct DeleteNodes("event: delete_nodes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The percentage of nodes that are deleted.
        percent: u32 [1..=100] = 100;
        /// Time until the nodes register again.
        lasts: Millis = "1min";
    }

    /// The control plane reports nodes with an invalid status or invalid amounts of resources.
    struct BadRecords("event: bad_records") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long the invalid nodes are reported.
        lasts: Millis = "1min";
    }

    /// A node stops accepting work, but still appears healthy.
    struct Hang("event: hang") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose oldest machine hangs.
        pool: String = required;
    }

    /// Some nodes have other resources or taints than their pool declares.
    struct OddNodes("event: odd_nodes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose nodes are affected.
        pool: String = required;
        /// Restrict the event to the offerings of the pool that have these labels.
        labels: Labels = ("all offerings");
        /// Number of nodes that are affected.
        count: u32 = 1;
        /// The resources of these nodes, in place of the declared amounts. For Ray too, write `cpu` and
        /// `nvidia.com/gpu`.
        resources: NodeResources = ("as declared");
        /// Additional taints of these nodes, written as for `kubectl taint`. Only in Kubernetes.
        taints: Vec<Taint> = ("none");
        /// Change the oldest running nodes, instead of the next ones that join. Only in Kubernetes.
        running: bool = false;
    }

    /// The API server of a Kubernetes cluster denies all of Ostler's writes and evictions.
    struct DenyWrites("event: deny_writes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long writes are denied.
        lasts: Millis = "1min";
    }

    /// The configuration is changed: a pool gets a new minimum and maximum.
    struct Bounds("event: bounds") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool to change.
        pool: String = required;
        /// The new minimum.
        min: u32 = 0;
        /// The new maximum.
        max: u32 = required;
    }

    /// The configuration is changed: a pool is removed, or gets another name.
    struct RemovePool("event: remove_pool") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool to remove or rename.
        pool: String = required;
        /// The new name of the pool.
        rename: Option<String> = ("it is removed");
    }

    /// The configuration is changed: a pool gets new launch settings, so that the machines that Ostler has launched
    /// become outdated. Those under `machines` do not, because their launch settings are unknown.
    struct Outdate("event: outdate") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool whose machines become outdated.
        pool: String = required;
    }

    /// A fault is injected into Ostler's store.
    struct StoreFailure("event: store") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// `full`: writes fail. `locked`: reads and writes fail. `unsure`: writes take effect, but are reported as
        /// failed.
        fault: StoreFault = "full";
        /// How long the fault lasts.
        lasts: Millis = "10s";
    }

    /// Ostler is killed and started again, or another Ostler takes over.
    struct Restart("event: restart") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The records that are in the store after the restart: `all`, `nothing`, or `old` ones as from a backup.
        records: SurvivingRecords = "all";
        /// For `old`: how old the records are.
        age: Millis = "1min";
        /// Calls that were in progress still arrive, as they do when a leader loses its connection.
        late_calls: bool = false;
    }

    /// Ostler's process is frozen and later continues, as when its host is suspended.
    struct Pause("event: pause") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long the process is frozen.
        lasts: Millis = "1min";
    }

    /// An operator takes a manual action. All actions are undone when the `lasts` of the last one has passed.
    struct Operate("event: operator") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// `pause` stops scaling of the pool's workload, and `pause_disruption` only its removals. `cap` lowers the
        /// pool's maximum. `drain` applies to its oldest node. So do `protect` and `annotate`
        /// (`ostler.dev/do-not-disrupt`), unless a Kubernetes node is being drained. `disable_scale_down` and
        /// `zero_budget` change the configuration. The last three are only for Kubernetes.
        action: Operation = required;
        /// The pool that the action applies to.
        pool: String = required;
        /// The maximum for `cap`.
        max: u32 = 0;
        /// Time until the action is undone.
        lasts: Millis = "1min";
    }

    /// An operator makes a mistake, and corrects it later. Any other `mistake` event during that time is ignored.
    struct Mistake("event: mistake") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// `wrong_cluster`: Ostler is restarted with the address or kubeconfig of an empty cluster. `copied_store`: it
        /// runs for other clusters on a copy of its store. `second_site`: the provider also lists the busy machines of
        /// a cluster with the same file. `busy_host`: a new machine is a host on which somebody has started a Ray
        /// worker. `cannot_shrink`: the provider refuses to terminate machines. `wrong_account`: it lists no machines
        /// and launches none. `down_elsewhere`: a shutdown runs on the store, while the kubeconfig leads Ostler and its
        /// provider to a second site.
        kind: MistakeKind = required;
        /// Time until the mistake is corrected.
        lasts: Millis = "2min";
    }

    /// The clock of Ostler's host is changed.
    struct Clock("event: clock") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Move the clock forward by this much.
        forward: Millis [0..=DAY] = "0s";
        /// Move the clock back by this much.
        back: Millis [0..=DAY] = "0s";
    }
}

one_of! {
    /// An item of a scenario's timeline, selected by its `event` key.
    enum Event by "event" {
        Tasks(Tasks) = "tasks";
        PlacementGroup(PlacementGroup) = "placement_group";
        RequestResources(RequestResources) = "request_resources";
        Pods(Pods) = "pods";
        DaemonSet(DaemonSet) = "daemon_set";
        Apply(Apply) = "apply";
        Query(Query) = "query";
        Refuse(Refuse) = "refuse";
        Calls(Calls) = "calls";
        Outage(Outage) = "outage";
        Strays(Strays) = "strays";
        Suspend(Suspend) = "suspend";
        Kill(Kill) = "kill";
        Reclaim(Reclaim) = "reclaim";
        ReplaceHead(ReplaceHead) = "replace_head";
        NeverJoin(NeverJoin) = "never_join";
        RejectDrains(RejectDrains) = "reject_drains";
        Silence(Silence) = "silence";
        NotReady(NotReady) = "not_ready";
        DeleteNodes(DeleteNodes) = "delete_nodes";
        BadRecords(BadRecords) = "bad_records";
        Hang(Hang) = "hang";
        OddNodes(OddNodes) = "odd_nodes";
        DenyWrites(DenyWrites) = "deny_writes";
        Bounds(Bounds) = "bounds";
        RemovePool(RemovePool) = "remove_pool";
        Outdate(Outdate) = "outdate";
        Prices(PriceChange) = "prices";
        Store(StoreFailure) = "store";
        Restart(Restart) = "restart";
        Pause(Pause) = "pause";
        Clock(Clock) = "clock";
        Operate(Operate) = "operator";
        Mistake(Mistake) = "mistake";
    }
}
