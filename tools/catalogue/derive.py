"""Derives the built-in facts of EC2's instance types from the descriptions that come with moto.

EC2 does not describe how many branch interfaces a type has. Those numbers are read from Karpenter's provider for AWS.

make moto-env controllers
~/.cache/ostler/moto/bin/python tools/catalogue/derive.py > crates/support/catalogue/data/ec2-types.txt
"""

import gzip
import json
import re
import subprocess
import sys
from importlib import metadata
from pathlib import Path
from typing import Any

Json = dict[str, Any]

DESCRIPTIONS = "moto/ec2/resources/instance_types.json.gz"
PROVIDER = "github.com/aws/karpenter-provider-aws"
ARCHITECTURES = {"x86_64": "amd64", "arm64": "arm64"}
COLUMNS = (
    "name cpus MiB pods addresses arch hypervisor cpu-manufacturer MHz ebs-Mbit network-Mbit nvme-GB "
    "encryption enclaves spot branch-interfaces efas neuron-cores [gpu|accelerator manufacturer model count MiB]"
)


def word(text: object) -> str:
    return "-" if text is None else str(text).replace(" ", "-")


def devices(about: Json) -> list[object]:
    if gpus := about.get("GpuInfo", {}).get("Gpus"):
        gpu = gpus[0]
        return ["gpu", gpu["Manufacturer"].lower(), gpu["Name"], gpu["Count"], gpu["MemoryInfo"]["SizeInMiB"]]
    neurons = about.get("NeuronInfo", {}).get("NeuronDevices")
    if found := neurons or about.get("InferenceAcceleratorInfo", {}).get("Accelerators"):
        return ["accelerator", found[0].get("Manufacturer", "AWS").lower(), found[0]["Name"], found[0]["Count"], None]
    return []


def branch_interfaces() -> dict[str, int]:
    command = f". ../go-toolchain.sh && go list -m -json {PROVIDER}"
    module = json.loads(subprocess.check_output(["sh", "-c", command], cwd=Path(__file__).parents[1] / "controllers"))
    table = Path(module["Dir"], "pkg/providers/instancetype/zz_generated.vpclimits.go").read_text()
    rows = re.findall(r'"(\S+)": \{[^{]*IsTrunkingCompatible: +true,\s+BranchInterface: +(\d+)', table)
    return {name: int(count) for name, count in rows}


def neuron_cores(about: Json) -> int:
    return sum(one["Count"] * one["CoreInfo"]["Count"] for one in about.get("NeuronInfo", {}).get("NeuronDevices", []))


def facts(about: Json, architecture: str, branches: int) -> list[object]:
    network, ebs, processor = about["NetworkInfo"], about["EbsInfo"], about["ProcessorInfo"]
    card = network["NetworkCards"][network["DefaultNetworkCardIndex"]]
    # Pods use only the default card. Each interface keeps one address, and two pods use the host's network.
    pods = card["MaximumNetworkInterfaces"] * (network["Ipv4AddressesPerInterface"] - 1) + 2
    addresses = network["MaximumNetworkInterfaces"] * (network["Ipv4AddressesPerInterface"] - 1) + 2
    disks = about.get("InstanceStorageInfo", {})
    is_ebs_optimized = ebs["EbsOptimizedSupport"] == "default" and "EbsOptimizedInfo" in ebs
    return [
        about["InstanceType"],
        about["VCpuInfo"]["DefaultVCpus"],
        about["MemoryInfo"]["SizeInMiB"],
        pods,
        addresses,
        architecture,
        about.get("Hypervisor"),
        processor.get("Manufacturer", "-").lower(),
        round(processor.get("SustainedClockSpeedInGhz", 0) * 1000),
        ebs["EbsOptimizedInfo"]["MaximumBandwidthInMbps"] if is_ebs_optimized else None,
        round(card.get("BaselineBandwidthInGbps", 0) * 1000) or None,
        disks["TotalSizeInGB"] if disks.get("NvmeSupport", "unsupported") != "unsupported" else None,
        str(network.get("EncryptionInTransitSupported", False)).lower(),
        str(about.get("NitroEnclavesSupport") == "supported").lower(),
        str("spot" in about["SupportedUsageClasses"]).lower(),
        branches,
        network.get("EfaInfo", {}).get("MaximumEfaInterfaces", 0),
        neuron_cores(about),
        *devices(about),
    ]


def main() -> None:
    moto = metadata.distribution("moto")
    described = json.loads(gzip.decompress(Path(str(moto.locate_file(DESCRIPTIONS))).read_bytes()))
    lines = [f"# Derived by tools/catalogue/derive.py from moto {moto.version} and {PROVIDER}.", f"# {COLUMNS}"]
    branches = branch_interfaces()
    for name, about in sorted(described.items()):
        supported = about["ProcessorInfo"]["SupportedArchitectures"]
        # Macs run no Linux.
        if known := [ARCHITECTURES[name] for name in supported if name in ARCHITECTURES]:
            lines.append(" ".join(map(word, facts(about, known[0], branches.get(name, 0)))))
    sys.stdout.write("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
