"""`make quick`: formats, and runs the tests of what was edited."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

import cargo
from cargo import TARGET, Package, Program
from jobs import ROOT, Job
from suite import LIGHT, Suite, build, harmless, make, setup, tests_of

XTASK = TARGET / "debug/xtask"

# An edit in one of these crates can change what Ostler decides, so it is also tried in the simulator.
DECIDING = {"model", "scaling", "lifecycle", "planner", "audit", "kube-sim", "engine", "catalogue", "sim"}
# The generators decide nothing, but the simulated days are their test.
DECIDING |= {"generators"}
BAD_DAYS = 20
# Short ones, for each workload and each way in which a machine comes and goes.
SCENARIOS = [
    "consolidation/cheap-idle-node-goes-first.yaml",
    "consolidation/job-keeps-its-node.yaml",
    "consolidation/replace-loop.yaml",
    "consolidation/spot-notice-evicts-early.yaml",
    "scaling/polars-pools-share-one-limit.yaml",
    "scaling/ray-group-is-launched-at-once.yaml",
    "scaling/ray-idle-machines-make-room-under-a-limit.yaml",
]
# These simulate hundreds of days or scenarios. `make test` runs them.
SLOW: dict[str, list[str]] = {
    "sim": ["cost::", "crash::", "fault_injection::", "headroom::", "pairs::", "reports::", "scenario_expectations::"],
}


def edited_files(root: Path = ROOT) -> list[Path]:
    """What is not committed, or else what the last commit changed."""

    def listed(*arguments: str) -> list[Path]:
        names = subprocess.check_output(["git", *arguments, "-z"], cwd=root).split(b"\0")
        return [root / os.fsdecode(name) for name in names if name]

    changed = listed("diff", "HEAD", "--name-only", "--no-renames")
    new = listed("ls-files", "--others", "--exclude-standard")
    return changed + new or listed("show", "--format=", "--name-only", "--no-renames")


def owners(files: Sequence[Path], packages: Sequence[Package]) -> list[Package]:
    return [package for package in packages if any(file.is_relative_to(package.folder) for file in files)]


def build_of(edited: Sequence[Package]) -> Job:
    names = {*cargo.ALL_FEATURES, *(package.name for package in edited)}
    # The program `repository` is always there, because Cargo builds the command `xtask` along with it.
    tests = {"repository", *(test for package in edited for test in package.tests)}
    targets = ["--lib", *(f"--test={test}" for test in sorted(tests))]
    if any(package.name in cargo.ALL_FEATURES for package in edited):
        targets.append("--bins")
    return build("the edited tests", "test", "--no-run", *(f"--package={name}" for name in sorted(names)), *targets)


def tests(program: Program) -> Job:
    crate = program.crate.name
    skips = [f"--skip={name}" for name in SLOW.get(crate, [])]
    return tests_of("quick", program, LIGHT, *skips)


def simulations(files: Sequence[Path], edited: Sequence[Package]) -> list[Job]:
    scenarios = {file for file in files if file.is_relative_to(ROOT / "scenarios") and file.suffix == ".yaml"}
    scenarios = {file for file in scenarios if file.exists()}
    jobs = []

    if any(package.folder.name in DECIDING for package in edited):
        scenarios.update(ROOT / "scenarios" / name for name in SCENARIOS)
        jobs.append(Job("quick", f"{BAD_DAYS} bad days", [XTASK, "bad-days", f"--seeds={BAD_DAYS}"], LIGHT))

    return jobs + [Job("quick", file.name, [XTASK, "play", file], LIGHT) for file in sorted(scenarios)]


async def quick(suite: Suite) -> None:
    # It would make the build start again if it changed a file afterwards.
    await suite.need(setup("rustfmt", "cargo", "fmt", "--all"))

    files = edited_files()
    edited = owners(files, cargo.packages())
    if any(package.name == "ostler-e2e" for package in edited):
        print("The tests in testing/e2e need other systems: run their part, such as `make test-ray`.", flush=True)
        edited = [package for package in edited if package.name != "ostler-e2e"]

    built, _ = await suite.need(build_of(edited), make("helm"))
    folders = {package.folder for package in edited}
    programs = [one for one in cargo.programs(built.output()) if one.crate in folders or one.name == "repository"]
    await suite.run(*map(harmless, [*map(tests, programs), *simulations(files, edited)]))
