#!/usr/bin/env python3
"""Takes the picture of the README: the demo while a machine boots.

usage: picture.py OSTLER FILE
"""

import sys

from page import Demo, chromium, served


def main(ostler, file):
    with served([ostler, "demo", "--no-browser"]) as address, chromium() as browser:
        demo = Demo(browser, address, size=(1280, 776), scale=1.5)
        demo.press("add small", 5)
        demo.step(5)
        demo.press("add large", 2)
        demo.press("add huge")
        demo.step(2)
        demo.press("add small")
        demo.page.evaluate("document.activeElement.blur()")
        demo.page.wait_for_timeout(500)
        demo.page.screenshot(path=file)


if __name__ == "__main__":
    main(*sys.argv[1:])
