"""What the suite says before it builds, on a machine that lacks something."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

RUN = Path(__file__).parents[1] / "run.py"


class NeedsTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def refusal(self, part, *wrapper, path=os.environ["PATH"]):
        environment = {**os.environ, "PATH": path, "CARGO_TARGET_DIR": str(self.dir / "target")}
        done = subprocess.run([*wrapper, sys.executable, RUN, part], env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, 2, done)
        self.assertFalse((self.dir / "target").exists())
        return done.stderr

    def test_only_the_programs_of_the_selected_parts_are_asked_for(self):
        self.assertIn("go not found: install Go", self.refusal("kubernetes", path=str(self.dir)))
        said = self.refusal("short", path=str(self.dir))
        self.assertIn("cargo not found: install Rust", said)
        for remedy in ("Go", "Node.js", "Debian", "git", "iproute2"):
            self.assertNotIn(remedy, said)

    def test_without_user_namespaces_the_remedy_is_named(self):
        # The limit holds only within this new namespace.
        forbid = 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"'
        for part, ci in [("short", "CI=true"), ("days", "CI=")]:
            said = self.refusal(part, "env", ci, "unshare", "--map-root-user", "sh", "-c", forbid, "sh")
            self.assertIn("user namespaces, which this system refuses", said)
            self.assertIn("sysctl user.max_user_namespaces", said)
