"""What is printed at the end of a run."""

import textwrap
import time
from collections.abc import Sequence

from jobs import Result
from suite import Suite

# So many lines of a failed job's log are printed, and as many of its journal.
LINES = 120


def report(suite: Suite, problem: str, began: float) -> int:
    """Returns the number of failures. `problem` is what went wrong with the run as a whole."""
    runner = suite.runner
    failures = [result for result in runner.results if result.problem]
    for result in failures:
        print_log(result)
    print_times(runner.results, began)
    print_left_out(suite)

    for result in failures:
        print(f"FAILED {result.job.title} {result.problem}; its log is {result.log}")
        # A long report is often cut in the middle, so the cause is repeated at its end.
        print(textwrap.indent(result.first_panic(), "    "), end="")
    if problem:
        print(f"FAILED {problem}")

    passed, failed = totals(runner.results)
    failed += bool(problem)
    skipped = f", {len(runner.skipped)} skipped" if runner.skipped else ""
    print(f"{passed} passed, {failed} failed{skipped}")
    return failed


def totals(results: Sequence[Result]) -> tuple[int, int]:
    counts = [result.counts() for result in results]
    return sum(passed for passed, _ in counts), sum(failed for _, failed in counts)


def print_log(result: Result) -> None:
    lines = [line for line in result.output().splitlines() if not line.startswith('{"reason"')]
    print(f"\n==> {result.job.title}", *lines[-LINES:], sep="\n")
    if journal := result.journal():
        print(f"\n==> the journal of {result.job.title}", *journal[-LINES:], sep="\n")


def print_times(results: Sequence[Result], began: float) -> None:
    print(f"\n{'part':18} {'passed':>6} {'failed':>6} {'minutes':>8} {'from':>6} {'until':>6}")
    for part in dict.fromkeys(result.job.part for result in results):
        own = [result for result in results if result.job.part == part]
        passed, failed = totals(own)
        minutes = sum(result.ended - result.began for result in own) / 60
        first = (min(result.began for result in own) - began) / 60
        last = (max(result.ended for result in own) - began) / 60
        print(f"{part:18} {passed:6} {failed:6} {minutes:8.1f} {first:6.1f} {last:6.1f}")
    print(f"\n{(time.monotonic() - began) / 60:.1f} minutes in all")


def print_left_out(suite: Suite) -> None:
    for job, reason in suite.runner.skipped.items():
        print(f"skipped {job.title}: {reason}")

    for part in suite.parts:
        if part not in suite.finished:
            jobs = [job.name for job in suite.runner.cancelled if job.part == part]
            print(f"not run {part}: {', '.join(jobs) or 'the whole part'}")
