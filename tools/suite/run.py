#!/usr/bin/env python3
"""Runs the parts of `make test` side by side: all of them, or those that are named."""

import argparse
import asyncio
import os
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from collections.abc import Sequence

import builds
from cargo import TARGET
from jobs import ROOT, Runner
from needs import missing
from parts import PARTS, Blocked, Suite
from quick import quick

LOGS = TARGET / "test-logs"
# So many lines of a failed job's log are printed.
LINES = 120
# These run only when they are named.
EXTRAS = {"quick": quick}


async def play(suite: Suite) -> list[str]:
    """Returns a sentence for each part that could not run to its end."""

    async def part(name: str) -> str:
        try:
            await (PARTS | EXTRAS)[name](suite)
        except Blocked as missing:
            return f"{name} did not run: it needs {missing}"
        except (OSError, subprocess.CalledProcessError) as error:
            return f"{name} did not run: {error}"
        return ""

    everything = asyncio.gather(*map(part, suite.parts))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, everything.cancel)
    try:
        return [sentence for sentence in await everything if sentence]
    except asyncio.CancelledError:
        return ["the run was interrupted"]


def report(runner: Runner, unfinished: Sequence[str], began: float) -> int:
    """Prints what failed, the time of each part and the total. Returns the number of failures."""
    results = runner.results
    failures = [result for result in results if result.problem]
    for result in failures:
        lines = [line for line in result.output().splitlines() if not line.startswith('{"reason"')]
        print(f"\n==> {result.job.part}: {result.job.name}", *lines[-LINES:], sep="\n")

    print(f"\n{'part':12} {'passed':>6} {'failed':>6} {'minutes':>8} {'from':>6} {'until':>6}")
    passed, failed = 0, len(unfinished)
    for part in dict.fromkeys(result.job.part for result in results):
        own = [result for result in results if result.job.part == part]
        good, bad = map(sum, zip(*(result.counts() for result in own), strict=True))
        minutes = sum(result.ended - result.began for result in own) / 60
        first = (min(result.began for result in own) - began) / 60
        last = (max(result.ended for result in own) - began) / 60
        print(f"{part:12} {good:6} {bad:6} {minutes:8.1f} {first:6.1f} {last:6.1f}")
        passed, failed = passed + good, failed + bad
    print(f"\n{(time.monotonic() - began) / 60:.1f} minutes in all")

    for job, reason in runner.skipped.items():
        print(f"skipped {job.part}: {job.name}: {reason}")
    for result in failures:
        print(f"FAILED {result.job.part}: {result.job.name} {result.problem}; its log is {result.log}")
        # A long report is often cut in the middle, so the cause is repeated at its end.
        print(textwrap.indent(result.first_panic(), "    "), end="")
    for sentence in unfinished:
        print(f"FAILED {sentence}")
    skipped = f", {len(runner.skipped)} skipped" if runner.skipped else ""
    print(f"{passed} passed, {failed} failed{skipped}")
    return failed


def main() -> int:
    known = [*PARTS, *EXTRAS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(known))
    named = parser.parse_args().parts
    if unknown := set(named) - set(known):
        parser.error(f"there is no part {', '.join(unknown)}; the parts are {', '.join(known)}")
    parts = [part for part in known if part in named] or list(PARTS)

    if problems := missing(parts):
        print("The tests cannot run on this machine:", *problems, sep="\n- ", file=sys.stderr)
        return 2

    began = time.monotonic()
    builds.restore(ROOT, TARGET)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    print(f"The logs are in {LOGS}", flush=True)

    runner = Runner(LOGS, len(os.sched_getaffinity(0)))
    unfinished = asyncio.run(play(Suite(runner, parts)))
    if not named and not unfinished:
        builds.save(ROOT, TARGET)
    return 1 if report(runner, unfinished, began) else 0


if __name__ == "__main__":
    sys.exit(main())
