"""What the command lines of both benchmarks share."""

import argparse
import os
import shutil
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from outcome import Failure

STARTED = time.monotonic()


def program(text: str) -> Path:
    if not (found := shutil.which(text)):
        raise argparse.ArgumentTypeError(f"{text} is not a program")
    return Path(found).resolve()


def integer_between(low: int, high: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not text.isdecimal() or not low <= int(text) <= high:
            raise argparse.ArgumentTypeError(f"{text} is not a whole number from {low} to {high}")
        return int(text)

    return parse


def common_parser(description: str | None, nodes: int, pools: int) -> argparse.ArgumentParser:
    """`nodes` and `pools` are the defaults."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("ostler", type=program, help="the program")
    parser.add_argument("--nodes", type=integer_between(1, 5000), default=nodes, help="the number of nodes")
    parser.add_argument("--pools", type=integer_between(1, 200), default=pools, help="the number of NodePools")
    parser.add_argument("--probes", type=integer_between(1, 100), default=5, help="the pending pods to time")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the cluster")
    parser.add_argument("--keep", action="store_true", help="keep the logs")
    return parser


def progress(message: str) -> None:
    print(f"{time.monotonic() - STARTED:4.0f} s, load {os.getloadavg()[0]:.1f}: {message}", file=sys.stderr, flush=True)


@contextmanager
def workspace(keep: bool) -> Iterator[Path]:
    """A directory for configurations and logs. After a failure it stays, and the process exits."""
    # The programs use fixed ports, and only the end of the sandbox stops all of them.
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        sys.exit("error: this needs a network of its own. Run it with `make`, or in tools/suite/sandbox.sh")

    # The sandbox deletes its own temporary directory.
    directory = Path(tempfile.mkdtemp(prefix="ostler-node-pools-", dir="/tmp"))
    try:
        yield directory
    except (Failure, OSError, KeyboardInterrupt) as error:
        sys.exit(f"error: {str(error) or 'interrupted'}\nThe logs are in {directory}.")
    if keep:
        print(f"\nThe logs are in {directory}.")
    else:
        shutil.rmtree(directory)
