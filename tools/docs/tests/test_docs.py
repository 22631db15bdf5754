"""The manual's links lead somewhere, and its examples work. `OSTLER_BIN` names the command to try them with."""

import os
import re
import subprocess
import tempfile
import textwrap
import unittest
from collections import Counter
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[3]
BLOCK = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^)\s]+)\)")
PAGE = re.compile(r"(?<![\w-])docs/[\w/.-]+\.(?:md|json|png|svg)\b(?:#[\w-]+)?")
# A message such as "grant the permissions in PAGE" needs that section to be on the page.
PERMISSIONS = re.compile(r"(?:permissions (?:in|with) |require_permissions\([^;\"]*\")(docs/[\w/-]+\.md)")
REQUIREMENTS = re.compile(r"^ +requirements:(.*\n(?: +- .*\n)*)", re.MULTILINE)
URL = re.compile(r"\w+://\S+")


def files():
    """It does not ask git, because `make test` also runs in an unpacked archive."""
    folders = ["crates", "deploy", "docs", "examples", "scenarios", "testing", "tools", "xtask", ".github", ".ci"]
    paths = [*ROOT.iterdir(), *(path for folder in folders for path in (ROOT / folder).rglob("*"))]
    return [path for path in paths if path.is_file() and path.suffix != ".pyc" and path.name != "LICENSE-THIRD-PARTY"]


def pages():
    return [file for file in files() if file.suffix == ".md"]


def anchors(text):
    """The anchors that GitHub gives to the headings."""
    seen = Counter()
    for heading in re.findall(r"^#+ (.*)", BLOCK.sub("", text), re.MULTILINE):
        anchor = re.sub(r"[^\w -]", "", LINK.sub("", heading).strip().lower()).replace(" ", "-")
        yield f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
        seen[anchor] += 1


def exists(target, anchor):
    return target.exists() and not (anchor and target.suffix == ".md" and anchor not in anchors(target.read_text()))


def broken_links(page):
    prose = re.sub(r"`[^`\n]*`", "", BLOCK.sub("", page.read_text()))
    for link in LINK.findall(prose):
        if re.match(r"\w+:", link):
            continue
        path, _, anchor = unquote(link).partition("#")
        target = page.parent / path if path else page
        if not exists(target, anchor):
            yield link


def named_pages(source):
    """The pages and headings that the program's messages, its comments or a manifest send their reader to."""
    source = URL.sub("", source)
    return PAGE.findall(source) + [f"{page}#permissions" for page in PERMISSIONS.findall(source)]


def is_missing(name):
    path, _, anchor = name.partition("#")
    return not exists(ROOT / path, anchor)


def examples():
    """Every YAML block that is a whole configuration or scenario."""
    for page in pages():
        for _, language, block in BLOCK.findall(page.read_text()):
            text = textwrap.dedent(block)
            if language == "yaml" and re.search("^workloads:", text, re.MULTILINE):
                yield page.relative_to(ROOT), text


class Links(unittest.TestCase):
    def test_missing_files_and_headings_are_found(self):
        with tempfile.TemporaryDirectory() as directory:
            page = Path(directory, "a.md")
            page.write_text(
                "# With `ray up`\n## Same\n## Same\n```sh\n# Comment\n[in code](code.md)\n```\n"
                "[1](#with-ray-up) [2](a.md#same-1) [3](https://example.com/x) [4](b.md) [`5`](a.md#comment)\n"
            )
            self.assertEqual(list(broken_links(page)), ["b.md", "a.md#comment"])

    def test_links_lead_to_files_and_headings(self):
        broken = [f"{page.relative_to(ROOT)}: {link}" for page in pages() for link in broken_links(page)]
        self.assertEqual(broken, [])

    def test_messages_that_name_a_moved_page_or_section_are_found(self):
        # The test below reads this file too, so the names are put together here.
        guides = "docs" + "/guides"
        source = f"""
            warn!("see {guides}/ray.md#go-back, {guides}/ray.md#moved and {guides}/moved.md.");
            const GOOD: &str = "the permissions in {guides}/polars.md";
            const BAD: &str = "the permissions in {guides}/limits.md";
            require_permissions(handover.client(), required, "{guides}/savings.md").await
        """
        missing = [name.removeprefix(f"{guides}/") for name in named_pages(source) if is_missing(name)]
        self.assertEqual(missing, ["ray.md#moved", "moved.md", "limits.md#permissions", "savings.md#permissions"])

    def test_pages_that_other_files_name_exist(self):
        named = {
            (str(file.relative_to(ROOT)), name)
            for file in files()
            if b"docs/" in (content := file.read_bytes())
            for name in named_pages(content.decode(errors="replace"))
        }
        self.assertGreater(len(named), 50)
        self.assertEqual(sorted((file, name) for file, name in named if is_missing(name)), [])

    def test_the_index_lists_every_page(self):
        index = ROOT / "docs/README.md"
        listed = {
            (page.parent / link.partition("#")[0]).resolve()
            for page in (index, ROOT / "docs/internals/adr/README.md")
            for link in LINK.findall(page.read_text())
        }
        manual = [page for page in pages() if page.is_relative_to(index.parent) and page != index]
        self.assertEqual([page for page in manual if page not in listed], [])


class Examples(unittest.TestCase):
    def test_requirements_exclude_other_architectures_and_old_generations(self):
        """Readers copy these pools, and the cheapest types are often Arm or very old."""
        found = [
            (page.relative_to(ROOT), requirements)
            for page in pages()
            for _, _, block in BLOCK.findall(page.read_text())
            if re.search("pools:|kind: NodePool", block)
            for requirements in REQUIREMENTS.findall(block)
        ]
        self.assertGreater(len(found), 2)
        for page, block in found:
            with self.subTest(page=str(page)):
                self.assertIn("kubernetes.io/arch", block)
                self.assertRegex(block, "instance-(generation|family|type)")

    def test_configurations_are_accepted_and_scenarios_pass(self):
        ostler = Path(os.environ["OSTLER_BIN"]).resolve()
        found = list(examples())
        self.assertGreater(len(found), 10)
        for page, text in found:
            command = "sim" if re.search("^timeline:", text, re.MULTILINE) else "check"
            with self.subTest(page=str(page)), tempfile.TemporaryDirectory() as directory:
                Path(directory, "example.yaml").write_text(text)
                done = subprocess.run(
                    [ostler, command, "example.yaml"],
                    cwd=directory,
                    env={"HOME": directory},
                    capture_output=True,
                    text=True,
                    timeout=300,
                )
                self.assertEqual(done.returncode, 0, f"\n{text}\n{done.stdout}{done.stderr}")
