"""Compares what Ostler sends and reads with botocore's models of AWS. moto ignores unknown parameters.

As a program, it checks the structs that read answers: models.py DIRECTORY
"""

import datetime
import re
import sys
from pathlib import Path

import botocore.session

MODELS = [botocore.session.get_session().get_service_model(name) for name in ("ec2", "autoscaling", "eks")]
# The models have no structure for the elements around the items of a list.
ENVELOPES = {"item", "member"}


def request_faults(query):
    """What is wrong with a request to EC2 or Auto Scaling."""
    parameters = dict(query)
    action = parameters.pop("Action")
    version = parameters.pop("Version")
    for model in MODELS:
        if model.api_version == version and action in model.operation_names:
            shape = model.operation_model(action).input_shape
            return [*faults(action, nested(parameters), shape, model), *filter_faults(query, shape)]
    return [f"version {version} has no {action}"]


def nested(parameters):
    tree = {}
    for name, value in parameters.items():
        *path, last = name.split(".")
        branch = tree
        for part in path:
            branch = branch.setdefault(part, {})
        branch[last] = value
    return tree


def faults(at, value, shape, model):
    if isinstance(value, dict) != (shape.type_name in ("structure", "list")):
        yield f"{at} must be a {shape.type_name}"
    elif shape.type_name == "structure":
        yield from structure_faults(at, value, shape, model)
    elif shape.type_name == "list":
        items = value if model.protocol == "ec2" else value.get("member", {})
        if not items or set(items) != {str(n + 1) for n in range(len(items))}:
            yield f"{at} is not numbered as a list"
        for number, item in items.items():
            yield from faults(f"{at}.{number}", item, shape.member, model)
    elif not is_valid(value, shape):
        yield f"{at} cannot be {value!r}"


def structure_faults(at, value, shape, model):
    left = dict(value)
    for name, member in shape.members.items():
        element = member.serialization.get("name", name)
        key = member.serialization.get("queryName", element[0].upper() + element[1:])
        if key in left:
            yield from faults(f"{at}.{key}", left.pop(key), member, model)
        elif name in shape.required_members:
            yield f"{at} lacks {key}"
    for key in left:
        yield f"{at} has no {key}"


def is_valid(text, shape):
    if shape.type_name == "boolean":
        return text in ("true", "false")
    # Instance types come from the user, and tests misspell them on purpose.
    if "enum" in shape.metadata and shape.name != "InstanceType":
        return text in shape.metadata["enum"]

    try:
        if shape.type_name == "timestamp":
            return datetime.datetime.fromisoformat(text).tzinfo is not None
        size = int(text) if shape.type_name in ("integer", "long") else len(text)
    except ValueError:
        return False
    return shape.metadata.get("min", size) <= size <= shape.metadata.get("max", size)


def filter_faults(query, shape):
    """The models name the filters of a call only in its documentation."""
    documentation = shape.members["Filters"].documentation if "Filters" in shape.members else ""
    known = re.findall(r"<li> <p> <code>([\w.-]+)", documentation)
    for key, name in query.items():
        if re.fullmatch(r"Filter\.\d+\.Name", key) and name.partition(":")[0] not in known:
            yield f"{query['Action']} has no filter {name}"


def structures(shape):
    """The element names of each structure in an answer."""
    if shape.type_name == "list":
        yield from structures(shape.member)
    elif shape.type_name == "structure":
        yield {member.serialization.get("name", name) for name, member in shape.members.items()}
        for member in shape.members.values():
            yield from structures(member)


def structs(source):
    """Each struct that serde reads, with the element names that each of its fields accepts."""
    struct = r"Deserialize\)\]\n([^{]*?)struct (\w+)[^{;]*\{(.*?)\n\}"
    field = r"(.*?)^    (?:pub\S* )?(\w+): "
    for options, name, body in re.findall(struct, source, re.DOTALL):
        # Only the user's settings refuse unknown fields.
        if "deny_unknown_fields" in options:
            continue
        fields = re.findall(field, body, re.DOTALL | re.MULTILINE)
        read = [(own, key) for own, key in fields if "flatten" not in own and "serde(skip)" not in own]
        yield name, [element_names(key, own, options) for own, key in read]


def element_names(key, own_options, options):
    pascal = key.title().replace("_", "")
    if "PascalCase" in options:
        key = pascal
    elif "camelCase" in options:
        key = key[0] + pascal[1:]
    return set(re.findall(r'(?:rename|alias) = "(\w+)"', own_options)) or {key}


def answer_faults(source):
    """A misspelled optional field would silently stay empty."""
    known = []
    for model in MODELS:
        for action in model.operation_names:
            if f'"{action}"' in source and (shape := model.operation_model(action).output_shape):
                known += [*structures(shape), {f"{action}Result"}]

    for name, fields in structs(source):
        if not any(all(names & (elements | ENVELOPES) for names in fields) for elements in known):
            yield f"no answer has the fields of {name}: {fields}"


def check_that_faults_are_found(source):
    assert list(answer_faults(source.replace("launch_time:", "launched_time:")))

    good = {"Action": "DescribeSubnets", "Version": "2016-11-15", "Filter.1.Name": "subnet-id"}
    assert not request_faults(good)
    for bad in ["Version=1", "SubnetIds.1=a", "SubnetId.0=a", "MaxResults=1001", "Filter.1.Name=subnet"]:
        key, value = bad.split("=")
        assert request_faults(good | {key: value}), bad


if __name__ == "__main__":
    # The models do not describe the form of an error.
    files = [path for path in Path(sys.argv[1]).rglob("*.rs") if path.name != "refusal.rs"]
    code = "\n".join(path.read_text().partition("#[cfg(test)]")[0] for path in files)
    check_that_faults_are_found(code)
    sys.exit("\n".join(answer_faults(code)) or None)
