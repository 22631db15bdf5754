"""Virtual machines on a bridge, and a webhook that launches them as docs/providers/custom.md describes."""

import json
import shlex
import socket
import tarfile
import threading
from collections.abc import Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cluster import HOST, Failure, Object, kubectl, run, start, wait_until

# Machine N has the address 10.77.0.N, and its pods have 10.244.N.0/24. No number is used twice.
NUMBERS = range(2, 16)
# The kernel has NVMe and ext4 built in, so it needs no initrd. Most other options make the emulation faster.
KERNEL_OPTIONS = (
    "root=/dev/nvme0n1 rootwait rw init=/init console=ttyS0 quiet mitigations=off apparmor=0 no_timer_check "
    "tsc=reliable cryptomgr.notests init_on_alloc=0 nosoftlockup norandmaps"
)


def create_network() -> None:
    if run("ip", "route", "show", "table", "all").strip():
        raise Failure("the trial needs an empty network namespace: start it with `make trial-nodes`")

    commands = [
        "link set lo up",
        "link add br0 address 52:54:00:77:00:01 type bridge",
        f"address add {HOST}/24 dev br0",
        "link set br0 up",
        # Kubernetes insists on a default route. This one ends at the bridge.
        "route add default dev br0",
        # Requests to Services pass through the kube-proxy of the first machine.
        f"route add 10.96.0.0/16 via 10.77.0.{NUMBERS[0]}",
    ]
    for number in NUMBERS:
        commands.append(f"tuntap add tap{number} mode tap")
        commands.append(f"link set tap{number} master br0 up")
        commands.append(f"route add 10.244.{number}.0/24 via 10.77.0.{number}")
    run("ip", "-batch", "-", stdin="\n".join(commands) + "\n")


class Machine:
    def __init__(self, disks: Path, number: int, request: Object, files: Sequence[str]) -> None:
        self.name: str = request["token"].replace(".", "-")
        self.number = number
        self.request = request

        home = Path(self.name)
        home.mkdir()
        (home / "variables").write_text(self._variables())
        with tarfile.open(home / "files.tar", "w", format=tarfile.USTAR_FORMAT) as archive:
            for file in [f"{home}/variables", "bootstrap.conf", "pki/ca.crt", *files]:
                archive.add(file, Path(file).name)
        run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", disks / "root.img", home / "disk")

        template = request["template"]
        options = f"""-accel tcg,tb-size=256 -cpu qemu64 -smp {template.get("cpus", 1)} -m {template["memory"]}
            -nodefaults -display none
            -drive file={home}/disk,if=none,id=root,cache=unsafe -device nvme,drive=root,serial=root
            -drive file={home}/files.tar,if=virtio,format=raw,readonly=on
            -netdev tap,id=net,ifname=tap{number},script=no,downscript=no
            -device virtio-net-pci,netdev=net,romfile=,mac=52:54:00:77:00:{number:02x}
            -serial file:{home}/console.log -serial unix:{home}/shell,server,nowait
            -monitor unix:{home}/monitor,server,nowait"""
        kernel = ["-kernel", str(disks / "vmlinuz"), "-append", KERNEL_OPTIONS]
        self._qemu = start("qemu-system-x86_64", *options.split(), *kernel, log=home / "qemu.log")

    def is_on(self) -> bool:
        return self._qemu.poll() is None

    def power_off(self) -> None:
        self._qemu.kill()
        self._qemu.wait()

    def pause(self) -> None:
        self._send("monitor", "stop")

    def reset(self) -> None:
        # A reset loses what is not on disk yet. On a young node, that can be the kubelet's certificate.
        done = "the disk is synced"
        self.start_command(f"sync && echo {done}")
        console = Path(self.name, "console.log")
        wait_until(f"{self.name} has synced its disk", lambda: done in console.read_text(errors="replace"))

        self._send("monitor", "system_reset")

    def start_command(self, command: str) -> None:
        self._send("shell", command)

    def _send(self, port: str, line: str) -> None:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(f"{self.name}/{port}")
            connection.sendall(f"{line}\n".encode())

            # Both ports echo the line. Hanging up before that would cut it off.
            for echo in connection.makefile(errors="replace"):
                if line in echo:
                    return

    def _variables(self) -> str:
        variables = {
            "NAME": self.name,
            "NUMBER": str(self.number),
            "PEERS": " ".join(str(other) for other in NUMBERS if other != self.number),
            "LABELS": ",".join(f"{key}={value}" for key, value in self.request["labels"].items()),
            "TAINTS": ",".join(self.request.get("taints", []) + self.request.get("startup_taints", [])),
        }
        return "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())


class Provider:
    def __init__(self, disks: Path) -> None:
        self._disks = disks
        self._launching = threading.Lock()
        self.launched: list[Machine] = []

    def running(self) -> dict[str, Machine]:
        return {machine.name: machine for machine in self.launched if machine.is_on()}

    def launch(self, request: Object, files: Sequence[str] = ()) -> Machine:
        with self._launching:
            for machine in self.launched:
                if machine.request["token"] == request["token"]:
                    return machine

            machine = Machine(self._disks, NUMBERS[len(self.launched)], request, files)
            self.launched.append(machine)
            return machine

    def terminate(self, name: str) -> None:
        if machine := self.running().get(name):
            machine.power_off()
        kubectl("delete", "node", name, "--ignore-not-found", "--wait=false")

    def answer(self, path: str, request: Object) -> list[Object]:
        if path == "/launch":
            return [{"id": self.launch(request).name}]
        if path == "/terminate":
            self.terminate(request["id"])
            return []
        return [
            {"id": name, "tags": machine.request["tags"], "address": f"10.77.0.{machine.number}"}
            for name, machine in self.running().items()
        ]


def serve(provider: Provider) -> None:
    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            answer = provider.answer(self.path, json.loads(body or "{}"))

            self.send_response(200)
            self.end_headers()
            self.wfile.write("\n".join(map(json.dumps, answer)).encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    threading.Thread(target=ThreadingHTTPServer((HOST, 8300), Webhook).serve_forever, daemon=True).start()
