#!/usr/bin/env python3
"""Keeps a Ray that is installed for tests and demos from addressing other hosts: offline.py ENVIRONMENT

Even without usage statistics, Ray asks the metadata services of three clouds where it runs, and posts a report. It
also finds its own address by the route to a public DNS server. No setting turns that off, so this appends other
definitions to Ray's modules.
"""

import sys
from dataclasses import dataclass
from pathlib import Path

MARK = "\n# Ostler's tests and demos address no other host.\n"

USAGE = """
def get_cloud_from_metadata_requests():
    return "unknown"

UsageReportClient.report_usage_data = lambda *arguments: None
"""

TPU = """
def _get_tpu_metadata(key):
    return None
"""

# A pod must have the address under which other pods reach it, and its route to the API server tells that.
OWN_ADDRESS = """
def node_ip_address_from_perspective(address=None, _by_route=node_ip_address_from_perspective):
    import os, socket
    api_server = os.environ.get("KUBERNETES_SERVICE_HOST")
    return _by_route(socket.gethostbyname(api_server) + ":443") if api_server else "127.0.0.1"
"""


@dataclass(frozen=True)
class Patch:
    name: str
    # The first of these that mentions `name` gets the text. Ray has moved some modules between versions.
    modules: tuple[str, ...]
    text: str


PATCHES = [
    Patch("get_cloud_from_metadata_requests", ("_common/usage/usage_lib.py", "_private/usage/usage_lib.py"), USAGE),
    Patch("_get_tpu_metadata", ("_private/accelerators/tpu.py",), TPU),
    Patch("node_ip_address_from_perspective", ("_common/network_utils.py", "_private/services.py"), OWN_ADDRESS),
]


def apply(patch: Patch, ray: Path) -> None:
    modules = [ray / module for module in patch.modules]
    module = next((one for one in modules if one.exists() and patch.name in one.read_text()), None)
    if module is None:
        sys.exit(f"{ray} has no `{patch.name}`: find out what this version of Ray addresses, and edit {__file__}")

    source = module.read_text()
    patched = source.partition(MARK)[0] + MARK + patch.text
    if patched != source:
        module.write_text(patched)


def main(environment: Path) -> None:
    ray = next(environment.glob("lib/python*/site-packages/ray"))
    for patch in PATCHES:
        apply(patch, ray)
    (ray.parent / "ray-offline.pth").write_text('import os; os.environ.setdefault("RAY_USAGE_STATS_ENABLED", "0")\n')


if __name__ == "__main__":
    main(Path(sys.argv[1]))
