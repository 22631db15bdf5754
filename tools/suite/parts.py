"""The parts of `make test`: what each needs, and what it runs."""

import asyncio
import math
import os
import sys
from collections.abc import Callable, Coroutine, Iterable
from dataclasses import replace
from pathlib import Path

import cargo
from cargo import OSTLER, TARGET, Program
from jobs import CACHE, Job, Result, Runner

# Shares of a core. Ray's processes give up if they start too slowly, so a Ray cluster reserves more than its
# average. A control plane mostly waits.
RAY = 0.8
CONTROL_PLANE = 0.3
LIGHT = 0.2
BUSY = 1.0
ALONE = math.inf
# KubeRay starts several Ray nodes at the same moment, beside a control plane and the operator.
KUBERAY = ALONE

# The programs of `testing/e2e/tests` that each part runs.
SYSTEM_TESTS = {
    "ray": ["e2e", "ray_client", "ssh", "polars_workers"],
    "kubernetes": ["kubernetes", "worlds", "machines", "karpenter_aws", "kube_client", "kwok", "kube_lab"],
    "kuberay": ["kuberay"],
    "providers": ["slurm", "aws"],
}
# The scenarios of one control plane take turns, since an Ostler sees the whole cluster.
CONTROL_PLANES = 3
# The tests of these crates only compute, in virtual time.
WITHOUT_DEADLINES = {"packing", "planner", "sim", "xtask"}


class Blocked(Exception):
    """Something that a part needs has failed."""


def setup(name: str, *command: str, lock: str = "") -> Job:
    return Job("setup", name, command, isolated=False, is_test=False, lock=lock)


def make(target: str) -> Job:
    return setup(target, "make", target)


def build(name: str, *arguments: str) -> Job:
    return setup(name, "cargo", *arguments, cargo.MESSAGES, lock="cargo")


class Suite:
    """The selected parts, and the downloads and builds that they share."""

    def __init__(self, runner: Runner, parts: Iterable[str]) -> None:
        self.run = runner.run
        self.skip = runner.skip
        self.parts = list(parts)
        self._setups: dict[str, asyncio.Task[Result]] = {}

    async def need(self, *jobs: Job) -> list[Result]:
        """Runs each job unless another part has, and waits for all."""
        for job in jobs:
            if job.name not in self._setups:
                self._setups[job.name] = asyncio.create_task(self.run(job))
        results = await asyncio.gather(*(self._setups[job.name] for job in jobs))
        failed = [result.job.name for result in results if result.problem]
        if failed:
            raise Blocked(", ".join(failed))
        return results

    async def run_all(self, jobs: Iterable[Job]) -> None:
        await asyncio.gather(*map(self.run, jobs))

    async def systems(self, *environments: str) -> dict[str, Program]:
        """Builds the commands and the programs of `SYSTEM_TESTS`, while the environments are made."""
        # With a test among the targets, the commands are built from the same dependencies as all tests.
        tests = ["cli", *(name for part in self.parts for name in SYSTEM_TESTS.get(part, []))]
        arguments = ["--profile=test", "--bins", *(f"--test={name}" for name in tests)]
        if "benchmarks" in self.parts:
            arguments.append("--examples")
        built, *_ = await self.need(build("system tests", "build", *arguments), *map(make, environments))
        return {program.name: program for program in cargo.programs(built.output())}

    async def standalone(self) -> list[Program]:
        """Builds the test programs that need no other system."""
        packages = cargo.packages()
        targets = [name for package in packages for name in package.tests]
        system = {name for package in packages if package.name == "ostler-e2e" for name in package.tests}
        if unknown := system.difference(*SYSTEM_TESTS.values()):
            raise Blocked(f"a place for {', '.join(unknown)} in SYSTEM_TESTS of tools/suite/parts.py")
        tests = [f"--test={name}" for name in targets if name not in system]
        (built,) = await self.need(build("other tests", "test", "--no-run", "--lib", "--bins", *tests))
        return cargo.programs(built.output())


