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

from jobs import Job, Runner
from parts import PARTS
from report import report
from run import run_parts
from suite import Suite, harmless, setup


def shell(script, name="job", **more):
    return Job("part", name, ["sh", "-c", script], **more)


def endless(name, first=":", **more):
    return Job(name, name, ["sh", "-c", f"{first}; sleep 600"], cores=0.1, sandbox="none", **more)


class RunTest(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def play(self, *jobs, needs=(), others=(), seconds=None, has_sandbox=True):
        """Returns the number of failures, and all that was printed. Each of `others` is a part of its own."""

        async def part(suite):
            await suite.need(*needs)
            await suite.run(*jobs)

        parts = {"part": part} | {job.name: lambda suite, job=job: suite.run(job) for job in others}
        self.runner = Runner(self.dir, cores=1, has_sandbox=has_sandbox)
        suite = Suite(self.runner, parts)
        with mock.patch.dict(PARTS, parts), contextlib.redirect_stdout(io.StringIO()) as printed:
            problem = asyncio.run(run_parts(suite, seconds))
            failed = report(suite, problem, time.monotonic())
        return failed, printed.getvalue()

    def test_the_last_line_adds_up_all_tests(self):
        good = shell("echo 'test result: ok. 3 passed; 0 failed; 0 ignored'", "good")
        bad = shell("echo 'test result: FAILED. 1 passed; 2 failed; 0 ignored'; exit 101", "bad")
        failed, printed = self.play(good, bad, shell("true", "plain"), needs=[setup("download", "true")])
        self.assertEqual((failed, printed.splitlines()[-1]), (2, "5 passed, 2 failed"))

    def test_a_panic_is_repeated_at_the_end_however_long_the_log_is(self):
        _, printed = self.play(shell("echo 'thread a panicked at b.rs:1:'; echo the cause; seq 500; exit 101"))
        self.assertIn("    the cause", printed.splitlines()[-20:])

    def test_a_journal_is_printed_however_long_the_log_is(self):
        journal = "echo ---- the journal ----; echo backed off; echo ---- end of the journal ----"
        self.assertIn("backed off", self.play(shell(f"{journal}; seq 500; exit 101"))[1].splitlines())

    def test_what_has_not_finished_at_the_deadline_is_listed_and_does_not_fail(self):
        failed, printed = self.play(others=[endless("a"), endless("b"), endless("c")], seconds=1)
        listed = ["not run a: a", "not run b: b", "not run c: the whole part"]
        self.assertEqual((failed, printed.splitlines()[-4:-1]), (0, listed))

    def test_one_part_must_finish_before_the_deadline(self):
        for seconds in (1, -5):
            failed, printed = self.play(endless("part"), seconds=seconds)
            self.assertEqual((failed, printed.splitlines()[-2]), (1, "FAILED no part finished in time"))

    def test_the_deadline_hides_neither_a_failed_test_nor_a_timeout(self):
        others = [endless("a", "echo test one::two ... FAILED"), endless("b", timeout_s=1)]
        failed, printed = self.play(others=others, seconds=10)
        self.assertEqual(failed, 2)
        self.assertIn("FAILED a: a failed in one::two", printed)
        self.assertIn("FAILED b: b did not end within 1 s", printed)

    def test_only_a_harmless_job_ever_runs_outside_of_the_sandbox(self):
        def is_outside(job, has_sandbox):
            self.play(job, has_sandbox=has_sandbox)
            return self.runner.results[0].output().strip() == str(Path("/proc/self/ns/net").readlink())

        job = shell("readlink /proc/self/ns/net")
        self.assertTrue(is_outside(harmless(job), has_sandbox=False))
        self.assertFalse(is_outside(harmless(job), has_sandbox=True))
        self.assertFalse(is_outside(job, has_sandbox=False))

    def test_a_missing_tool_is_named_with_its_part_and_log(self):
        failed, printed = self.play(Job("part", "job", ["no-such-tool"]))
        self.assertEqual(failed, 1)
        self.assertIn("no-such-tool", printed)
        self.assertIn(f"FAILED part: job exited with 127; its log is {self.dir}/part-job.log", printed)

    def test_a_failed_download_stops_the_whole_run(self):
        download = setup("download", "sh", "-c", "echo no route; exit 1")
        failed, printed = self.play(shell(f"touch {self.dir}/ran"), needs=[download], others=[endless("other")])
        self.assertEqual(failed, 2)
        self.assertIn("no route", printed)
        self.assertIn("retry `sh -c 'echo no route; exit 1'`", printed)
        self.assertIn("not run other", printed)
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
            self.assertEqual(report(Suite(runner, []), "", time.monotonic()), 0)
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
