"""The scripts of the release workflow, in a small copy of the repository."""

import hashlib
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[1]
CHART = "deploy/helm/ostler/Chart.yaml"


class Repository(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name: str, text: str) -> None:
        file = self.root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def run_script(self, name: str, argument: str) -> subprocess.CompletedProcess[str]:
        command = [str(SCRIPTS / name), argument]
        return subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def assert_refused(self, done: subprocess.CompletedProcess[str], cause: str) -> None:
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(cause, done.stdout)


class Tags(Repository):
    def setUp(self) -> None:
        super().setUp()
        self.write("Cargo.toml", '[workspace.package]\nversion = "1.2.0"\nrust-version = "1.95"\n')
        self.write(CHART, 'version: 1.2.0\nappVersion: "1.2.0"\n')
        self.write("CHANGELOG.md", "# Changelog\n\n## 1.2.0 (2027-01-01)\n\n## 1.1.0 (2026-12-01)\n")

    def test_the_tag_of_the_version_is_accepted(self) -> None:
        done = self.run_script("check-tag.sh", "v1.2.0")
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_another_tag_is_refused(self) -> None:
        for tag in ["v1.3.0", "1.2.0", "v1.2"]:
            self.assert_refused(self.run_script("check-tag.sh", tag), "the tag must be v1.2.0")

    def test_an_outdated_chart_is_refused(self) -> None:
        for chart in ['version: 1.1.0\nappVersion: "1.2.0"\n', 'version: 1.2.0\nappVersion: "1.1.0"\n']:
            self.write(CHART, chart)
            self.assert_refused(self.run_script("check-tag.sh", "v1.2.0"), CHART)

    def test_an_unfinished_changelog_is_refused(self) -> None:
        self.write("CHANGELOG.md", "# Changelog\n\n## Unreleased\n\n## 1.2.0 (2027-01-01)\n")
        self.assert_refused(self.run_script("check-tag.sh", "v1.2.0"), "begins with '## Unreleased'")


class Packages(Repository):
    def build(self, architecture: str) -> None:
        checksum = hashlib.sha256(architecture.encode()).hexdigest()
        names = [f"ostler-{architecture}.tar.gz", "ostler-1.2.0.tgz"]
        for name in names:
            self.write(f"dist/{architecture}/{name}", architecture)
        self.write(f"dist/{architecture}/SHA256SUMS", "".join(f"{checksum}  {name}\n" for name in names))

    def test_both_architectures_get_one_chart_and_one_list_of_checksums(self) -> None:
        self.build("amd64")
        self.build("arm64")
        self.write("dist/release/ostler-1.1.0.tgz", "an earlier release")

        self.assertEqual(self.run_script("collect.sh", "dist").returncode, 0)

        checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=self.root / "dist/release")
        expected = [b"ostler-1.2.0.tgz: OK", b"ostler-amd64.tar.gz: OK", b"ostler-arm64.tar.gz: OK"]
        self.assertCountEqual(checked.splitlines(), expected)

    def test_a_missing_architecture_is_named(self) -> None:
        self.build("amd64")
        self.assert_refused(self.run_script("collect.sh", "dist"), "make dist ARCH=arm64")

    def test_a_damaged_package_is_named(self) -> None:
        self.build("amd64")
        self.build("arm64")
        self.write("dist/arm64/ostler-arm64.tar.gz", "damaged")

        self.assert_refused(self.run_script("collect.sh", "dist"), "ostler-arm64.tar.gz")
        self.assertFalse((self.root / "dist/release").exists())
