"""Runs the commands of docs/guides/on-call.md from the host, which has only a kubeconfig."""

import re
from pathlib import Path

from cluster import Failure, kubectl, run, wait_until

PAGE = Path(__file__).resolve().parents[2] / "docs/guides/on-call.md"
# `make trial-nodes` puts the program into the working directory, beside its image.
OSTLER = "./ostler"


def run_page(evicted_pod: str, node: str, pool: str) -> None:
    """The last command drains `node`."""
    kubectl("run", "stuck", "--image=none", '--overrides={"spec": {"nodeSelector": {"team": "nobody"}}}')
    names = {"EVICTED_POD": evicted_pod, "PENDING_POD": "stuck", "NODE": node, "POOL": pool}
    answers = {"EVICTED_POD": "evicted", "PENDING_POD": "pending", "status": "EVICTIONS"}
    wait_until("Ostler has seen the new pod", lambda: _is_known("stuck"))

    for line in _commands():
        command = re.sub("|".join(names), lambda found: names[found[0]], line)
        said = run(OSTLER, *command.split()[1:])
        with open("on-call.log", "a") as log:
            print(f"$ {command}\n{said}", file=log)

        for word, answer in answers.items():
            if word in line and answer not in said:
                raise Failure(f"`{command}` does not say {answer!r}:\n{said}")

    kubectl("delete", "pod", "stuck")


def _is_known(pod: str) -> bool:
    try:
        return "pending" in run(OSTLER, "explain", f"pod/{pod}", "-n", "ostler")
    except Failure:
        return False


def _commands() -> list[str]:
    blocks = re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL)
    return [line for block in blocks for line in block.splitlines() if line.startswith("ostler ")]
