"""Clones share their builds, with the real Cargo."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import builds

WORKSPACE = {
    ".gitignore": "target",
    "Cargo.toml": '[package]\nname = "app"\nedition = "2024"\n[workspace]\n[dependencies]\nword = {path = "word"}',
    "src/main.rs": 'fn main() { print!("{}", word::WORD) }',
    "word/Cargo.toml": '[package]\nname = "word"\nedition = "2024"',
}


def word(expression):
    return {"word/src/lib.rs": f"pub const WORD: &str = {expression};"}


class ClonesTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.saved = self.dir / "saved"

    def write(self, clone, files):
        for name, text in files.items():
            (clone / name).parent.mkdir(parents=True, exist_ok=True)
            (clone / name).write_text(text)

    def clones(self, *contents):
        """All are made at once, so their files are older than any build. Their paths differ in length."""
        clones = [self.dir / str(10**number) for number in range(len(contents))]
        for clone, files in zip(clones, contents, strict=True):
            self.write(clone, WORKSPACE | files)
            shutil.copy(Path(__file__).parents[3] / "rust-toolchain.toml", clone)
            subprocess.run(["git", "init"], cwd=clone, capture_output=True, check=True)
        return clones

    def run_in(self, clone):
        """Returns what the clone's program prints, and the crates that were compiled for it."""
        builds.restore(clone, clone / "target", self.saved)
        environment = {**os.environ, "CARGO_TARGET_DIR": str(clone / "target")}
        command = ["cargo", "run", "--offline", "--color=never"]
        done = subprocess.run(command, cwd=clone, env=environment, capture_output=True, text=True, check=True)
        builds.save(clone, clone / "target", self.saved)
        return done.stdout, [line.split()[1] for line in done.stderr.splitlines() if "Compiling" in line]

    def test_a_clone_compiles_what_differs_and_keeps_its_own_builds(self):
        silent = {"src/main.rs": "fn main() {}"}
        first, same, other, quiet = self.clones(word('"a"'), word('"a"'), word('"b"'), word('"b"') | silent)
        self.assertEqual(self.run_in(first), ("a", ["word", "app"]))
        self.assertEqual(self.run_in(same), ("a", []))
        self.assertEqual(self.run_in(other), ("b", ["word", "app"]))
        self.assertEqual(self.run_in(quiet), ("", ["app"]))
        self.assertEqual(self.run_in(first), ("a", []))

    def test_a_build_that_was_outdated_stays_outdated(self):
        first, second = self.clones(word('"a"'), word('"b"'))
        self.run_in(first)
        self.write(first, word('"b"'))
        builds.save(first, first / "target", self.saved)
        self.assertEqual(self.run_in(second)[0], "b")

    def test_a_program_never_has_the_path_of_another_clone(self):
        path = word('env!("CARGO_MANIFEST_DIR")')
        for clone in self.clones(path, path):
            self.assertEqual(self.run_in(clone)[0], str(clone / "word"))

    def test_a_file_outside_of_the_crate_is_the_clones_own(self):
        page = word('include_str!("../../page")')
        first, same, other = self.clones(*(page | {"page": text} for text in "aab"))
        self.run_in(first)
        self.assertEqual(self.run_in(same), ("a", []))
        self.assertEqual(self.run_in(other), ("b", ["word", "app"]))

    def test_clippy_checks_what_differs(self):
        def clippy(clone):
            builds.restore(clone, clone / "target", self.saved)
            command = ["cargo", "clippy", "--offline", "--color=never", "--target-dir=target"]
            done = subprocess.run(command, cwd=clone, capture_output=True, text=True, check=True)
            builds.save(clone, clone / "target", self.saved)
            shutil.rmtree(clone)
            return "Checking" in done.stderr, "warning" in done.stderr

        good, bad = word('"a"'), word('&"a"')
        results = [clippy(clone) for clone in self.clones(good, good, bad, bad)]
        self.assertEqual(results, [(True, False), (False, False), (True, True), (False, True)])
