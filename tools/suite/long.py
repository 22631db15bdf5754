"""The parts of the long tier."""

from dataclasses import replace

from cargo import OSTLER, TARGET, Program
from jobs import CACHE, Job
from short import kubernetes_paths
from suite import (
    ALONE,
    BUSY,
    CONTROL_PLANE,
    KUBERAY,
    LIGHT,
    RAY,
    Suite,
    build,
    make,
    named_tests,
    on_control_planes,
    setup,
    tests_of,
    unittests,
)


def module(part: str, system: Program, name: str, cores: float) -> Job:
    """The tests of one module of `testing/e2e/tests`."""
    return named_tests(part, system, cores, system.module(name), name)


async def days(suite: Suite) -> None:
    sim = await suite.program("sim")
    tests = sim.tests("--ignored", "--skip=crash::one_crash")
    # The longest tests go last, so that a run with a deadline finishes the others.
    tests.sort(key=lambda test: test.startswith("app_availability::"))
    jobs = [tests_of("days", sim, 0, "--ignored", "--exact", test, name=test) for test in tests]
    # Many of these tests use every core. Together they would starve the builds of other parts, so they take turns.
    # The longest needs about 110 CPU minutes on a slow machine.
    await suite.run(*(replace(job, lock="days", timeout_s=4 * 3600) for job in jobs))


async def ray(suite: Suite) -> None:
    system = await suite.program("system", "ray-env", "ssh-env", "moto-env")
    # Each of these starts a Ray cluster, so they would take turns in one process.
    tests = system.module("ray") + system.module("ray_client")
    jobs = [named_tests("ray", system, RAY, [test], test) for test in tests]
    jobs += [module("ray", system, name, RAY) for name in ("ssh", "polars_workers")]
    # The longest tests start first.
    await suite.run(*sorted(jobs, key=lambda job: not job.name.startswith(("ssh", "ray::kill::"))))


async def kubernetes(suite: Suite) -> None:
    needs = ["controllers", "karpenter-crds", "helm", "moto-env", "ray-env", "prometheus-env"]
    system = await suite.program("system", *needs)
    cores = dict.fromkeys(["scheduler_agreement", "machines", "kube_client", "kwok", "kube_lab"], CONTROL_PLANE)
    following = system.module("following")
    # The series against a mock run twenty Ostlers at once.
    heavy = {test: ALONE if "mock" in test else BUSY for test in following if "::series_" in test}
    # An unoptimized Ostler needs a CPU minute to convert and plan a hundred large NodePools.
    heavy |= {test: BUSY for test in following if "::many_pools::" in test}
    # Each of these starts a control plane of its own.
    with_crds = [test for test in following if "::crds::" in test]
    others = [test for test in following if test not in heavy and test not in with_crds]
    # Moto and Karpenter keep a core busy for each of these tests, and that of the EKS page measures times.
    on_aws = {test: ALONE if "::eks::" in test else BUSY for test in system.module("karpenter_aws")}
    long_ones = [named_tests("kubernetes", system, share, [test], test) for test, share in heavy.items()]
    # The chart's pods need addresses of their own.
    long_ones += [
        replace(named_tests("kubernetes", system, share, [test], test), user="namespace-root")
        for test, share in on_aws.items()
    ]
    promtool = CACHE / "prometheus-env/bin/promtool"
    await suite.run(
        *sorted(long_ones, key=lambda job: -job.cores),
        named_tests("kubernetes", system, CONTROL_PLANE, others, "following"),
        *(named_tests("kubernetes", system, CONTROL_PLANE, [test], test) for test in with_crds),
        *on_control_planes("kubernetes", system, system.module("kubernetes"), 3),
        *(module("kubernetes", system, name, share) for name, share in cores.items()),
        replace(module("kubernetes", system, "on_call", CONTROL_PLANE), user="namespace-root"),
        Job("kubernetes", "oracle-karpenter", ["make", "oracle-karpenter", "SMALLEST=1"]),
        Job("kubernetes", "the alert rules", [promtool, "test", "rules", "xtask/tests/alerts.yaml"], LIGHT),
    )


async def node_pools(suite: Suite) -> None:
    system = await suite.program("system", "kubernetes-env", "newest-karpenter")
    await suite.run(module("node-pools", system, "node_pool_oracle", ALONE))


async def oldest_kubernetes(suite: Suite) -> None:
    system = await suite.program("system", "oldest-kubernetes-env", "helm")
    await suite.run(*kubernetes_paths("oldest-kubernetes", system, "oldest-kubernetes-env"))


