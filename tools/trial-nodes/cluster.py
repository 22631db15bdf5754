"""A control plane that real kubelets can join, and kubectl for it. Its files are in the working directory."""

import json
import os
import secrets
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HOST = "10.77.0.1"
TIMEOUT = 360

Object = dict[str, Any]


class Failure(Exception):
    """The trial has not seen what it expects."""


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT)
    if done.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))}: {done.stderr}")
    return done.stdout


def start(*command: str, log: Path) -> subprocess.Popen[bytes]:
    with log.open("ab") as output:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def wait_until[T](what: str, condition: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"waited {TIMEOUT} s until {what}")
        time.sleep(2)
    return result


def kubectl(*arguments: str, stdin: str = "") -> str:
    return run("kubectl", "--cache-dir=kubectl-cache", *arguments, stdin=stdin)


def get(*arguments: str) -> list[Object]:
    items: list[Object] = json.loads(kubectl("get", "--output=json", *arguments))["items"]
    return items


def name_of(item: Object) -> str:
    return str(item["metadata"]["name"])


def is_ready(item: Object) -> bool:
    if "deletionTimestamp" in item["metadata"]:
        return False
    return any(one["type"] == "Ready" and one["status"] == "True" for one in item["status"].get("conditions", []))


def start_control_plane() -> None:
    _write_credentials()

    _serve("etcd --data-dir=etcd --unsafe-no-fsync")
    _serve(f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={HOST}
        --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction --token-auth-file=tokens.csv
        --client-ca-file=pki/ca.crt --tls-cert-file=pki/apiserver.crt --tls-private-key-file=pki/apiserver.key
        --kubelet-client-certificate=pki/apiserver-kubelet-client.crt
        --kubelet-client-key=pki/apiserver-kubelet-client.key --kubelet-preferred-address-types=InternalIP
        --service-account-issuer=trial --service-account-key-file=pki/sa.pub
        --service-account-signing-key-file=pki/sa.key --service-cluster-ip-range=10.96.0.0/16""")
    wait_until("the API server is ready", _is_serving)

    client = "--kubeconfig=super-admin.conf --secure-port=0 --leader-elect=false"
    _serve(f"kube-scheduler {client}")
    _serve(f"""kube-controller-manager {client} --root-ca-file=pki/ca.crt --flex-volume-plugin-dir=flex
        --service-account-private-key-file=pki/sa.key --node-monitor-grace-period=30s
        --cluster-signing-cert-file=pki/ca.crt --cluster-signing-key-file=pki/ca.key""")

    # As after `kubeadm join`, each kubelet asks for a certificate of its own.
    for role in ["system:node-bootstrapper", "system:certificates.k8s.io:certificatesigningrequests:nodeclient"]:
        kubectl("create", "clusterrolebinding", role, "--group=system:bootstrappers", f"--clusterrole={role}")


def _write_credentials() -> None:
    here = Path.cwd()
    version = run("kubeadm", "version", "--output=short").strip()
    flags = [f"--cert-dir={here}/pki", f"--apiserver-advertise-address={HOST}", f"--kubernetes-version={version}"]
    run("kubeadm", "init", "phase", "certs", "all", *flags)
    run("kubeadm", "init", "phase", "kubeconfig", "super-admin", *flags, f"--kubeconfig-dir={here}")
    os.environ["KUBECONFIG"] = str(here / "super-admin.conf")

    config = json.loads(kubectl("config", "view", "--raw", "--output=json"))
    accounts = [("bootstrap.conf", "joiner", "system:bootstrappers"), ("proxy.conf", "system:kube-proxy", "proxies")]
    with open("tokens.csv", "w") as tokens:
        for file, user, group in accounts:
            token = secrets.token_hex(16)
            print(token, user, user, group, sep=",", file=tokens)
            config["users"][0]["user"] = {"token": token}
            Path(file).write_text(json.dumps(config))


def _serve(command: str) -> None:
    words = command.split()
    start(*words, log=Path(f"{words[0]}.log"))


def _is_serving() -> bool:
    try:
        return kubectl("get", "--raw=/readyz") == "ok"
    except Failure:
        return False
