"""The cluster that the manual's transcripts show: five nodes of Karpenter, behind a mock of the API server.

The mock stores, lists and watches objects, and an evicted pod stops at once. It has no scheduler and no controller, so
only Ostler changes anything.
"""

import copy
import json
import re
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlparse

type Object = dict[str, Any]

KINDS = {
    "v1": {"namespaces": "Namespace", "nodes": "Node", "pods": "Pod"},
    "policy/v1": {"poddisruptionbudgets": "PodDisruptionBudget"},
    "karpenter.sh/v1": {"nodepools": "NodePool", "nodeclaims": "NodeClaim"},
    "karpenter.k8s.aws/v1": {"ec2nodeclasses": "EC2NodeClass"},
}
PATH = re.compile(r"/apis?/(?P<version>v1|[^/]+/[^/]+)(?:/namespaces/[^/]+(?=/))?/?(?P<plural>[^/]*)/?(?P<name>[^/]*)")
NODE_CLASS = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}


def merge_patch(old: Any, patch: Any) -> Any:
    """Applies a JSON merge patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(old) if isinstance(old, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = merge_patch(merged.get(key), value)
    return merged


def is_selected(item: Object, query: dict[str, str]) -> bool:
    """Supports the selectors `KEY`, `!KEY`, `KEY=VALUE` and `KEY!=VALUE`."""
    for selector in ("labelSelector", "fieldSelector"):
        for term in filter(None, query.get(selector, "").split(",")):
            key, _, wanted = term.replace("!", "").partition("=")
            value: Any = item
            for step in ("metadata", "labels", key) if selector == "labelSelector" else key.split("."):
                value = (value or {}).get(step)
            matches = value == wanted if "=" in term else value is not None
            if matches == ("!" in term):
                return False
    return True


def status(code: int, reason: str) -> tuple[int, Object]:
    return code, {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reason}


class ApiServer(ThreadingHTTPServer):
    # Ostler opens a connection for each kind of object at once.
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[tuple[str, str], Object] = {}
        # Every write, with the plural of its kind. A resource version is a position in this list.
        self.events: list[tuple[str, Object]] = []
        self.changed = threading.Condition()
        self.is_closed = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        with self.changed:
            self.is_closed = True
            self.changed.notify_all()
        self.shutdown()
        self.server_close()

    def kubeconfig(self) -> str:
        return json.dumps(
            {
                "current-context": "prod",
                "contexts": [{"name": "prod", "context": {"cluster": "prod", "user": "admin"}}],
                "clusters": [{"name": "prod", "cluster": {"server": f"http://127.0.0.1:{self.server_port}"}}],
                "users": [{"name": "admin", "user": {}}],
            }
        )

    def put(self, plural: str, item: Object) -> Object:
        with self.changed:
            item = copy.deepcopy(item)
            metadata = item["metadata"]
            metadata.setdefault("uid", f"uid-{metadata['name']}")
            metadata.setdefault("creationTimestamp", two_days_ago())
            metadata["resourceVersion"] = str(len(self.events) + 1)
            for version, kinds in KINDS.items():
                if plural in kinds:
                    item |= {"apiVersion": version, "kind": kinds[plural]}

            key = (plural, metadata["name"])
            self.events.append((plural, {"type": "MODIFIED" if key in self.objects else "ADDED", "object": item}))
            self.objects[key] = item
            self.changed.notify_all()
            return item

    def evict(self, name: str) -> tuple[int, Object]:
        item = self.objects.pop(("pods", name), None)
        if item is None:
            return status(404, "NotFound")
        last_state = merge_patch(item, {"metadata": {"resourceVersion": str(len(self.events) + 1)}})
        self.events.append(("pods", {"type": "DELETED", "object": last_state}))
        self.changed.notify_all()
        return 201, {"apiVersion": "v1", "kind": "Status", "status": "Success", "code": 201}

    def watch(self, plural: str, query: dict[str, str]) -> Iterator[Object]:
        position = int(query.get("resourceVersion") or 0)
        ends_at = time.monotonic() + int(query.get("timeoutSeconds", 1800))
        while True:
            with self.changed:
                while position >= len(self.events) and not self.is_closed and time.monotonic() < ends_at:
                    self.changed.wait(ends_at - time.monotonic())
                if self.is_closed or position >= len(self.events):
                    return
                kind, event = self.events[position]
            position += 1
            if kind == plural and is_selected(event["object"], query):
                yield event

    def answer(self, method: str, path: str, query: dict[str, str], body: Object) -> tuple[int, Object]:
        if path == "/version":
            unused = ["gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform"]
            return 200, {"major": "1", "minor": "37", "gitVersion": "v1.37.0", **dict.fromkeys(unused, "")}
        if path == "/apis":
            return 200, {"groups": [api_group(version) for version in KINDS if "/" in version]}

        found = PATH.match(path)
        if not found:
            return status(404, "NotFound")
        version, plural, name = found.groups()
        if not plural:
            return api_resources(version)
        if plural == "selfsubjectaccessreviews":
            return 201, body | {"status": {"allowed": True}}

        if method == "GET" and not name:
            items = [item for (kind, _), item in self.objects.items() if kind == plural and is_selected(item, query)]
            return 200, {"metadata": {"resourceVersion": str(len(self.events))}, "items": items}
        if method == "POST" and path.endswith("/eviction") and "dryRun" not in query:
            return self.evict(name)
        if method == "POST":
            body["metadata"].setdefault("name", f"generated-{len(self.events)}")
            return 201, body if "dryRun" in query else self.put(plural, body)

        old = self.objects.get((plural, name))
        if old is None:
            # A server-side apply creates the object.
            return (201, self.put(plural, body)) if "kind" in body else status(404, "NotFound")
        if method == "GET" or "dryRun" in query:
            return 200, old
        if body.get("metadata", {}).get("resourceVersion") not in (None, old["metadata"]["resourceVersion"]):
            return status(409, "Conflict")
        return 200, self.put(plural, body if method == "PUT" else merge_patch(old, body))


class Handler(BaseHTTPRequestHandler):
    server: ApiServer

    def respond(self) -> None:
        url = urlparse(self.path)
        query = dict(parse_qsl(url.query))
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        if "watch" in query:
            code, replies = 200, self.server.watch(url.path.rpartition("/")[2], query)
        else:
            with self.server.changed:
                code, reply = self.server.answer(self.command, url.path, query, body)
            replies = iter([reply])

        try:
            self.send_response(code)
            self.end_headers()
            for reply in replies:
                self.wfile.write(json.dumps(reply).encode() + b"\n")
        except ConnectionError:
            pass  # The command has ended.

    do_GET = do_POST = do_PUT = do_PATCH = respond

    def log_message(self, format: str, *args: Any) -> None:
        pass


def api_group(version: str) -> Object:
    name, _, number = version.partition("/")
    preferred = {"groupVersion": version, "version": number}
    return {"name": name, "versions": [preferred], "preferredVersion": preferred}


def api_resources(version: str) -> tuple[int, Object]:
    if version not in KINDS:
        return status(404, "NotFound")
    resources = [
        {"name": plural, "singularName": "", "kind": kind, "namespaced": plural.startswith("pod"), "verbs": ["list"]}
        for plural, kind in KINDS[version].items()
    ]
    return 200, {"groupVersion": version, "resources": resources}


def two_days_ago() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 2 * 86400))


def conditions(*names: str) -> list[Object]:
    return [{"type": name, "status": "True", "lastTransitionTime": two_days_ago()} for name in names]


def owned_by(version: str, kind: str, name: str) -> list[Object]:
    return [{"apiVersion": version, "kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}]


def add_node_pool(server: ApiServer, name: str) -> None:
    """The NodePool of docs/getting-started/eks.md, with the defaults that Karpenter's CRD adds."""
    requirements = [
        {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]},
        {"key": "karpenter.k8s.aws/instance-category", "operator": "In", "values": ["c", "m"]},
        {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["spot", "on-demand"]},
        {"key": "karpenter.k8s.aws/instance-generation", "operator": "Gt", "values": ["2"]},
    ]
    spec = {
        "limits": {"cpu": 100},
        "disruption": {
            "consolidateAfter": "10m",
            "consolidationPolicy": "WhenEmptyOrUnderutilized",
            "budgets": [{"nodes": "10%"}],
        },
        "template": {"spec": {"nodeClassRef": NODE_CLASS, "requirements": requirements, "expireAfter": "720h"}},
    }
    server.put("nodepools", {"metadata": {"name": name}, "spec": spec, "status": {"conditions": conditions("Ready")}})


