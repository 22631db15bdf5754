"""Reads the CPU time and the memory of the programs that are measured, and Ostler's metrics."""

import ctypes
import http.client
import re
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from api import PATIENCE_S
from outcome import Failure

OSTLER_API = "127.0.0.1:8270"


def cpu_seconds(pid: int) -> float:
    """The CPU time of all threads. The process's clock is exact, whereas /proc counts in steps of 10 ms."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise Failure(f"the process {pid} has ended")
    return time.clock_gettime(clock.value)


def peak_mib(pid: int) -> float:
    """The most resident memory that the process has had."""
    match = re.search(r"^VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    if not match:
        raise Failure(f"the process {pid} has ended")
    return int(match[1]) / 1024


def wait_until(what: str, is_done: Callable[[], object], check: Callable[[], None], interval_s: float = 0.1) -> None:
    """`check` raises a Failure if waiting has become pointless."""
    deadline = time.monotonic() + PATIENCE_S
    while not is_done():
        check()
        if time.monotonic() > deadline:
            raise Failure(f"waited {PATIENCE_S} s in vain for {what}")
        time.sleep(interval_s)


def metric(address: str, name: str) -> list[float]:
    """The value of each series of a metric. Empty while the program does not answer."""
    try:
        with closing(http.client.HTTPConnection(address, timeout=PATIENCE_S)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
    except OSError:
        return []
    return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)]


def ostler_plans() -> float:
    return sum(metric(OSTLER_API, "ostler_passes_total"))


def ostler_machines() -> float:
    return sum(metric(OSTLER_API, "ostler_pool_machines"))
