"""What the tests need from the machine. All else is downloaded or built into the cache."""

import importlib.util
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass

from jobs import SANDBOX


@dataclass(frozen=True)
class Need:
    programs: tuple[str, ...]
    remedy: str
    # Empty if every part needs them.
    parts: tuple[str, ...] = ()


COMPILE_KUBERNETES = ("kubernetes", "kuberay", "benchmarks", "go-vet")
NEEDS = [
    Need(("cargo",), "install Rust with rustup"),
    Need(("cc",), "install gcc"),
    Need(("git",), "install git", ("quick", "lint", "go-vet", "tools")),
    Need(("unshare", "setpriv", "flock", "nsenter", "prlimit"), "install util-linux"),
    Need(("ip",), "install iproute2", ("ray", "kuberay", "benchmarks", "dist", "tools")),
    Need(("hostname",), "install hostname", ("kuberay", "benchmarks")),
    Need(("go",), "install Go 1.27 or newer", (*COMPILE_KUBERNETES, "providers", "tools")),
    Need(("npm",), "install Node.js 26 or newer", ("lint", "tools")),
    Need(("openssl",), "install openssl", ("dist",)),
    Need(("ssh", "ssh-keygen"), "install openssh-client", ("ray",)),
    Need(
        ("apt-get", "dpkg"),
        "use Debian or Ubuntu, whose packages the tests unpack, or run only `make test`",
        ("ray", "kuberay", "benchmarks", "providers", "browser", "dist"),
    ),
]

NO_NAMESPACES = """the tests run in user namespaces, which this system refuses ({error}).
  On Ubuntu 24.04 or newer: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
  On other systems: sudo sysctl user.max_user_namespaces=15000
  In a container: start it with --privileged"""


def missing(parts: Sequence[str]) -> list[str]:
    """A sentence with a remedy for each thing that these parts lack."""
    path = os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin", "/sbin"])
    problems = []

    for need in NEEDS:
        if need.parts and not set(need.parts) & set(parts):
            continue
        if absent := [program for program in need.programs if not shutil.which(program, path=path)]:
            problems.append(f"{', '.join(absent)} not found: {need.remedy}")

    if not importlib.util.find_spec("ensurepip"):
        problems.append("Python cannot create virtual environments: install python3-venv")
    return problems


def sandbox_problem() -> str:
    tried = subprocess.run([SANDBOX, "true"], capture_output=True, text=True)
    return NO_NAMESPACES.format(error=tried.stderr.strip()) if tried.returncode else ""


def is_ci() -> bool:
    return os.environ.get("CI", "").lower() not in ("", "0", "false")


# The demos need what every part needs.
if __name__ == "__main__":
    sys.exit("\n".join(missing([])) or 0)
