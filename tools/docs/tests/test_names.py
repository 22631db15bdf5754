"""The files and the types that pages name exist."""

import functools
import re
import unittest

from test_docs import BLOCK, ROOT, files, pages

CODE = re.compile(r"`([^`\n]+)`")
PATH = re.compile(r"[\w.-]+(?:/[\w.-]+)*/?")
SOURCE_FILE = re.compile(r"\w\.(?:rs|py|sh|go|js|mk)$")
TOP_FOLDERS = ("crates/", "deploy/", "examples/", "scenarios/", "testing/", "tools/", "xtask/")
BUILD_FOLDERS = ("dist/", "target/")
RUST_PATH = re.compile(r"\w+(?:::\w+)+|[A-Z][a-z]\w*")

# The recipes tell their readers to create these.
EXAMPLES = {"crates/core/scaling/src/kubernetes/scale_down/keep/young.rs", "Young"}


def is_for_developers(page):
    """Other pages name the files and types of their readers, and those of Kubernetes and Ray."""
    if page.name in ("ray-wire.md", "kubernetes-filters.md"):
        return False
    return page.name in ("ARCHITECTURE.md", "CONTRIBUTING.md") or page.is_relative_to(ROOT / "docs/internals")


@functools.cache
def path_endings():
    """`crates/core/model/src/gate.rs` may be called `model/src/gate.rs`, `gate.rs`, or `src/gate` as a module."""
    endings = set()
    for file in files():
        parts = file.relative_to(ROOT).parts
        for end in range(1, len(parts) + 1):
            endings.update("/".join(parts[start:end]) for start in range(end))
    return endings | {ending.removesuffix(".rs") for ending in endings}


@functools.cache
def words_of_the_code():
    """Comments do not count, since they can be as outdated as a page."""
    words = set()
    for file in files():
        if file.suffix == ".rs":
            words.update(re.findall(r"\w+", re.sub(r"(?m)^\s*//.*", "", file.read_text())))
            words.update(part.removesuffix(".rs").replace("-", "_") for part in file.relative_to(ROOT).parts)
    return words


def missing_paths(text, is_strict):
    for name in CODE.findall(BLOCK.sub("", text)):
        if not PATH.fullmatch(name) or name in EXAMPLES or name.startswith(BUILD_FOLDERS):
            continue
        # The keys of labels and annotations have a slash too, but begin with a domain.
        is_source = SOURCE_FILE.search(name) or "/" in name and "." not in name.partition("/")[0]
        if (name.startswith(TOP_FOLDERS) or is_strict and is_source) and name.rstrip("/") not in path_endings():
            yield name


def missing_types(text):
    for name in CODE.findall(BLOCK.sub("", text)):
        if RUST_PATH.fullmatch(name) and name not in EXAMPLES and not words_of_the_code().issuperset(name.split("::")):
            yield name


class Names(unittest.TestCase):
    def test_missing_files_and_types_are_found(self):
        text = "`model/src/gate.rs` `model/src/gone.rs` `crates/model` `ostler.dev/x` `Plan` `Plan::gone_x` `GoneX`"
        self.assertEqual(list(missing_paths(text, is_strict=True)), ["model/src/gone.rs", "crates/model"])
        self.assertEqual(list(missing_paths(text, is_strict=False)), ["crates/model"])
        self.assertEqual(list(missing_types(text)), ["Plan::gone_x", "GoneX"])

    def test_the_files_that_pages_name_exist(self):
        missing = [
            f"{page.relative_to(ROOT)}: {name}"
            for page in pages()
            for name in missing_paths(page.read_text(), is_for_developers(page))
        ]
        self.assertFalse(missing, "\n" + "\n".join(missing))

    def test_the_types_that_pages_for_developers_name_exist(self):
        missing = [
            f"{page.relative_to(ROOT)}: {name}"
            for page in filter(is_for_developers, pages())
            for name in missing_types(page.read_text())
        ]
        self.assertFalse(missing, "\n" + "\n".join(missing))
