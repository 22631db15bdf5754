"""What the tests need from the machine. All else is downloaded or built into the cache."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass

from jobs import SANDBOX


@dataclass(frozen=True)
class Need:
    programs: tuple[str, ...]
    remedy: str
    # Empty if every part needs them.
    parts: tuple[str, ...] = ()


NEEDS = [
    Need(("cargo",), "install Rust with rustup"),
    Need(("cc",), "install gcc"),
    Need(("git",), "install git"),
    Need(("unshare", "setpriv", "flock", "nsenter", "prlimit"), "install util-linux"),
    Need(("mount",), "install mount"),
    Need(("ip",), "install iproute2"),
    Need(("kill",), "install procps"),
    Need(("hostname",), "install hostname", ("kuberay", "benchmarks")),
    Need(("go",), "install Go 1.26 or newer", ("kubernetes", "kuberay", "benchmarks", "providers", "lint", "tools")),
    Need(("npm",), "install Node.js 20.19 or newer", ("lint", "tools")),
    Need(("openssl",), "install openssl", ("dist",)),
    Need(("ssh", "ssh-keygen"), "install openssh-client", ("ray",)),
    Need(
        ("apt-get", "dpkg"),
        "use Debian or Ubuntu, whose packages the tests unpack, or run only `make check`",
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

    # The sandbox itself needs some of those programs.
    return problems or _sandbox_problems()


def _sandbox_problems() -> list[str]:
    tried = subprocess.run([SANDBOX, "true"], capture_output=True, text=True)
    if tried.returncode == 0:
        return []
    return [NO_NAMESPACES.format(error=tried.stderr.strip())]
