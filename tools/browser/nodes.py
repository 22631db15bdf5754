"""Tests the web console's table of nodes, with a real Ostler beside a mock of a cluster that Karpenter scales.

With the variable SCREENSHOTS set to a directory, it also saves a picture of each view there.
"""

import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Browser, expect

from page import PATIENCE_MS, Demo, accessible

sys.path.append(str(Path(__file__).resolve().parents[1] / "docs/tests"))
import example_cluster

LAPTOP = (1366, 768)
PHONE = (375, 700)
FAMILIES = ("m6i", "m5", "m6a", "m7i", "m5a", "m7a", "m5n")
MARKUP = "<img src=x onerror=alert(1)>"


def start_cluster(node_count: int) -> example_cluster.ApiServer:
    """One NodePool, whose first 14 nodes have 14 offerings. Every fourth node is nearly empty."""
    server = example_cluster.start_without_nodes()
    example_cluster.add_node_pool(server, "general")
    server.objects["nodepools", "general"]["spec"]["limits"] = {"cpu": 10_000}
    for number in range(node_count):
        name = f"ip-10-0-{1 + number // 200}-{10 + number % 200}.ec2.internal"
        labels = {
            "node.kubernetes.io/instance-type": f"{FAMILIES[number % 7]}.xlarge",
            "karpenter.sh/capacity-type": "spot" if number % 2 else "on-demand",
        }
        example_cluster.add_node(server, name, "general", labels)
        for replica in range(1 if number % 4 == 0 else 3):
            example_cluster.add_running_pod(server, f"app{number}-{replica}", name, 1)
    example_cluster.add_running_pod(server, MARKUP, "ip-10-0-1-11.ec2.internal", 0)
    example_cluster.add_pending_pod(server)
    return server


class Ostler:
    """An Ostler that follows the NodePools of a mock cluster."""

    def __init__(self, program: str, home: Path, server: example_cluster.ApiServer) -> None:
        self.program = Path(program).resolve()
        self.home = home
        with socket.create_server(("127.0.0.2", 0)) as listener:
            self.address = f"127.0.0.2:{listener.getsockname()[1]}"
        self.environment = {
            "HOME": str(home),
            "KUBECONFIG": str(home / "kubeconfig"),
            "OSTLER_API": f"http://{self.address}",
        }
        # The mock has no prices, so the built-in ones apply. Without an address, Ostler would look up Karpenter's.
        config = {
            "workloads": {"cluster": {"kind": "kubernetes", "follow_node_pools": True}},
            "providers": {"karpenter": {"prices_url": f"http://127.0.0.1:{server.server_port}/metrics"}},
        }
        (home / "kubeconfig").write_text(server.kubeconfig())
        (home / "ostler.yaml").write_text(json.dumps(config))

    def call(self, *arguments: str) -> str:
        command = [str(self.program), *arguments]
        return subprocess.run(command, cwd=self.home, env=self.environment, capture_output=True, text=True).stdout

    def status_with(self, expected: str) -> str:
        """Waits until `ostler status` has this text, and checks that it fits a terminal."""
        deadline = time.monotonic() + PATIENCE_MS / 1000
        while expected not in (status := self.call("status")):
            assert time.monotonic() < deadline, f"no {expected!r} in\n{status}\n{(self.home / 'log').read_text()}"
            time.sleep(0.5)
        assert max(map(len, status.splitlines())) <= 120, status
        return status

    @contextmanager
    def running(self, *flags: str) -> Iterator[None]:
        command = [str(self.program), "run", "-f", "ostler.yaml", "--listen", self.address, *flags]
        with (self.home / "log").open("w") as log:
            daemon = subprocess.Popen(command, cwd=self.home, env=self.environment, stdout=log, stderr=log)
        try:
            yield
        finally:
            daemon.terminate()
            daemon.wait()


