"""What the tiers select. Nothing is built or run."""

import asyncio
import re
import unittest
from pathlib import Path

import short
from cargo import Program
from jobs import ROOT, Runner
from needs import COMPILE_KUBERNETES
from parts import LONG, PARTS, select
from suite import Stopped, Suite, named_tests

MODULES = re.findall(r"^mod (\w+);", (ROOT / "testing/e2e/tests/main.rs").read_text(), re.MULTILINE)
TESTS = [*(f"{module}::test" for module in MODULES), *short.RAY_TESTS, *short.KUBERNETES_TESTS, *short.POLARS_TESTS]


class MockProgram(Program):
    def tests(self, *selection):
        return TESTS if self.name == "system" else []


class DryRun(Suite):
    def __init__(self, part, has_sandbox=True):
        super().__init__(Runner(Path(), 1, has_sandbox), [part])
        self.jobs, self.needs = [], set()
        asyncio.run(PARTS[part](self))

    async def run(self, *jobs):
        self.jobs += jobs

    async def need(self, *jobs):
        self.needs.update(job.name for job in jobs)

    async def prepare(self, *environments, tests=()):
        self.needs.update(environments)
        return [MockProgram(name, Path(), Path()) for name in tests]


class PartsTest(unittest.TestCase):
    def test_the_long_tier_runs_every_system_test(self):
        words = {word for part in LONG for job in DryRun(part).jobs for word in job.command}
        self.assertEqual(set(TESTS) - words, set(), "add the module to a part in tools/suite/long.py")

    def test_the_workflow_runs_every_part(self):
        self.assertIn(f"part: [short, lint, {', '.join(LONG)}]", (ROOT / ".github/workflows/test.yml").read_text())

    def test_each_part_comes_first_for_some_commit(self):
        orders = [select(["long"], commit) for commit in range(0xFFF, 0xFFF + len(LONG))]
        self.assertCountEqual([order[0] for order in orders], LONG)
        for order in orders:
            self.assertCountEqual(order, LONG)

    def test_one_of_the_first_two_parts_compiles_no_kubernetes(self):
        slow = {part for part in LONG if DryRun(part).needs & {"kube-lab", "controllers"}}
        self.assertCountEqual(slow, COMPILE_KUBERNETES)
        for commit in range(len(LONG)):
            self.assertFalse(slow.issuperset(select(["long"], commit)[:2]))

    def test_without_a_sandbox_ray_is_skipped_and_not_installed(self):
        run = DryRun("main-paths", has_sandbox=False)
        self.assertEqual([job.name for job in run.runner.skipped], ["Ray"])
        self.assertEqual({job.sandbox for job in run.jobs}, {"preferred"})
        self.assertEqual(run.needs, {"kubernetes-env", "helm"})

    def test_a_renamed_test_is_noticed(self):
        with self.assertRaisesRegex(Stopped, "ray::renamed"):
            named_tests("part", MockProgram("system", Path(), Path()), 0, ["ray::test", "ray::renamed"], "job")