async def kuberay(suite: Suite) -> None:
    system = await suite.program("system", "controllers", "ray-env", "image-packages")
    # The clusters take turns, which needs seven minutes on a quiet machine and three times as long on a loaded one.
    job = module("kuberay", system, "kuberay", KUBERAY)
    await suite.run(replace(job, user="namespace-root", timeout_s=3000))


async def providers(suite: Suite) -> None:
    system = await suite.program("system", "ray-env", "moto-env", "slurm")
    custom = await suite.program("custom")
    await suite.run(
        *(module("providers", system, name, RAY) for name in ("slurm", "aws")),
        tests_of("providers", custom, RAY, "--ignored", name="your own provider in Go"),
    )


async def browser(suite: Suite) -> None:
    await suite.prepare("browser-env")
    command = (CACHE / "browser-env/bin/python", "tools/browser/test.py", OSTLER)
    await suite.run(Job("browser", "the page in Chromium", command, BUSY))
    command = (CACHE / "browser-env/bin/python", "tools/browser/report.py", OSTLER)
    await suite.run(Job("browser", "the report of savings in Chromium", command, BUSY))


async def polars(suite: Suite) -> None:
    await suite.prepare("polars-env")
    command = (CACHE / "polars-env/bin/python", "tools/polars/test.py", OSTLER)
    await suite.run(Job("polars", "clients in another language", command, RAY))


def benchmark(name: str, cores: float) -> Job:
    return Job("benchmarks", name, ["make", f"bench-{name}", "SMALLEST=1"], cores)


async def benchmarks(suite: Suite) -> None:
    """`bench-aws`, `bench-handover` and `bench-queries` are tests at a larger size, so other parts cover them."""
    await suite.prepare("ray-env", "browser-env", "controllers", "image-packages")
    await suite.need(build("the benchmarks", "build", "--profile=test", "--examples"))
    cores = {
        "kubernetes-load": LIGHT,
        "latency": RAY,
        "libraries": 2 * RAY,
        "consolidation": 2 * RAY,
        "prediction": 2 * RAY,
        "kubernetes-idle": LIGHT,
        "idle": LIGHT,
        "polars": LIGHT,
        "store": LIGHT,
        "evictions": LIGHT,
        "node-pools": LIGHT,
        "pending-pod": CONTROL_PLANE,
        "page": RAY,
        "ray": 0,
        "kubernetes": 0,
        "day": 0,
        "week": 0,
        "plan": 0,
        "karpenter": 0,
        "kuberay": KUBERAY,
    }
    live_day = ["make", "bench-day", "SMALLEST=1", "LIVE=1", "KIND=mixed", "SPEED=24", "SPOT=1", "PREDICT=1"]
    await suite.run(
        *(benchmark(name, share) for name, share in cores.items()),
        # Each side of the day makes namespaces of its own.
        Job("benchmarks", "a live day", live_day, 2 * CONTROL_PLANE, user="namespace-root"),
    )


async def tools(suite: Suite) -> None:
    # The build also downloads the crates that some of these tests ask Cargo about.
    await suite.prepare("lint-env", "ray-env", tests=["system"])
    # A test of the lints uses this release of Go, and cannot download it in the sandbox.
    await suite.need(setup("go-toolchain", "sh", "-c", ". tools/go-toolchain.sh && go version"))
    folders = ["suite", "lint", "days", "ray-env", "conda", "dist"]
    await suite.run(*(unittests("tools", f"tools/{folder}") for folder in folders))


async def site(suite: Suite) -> None:
    await suite.need(make("site-env"))
    await suite.run(Job("site", "the manual with MkDocs", [CACHE / "site-env/bin/mkdocs", "build", "--strict"]))


async def dist(suite: Suite) -> None:
    # The packaged command has none of the features that tests ask for. In the same directory it would
    # replace the one that the other parts are running.
    target = TARGET / "dist-build"
    options = ["--profile=dev", "--strip=false", "--compatibility=linux"]
    package = setup("packages", "tools/dist/package.sh", str(target / "dist"), *options, lock="cargo")
    await suite.need(make("image-packages"), make("helm"))
    await suite.need(replace(package, environment={"CARGO_TARGET_DIR": str(target), "GZIP_LEVEL": "1"}))
    await suite.run(Job("dist", "the packages", ["tools/dist/test.sh", target / "dist"]))