def tests_of(part: str, program: Program, cores: float, *arguments: str, name: str = "") -> Job:
    environment = {"CARGO_MANIFEST_DIR": str(program.crate), "OSTLER_BIN": str(OSTLER)}
    command: list[str | Path] = [program.path, *arguments]
    return Job(part, name or program.name, command, cores, directory=program.crate, environment=environment)


def one_by_one(part: str, program: Program) -> list[Job]:
    """For programs whose tests each start a Ray cluster, and would take turns in one process."""
    return [tests_of(part, program, RAY, "--exact", test, name=test) for test in program.tests()]


def benchmark(name: str, cores: float) -> Job:
    return Job("benchmarks", name, ["make", f"bench-{name}", "SMALLEST=1"], cores)


def unittests(part: str, folder: str) -> Job:
    command = [sys.executable, "-m", "unittest", "discover", f"{folder}/tests"]
    return Job(part, folder, command, LIGHT, environment={"PYTHONPATH": folder})


async def ray(suite: Suite) -> None:
    built = await suite.systems("ray-env", "ssh-env", "moto-env")
    jobs = one_by_one("ray", built["e2e"]) + one_by_one("ray", built["ray_client"])
    jobs += [tests_of("ray", built[name], RAY) for name in ("ssh", "polars_workers")]
    # The longest tests start first.
    await suite.run_all(sorted(jobs, key=lambda job: not job.name.startswith(("ssh", "kill::"))))


async def kubernetes(suite: Suite) -> None:
    built = await suite.systems("controllers", "helm", "moto-env", "ray-env")
    scenarios = built["kubernetes"]
    tests = scenarios.tests()
    shares = {f"scenarios {n + 1}": tests[n::CONTROL_PLANES] for n in range(CONTROL_PLANES)}
    jobs = [
        tests_of("kubernetes", scenarios, CONTROL_PLANE, "--exact", *share, name=name)
        for name, share in shares.items()
    ]
    for name in SYSTEM_TESTS["kubernetes"][1:]:
        # Moto and Karpenter are busy with hundreds of launches.
        cores = 2 * CONTROL_PLANE if name == "karpenter_aws" else CONTROL_PLANE
        jobs.append(tests_of("kubernetes", built[name], cores))
    jobs.append(Job("kubernetes", "oracle-karpenter", ["make", "oracle-karpenter", "SMALLEST=1"], 0))
    await suite.run_all(jobs)
    # Without Helm, as in `make check`, this program leaves out the chart.
    chart = next(program for program in await suite.standalone() if program.name == "deploy")
    await suite.run(tests_of("kubernetes", chart, 0))


async def kuberay(suite: Suite) -> None:
    built = await suite.systems("controllers", "ray-env", "image-packages")
    tests = replace(tests_of("kuberay", built["kuberay"], KUBERAY), user="namespace-root")
    jobs = [tests]
    if "benchmarks" in suite.parts:
        # Jobs that need the whole machine run in a row, since all others must end before each such row begins.
        jobs.append(benchmark("kuberay", KUBERAY))
    await suite.run_all(jobs)


async def providers(suite: Suite) -> None:
    built = await suite.systems("ray-env", "moto-env", "slurm")
    await suite.run_all(tests_of("providers", built[name], RAY) for name in SYSTEM_TESTS["providers"])
    custom = next(program for program in await suite.standalone() if program.name == "custom")
    await suite.run(tests_of("providers", custom, RAY, "--ignored", name="your own provider in Go"))


async def browser(suite: Suite) -> None:
    await suite.systems("browser-env")
    command = (CACHE / "browser-env/bin/python", "tools/browser/test.py", OSTLER)
    await suite.run(Job("browser", "the page in Chromium", command, BUSY))
    command = (CACHE / "browser-env/bin/python", "tools/browser/report.py", OSTLER)
    await suite.run(Job("browser", "the report of savings in Chromium", command, BUSY))


async def polars(suite: Suite) -> None:
    await suite.systems("polars-env")
    command = (CACHE / "polars-env/bin/python", "tools/polars/test.py", OSTLER)
    await suite.run(Job("polars", "clients in another language", command, RAY))


