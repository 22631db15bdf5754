"""What Ostler needs of a node provider: complete listings, errors that are raised, and concurrent calls.

`Cloud` gets this from the interface that all node providers have. Its subclasses make up for what Ray's own
node providers lack, with the clients that those have set up.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import importlib
import itertools
import json
import re
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent import futures
from typing import Any, NamedTuple

CLUSTER = "ray-cluster-name"
TOKEN = "ostler-token"
# The newest Ray whose node providers have been read for how they launch.
NEWEST_KNOWN_RAY = (2, 61)


class Machine(NamedTuple):
    tags: dict[str, str]
    running: bool
    # A TPU slice has several hosts.
    addresses: list[str]


class Launch(NamedTuple):
    node_config: dict[str, Any]
    tags: dict[str, str]
    resources: dict[str, float]
    labels: dict[str, str]


class ProvisioningError(Exception):
    """The cloud has accepted a machine, and then could not provide it."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.category = code


class NotKnownToBeDry(BaseException):
    """A dry run might create a machine. It is no `Exception`, so that a node provider does not catch it and go on."""


def require_known_ray() -> None:
    """Ray has no dry runs. Ostler diverts its real launch, and a newer Ray may launch in another way."""
    version = importlib.import_module("ray").__version__
    release = tuple(int(number) for number in re.findall(r"\d+", version)[:2])
    if not release or release > NEWEST_KNOWN_RAY:
        known = ".".join(map(str, NEWEST_KNOWN_RAY))
        raise NotKnownToBeDry(f"Ostler knows how Ray launches machines up to {known}, and this is Ray {version}")


class Cloud:
    # The number of launches and terminations at the same time. More would only be throttled.
    calls = 16

    def __init__(self, provider: Any) -> None:
        self.provider = provider
        # The tokens of the launches that have no answer yet.
        self.launching: set[str] = set()

    def machines(self) -> dict[str, Machine]:
        """All machines of the cluster, by id."""
        found = {str(node): self.machine(node) for node in self.provider.non_terminated_nodes({})}
        return {node: machine for node, machine in found.items() if machine}

    def machine(self, node: Any) -> Machine | None:
        try:
            tags = dict(self.provider.node_tags(node))
            running = bool(self.provider.is_running(node))
            return Machine(tags, running, [self.provider.internal_ip(node)] if running else [])
        except Exception:
            if self.provider.is_terminated(node):
                return None
            raise

    def still_exists(self, node: str) -> bool:
        """Whether a machine exists although the newest listing lacks it."""
        return False

    def find(self, token: str) -> str | None:
        """The machine that was created for a launch token."""
        nodes = self.provider.non_terminated_nodes({})
        return next((str(node) for node in nodes if self.provider.node_tags(node).get(TOKEN) == token), None)

    def create(self, launch: Launch) -> list[str]:
        """Asks for one machine, and returns the ids that the node provider names, if any."""
        return create(self.provider, launch)

    def discard_if_failed(self, node: str) -> ProvisioningError | None:
        """Deletes the machine of a launch if it will never run, and returns why."""
        return None

    def terminate(self, node: str) -> None:
        self.provider.terminate_nodes([node])

    def check(self, launch: Launch) -> None:
        """Raises what a launch would raise, as far as the cloud can tell without creating anything."""

    def unfinished(self) -> list[futures.Future[None]]:
        """The work that goes on in the background, and that must not be cut short."""
        return []


def create(provider: Any, launch: Launch) -> list[str]:
    arguments = (launch.node_config, launch.tags, 1, launch.resources)
    if hasattr(provider, "create_node_with_resources_and_labels"):
        made = provider.create_node_with_resources_and_labels(*arguments, launch.labels)
    else:
        made = provider.create_node_with_resources(*arguments)
    return [str(node) for node in made or ()]


def with_token(machines: dict[str, Machine], token: str) -> str | None:
    return next((node for node, machine in machines.items() if machine.tags.get(TOKEN) == token), None)


class External(Cloud):
    """Nothing says that the listings of somebody's own node provider are complete."""

    def still_exists(self, node: str) -> bool:
        try:
            return not self.provider.is_terminated(node)
        except Exception:
            # Most node providers raise for a machine that they no longer know.
            return False


class Amazon(Cloud):
    def check(self, launch: Launch) -> None:
        require_known_ray()
        try:
            self.create(launch._replace(node_config={**launch.node_config, "DryRun": True}))
        except Exception as error:
            if getattr(error, "category", None) != "DryRunOperation":
                raise


