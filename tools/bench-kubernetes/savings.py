"""Measures `ostler savings` for a scenario of generate.py, which a scripted API server shows as a cluster."""

import argparse
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]

GOAL_SECONDS = 30
GOAL_MB = 500
CREATED = "2026-01-05T09:00:00Z"
# These API groups are optional, and the cluster does not have them.
ABSENT = ("autoscaling.x-k8s.io", "resource.k8s.io", "scheduling.k8s.io/v1alpha", "scheduling.k8s.io/v1beta")
VERSION = (
    "major",
    "minor",
    "gitVersion",
    "gitCommit",
    "gitTreeState",
    "buildDate",
    "goVersion",
    "compiler",
    "platform",
)


def metadata(name: str, **more: Any) -> Json:
    return {"name": name, "uid": f"uid-{name}", "resourceVersion": "1", "creationTimestamp": CREATED, **more}


def node(scenario: Json, number: int) -> Json:
    own = scenario["nodes"][number]
    facts = scenario["types"][own["type"]] | own
    amounts = {"cpu": f"{facts['cpu_m']}m", "memory": f"{facts['mem_mi']}Mi", "pods": str(facts["pods"])}
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": CREATED}
    return {
        "metadata": metadata(own["name"], labels=facts["labels"] | {"kubernetes.io/hostname": own["name"]}),
        "spec": {"providerID": f"bench://{own['name']}", "taints": facts["taints"]},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": [ready]},
    }


def pod(scenario: Json, number: int) -> Json:
    app, host = scenario["apps"][scenario["pods"][number][0]], scenario["pods"][number][1]
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app["name"], "uid": app["name"], "controller": True}
    requests = {"cpu": f"{app['cpu_m']}m", "memory": f"{app['mem_mi']}Mi"}
    name = f"{app['name']}-{number}"
    return {
        "metadata": metadata(name, namespace="default", labels=app["labels"], ownerReferences=[owner]),
        "spec": {
            "nodeName": scenario["nodes"][host]["name"],
            "schedulerName": "default-scheduler",
            "nodeSelector": app["node_selector"],
            "tolerations": app["tolerations"],
            "containers": [{"name": "main", "resources": {"requests": requests}}],
        },
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }


def page(scenario: Json, path: str, query: dict[str, str]) -> Json:
    count, make = {
        "/api/v1/nodes": (len(scenario["nodes"]), node),
        "/api/v1/pods": (len(scenario["pods"]), pod),
    }.get(path, (0, node))
    first = int(query.get("continue") or 0)
    end = min(count, first + int(query.get("limit", count)))
    items = [make(scenario, number) for number in range(first, end)]
    if path == "/api/v1/namespaces":
        items = [{"metadata": metadata(name)} for name in ("default", "kube-system")]
    return {"metadata": {"resourceVersion": "1", "continue": str(end) if end < count else ""}, "items": items}


def serve(scenario: Json) -> ThreadingHTTPServer:
    class Handler(BaseHTTPRequestHandler):
        def handle(self) -> None:
            # Ostler hangs up as soon as it has seen the cluster.
            with contextlib.suppress(ConnectionError):
                super().handle()

        def do_GET(self) -> None:
            url = urllib.parse.urlsplit(self.path)
            query = dict(urllib.parse.parse_qsl(url.query))
            if any(group in url.path for group in ABSENT):
                self.answer(404, {"kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound"})
            elif query.get("watch") == "true":
                # Nothing changes, so a watch stays silent until the client closes it.
                self.send_response(200)
                self.end_headers()
                self.rfile.read()
            elif url.path == "/version":
                self.answer(200, dict.fromkeys(VERSION, "1"))
            else:
                self.answer(200, page(scenario, url.path, query))

        def answer(self, status: int, body: Json) -> None:
            text = json.dumps(body).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    class Server(ThreadingHTTPServer):
        # Ostler asks for all kinds of objects at once.
        request_queue_size = 64

    server = Server(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def measure(ostler: str, path: pathlib.Path, folder: pathlib.Path) -> bool:
    """Prints one line, and returns whether the estimate settled within the goals."""
    scenario = json.loads(path.read_text())
    server = serve(scenario)
    kubeconfig = {
        "current-context": "bench",
        "clusters": [{"name": "bench", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "users": [{"name": "bench", "user": {}}],
    }
    (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
    (folder / "prices.txt").write_text("".join(f"{one['name']} {one['price']}\n" for one in scenario["types"]))
    arguments = ["--json", "--kubeconfig", str(folder / "kubeconfig"), "--prices", str(folder / "prices.txt")]
    # The limit counts wall time, which other work on the machine stretches. The goal is checked in CPU time.
    arguments += ["--time-limit", "10min"]
    begun = time.monotonic()
    with subprocess.Popen([ostler, "savings", *arguments], stdout=subprocess.PIPE) as child:
        assert child.stdout
        output = child.stdout.read()
        _, status, usage = os.wait4(child.pid, 0)
    seconds = time.monotonic() - begun
    server.shutdown()
    if status != 0:
        print(f"ostler savings failed with status {os.waitstatus_to_exitcode(status)}")
        return False
    result = json.loads(output)
    cpu = usage.ru_utime + usage.ru_stime
    megabytes = usage.ru_maxrss * (1 if sys.platform == "darwin" else 1024) / 1e6
    now, then = result["now"], result["ostler"]
    print(
        f"ostler savings for {scenario['name']}: {now['price']:.2f} for {now['nodes']} nodes to {then['price']:.2f} for"
        f" {then['nodes']}, {'settled' if result['settled'] else 'NOT SETTLED'} in {seconds:.1f} s, CPU {cpu:.1f} s,"
        f" peak {megabytes:.0f} MB (goal: {GOAL_SECONDS} s, {GOAL_MB} MB)",
        flush=True,
    )
    return bool(result["settled"]) and cpu <= GOAL_SECONDS and megabytes <= GOAL_MB


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler")
    parser.add_argument("scenario", type=pathlib.Path)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        sys.exit(0 if measure(given.ostler, given.scenario, pathlib.Path(folder)) else 1)


if __name__ == "__main__":
    main()
