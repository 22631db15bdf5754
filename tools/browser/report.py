#!/usr/bin/env python3
"""Opens the report of `ostler savings --from` in Chromium, and compares what it shows with the JSON of the same run.

usage: report.py OSTLER
"""

import gzip
import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page, expect

from page import chromium

SAMPLE = Path(__file__).resolve().parents[2] / "crates/support/wire/tests/format_2/cluster.changes"
# The name of the workload and of its pool.
MARKUP = "<img src=x onerror=alert(1)>&amp;"
PRICES = "".join(
    f"{family}-{size} {cpus * 0.05}\n"
    for family in ("c6i", "m6i", "r6i")
    for size, cpus in {"large": 2, "xlarge": 4, "2xlarge": 8, "4xlarge": 16, "8xlarge": 32}.items()
)


def write_report(ostler: str, directory: Path) -> dict[str, Any]:
    """The sample gets markup for names, and a gap in its middle."""
    text = gzip.decompress(SAMPLE.read_bytes()).decode()
    text = text.replace('"karpenter.sh/nodepool":"default"', f'"karpenter.sh/nodepool":"{MARKUP}"')
    header, *frames = map(json.loads, text.splitlines())
    header["workload"] = MARKUP
    frames[len(frames) // 2]["after_gap"] = True
    lines = "".join(f"{json.dumps(line)}\n" for line in [header, *frames])
    (directory / "cluster.changes").write_bytes(gzip.compress(lines.encode()))
    (directory / "prices.txt").write_text(PRICES)

    options = ["--from", ".", "--prices", "prices.txt", "--report", "report.html", "--json"]
    result: dict[str, Any] = json.loads(subprocess.check_output([ostler, "savings", *options], cwd=directory))
    return result


def check_figures(page: Page, result: dict[str, Any]) -> None:
    sides = [result["actual"], result["rows"][0]]
    for side, row in zip(sides, page.locator("#comparison tbody tr").all(), strict=True):
        expect(page.locator("h1")).to_contain_text(f"{side['cost']:.4f}")
        expect(row.locator("td").first).to_have_text(f"{side['cost']:.4f}")
    expect(page.locator("#qualifications")).to_contain_text("Gaps, left out of the comparison: 1")
    expect(page.locator("#chart line.gap")).to_have_count(1)

    # The height of each point above the axis must be the same multiple of its value.
    axis = float(page.locator("#chart line").first.get_attribute("y1") or "")
    scales = []
    for side, line in zip(sides, page.locator("#chart polyline").all(), strict=True):
        heights = [axis - y for y in line.evaluate("line => Array.from(line.points, point => point.y)")[::2]]
        scales += [height / value for height, value in zip(heights, side["over_time"], strict=True) if value]
    assert min(scales) > 0 and max(scales) / min(scales) < 1.01, (min(scales), max(scales))


def check_names(page: Page) -> None:
    expect(page.locator("#pools tbody th")).to_have_text(MARKUP)
    expect(page).to_have_title(f"What Ostler would have cost: {MARKUP}")
    expect(page.locator("img, script")).to_have_count(0)


def check_access(page: Page) -> None:
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    overflow = page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
    assert overflow <= 0, f"{overflow} px too wide"


def main(ostler: str) -> None:
    with tempfile.TemporaryDirectory() as directory, chromium() as browser:
        result = write_report(str(Path(ostler).resolve()), Path(directory))
        for theme, width in ("light", 1280), ("dark", 375):
            page = browser.new_context(color_scheme=theme, viewport={"width": width, "height": 900}).new_page()
            page.goto((Path(directory) / "report.html").as_uri())
            check_figures(page, result)
            check_names(page)
            check_access(page)
            if width > 1000:
                hidden = page.locator("#comparison").evaluate("section => section.scrollWidth - section.clientWidth")
                assert hidden <= 0, f"{hidden} px of the table are cut off"
            print(f"{theme} theme, {width} px wide: ok", flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
