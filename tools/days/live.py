"""Plays a day under Ostler and under Karpenter at the same time, each on a control plane of its own.

Each run is this file as the first process of new network and PID namespaces. So it reaches only its own loopback, and
the kernel ends its servers when it ends.
"""

import json
import os
import subprocess
import sys
import time
from dataclasses import asdict
from pathlib import Path

import autoscalers
from generate import Day
from lab import Lab
from outcome import Failure, Outcome
from replay import Replay
from settings import Settings

TOOLS = Path(__file__).resolve().parents[1]


def built(tool: str) -> Path:
    place = Path(subprocess.check_output([TOOLS / tool / "build.sh", "--where"], text=True).strip())
    if not place.exists():
        raise Failure(f"{place} is missing: run `make {tool}`")
    return place


def control_plane() -> Path:
    return Path(os.environ.get("KUBE_LAB") or built("kube-lab")).resolve()


def isolated(*command: str) -> list[str]:
    user = [] if os.geteuid() == 0 else ["--map-current-user", "--keep-caps"]
    return [
        *("setpriv", "--pdeathsig", "KILL"),
        *("unshare", *user, "--net", "--pid", "--fork", "--kill-child", "--mount-proc"),
        *("sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command),
    ]


def side_by_side(day: Day, settings: Settings, ostler: Path, directory: Path) -> dict[str, Outcome]:
    kube_lab = control_plane()
    built("controllers")
    runs: dict[str, subprocess.Popen[bytes]] = {}
    try:
        for name in ("Ostler", "Karpenter"):
            own = directory / name.lower()
            own.mkdir()
            arguments = [name, ostler, kube_lab, own, json.dumps(asdict(day)), json.dumps(settings)]
            command = isolated(sys.executable, __file__, *map(str, arguments))
            runs[name] = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
        while not all(run.poll() == 0 for run in runs.values()):
            if failed := [name for name, run in runs.items() if run.poll()]:
                raise Failure(f"the run of {' and '.join(failed)} failed")
            time.sleep(0.5)
        return {name: Outcome(*json.loads(run.communicate()[0])) for name, run in runs.items()}
    finally:
        for run in runs.values():
            run.kill()
            run.wait()


def play(name: str, ostler: Path, kube_lab: Path, directory: Path, day: Day, settings: Settings) -> Outcome:
    lab = Lab(kube_lab, directory)
    karpenter = autoscalers.karpenter(built("controllers"), lab, day, settings)
    successor = autoscalers.ostler(ostler, lab, day, settings) if name == "Ostler" else None
    return Replay(lab, day, settings).run(karpenter, successor)


def main() -> None:
    if os.getpid() != 1:
        sys.exit("This is a part of `make bench-day LIVE=1`, and needs namespaces of its own.")
    name, ostler, kube_lab, directory, *texts = sys.argv[1:]
    day, settings = Day(**json.loads(texts[0])), Settings(*json.loads(texts[1]))
    try:
        outcome = play(name, Path(ostler), Path(kube_lab), Path(directory), day, settings)
    except (Failure, OSError) as error:
        sys.exit(f"{name}: {error}")
    print(json.dumps(outcome))


if __name__ == "__main__":
    main()
