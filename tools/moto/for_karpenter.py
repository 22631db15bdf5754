"""Serves moto as Karpenter's provider for AWS needs it.

    for_karpenter.py PORT DIRECTORY

It writes the subnets, security group and images of the account to DIRECTORY/account.json. While DIRECTORY/no-spot-quota
exists, the quota for spot instances is used up. DIRECTORY/offered-types has the types of the last fleet, one a line.
"""

import json
import logging
import signal
import sys
import threading
from pathlib import Path
from typing import Any

import boto3
from moto.core.responses import ActionResult
from moto.ec2.responses.fleets import Fleets
from moto.ec2.responses.spot_instances import SpotInstances
from moto.server import ThreadedMotoServer

import fast_tags  # noqa: F401

PORT = int(sys.argv[1])
DIRECTORY = Path(sys.argv[2])
ZONES = ["us-east-1a", "us-east-1b"]
SPOT_SHARE = 0.4
TABLE = Path(__file__).parents[2] / "crates/support/catalogue/data/ec2-prices.txt"
ROWS = [line.split() for line in TABLE.read_text().splitlines() if not line.startswith("#")]
PRICES = {name: float(price) for name, price in ROWS}

create_any_fleet = Fleets.create_fleet
# Moto fails when two launches take an address from a subnet at once.
launching = threading.Lock()


def spot_prices(_: SpotInstances) -> ActionResult:
    """In moto, every spot machine costs 0.00001."""
    common = {"ProductDescription": "Linux/UNIX", "Timestamp": "2026-01-01T00:00:00Z"}
    history = [
        common | {"InstanceType": name, "AvailabilityZone": zone, "SpotPrice": f"{price * SPOT_SHARE:.6f}"}
        for name, price in PRICES.items()
        for zone in ZONES
    ]
    return ActionResult({"SpotPriceHistory": history})


def name_security_groups(request: Fleets) -> None:
    """Moto's fleets read the security groups of a launch template from another field than EC2 does."""
    for template in list(request.ec2_backend.launch_templates.values()):
        data = template.latest_version().data
        interfaces = data.get("NetworkInterfaces") or [{}]
        data["GroupSet"] = data.get("SecurityGroupIds") or interfaces[0].get("Groups", [])


def create_fleet(request: Fleets) -> ActionResult:
    """An instant fleet reports what it could not launch in a successful answer."""
    configs = request._get_param("LaunchTemplateConfigs")
    choices = [(config["LaunchTemplateSpecification"], one) for config in configs for one in config["Overrides"]]
    is_spot = request._get_param("TargetCapacitySpecification")["DefaultTargetCapacityType"] == "spot"

    if is_spot and (DIRECTORY / "no-spot-quota").exists():
        error = {
            "Lifecycle": "spot",
            "ErrorCode": "MaxSpotInstanceCountExceeded",
            "ErrorMessage": "Max spot instance count exceeded",
        }
        errors = [
            error | {"LaunchTemplateAndOverrides": {"LaunchTemplateSpecification": template, "Overrides": override}}
            for template, override in choices
        ]
        return ActionResult({"FleetId": "fleet-refused", "Errors": errors, "Instances": []})

    offered = {override["InstanceType"] for _, override in choices}
    (DIRECTORY / "offered-types").write_text("\n".join(sorted(offered)))

    # EC2 takes the cheapest on-demand type, but weighs spot by capacity. Here the second cheapest has more of that.
    choices.sort(key=lambda choice: PRICES.get(choice[1]["InstanceType"], float("inf")))
    template, override = choices[1 if is_spot and len(choices) > 1 else 0]
    name_security_groups(request)
    configs[:] = [{"LaunchTemplateSpecification": template, "Overrides": [override]}]
    with launching:
        return create_any_fleet(request)


def account() -> dict[str, Any]:
    session = boto3.Session("lab", "lab", region_name="us-east-1")
    ec2, iam = (session.client(name, endpoint_url=f"http://127.0.0.1:{PORT}") for name in ("ec2", "iam"))
    iam.create_instance_profile(InstanceProfileName="nodes")

    subnets = ec2.describe_subnets()["Subnets"]
    images = ec2.describe_images()["Images"]
    return {
        "subnets": [{"id": subnet["SubnetId"]} for subnet in subnets if subnet["AvailabilityZone"] in ZONES],
        "groups": [{"id": ec2.describe_security_groups()["SecurityGroups"][0]["GroupId"]}],
        "images": {one["Architecture"]: {"id": one["ImageId"]} for one in images if one.get("Platform") != "windows"},
    }


def main() -> None:
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    SpotInstances.describe_spot_price_history = spot_prices
    Fleets.create_fleet = create_fleet
    ThreadedMotoServer("127.0.0.1", PORT).start()

    (DIRECTORY / "account.json").write_text(json.dumps(account()))
    signal.pause()


if __name__ == "__main__":
    main()
