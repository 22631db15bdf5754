"""Alibaba Cloud's ECS: a page has 10 instances unless more are asked for, and at most 100."""

import json
import sys
import uuid

import account

client = sys.modules[__name__]


class ClientException(Exception):
    pass


class ServerException(Exception):
    def __init__(self, code):
        super().__init__(f"HTTP Status: 403 Error:{code} The request was refused.")
        self.error_code = code


class Request:
    def __init__(self):
        self.given = {}

    def get_action_name(self):
        return type(self).__name__.removesuffix("Request")

    def __getattr__(self, name):
        if not name.startswith("set_"):
            raise AttributeError(name)
        return lambda value: self.given.update({name.removeprefix("set_"): value})


def __getattr__(name):
    if not name.endswith("Request"):
        raise AttributeError(name)
    return type(name, (Request,), {})


class AcsClient:
    def __init__(self, **_):
        pass

    def do_action_with_exception(self, request):
        kind, action = ACTIONS[request.get_action_name()]
        with account.request(kind, ServerException) as state:
            if request.given.get("DryRun"):
                raise ServerException("DryRunOperation")
            return json.dumps(action(state, request.given)).encode()


def describe(state, given):
    wanted = {(tag["Key"], tag["Value"]) for tag in given.get("Tags", [])}
    found = [
        {
            "InstanceId": name,
            "Status": "Running" if machine["running"] else "Starting",
            "Tags": {"Tag": [{"TagKey": key, "TagValue": value} for key, value in machine["tags"].items()]},
            "VpcAttributes": {"PrivateIpAddress": {"IpAddress": [machine["address"]]}},
        }
        for name, machine in state["machines"].items()
        if wanted <= machine["tags"].items() and name in given.get("InstanceIds", [name])
    ]
    found, token = account.page(found, given.get("NextToken"), min(given.get("MaxResults", 10), 100))
    return {"Instances": {"Instance": found}, "NextToken": token or ""}


def run(state, given):
    if len(given["Tags"]) > 20:
        raise ServerException("NumberExceed.Tags")
    name = f"i-{uuid.uuid4().hex}"
    account.add(state, name, {tag["Key"]: tag["Value"] for tag in given["Tags"]})
    return {"InstanceIdSets": {"InstanceIdSet": [name]}}


def delete(state, given):
    for name in given["InstanceIds"]:
        if not state["machines"].pop(name, None):
            raise ServerException("InvalidInstanceIds.NotFound")
    return {}


ACTIONS = {
    "DescribeInstances": ("list", describe),
    "RunInstances": ("create", run),
    "DeleteInstances": ("delete", delete),
}
