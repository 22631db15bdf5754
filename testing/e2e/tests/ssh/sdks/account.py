"""The account behind the stand-ins: a file that several processes and the test share.

- `machines`: by id, each with `tags`, `address` and `running`.
- `parts`: the disks, network cards and public addresses that exist.
- `calls`: the number of requests so far.
- `failing`: for `list`, `create` or `delete`, the code of the error with which such requests fail.
- `held`: while this is true, long-running operations do not finish.
"""

import contextlib
import fcntl
import json
import os
import time

FILE = os.environ["ACCOUNT"]


@contextlib.contextmanager
def opened():
    with open(FILE, "r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        account = json.load(file)
        try:
            yield account
        finally:
            file.seek(0)
            file.write(json.dumps(account))
            file.truncate()


@contextlib.contextmanager
def request(kind, error):
    with opened() as account:
        account["calls"] += 1
        if kind in account["failing"]:
            raise error(account["failing"][kind])
        yield account


def add(account, name, tags, **more):
    address = f"10.0.0.{len(account['machines']) + 1}"
    account["machines"][name] = {"tags": tags, "address": address, "running": True, **more}


def page(items, token, size):
    """One page of a list, and the token of the next one."""
    start = int(token or 0)
    return items[start : start + size], str(start + size) if start + size < len(items) else None


def wait_for_operation():
    while True:
        with opened() as account:
            if not account["held"]:
                return
        time.sleep(0.2)