async def benchmarks(suite: Suite) -> None:
    """`bench-aws`, `bench-handover` and `bench-queries` are tests at a larger size, so other parts cover them."""
    await suite.systems("ray-env", "browser-env", "controllers", "image-packages")
    cores = {
        "kubernetes-load": LIGHT,
        "latency": RAY,
        "libraries": 2 * RAY,
        "prediction": 2 * RAY,
        "kubernetes-idle": LIGHT,
        "idle": LIGHT,
        "polars": LIGHT,
        "store": LIGHT,
        "offerings": LIGHT,
        "page": RAY,
        "ray": 0,
        "kubernetes": 0,
        "day": 0,
        "week": 0,
        "plan": 0,
        "karpenter": 0,
    }
    if "kuberay" not in suite.parts:
        cores["kuberay"] = KUBERAY
    await suite.run_all(benchmark(name, share) for name, share in cores.items())


async def rust(suite: Suite) -> None:
    def job(program: Program) -> Job:
        cores = 0 if program.crate.name in WITHOUT_DEADLINES else RAY
        return tests_of("rust", program, cores, name=program.title)

    programs = await suite.standalone()
    jobs = [job(program) for program in programs if program.tests()]

    local = next(program for program in programs if program.title == "provider-process (local)")
    as_another = tests_of("rust", local, LIGHT, "--ignored", name="machines_run_as_another_user")
    if os.geteuid() == 0:
        jobs.append(replace(as_another, user="root"))
    else:
        suite.skip(as_another, "only root may start processes as another user")

    doc_tests = Job("rust", "examples in comments", ["cargo", "test", "--doc"], lock="cargo")
    await suite.run_all([*jobs, doc_tests])


async def lint(suite: Suite) -> None:
    def check(name: str, *command: str) -> Job:
        # They may download crates or modules.
        return Job("lint", name, command, isolated=False, lock=command[0])

    jobs = [
        check("rustfmt", "cargo", "fmt", "--all", "--check"),
        check("clippy", "cargo", "clippy", "--all-targets", "--", "-D", "warnings"),
    ]
    if "rust" not in suite.parts:
        tests = ["--test=cli", "--test=walls", "--", "released::", "dependency"]
        jobs.append(check("released output, unused dependencies", "cargo", "test", *tests))
        jobs.append(check("links in comments", "cargo", "doc", "--no-deps", "--document-private-items"))
    await suite.run_all(jobs)
    await suite.need(make("lint-env"))
    await suite.run(check("other languages", sys.executable, "tools/lint/lint.py"))
    await suite.run(check("workflows", str(CACHE / "lint-env/bin/actionlint")))
    await suite.run(check("licenses", str(CACHE / "lint-env/bin/cargo-deny"), "check", "licenses", "sources"))


async def tools(suite: Suite) -> None:
    # The build also downloads the crates that some of these tests ask Cargo about.
    await suite.systems("lint-env", "ray-env")
    await suite.run_all(unittests("tools", f"tools/{folder}") for folder in ("suite", "lint", "days", "ray-env"))
    await suite.run(replace(unittests("tools", "tools/docs"), environment={"OSTLER_BIN": str(OSTLER)}))


async def dist(suite: Suite) -> None:
    # The packaged command has none of the features that tests ask for. In the same directory it would
    # replace the one that the other parts are running.
    target = TARGET / "dist-build"
    options = ["--profile=dev", "--strip=false", "--compatibility=linux"]
    package = setup("packages", "tools/dist/package.sh", str(target / "dist"), *options)
    if suite.parts != ["dist"]:
        # It is needed last, so it does not compete with the builds that the other parts wait for.
        await suite.standalone()
    await suite.need(make("image-packages"))
    await suite.need(replace(package, environment={"CARGO_TARGET_DIR": str(target), "GZIP_LEVEL": "1"}))
    await suite.run(Job("dist", "the wheel, the tarball and the image", ["tools/dist/test.sh", target / "dist"]))


# The builds start in this order, so the parts with other systems come first. KubeRay leads, because
# the other builds can use the time that it leaves.
PARTS: dict[str, Callable[[Suite], Coroutine[None, None, None]]] = {
    part.__name__: part
    for part in (kuberay, kubernetes, ray, benchmarks, providers, browser, polars, rust, lint, tools, dist)
}
