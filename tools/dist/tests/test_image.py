"""The files that the container image takes from the packages of the build machine."""

import io
import tarfile
import tempfile
import unittest
from functools import partial
from pathlib import Path
from unittest import mock

import image

LOADER = "ld-linux-x86-64.so.2"


def package(name, root):
    """Returns a tar with the paths of Debian 12 if `root` is `.`, or with those of Debian 13 if it is `./usr`."""
    paths = {
        "bash-static": [f"{root}/bin/bash-static"],
        "libc6": [f"{root}/lib64/{LOADER}", f"{root}/lib/x86_64-linux-gnu/libc.so.6"],
        "libgcc-s1": [f"{root}/lib/x86_64-linux-gnu/libgcc_s.so.1"],
        "ca-certificates": [],
    }
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        folder = tarfile.TarInfo(f"./usr/share/doc/{name}")
        folder.type = tarfile.DIRTYPE
        tar.addfile(folder)
        for path in [*paths[name], f"{folder.name}/copyright"]:
            tar.addfile(tarfile.TarInfo(path))
    return archive.getvalue()


class Layout(unittest.TestCase):
    def test_the_shell_and_the_loader_are_where_programs_look(self):
        self.enterContext(mock.patch.object(image, "CACHE", Path(self.enterContext(tempfile.TemporaryDirectory()))))

        for root in ".", "./usr":
            with self.subTest(root), mock.patch.object(image, "package_files", partial(package, root=root)):
                files = image.debian_files()

                self.assertIn(f"bin/{files['bin/sh']}", files)
                self.assertIn(f"lib64/{LOADER}", files)
