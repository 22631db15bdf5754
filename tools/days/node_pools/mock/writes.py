"""Creates, updates, patches, deletes and evicts objects, with the API server's checks for conflicts."""

import secrets
from typing import NamedTuple

from api import Json
from node_pools.mock.requests import Refusal, Request, status
from node_pools.mock.store import Key, Store, merged, timestamp, with_metadata
from node_pools.resources import ACCESS_REVIEWS, BUDGETS, PODS

MERGE_PATCH = "application/merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"


class Written(NamedTuple):
    code: int
    manifest: Json


class FieldOwner(NamedTuple):
    """A field manager of one object."""

    uid: str
    manager: str


class Writes:
    def __init__(self, store: Store) -> None:
        self.store = store
        self._last_applied: dict[FieldOwner, Json] = {}

    def write(self, request: Request) -> Written:
        """Raises NotImplementedError for a request that a real server accepts, and the mock does not."""
        if request.resource == ACCESS_REVIEWS:
            return Written(201, request.body | {"status": {"allowed": True}})

        with self.store.lock:
            if request.method == "POST" and not request.key.name:
                return Written(201, self._create(request))

            old = self.store.get(request.resource, request.key)
            if request.content_type == APPLY_PATCH and not request.subresource:
                return self._apply(request, old)
            if old is None:
                raise request.not_found()

            match request.method, request.subresource:
                case "PUT", "":
                    return Written(200, self._replace(request, old, request.body))
                case "PATCH", "" if request.content_type == MERGE_PATCH:
                    return Written(200, self._replace(request, old, merged(old, request.body)))
                case "DELETE", "":
                    return Written(200, self._delete(request, old))
                case "POST", "eviction":
                    return Written(201, self._evict(request, old))
        raise NotImplementedError(f"{request.method} of {request.resource.plural} as {request.content_type}")

    def _create(self, request: Request) -> Json:
        metadata = request.body["metadata"]
        name = metadata.get("name") or metadata["generateName"] + secrets.token_hex(3)
        manifest = with_metadata(request.body, name=name)
        if request.key.namespace:
            manifest = with_metadata(manifest, namespace=request.key.namespace)
        if self.store.get(request.resource, Key.of(manifest)):
            raise Refusal(409, "AlreadyExists", f'{request.resource.plural} "{name}" already exists')
        return manifest if request.is_dry_run() else self.store.put(request.resource, manifest)

    def _replace(self, request: Request, old: Json, new: Json) -> Json:
        check_preconditions(old, new["metadata"])
        if request.key.namespace:
            new = with_metadata(new, namespace=request.key.namespace)
        # Only the subresource changes the status.
        if "status" in old:
            new = new | {"status": old["status"]}
        return new if request.is_dry_run() else self.store.put(request.resource, new)

    def _apply(self, request: Request, old: Json | None) -> Written:
        """Server-side apply. A field that the manager has applied before, and now leaves out, is removed."""
        if old is None:
            # A pod cannot be created from a few annotations.
            if request.resource == PODS:
                raise request.not_found()
            written = Written(201, self._create(request))
        else:
            previous = self._last_applied.get(FieldOwner(old["metadata"]["uid"], request.query["fieldManager"]), {})
            new = merged(merged(old, removal_patch(previous, request.body)), request.body)
            written = Written(200, self._replace(request, old, new))

        if not request.is_dry_run():
            owner = FieldOwner(written.manifest["metadata"]["uid"], request.query["fieldManager"])
            self._last_applied[owner] = request.body
        return written

    def _delete(self, request: Request, old: Json) -> Json:
        check_preconditions(old, request.delete_options().get("preconditions") or {})
        if request.is_dry_run() or "deletionTimestamp" in old["metadata"]:
            return old
        if old["metadata"].get("finalizers"):
            return self.store.put(request.resource, with_metadata(old, deletionTimestamp=timestamp()))
        return self.store.remove(request.resource, request.key)

    def _evict(self, request: Request, pod: Json) -> Json:
        # The budget of a generated app has the app's name.
        key = Key(request.key.namespace, pod["metadata"]["labels"]["app"])
        budget = self.store.get(BUDGETS, key)
        if budget and not budget["status"]["disruptionsAllowed"]:
            raise Refusal(429, "TooManyRequests", "the eviction would violate the pod's disruption budget")

        self._delete(request, pod)
        if budget and not request.is_dry_run():
            allowed = budget["status"]["disruptionsAllowed"] - 1
            self.store.patch(BUDGETS, key, {"status": {"disruptionsAllowed": allowed}})
        return status(201, "")


def check_preconditions(old: Json, expected: Json) -> None:
    for field in ("uid", "resourceVersion"):
        if expected.get(field) and expected[field] != old["metadata"][field]:
            raise Refusal(409, "Conflict", f"the {field} of the object has changed")


def removal_patch(previous: Json, current: Json) -> Json:
    """The merge patch that removes the values which `previous` has and `current` lacks."""
    patch: Json = {}
    for key, value in previous.items():
        if isinstance(value, dict):
            patch[key] = removal_patch(value, current.get(key) or {})
        elif key not in current:
            patch[key] = None
    return patch
