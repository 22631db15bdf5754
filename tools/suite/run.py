#!/usr/bin/env python3
"""Runs parts of the test suite side by side."""

import argparse
import asyncio
import os
import signal
import subprocess
import sys
import time

import needs
from cargo import OSTLER, TARGET
from jobs import Runner
from parts import LONG, PARTS, TIERS, select
from report import report
from suite import Stopped, Suite

LOGS = TARGET / "test-logs"
# If all parts started at once, none might finish before a deadline. One alone would leave the cores idle.
PARTS_AT_ONCE = 2


async def run_parts(suite: Suite, seconds: float | None = None) -> str:
    """Returns what went wrong with the run as a whole. `asyncio.run` then cancels the jobs that are left."""
    turn = asyncio.Semaphore(len(suite.parts) if seconds is None else PARTS_AT_ONCE)

    async def run_part(name: str) -> None:
        async with turn:
            await PARTS[name](suite)
        suite.finished.append(name)

    everything = asyncio.gather(*map(run_part, suite.parts))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, everything.cancel)

    try:
        await asyncio.wait_for(everything, seconds)
    except TimeoutError:
        return "" if suite.finished else "no part finished in time"
    except asyncio.CancelledError:
        return "the run was interrupted"
    except (Stopped, OSError, subprocess.CalledProcessError) as error:
        return str(error)
    return ""


def commit_hash(text: str) -> int:
    return int(text, 16)


def arguments() -> argparse.Namespace:
    known = [*TIERS, *PARTS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="+", choices=known, metavar="PART", help=", ".join(known))
    parser.add_argument("--seconds", type=int, help="stop after this time, and list the rest as not run")
    parser.add_argument("--commit", type=commit_hash, default=0, help="a hash that chooses the first part")
    return parser.parse_args()


def refuse(*problems: str) -> int:
    print("The tests cannot run on this machine:", *problems, sep="\n- ", file=sys.stderr)
    return 2


def main() -> int:
    options = arguments()
    parts = select(options.names, options.commit)
    os.environ["PYTHON"] = sys.executable

    if problems := needs.missing(parts):
        return refuse(*problems)

    if no_sandbox := needs.sandbox_problem():
        if needs.is_ci() or LONG.keys() & parts:
            return refuse(no_sandbox)
        print(f"Note: {no_sandbox}\nOnly the tests that are safe without them will run.\n")

    began = time.monotonic()
    # The logs of other parts stay, because another run may still need them.
    LOGS.mkdir(parents=True, exist_ok=True)
    print(f"Running {', '.join(parts)}. The logs are in {LOGS}", flush=True)
    if not OSTLER.exists():
        print("The first build takes about a quarter of an hour on two cores.", flush=True)

    suite = Suite(Runner(LOGS, len(os.sched_getaffinity(0)), has_sandbox=not no_sandbox), parts)
    problem = asyncio.run(run_parts(suite, options.seconds))
    return 1 if report(suite, problem, began) else 0


if __name__ == "__main__":
    sys.exit(main())
