"""What the parts are made of: jobs, and the downloads and builds that they share."""

import asyncio
import math
import shlex
import sys
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

import cargo
from cargo import OSTLER, Program
from jobs import Job, Result, Runner

# Shares of a core. Ray's processes give up if they start too slowly, so a Ray cluster reserves more than its
# average. A control plane mostly waits.
RAY = 0.8
CONTROL_PLANE = 0.3
LIGHT = 0.2
WAITING = 0.03
BUSY = 1.0
ALONE = math.inf
# KubeRay starts several Ray nodes at the same moment, beside a control plane and the operator.
KUBERAY = ALONE


class Stopped(Exception):
    """The run cannot go on. The message says what to do."""


def setup(name: str, *command: str, lock: str = "") -> Job:
    return Job("setup", name, command, sandbox="none", is_test=False, lock=lock)


def make(target: str) -> Job:
    return setup(target, "make", target)


def build(name: str, *arguments: str) -> Job:
    return setup(f"build of {name}", "cargo", *arguments, cargo.MESSAGES, lock="cargo")


class Suite:
    def __init__(self, runner: Runner, parts: Iterable[str]) -> None:
        self.runner = runner
        self.parts = list(parts)
        self.finished: list[str] = []
        self._setups: dict[str, asyncio.Task[Result]] = {}

    async def run(self, *jobs: Job) -> None:
        await asyncio.gather(*map(self.runner.run, jobs))

    async def need(self, *jobs: Job) -> list[Result]:
        """Runs each job unless another part has, and waits for all."""
        for job in jobs:
            if job.name not in self._setups:
                self._setups[job.name] = asyncio.create_task(self._set_up(job))
        return await asyncio.gather(*(self._setups[job.name] for job in jobs))

    async def _set_up(self, job: Job) -> Result:
        result = await self.runner.run(job)
        if result.problem:
            command = shlex.join(str(word) for word in job.command if word != cargo.MESSAGES)
            raise Stopped(f"the run has stopped. Correct the error above, and retry `{command}`")
        return result

    async def prepare(self, *environments: str, tests: Sequence[str] = ()) -> list[Program]:
        """Builds the commands and at least these test programs, while `make` installs the environments."""
        if "rust" in self.parts:
            # That part needs every program, and one build keeps the cores busier than several do.
            name, targets = "ostler and its tests", ["--tests"]
        else:
            name, targets = ", ".join(["ostler", *tests]), [f"--test={test}" for test in tests]

        job = build(name, "build", "--profile=test", "--bins", *targets)
        built, *_ = await self.need(job, *map(make, environments))
        return cargo.programs(built.output())

    async def program(self, name: str, *environments: str) -> Program:
        built = await self.prepare(*environments, tests=[name])
        return next(program for program in built if program.name == name)


def tests_of(part: str, program: Program, cores: float, *arguments: str, name: str = "") -> Job:
    environment = {"CARGO_MANIFEST_DIR": str(program.crate), "OSTLER_BIN": str(OSTLER)}
    command: list[str | Path] = [program.path, *arguments]
    return Job(part, name or program.title, command, cores, directory=program.crate, environment=environment)


def named_tests(part: str, program: Program, cores: float, tests: Sequence[str], name: str) -> Job:
    # A test program passes if it knows none of the names, and runs all tests if it is given none.
    unknown = set(tests).difference(program.tests())
    if unknown or not tests:
        raise Stopped(f"tools/suite names tests that do not exist: {', '.join(sorted(unknown)) or name}")
    return tests_of(part, program, cores, "--exact", *tests, name=name)


def on_control_planes(part: str, system: Program, tests: Sequence[str], count: int) -> list[Job]:
    """Divides the tests, because those of one control plane take turns: an Ostler sees the whole cluster."""
    return [named_tests(part, system, CONTROL_PLANE, tests[n::count], f"control plane {n + 1}") for n in range(count)]


def unittests(part: str, folder: str, pattern: str = "test*.py") -> Job:
    command = [sys.executable, "-m", "unittest", "discover", f"{folder}/tests", pattern]
    return Job(part, folder, command, LIGHT, environment={"PYTHONPATH": folder, "OSTLER_BIN": str(OSTLER)})


def harmless(job: Job) -> Job:
    """Marks a job that addresses only its own servers on loopback, and ends only processes that it has started."""
    return replace(job, sandbox="preferred")
