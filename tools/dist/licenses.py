"""Prints the licenses of the crates that the `ostler` command is built from. Crates with the same text share it."""

import json
import re
import subprocess
from collections import defaultdict
from pathlib import Path
from typing import Any

LICENSE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)


def dependencies() -> list[dict[str, Any]]:
    options = ["--locked", "--package=ostler-cli", "--edges=normal", "--prefix=none"]
    tree = subprocess.check_output(["cargo", "tree", *options], text=True)
    used = {tuple(line.split()[:2]) for line in tree.splitlines()}

    host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
    options = ["--locked", "--format-version=1", f"--filter-platform={host}"]
    packages = json.loads(subprocess.check_output(["cargo", "metadata", *options]))["packages"]
    return [crate for crate in packages if crate["source"] and (crate["name"], f"v{crate['version']}") in used]


def texts(package: dict[str, Any]) -> set[str]:
    """Subdirectories count too, because some crates bundle a C library with a license of its own."""
    files = Path(package["manifest_path"]).parent.rglob("*")
    licenses = [file for file in files if LICENSE_FILE.match(file.name) and file.suffix != ".rs" and file.is_file()]
    if not licenses:
        authors = ", ".join(package["authors"])
        return {f"Copyright {authors}. The crate has no license file; see {package['repository']}."}

    return {file.read_text(errors="replace").strip() for file in licenses}


def main() -> None:
    crates_by_text = defaultdict(list)
    for package in dependencies():
        for text in sorted(texts(package)):
            crates_by_text[text].append(f"{package['name']} {package['version']} ({package['license']})")

    print("Ostler contains the following software.")
    for text, crates in crates_by_text.items():
        print("", "=" * 80, *crates, "", text, sep="\n")


if __name__ == "__main__":
    main()
