"""`make lint`, and the lint that belongs to the long tier."""

import sys

from jobs import CACHE, Job
from suite import Suite, harmless, make, unittests


def check(name: str, *command: str, part: str = "lint") -> Job:
    # Lints may download crates or modules.
    return Job(part, name, command, sandbox="none", lock=command[0])


async def lint(suite: Suite) -> None:
    await suite.need(make("lint-env"))
    jobs = [
        check("rustfmt", "cargo", "fmt", "--all", "--check"),
        check("clippy", "cargo", "clippy", "--all-targets", "--", "-D", "warnings"),
        check("links in comments", "cargo", "doc", "--no-deps", "--document-private-items"),
        check("other languages", sys.executable, "tools/lint/lint.py"),
        check("workflows", str(CACHE / "lint-env/bin/actionlint")),
        check("licenses", str(CACHE / "lint-env/bin/cargo-deny"), "check", "licenses", "sources"),
        harmless(unittests("lint", "tools/suite", "test_parts.py")),
    ]
    if "rust" not in suite.parts:
        tests = ["--test=cli", "--test=repository", "--", "released::", "dependency"]
        jobs.append(check("released output, unused dependencies", "cargo", "test", *tests))
    await suite.run(*jobs)


async def go_vet(suite: Suite) -> None:
    # `go vet` reuses the packages that this build compiles.
    await suite.need(make("controllers"))
    command = [sys.executable, "tools/lint/lint.py", "--kubernetes"]
    await suite.run(check("programs that import Kubernetes", *command, part="go-vet"))
