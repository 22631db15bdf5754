"""Lists with pages, and watches with bookmarks."""

import queue
import time
import uuid
from collections.abc import Generator
from typing import NamedTuple

from api import Json
from node_pools.mock.requests import Refusal, Request, status
from node_pools.mock.selectors import Selector
from node_pools.mock.store import Change, Key, Store, encode

BOOKMARK_INTERVAL_S = 60
# The last bookmark is sent this long before the watch times out.
LAST_BOOKMARK_S = 2
DEFAULT_TIMEOUT_S = 1800
# A continue token expires when etcd is compacted.
TOKEN_LIFETIME_S = 300


class Snapshot(NamedTuple):
    """The objects of one list. All of its pages show this state, whatever changes in between."""

    version: int
    items: list[Json]
    taken_at: float


class Reads:
    def __init__(self, store: Store) -> None:
        self.store = store
        self._snapshots: dict[str, Snapshot] = {}

    def get(self, request: Request) -> Json:
        with self.store.lock:
            manifest = self.store.get(request.resource, request.key)
        if manifest is None:
            raise request.not_found()
        return request.view(manifest)

    def page(self, request: Request) -> Json:
        snapshot_id, _, offset = request.query.get("continue", "").partition(":")
        with self.store.lock:
            oldest = time.monotonic() - TOKEN_LIFETIME_S
            self._snapshots = {name: kept for name, kept in self._snapshots.items() if kept.taken_at > oldest}
            snapshot = self._snapshots.get(snapshot_id) if snapshot_id else self._take_snapshot(request)
            if snapshot is None:
                raise Refusal(410, "Expired", "the continue token is too old")

            # The watch cache ignores the limit of a list that accepts any version.
            start, end = int(offset or 0), len(snapshot.items)
            limit = int(request.query.get("limit", 0))
            if limit and request.query.get("resourceVersion") != "0":
                end = min(end, start + limit)

            metadata = {"resourceVersion": str(snapshot.version)}
            if end < len(snapshot.items):
                snapshot_id = snapshot_id or uuid.uuid4().hex
                self._snapshots[snapshot_id] = snapshot
                metadata["continue"] = f"{snapshot_id}:{end}"

        type_meta = request.view(request.resource.type_meta() | {"metadata": metadata})
        items = [request.view(manifest) for manifest in snapshot.items[start:end]]
        return type_meta | {"kind": f"{type_meta['kind']}List", "items": items}

    def watch(self, request: Request) -> Generator[bytes]:
        """Yields a line for each event, until the watch times out."""
        selector = Selector.parse(request.key.namespace, request.query)
        version = int(request.query.get("resourceVersion") or 0)
        is_streamed_list = request.query.get("sendInitialEvents") == "true"

        # Begin with all objects, or with the changes that the client has missed.
        changes: queue.SimpleQueue[Change] = queue.SimpleQueue()
        with self.store.lock:
            snapshot = self._take_snapshot(request) if is_streamed_list or not version else None
            missed = [] if snapshot else self.store.changes_since(request.resource, version)
            for change in missed or []:
                changes.put(change)
            self.store.listeners[request.resource].append(changes.put)

        try:
            if missed is None:
                yield event("ERROR", status(410, "Expired", f"too old resource version: {version}"))
                return
            if snapshot:
                for manifest in snapshot.items:
                    yield event("ADDED", request.view(manifest))
                if is_streamed_list:
                    yield bookmark(request, snapshot.version, annotations={"k8s.io/initial-events-end": "true"})
            yield from self._follow(request, selector, changes)
        finally:
            with self.store.lock:
                self.store.listeners[request.resource].remove(changes.put)

    def _follow(self, request: Request, selector: Selector, changes: queue.SimpleQueue[Change]) -> Generator[bytes]:
        now = time.monotonic()
        deadline = now + int(request.query.get("timeoutSeconds", DEFAULT_TIMEOUT_S))
        bookmark_times = []
        if request.query.get("allowWatchBookmarks") == "true":
            regular = range(BOOKMARK_INTERVAL_S, int(deadline - now) - LAST_BOOKMARK_S, BOOKMARK_INTERVAL_S)
            bookmark_times = [now + delay for delay in regular] + [deadline - LAST_BOOKMARK_S]

        for until in [*bookmark_times, deadline]:
            while (remaining := until - time.monotonic()) > 0:
                try:
                    change = changes.get(timeout=remaining)
                except queue.Empty:
                    break
                if line := change_event(request, selector, change):
                    yield line

            # A bookmark must not overtake a change that is still queued.
            with self.store.lock:
                is_current, version = changes.empty(), self.store.version
            if until < deadline and is_current:
                yield bookmark(request, version)

    def _take_snapshot(self, request: Request) -> Snapshot:
        selector = Selector.parse(request.key.namespace, request.query)
        objects = self.store.objects[request.resource]

        # Ostler looks up single pods by a list, which must not cost a pass over all pods.
        name = selector.only_name()
        keys = [Key(request.key.namespace, name)] if name and request.key.namespace else sorted(objects)
        items = [objects[key] for key in keys if key in objects and selector.matches(objects[key])]
        return Snapshot(self.store.version, items, time.monotonic())


def event(kind: str, manifest: Json) -> bytes:
    return encode({"type": kind, "object": manifest}) + b"\n"


def bookmark(request: Request, version: int, **metadata: object) -> bytes:
    manifest = request.resource.type_meta() | {"metadata": {"resourceVersion": str(version), **metadata}}
    return event("BOOKMARK", request.view(manifest))


def change_event(request: Request, selector: Selector, change: Change) -> bytes | None:
    """An object that starts or stops matching the selector is added or deleted, as far as this watch can tell."""
    did_match = change.old is not None and selector.matches(change.old)
    does_match = not change.is_deletion and selector.matches(change.new)
    if does_match:
        return event("MODIFIED" if did_match else "ADDED", request.view(change.new))
    return event("DELETED", request.view(change.new)) if did_match else None
