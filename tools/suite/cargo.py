"""The test programs of the workspace.

Cargo compiles a dependency again when another set of its features is asked for, and that depends on the
packages that are selected. So these commands select targets of the whole workspace, never a package.
"""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from jobs import ROOT

TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()
OSTLER = TARGET / "debug/ostler"
MESSAGES = "--message-format=json-render-diagnostics"


@dataclass(frozen=True)
class Program:
    """A test program that was built."""

    name: str
    path: Path
    crate: Path

    def tests(self) -> list[str]:
        listing = subprocess.check_output([self.path, "--list", "--format=terse"], text=True)
        return [line.removesuffix(": test") for line in listing.splitlines()]


def test_targets() -> dict[str, str]:
    """The package of each program in a `tests` folder."""
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    packages = json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]
    return {
        target["name"]: package["name"]
        for package in packages
        for target in package["targets"]
        if "test" in target["kind"]
    }


def programs(build_log: str) -> list[Program]:
    """The test programs that a build with `MESSAGES` names."""
    messages = (json.loads(line) for line in build_log.splitlines() if line.startswith('{"reason"'))
    return [
        Program(one["target"]["name"], Path(one["executable"]), Path(one["manifest_path"]).parent)
        for one in messages
        if one.get("executable") and one["profile"]["test"]
    ]
