"""What the runner does when a job fails, hangs, or leaves a process behind."""

import asyncio
import contextlib
import fcntl
import io
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

from jobs import ROOT, Job, Runner
from parts import PARTS, Suite, setup
from run import play, report


def shell(script, name="job", **more):
    return Job("part", name, ["sh", "-c", script], **more)


class RunTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def play(self, *jobs, needs=()):
        """Returns the number of failures, and all that was printed."""

        async def part(suite):
            await suite.need(*needs)
            await suite.run_all(jobs)

        self.runner = Runner(self.dir, cores=1)
        with mock.patch.dict(PARTS, part=part), contextlib.redirect_stdout(io.StringIO()) as printed:
            unfinished = asyncio.run(play(Suite(self.runner, ["part"])))
            failed = report(self.runner, unfinished, time.monotonic())
        return failed, printed.getvalue()

    def test_the_last_line_adds_up_all_tests(self):
        good = shell("echo 'test result: ok. 3 passed; 0 failed; 0 ignored'", "good")
        bad = shell("echo 'test result: FAILED. 1 passed; 2 failed; 0 ignored'; exit 101", "bad")
        failed, printed = self.play(good, bad, shell("true", "plain"), needs=[setup("download", "true")])
        self.assertEqual((failed, printed.splitlines()[-1]), (2, "5 passed, 2 failed"))

    def test_the_workflow_runs_every_part(self):
        self.assertIn(f"part: [{', '.join(PARTS)}]", (ROOT / ".github/workflows/test.yml").read_text())

    def test_a_panic_is_repeated_at_the_end_however_long_the_log_is(self):
        _, printed = self.play(shell("echo 'thread a panicked at b.rs:1:'; echo the cause; seq 500; exit 101"))
        self.assertIn("    the cause", printed.splitlines()[-20:])

    def test_a_missing_tool_is_named_with_its_part_and_log(self):
        failed, printed = self.play(Job("part", "job", ["no-such-tool"]))
        self.assertEqual(failed, 1)
        self.assertIn("no-such-tool", printed)
        self.assertIn(f"FAILED part: job exited with 127; its log is {self.dir}/part-job.log", printed)

    def test_a_failed_download_stops_the_part_that_needs_it(self):
        download = setup("download", "sh", "-c", "echo no route; exit 1")
        failed, printed = self.play(shell(f"touch {self.dir}/ran"), needs=[download])
        self.assertEqual(failed, 2)
        self.assertIn("no route", printed)
        self.assertIn("FAILED part did not run: it needs download", printed)
        self.assertFalse((self.dir / "ran").exists())

    def test_a_job_that_dies_after_passing_some_tests_fails(self):
        failed, printed = self.play(shell("echo 'test result: ok. 3 passed; 0 failed'; kill -9 $$"))
        self.assertEqual((failed, printed.splitlines()[-1]), (1, "3 passed, 1 failed"))

    def test_no_process_outlives_its_job(self):
        daemon = f"exec 9>{self.dir}/lock; flock 9; setsid sleep 600 &"
        for script, timeout_s, failures in [(daemon, 600, 0), (f"{daemon} sleep 600", 3, 1)]:
            with self.subTest(script):
                self.assertEqual(self.play(shell(script, timeout_s=timeout_s, cores=1))[0], failures)
                # The daemon holds the lock for as long as it lives.
                with (self.dir / "lock").open() as lock:
                    deadline = time.monotonic() + 30
                    while not is_free(lock):
                        self.assertLess(time.monotonic(), deadline)
                        time.sleep(0.05)

    def test_a_job_sees_only_loopback(self):
        self.assertEqual(self.play(shell("ip -o link show up | cut -d' ' -f2"))[0], 0)
        self.assertEqual(self.runner.results[0].output(), "lo:\n")

    def test_a_job_is_an_ordinary_user_unless_it_asks_for_more(self):
        self.play(shell("test $(id -u) != 0 && grep 'CapEff:.0*$' /proc/self/status && id -un"))
        self.assertEqual(self.runner.results[0].problem, "")
        self.assertEqual(self.play(shell("ip netns add pod", user="namespace-root"))[0], 0)
        self.assertFalse(Path("/run/netns/pod").exists())

    def test_a_skipped_job_is_named_with_its_reason(self):
        runner = Runner(self.dir, cores=1)
        runner.skip(shell("true"), "it needs root")
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            self.assertEqual(report(runner, [], time.monotonic()), 0)
        lines = printed.getvalue().splitlines()
        self.assertEqual(lines[-2:], ["skipped part: job: it needs root", "0 passed, 0 failed, 1 skipped"])

    def test_jobs_wait_for_their_cores(self):
        self.play(*(shell("sleep 0.2", name, cores=0.5) for name in "abc"))
        a, b, c = sorted(self.runner.results, key=lambda result: result.job.name)
        self.assertLess(b.began, a.ended)
        self.assertGreater(c.ended, min(a.ended, b.ended) + 0.1)


def is_free(lock):
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
