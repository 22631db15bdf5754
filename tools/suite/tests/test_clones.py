"""Clones that share a directory for their builds."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

MAKEFILE = Path(__file__).parents[3] / "Makefile"
BUILDS = ["debug/.fingerprint/ostler-cli-1", "dist-build/debug/.fingerprint/xtask-2", "debug/.fingerprint/serde-3"]


class ClonesTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.target = self.dir / "target"

    def make(self, name):
        """Returns the builds that `make` in this clone found usable, and then builds them all."""
        clone = self.dir / name
        clone.mkdir(exist_ok=True)
        shutil.copy(MAKEFILE, clone)
        environment = {"PATH": os.environ["PATH"], "CARGO_TARGET_DIR": str(self.target)}
        subprocess.run(["make", "help"], cwd=clone, env=environment, check=True, capture_output=True)
        usable = [build for build in BUILDS if (self.target / build).exists()]
        for build in BUILDS:
            (self.target / build).mkdir(parents=True, exist_ok=True)
        return usable

    def test_a_clone_keeps_its_own_builds(self):
        self.make("one")
        self.assertEqual(self.make("one"), BUILDS)

    def test_another_clone_shares_only_the_dependencies(self):
        self.make("one")
        self.assertEqual(self.make("two"), ["debug/.fingerprint/serde-3"])
