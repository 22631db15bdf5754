"""A stand-in for AWS, until standard input ends: moto, with some of what it lacks.

- A request that does not fit botocore's models is refused, and makes the exit status 1.
- A client token makes its instances once, and instances run their user data, also those of Auto Scaling groups.
- `x1.32xlarge` is out of stock, and so is `m5.large` in the first subnet. The first launch of a `t3.nano` loses its answer.
- It is also the metadata service from which an instance gets its credentials.
- `/interrupt/INSTANCE` announces the end of an instance, and `/machines` lists those that run something.
- `/group/NAME` makes an Auto Scaling group of instances that run the request's body. The group `starved` gets none.
- From `/stall/NAME` until `/resume/NAME`, an empty group launches nothing.
- `/expose/NAME/INSTANCE` takes the scale-in protection from an instance of a group.
- `/fill/COUNT` makes many instances of a site `full`. From then on, pages are as large as AWS's.
- The launch template `eks` has a network interface, as those of eksctl do. A subnet or security group beside an interface is refused.
- A `t3.small` ends while it starts, as with a KMS key that may not be used. Unknown instance types are refused.
- `/deny/ACTION,…` denies these calls from now on. From `/lag` on, a search by launch token finds nothing.
- `/spot/TYPE/PRICE` sets a spot price. From then on, all other types cost two cents for each core.
- From `/limits` on, AWS's limits for new accounts hold, and each further request answers with the calls so far.

Prints where it is, and credentials with the permissions that the page given as argument asks for.
"""
import base64
import collections
import datetime
import io
import json
import os
import re
import runpy
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from urllib.parse import parse_qsl, urlencode

