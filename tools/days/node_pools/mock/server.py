"""The HTTP server of the mock: discovery, the routes of resources, a table of prices, and a count of the bytes."""

import contextlib
import json
import re
import sys
import threading
from collections import Counter
from collections.abc import Generator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from api import Json
from node_pools.mock.reads import Reads
from node_pools.mock.requests import Refusal, Request, status
from node_pools.mock.store import Key, Store, encode
from node_pools.mock.writes import Writes
from node_pools.resources import SERVED

PRICES_PATH = "/prices"
ROUTE = re.compile(
    r"/(?:api/(?=v1)|apis/)(?P<api_version>v1|[^/]+/[^/]+)(?:/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<plural>[^/]+)(?:/(?P<name>[^/]+))?(?:/(?P<subresource>[^/]+))?"
)
VERBS = ["create", "delete", "get", "list", "patch", "update", "watch"]


@dataclass
class Traffic:
    """The requests of clients, and the bytes in the bodies that they have read and written, by resource."""

    requests: Counter[str] = field(default_factory=Counter)
    read: Counter[str] = field(default_factory=Counter)
    written: Counter[str] = field(default_factory=Counter)

    def __sub__(self, earlier: Traffic) -> Traffic:
        return Traffic(self.requests - earlier.requests, self.read - earlier.read, self.written - earlier.written)


class ApiServer(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, store: Store) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.reads, self.writes = Reads(store), Writes(store)
        self.prices = ""
        # What the mock has failed at. Any entry makes a measurement worthless.
        self.faults: list[str] = []
        self._documents = discovery_documents()
        self._traffic = Traffic()
        self._traffic_lock = threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def traffic(self) -> Traffic:
        """A copy of the counts since the start."""
        with self._traffic_lock:
            return self._traffic - Traffic()

    def count(self, resource: str, requests: int = 0, read: int = 0, written: int = 0) -> None:
        with self._traffic_lock:
            self._traffic.requests[resource] += requests
            self._traffic.read[resource] += read
            self._traffic.written[resource] += written

    def document(self, path: str) -> Json | None:
        return self._documents.get(path.rstrip("/"))

    def handle_error(self, request: object, client_address: object) -> None:
        # A client may hang up at any time.
        if not isinstance(sys.exception(), ConnectionError):
            self.faults.append(repr(sys.exception()))


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: ApiServer
    # What the bytes of the current request count for.
    account = ""

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == PRICES_PATH:
            self.account = "prices"
            self.send_body(200, self.server.prices.encode(), "text/plain")
            return

        request = self.parse(body)
        self.account = request.resource.plural if request else "discovery"
        self.server.count(self.account, requests=1, written=len(body))
        if request is None:
            document = self.server.document(urlsplit(self.path).path)
            self.send_json(200 if document else 404, document or status(404, "NotFound"))
            return

        try:
            if request.method != "GET":
                written = self.server.writes.write(request)
                self.send_json(written.code, request.view(written.manifest))
            elif request.key.name:
                self.send_json(200, self.server.reads.get(request))
            elif request.query.get("watch") in ("1", "true"):
                self.send_stream(self.server.reads.watch(request))
            else:
                self.send_json(200, self.server.reads.page(request))
        except Refusal as refusal:
            self.send_json(refusal.status["code"], refusal.status)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer

    def parse(self, body: bytes) -> Request | None:
        """None if the path is not that of a served resource."""
        url = urlsplit(self.path)
        if not (route := ROUTE.fullmatch(url.path)):
            return None
        for resource in SERVED:
            if resource.api_version == route["api_version"] and resource.plural == route["plural"]:
                return Request(
                    self.command,
                    resource,
                    Key(route["namespace"] or "", route["name"] or ""),
                    route["subresource"] or "",
                    dict(parse_qsl(url.query)),
                    self.headers.get("Content-Type", ""),
                    json.loads(body or "{}"),
                    wants_metadata="as=PartialObjectMetadata" in self.headers.get("Accept", ""),
                )
        return None

    def send_json(self, code: int, value: Json) -> None:
        self.send_body(code, encode(value), "application/json")

    def send_body(self, code: int, body: bytes, content_type: str) -> None:
        self.server.count(self.account, read=len(body))
        self.send_response(code)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def send_stream(self, lines: Generator[bytes]) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        with contextlib.closing(lines):
            for line in lines:
                self.server.count(self.account, read=len(line))
                self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
        self.wfile.write(b"0\r\n\r\n")

    def log_message(self, format: str, *args: object) -> None:
        pass


def discovery_documents() -> dict[str, Json]:
    """What the server says about itself, by path."""
    details = ["gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform"]
    documents: dict[str, Json] = {
        "/version": {"major": "1", "minor": "37", "gitVersion": "v1.37.0"} | dict.fromkeys(details, ""),
        "/api": {"versions": ["v1"], "serverAddressByClientCIDRs": []},
    }
    groups = {}
    for resource in SERVED:
        group, _, version = resource.api_version.rpartition("/")
        if group:
            only = {"groupVersion": resource.api_version, "version": version}
            groups[group] = {"name": group, "versions": [only], "preferredVersion": only}

        path = resource.path().rpartition("/")[0]
        listed = documents.setdefault(path, {"groupVersion": resource.api_version, "resources": []})
        names = {"name": resource.plural, "singularName": resource.kind.lower(), "kind": resource.kind}
        listed["resources"].append(names | {"namespaced": resource.is_namespaced, "verbs": VERBS})
    return documents | {"/apis": {"groups": list(groups.values())}}
