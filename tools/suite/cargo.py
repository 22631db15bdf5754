"""The test programs of the workspace.

Cargo compiles a dependency again when another set of its features is asked for, and that depends on the
packages that are selected. So commands select targets of the whole workspace, or packages together with `ALL_FEATURES`.
"""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from jobs import ROOT

TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()
OSTLER = TARGET / "debug/ostler"
# Together, these ask for every feature that the workspace does, and have next to no unit tests to build.
ALL_FEATURES = ["ostler-cli", "ostler-e2e", "xtask"]
MESSAGES = "--message-format=json-render-diagnostics"


@dataclass(frozen=True)
class Program:
    """A test program that was built."""

    name: str
    path: Path
    crate: Path

    @property
    def title(self) -> str:
        folder = os.path.relpath(self.crate, ROOT).removeprefix("crates/")
        return f"{folder} ({self.name})"

    def tests(self, *selection: str) -> list[str]:
        listing = subprocess.check_output([self.path, "--list", "--format=terse", *selection], text=True)
        return [line.removesuffix(": test") for line in listing.splitlines()]

    def module(self, name: str) -> list[str]:
        return [test for test in self.tests() if test.startswith(f"{name}::")]


@dataclass(frozen=True)
class Package:
    name: str
    folder: Path
    # The programs in its `tests` folder.
    tests: list[str]


def packages() -> list[Package]:
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    return [
        Package(
            one["name"],
            Path(one["manifest_path"]).parent,
            [target["name"] for target in one["targets"] if "test" in target["kind"]],
        )
        for one in json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]
    ]


def programs(build_log: str) -> list[Program]:
    """The test programs that a build with `MESSAGES` names."""
    messages = (json.loads(line) for line in build_log.splitlines() if line.startswith('{"reason"'))
    return [
        Program(one["target"]["name"], Path(one["executable"]), Path(one["manifest_path"]).parent)
        for one in messages
        if one.get("executable") and one["profile"]["test"]
    ]