os.environ.update(AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b", AWS_DEFAULT_REGION="us-west-2")
from moto import settings
from moto.ec2.models.instance_types import INSTANCE_TYPES
from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import WSGIRequestHandler, make_server

import boto3
import eks
from models import request_faults

runpy.run_path(os.path.join(os.path.dirname(__file__), "../../../../tools/moto/fast_tags.py"))
moto = DomainDispatcherApplication(create_backend_app)
launching = threading.Lock()
launched, lost, interrupted, machines = {}, set(), {}, {}
scripts, starved, stalled, spot_prices = {}, [], {}, {}
denied, lagging, stillborn = set(), threading.Event(), set()
malformed = set()
out_of_stock = {("x1.32xlarge", None)}
home = tempfile.TemporaryDirectory()
# Calls at once, and then per second. EC2 documents them for each kind of call.
LIMITS = {"RunInstances": (5, 2), "TerminateInstances": (100, 5), "CreateTags": (100, 10)}
left, counted = {}, collections.Counter()
# Instances of a reservation, and their tags, that `/fill` makes.
PAGE = 100
FULL = {"workload": "w", "pool": "p", "kind": "worker", "instance": "i", "attempt": "1", "token": "i.1"}


class Quiet(WSGIRequestHandler):
    def log(self, *_):
        pass


def app(environ, start):
    body = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0)).decode()
    _, command, *rest = environ["PATH_INFO"].split("/")
    status, answer = "200 OK", b""
    if command == "interrupt":
        interrupted[rest[0]] = now()
    elif command == "deny":
        denied.clear()
        denied.update(rest[0].split(","))
    elif command == "spot":
        spot_prices[rest[0]] = float(rest[1])
    elif command == "stall":
        stalled[rest[0]] = 0
    elif command == "resume":
        scaling.set_desired_capacity(AutoScalingGroupName=rest[0], DesiredCapacity=stalled.pop(rest[0]))
    elif command == "expose":
        scaling.set_instance_protection(AutoScalingGroupName=rest[0], InstanceIds=rest[1:], ProtectedFromScaleIn=False)
    elif command == "eks":
        answer = json.dumps(eks.Clusters(ec2, scaling, image, subnets).run(*rest)).encode()
    elif command == "lag":
        lagging.set()
    elif command == "latest":
        answer = metadata(environ["PATH_INFO"])
    elif command == "of":
        status, answer = own_metadata(*rest)
    elif command == "machines":
        answer = json.dumps(list(machines)).encode()
    elif command == "group":
        make_group(rest[0], body)
    elif command == "fill":
        counted["fill"] += 1
        tags = [{"Key": "ostler-site", "Value": "full"}]
        tags = [{"ResourceType": "instance", "Tags": tags + [{"Key": f"ostler-{key}", "Value": value} for key, value in FULL.items()]}]
        for _ in range(int(rest[0]) // PAGE):
            ec2.run_instances(ImageId=image, MinCount=PAGE, MaxCount=PAGE, TagSpecifications=tags)
    elif command == "limits":
        answer = json.dumps(counted).encode()
        left.update({action: (most, time.monotonic()) for action, (most, _) in LIMITS.items()} if not left else {})
    else:
        status, answer = call(environ, dict(parse_qsl(body)))
    start(status, [("Content-Type", "text/xml"), ("Content-Length", str(len(answer)))])
    return [answer]


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.000Z")


def is_too_often(action):
    """A bucket that fills again, as AWS describes it."""
    if action not in left:
        return False
    (tokens, since), (most, rate) = left[action], LIMITS[action]
    tokens = min(most, tokens + (time.monotonic() - since) * rate)
    left[action] = max(tokens - 1, tokens % 1), time.monotonic()
    return tokens < 1


ENDS = {
    "DescribeInstanceStatus": (
        "instanceStatusSet",
        "<item><instanceId>%s</instanceId><eventsSet><item><code>instance-stop</code><notBefore>%s</notBefore></item></eventsSet></item>",
    ),
    "DescribeSpotInstanceRequests": (
        "spotInstanceRequestSet",
        "<item><instanceId>%s</instanceId><status><updateTime>%s</updateTime></status></item>",
    ),
}


def own_metadata(instance, *path):
    """What an instance sees of itself. Its tags change while it runs."""
    if path[-1] == "token":
        return "200 OK", b"a-token"
    found = ec2.describe_instances(InstanceIds=[instance])["Reservations"][0]["Instances"][0]
    known = {"instance-id": instance, "availability-zone": found["Placement"]["AvailabilityZone"]}
    known |= {tag["Key"]: tag["Value"] for tag in found["Tags"]}
    return ("200 OK", known[path[-1]].encode()) if path[-1] in known else ("404 Not Found", b"")


def metadata(path):
    if path == "/latest/api/token":
        return b"a-token"
    if path.endswith("/security-credentials/"):
        return b"ostler"
    expiration = key["Expiration"].strftime("%Y-%m-%dT%H:%M:%SZ")
    names = {"AccessKeyId": "AccessKeyId", "SecretAccessKey": "SecretAccessKey", "Token": "SessionToken"}
    return json.dumps({"Code": "Success", "Expiration": expiration, **{to: key[of] for to, of in names.items()}}).encode()


def call(environ, query):
    action = query.get("Action")
    counted[action] += 1
    is_own = "Boto3" in environ.get("HTTP_USER_AGENT", "")
    if action and not is_own and (faults := request_faults(query)):
        malformed.update(faults)
        return refusal("ValidationError", faults[0], "400 Bad Request")
    if is_too_often(action):
        counted["refused"] += 1
        return refusal("RequestLimitExceeded", "Request limit exceeded.")
    if refused := refuse_as_aws(action, query):
        return refused
    if lagging.is_set() and "tag:ostler-token" in query.values():
        return "200 OK", b"<Answer><reservationSet/></Answer>"
    if action == "DescribeInstances" and (ended := stillborn & set(query.values())):
        return "200 OK", STILLBORN.format(ended.pop()).encode()
    if action == "DescribeSpotPriceHistory" and spot_prices:
        return "200 OK", spot_history(query)
    if action == "RunInstances" and "DryRun" not in query:
        with launching:
            return run(environ, query)
    if action in ("DescribeInstanceStatus", "DescribeSpotInstanceRequests"):
        # moto does not know these filters.
        query = {key: value for key, value in query.items() if not key.startswith("Filter")}
    if "MaxResults" in query:
        # moto counts reservations, and AWS instances. It also loses its place if an instance ends between two pages.
        query["MaxResults"] = str(1000 // PAGE) if counted["fill"] else "1000" if scripts else "2"
    if query.get("AutoScalingGroupName") == "starved" and action in ("SetDesiredCapacity", "DescribeScalingActivities"):
        return starve(query)
    if action == "SetDesiredCapacity" and query["AutoScalingGroupName"] in stalled:
        stalled[query["AutoScalingGroupName"]] = int(query["DesiredCapacity"])
        return "200 OK", b"<Answer/>"
    status, answer = forward(environ, query)
    if desired := stalled.get(query.get("AutoScalingGroupNames.member.1")):
        answer = answer.replace(b"<DesiredCapacity>0<", b"<DesiredCapacity>%d<" % desired)
    if query.get("AutoScalingGroupNames.member.1") == "starved" and starved:
        answer = answer.replace(b"<DesiredCapacity>0<", b"<DesiredCapacity>%d<" % starved[-1])
    if action == "TerminateInstances" and status.startswith("200"):
        [end(value) for key, value in query.items() if key.startswith("InstanceId.")]
    if action == "TerminateInstanceInAutoScalingGroup" and status.startswith("200"):
        end(query["InstanceId"])
    if action == "SetDesiredCapacity" and status.startswith("200"):
        boot_group(query["AutoScalingGroupName"])
    if action in ENDS and status.startswith("200"):
        items = "".join(ENDS[action][1] % pair for pair in interrupted.items())
        answer = f"<Answer><{ENDS[action][0]}>{items}</{ENDS[action][0]}></Answer>".encode()
    return status, answer


def spot_history(query):
    """One page of the present prices, in the form of EC2's API reference."""
    asked = [value for key, value in query.items() if key.startswith("InstanceType.")] or sorted(INSTANCE_TYPES)
    items = [
        f"<item><instanceType>{kind}</instanceType><productDescription>Linux/UNIX</productDescription>"
        f"<spotPrice>{spot_prices.get(kind, 0.02 * INSTANCE_TYPES[kind]['VCpuInfo']['DefaultVCpus']):.6f}</spotPrice>"
        f"<timestamp>{now()}</timestamp><availabilityZone>us-west-2{zone}</availabilityZone></item>"
        for kind in asked
        for zone in "ab"
    ]
    start = int(query.get("NextToken", 0))
    end = start + int(query["MaxResults"])
    token = end if end < len(items) else ""
    return f"<Answer><spotPriceHistorySet>{''.join(items[start:end])}</spotPriceHistorySet><nextToken>{token}</nextToken></Answer>".encode()


STILLBORN = """<Answer><reservationSet><item><instancesSet><item><instanceId>{}</instanceId><stateReason><code>Client.InternalError</code>
<message>Client.InternalError: Client error on launch</message></stateReason></item></instancesSet></item></reservationSet></Answer>"""


def refuse_as_aws(action, query):
    if action in denied:
        return refusal("UnauthorizedOperation", "You are not authorized to perform this operation.", "403 Forbidden")
    kinds = [value for key, value in query.items() if key.startswith("InstanceType")]
    if unknown := [kind for kind in kinds if kind not in INSTANCE_TYPES]:
        return refusal("InvalidInstanceType", f"The following supplied instance types do not exist: [{unknown[0]}]", "400 Bad Request")
    has_interface = query.get("LaunchTemplate.LaunchTemplateName") == "eks" or "NetworkInterface.1.DeviceIndex" in query
    if has_interface and {"SubnetId", "SecurityGroupId.1"} & query.keys():
        why = "Network interfaces and an instance-level subnet ID may not be specified on the same request"
        return refusal("InvalidParameterCombination", why, "400 Bad Request")


def run(environ, query):
    token, kind = query["ClientToken"], query.get("InstanceType")
    if token in launched:
        return launched[token]
    if out_of_stock & {(kind, None), (kind, query.get("SubnetId"))}:
        return refusal("InsufficientInstanceCapacity", f"We currently do not have sufficient {kind} capacity.")
    # moto launches only the smallest number.
    status, answer = forward(environ, query | {"MinCount": query["MaxCount"]})
    if status.startswith("200"):
        launched[token] = status, answer
        ids, zones = (re.findall(f"<{key}>(.+?)</{key}>", answer.decode()) for key in ("instanceId", "availabilityZone"))
        if kind == "t3.small":
            stillborn.update(ids)
            ec2.terminate_instances(InstanceIds=ids)
        if "UserData" in query:
            for index, (instance, zone) in enumerate(zip(ids, zones)):
                boot(instance, zone, index, base64.b64decode(query["UserData"]))
    if kind == "t3.nano" and token not in lost:
        lost.add(token)
        return refusal("InternalError", "An internal error has occurred")
    return status, answer


def refusal(code, message, status="500 Internal Server Error"):
    text = f"<Response><Errors><Error><Code>{code}</Code><Message>{message}</Message></Error></Errors></Response>"
    return status, text.encode()


def make_group(name, script):
    scripts[name] = script.encode()
    template = {"LaunchTemplateName": name}
    ec2.create_launch_template(**template, LaunchTemplateData={"ImageId": image, "InstanceType": "m5.large"})
    scaling.create_auto_scaling_group(
        AutoScalingGroupName=name, LaunchTemplate=template, MinSize=0, MaxSize=16, VPCZoneIdentifier=",".join(subnets),
        NewInstancesProtectedFromScaleIn=name != "unprotected",
    )


def boot_group(name):
    group = scaling.describe_auto_scaling_groups(AutoScalingGroupNames=[name])["AutoScalingGroups"][0]
    for one in group["Instances"]:
        if name in scripts and one["InstanceId"] not in machines:
            boot(one["InstanceId"], one["AvailabilityZone"], 0, scripts[name])


def starve(query):
    """The size can be set, and nothing comes of it."""
    if query["Action"] == "SetDesiredCapacity":
        starved.append(int(query["DesiredCapacity"]))
    why = "We currently do not have sufficient m5.large capacity in the Availability Zone you requested."
    activity = f"<member><StartTime>{now()}</StartTime><StatusCode>Failed</StatusCode><StatusMessage>{why}</StatusMessage></member>"
    activities = f"<Activities>{activity if starved else ''}</Activities>"
    return "200 OK", f"<Answer><DescribeScalingActivitiesResult>{activities}</DescribeScalingActivitiesResult></Answer>".encode()


def forward(environ, query):
    body = urlencode(query).encode()
    said = []
    environ = {**environ, "wsgi.input": io.BytesIO(body), "CONTENT_LENGTH": str(len(body))}
    answer = b"".join(moto(environ, lambda status, headers, *_: said.append(status)))
    return said[0], answer


CLOUD_INIT = """#!/bin/sh
case $2 in
v1.instance_id) echo {instance} ;;
v1.availability_zone) echo {zone} ;;
ds.meta_data.ami-launch-index) echo {index} ;;
esac
"""
CURL = """#!/bin/sh
for word do
    shift
    case $word in http://169.254.169.254/*) word={url}/of/{instance}/${{word#http://169.254.169.254/}} ;; esac
    set -- "$@" "$word"
done
exec {curl} "$@"
"""


def boot(instance, zone, index, script):
    """Runs the script where `cloud-init` and `curl` know the instance."""
    place = os.path.join(home.name, instance)
    os.mkdir(place)
    known = {"instance": instance, "zone": zone, "index": index, "url": url, "curl": shutil.which("curl")}
    programs = [("cloud-init", CLOUD_INIT.format(**known).encode()), ("curl", CURL.format(**known).encode())]
    for name, text in [*programs, ("user-data", script)]:
        with open(os.path.join(place, name), "wb") as file:
            file.write(text)
        os.chmod(file.name, 0o755)
    variables = {key: value for key, value in os.environ.items() if not key.startswith(("AWS_", "RAY_"))}
    variables["PATH"] = f"{place}:{os.environ['PATH']}"
    with open(os.path.join(place, "log"), "wb") as log:
        machines[instance] = subprocess.Popen(
            [file.name], env=variables, cwd=place, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )


def end(instance):
    if machine := machines.pop(instance, None):
        os.killpg(machine.pid, signal.SIGTERM) if machine.poll() is None else None


def policy(page):
    """From the page. moto knows actions, but neither their resources nor conditions."""
    with open(page) as file:
        policies = [json.loads(text) for text in re.findall("```json\n(.*?)```", file.read(), re.DOTALL)]
    return [action for policy in policies for one in policy["Statement"] for action in one["Action"]]


def credentials(name, actions):
    """Of a role that may do this."""
    iam = boto3.client("iam", endpoint_url=url)
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument="{}")["Role"]["Arn"]
    statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.put_role_policy(RoleName=name, PolicyName=name, PolicyDocument=document)
    return boto3.client("sts", endpoint_url=url).assume_role(RoleArn=role, RoleSessionName="test")["Credentials"]


server = make_server("127.0.0.1", 0, app, threaded=True, request_handler=Quiet)
threading.Thread(target=server.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{server.port}"
key, own = credentials("ostler", policy(sys.argv[1])), credentials("cloud", ["*"])
names = {"aws_access_key_id": "AccessKeyId", "aws_secret_access_key": "SecretAccessKey", "aws_session_token": "SessionToken"}
variables = {to.upper(): key[of] for to, of in names.items()}
own = {to: own[of] for to, of in names.items()}
ec2, scaling = (boto3.client(name, endpoint_url=url, **own) for name in ("ec2", "autoscaling"))
subnets = sorted(ec2.describe_subnets()["Subnets"], key=lambda subnet: subnet["AvailabilityZone"])
subnets = [subnet["SubnetId"] for subnet in subnets]
out_of_stock.add(("m5.large", subnets[0]))
image = ec2.describe_images(Owners=["amazon"])["Images"][0]["ImageId"]
interface = {"DeviceIndex": 0, "Groups": [ec2.describe_security_groups()["SecurityGroups"][0]["GroupId"]]}
ec2.create_launch_template(LaunchTemplateName="eks", LaunchTemplateData={"ImageId": image, "NetworkInterfaces": [interface]})
settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
print(json.dumps({"url": url, "subnets": subnets, "image": image, "variables": variables}), flush=True)
sys.stdin.read()
for instance in list(machines):
    end(instance)
sys.exit("\n".join(sorted(malformed)) or None)
