"""Clones share the builds of their dependencies, with the real Cargo."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import dependencies


class ClonesTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.saved = self.dir / "saved"
        self.crate("theirs", "theirs", "", "lib.rs", "")

    def crate(self, folder, name, uses, file, source):
        (self.dir / folder / "src").mkdir(parents=True)
        manifest = f'[package]\nname = "{name}"\nedition = "2024"\n[dependencies]\n{uses}'
        (self.dir / folder / "Cargo.toml").write_text(manifest)
        (self.dir / folder / "src" / file).write_text(source)

    def clone(self, name):
        uses = f'theirs = {{path = "{self.dir}/theirs"}}'
        self.crate(name, "ostler-cli", uses, "main.rs", f'fn main() {{ print!("{name}") }}')
        shutil.copy(Path(__file__).parents[3] / "rust-toolchain.toml", self.dir / name)

    def run_in(self, name):
        """Returns what the clone's program prints, and the crates that were compiled for it."""
        target = self.dir / name / "target"
        dependencies.restore(target, self.saved)
        environment = {**os.environ, "CARGO_TARGET_DIR": str(target)}
        command = ["cargo", "run", "--offline", "--color=never"]
        done = subprocess.run(command, cwd=self.dir / name, env=environment, capture_output=True, text=True, check=True)
        dependencies.save(target, self.saved)
        return done.stdout, [line.split()[1] for line in done.stderr.splitlines() if "Compiling" in line]

    def test_clones_share_only_their_dependencies_and_keep_their_own_builds(self):
        # The second clone's files are older than the first one's build.
        self.clone("one")
        self.clone("two")
        self.assertEqual(self.run_in("one"), ("one", ["theirs", "ostler-cli"]))
        self.assertEqual(self.run_in("two"), ("two", ["ostler-cli"]))
        self.assertEqual(self.run_in("one"), ("one", []))
