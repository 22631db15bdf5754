"""The output that the manual shows is what the commands print. `OSTLER_BIN` names the command to run.

A transcript is a `console` block, or a `text` block right after the `sh` block whose last command printed it. In its
output, `…` stands for any text within a line, and on a line of its own for any number of lines.
"""

import contextlib
import json
import os
import re
import secrets
import socket
import subprocess
import tempfile
import textwrap
import time
import unittest
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import example_cluster
from test_docs import BLOCK, ROOT, pages

PATIENCE_S = 120

# These need only the files that their page shows, in YAML blocks whose first line is `# NAME.yaml`, or those of
# `scenarios`.
OFFLINE = ("ostler sim ", "ostler check ", "ostler offerings ")

# These run against the example cluster.
SAVINGS = "ostler savings"
SHADOW_STATUS = "ostler status --namespace ostler"
PREVIEW = "ostler handover --from-karpenter --in-place general --dry-run"
HAND_OVER_ONE = "ostler handover --from-karpenter --in-place general"
HAND_OVER_ALL = "ostler handover --from-karpenter --in-place"
STATUS = "ostler status -n ostler"
EXPLAIN_KEPT_NODE = "ostler explain node/ip-10-0-1-11 -n ostler"
EXPLAIN_UNNEEDED_NODE = "ostler explain node/NODE -n ostler"
EXPLAIN_POD = "ostler explain pod/search-0 -n ostler"
GO_BACK = "ostler handover --to-karpenter --in-place"
SWITCH = (SAVINGS, SHADOW_STATUS, PREVIEW, HAND_OVER_ONE, HAND_OVER_ALL, GO_BACK)
ON_CALL = (STATUS, EXPLAIN_KEPT_NODE, EXPLAIN_UNNEEDED_NODE, EXPLAIN_POD)

# These have a test of their own.
JOURNAL_OF_EVICTION = "ostler journal --subject pod/EVICTED_POD -n ostler"
TRIAL_STATUS = "ostler status"
EXPLAIN_POLARS = "ostler explain analytics"

# The example cluster's names for the placeholders of the on-call page.
PLACEHOLDERS = {"NODE": "ip-10-0-1-13", "EVICTED_POD": "web-1"}

# These need a recording or a real cluster. Their output is an excerpt of what a Rust test expects.
FROM_RUST_TESTS = {
    "ostler savings --from week/ --report week.html": "crates/cli/tests/cli/savings_from_recording.rs",
    "ostler plan now.json": "crates/cli/tests/cli/plan_and_replay.rs",
}


@dataclass(frozen=True)
class Transcript:
    page: Path
    command: str
    output: str


def transcripts_of(page: Path) -> Iterator[Transcript]:
    text = page.read_text()
    previous = None
    for block in BLOCK.finditer(text):
        language, content = block[2], textwrap.dedent(block[3])
        if language == "console":
            for command, output in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", content, re.MULTILINE):
                yield Transcript(page, command, output)
        elif language == "text" and previous and previous[2] == "sh":
            between = text[previous.end() : block.start()].strip()
            if not between or between.startswith("**You see**"):
                last_line = previous[3].splitlines()[-1]
                yield Transcript(page, re.split(" #| &&", last_line)[0].strip(), content)
        previous = block


TRANSCRIPTS = [transcript for page in pages() for transcript in transcripts_of(page)]


def matches(shown: str, printed: str) -> bool:
    pattern = ""
    for line in shown.strip("\n").splitlines():
        if line.strip() == "…":
            pattern += r"(?:.*\n)*?"
        else:
            pattern += ".*".join(map(re.escape, line.split("…"))) + "\n"
    return re.fullmatch(pattern, printed.strip("\n") + "\n") is not None


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


