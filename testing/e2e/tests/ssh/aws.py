"""A stand-in for AWS, until standard input ends. Prints where it is, and what a machine needs there."""
import json
import os
import runpy
import sys

from moto.server import ThreadedMotoServer

os.environ.update(AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b")
runpy.run_path(os.path.join(os.path.dirname(__file__), "../../../../tools/moto/fast_tags.py"))
server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
server.start()
url = "http://%s:%s" % server.get_host_and_port()

import boto3  # after the server, which sets up moto

ec2 = boto3.client("ec2", region_name="us-west-2", endpoint_url=url)
subnets = [subnet["SubnetId"] for subnet in ec2.describe_subnets()["Subnets"]]
image = ec2.describe_images(Owners=["amazon"])["Images"][0]["ImageId"]
print(json.dumps({"url": url, "subnets": subnets, "image": image}), flush=True)
sys.stdin.read()
