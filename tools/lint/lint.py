#!/usr/bin/env python3
"""Lints the Python, shell, Go and JavaScript files of a clone, and checks the types of those that are no tests.

The files in `exempt.txt` are left out. `make lint-env` installs the tools. Checking a Go program that imports
Kubernetes compiles much of that, so those programs are checked in a run of their own, with `--kubernetes`.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOOLS = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "ostler/lint-env"
EXEMPT = {Path(line) for line in (HERE / "exempt.txt").read_text().splitlines() if not line.startswith("#")}

LANGUAGES = {".py": "python", ".sh": "shell", ".bash": "shell", ".go": "go", ".js": "js", ".mjs": "js"}
INTERPRETERS = {"python": re.compile(rb"#!.*\bpython"), "shell": re.compile(rb"#!.*\b(ba|da)?sh\b")}
TEST = re.compile(r"(^|/)(tests/|test(_[^/]*)?\.\w+$|[^/]*[._]test\.\w+$)")
# The start of a finding of `go vet` or `tsc`. Its further lines are indented.
FINDING = re.compile(r"^(?:vet: )?(\S+\.(?:go|m?js))[:(]\d+", re.MULTILINE)


@dataclass(frozen=True)
class Check:
    """One call of a tool."""

    command: Sequence[str | Path]
    directory: Path = Path()

    def findings(self) -> str:
        path = os.pathsep.join([str(TOOLS / "bin"), str(TOOLS / "node_modules/.bin"), os.environ["PATH"]])
        environment = {**os.environ, "PATH": path, "NODE_PATH": str(TOOLS / "node_modules")}
        try:
            done = subprocess.run(
                self.command,
                cwd=self.directory,
                env=environment,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
        except OSError as error:
            return f"{error}: `make lint-env` installs the tools, except for Go"
        if done.returncode == 0:
            return ""
        # Some tools report on whole packages, or on all that a file imports.
        found = list(FINDING.finditer(done.stdout))
        if not found:
            return done.stdout or f"exited with {done.returncode}"
        ends = [one.start() for one in found[1:]] + [len(done.stdout)]
        return "".join(
            done.stdout[one.start() : end]
            for one, end in zip(found, ends, strict=True)
            if self._file(Path(one[1])) not in EXEMPT
        )

    def _file(self, reported: Path) -> Path:
        # Go repeats findings from its cache, with the path of the clone in which it first saw them.
        return self.directory / reported.name if reported.suffix == ".go" else reported


def language(file: Path) -> str | None:
    if file.suffix:
        return LANGUAGES.get(file.suffix)
    with file.open("rb") as opened:
        first = opened.readline(200)
    return next((name for name, pattern in INTERPRETERS.items() if pattern.match(first)), None)


def by_folder(files: Sequence[Path]) -> dict[Path, list[Path]]:
    return {file.parent: [other for other in files if other.parent == file.parent] for file in files}


def sources(files: Sequence[Path]) -> list[Path]:
    return [file for file in files if not TEST.search(file.as_posix())]


def python(files: Sequence[Path]) -> Iterator[Check]:
    settings = HERE.parents[1] / "pyproject.toml"
    yield Check(["ruff", "check", "--no-cache", "--config", settings, *files])
    # Scripts of different folders may have the same name.
    for scripts in by_folder(sources(files)).values():
        yield Check(["mypy", "--config-file", settings, "--cache-dir", TOOLS / "mypy-cache", *scripts])


def shell(files: Sequence[Path]) -> Iterator[Check]:
    yield Check(["shellcheck", *files])


def go(files: Sequence[Path]) -> Iterator[Check]:
    for folder, programs in by_folder(files).items():
        if imports_kubernetes(programs[0]):
            # With the settings of the build scripts, it reuses the packages that they have compiled.
            yield Check(["sh", "-c", '. "$0" && go vet -trimpath .', HERE.parent / "go-toolchain.sh"], folder)
        elif go_module(programs[0]):
            yield Check(["go", "vet", "-trimpath", "."], folder)
        else:
            # Outside of a module, each file is a program of its own.
            yield from (Check(["go", "vet", program.name], folder) for program in programs)


def go_module(file: Path) -> Path | None:
    return next((above / "go.mod" for above in file.parents if (above / "go.mod").exists()), None)


def imports_kubernetes(file: Path) -> bool:
    module = go_module(file) if file.suffix == ".go" else None
    return module is not None and "k8s.io/" in module.read_text()


def javascript(files: Sequence[Path]) -> Iterator[Check]:
    yield Check(["eslint", "--max-warnings=0", "--config", HERE / "eslint.config.cjs", *files])
    if typed := sources(files):
        options = ["--allowJs", "--checkJs", "--strict", "--noEmit", "--pretty", "false"]
        yield Check(["tsc", *options, "--target", "es2023", "--module", "preserve", *typed])


CHECKS = {"python": python, "shell": shell, "go": go, "js": javascript}


def main() -> int:
    listing = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"])
    files = [Path(os.fsdecode(name)) for name in listing.split(b"\0")]
    files = [file for file in files if file.is_file() and file not in EXEMPT]
    files = [file for file in files if imports_kubernetes(file) == ("--kubernetes" in sys.argv)]
    failed = False
    for name, checks in CHECKS.items():
        own = [file for file in files if language(file) == name]
        for check in checks(own) if own else ():
            findings = check.findings()
            print(f"{check.command[0]}: {'FAILED' if findings else 'ok'}\n{findings}".rstrip(), flush=True)
            failed |= bool(findings)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
