"""Web apps that are set up as docs/guides/moves.md asks, and a client that counts their failed requests."""

import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException

from cluster import Failure, Object, get, is_ready, kubectl, wait_until

SERVICES = {"lone": "10.96.1.1", "pair": "10.96.1.2"}
REQUESTS_PER_SECOND = 5
# The server starts late and exits at once on SIGTERM, so it depends on both the probe and the `preStop` delay.
SERVER = {
    "command": ["sh", "-c", "trap exit TERM; sleep 5; httpd -f -p 8080 -h /etc & wait"],
    "resources": {"requests": {"cpu": "200m", "memory": "32Mi"}},
    "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 3, "timeoutSeconds": 5},
    "lifecycle": {"preStop": {"sleep": {"seconds": 10}}},
}


def create_ballast(replicas: int) -> None:
    """Each of these pods needs a large node, and keeps it."""
    container = {"command": ["sh", "-c", "trap exit TERM; sleep 1d & wait"]}
    resources: Object = {"resources": {"requests": {"memory": "600Mi"}}}
    _create_deployment("ballast", replicas, container | resources, {"ostler.dev/do-not-disrupt": "true"})


def create_web_apps() -> None:
    _create_deployment("lone", 1, SERVER, {"ostler.dev/surge": "true"})
    _create_deployment("pair", 2, SERVER, {})
    kubectl("create", "poddisruptionbudget", "pair", "--selector=app=pair", "--max-unavailable=1")
    for app, address in SERVICES.items():
        kubectl("create", "service", "clusterip", app, f"--clusterip={address}", "--tcp=80:8080")


def ready_pods(app: str) -> list[Object]:
    return [pod for pod in get("pods", f"--selector=app={app}") if is_ready(pod)]


def wait_until_serving() -> None:
    wait_until("all replicas are ready", lambda: [len(ready_pods(app)) for app in SERVICES] == [1, 2])
    wait_until("the Services answer", lambda: not any(_error_of_request(app) for app in SERVICES))


@contextmanager
def no_failed_request() -> Iterator[None]:
    """Sends requests to both Services while the block runs, each on a new connection."""
    requests: list[Future[str | None]] = []
    over = threading.Event()

    def send() -> None:
        with ThreadPoolExecutor(64) as clients:
            while not over.wait(1 / REQUESTS_PER_SECOND):
                requests.extend(clients.submit(_error_of_request, app) for app in SERVICES)

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield
        wait_until_serving()
    finally:
        over.set()
        sender.join()

    errors = [error for request in requests if (error := request.result())]
    print(f"       {len(errors)} of {len(requests)} requests failed", flush=True)
    if errors:
        raise Failure("requests failed:\n" + "\n".join(errors[:20]))


def _error_of_request(app: str) -> str | None:
    began = time.strftime("%T")
    try:
        with closing(HTTPConnection(SERVICES[app], timeout=5)) as connection:
            connection.request("GET", "/hostname")
            answer = connection.getresponse().read().decode()
    except (OSError, HTTPException) as error:
        return f"{began} {app}: {error}"
    return None if answer.startswith(app) else f"{began} {app}: answered {answer!r}"


def _create_deployment(name: str, replicas: int, container: Object, annotations: dict[str, str]) -> None:
    template = {
        "metadata": {"labels": {"app": name}, "annotations": annotations},
        "spec": {
            "automountServiceAccountToken": False,
            "nodeSelector": {"team": "web"},
            "tolerations": [{"key": "team", "value": "web"}],
            "containers": [{"name": name, "image": "localhost/busybox:1"} | container],
        },
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}
    kubectl("create", "--validate=false", "--filename=-", stdin=json.dumps(deployment))
