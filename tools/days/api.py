"""A small client for the Kubernetes API."""

import contextlib
import http.client
import json
import ssl
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from outcome import Failure

Json = dict[str, Any]

ADDRESS = "127.0.0.1:6443"
# Real seconds to wait for something that must happen, even on a busy machine.
PATIENCE_S = 300


class Api:
    """Each thread has a connection of its own."""

    def __init__(self, certificate: Path, token: str) -> None:
        self.tls = ssl.create_default_context(cafile=certificate)
        self.headers = {"Authorization": f"Bearer {token}"}
        self.local = threading.local()

    def send(self, method: str, path: str, body: bytes, content_type: str) -> bool:
        """Returns whether the path exists."""
        # The server closes idle connections.
        if time.monotonic() > getattr(self.local, "fresh_until", 0):
            self.local.connection = http.client.HTTPSConnection(ADDRESS, context=self.tls, timeout=PATIENCE_S)
        self.local.connection.request(method, path, body, self.headers | {"Content-Type": content_type})
        answer: http.client.HTTPResponse = self.local.connection.getresponse()
        text = answer.read()
        self.local.fresh_until = time.monotonic() + 30
        if answer.status >= 300 and answer.status != 404:
            raise Failure(f"{method} {path}: {answer.status} {text[:500]!r}")
        return answer.status != 404

    def create(self, path: str, body: Json) -> None:
        """Waits until the kind is served, since its definition may be new."""
        deadline = time.monotonic() + PATIENCE_S
        while not self.send("POST", path, json.dumps(body).encode(), "application/json"):
            if time.monotonic() > deadline:
                raise Failure(f"the API server does not serve {path}")
            time.sleep(1)

    def patch(self, path: str, body: Json) -> None:
        """Does nothing if the object is gone."""
        self.send("PATCH", path, json.dumps(body).encode(), "application/strategic-merge-patch+json")

    def items(self, path: str) -> list[Json]:
        connection = http.client.HTTPSConnection(ADDRESS, context=self.tls, timeout=PATIENCE_S)
        with contextlib.closing(connection):
            connection.request("GET", path, headers=self.headers)
            items: list[Json] = json.load(connection.getresponse())["items"]
        return items

    def watch(self, path: str, field_selector: str = "") -> Iterator[Json]:
        """Yields every change. A busy server ends watches, so each continues where the last one ended."""
        # Start from the server's cache. With an older etcd, waiting for the newest version can time out.
        version = "0"
        while True:
            connection = http.client.HTTPSConnection(ADDRESS, context=self.tls)
            query = urlencode({"watch": 1, "resourceVersion": version, "fieldSelector": field_selector})
            connection.request("GET", f"{path}?{query}", headers=self.headers)
            for line in connection.getresponse():
                event = json.loads(line)
                if event.get("type", "ERROR") == "ERROR":
                    raise Failure(f"the watch of {path} failed: {event}")
                version = event["object"]["metadata"]["resourceVersion"]
                yield event
