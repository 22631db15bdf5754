"""Runs commands side by side, each with a log of its own, and leaves no process behind."""

import asyncio
import contextlib
import os
import re
import resource
import signal
import tempfile
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "ostler"
SANDBOX = ROOT / "tools/suite/sandbox.sh"
# Control planes need up to a third less CPU time when they collect their garbage less often.
GO_SETTINGS = {"GOGC": "400"}

CARGO_RESULT = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed", re.MULTILINE)
CARGO_FAILURE = re.compile(r"^test (\S+) \.\.\. FAILED$", re.MULTILINE)
JOURNAL = re.compile(r"^---- the journal ----$.*?(?=^---- end of the journal)", re.MULTILINE | re.DOTALL)
PANIC = re.compile(r"^thread .* panicked at .*(\n.*){0,15}", re.MULTILINE)
UNITTEST_RESULT = re.compile(r"^Ran (\d+) tests? in .*\n\nOK", re.MULTILINE)


@dataclass(frozen=True, eq=False)
class Job:
    """One command."""

    part: str
    name: str
    command: Sequence[str | Path]
    # The share of a core that it needs in order to keep its deadlines. A job that has no deadlines asks
    # for none, and gets the time that the others leave.
    cores: float = 0
    # Whether it runs in namespaces of its own, with no network but loopback. Where the system forbids those, a job
    # that only prefers them runs without.
    sandbox: Literal["required", "preferred", "none"] = "required"
    # Who runs it there; `sandbox.sh` describes the choices.
    user: Literal["ordinary", "namespace-root"] = "ordinary"
    # A download or a build counts only when it fails.
    is_test: bool = True
    # Jobs that name the same lock, such as that of Cargo, run one at a time.
    lock: str = ""
    directory: Path = ROOT
    environment: Mapping[str, str] = field(default_factory=dict)
    timeout_s: float | None = None

    @property
    def title(self) -> str:
        return f"{self.part}: {self.name}"

    @property
    def limit_s(self) -> float:
        """A job without a share of a core may get no time until most others have ended."""
        return self.timeout_s or (1800 if self.cores else 4800)


@dataclass(frozen=True)
class Result:
    """How a job ended. `problem` is empty if it passed."""

    job: Job
    log: Path
    problem: str
    began: float
    ended: float

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def first_panic(self) -> str:
        found = PANIC.search(self.output())
        return "".join(f"{line[:300]}\n" for line in found[0].splitlines()) if found else ""

    def journal(self) -> list[str]:
        found = JOURNAL.search(self.output())
        return found[0].splitlines()[1:] if found else []

    def counts(self) -> tuple[int, int]:
        """Tests that passed and that failed. A program that reports no numbers is one test."""
        output = self.output()
        found = [(int(passed), int(failed)) for passed, failed in CARGO_RESULT.findall(output)]
        found += [(int(passed), 0) for passed in UNITTEST_RESULT.findall(output)]
        passed, failed = sum(one[0] for one in found), sum(one[1] for one in found)
        if self.problem:
            return passed, max(failed, 1)
        return (passed if found else int(self.job.is_test)), 0


class Runner:
    """Starts each job when the cores that it needs are free."""

    def __init__(self, logs: Path, cores: float, has_sandbox: bool = True) -> None:
        self.has_sandbox = has_sandbox
        self.results: list[Result] = []
        # The reason for each job that cannot run on this machine.
        self.skipped: dict[Job, str] = {}
        # Jobs that were waiting or running when the run was stopped.
        self.cancelled: list[Job] = []
        self._logs = logs
        self._cores = cores
        self._running: list[Job] = []
        self._waiting: list[Job] = []
        self._changed = asyncio.Condition()
        self._cpu_s = 0.0

    def skip(self, job: Job, reason: str) -> None:
        self.skipped[job] = reason

    async def run(self, job: Job) -> Result:
        log = self._logs / (re.sub(r"[^\w.]+", "-", f"{job.part} {job.name}") + ".log")
        began = None
        try:
            async with self._turn(job):
                began = time.monotonic()
                problem = await _execute(job, self._command(job), log)
        except asyncio.CancelledError:
            self.cancelled.append(job)
            # A test that has failed counts even though the rest of its program was stopped.
            if began and (failed := CARGO_FAILURE.findall(log.read_text(errors="replace"))):
                self._record(Result(job, log, f"failed in {', '.join(failed)}", began, time.monotonic()))
            raise
        return self._record(Result(job, log, problem, began, time.monotonic()))

    def _command(self, job: Job) -> list[str | Path]:
        command: list[str | Path] = ["setpriv", "--pdeathsig", "KILL"]
        if not job.cores:
            command += ["nice", "-n", "19"]
        if job.sandbox == "required" or (job.sandbox == "preferred" and self.has_sandbox):
            command += [SANDBOX, "--as", job.user]
        return [*command, *job.command]

    def _record(self, result: Result) -> Result:
        self.results.append(result)
        verdict = "FAILED" if result.problem else "ok"
        times = f"{result.ended - result.began:5.0f} s {self._take_cpu_s():5.0f} s of CPU"
        print(f"{verdict:6} {times}  {result.job.title}", flush=True)
        return result

    def _take_cpu_s(self) -> float:
        """The kernel adds the time of a child when it ends, so what is new belongs to the job that has just ended."""
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        before = self._cpu_s
        self._cpu_s = usage.ru_utime + usage.ru_stime
        return self._cpu_s - before

    @contextlib.asynccontextmanager
    async def _turn(self, job: Job) -> AsyncIterator[None]:
        async with self._changed:
            self._waiting.append(job)
            await self._changed.wait_for(lambda: self._may_start(job))
            self._waiting.remove(job)
            self._running.append(job)
            self._changed.notify_all()
        try:
            yield
        finally:
            async with self._changed:
                self._running.remove(job)
                self._changed.notify_all()

    def _may_start(self, job: Job) -> bool:
        """Jobs start in the order in which they came, so that small ones cannot keep a large one waiting."""
        if job.lock and next(other for other in self._running + self._waiting if other.lock == job.lock) is not job:
            return False
        if not job.cores:
            return True
        used = sum(other.cores for other in self._running)
        first = next(other for other in self._waiting if other.cores)
        return job is first and (not used or used + job.cores <= self._cores)


async def _execute(job: Job, command: Sequence[str | Path], log: Path) -> str:
    """Returns what went wrong, or nothing."""
    # Paths of sockets may have 107 bytes, so the directory has a short name.
    with (
        log.open("wb") as output,
        tempfile.TemporaryDirectory(prefix="t", dir="/tmp", ignore_cleanup_errors=True) as scratch,
    ):
        # Some tests run machines as another user.
        os.chmod(scratch, 0o1777)
        try:
            process = await asyncio.create_subprocess_exec(
                *command,
                cwd=job.directory,
                env={**os.environ, **GO_SETTINGS, "TMPDIR": scratch, "KUBECACHEDIR": scratch, **job.environment},
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        except OSError as error:
            return f"cannot be started: {error}"
        try:
            code = await asyncio.wait_for(process.wait(), job.limit_s)
        except TimeoutError:
            return f"did not end within {job.limit_s:.0f} s"
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
    if code < 0:
        return f"was ended by {signal.Signals(-code).name}"
    return f"exited with {code}" if code else ""
