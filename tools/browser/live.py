"""The actions of the console, on a running Ostler whose Polars workers are processes that sleep."""

import json
import socket
import subprocess
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from page import PATIENCE_MS, Demo, accessible
from playwright.sync_api import expect

READER, ADMIN = "the-token-that-only-reads", "the-token-that-also-acts"
CONFIGURATION = """
workloads:
  analytics:
    kind: polars
    rest: {{listen: "{rest}"}}
    ready: {{probe: command, command: "test -e {home}/$OSTLER_INSTANCE_ID", interval: 500ms}}
    pools:
      worker: {{provider: here, max: 8}}
providers:
  here:
    type: process
    state_dir: {home}/machines
    # Workers end when the test removes its directory.
    command: echo hello from the worker; touch {home}/$PC_CUBLET__instance_id; while test -d {home}; do sleep 1; done
store: {{path: {home}/store.db}}
api: {{listen: "{api}", token_file: {home}/reader, admin_token_file: {home}/admin}}
"""
http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Cluster:
    def __init__(self, ostler, home):
        self.ostler, self.home = ostler, Path(home)
        # Outgoing connections use 127.0.0.1, so none of them can take these ports during a restart.
        with socket.create_server(("127.0.0.2", 0)) as api, socket.create_server(("127.0.0.2", 0)) as rest:
            self.api, self.rest = ("%s:%d" % one.getsockname() for one in (api, rest))
        configuration = CONFIGURATION.format(home=home, api=self.api, rest=self.rest)
        for name, text in {"reader": READER, "admin": ADMIN, "ostler.yaml": configuration}.items():
            (self.home / name).write_text(text)

    @contextmanager
    def running(self):
        """Runs Ostler, and kills it afterwards. Prints its log if something fails."""
        with open(self.home / "log", "w") as log:
            process = subprocess.Popen([self.ostler, "run", "-f", self.home / "ostler.yaml"], stdout=log, stderr=log)
        try:
            call(f"http://{self.api}/readyz")
            yield
        except Exception:
            print((self.home / "log").read_text())
            raise
        finally:
            process.kill()
            process.wait()

    def scale_to(self, amount):
        body = json.dumps({"amount": amount}).encode()
        call(urllib.request.Request(f"http://{self.rest}/scale_to", body, {"content-type": "application/json"}))


def call(request):
    """Repeats a request until it succeeds."""
    deadline = time.monotonic() + PATIENCE_MS / 1000
    while True:
        try:
            return http.open(request, timeout=10).close()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def submit(page, **fields):
    """Confirms the open dialog; gives the status of Ostler's answer."""
    for name, value in fields.items():
        page.fill(f"dialog [name={name}]", value)
    with page.expect_response("**/api/v1/admin/*") as answer:
        page.click("dialog [type=submit]")
    return answer.value.status


def act(page, verb, **fields):
    page.click(f"[data-action={verb}]")
    assert submit(page, **fields) == 204
    expect(page.locator("dialog")).to_have_count(0)


def only_the_admin_acts(console):
    page = console.page
    page.click("[data-action=pause]")
    for token in ("wrong", "合言葉", READER):
        assert submit(page, token=token) == 403
        expect(page.locator("dialog .failure")).to_contain_text("admin_token_file")
        expect(page.locator("dialog [type=submit]")).to_be_enabled()
    accessible(console)
    page.fill("dialog [name=token]", ADMIN)
    page.click("dialog >> text=Cancel")
    expect(page.locator("dialog")).to_have_count(0)


def protect_cap_and_pause(console):
    page = console.page
    page.press(".machine [data-key=name]", "Enter")
    act(page, "protect", token=ADMIN)
    expect(page.locator("#why .because")).to_contain_text("protected by an operator")
    page.wait_for_selector("[data-action=unprotect]")
    page.click("[data-action=log]")
    expect(page.locator("#why pre")).to_contain_text("hello from the worker")
    accessible(console)
    page.press(".pool h3 button", "Enter")
    page.click("[data-action=cap]")
    expect(page.locator("dialog")).to_contain_text("stay until the scheduler asks for fewer")
    assert submit(page, max="2") == 204
    expect(page.locator("dialog")).to_have_count(0)
    page.keyboard.press("Escape")
    act(page, "pause_disruption")
    expect(console.log("action").first).to_contain_text("paused disruption")
    page.wait_for_selector("[data-action=resume]")
    act(page, "pause")
    expect(console.log("action")).to_have_count(4)


def all_of_it_still_applies(console, cluster):
    page = console.page
    expect(page.locator("#problems")).to_contain_text("scaling is paused")
    expect(page.locator(".machine")).to_contain_text("protected by an operator")
    expect(page.locator(".pool header")).to_contain_text("1 of 0–2 · capped at 2")
    page.fill("#search", "operator")
    expect(console.log("action")).to_have_count(4)
    cluster.scale_to(3)
    console.expect(waits=1)
    page.reload()  # it does not ask for the token again
    page.click("#language")
    page.fill("#search", "管理者が")
    expect(page.locator("#journal li")).to_have_count(4)
    expect(page.locator("#problems")).to_contain_text("一時停止中")
    page.click("#language")
    act(page, "resume", token=ADMIN)
    console.expect(ready=2, coming=0)
    page.press(".pool h3 button", "Enter")
    act(page, "uncap")
    console.expect(ready=3, coming=0)
    cluster.scale_to(0)
    expect(page.locator(".machine")).to_have_count(1)
    expect(page.locator(".machine")).to_contain_text("protected by an operator")


@contextmanager
def signed_in(browser, cluster):
    console = Demo(browser, f"http://{cluster.api}/", token=READER)
    yield console
    # Chromium reports each refused token as an error.
    assert all("status of 401" in error or "status of 403" in error for error in console.errors), console.errors
    console.page.close()


def play(browser, ostler):
    with TemporaryDirectory() as home:
        cluster = Cluster(ostler, home)
        with cluster.running(), signed_in(browser, cluster) as console:
            cluster.scale_to(1)
            console.expect(ready=1)
            only_the_admin_acts(console)
            protect_cap_and_pause(console)
        with cluster.running(), signed_in(browser, cluster) as console:
            all_of_it_still_applies(console, cluster)
    print("actions, before and after a crash: ok", flush=True)
