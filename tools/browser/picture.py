#!/usr/bin/env python3
"""Takes the picture of the README: the demo's first world while its load falls, without the demo's controls.

usage: picture.py OSTLER FILE
"""

import sys

from page import Demo, chromium, served

STEPS = 12


def main(ostler, file):
    with served([ostler, "demo", "--no-browser"]) as address, chromium() as browser:
        demo = Demo(browser, address, size=(1366, 698), scale=1.5)
        demo.step(STEPS)
        demo.press("add huge")
        demo.step()
        demo.page.evaluate("document.getElementById('stage').style.display = 'none'")
        demo.page.evaluate("document.activeElement.blur()")
        demo.page.wait_for_timeout(500)
        demo.page.screenshot(path=file)


if __name__ == "__main__":
    main(*sys.argv[1:])
