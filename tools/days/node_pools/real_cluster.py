"""Fills a real control plane with a generated cluster. The real Karpenter launches its nodes, on a simulated cloud."""

import json
import queue
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import autoscalers
import manifests
from api import Json
from lab import Lab
from node_pools import objects, programs
from node_pools.catalogue import COMMON_REQUIREMENTS, Offering
from node_pools.layout import DAEMON_SETS, PROBE, App, Layout
from node_pools.resources import BUDGETS, KWOK_NODE_CLASSES, NAMESPACES, NODE_CLAIMS, NODE_POOLS, NODES, PODS, Resource
from outcome import Failure

# No node is this old during a run, so both autoscalers keep all nodes.
CONSOLIDATE_AFTER = "1h"
WRITERS = 4
KARPENTER_METRICS = "127.0.0.1:8080"


class RealCluster:
    def __init__(self, kube_lab: Path, controllers: Path, layout: Layout, directory: Path) -> None:
        self.layout = layout
        # The controller manager would create pods for each ReplicaSet before the generated ones exist.
        self.lab = Lab(kube_lab, directory, with_controllers=False)
        self.api = self.lab.api
        self.owners: dict[str, Json] = {}
        self._karpenter = controllers / "karpenter"
        self._errors: queue.SimpleQueue[Exception] = queue.SimpleQueue()

        self._instance_types = directory / "instance-types.json"
        self._instance_types.write_text(json.dumps(instance_types(layout.offerings)))
        autoscalers.install_karpenter(controllers, self.lab)

    def start_karpenter(self, batch_idle: str) -> None:
        """Returns once Karpenter knows all nodes."""
        environment = autoscalers.karpenter_environment(self.lab, self._instance_types)
        self.lab.start("Karpenter", [self._karpenter], environment | {"BATCH_IDLE_DURATION": batch_idle})
        synced = "karpenter_cluster_state_synced"
        self.wait_until("Karpenter to start", lambda: programs.metric(KARPENTER_METRICS, synced) == [1])

    def create_nodes(self) -> None:
        """Karpenter must be running."""
        for name in self.layout.node_pools:
            pool = objects.node_pool(name, KWOK_NODE_CLASSES, COMMON_REQUIREMENTS, CONSOLIDATE_AFTER)
            self.create(NODE_POOLS, pool)
        pools = self.by_name(NODE_POOLS)

        self.on_each_event(NODES, self._boot_node)
        for node in self.layout.nodes:
            self.create(NODE_CLAIMS, objects.node_claim(node, pools[node.group.node_pool]))
        self.wait_until("all nodes to register", lambda: self.all_claims_have("Registered"))

    def create_pods(self) -> None:
        for name in objects.OWN_NAMESPACES:
            self.create(NAMESPACES, objects.namespace(name))
        for app in [*DAEMON_SETS, *self.layout.apps]:
            self.create(objects.CONTROLLERS[app.kind], objects.controller(app))
        for app in self.layout.apps:
            self.create(BUDGETS, objects.budget(app))
        for resource in objects.CONTROLLERS.values():
            self.owners |= self.by_name(resource)

        # The pods are created on their nodes, because the scheduler would distribute them differently in each run.
        claims = self.by_name(NODE_CLAIMS)
        with ThreadPoolExecutor(WRITERS) as writers:
            created = [
                writers.submit(self._create_running_pod, app, f"{node.name}-{number}", claims[node.name])
                for node in self.layout.nodes
                for number, app in enumerate(node.pods)
            ]
        for future in created:
            future.result()

        # Only pods that are created from now on need a kubelet.
        self.on_each_event(PODS, self._start_pod, field_selector="status.phase=Pending")
        self.lab.start_controllers()
        self.wait_until("all nodes to be initialized", lambda: self.all_claims_have("Initialized"))
        self.wait_until("the budgets to count their pods", self._budgets_are_counted)

    def create_probe(self) -> None:
        """Adds a replica to the probe's ReplicaSet."""
        resource = objects.CONTROLLERS[PROBE.kind]
        existing = self.api.items(resource.path(PROBE.namespace))
        if existing:
            replicas = existing[0]["spec"]["replicas"] + 1
            self.api.patch(f"{resource.path(PROBE.namespace)}/{PROBE.name}", {"spec": {"replicas": replicas}})
        else:
            self.create(resource, objects.controller(PROBE))

    def create(self, resource: Resource, manifest: Json) -> None:
        self.api.create(resource.path(manifest["metadata"].get("namespace", "")), manifest)

    def by_name(self, resource: Resource) -> dict[str, Json]:
        return {manifest["metadata"]["name"]: manifest for manifest in self.api.items(resource.path())}

    def all_claims_have(self, condition: str) -> bool:
        return all(condition_status(claim, condition) == "True" for claim in self.api.items(NODE_CLAIMS.path()))

    def on_each_event(self, resource: Resource, handle: Callable[[Json], None], field_selector: str = "") -> None:
        """Calls `handle` in a new thread, for each object that exists, is created or is changed."""

        def watch() -> None:
            try:
                for event in self.api.watch(resource.path(), field_selector):
                    if event["type"] != "DELETED":
                        handle(event["object"])
            except Exception as error:
                self._errors.put(error)

        threading.Thread(target=watch, daemon=True).start()

    def wait_until(self, what: str, is_done: Callable[[], object], interval_s: float = 1) -> None:
        programs.wait_until(what, is_done, self.check, interval_s)

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)
        self.check()

    def check(self) -> None:
        self.lab.check()
        if not self._errors.empty():
            raise Failure(f"a watch has failed: {self._errors.get()!r}")

    def _create_running_pod(self, app: App, suffix: str, claim: Json) -> None:
        pod = objects.pod(app, f"{app.name}-{suffix}", self.owners[app.name], claim["status"]["nodeName"])
        self.create(PODS, pod)
        self._start_pod(pod)

    def _start_pod(self, pod: Json) -> None:
        metadata = pod["metadata"]
        if pod["spec"].get("nodeName"):
            self.api.patch(f"{PODS.path(metadata['namespace'])}/{metadata['name']}/status", manifests.RUNNING)

    def _boot_node(self, node: Json) -> None:
        if condition_status(node, "Ready") != "True":
            self.api.patch(f"{NODES.path()}/{node['metadata']['name']}/status", manifests.BOOTED)

    def _budgets_are_counted(self) -> bool:
        return all(budget["status"].get("disruptionsAllowed") for budget in self.api.items(BUDGETS.path()))


def condition_status(manifest: Json, condition: str) -> str | None:
    conditions = manifest.get("status", {}).get("conditions", [])
    return next((own["status"] for own in conditions if own["type"] == condition), None)


def instance_types(offerings: list[Offering]) -> list[Json]:
    """The offerings in the format of Karpenter's simulated cloud."""
    by_type: dict[str, list[Offering]] = defaultdict(list)
    for offering in offerings:
        by_type[offering.instance_type].append(offering)

    types = []
    for name, own in by_type.items():
        priced = [autoscalers.kwok_offering(offering.price, offering.capacity_type, offering.zone) for offering in own]
        resources = own[0].allocatable() | autoscalers.kwok_capacity(own[0].shape).quantities()
        types.append(autoscalers.kwok_instance_type(name, resources, priced))
    return types
