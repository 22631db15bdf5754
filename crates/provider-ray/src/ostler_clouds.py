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
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent import futures
from types import SimpleNamespace
from typing import Any, NamedTuple

CLUSTER = "ray-cluster-name"
TOKEN = "ostler-token"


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


class Cloud:
    # The number of launches and terminations at the same time. More would only be throttled.
    calls = 16

    def __init__(self, provider: Any) -> None:
        self.provider = provider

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
        try:
            self.create(launch, dry_run=True)
        except Exception as error:
            if getattr(error, "error_code", None) != "DryRunOperation":
                raise


class AzureZones:
    """The zones of each VM size. Ray downloads the catalogue of all regions for every deployment."""

    # The seconds for which an answer is used, and a failure.
    FRESH, AGAIN = 3600, 60

    def __init__(self, provider: Any) -> None:
        self.provider = provider
        self.lock = threading.Lock()
        self.zones: dict[str, list[str]] = {}
        self.expires = -float("inf")

    def of(self, size: str, location: str) -> list[str]:
        with self.lock:
            if time.monotonic() >= self.expires:
                try:
                    self.zones = self.download(location)
                    self.expires = time.monotonic() + self.FRESH
                except Exception:
                    # Like Ray, go on without zones if they are not known.
                    logging.getLogger(__name__).exception("cannot read the zones of %s", location)
                    self.expires = time.monotonic() + self.AGAIN
            return self.zones.get(size, [])

    def download(self, location: str) -> dict[str, list[str]]:
        skus = self.provider.compute_client.resource_skus.list(filter=f"location eq '{location}'")
        return {
            sku.name: sorted(offer.zones or [])
            for sku in skus
            for offer in sku.location_info or []
            if offer.location.lower() == location.lower()
        }


