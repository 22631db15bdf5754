"""Makes up for what Ray's node provider for Azure lacks. See `ostler_clouds.py`."""

from __future__ import annotations

import copy
import itertools
import logging
import sys
import threading
import time
from concurrent import futures
from typing import Any, NoReturn

from ostler_clouds import (
    CLUSTER,
    TOKEN,
    Cloud,
    Launch,
    Machine,
    NotKnownToBeDry,
    ProvisioningError,
    create,
    require_known_ray,
)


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


class Barrier:
    """Stands in for an object that may reach Azure. A call of anything but an `allowed` attribute ends the dry run."""

    def __init__(self, name: str, **allowed: Any) -> None:
        self.__name__ = name
        vars(self).update(allowed)

    def __getattr__(self, attribute: str) -> Barrier:
        # Ray looks up functions that it does not call.
        return Barrier(f"{self.__name__}.{attribute}")

    def __call__(self, *_arguments: Any, **_named: Any) -> NoReturn:
        raise NotKnownToBeDry(f"Ray's node provider calls `{self.__name__}`, which might change something")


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
        discarded, launching, vms = set(self.discarded), set(self.launching), self.vms()
        with futures.ThreadPoolExecutor(8) as threads:
            answers = threads.map(lambda vm: (vm.name, self.describe(vm)), vms)
            found = {node: one for node, one in answers if one}
        # A VM exists before Azure has found capacity for it. Once it is listed, Ostler would ignore the refusal.
        launching |= self.launching
        found = {node: one for node, one in found.items() if one[1].running or one[1].tags.get(TOKEN) not in launching}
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
        """Runs Ray's launch on a copy of the node provider that has no client, and can only validate a deployment."""
        require_known_ray()
        provider = copy.copy(self.provider)
        for name, value in vars(self.provider).items():
            is_plain = value is None or isinstance(value, (str, int, float, list, dict))
            if not is_plain and name not in ("lock", "_get_zones_for_vm_size"):
                setattr(provider, name, Barrier(name))

        # Since Ray 2.61, deployments have a client of their own.
        name = "deployments_client" if hasattr(self.provider, "deployments_client") else "resource_client"
        validate = getattr(self.provider, name).deployments.begin_validate
        deployments = Barrier(f"{name}.deployments", create_or_update=validate)
        setattr(provider, name, Barrier(name, deployments=deployments))
        create(provider, launch)

    def unfinished(self) -> list[futures.Future[None]]:
        return [one for one in dict(self.provider.terminating_nodes).values() if not one.done()]
