"""Each tool fails a new file with a mistake, and none fails an exempt one."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import lint

BAD_PRINTF = 'package main\n\nimport "fmt"\n\nfunc bad() { fmt.Printf("%d", "text") }\n'
MODULE = "module example\n\ngo 1.26\n"
UNTYPED_JS = "export function twice(n) { return 2 * n; }\n"


def failing(files, *flags):
    """The tools that fail in a clone with these files."""
    with tempfile.TemporaryDirectory() as clone:
        subprocess.run(["git", "init", "--quiet", clone], check=True)
        for name, text in files.items():
            Path(clone, name).parent.mkdir(parents=True, exist_ok=True)
            Path(clone, name).write_text(text)
        done = subprocess.run([sys.executable, lint.__file__, *flags], cwd=clone, capture_output=True, text=True)
    tools = [line.split(":")[0] for line in done.stdout.splitlines() if line.endswith(": FAILED")]
    assert done.returncode == bool(tools) and not done.stderr, done
    return tools


class LintTest(unittest.TestCase):
    def test_python(self):
        self.assertEqual(failing({"new.py": "import os\n"}), ["ruff"])
        self.assertEqual(failing({"new.py": 'COUNT: int = "one"\n'}), ["mypy"])
        self.assertEqual(failing({"new.py": "def twice(n):\n    return 2 * n\n"}), ["mypy"])

    def test_shell_with_and_without_a_suffix(self):
        for name in ("new.sh", "new"):
            self.assertEqual(failing({name: "#!/bin/sh\nrm $1\n"}), ["shellcheck"])

    def test_go_inside_and_outside_of_a_module(self):
        self.assertEqual(failing({"new/bad.go": BAD_PRINTF, "new/go.mod": MODULE}), ["go"])
        self.assertEqual(failing({"bad.go": BAD_PRINTF}), ["go"])

    def test_go_that_imports_kubernetes_is_checked_in_a_run_of_its_own(self):
        files = {"new/bad.go": BAD_PRINTF, "new/go.mod": "module k8s.io/example\n", "new.py": "import os\n"}
        self.assertEqual(failing(files), ["ruff"])
        self.assertEqual(failing(files, "--kubernetes"), ["sh"])

    def test_javascript(self):
        self.assertEqual(failing({"new.js": "const unused = 1;\n"}), ["eslint"])
        self.assertEqual(failing({"new.js": 'export const half = "one" / 2;\n'}), ["tsc"])

    def test_tests_are_linted_and_need_no_types(self):
        untyped = {"tests/new.py": "def twice(n):\n    return 2 * n\n", "new.test.js": UNTYPED_JS}
        self.assertEqual(failing(untyped), [])
        self.assertEqual(failing({"tests/new.py": "import os\n"}), ["ruff"])

    def test_new_files_may_use_exempt_ones(self):
        files = {
            "tools/browser/page.py": "import os\ndef twice(n):\n    return 2 * n\n",
            "tools/browser/new.py": "from page import twice\n\nprint(twice(1))\n",
            "crates/app/console/src/page/dom.js": UNTYPED_JS,
            "crates/app/console/src/page/new.js": (
                'import { twice } from "./dom.js";\ndocument.title = `${twice(1)}`;\n'
            ),
            "tools/kube-lab/go.mod": MODULE,
            "tools/kube-lab/main.go": BAD_PRINTF,
            "tools/kube-lab/new.go": "package main\n\nfunc main() { bad() }\n",
        }
        self.assertEqual(failing(files), [])