class Azure(Cloud):
    """Ray describes every VM of the resource group for each question, and deletes in the background."""

    # A call lasts as long as its deployment, so all of Ostler's calls must run side by side.
    calls = 64
    # The description of a running VM takes three requests, so it is used for this many seconds.
    FRESH = 60

    def __init__(self, provider: Any) -> None:
        super().__init__(provider)
        self.described: dict[str, tuple[float, Machine]] = {}
        self.launches = itertools.count()
        # The VMs whose launch has answered before their deployment ended, and those that were never provided.
        self.awaited: set[str] = set()
        self.discarded: set[str] = set()
        provider._get_zones_for_vm_size = AzureZones(provider).of
        module: Any = sys.modules[type(provider).__module__]
        # Ray ends a name with four random digits. Among some hundred VMs two would get the same name, and
        # the second deployment would take over the first VM.
        prefix = f"ray-{provider.cluster_name}-worker-{provider.provider_config.get('unique_id')}-"
        module.UNIQUE_ID_LEN = max(module.UNIQUE_ID_LEN, min(12, module.VM_NAME_MAX_LEN - 1 - len(prefix)))
        module.logger.addFilter(self.raise_failed_deletion)

    @staticmethod
    def raise_failed_deletion(record: logging.LogRecord) -> bool:
        """Ray only logs the error that it has caught."""
        error = sys.exc_info()[1]
        is_gone = type(error).__name__ == "ResourceNotFoundError"
        if error and not is_gone and record.getMessage().startswith("Failed to delete VM"):
            raise error
        return True

    def vms(self) -> list[Any]:
        group = self.provider.provider_config["resource_group"]
        vms = self.provider.compute_client.virtual_machines.list(resource_group_name=group)
        return [vm for vm in vms if (vm.tags or {}).get(CLUSTER) == self.provider.cluster_name]

    def machines(self) -> dict[str, Machine]:
        discarded, vms = set(self.discarded), self.vms()
        with futures.ThreadPoolExecutor(8) as threads:
            answers = threads.map(lambda vm: (vm.name, self.describe(vm)), vms)
            found = {node: one for node, one in answers if one}
        # A machine is gone only when its disk, network card and address are, so `ostler down` waits for them.
        deletions = dict(self.provider.terminating_nodes)
        deleting = {node for node, deletion in deletions.items() if not deletion.done()}
        described = {**{node: one for node, one in self.described.items() if node in deleting}, **found}
        # A refused launch has no machine. If its VM cannot be deleted, that is listed again so that Ostler ends it.
        self.described = {node: one for node, one in described.items() if node not in deleting & self.discarded}
        self.discarded -= discarded - deleting - {vm.name for vm in vms}
        return {node: machine for node, (_, machine) in self.described.items()}

    def describe(self, vm: Any) -> tuple[float, Machine] | None:
        known = self.described.get(vm.name)
        if known and known[1].running and time.monotonic() - known[0] < self.FRESH:
            return known
        try:
            found = self.provider._extract_metadata(vm)
        except Exception as error:
            if type(error).__name__ != "ResourceNotFoundError":
                raise
            # It is being created or deleted, and the next listing tells which.
            found = {"status": ""}
        if found["status"] == "running":
            self.awaited.discard(vm.name)
        elif vm.name in self.awaited and self.discard_if_failed(vm.name):
            return None
        # A stopped VM is none of Ostler's business, but one that a launch has left behind must be terminated.
        if found["status"].startswith("deallocat") and not (TOKEN in vm.tags and self.failure(vm.name)):
            return None
        running = found["status"] == "running" and bool(found.get("internal_ip"))
        return time.monotonic(), Machine(dict(vm.tags), running, [found["internal_ip"]] if running else [])

    def find(self, token: str) -> str | None:
        names = (vm.name for vm in self.vms() if vm.tags.get(TOKEN) == token)
        return next((name for name in names if name not in self.discarded), None)

    def failure(self, node: str) -> ProvisioningError | None:
        """Why a VM does not run, if Azure has given up on it. A VM may also fail and run all the same."""
        group = self.provider.provider_config["resource_group"]
        try:
            vms = self.provider.compute_client.virtual_machines
            statuses = vms.instance_view(resource_group_name=group, vm_name=node).as_dict()["statuses"]
        except Exception as error:
            if type(error).__name__ != "ResourceNotFoundError":
                raise
            return None
        if any(status["code"] == "PowerState/running" for status in statuses):
            return None
        for status in statuses:
            if status["code"].lower().startswith("provisioningstate/failed"):
                code = status["code"].rsplit("/", 1)[1]
                return ProvisioningError(code, status.get("message") or "Azure could not provide the VM")
        return None

    def discard_if_failed(self, node: str) -> ProvisioningError | None:
        failure = self.failure(node)
        if not failure:
            self.awaited.add(node)
            return None
        self.awaited.discard(node)
        self.discarded.add(node)
        try:
            self.terminate(node)
        except Exception:
            logging.getLogger(__name__).exception("cannot delete %s", node)
        return failure

    def create(self, launch: Launch) -> list[str]:
        def zones_in_turn(*arguments: Any) -> Any:
            # Ray's template spreads the VMs of one deployment, and each of Ostler's has only one.
            zones = self.provider._validate_zones_for_node_pool(*arguments)
            return zones and [zones[next(self.launches) % len(zones)]]

        provider = copy.copy(self.provider)
        provider._validate_zones_for_node_pool = zones_in_turn
        return create(provider, launch)

    def terminate(self, node: str) -> None:
        deletions = self.provider.terminating_nodes
        # Ray does not repeat a deletion that it remembers, even one that has failed.
        for other, deletion in dict(deletions).items():
            if deletion.done():
                deletions.pop(other, None)
                if other == node:
                    deletion.result()
        self.provider.terminate_node(node)
        # A refusal comes at once, while a deletion takes minutes.
        for deletion in futures.wait(filter(None, [deletions.get(node)]), timeout=2).done:
            deletions.pop(node, None)
            deletion.result()

    def check(self, launch: Launch) -> None:
        deployments = self.provider.resource_client.deployments
        provider = copy.copy(self.provider)
        validation = SimpleNamespace(create_or_update=deployments.begin_validate)
        provider.resource_client = SimpleNamespace(deployments=validation)
        create(provider, launch)

    def unfinished(self) -> list[futures.Future[None]]:
        return [one for one in dict(self.provider.terminating_nodes).values() if not one.done()]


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
    "azure": Azure,
    "external": External,
    "gcp": Google,
    "vsphere": VSphere,
}
