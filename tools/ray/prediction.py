"""Records a job under Ray's own autoscaler, predicts Ostler's machine time from that, and runs the job under Ostler.

Run it with `make bench-prediction`, whose sandbox ends the clusters afterwards.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libraries import PATIENCE, Cluster

GOAL = 0.1
# Each stage is a number of tasks of one CPU, and how many boots each of them lasts. It begins when the last has ended.
STAGES = [(16, 2), (2, 4), (6, 3)]
SMALLEST_STAGES = [(1, 1)]
JOB = """
import time, ray
ray.init(_node_ip_address="127.0.0.1")
work = ray.remote(num_cpus=1)(lambda seconds: time.sleep(seconds))
for count, boots in {stages}:
    ray.get([work.remote(boots * {seconds}) for _ in range(count)])
"""


def machine_seconds(cluster: Cluster, job: str) -> float:
    """From no workers until there are none again."""
    driver = cluster.spawn("job", "python", "-c", job)
    began = last = time.monotonic()
    total = 0.0
    while driver.poll() is None or cluster.machines():
        time.sleep(0.1)
        now = time.monotonic()
        total += cluster.machines() * (now - last)
        last = now
        if now - began > 2 * PATIENCE:
            raise SystemExit(f"the job still has machines or no result, see {cluster.home}")

    cluster.check(driver, "job")
    return total


def start_recorder(cluster: Cluster, ostler: Path, recording: Path) -> subprocess.Popen[bytes]:
    recorder = cluster.spawn("recorder", ostler, "record", recording, "--address", f"127.0.0.1:{cluster.port}")
    while not any(recording.glob("*.changes")):
        if recorder.poll() is not None:
            raise SystemExit(f"the recorder ended:\n{(cluster.home / 'recorder.log').read_text()}")
        time.sleep(0.1)
    return recorder


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", type=Path)
    parser.add_argument("--smallest", action="store_true", help="one short task, and no goal")
    options = parser.parse_args()
    ostler = options.ostler.resolve()
    seconds, stages = (3, SMALLEST_STAGES) if options.smallest else (10, STAGES)

    home = Path(tempfile.mkdtemp(prefix=""))
    ours, rays = Cluster(home / "o", 6379, ostler, seconds), Cluster(home / "r", 6389, None, seconds)
    ours.start()
    rays.start()

    recording = home / "recording"
    recorder = start_recorder(rays, ostler, recording)
    job = JOB.format(stages=stages, seconds=seconds)
    with ThreadPoolExecutor() as threads:
        under_ostler, under_ray = threads.map(lambda cluster: machine_seconds(cluster, job), [ours, rays])
    recorder.terminate()
    rays.check(recorder, "recorder")

    savings = [ostler, "savings", "--from", recording, "--ray", ours.home / "cluster.yaml", "--json"]
    result = json.loads(subprocess.check_output(savings, env=ours.environment))
    errors = []
    for name, row, measured in ("actual", result["actual"], under_ray), ("predicted", result["rows"][0], under_ostler):
        errors.append(row["node_hours"] * 3600 / measured - 1)
        print(f"{name:10}{row['node_hours'] * 3600:.0f} machine-seconds for {measured:.0f} ({errors[-1]:+.1%})")

    if not options.smallest and max(map(abs, errors)) > GOAL:
        sys.exit(f"The goal of {GOAL:.0%} is missed.")


if __name__ == "__main__":
    main()
