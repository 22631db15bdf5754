"""The objects of the mock, and their recent changes."""

import json
import threading
import time
import uuid
from collections import defaultdict, deque
from collections.abc import Callable
from typing import Any, NamedTuple

from api import Json
from node_pools.resources import Resource

# The watch cache of a real API server keeps changes for at least this long.
HISTORY_S = 75


class Key(NamedTuple):
    namespace: str
    name: str

    @classmethod
    def of(cls, manifest: Json) -> Key:
        return cls(manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"])


class Change(NamedTuple):
    resource: Resource
    version: int
    at: float
    # None if the object was created.
    old: Json | None
    # For a deletion, this is the last state with the version of the deletion.
    new: Json
    is_deletion: bool


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def timestamp(age_s: float = 0) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - age_s))


def merged(manifest: Json, patch: Json) -> Json:
    """A copy with a JSON merge patch applied."""
    result = dict(manifest)
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict):
            inner: Any = result.get(key)
            result[key] = merged(inner if isinstance(inner, dict) else {}, value)
        else:
            result[key] = value
    return result


def with_metadata(manifest: Json, **fields: object) -> Json:
    return manifest | {"metadata": manifest["metadata"] | fields}


class Store:
    """Callers hold `lock`. A stored object is never changed, only replaced, so it can be encoded without the lock."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.version = 0
        self.objects: dict[Resource, dict[Key, Json]] = defaultdict(dict)
        # Each listener is called with the lock held.
        self.listeners: dict[Resource, list[Callable[[Change], None]]] = defaultdict(list)
        self._history: dict[Resource, deque[Change]] = defaultdict(deque)
        # The version of the newest change that has left the history.
        self._compacted: dict[Resource, int] = defaultdict(int)

    def get(self, resource: Resource, key: Key) -> Json | None:
        return self.objects[resource].get(key)

    def put(self, resource: Resource, manifest: Json, age_s: float = 0) -> Json:
        """Creates or replaces an object, and sets the fields that belong to the server. A new one is `age_s` old."""
        key = Key.of(manifest)
        old = self.get(resource, key)
        if old is None:
            own = {"uid": str(uuid.uuid4()), "creationTimestamp": timestamp(age_s), "generation": 1}
        else:
            own = {name: old["metadata"][name] for name in ("uid", "creationTimestamp", "resourceVersion")}
            own["generation"] = old["metadata"]["generation"] + (old.get("spec") != manifest.get("spec"))
        new = with_metadata(resource.type_meta() | manifest, **own)

        # A write that changes nothing gets no version, and wakes no watch.
        if new != old:
            self.objects[resource][key] = self._announce(resource, old, new, is_deletion=False)
        return self.objects[resource][key]

    def patch(self, resource: Resource, key: Key, patch: Json) -> Json:
        return self.put(resource, merged(self.objects[resource][key], patch))

    def remove(self, resource: Resource, key: Key) -> Json:
        old = self.objects[resource].pop(key)
        return self._announce(resource, old, old, is_deletion=True)

    def changes_since(self, resource: Resource, version: int) -> list[Change] | None:
        """None if some of the changes are forgotten."""
        if version < self._compacted[resource]:
            return None
        return [change for change in self._history[resource] if change.version > version]

    def _announce(self, resource: Resource, old: Json | None, new: Json, is_deletion: bool) -> Json:
        self.version += 1
        new = with_metadata(new, resourceVersion=str(self.version))
        change = Change(resource, self.version, time.monotonic(), old, new, is_deletion)

        history = self._history[resource]
        history.append(change)
        while history[0].at < change.at - HISTORY_S:
            self._compacted[resource] = history.popleft().version

        for listener in self.listeners[resource]:
            listener(change)
        return new
