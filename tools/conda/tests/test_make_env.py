"""The real installer in the sandbox, where every download fails."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).parents[1] / "make-env.sh"
# Nothing listens on this port, so no request leaves the host even without the sandbox.
NO_NETWORK = {"HTTPS_PROXY": "http://127.0.0.1:1", "https_proxy": "http://127.0.0.1:1", "NO_PROXY": "", "no_proxy": ""}


class MakeEnvTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory())) / "env"
        self.dir.mkdir()
        (self.dir / "old").touch()

    def install(self):
        command = [SCRIPT, self.dir, "etcd==3.4.16"]
        return subprocess.run(command, env=os.environ | NO_NETWORK, capture_output=True, text=True)

    def test_a_finished_environment_needs_no_network(self):
        (self.dir / ".ostler-stamp").write_text("etcd==3.4.16")
        self.assertEqual(self.install().returncode, 0)
        self.assertTrue((self.dir / "old").exists())

    def test_an_unfinished_one_is_made_again_and_a_failed_download_is_named(self):
        done = self.install()
        self.assertEqual(done.returncode, 1)
        self.assertIn("cannot install etcd==3.4.16 from conda-forge", done.stderr)
        self.assertFalse((self.dir / "old").exists())
        self.assertFalse((self.dir / ".ostler-stamp").exists())
