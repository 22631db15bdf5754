"""What `make quick` selects."""

import subprocess
import tempfile
import unittest
from pathlib import Path

import cargo
import quick
from jobs import ROOT


def features(*selection, edges="normal,dev"):
    """Each crate that the selection needs, with its features."""
    command = ["cargo", "tree", "--offline", f"--edges={edges}", "--prefix=none", "--format={p} {f}", *selection]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    return {line.removesuffix(" (*)") for line in lines if line}


class QuickTest(unittest.TestCase):
    def test_edits_are_what_is_not_committed_or_else_the_last_commit(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))

        def git(command):
            identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
            subprocess.run(["git", *identity, *command.split()], cwd=root, check=True, capture_output=True)

        git("init")
        for name in ("old", "last"):
            (root / name).write_text(name)
            git("add .")
            git("commit -m one")
        self.assertEqual(quick.edited_files(root), [root / "last"])

        git("mv old moved")
        (root / "new file").touch()
        self.assertCountEqual(quick.edited_files(root), [root / "old", root / "moved", root / "new file"])

    def test_only_an_edit_that_can_change_a_decision_is_simulated(self):
        def simulated(*names):
            files = [ROOT / name for name in names]
            return [job.name for job in quick.simulations(files, quick.owners(files, cargo.packages()))]

        played = simulated("crates/core/scaling/src/lib.rs")
        self.assertEqual(len(played), 1 + len(quick.SCENARIOS))
        self.assertIn("20 bad days", played)
        self.assertEqual(simulated("crates/providers/aws/src/lib.rs", "README.md", "scenarios/deleted.yaml"), [])
        self.assertEqual(simulated("scenarios/thousand-machines.yaml"), ["thousand-machines.yaml"])

    def test_the_named_scenarios_exist(self):
        self.assertEqual([name for name in quick.SCENARIOS if not (ROOT / "scenarios" / name).exists()], [])

    def test_the_selection_compiles_no_dependency_again(self):
        selected = features(*(f"--package={name}" for name in cargo.ALL_FEATURES))
        self.assertEqual(selected - features("--workspace"), set())

    def test_the_tests_share_the_dependencies_of_the_demos_and_of_xtask(self):
        without_tests = features("--workspace", edges="normal,no-proc-macro")
        self.assertEqual(without_tests - features("--workspace"), set())
