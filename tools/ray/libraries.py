"""Data, Train, Tune and Serve under Ostler and under Ray's own autoscaler, on two clusters at the same time.

Run it with `make bench-libraries`, whose sandbox ends the clusters afterwards.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from library_programs import PROGRAMS

HERE = Path(__file__).resolve().parent
PATIENCE = 400
NODE = "--node-ip-address=127.0.0.1 --min-worker-port=0 --max-worker-port=0 --object-store-memory=80000000"
# Ray's autoscaler expects what `ray up` fills in.
EMPTY_LISTS = ["initialization_commands", "setup_commands", "head_setup_commands", "worker_setup_commands"]
EMPTY_LISTS += ["head_start_ray_commands", "worker_start_ray_commands", "cluster_synced_files"]


@dataclass(frozen=True)
class Outcome:
    machine_seconds: float
    seconds_to_result: float


class Cluster:
    """A head without CPUs, and up to four workers. `seconds` is their boot time and idle timeout."""

    def __init__(
        self, home: Path, port: int, ostler: Path | None, seconds: int, *, cpus: int = 2, consolidate: bool = False
    ) -> None:
        self.cpus = cpus
        self.home = home
        self.port = port
        self.ostler = ostler
        self.seconds = seconds
        self.consolidate = consolidate
        self.environment = {
            "HOME": str(home),
            "PATH": f"{sys.prefix}/bin:{os.environ['PATH']}",
            "PYTHONPATH": str(HERE),
            "RAY_ADDRESS": f"127.0.0.1:{port}",
            "RAY_AUTH_TOKEN": os.urandom(16).hex(),
            "RAY_enable_autoscaler_v2": "1",
            # All nodes share this host's cores. With a process for each CPU, they would time out as they start.
            "RAY_enable_worker_prestart": "0",
            "RAY_CLOUD_INSTANCE_ID": "head",
            "RAY_NODE_TYPE_NAME": "head",
        }

    def start(self) -> None:
        (self.home / "pids").mkdir(parents=True)
        file = self.home / "cluster.yaml"
        file.write_text(json.dumps(self.cluster_file()))

        head = f"ray start --head --num-cpus=0 --include-dashboard=false {NODE} --temp-dir={self.home}/r".split()
        head += [f"--port={self.port}", f"--ray-client-server-port={self.port + 1}"]
        head.append("--no-monitor" if self.ostler else f"--autoscaling-config={file}")
        self.check(self.spawn("head", *head), "head")
        if self.ostler:
            self.spawn("ostler", self.ostler, "run", "--ray", file)

    def cluster_file(self) -> dict[str, object]:
        # Like a real machine, this one stays after its Ray has stopped.
        command = (
            f"touch {self.home}/pids/$$; sleep {self.seconds}; PYTHONPATH={sys.prefix}/minimal ray start --block"
            f" --address=$RAY_ADDRESS --num-cpus={self.cpus} --memory={4 << 30} {NODE} --temp-dir={self.home}/$$;"
            " exec sleep 1d"
        )
        rays = {"type": "external", "module": "process_provider.ProcessProvider", "disable_node_updaters": True}
        ours = {"type": "ostler-process", "stop_grace_s": 0, "ostler": {"consolidate": self.consolidate}}
        provider = ours if self.ostler else rays
        return {
            "cluster_name": "libraries",
            "max_workers": 4,
            "idle_timeout_minutes": self.seconds / 60,
            "provider": {**provider, "command": command},
            "head_node_type": "head",
            "available_node_types": {
                "head": {"resources": {"CPU": 0}, "node_config": {}, "max_workers": 0},
                "cpu": {"resources": {"CPU": self.cpus, "memory": 4 << 30}, "node_config": {}, "max_workers": 4},
            },
            **({} if self.ostler else {"file_mounts": {}, "auth": {}, **{name: [] for name in EMPTY_LISTS}}),
        }

    def spawn(self, name: str, *command: str | Path) -> subprocess.Popen[bytes]:
        with (self.home / f"{name}.log").open("wb") as log:
            return subprocess.Popen(command, env=self.environment, stdout=log, stderr=log, cwd=self.home)

    def check(self, process: subprocess.Popen[bytes], name: str) -> None:
        if process.wait(PATIENCE):
            raise SystemExit(f"{name} failed:\n{(self.home / f'{name}.log').read_text()[-3000:]}")

    def machines(self) -> int:
        return sum(Path("/proc", file.name, "exe").exists() for file in (self.home / "pids").iterdir())

    def measure(self, library: str, count: int) -> Outcome:
        call = f"run_path('{HERE}/library_programs.py')['run']('{library}', {count}, lambda: sleep({self.seconds}))"
        return self.measure_program(library, f"from runpy import run_path; from time import sleep; {call}")

    def measure_program(self, name: str, program: str) -> Outcome:
        """From no workers until there are none again."""
        driver = self.spawn(name, "python", "-c", program)

        began = last = result = time.monotonic()
        machine_seconds = 0.0
        while driver.poll() is None or self.machines():
            time.sleep(0.1)
            now = time.monotonic()
            machine_seconds += self.machines() * (now - last)
            last = now
            if driver.returncode is None:
                result = now
            if now - began > PATIENCE:
                raise SystemExit(f"{name} still has machines or no result after {PATIENCE} s, see {self.home}")

        self.check(driver, name)
        return Outcome(machine_seconds, result - began)


def compare(title: str, ours: list[float], theirs: list[float]) -> bool:
    """Prints one row. Returns whether Ostler is no worse than the spread of the runs explains."""
    cells = [f"{statistics.median(runs):.0f} ({min(runs):.0f} to {max(runs):.0f})" for runs in (ours, theirs)]
    print(f"{title:30}{cells[0]:20}{cells[1]}", flush=True)

    spread = max(max(runs) - min(runs) for runs in (ours, theirs))
    return statistics.median(ours) <= statistics.median(theirs) + spread


def race(clusters: list[Cluster], library: str, count: int, runs: int) -> bool:
    with ThreadPoolExecutor() as threads:
        pairs = [list(threads.map(lambda cluster: cluster.measure(library, count), clusters)) for _ in range(runs)]

    sides = list(zip(*pairs, strict=True))
    is_cheap = compare(f"{library}, machine-seconds", *([one.machine_seconds for one in side] for side in sides))
    is_fast = compare(f"{library}, seconds to result", *([one.seconds_to_result for one in side] for side in sides))
    return is_cheap and is_fast


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", type=Path)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--count", type=int, default=4, help="blocks, workers, trials or replicas")
    parser.add_argument("--seconds", type=int, default=10, help="of a boot, of the work, and of the idle timeout")
    parser.add_argument("--only", choices=PROGRAMS)
    parser.add_argument("--consolidate", action="store_true", help="turn on Ostler's setting of that name")
    options = parser.parse_args()

    home = Path(tempfile.mkdtemp(prefix=""))
    clusters = [
        Cluster(home / "o", 6379, options.ostler.resolve(), options.seconds, consolidate=options.consolidate),
        Cluster(home / "r", 6389, None, options.seconds),
    ]
    for cluster in clusters:
        cluster.start()

    print(f"{'median (range)':30}{'Ostler':20}Ray")
    libraries = [options.only] if options.only else list(PROGRAMS)
    missed = [library for library in libraries if not race(clusters, library, options.count, options.runs)]
    # A single run has no spread to judge by.
    if missed and options.runs > 1:
        sys.exit(f"The goal of being worse in neither is missed for {', '.join(missed)}.")


if __name__ == "__main__":
    main()
