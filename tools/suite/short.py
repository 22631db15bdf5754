"""The parts of `make test`. They need no Go, Node.js or Debian, and must stay within its documented time."""

import subprocess
from dataclasses import replace

from cargo import Program
from jobs import CACHE, Job
from suite import LIGHT, RAY, WAITING, Suite, harmless, named_tests, on_control_planes, tests_of, unittests

# The tests of these crates only compute, in virtual time.
WITHOUT_DEADLINES = {"scaling", "planner", "sim", "xtask"}
# These wait for timeouts, and use hardly any CPU. With a larger share, the run would end with them alone.
ONLY_WAITING = {"support/http (server)", "workloads/kubernetes (scripted)", "workloads/polars (all)"}

RAY_TESTS = [
    "ray::scaling::a_newest_ray_grows_and_shrinks",
    "ray::drain::a_drain_is_rejected_since_work_came_back",
    "ray::faults::a_machine_killed_from_outside_is_replaced",
    "ray::quick_start::the_guide_starts_a_cluster_runs_a_task_and_cleans_up",
]
KUBERNETES_TESTS = [
    "kubernetes::adoption::nodes_are_adopted_when_the_store_is_lost",
    "kubernetes::chart::a_release_scales_the_cluster_and_a_second_one_is_not_installed",
    "kubernetes::pod_constraints::spread_over_zones",
    "kubernetes::deploy::the_manifests_and_the_chart_are_taken",
    "kubernetes::faults::a_pool_that_is_refused_rests_and_its_pods_go_elsewhere",
    "kubernetes::faults::killed_during_a_drain",
    "kubernetes::scale_up::from_zero_up_and_back_to_zero",
    "kubernetes::leader_election::the_second_takes_over_from_one_that_was_killed",
    "kubernetes::scale_down::a_budget_is_kept_while_a_node_is_emptied",
    "kubernetes::scale_down::a_job_is_left_to_finish",
    "kubernetes::scale_down::down_drains_every_node",
    "kubernetes::scale_down::several_nodes_become_one_cheaper",
    "kubernetes::permissions::a_live_check_names_the_rights_that_are_missing",
    "kubernetes::savings::the_estimate_comes_true",
    "kubernetes::shadow::a_shadow_says_what_it_would_do_and_does_nothing",
]
POLARS_TESTS = [
    "polars_workers::a_target_survives_a_kill_between_accept_and_launch",
    "polars_workers::bounds_follow_the_configuration_and_a_listed_worker_is_replaced",
    "polars_workers::down_ends_the_workers_that_a_stopped_ostler_left",
]


def kubernetes_paths(part: str, system: Program, environment: str) -> list[Job]:
    kubernetes = {"KUBE_LAB": str(CACHE / environment / "run")}
    jobs = on_control_planes(part, system, KUBERNETES_TESTS, 1)
    return [harmless(replace(job, environment={**job.environment, **kubernetes})) for job in jobs]


async def main_paths(suite: Suite) -> None:
    part = "main-paths"
    environments = ["kubernetes-env", "helm"]
    if suite.runner.has_sandbox:
        environments.append("newest-ray-env")
    system = await suite.program("system", *environments)

    jobs = kubernetes_paths(part, system, "kubernetes-env")
    ray = named_tests(part, system, RAY, RAY_TESTS, "Ray")
    if suite.runner.has_sandbox:
        jobs.append(ray)
    else:
        suite.runner.skip(ray, "without user namespaces, others could reach Ray's ports and run code through them")
    await suite.run(*jobs, harmless(named_tests(part, system, LIGHT, POLARS_TESTS, "Polars")))


def share_of(program: Program) -> float:
    if program.crate.name in WITHOUT_DEADLINES:
        return 0
    return WAITING if program.title in ONLY_WAITING else RAY


async def rust(suite: Suite) -> None:
    programs = [program for program in await suite.prepare("helm") if program.name != "system"]
    jobs = [harmless(tests_of("rust", program, share_of(program))) for program in sorted(programs, key=share_of)]

    local = next(program for program in programs if program.title == "providers/process (local)")
    as_another = tests_of("rust", local, LIGHT, "--ignored", name="machines_run_as_another_user")
    if may_change_user():
        # The sandbox has only one user.
        jobs.append(replace(as_another, sandbox="none"))
    else:
        suite.runner.skip(as_another, "only root may start processes as another user")

    await suite.run(*jobs)


def may_change_user() -> bool:
    """In some containers, not even root may."""
    try:
        subprocess.run(["true"], user="nobody", extra_groups=[], check=True)
    except OSError, KeyError:
        return False
    return True


async def docs(suite: Suite) -> None:
    await suite.prepare()
    await suite.run(harmless(unittests("docs", "tools/docs")))