class Alibaba(Cloud):
    """Ray hides this cloud's errors, reads ten instances at most, and leaves out tags that are not Ray's."""

    TAGS_MAX = 20

    def __init__(self, provider: Any) -> None:
        super().__init__(provider)
        provider.acs._send_request = self.send

    def send(self, request: Any) -> Any:
        request.set_accept_format("json")
        return json.loads(self.provider.acs.cli.do_action_with_exception(request))

    def machines(self) -> dict[str, Machine]:
        found, token = {}, None
        while True:
            request = sys.modules[type(self.provider.acs).__module__].DescribeInstancesRequest()
            request.set_Tags([{"Key": CLUSTER, "Value": self.provider.cluster_name}])
            request.set_MaxResults(100)
            if token:
                request.set_NextToken(token)
            page = self.send(request)
            for one in page["Instances"]["Instance"]:
                tags = {tag["TagKey"]: tag.get("TagValue", "") for tag in one["Tags"]["Tag"]}
                addresses = one["VpcAttributes"]["PrivateIpAddress"]["IpAddress"][:1]
                found[one["InstanceId"]] = Machine(tags, one["Status"] == "Running", addresses)
            token = page.get("NextToken")
            if not token:
                return found

    def find(self, token: str) -> str | None:
        return with_token(self.machines(), token)

    def create(self, launch: Launch, dry_run: bool = False) -> list[str]:
        def run_instances(tags: list[dict[str, str]], **settings: Any) -> Any:
            more = [{"Key": key, "Value": value} for key, value in launch.tags.items() if key[:4] != "ray-"]
            more.sort(key=lambda tag: not tag["Key"].startswith("ostler-"))
            return type(acs).run_instances(acs, tags=(tags + more)[: self.TAGS_MAX], **settings)

        def send_dry_run(request: Any) -> Any:
            request.set_DryRun(True)
            return self.send(request)

        provider, acs = copy.copy(self.provider), copy.copy(self.provider.acs)
        provider.acs, acs.run_instances = acs, run_instances
        if dry_run:
            acs._send_request = send_dry_run
        return create(provider, launch)

    def terminate(self, node: str) -> None:
        try:
            super().terminate(node)
        except Exception as error:
            if not getattr(error, "error_code", "").endswith(".NotFound"):
                raise

    def check(self, launch: Launch) -> None:
        require_known_ray()
        try:
            self.create(launch, dry_run=True)
        except Exception as error:
            if getattr(error, "error_code", None) != "DryRunOperation":
                raise


class Google(Cloud):
    """Ray holds one lock until an operation has finished, and reads only the first page of a list."""

    # A call lasts as long as its operation, so all of Ostler's calls must run side by side.
    calls = 64
    PERMISSIONS = ("compute.instances.create", "compute.instances.delete", "compute.zoneOperations.get")
    TPU_PERMISSIONS = ("tpu.nodes.create", "tpu.nodes.delete", "tpu.operations.get")

    def __init__(self, provider: Any) -> None:
        super().__init__(provider)
        self.nodes = importlib.import_module("ray.autoscaler._private.gcp.node")
        self.config = importlib.import_module("ray.autoscaler._private.gcp.config")

    def unlocked(self) -> Any:
        """The node provider with a lock of its own. Its clients open a connection for each request."""
        provider = copy.copy(self.provider)
        provider.lock, provider.cached_nodes = threading.RLock(), {}
        return provider

    def machines(self) -> dict[str, Machine]:
        found = {}
        for node, addresses in itertools.chain(self.instances(), self.slices()):
            if not node.is_terminated() and node.get_labels().get(CLUSTER) == self.provider.cluster_name:
                found[node["name"]] = Machine(node.get_labels(), node.is_running(), addresses)
        return found

    def instances(self) -> Iterator[tuple[Any, list[str]]]:
        compute = self.provider.resources[self.nodes.GCPNodeType.COMPUTE]
        # The hosts of a TPU slice are instances too.
        wanted = f"(labels.{CLUSTER} = {compute.cluster_name}) AND (NOT labels.tpu_cores:*)"
        place = {"project": compute.project_id, "zone": compute.availability_zone}
        for one in pages(functools.partial(compute.resource.instances().list, filter=wanted, **place), "items"):
            node = self.nodes.GCPComputeNode(one, compute)
            yield node, [node.get_internal_ip()]

    def slices(self) -> Iterator[tuple[Any, list[str]]]:
        tpu = self.provider.resources.get(self.nodes.GCPNodeType.TPU)
        if tpu:
            method = functools.partial(tpu.resource.projects().locations().nodes().list, parent=tpu.path)
            for one in pages(method, "nodes"):
                node = self.nodes.GCPTPUNode(one, tpu)
                yield node, [node.get_internal_ip(host) for host in range(node.num_workers)]

    def find(self, token: str) -> str | None:
        return with_token(self.machines(), token)

    def is_tpu(self, launch: Launch) -> bool:
        return bool(self.config.get_node_type(launch.node_config) == self.nodes.GCPNodeType.TPU)

    def create(self, launch: Launch) -> list[str]:
        made = create(self.unlocked(), launch)
        # A slice is listed by its whole path, and not by the name that Ray returns.
        return [] if self.is_tpu(launch) else made

    def terminate(self, node: str) -> None:
        # Ray ends with this error when the machine was gone already.
        with contextlib.suppress(UnboundLocalError):
            self.unlocked().terminate_node(node)

    def check(self, launch: Launch) -> None:
        needed = list(self.TPU_PERMISSIONS if self.is_tpu(launch) else self.PERMISSIONS)
        settings = self.provider.provider_config
        projects = self.config.construct_clients_from_provider_config(settings)[0].projects()
        question = projects.testIamPermissions(resource=settings["project_id"], body={"permissions": needed})
        granted = question.execute().get("permissions", [])
        missing = [name for name in needed if name not in granted]
        if missing:
            raise PermissionError(f"PERMISSION_DENIED: the project does not grant {', '.join(missing)}")


def pages(method: Callable[..., Any], key: str) -> Iterator[dict[str, Any]]:
    token = None
    while True:
        page = method(pageToken=token).execute()
        yield from page.get(key, [])
        token = page.get("nextPageToken")
        if not token:
            return


class VSphere(Cloud):
    """Ray takes an error of the API for a cluster without machines."""

    def __init__(self, provider: Any) -> None:
        super().__init__(provider)
        read = provider.client._get_cluster_response

        def read_or_raise() -> Any:
            cluster = read()
            if not cluster:
                raise ConnectionError("cannot read the VMRayCluster; the node provider's log has the reason")
            return cluster

        provider.client._get_cluster_response = read_or_raise


CLOUDS: dict[str, type[Cloud]] = {
    "aliyun": Alibaba,
    "aws": Amazon,
    "external": External,
    "gcp": Google,
    "vsphere": VSphere,
}
