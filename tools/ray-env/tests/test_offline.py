"""The Rays of the tests, in a network with a route to the outside that leads nowhere."""

import os
import subprocess
import unittest
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "ostler"

NETWORK = """
ip link set lo up
ip link add out type veth peer name nowhere
ip address add 192.0.2.2/24 dev out
ip link set out up && ip link set nowhere up
ip route add default via 192.0.2.1
exec "$@"
"""
PROGRAM = """
import sys
import ray
from ray._private.accelerators import tpu
try:
    from ray._common.usage import usage_lib
except ImportError:
    from ray._private.usage import usage_lib

def watch(event, arguments):
    if event == "socket.connect" and arguments[1][0] != "127.0.0.1" or event == "socket.getaddrinfo":
        print("addressed", arguments)

sys.addaudithook(watch)
usage_lib.get_cloud_from_metadata_requests()
usage_lib.UsageReportClient().report_usage_data(usage_lib._usage_stats_report_url(), None)
tpu._get_tpu_metadata("accelerator-type")
print(ray.util.get_node_ip_address())
"""


class OfflineTest(unittest.TestCase):
    def test_ray_addresses_only_loopback(self):
        environments = [path.parent for path in CACHE.glob("ray-*/.ostler-stamp")]
        tested = [path for path in environments if any(path.glob("lib/*/site-packages/ray-offline.pth"))]
        self.assertGreaterEqual(len(tested), 2, "`make ray-env` makes the newest Ray and the oldest")

        for environment in tested:
            with self.subTest(environment.name):
                command = ["unshare", "--map-root-user", "--net", "sh", "-ec", NETWORK, "sh"]
                command += [environment / "bin/python", "-c", PROGRAM]
                output = subprocess.check_output(command, env={"PATH": os.environ["PATH"]}, text=True)
                self.assertEqual(output, "127.0.0.1\n")
