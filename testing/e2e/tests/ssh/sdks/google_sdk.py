"""Google Cloud: a page has 500 machines, labels have few characters, and changes are operations to poll."""

import re
import sys
from types import SimpleNamespace as Object

import account

discovery = errors = sys.modules[__name__]
Resource = Http = object
PERMISSIONS = {"compute.instances.create": "create", "compute.instances.delete": "delete"}


class HttpError(Exception):
    def __init__(self, reason, status=403):
        super().__init__(f"<HttpError {status} returned {reason}>")
        self.resp = Object(status=status)


def AuthorizedHttp(credentials, http):
    return None


def method(kind, action):
    def execute(given):
        with account.request(kind, HttpError) as state:
            return action(state, **given)

    return lambda **given: Object(execute=lambda http=None: execute(given))


def finished(**_):
    done = {"status": "DONE", "response": {}}
    return Object(execute=lambda http=None: account.wait_for_operation() or done)


def add(state, name, labels, **more):
    if not all(re.fullmatch("[a-z0-9_-]{0,63}", text) for label in labels.items() for text in label):
        raise HttpError("Invalid value for field 'resource.labels'", 400)
    account.add(state, name, labels, **more)
    return {"name": "operation"}


def insert(state, body, **_):
    return add(state, body["name"], body["labels"])


def create_slice(state, parent, body, nodeId):
    return add(state, f"{parent}/nodes/{nodeId}", body["labels"], hosts=state.get("slice_hosts", []))


def delete(state, instance=None, name=None, **_):
    if not state["machines"].pop(instance or name, None):
        raise HttpError("notFound", 404)
    return {"name": "operation"}


def instances(state, filter, pageToken=None, **_):
    wanted = set(re.findall(r"labels\.([\w-]+) = ([\w-]+)", filter))
    found = [
        {
            "name": name,
            "labels": machine["tags"],
            "status": "RUNNING" if machine["running"] else "STAGING",
            "networkInterfaces": [{"networkIP": machine["address"]}],
        }
        for name, machine in state["machines"].items()
        if "hosts" not in machine and wanted <= machine["tags"].items()
    ]
    return answer("items", *account.page(found, pageToken, 500))


def slices(state, parent, pageToken=None):
    found = [
        {
            "name": name,
            "labels": machine["tags"],
            "state": "READY",
            "networkEndpoints": [{"ipAddress": host} for host in machine["hosts"]],
        }
        for name, machine in state["machines"].items()
        if "hosts" in machine
    ]
    return answer("nodes", *account.page(found, pageToken, 100))


def answer(key, found, token):
    return {name: value for name, value in [(key, found), ("nextPageToken", token)] if value}


def permissions(state, resource, body):
    granted = [name for name in body["permissions"] if PERMISSIONS.get(name) not in state["failing"]]
    return {"permissions": granted}


def build(service, version, **_):
    listing, deletion = method("list", instances), method("delete", delete)
    compute = Object(list=listing, insert=method("create", insert), delete=deletion)
    tpus = Object(list=method("list", slices), create=method("create", create_slice), delete=deletion)
    locations = Object(nodes=lambda: tpus, operations=lambda: Object(get=finished))
    return Object(
        _http=Object(credentials=None),
        instances=lambda: compute,
        zoneOperations=lambda: Object(get=finished),
        projects=lambda: Object(locations=lambda: locations, testIamPermissions=method("ask", permissions)),
    )
