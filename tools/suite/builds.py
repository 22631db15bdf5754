"""Gives a new clone the builds of the last full run, so that it compiles only what differs.

Clones cannot share a target directory: Cargo compares only the ages of files, so it would take another clone's newer
build for this one's. Here the contents of the sources decide, and the ages are set to match.
"""

import contextlib
import fcntl
import hashlib
import json
import math
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from jobs import CACHE

SAVED = CACHE / "builds"
# This file has the path of the clone, and the time of each source by its name and content. It is written last.
ORIGIN = "origin.json"
# Where Cargo puts the builds of the tests, and of the packages.
PROFILES = ["debug", "dist-build/debug"]
# Cargo names the files of one compilation after its crate, and ends the name with a hash.
FOLDERS = [".fingerprint", "build", "deps"]
HASH = re.compile(r"-([0-9a-f]{16})\b")
COMPILED_IN_VARIABLE = re.compile(r"^# env-dep:CARGO_[^=\n]+=(.*)", re.MULTILINE)


def restore(clone: Path, target: Path, saved: Path = SAVED) -> None:
    """Leaves a target directory alone once it has builds of its own."""
    if any((target / profile).exists() for profile in PROFILES) or not (sources := _sources(clone)):
        return

    # An interrupted copy must not look like a whole one.
    partial = target / "partial"
    shutil.rmtree(partial, ignore_errors=True)
    with _locked(saved):
        if not (saved / ORIGIN).exists():
            return
        shutil.copytree(saved, partial)

    origin = json.loads((partial / ORIGIN).read_text())
    times: dict[Path, float] = {file: file.stat().st_mtime_ns for file in partial.rglob("*")}
    times |= {path: origin["times"].get(key, math.inf) for key, path in sources.items()}
    for inputs in partial.rglob(".fingerprint/*/dep-*"):
        _relocate(inputs, Path(origin["clone"]), clone)
    _touch_in_order(times)

    for profile in PROFILES:
        if (partial / profile).exists():
            os.renames(partial / profile, target / profile)
    shutil.rmtree(partial)


def save(clone: Path, target: Path, saved: Path = SAVED) -> None:
    """Replaces all that was saved, because a crate works only with the very builds that it was compiled against."""
    with _locked(saved):
        (saved / ORIGIN).unlink(missing_ok=True)
        shutil.rmtree(saved, ignore_errors=True)
        saved.mkdir()
        for profile in PROFILES:
            _copy_portable(clone, target / profile, saved / profile)

        times = {key: path.stat().st_mtime_ns for key, path in _sources(clone).items()}
        (saved / ORIGIN).write_text(json.dumps({"clone": str(clone), "times": times}))


def _sources(clone: Path) -> dict[str, Path]:
    """Directories count too, since build scripts watch them. Outside of a repository, nothing is known."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listing = subprocess.run(command, cwd=clone, capture_output=True, text=True, check=False).stdout
    files = {clone / name for name in listing.split("\0") if (clone / name).is_file()}
    folders = {folder for file in files for folder in file.parents if folder.is_relative_to(clone)}
    return {f"{path.relative_to(clone)} {_digest(path)}": path for path in files | folders}


def _digest(path: Path) -> str:
    content = repr(sorted(os.listdir(path))).encode() if path.is_dir() else path.read_bytes()
    return hashlib.sha256(content).hexdigest()


def _touch_in_order(times: Mapping[Path, float]) -> None:
    """No source gets an earlier time, because that could hide an edit from a build in another directory."""
    now = time.time_ns()
    new = {old: now + rank * 1000 for rank, old in enumerate(sorted(set(times.values())))}
    for path, old in times.items():
        os.utime(path, ns=(new[old], new[old]))


def _relocate(inputs: Path, old: Path, new: Path) -> None:
    """Cargo lists a file outside of the crate by its absolute path, after four bytes with the length of that path."""

    def moved(found: re.Match[bytes]) -> bytes:
        length = int.from_bytes(found[1], "little") + len(bytes(new)) - len(bytes(old))
        return length.to_bytes(4, "little") + bytes(new)

    prefix = re.compile(rb"(..\x00\x00)" + re.escape(bytes(old)) + b"(?=/)", re.DOTALL)
    inputs.write_bytes(prefix.sub(moved, inputs.read_bytes()))


def _copy_portable(clone: Path, source: Path, destination: Path) -> None:
    """Leaves out the builds that have the path of this clone compiled in, which Cargo would not notice."""
    tied = set()
    for file in source.rglob("*.d"):
        values = map(Path, COMPILED_IN_VARIABLE.findall(file.read_text()))
        if any(value.is_relative_to(clone) or value.is_relative_to(source.parent) for value in values):
            tied.add(_hash(file))

    for folder in FOLDERS:
        for entry in source.glob(f"{folder}/*"):
            if _hash(entry) in tied:
                continue
            (destination / folder).mkdir(parents=True, exist_ok=True)
            # Both keep the times of the files.
            copy = shutil.copytree if entry.is_dir() else shutil.copy2
            copy(entry, destination / folder / entry.name)


def _hash(path: Path) -> str | None:
    found = HASH.search(path.name)
    return found[1] if found else None


@contextlib.contextmanager
def _locked(saved: Path) -> Iterator[None]:
    saved.parent.mkdir(parents=True, exist_ok=True)
    with saved.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
