"""The day `eks`: the mixed day in the cluster of a user who has switched from Karpenter.

Its settings are what `ostler init --from-karpenter` writes, so the machines have EC2's real sizes and overheads.
"""

import json
import math
import subprocess
from collections.abc import Iterator
from pathlib import Path

from api import Json
from generate import Day, Pod
from machines import BOOT_S, CAPACITY_TYPE, ON_DEMAND, SPOT, ZONE, Shape, spot_price
from outcome import Failure
from settings import Settings

REGION = "us-east-1"
FAMILIES = ["c6a", "c6i", "m5", "m5a", "m6a", "m6i", "m7i", "r5", "r6a"]
# These are for the network, the proxy, volumes, logs, node metrics and a monitoring agent.
DAEMONS = [Shape(*amounts, 0) for amounts in [(50, 64), (100, 64), (30, 120), (100, 200), (50, 64), (300, 512)]]
# A node's disk and its monitoring cost this much for each hour. Ostler is not told.
FEE = 0.03
# A takeover begins with nodes of an older generation. The shape is 90 % of what one has beside the DaemonSets.
INHERITED_TYPE, INHERITED_LOAD = "m5.4xlarge", Shape(13_700, 50_000, 0)
PRICES = Path(__file__).parents[2] / "crates/support/catalogue/data/ec2-prices.txt"


def converted_workloads(day: Day, ostler: Path, settings: Settings) -> str:
    allowed = {
        "karpenter.k8s.aws/instance-family": FAMILIES,
        CAPACITY_TYPE: [ON_DEMAND, SPOT] if settings.spot else [ON_DEMAND],
        ZONE: [REGION + zone for zone in day.zones],
    }
    spec = {
        "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
        "requirements": [{"key": key, "operator": "In", "values": values} for key, values in allowed.items()],
    }
    pool: Json = {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "general"}}
    pool["spec"] = {"template": {"spec": spec}}

    command = [str(ostler), "init", "--from-karpenter", "-f", "-"]
    done = subprocess.run(command, input=json.dumps(pool), capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler init --from-karpenter` exited with {done.returncode}:\n{done.stderr[-2000:]}")

    workloads = done.stdout.partition("\nproviders:")[0]
    return workloads if settings.spreads_spot else f"{workloads}\n    max_spot_share: 100"


def spot_prices(day: Day) -> Iterator[str]:
    rows = [line.split() for line in PRICES.read_text().splitlines() if line.partition(".")[0] in FAMILIES]
    for name, price in rows:
        for zone in day.zones:
            yield f"{name} {spot_price(name, zone, float(price), day.seed):.4f} {REGION}{zone} {SPOT}"


def inherited_machines(day: Day) -> dict[str, int]:
    first = [pod.shape for pod in day.pods if pod.start == 0]
    for_cpus = sum(shape.millicpus for shape in first) / INHERITED_LOAD.millicpus
    for_memory = sum(shape.mib for shape in first) / INHERITED_LOAD.mib
    in_each_zone = math.ceil(max(for_cpus, for_memory) / len(day.zones))
    return {f"general/{INHERITED_TYPE}-on-demand-{REGION}{zone}": in_each_zone for zone in day.zones}


def deployment(pod: Pod) -> Json:
    metadata: Json = {"labels": {"app": pod.app}}
    spec: Json = {"containers": [{"name": "main", "resources": {"requests": pod.shape.quantities()}}]}
    if pod.app.startswith("single-pinned-"):
        metadata["annotations"] = {"karpenter.sh/do-not-disrupt": "true"}
    if pod.app.startswith("single-zonal-"):
        spec["nodeSelector"] = {ZONE: REGION + pod.app[-1]}

    selector = {"matchLabels": {"app": pod.app}}
    whole = {"replicas": 1, "selector": selector, "template": {"metadata": metadata, "spec": spec}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": pod.app}, "spec": whole}


def scenario(day: Day, events: Iterator[Json], ostler: Path, settings: Settings) -> str:
    singles = {pod.app: deployment(pod) for pod in day.pods if pod.app.startswith("single-")}
    timeline: list[Json] = [{"at": "0s", "event": "daemon_set", "requests": shape.quantities()} for shape in DAEMONS]
    timeline.append({"at": "0s", "event": "apply", "manifests": list(singles.values())})
    timeline += [event for event in events if event["app"] not in singles]

    rest: Json = {
        "end": f"{day.seconds}s",
        "providers": {"karpenter": {"boots": f"{BOOT_S}s", "stops": "30s"}},
        "timeline": timeline,
    }
    if settings.spot:
        rest["providers"]["karpenter"]["prices"] = "\n".join(spot_prices(day))
    if settings.take_over:
        rest["machines"] = inherited_machines(day)
    sections = (f"{key}: {json.dumps(value)}" for key, value in rest.items())
    return "\n".join([converted_workloads(day, ostler, settings), *sections, ""])