def add_node(server: ApiServer, name: str, node_pool: str, other_labels: Object | None = None) -> None:
    """A node and its NodeClaim. It is an `m6i.xlarge`, unless `other_labels` name another type of that size."""
    labels = {
        "karpenter.sh/nodepool": node_pool,
        "karpenter.sh/capacity-type": "on-demand",
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "node.kubernetes.io/instance-type": "m6i.xlarge",
        "topology.kubernetes.io/zone": "us-east-1a",
    } | (other_labels or {})
    provider_id = f"aws:///us-east-1a/i-{name}"
    size = {"cpu": "3920m", "memory": "14Gi", "pods": "58", "ephemeral-storage": "17Gi"}
    node = {
        "metadata": {"name": name, "labels": labels | {"kubernetes.io/hostname": name}},
        "spec": {"providerID": provider_id},
        "status": {"allocatable": size, "capacity": size, "conditions": conditions("Ready")},
    }
    claim = {
        "metadata": {
            "name": f"{node_pool}-{name.removeprefix('ip-10-0-1-')}",
            "labels": labels,
            "ownerReferences": owned_by("karpenter.sh/v1", "NodePool", node_pool),
        },
        "spec": server.objects["nodepools", node_pool]["spec"]["template"]["spec"],
        "status": {
            "nodeName": name,
            "providerID": provider_id,
            "conditions": conditions("Launched", "Registered", "Initialized", "Ready"),
        },
    }
    server.put("nodes", node)
    server.put("nodeclaims", claim)


