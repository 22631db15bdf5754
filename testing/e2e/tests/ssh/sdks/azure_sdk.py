"""Azure: a deployment makes a VM with a disk, a network card and an address, each deleted by itself.

Beside what all accounts have:

- `allocation`: makes deployments fail after they have created the VM, which stays. It has the `code` of the
  error, and the `power` state that the VM reports, if any.
- `catalogues`: the filter of each request for the catalogue of VM sizes.
"""

from types import SimpleNamespace as Object

import account
from ray._common.usage import usage_lib

# Ray's node provider would ask the metadata services of three clouds where it runs.
usage_lib.get_cloud_from_metadata_requests = lambda: "azure"

get_cli_profile = AzureCliCredential = None
DefaultAzureCredential = dict
DeploymentMode = Object(incremental="Incremental")


class HttpResponseError(Exception):
    def __init__(self, code, details=()):
        super().__init__(f"({code}) The request was refused.")
        self.error = Object(code=code, details=list(details))


class ResourceNotFoundError(HttpResponseError):
    pass


def request(kind):
    return account.request(kind, HttpResponseError)


def poller():
    return Object(wait=lambda timeout=None: account.wait_for_operation(), done=lambda: True)


def vm(name, machine):
    return Object(
        name=name,
        tags=machine["tags"],
        network_profile=Object(network_interfaces=[Object(id=f"/networkInterfaces/{name}-nic")]),
        storage_profile=Object(data_disks=[], os_disk=Object(name=f"{name}-disk")),
    )


def read(name):
    with request("list") as state:
        if name not in state["machines"]:
            raise ResourceNotFoundError("ResourceNotFound")
        return state["machines"][name]


class VirtualMachines:
    def list(self, resource_group_name):
        token = "0"
        while token:
            with request("list") as state:
                found, token = account.page(sorted(state["machines"].items()), token, 50)
            yield from (vm(*one) for one in found)

    def get(self, resource_group_name, vm_name):
        return vm(vm_name, read(vm_name))

    def instance_view(self, resource_group_name, vm_name):
        machine = read(vm_name)
        provisioning, power = "succeeded", "running" if machine["running"] else "starting"
        if machine.get("failure"):
            provisioning, power = f"failed/{machine['failure']['code']}", machine["failure"]["power"]
        statuses = [{"code": f"ProvisioningState/{provisioning}"}]
        statuses += [{"code": f"PowerState/{power}"}] if power else []
        return Object(as_dict=lambda: {"statuses": statuses})

    def begin_delete(self, resource_group_name, vm_name):
        with request("delete") as state:
            state["machines"].pop(vm_name, None)
        return poller()


def delete_part(resource_group_name, **named):
    (name,) = named.values()
    with request("delete") as state:
        if name.rsplit("-", 1)[0] in state["machines"]:
            raise HttpResponseError("InUse")
        state["parts"] = [part for part in state["parts"] if part != name]
    return poller()


def network_interface(resource_group_name, network_interface_name):
    name = network_interface_name.removesuffix("-nic")
    public = Object(id=f"/publicIPAddresses/{name}-ip")
    address = read(name)["address"]
    return Object(ip_configurations=[Object(private_ip_address=address, public_ip_address=public)])


def public_address(resource_group_name, public_ip_address_name):
    read(public_ip_address_name.removesuffix("-ip"))
    return Object(ip_address="192.0.2.1")


def deploy(resource_group_name, deployment_name, parameters):
    """As Ray's template does. A VM that has the name already is changed."""
    given = {key: one["value"] for key, one in parameters["properties"]["parameters"].items()}
    with request("create") as state:
        failure = state.get("allocation")
        for index in range(given["vmCount"]):
            name, zones = f"{given['vmName']}{index}", given["zones"]
            if len(name) > 64:
                raise HttpResponseError("InvalidParameter")
            account.add(state, name, given["vmTags"], zone=zones[index % len(zones)], failure=failure)
            state["parts"] += [f"{name}-{part}" for part in ("disk", "nic", "ip")]

    def wait(timeout=None):
        account.wait_for_operation()
        if failure:
            cause = Object(code=failure["code"], details=[])
            raise HttpResponseError("DeploymentFailed", [Object(code="ResourceDeploymentFailure", details=[cause])])

    return Object(wait=wait)


def validate(resource_group_name, deployment_name, parameters):
    with request("create"):
        return poller()


def catalogue(*, filter=None):
    """Each size has an entry for each region. Only a filter by location is supported."""
    with account.opened() as state:
        state.setdefault("catalogues", []).append(filter)
    for size in ("Standard_B1s", "Standard_D2s_v3"):
        for location, zones in {"westus": None, "westus2": ["3", "1", "2"], "eastus": ["1"]}.items():
            if filter in (None, f"location eq '{location}'"):
                yield Object(name=size, location_info=[Object(location=location, zones=zones)])


def ComputeManagementClient(credential, subscription):
    skus, disks = Object(list=catalogue), Object(begin_delete=delete_part)
    return Object(virtual_machines=VirtualMachines(), resource_skus=skus, disks=disks)


def NetworkManagementClient(credential, subscription):
    return Object(
        network_interfaces=Object(get=network_interface, begin_delete=delete_part),
        public_ip_addresses=Object(get=public_address, begin_delete=delete_part),
    )


def ResourceManagementClient(credential, subscription):
    return Object(deployments=Object(begin_create_or_update=deploy, begin_validate=validate))


DeploymentsMgmtClient = ResourceManagementClient
