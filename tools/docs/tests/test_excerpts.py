"""The YAML blocks that show only a part of a configuration have settings that exist, with valid values."""

import json
import os
import re
import subprocess
import tempfile
import textwrap
import unittest
from pathlib import Path

from test_docs import BLOCK, ROOT, pages

# A block that begins with one of these keys belongs to a Kubernetes object, the values of a chart or Prometheus.
OTHER_FILES = re.compile(
    r"(apiVersion|metadata|spec|annotations|containers|rules|autoscalerOptions|ostler\.dev/[\w-]+"
    r"|serviceMonitor|followNodePools|worker|scrape_configs):"
)
# These errors only follow from what an excerpt leaves out: files, required settings, a `max`, pools and providers.
LEFT_OUT = {f"OSTLER-{code}" for code in ("C004", "C012", "C020", "C021", "C022", "C024")}

WORKLOADS = [f"workloads:\n  w:\n    kind: {kind}\n" for kind in ("kubernetes", "ray", "polars")]
# The flags for `ostler check`, the text before an excerpt, and its indentation there.
PLACES = [
    ([], "", 0),
    *(([], workload, 4) for workload in WORKLOADS),
    *(([], workload + "    pools:\n      p:\n", 8) for workload in WORKLOADS),
    ([], "providers:\n  p:\n    type: kwok\n", 4),
    (["--ray"], "", 0),
]


def excerpts():
    for page in pages():
        if page.is_relative_to(ROOT / "docs/internals"):
            continue
        for _, language, block in BLOCK.findall(page.read_text()):
            text = textwrap.dedent(block)
            is_whole = re.search("^workloads:", text, re.MULTILINE)
            if language == "yaml" and not is_whole and not OTHER_FILES.match(text):
                yield page.relative_to(ROOT), text


def mistakes(flags, text):
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run(
            [Path(os.environ["OSTLER_BIN"]).resolve(), "check", "--json", *flags, "-"],
            input=text,
            cwd=directory,
            env={"HOME": directory},
            capture_output=True,
            text=True,
            timeout=300,
        )
    found = json.loads(done.stdout)["mistakes"]
    return [one["message"] for one in found if one["severity"] == "error" and one["code"] not in LEFT_OUT]


def fewest_mistakes(excerpt):
    """The mistakes of an excerpt at the place where it fits best."""
    texts = [(flags, before + textwrap.indent(excerpt, " " * depth)) for flags, before, depth in PLACES]
    return min((mistakes(flags, text) for flags, text in texts), key=len)


class Excerpts(unittest.TestCase):
    def test_misspelled_settings_and_wrong_values_are_found(self):
        for excerpt in (
            "pools: {a: {max_ages: 1d}}\n",
            "repair: {after: 10}\n",
            "providers: {a: {type: exec, comand: x}}\n",
            "provider: {ostler: {consolidat: true}}\n",
        ):
            with self.subTest(excerpt):
                self.assertNotEqual(fewest_mistakes(excerpt), [])

    def test_excerpts_fit_into_a_configuration(self):
        found = list(excerpts())
        self.assertGreater(len(found), 10)
        for page, text in found:
            with self.subTest(page=str(page)):
                self.assertEqual(fewest_mistakes(text), [], f"\n{text}")
