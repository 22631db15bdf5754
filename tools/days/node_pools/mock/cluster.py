"""A running mock cluster after a handover: fills the store from a layout, and reacts to what Ostler writes."""

import json
import queue
import random
import sched
import threading
import time

from api import Json
from node_pools import objects
from node_pools.catalogue import EC2_REQUIREMENTS, Offering, price_table
from node_pools.layout import DAEMON_SETS, GENERAL, PROBE, Layout
from node_pools.mock import karpenter
from node_pools.mock.scheduler import Host
from node_pools.mock.server import ApiServer
from node_pools.mock.store import Change, Key, Store
from node_pools.mock.workloads import Workloads
from node_pools.resources import EC2_NODE_CLASSES, NAMESPACES, NODE_CLAIMS, NODE_POOLS, NODES, PODS

# The age of the first nodes and pods. Ostler leaves new ones alone for a while.
AGE_S = 7200
BOOT_S = 3
# Rollouts replace this many pods a day for each node, as in `make bench-week`.
CHURN_PER_NODE_AND_DAY = 100


class MockCluster:
    """One thread runs all controllers. It and every method hold the store's lock."""

    def __init__(self, layout: Layout, seed: int) -> None:
        self.layout = layout
        self.store = Store()
        self.workloads = Workloads(self.store, random.Random(seed))
        self._churn_rng = random.Random(seed)
        self._timers = sched.scheduler()
        self._changes: queue.SimpleQueue[Change | None] = queue.SimpleQueue()
        self._is_closed = False

        self._populate()
        for resource in (NODE_CLAIMS, NODES, PODS):
            self.store.listeners[resource].append(self._changes.put)
        self.server = ApiServer(self.store)
        self.server.prices = price_table(layout.offerings)
        threading.Thread(target=self._run_controllers, daemon=True).start()

    def close(self) -> None:
        self._is_closed = True
        self._changes.put(None)
        self.server.close()

    def start_churn(self) -> None:
        self._timers.enter(0, 0, self._replace_random_pod)
        self._changes.put(None)

    def add_probe(self) -> Key:
        with self.store.lock:
            return self.workloads.add_pending_pod(PROBE)

    def add_burst(self) -> list[Key]:
        pods = []
        with self.store.lock:
            for app in self.layout.burst:
                self.workloads.add_app(app, age_s=0)
                for _ in range(app.replicas):
                    pods.append(self.workloads.add_pending_pod(app))
        return pods

    def have_nodes(self, pods: list[Key]) -> bool:
        with self.store.lock:
            return self.workloads.pending.keys().isdisjoint(pods)

    def edit_node_limit(self, nodes: int) -> None:
        """Changes the limit of the general NodePool."""
        key = Key("", GENERAL)
        with self.store.lock:
            annotations = self.store.objects[NODE_POOLS][key]["metadata"]["annotations"]
            limits = json.loads(annotations[karpenter.LIMITS_ANNOTATION]) | {"nodes": str(nodes)}
            patch = {"metadata": {"annotations": {karpenter.LIMITS_ANNOTATION: json.dumps(limits)}}}
            self.store.patch(NODE_POOLS, key, patch)

    def _populate(self) -> None:
        for name in ["default", "kube-system", *objects.OWN_NAMESPACES]:
            self.store.put(NAMESPACES, objects.namespace(name), AGE_S)
        for app in [*DAEMON_SETS, *self.layout.apps, PROBE]:
            self.workloads.add_app(app, AGE_S)

        self.store.put(EC2_NODE_CLASSES, karpenter.NODE_CLASS, AGE_S)
        pools = {}
        for name in self.layout.node_pools:
            pool = objects.node_pool(name, EC2_NODE_CLASSES, EC2_REQUIREMENTS, consolidate_after="0s")
            pools[name] = self.store.put(NODE_POOLS, karpenter.stopped(pool), AGE_S)

        for node in self.layout.nodes:
            offering = node.offerings[0]
            claim = karpenter.adopted(objects.node_claim(node, pools[node.group.node_pool]), offering)
            key = Key.of(self.store.put(NODE_CLAIMS, claim, AGE_S))
            karpenter.launch(self.store, key, offering, AGE_S)
            self._add_host(karpenter.register(self.store, key, AGE_S), offering)
            for app in node.pods:
                self.workloads.add_running_pod(app, node.name, AGE_S)
        for app in self.layout.apps:
            self.workloads.update_budget(app)

    def _add_host(self, node: Json, offering: Offering) -> None:
        name, pool = node["metadata"]["name"], node["metadata"]["labels"][objects.TEAM_KEY]
        self.workloads.scheduler.hosts[name] = Host(name, pool, offering)

    def _run_controllers(self) -> None:
        try:
            while not self._is_closed:
                with self.store.lock:
                    until_next_timer = self._timers.run(blocking=False)
                try:
                    change = self._changes.get(timeout=until_next_timer)
                except queue.Empty:
                    continue
                # None only wakes the thread.
                if change:
                    with self.store.lock:
                        self._react(change)
        except Exception as error:
            self.server.faults.append(repr(error))
            raise

    def _react(self, change: Change) -> None:
        key = Key.of(change.new)
        if change.resource == PODS and change.is_deletion:
            self.workloads.on_pod_deleted(change.new)
        elif change.resource == NODES and (host := self.workloads.scheduler.hosts.get(key.name)):
            host.read_taints(change.new)
            self.workloads.retry_pending_pods()
        elif change.resource == NODE_CLAIMS and (claim := self.store.get(NODE_CLAIMS, key)):
            if "deletionTimestamp" in claim["metadata"]:
                self._terminate(key)
            elif "status" not in claim:
                offering = karpenter.cheapest_allowed(claim, self.layout.offerings)
                karpenter.launch(self.store, key, offering)
                self._timers.enter(BOOT_S, 0, self._finish_boot, (key, offering))

    def _finish_boot(self, key: Key, offering: Offering) -> None:
        if self.store.get(NODE_CLAIMS, key):
            self._add_host(karpenter.register(self.store, key), offering)
            for app in DAEMON_SETS:
                self.workloads.add_running_pod(app, key.name)

    def _terminate(self, key: Key) -> None:
        if self.store.get(NODES, key):
            # The host stays with the scheduler, which still has to subtract the deleted pods from it.
            self.workloads.scheduler.hosts[key.name].is_closed = True
            self.store.patch(NODES, key, {"spec": {"unschedulable": True}})
            pods = self.store.objects[PODS]
            for pod in [pod for pod, manifest in pods.items() if manifest["spec"].get("nodeName") == key.name]:
                self.store.remove(PODS, pod)
            self.store.remove(NODES, key)
        self.store.remove(NODE_CLAIMS, key)

    def _replace_random_pod(self) -> None:
        """Deletes a pod, which its ReplicaSet replaces, and sets the timer for the next one."""
        rng, apps = self._churn_rng, self.layout.apps
        [app] = rng.choices(apps, [app.replicas for app in apps])
        pods = sorted(pod for pod in self.workloads.running[app.name] if self.store.get(PODS, pod))
        # Draw the same numbers whatever runs, so that every binary gets its deletions at the same times.
        position = rng.random()
        if pods:
            self.store.remove(PODS, pods[int(position * len(pods))])

        per_second = len(self.layout.nodes) * CHURN_PER_NODE_AND_DAY / 86400
        self._timers.enterabs(time.monotonic() + rng.expovariate(per_second), 0, self._replace_random_pod)
