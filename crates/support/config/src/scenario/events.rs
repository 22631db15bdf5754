//! The declarations of a scenario file: its top-level sections, and one struct for each kind of event in its timeline.
//! The doc comments in these declarations are published in `docs/reference/scenarios.md` and in the JSON schema.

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
    /// A world, and what happens in it.
    struct ScenarioFile("Scenario files") {
        /// Random seed, for example for how long calls take. The same file always gives the same run.
        seed: u32 [0..=4_294_967_295] = 0;
        /// How long the scenario lasts.
        end: Millis [1000..=30 * DAY] = "10min";
        /// What to scale, as in `ostler.yaml`. Addresses are not needed, and each `provider` is one of those below.
        workloads: Named<Workload> = required;
        /// Where machines come from, each under a name of your choice.
        providers: Named<Cloud> = required;
        /// Machines that run when Ostler starts, as after a handover: a number for each pool or offering.
        machines: BTreeMap<OfferingId, u32> = ("none");
        /// How fast things are.
        speed: Speed = ("defaults");
        /// How kube-scheduler chooses between nodes: `LeastAllocated` prefers the emptiest, `MostAllocated` the
        /// fullest.
        scoring: Scoring = "LeastAllocated";
        /// What happens, in any order.
        timeline: Timeline = ("nothing");
        /// What must be true at the end.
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
        /// Machines have another id until they are running.
        renames: bool = false;
        /// Its pools are groups that the configuration names, such as Auto Scaling groups.
        groups: bool = false;
        /// It says which Kubernetes node each machine has joined as, like Cluster API.
        knows_nodes: bool = false;
        /// Its machines join a Ray cluster only when Ostler sets them up, as over SSH.
        sets_up: bool = false;
        /// Its listings can lack machines without an error, like those of a script. So Ostler doubts one that lacks
        /// many.
        may_omit_machines: bool = false;
        /// Prices and instance types for pools with `requirements`, as in `ostler.yaml`.
        prices: Option<String> = ("EC2's built-in ones");
        /// Discounts for these pools, as in `ostler.yaml`.
        discounts: Vec<DiscountRule> = ("none");
    }

    /// How fast things are.
    struct Speed("speed") {
        /// Time between two looks at a workload or a provider. In a scenario of more than an hour it is longer unless
        /// you set it: there are 3,600 looks, at least one every 30 seconds.
        poll: Millis [100..=DAY] = "1s";
        /// How long a call takes, one way.
        call: Millis [0..=DAY] = "20ms";
        /// The longest that a call takes, one way.
        call_max: Option<Millis> = ("`call`");
        /// Time from a crash of Ostler to its restart.
        restart: Millis [0..=DAY] = "2s";
        /// Time until a Ray cluster reports a new request.
        reports: Millis [0..=DAY] = "300ms";
        /// Time until a Ray node that has nothing to do leaves after a drain.
        drains: Millis [0..=DAY] = "300ms";
        /// Time until a Ray cluster notices that a machine is gone.
        notices: Millis [0..=DAY] = "1s";
    }

    /// What must be true at the end. Everything that is set is checked.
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
        /// The longest that a request waits.
        wait: Option<Millis> = ("not checked");
        /// Maximum total cost, in the currency of `price`.
        cost: Option<Price> = ("not checked");
        /// Maximum number of pods that Ostler evicts.
        evictions: Option<u32> = ("not checked");
        /// For apps in a Kubernetes cluster: how many pods of each always run, once all of them have.
        available: BTreeMap<String, u32> = ("not checked");
        /// Reasons that Ostler gives at some time, by their codes, such as `launch_refused`.
        /// `docs/reference/reasons.md` lists them.
        reasons: BTreeSet<Arc<str>> = ("not checked");
    }

    /// When it happens, and to what.
    struct When("") {
        /// Time since the start.
        at: Millis [0..=30 * DAY] = required;
        /// Repeat it at this interval.
        every: Option<Millis> [100..=DAY] = ("once");
        /// Stop repeating it at this time.
        until: Option<Millis> = ("the end");
        /// The workload. Needed only if there is more than one to choose from.
        workload: Option<String> = ("the only one");
    }

    /// Tasks or actors of a Ray cluster.
    struct Tasks("event: tasks") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How many.
        count: u32 = 1;
        /// What each of them needs, such as `{CPU: 1}`.
        shape: Resources = required;
        /// Labels that the node must have.
        labels: Labels = ("any node");
        /// How long each of them runs.
        lasts: Millis = "1min";
    }

    /// A placement group of a Ray cluster.
    struct PlacementGroup("event: placement_group") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How its bundles are placed.
        strategy: Strategy = "PACK";
        /// Number of bundles.
        count: u32 = required;
        /// What each bundle needs.
        shape: Resources = required;
        /// How long it runs.
        lasts: Millis = "1min";
    }

    /// Capacity that a Ray cluster should have whether or not it is used (`request_resources`).
    struct RequestResources("event: request_resources") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Number of bundles.
        count: u32 = 1;
        /// What each bundle needs.
        shape: Resources = required;
        /// How long the request stands.
        lasts: Millis = "1min";
    }

    /// The number of replicas of an app in a Kubernetes cluster.
    struct Pods("event: pods") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The app. A later event with the same name changes it.
        app: String = required;
        /// How many pods it has from now on.
        replicas: u32 = required;
        /// What each pod requests.
        requests: NodeResources = ("as before");
        /// Replicas that must be available, as in a PodDisruptionBudget.
        min_available: Option<u32> = ("as before");
        /// They belong to a Job, and are not moved.
        job: bool = false;
        /// They have `restartPolicy: Never` and belong to another kind of controller, such as a workflow. They are not
        /// moved either.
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
        /// For `spread`: over at least so many values, also if no node has them yet (`minDomains`).
        min_domains: u32 = 0;
        /// The pods form a PodGroup: the scheduler places all of them or none.
        gang: bool = false;
        /// The pods have a scheduling gate, like those over a quota: they wait for something other than a node.
        gated: bool = false;
        /// Their priority. Pods with a higher one are scheduled first, and preempt others.
        priority: Option<i32> = ("as before");
        /// Time from the placement of a pod until it is available.
        startup: Option<Millis> [0..=DAY] = ("as before");
        /// Time that a pod takes to stop once it is deleted or evicted. It keeps its room until then, unless it is
        /// preempted.
        grace_period: Option<Millis> [0..=DAY] = ("as before");
        /// The kubelet cannot end the pods, so they stay terminating after their grace period.
        stuck: Option<bool> = ("as before");
        /// If the app has one replica, its successor starts before it is moved, as with the annotation
        /// `ostler.dev/surge`.
        surge: Option<bool> = ("as before");
        /// Replace the pods by a rolling update, with `maxSurge` and `maxUnavailable` of 25 %. Without it, the other
        /// settings change the pods in place.
        rollout: bool = false;
    }

    /// A DaemonSet of a Kubernetes cluster: one pod on each node that suits it and has room.
    struct DaemonSet("event: daemon_set") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// What each pod requests.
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
        /// Number of workers that it needs.
        workers: u32 [1..=100_000] = 1;
        /// How long it runs.
        lasts: Millis = "1min";
    }

    /// The provider refuses to launch machines of a pool.
    struct Refuse("event: refuse") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool.
        pool: String = required;
        /// Only those of its offerings that have these labels.
        labels: Labels = ("all offerings");
        /// What it says. With `requirements`, a `quota` is said to cover the offerings that share it on EC2.
        error: FailureClass = "out_of_capacity";
        /// For how long.
        lasts: Millis = "1min";
    }

    /// The next calls to a provider go wrong.
    struct Calls("event: calls") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider.
        provider: Option<String> = ("all of them");
        /// Which calls.
        call: ProviderCall = "launch";
        /// What goes wrong. A `queued` launch stays open at the provider, and gets its machine later unless Ostler
        /// cancels it.
        fault: CallFault = "lost";
        /// For `slow`, `late` and `queued`: by how much.
        by: Millis [0..=DAY] = "5s";
        /// How many calls.
        times: u32 = 1;
    }

    /// A provider cannot be listed.
    struct Outage("event: outage") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider.
        provider: Option<String> = ("all of them");
        /// For how long.
        lasts: Millis = "1min";
    }

    /// A provider finds its machines outside the groups that the configuration names.
    struct Strays("event: strays") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The provider whose machines are affected.
        provider: Option<String> = ("all of them");
        /// For how long.
        lasts: Millis = "1min";
    }

    /// The provider reports that another autoscaler runs a pool, as for a NodePool that is still Karpenter's. Ostler
    /// launches nothing for it. Only in Kubernetes.
    struct Suspend("event: suspend") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool, with all of its offerings.
        pool: String = required;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// A machine stops by itself.
    struct Kill("event: kill") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool. Its oldest machine is terminated.
        pool: String = required;
        /// Only those of its offerings that have these labels.
        labels: Labels = ("all offerings");
        /// Only a machine that was launched less than this long ago. With `every`, new machines keep crashing.
        younger_than: Option<Millis> = ("any age");
    }

    /// The provider announces that it takes a machine away, and does so, as with spot instances.
    struct Reclaim("event: reclaim") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool. Its oldest machine is terminated.
        pool: String = required;
        /// Only those of its offerings that have these labels.
        labels: Labels = ("all offerings");
        /// Take all machines of the oldest one's instance type and zone, each with its own notice.
        whole_market: bool = false;
        /// Time between the announcement and the end.
        notice: Millis [0..=DAY] = "2min";
    }

    /// The head of a Ray cluster is replaced.
    struct ReplaceHead("event: replace_head") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How long there is no head.
        down: Millis = "3s";
        /// What becomes of the other nodes.
        nodes: Rejoin = "same";
        /// How long after that they are back.
        after: Millis = "2s";
    }

    /// The next machines never become nodes.
    struct NeverJoin("event: never_join") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How many machines.
        count: u32 = 1;
    }

    /// The next drains are refused.
    struct RejectDrains("event: reject_drains") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How many drains.
        count: u32 = 1;
    }

    /// The control plane (GCS, API server) does not answer. The cluster goes on working.
    struct Silence("event: silence") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// Nodes lose touch with the control plane, which shows them as not ready. They go on working.
    struct NotReady("event: not_ready") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How many of the nodes, as a percentage.
        percent: u32 [1..=100] = 100;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// Somebody deletes Node objects. The machines go on working, and Kubernetes deletes their pods after a minute.
    struct DeleteNodes("event: delete_nodes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// How many of the nodes, as a percentage.
        percent: u32 [1..=100] = 100;
        /// Time until the nodes register again.
        lasts: Millis = "1min";
    }

    /// The control plane shows nodes with a status or amounts that make no sense.
    struct BadRecords("event: bad_records") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// A node takes no more work, and nobody notices.
    struct Hang("event: hang") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool. Its oldest machine hangs.
        pool: String = required;
    }

    /// Some nodes of a pool are not as it declares.
    struct OddNodes("event: odd_nodes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool.
        pool: String = required;
        /// Only those of its offerings that have these labels.
        labels: Labels = ("all offerings");
        /// How many nodes.
        count: u32 = 1;
        /// What they have in place of the declared amounts. For Ray too, write `cpu` and `nvidia.com/gpu`.
        resources: NodeResources = ("as declared");
        /// Taints that they have too, written as for `kubectl taint`. Only in Kubernetes.
        taints: Vec<Taint> = ("none");
        /// It happens to the oldest nodes that run, not to the next ones that join. Only in Kubernetes.
        running: bool = false;
    }

    /// The API server of a Kubernetes cluster denies all of Ostler's writes and evictions.
    struct DenyWrites("event: deny_writes") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// The configuration is changed: other bounds of a pool.
    struct Bounds("event: bounds") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool.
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
        /// The pool.
        pool: String = required;
        /// Its new name.
        rename: Option<String> = ("it is removed");
    }

    /// The configuration is changed: machines of a pool are now made in another way.
    struct Outdate("event: outdate") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// The pool.
        pool: String = required;
    }

    /// Ostler's store has trouble.
    struct StoreFailure("event: store") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// What goes wrong.
        fault: StoreFault = "full";
        /// For how long.
        lasts: Millis = "10s";
    }

    /// Ostler is killed and started again, or another Ostler takes over.
    struct Restart("event: restart") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// What the next Ostler finds in its store.
        records: SurvivingRecords = "all";
        /// For `old`: how old the records are.
        age: Millis = "1min";
        /// Calls that were under way still arrive, as they do when a leader loses touch.
        late_calls: bool = false;
    }

    /// Ostler is stopped and goes on later, as after a suspend.
    struct Pause("event: pause") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// An operator acts by hand. All actions are taken back once the last one has lasted its time.
    struct Operate("event: operator") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// `pause` stops scaling of the pool's workload, and `pause_disruption` only its removals. `cap` lowers the
        /// pool's maximum. `drain` applies to its oldest node. So do `protect` and `annotate`
        /// (`ostler.dev/do-not-disrupt`), unless a Kubernetes node is being drained. `disable_scale_down` and
        /// `zero_budget` change the configuration. The last three are only for Kubernetes.
        action: Operation = required;
        /// The pool.
        pool: String = required;
        /// The maximum for `cap`.
        max: u32 = 0;
        /// For how long.
        lasts: Millis = "1min";
    }

    /// An operator gets one thing wrong, and corrects it later. Another mistake in that time is left out.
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
        /// For how long.
        lasts: Millis = "2min";
    }

    /// The clock of Ostler's host is changed.
    struct Clock("event: clock") {
        /// The time of the event, and how often it repeats.
        when: When = flat;
        /// Set it forward by this.
        forward: Millis [0..=DAY] = "0s";
        /// Set it back by this.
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