def pod(name: str, node_pool: str, cpu: int) -> Object:
    """A pending pod of a Deployment, with 3 GiB for each core."""
    app = name.partition("-")[0]
    requests = {"cpu": str(cpu), "memory": f"{3 * cpu}Gi"}
    return {
        "metadata": {"name": name, "namespace": "shop", "ownerReferences": owned_by("apps/v1", "ReplicaSet", app)},
        "spec": {
            "nodeSelector": {"karpenter.sh/nodepool": node_pool},
            "restartPolicy": "Always",
            "containers": [{"name": app, "resources": {"requests": requests}}],
        },
        "status": {
            "phase": "Pending",
            "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}],
        },
    }


def add_running_pod(server: ApiServer, name: str, node: str, cpu: int, patch: Object | None = None) -> None:
    node_pool = server.objects["nodes", node]["metadata"]["labels"]["karpenter.sh/nodepool"]
    running = {"spec": {"nodeName": node}, "status": {"phase": "Running", "conditions": conditions("Ready")}}
    server.put("pods", merge_patch(merge_patch(pod(name, node_pool, cpu), running), patch or {}))


def add_pending_pod(server: ApiServer) -> None:
    """A pod that gets no node, because it needs an architecture that its NodePool does not allow."""
    on_arm = {"spec": {"nodeSelector": {"kubernetes.io/arch": "arm64"}}}
    server.put("pods", merge_patch(pod("search-0", "general", 2), on_arm))


def start_with_pending_pods() -> ApiServer:
    """A cluster without nodes, in which a pod of 6 cores and one of 64 are pending."""
    server = start_without_nodes()
    for name, cpu in (("web-0", 6), ("huge-0", 64)):
        server.put("pods", merge_patch(pod(name, "general", cpu), {"spec": {"nodeSelector": None}}))
    return server


def start_without_nodes() -> ApiServer:
    """A cluster that has only namespaces and a node class."""
    server = ApiServer()
    for namespace in ("kube-system", "default", "shop"):
        server.put("namespaces", {"metadata": {"name": namespace}})
    node_class_status = {"conditions": conditions("Ready"), "subnets": [{"id": "subnet-1", "zone": "us-east-1a"}]}
    server.put("ec2nodeclasses", {"metadata": {"name": "default"}, "spec": {}, "status": node_class_status})
    return server


def start() -> ApiServer:
    """`general` has one node too many, and one that a pod keeps. `batch` runs two Jobs."""
    server = start_without_nodes()
    add_node_pool(server, "general")
    add_node_pool(server, "batch")
    for number in (11, 12, 13):
        add_node(server, f"ip-10-0-1-{number}", "general")
    for number in (14, 15):
        add_node(server, f"ip-10-0-1-{number}", "batch")

    protected = {"metadata": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}}
    job = {"metadata": {"ownerReferences": owned_by("batch/v1", "Job", "import")}, "spec": {"restartPolicy": "Never"}}
    add_running_pod(server, "cache-0", "ip-10-0-1-11", 1, protected)
    add_running_pod(server, "api-0", "ip-10-0-1-12", 2)
    add_running_pod(server, "web-0", "ip-10-0-1-12", 1)
    add_running_pod(server, "web-1", "ip-10-0-1-13", 1)
    add_running_pod(server, "import-0", "ip-10-0-1-14", 3, job)
    add_running_pod(server, "import-1", "ip-10-0-1-15", 3, job)
    return server
