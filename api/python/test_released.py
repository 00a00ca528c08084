"""Tests that programs for the released versions of ringkv.py keep working. They read those from the git history."""

# mypy: ignore-errors

import inspect
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import types
import unittest
from unittest import mock

import ringkv
import test_ringkv
from test_install import OFFLINE, commit_client, python_with_pip
from testcluster import PATIENCE

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = [path.name for path in (HERE / "../../cmd/ringkv/testdata/released").iterdir() if path.is_dir()]
LATEST = "09748b19"


def released(commit, path):
    return subprocess.run(["git", "show", f"{commit}:{path}"], cwd=HERE, capture_output=True, encoding="utf-8", check=True).stdout


class TestNames(unittest.TestCase):
    def test_released_calls_are_still_valid(self):
        for commit in set(RELEASES) - {"8608a3a"}:  # the first release had no Python client
            old = types.ModuleType("released_ringkv")
            with mock.patch.dict(sys.modules, released_ringkv=old):
                exec(released(commit, "api/python/ringkv.py"), vars(old))
            for kind in old.__all__:
                for name in (name for name in dir(getattr(old, kind)) if not name.startswith("_")):
                    with self.subTest(f"{kind}.{name} of {commit}"):
                        self.compare(getattr(getattr(old, kind), name), getattr(getattr(ringkv, kind), name))

    def compare(self, old, new):
        if not inspect.isfunction(old):
            return
        before, now = (inspect.signature(method).parameters for method in (old, new))
        positional = [name for name, parameter in before.items() if parameter.kind != parameter.KEYWORD_ONLY]
        self.assertEqual(list(now)[: len(positional)], positional)
        self.assertLessEqual(before.keys(), now.keys())
        self.assertEqual([name for name in now.keys() - before.keys() if now[name].default is inspect.Parameter.empty], [])


class TestProgram(test_ringkv.NodesTest):
    """The program consists of all examples in the manual of the latest release. The comment behind a print is its output."""

    def setUp(self):
        super().setUp()
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.top = pathlib.Path(directory.name)
        self.site = self.top / "site"

    def pip(self, command, *arguments):
        done = subprocess.run([python_with_pip(self), "-m", "pip", command, *OFFLINE, *arguments], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def run_program(self):
        program = "\n".join(re.findall(r"```python\n(.*?)```", released(LATEST, "docs/python.md"), re.S))
        (self.top / "program.py").write_text(program + "print(ringkv.__file__)", encoding="utf-8")
        self.kv.delete_prefix("py/")
        env = {**os.environ, "PYTHONPATH": str(self.site), "RINGKV_NODES": ",".join(self.cluster.addresses)}
        done = subprocess.run([sys.executable, "program.py"], cwd=self.top, env=env, capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, 0, done.stderr)
        *lines, imported = done.stdout.splitlines()
        self.assertEqual(lines, re.findall(r"(?m)^ *print\(.*\)  # (.*)$", program))
        self.assertIn(self.top.resolve(), pathlib.Path(imported).resolve().parents)

    def test_from_a_copied_file(self):
        shutil.copy(HERE / "ringkv.py", self.top)
        self.run_program()

    def test_beside_a_module_named_queue(self):
        (self.top / "queue.py").write_text("raise SystemExit('the client has imported queue.py')", encoding="utf-8")
        program = "import ringkv, sys; ringkv.Client(*sys.argv[1:], timeout=120).get('k')"
        subprocess.run([sys.executable, "-c", program, *self.cluster.addresses], cwd=self.top, env={"PYTHONPATH": str(HERE)}, check=True)

    def test_from_a_wheel(self):
        commit_client(self.top / "repository")
        self.pip("wheel", "--wheel-dir", str(self.top), str(self.top / "repository/api/python"))
        self.pip("install", "--target", str(self.site), str(self.top / f"ringkv-{ringkv.__version__}-py3-none-any.whl"))
        self.run_program()

    def test_from_a_git_url(self):
        self.pip("install", "--target", str(self.site), commit_client(self.top / "repository"))
        self.run_program()


if __name__ == "__main__":
    unittest.main()
