"""Gives a new clone the compiled dependencies of the last full run, so that it compiles only the workspace.

Clones cannot share a target directory: Cargo compares only the age of source files, so it would take another
clone's newer build for this one's. Other people's crates are the same in every clone.
"""

import contextlib
import fcntl
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from jobs import CACHE

SAVED = CACHE / "dependencies"
# Where Cargo puts the builds of the tests, and of the packages.
PROFILES = ["debug", "dist-build/debug"]
# Cargo names the files of one compilation after its crate, and ends the name with a hash.
FOLDERS = [".fingerprint", "build", "deps"]
HASH = re.compile(r"-([0-9a-f]{16})\b")
OURS = ("ostler-", "xtask-")


def restore(target: Path, saved: Path = SAVED) -> None:
    """Leaves a target directory alone once it has builds of its own."""
    with _locked(saved):
        for profile in PROFILES:
            if (saved / profile).exists() and not (target / profile).exists():
                _copy_dependencies(saved / profile, target / profile)


def save(target: Path, saved: Path = SAVED) -> None:
    """Replaces all that was saved, because a crate works only with the very builds that it was compiled against."""
    with _locked(saved):
        shutil.rmtree(saved, ignore_errors=True)
        for profile in PROFILES:
            if (target / profile).exists():
                _copy_dependencies(target / profile, saved / profile)


def _copy_dependencies(source: Path, destination: Path) -> None:
    theirs = {_hash(unit) for unit in source.glob(".fingerprint/*") if not unit.name.startswith(OURS)}
    # An interrupted copy must not look like a whole one.
    partial = destination.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)

    for folder in FOLDERS:
        (partial / folder).mkdir(parents=True)
        for entry in source.glob(f"{folder}/*"):
            if _hash(entry) not in theirs:
                continue
            # Both keep the times of the files, which Cargo compares.
            copy = shutil.copytree if entry.is_dir() else shutil.copy2
            copy(entry, partial / folder / entry.name)

    partial.rename(destination)


def _hash(path: Path) -> str | None:
    found = HASH.search(path.name)
    return found[1] if found else None


@contextlib.contextmanager
def _locked(saved: Path) -> Iterator[None]:
    saved.parent.mkdir(parents=True, exist_ok=True)
    with saved.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