@contextmanager
def ostler_with(program: str, node_count: int) -> Iterator[Ostler]:
    server = start_cluster(node_count)
    try:
        with TemporaryDirectory() as home:
            yield Ostler(program, Path(home), server)
    finally:
        server.close()


def check_first_screen(browser: Browser, ostler: Ostler, name: str) -> None:
    """A laptop shows the totals, the pending pod and twelve nodes. A phone shows the first two, and a node."""
    for language in ("en", "ja"):
        for size, least_rows in ((LAPTOP, 12), (PHONE, 0)):
            console = Demo(browser, f"http://{ostler.address}/", language, size=size)
            page = console.page
            rows = page.locator("tr.machine")
            expect(page.locator("#waiting .impossible")).to_be_in_viewport()
            if directory := os.environ.get("SCREENSHOTS"):
                page.screenshot(path=Path(directory) / f"{name}-{language}-{size[0]}.png")

            for total in ("ready", "waits", "CPU", "memory", "price"):
                expect(page.locator(f"[data-count={total}]")).to_be_in_viewport()
            if least_rows:
                expect(rows.nth(least_rows - 1)).to_be_in_viewport(ratio=1)
            expect(page.locator(".pool h3")).to_have_text(["general"])
            if rows.count() < 20:
                accessible(console)
            assert not console.errors, console.errors
            page.close()


def check_keyboard(browser: Browser, ostler: Ostler) -> None:
    """Sorts, filters and opens a row. A pod's name stays text."""
    console = Demo(browser, f"http://{ostler.address}/", size=LAPTOP)
    page = console.page
    for order in ("ascending", "descending"):
        page.press("[data-key='sort price']", "Enter")
        expect(page.locator("th.cell-price")).to_have_attribute("aria-sort", order)
        prices = [float(text) for text in page.locator("td.cell-price").all_text_contents()]
        assert prices == sorted(prices, reverse=order == "descending") and min(prices) > 0, prices

    page.fill("#node-filter", "m5.xlarge 10-0-1-11.")
    expect(page.locator("tr.machine")).to_have_count(1)
    page.press("tr.machine .toggle", "Enter")
    expect(page.locator("tr.details li")).to_have_count(4)
    expect(page.locator("tr.details")).to_contain_text(MARKUP)
    expect(page.locator("tr.machine .toggle")).to_be_focused()
    accessible(console)
    page.press("tr.details li button", "Enter")
    expect(page.locator("#why .summary")).to_contain_text("runs on node ip-10-0-1-11")
    assert not console.errors, console.errors
    page.close()


def check_shadow(browser: Browser, ostler: Ostler) -> None:
    """Shadow mode is no problem, and each of Karpenter's nodes has a verdict."""
    page = Demo(browser, f"http://{ostler.address}/", size=LAPTOP).page
    expect(page.locator(".note")).to_contain_text("shadow mode")
    expect(page.locator(".problem", has_text="shadow mode")).to_have_count(0)
    expect(page.locator("tr.machine", has_text="would be")).to_have_count(14)
    page.close()


def play(browser: Browser, program: str) -> None:
    with ostler_with(program, 14) as ostler:
        with ostler.running("--shadow"):
            ostler.status_with("would be removed or replaced: ")
            check_shadow(browser, ostler)
            check_first_screen(browser, ostler, "shadow")
        with ostler.running():
            ostler.status_with("not managed by Ostler")
            ostler.call("handover", "--from-karpenter", "--in-place")
            ostler.status_with("14 running")
            check_first_screen(browser, ostler, "14-nodes")
            check_keyboard(browser, ostler)
    print("14 nodes, in a shadow and after the handover: ok", flush=True)

    with ostler_with(program, 500) as ostler, ostler.running("--shadow"):
        ostler.status_with("500 under Karpenter")
        check_first_screen(browser, ostler, "500-nodes")
        check_keyboard(browser, ostler)
    print("500 nodes: ok", flush=True)
