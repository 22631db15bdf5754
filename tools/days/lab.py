"""An empty control plane from tools/kube-lab, tuned for compressed time.

Its ports are fixed and nothing here stops it, so it needs network and PID namespaces of its own.
"""

import json
import secrets
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from api import ADDRESS, PATIENCE_S, Api
from outcome import Failure


class Lab:
    def __init__(self, program: Path, directory: Path, with_controllers: bool = True) -> None:
        self.program = program
        self.directory = directory
        self.kubeconfig = directory / "kubeconfig"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        certificate, token = directory / "apiserver.crt", secrets.token_hex(16)
        self._write_kubeconfig(certificate, token)
        self._serve("etcd", f"--data-dir={directory / 'etcd'}", "--unsafe-no-fsync", "--log-level=warn")
        self._start_api_server(token)
        self._start_scheduler()
        if with_controllers:
            self.start_controllers()
        self.api = Api(certificate, token)

    def start(self, name: str, command: Sequence[str | Path], environment: dict[str, str]) -> None:
        """Starts a program that must run until the end."""
        with (self.directory / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def stop(self, name: str) -> None:
        process = self.processes.pop(name)
        process.terminate()
        if process.wait(PATIENCE_S):
            raise Failure(f"{name} exited with {process.returncode}; see {self.directory / name}.log")

    def kill(self, name: str) -> None:
        """Ends a program that has no orderly shutdown, such as Karpenter."""
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def check(self) -> None:
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise Failure(f"{name} exited with {process.returncode}; see {self.directory / name}.log")

    def _serve(self, component: str, *flags: str) -> None:
        # A slow control plane distorts compressed time. Rarer garbage collection trades memory for CPU time, and one
        # thread for each program keeps idle threads from spinning on cores that other pairs need.
        self.start(component, [self.program, component, *flags], {"GOGC": "400", "GOMAXPROCS": "1"})

    def _write_kubeconfig(self, certificate: Path, token: str) -> None:
        cluster = {"server": f"https://{ADDRESS}", "certificate-authority": str(certificate)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "lab",
            "clusters": [{"name": "lab", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "admin"}}],
        }
        self.kubeconfig.write_text(json.dumps(config))

    def _start_api_server(self, token: str) -> None:
        tokens, key = self.directory / "tokens.csv", self.directory / "accounts.key"
        tokens.write_text(f"{token},admin,admin,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        self._serve(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--cert-dir={self.directory}",
            f"--token-auth-file={tokens}",
            "--authorization-mode=RBAC",
            "--service-account-issuer=lab",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--disable-admission-plugins=ServiceAccount",
            "--enable-priority-and-fairness=false",
        )
        deadline = time.monotonic() + PATIENCE_S
        probe = [str(self.program), "kubectl", f"--kubeconfig={self.kubeconfig}", "get", "--raw", "/readyz"]
        while subprocess.run(probe, env={}, cwd=self.directory, capture_output=True).returncode:
            self.check()
            if time.monotonic() > deadline:
                raise Failure("the API server did not become ready")
            time.sleep(2)

    def _start_scheduler(self) -> None:
        """The default profile, with the shortest back-off that the scheduler allows."""
        config = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "podMaxBackoffSeconds": 1,
            "leaderElection": {"leaderElect": False},
            "clientConnection": {"kubeconfig": str(self.kubeconfig), "qps": 500, "burst": 1000},
        }
        file = self.directory / "scheduler.yaml"
        file.write_text(json.dumps(config))
        self._serve("kube-scheduler", f"--config={file}", "--secure-port=0")

    def start_controllers(self) -> None:
        self._serve(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            "--secure-port=0",
            "--leader-elect=false",
            "--kube-api-qps=500",
            "--kube-api-burst=1000",
            # Simulated nodes need no heartbeat, and none is tainted NoExecute while it boots.
            "--node-monitor-grace-period=24h",
            "--node-eviction-rate=0",
            "--controllers=deployment,replicaset,daemonset,disruption,job,nodelifecycle,podgc",
        )
