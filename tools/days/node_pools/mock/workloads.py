"""The controllers of pods: those of ReplicaSets, DaemonSets and budgets, the scheduler, and the kubelets."""

import itertools
import math
import random
from collections import defaultdict

import manifests
from api import Json
from node_pools import objects
from node_pools.layout import App
from node_pools.mock.scheduler import Scheduler
from node_pools.mock.store import Key, Store, merged
from node_pools.resources import BUDGETS, PODS, REPLICA_SETS

UNSCHEDULABLE = {"status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}}


class Workloads:
    """Callers hold the store's lock."""

    def __init__(self, store: Store, rng: random.Random) -> None:
        self.store = store
        self.scheduler = Scheduler(rng)
        self.pending: dict[Key, App] = {}
        # The pods that have a node, by the name of their app.
        self.running: dict[str, set[Key]] = defaultdict(set)
        self._apps: dict[str, App] = {}
        self._owners: dict[str, Json] = {}
        self._numbers = itertools.count()

    def add_app(self, app: App, age_s: float) -> None:
        self._apps[app.name] = app
        self._owners[app.name] = self.store.put(objects.CONTROLLERS[app.kind], objects.controller(app), age_s)

    def add_running_pod(self, app: App, node_name: str, age_s: float = 0) -> None:
        pod = self.store.put(PODS, self._new_pod(app, node_name) | manifests.RUNNING, age_s)
        self._count_bound(app, Key.of(pod), node_name)

    def add_pending_pod(self, app: App) -> Key:
        key = Key.of(self.store.put(PODS, self._new_pod(app) | {"status": {"phase": "Pending"}}))
        self.pending[key] = app
        self._schedule(key, app)
        return key

    def retry_pending_pods(self) -> None:
        # If one pod fits nowhere, neither do the other pods of its app.
        stuck: set[App] = set()
        for key, app in list(self.pending.items()):
            if app not in stuck:
                self._schedule(key, app)
            if key in self.pending:
                stuck.add(app)

    def on_pod_deleted(self, pod: Json) -> None:
        key, app = Key.of(pod), self._apps[pod["metadata"]["labels"]["app"]]
        self.pending.pop(key, None)
        if key in self.running[app.name]:
            self.running[app.name].remove(key)
            self.scheduler.count_pod(app, pod["spec"]["nodeName"], -1)
        if app.kind == REPLICA_SETS.kind:
            self.update_budget(app)
            self.add_pending_pod(app)

    def update_budget(self, app: App) -> None:
        # Only an app with several replicas has a budget, which allows a quarter of them to be unavailable.
        if app.replicas == 1:
            return
        healthy, desired = len(self.running[app.name]), app.replicas - math.ceil(app.replicas / 4)
        status = {
            "observedGeneration": 1,
            "expectedPods": app.replicas,
            "currentHealthy": healthy,
            "desiredHealthy": desired,
            "disruptionsAllowed": max(0, healthy - desired),
        }
        self.store.put(BUDGETS, objects.budget(app) | {"status": status})

    def _new_pod(self, app: App, node_name: str = "") -> Json:
        return objects.pod(app, f"{app.name}-{next(self._numbers):x}", self._owners[app.name], node_name)

    def _schedule(self, key: Key, app: App) -> None:
        # The pod may have been deleted since it became pending.
        if not (pod := self.store.get(PODS, key)):
            return
        host = self.scheduler.choose(app)
        if host is None:
            self.store.put(PODS, merged(pod, UNSCHEDULABLE))
            return

        self.store.put(PODS, merged(pod, {"spec": {"nodeName": host.name}} | manifests.RUNNING))
        del self.pending[key]
        self._count_bound(app, key, host.name)
        self.update_budget(app)

    def _count_bound(self, app: App, key: Key, node_name: str) -> None:
        self.running[app.name].add(key)
        self.scheduler.count_pod(app, node_name, 1)
