"""The part of `make-env.sh` that needs py-rattler: install.py CACHE DIRECTORY PACKAGE …"""

import asyncio
import os
import sys
from pathlib import Path

import rattler


async def install(cache: Path, directory: Path, packages: list[str]) -> None:
    gateway = rattler.Gateway(cache_dir=cache / "index")
    host = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], packages, gateway=gateway, virtual_packages=host)
    await rattler.install(records, directory, cache_dir=cache / "packages", show_progress=False)


def main() -> int:
    cache, directory, *packages = sys.argv[1:]
    try:
        asyncio.run(install(Path(cache), Path(directory), packages))
    except Exception as error:  # The errors of py-rattler have no base class of their own.
        print(f"cannot install {', '.join(packages)} from conda-forge: {error}", file=sys.stderr)
        print("Check the network connection, and try again.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    # The library's threads may still call into Python, which can crash an interpreter that is shutting down.
    os._exit(main())
