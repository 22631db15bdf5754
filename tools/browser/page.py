"""The page of `ostler demo` in Chromium, for tests and pictures."""

import os
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect, sync_playwright

ENVIRONMENT = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "ostler" / "browser-env"
# Debug builds and busy machines are slow; a healthy page needs a tenth of a second.
PATIENCE_MS = 60_000
expect.set_options(timeout=PATIENCE_MS)


@contextmanager
def served(command):
    """Runs a command that prints the address of its page; gives the address."""
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    try:
        line = process.stdout.readline()
        found = re.search(r"http://\S+", line)
        assert found, f"no address: {line!r}"
        yield found[0]
    finally:
        process.terminate()
        process.wait(10)


@contextmanager
def chromium():
    with sync_playwright() as playwright:
        # Containers lack what the sandbox needs. The only page that it loads is ours.
        browser = playwright.chromium.launch(executable_path=ENVIRONMENT / "bin/chromium", args=["--no-sandbox"])
        yield browser
        browser.close()


def accessible(demo):
    """What axe finds; and nothing sticks out at the side."""
    result = Axe().run(demo.page)
    assert result.violations_count == 0, result.generate_report()
    overflow = demo.page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
    assert overflow <= 0, f"{overflow} px too wide"


class Demo:
    """The page as its users see it: buttons, numbers, machines, what happened."""

    def __init__(self, browser, address, language="en", theme="light", size=(1280, 900), scale=1, token=None):
        context = browser.new_context(
            locale=language,
            color_scheme=theme,
            viewport={"width": size[0], "height": size[1]},
            device_scale_factor=scale,
            reduced_motion="reduce",
        )
        context.set_default_timeout(PATIENCE_MS)
        self.page = context.new_page()
        self.errors = []
        self.page.on("console", lambda message: self.errors.append(message.text) if message.type == "error" else None)
        self.page.on("pageerror", lambda error: self.errors.append(str(error)))
        self.page.goto(address)
        if token:
            self.page.fill("#token", token)
            self.page.click("#enter")
        self.page.wait_for_selector("#main:not([hidden])")

    @contextmanager
    def shown(self, presses=1):
        """Waits until the page shows what comes of so many buttons."""
        before = int(self.page.get_attribute("body", "data-version"))
        yield
        self.page.wait_for_selector(f'body[data-version="{before + presses}"]')

    def press(self, key, times=1):
        for _ in range(times):
            with self.shown():
                self.page.press(f'button[data-key="{key}"]', "Enter")

    def enter(self, world):
        self.press(f"world {world}")

    def expect(self, **numbers):
        """Waits until the numbers at the top are these."""
        for name, number in numbers.items():
            expect(self.page.locator(f"[data-count='{name}']")).to_have_text(str(number))

    def number(self, name):
        return int(self.page.text_content(f"[data-count='{name}']"))

    def step_until(self, what, limit=15, **numbers):
        """Lets time pass until the numbers are these. Fails if that takes too many steps."""
        for _ in range(limit):
            if all(self.number(name) == number for name, number in numbers.items()):
                return
            self.step()
        raise AssertionError(f"{what}: not within {limit} steps, {self.numbers()}")

    def step(self, times=1):
        with self.shown(times):
            self.page.eval_on_selector('[data-key="step"]', "(button, times) => { while (times--) button.click(); }", times)

    def numbers(self):
        return {name: self.number(name) for name in ("ready", "coming", "waits")}

    def machine(self, name):
        return self.page.locator(f'.machine[data-name="{name}"]')

    def log(self, code):
        return self.page.locator(f'#journal li[data-code="{code}"]')
