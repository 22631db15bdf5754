"""A request for a resource of the mock's API server, and its refusal."""

from dataclasses import dataclass

from api import Json
from node_pools.mock.store import Key
from node_pools.resources import Resource


def status(code: int, reason: str, message: str = "") -> Json:
    outcome = "Success" if code < 400 else "Failure"
    return {"apiVersion": "v1", "kind": "Status", "status": outcome, "code": code, "reason": reason, "message": message}


class Refusal(Exception):
    """The API server answers with an error."""

    def __init__(self, code: int, reason: str, message: str) -> None:
        super().__init__(message)
        self.status = status(code, reason, message)


@dataclass(frozen=True)
class Request:
    method: str
    resource: Resource
    # The name is empty for the whole collection.
    key: Key
    subresource: str
    query: dict[str, str]
    content_type: str
    body: Json
    # Whether the client accepts PartialObjectMetadata.
    wants_metadata: bool

    def is_dry_run(self) -> bool:
        return bool(self.query.get("dryRun") or self.delete_options().get("dryRun"))

    def delete_options(self) -> Json:
        if self.method == "DELETE":
            return self.body
        options: Json = self.body.get("deleteOptions") or {}
        return options

    def view(self, manifest: Json) -> Json:
        """The object in the form that the client has asked for."""
        if self.wants_metadata and "metadata" in manifest:
            return {"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": manifest["metadata"]}
        return manifest

    def not_found(self) -> Refusal:
        return Refusal(404, "NotFound", f'{self.resource.plural} "{self.key.name}" not found')
