#!/usr/bin/env python3
"""Traces the page for 30 s while it shows 5,000 machines of which 100 change each second. Fails if anything keeps its main
thread busy for more than 50 ms.

usage: bench.py CROWD [--smallest]      --smallest: for 3 s and without the goal, to see that it still works
"""

import gzip
import json
import os
import sys

from page import Demo, chromium, served

SMALLEST = "--smallest" in sys.argv
SECONDS = 3 if SMALLEST else 30
LONGEST_MS = 50


def main(crowd):
    with served([crowd]) as address, chromium() as browser:
        page = Demo(browser, address).page
        page.wait_for_selector("canvas")
        loaded = page.evaluate("performance.getEntriesByType('resource').map(entry => entry.name)")
        files = [page.request.get(url).body() for url in [address, *loaded] if "/api/" not in url]
        page.wait_for_timeout(2000)
        browser.start_tracing(page=page, categories=["toplevel", "devtools.timeline", "disabled-by-default-devtools.timeline"])
        page.wait_for_timeout(SECONDS * 1000)
        trace = json.loads(browser.stop_tracing())
    events = trace["traceEvents"]
    main_threads = {(e["pid"], e["tid"]) for e in events if e["name"] == "thread_name" and e["args"]["name"] == "CrRendererMain"}
    tasks = [e for e in events if e.get("dur") and (e["pid"], e["tid"]) in main_threads and e["name"] == "RunTask"]
    assert tasks, "the trace has no tasks"
    # On a busy machine, wall time mostly measures other processes.
    wall, cpu = (sorted(task.get(clock, 0) / 1000 for task in tasks) for clock in ("dur", "tdur"))
    assert cpu[-1] > 0, "the trace has no thread times"
    print(f"{len(tasks)} tasks in {SECONDS} s, load average {os.getloadavg()[0]:.1f}")
    for name, times in (("wall time", wall), ("thread time", cpu)):
        print(f"{name}: longest {times[-1]:.1f} ms, 99% below {times[len(times) * 99 // 100]:.1f} ms, busy {sum(times) / SECONDS / 10:.1f}%")
    print(f"the page: {len(files)} files, {sum(map(len, files))} bytes, {sum(len(gzip.compress(file)) for file in files)} with gzip")
    if cpu[-1] > LONGEST_MS and not SMALLEST:
        sys.exit(f"MISSED: the longest task takes over {LONGEST_MS} ms")


if __name__ == "__main__":
    main(sys.argv[1])