class Transcripts(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.program = Path(os.environ["OSTLER_BIN"]).resolve()
        self.api = free_address()
        # Nothing else is inherited, so no command can find a cluster or an Ostler of the developer.
        self.environment = {
            "HOME": str(self.home),
            "PATH": "/usr/bin:/bin",
            "KUBECONFIG": str(self.home / "kubeconfig"),
            "OSTLER_API": f"http://{self.api}",
        }

    def ostler(self, command: str) -> str:
        """The chart is not installed, so a command asks the Ostler on this host instead of one in a namespace."""
        for placeholder, name in PLACEHOLDERS.items():
            command = command.replace(placeholder, name)
        arguments = re.sub(" (-n|--namespace) ostler", "", command).split()[1:]
        return subprocess.run(
            [self.program, *arguments],
            cwd=self.home,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PATIENCE_S,
        ).stdout

    @contextlib.contextmanager
    def running(self, *flags: str) -> Iterator[None]:
        command = [self.program, "run", "-f", "ostler.yaml", "--listen", self.api, *flags]
        with (self.home / "log").open("w") as log:
            daemon = subprocess.Popen(command, cwd=self.home, env=self.environment, stdout=log, stderr=log)
        try:
            self.wait_for("ostler status", "planned")
            yield
        finally:
            daemon.terminate()
            daemon.wait()

    def wait_for(self, command: str, expected: str) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while expected not in (printed := self.ostler(command)):
            log = (self.home / "log").read_text()
            self.assertLess(time.monotonic(), deadline, f"`{command}` does not say {expected!r}:\n{printed}\n{log}")
            time.sleep(0.2)

    def compare(self, transcript: Transcript, printed: str) -> None:
        with self.subTest(page=str(transcript.page.relative_to(ROOT)), command=transcript.command):
            difference = f"the page shows\n{transcript.output}\nbut the command prints\n{printed}"
            self.assertTrue(matches(transcript.output, printed), difference)

    def check(self, command: str, patience_s: float = 0) -> None:
        """Compares each page that shows the command. With patience, it is repeated until Ostler has caught up."""
        shown = [transcript for transcript in TRANSCRIPTS if transcript.command == command]
        self.assertTrue(shown, f"no page shows the output of `{command}`")

        deadline = time.monotonic() + patience_s
        printed = self.ostler(command)
        while time.monotonic() < deadline and not all(matches(transcript.output, printed) for transcript in shown):
            time.sleep(0.2)
            printed = self.ostler(command)
        for transcript in shown:
            self.compare(transcript, printed)

    def save_files_of(self, page: Path) -> None:
        for _, _, content in BLOCK.findall(page.read_text()):
            if name := re.match(r"# ([\w-]+\.yaml)\n", content):
                (self.home / name[1]).write_text(content)

    def connect_to(self, cluster: example_cluster.ApiServer) -> None:
        self.addCleanup(cluster.close)
        (self.home / "kubeconfig").write_text(cluster.kubeconfig())

    def follow_node_pools(self) -> example_cluster.ApiServer:
        """Starts the example cluster, and configures Ostler as the chart does."""
        cluster = example_cluster.start()
        self.connect_to(cluster)
        token = self.home / "admin-token"
        token.write_text(secrets.token_hex())
        # The mock has no prices, so the built-in ones apply. Without an address, Ostler would look up Karpenter's.
        config = {
            "api": {"listen": self.api, "admin_token_file": str(token)},
            "workloads": {"cluster": {"kind": "kubernetes", "follow_node_pools": True}},
            "providers": {"karpenter": {"prices_url": f"http://127.0.0.1:{cluster.server_port}/metrics"}},
        }
        (self.home / "ostler.yaml").write_text(json.dumps(config))
        return cluster

    def test_only_an_ellipsis_hides_a_difference(self) -> None:
        printed = "first\nwait 32.4 s\n\nlast\n"
        for shown in (printed, "…\nwait … s\n…\n", "first\n…\nwait 32.4 s\n…\nlast\n"):
            self.assertTrue(matches(shown, printed), shown)
        for shown in ("…\nwait 34.4 s\n…\n", "wait 32.4 s\n…\n", "first\n", "…\nlast\n…\nfirst\n", "first…last\n"):
            self.assertFalse(matches(shown, printed), shown)

    def test_every_transcript_is_checked(self) -> None:
        checked = {*SWITCH, *ON_CALL, JOURNAL_OF_EVICTION, TRIAL_STATUS, EXPLAIN_POLARS, *FROM_RUST_TESTS}
        unchecked = [
            (str(transcript.page.relative_to(ROOT)), transcript.command)
            for transcript in TRANSCRIPTS
            if transcript.command not in checked and not transcript.command.startswith(OFFLINE)
        ]
        self.assertEqual(unchecked, [])

    def test_commands_that_read_only_files(self) -> None:
        offline = [transcript for transcript in TRANSCRIPTS if transcript.command.startswith(OFFLINE)]
        self.assertGreater(len(offline), 4)
        (self.home / "scenarios").symlink_to(ROOT / "scenarios")
        for transcript in offline:
            self.save_files_of(transcript.page)
            self.compare(transcript, self.ostler(transcript.command))

    def test_excerpts_of_rust_tests(self) -> None:
        for command, source in FROM_RUST_TESTS.items():
            (transcript,) = [transcript for transcript in TRANSCRIPTS if transcript.command == command]
            expectations = re.findall(r'expect!\[\[r#"\n(.*?)"#\]\]', (ROOT / source).read_text(), re.DOTALL)
            is_expected = any(matches(transcript.output, textwrap.dedent(text)) for text in expectations)
            self.assertTrue(is_expected, f"{source} no longer expects what {transcript.page} shows")

    def test_the_switch_from_karpenter_and_back(self) -> None:
        cluster = self.follow_node_pools()
        self.check(SAVINGS)
        with self.running("--shadow"):
            self.check(SHADOW_STATUS, PATIENCE_S)
            self.check(PREVIEW)

        with self.running():
            self.check(HAND_OVER_ONE)
            self.check(HAND_OVER_ALL)
            # The reasons of the nodes are final only after the next search for savings.
            for command in (STATUS, EXPLAIN_KEPT_NODE, EXPLAIN_UNNEEDED_NODE):
                self.check(command, PATIENCE_S)

            example_cluster.add_pending_pod(cluster)
            self.check(EXPLAIN_POD, PATIENCE_S)
        self.check(GO_BACK)

    def test_an_eviction(self) -> None:
        self.follow_node_pools()
        with self.running():
            self.assertIn("Handed 5 nodes over", self.ostler(HAND_OVER_ALL))
            self.assertIn("will be drained", self.ostler("ostler drain node/NODE -f ostler.yaml"))
            self.check(JOURNAL_OF_EVICTION, PATIENCE_S)

    def test_a_shadow_with_pools_of_its_own(self) -> None:
        self.connect_to(example_cluster.start_with_pending_pods())
        self.save_files_of(ROOT / "docs/guides/kubernetes.md")
        with self.running():
            self.check(TRIAL_STATUS, PATIENCE_S)

    def test_a_request_of_polars(self) -> None:
        service = free_address()
        config = self.ostler("ostler init polars").replace("127.0.0.1:4001", service)
        (self.home / "ostler.yaml").write_text(config)
        self.addCleanup(self.ostler, "ostler down --yes -f ostler.yaml")

        with self.running():
            headers = {"content-type": "application/json"}
            request = urllib.request.Request(f"http://{service}/scale_to", b'{"amount": 2}', headers)
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_S).close()
            self.check(EXPLAIN_POLARS, PATIENCE_S)
