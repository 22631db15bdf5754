#!/usr/bin/env python3
"""A provider for Ostler in Python (docs/providers/custom.md), as a command or as a webhook:

    machines.py list|launch|terminate        with a JSON request on standard input
    TOKEN=secret machines.py serve 8100      on port 8100 of this host

Its machines are processes on this host: replace `subprocess` and `os` with calls to your own API."""

import json
import os
import pathlib
import signal
import subprocess
import sys

machines = pathlib.Path(os.environ.get("MACHINES", "/var/tmp/machines"))


class Refused(Exception):
    """The reason and the class of a refusal."""


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except FileNotFoundError:
        return False


def list_machines(_):
    found = [json.loads(file.read_text()) for file in machines.glob("*.json")]
    return [{"id": machine["id"], "tags": machine["tags"]} for machine in found if is_running(machine["pid"])]


def launch(request):
    command = (request["template"] or {}).get("command")
    if not command:
        raise Refused("the pool needs `template: {command: …}`", "permanent")
    machine = request["token"]
    if (machines / f"{machine}.json").exists():  # the answer to the first call was lost
        return {"id": machine}
    with open(machines / f"{machine}.log", "w") as log:
        environment = os.environ | request["environment"]
        process = subprocess.Popen(
            command, shell=True, env=environment, start_new_session=True, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
    part = machines / f"{machine}.part"
    part.write_text(json.dumps({"id": machine, "pid": process.pid, "tags": request["tags"]}))
    part.rename(machines / f"{machine}.json")
    return {"id": machine}


def terminate(request):
    machine = json.loads((machines / f"{pathlib.Path(request['id']).name}.json").read_text())
    if is_running(machine["pid"]):
        os.killpg(machine["pid"], signal.SIGTERM)


OPERATIONS = {"list": list_machines, "launch": launch, "terminate": terminate}


def answer(operation, request):
    """Whether it was done, and the JSON to answer with."""
    try:
        return True, json.dumps(OPERATIONS[operation](json.loads(request or "null")))
    except Refused as refused:
        message, kind = refused.args
        return False, json.dumps({"error": message, "class": kind})


def serve(port):
    import hmac
    import http.server  # takes longer to load than a command takes

    if not os.environ.get("TOKEN"):
        sys.exit("set TOKEN to the token that Ostler sends")

    class Webhook(http.server.BaseHTTPRequestHandler):
        timeout = 10

        def do_POST(self):
            operation = self.path.removeprefix("/")
            request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            token = self.headers.get("Authorization", "").removeprefix("Bearer ")
            if not hmac.compare_digest(token.encode(), os.environ["TOKEN"].encode()):
                return self.send_error(401)
            if operation not in OPERATIONS:
                return self.send_error(404)
            done, text = answer(operation, request)
            self.send_response(200 if done else 422)
            self.end_headers()
            self.wfile.write(text.encode())

    # One call at a time, so that a repeated launch finds the machine from the first one.
    server = http.server.HTTPServer(("127.0.0.1", port), Webhook)
    print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


machines.mkdir(parents=True, exist_ok=True)
if sys.argv[1] == "serve":
    serve(int(sys.argv[2]))
done, text = answer(sys.argv[1], sys.stdin.read())
print(text)
sys.exit(not done)
