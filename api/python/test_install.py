"""Installs the client with pip, without a network."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
OFFLINE = ("--isolated", "--no-build-isolation", "--no-index", "--no-cache-dir", "--disable-pip-version-check")


def require(test: unittest.TestCase, found: object, what: str) -> None:
    if not found and not os.environ.get("CI"):
        test.skipTest(f"install {what}")
    test.assertTrue(found, f"install {what} (scripts/search.sh does)")


def python_with_pip(test: unittest.TestCase) -> str:
    tools = "import importlib.util as u; assert all(map(u.find_spec, ('pip', 'setuptools', 'wheel')))"
    pythons = [p for p in (sys.executable, "/usr/bin/python3") if shutil.which(p)]
    pythons = [p for p in pythons if subprocess.run([p, "-c", tools], capture_output=True).returncode == 0]
    require(test, pythons and shutil.which("git"), "git, python3-pip, python3-setuptools and python3-wheel")
    return pythons[0]


def commit_client(repository: pathlib.Path) -> str:
    """Makes a git repository with this directory, and returns the URL from which pip installs it."""
    shutil.copytree(HERE, repository / "api" / "python", ignore=shutil.ignore_patterns(".*", "*.egg-info"))
    git = ("git", "-C", str(repository), "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
    for step in (("init",), ("add", "."), ("commit", "-m", "test")):
        subprocess.run([*git, *step], capture_output=True, check=True)
    return f"git+{repository.as_uri()}#subdirectory=api/python"


class TestInstall(unittest.TestCase):
    def test_from_a_git_url(self) -> None:
        """pip makes a checkout, and installs from that."""
        python = python_with_pip(self)
        require(self, shutil.which("mypy"), "mypy")
        with tempfile.TemporaryDirectory() as directory:
            top = pathlib.Path(directory)
            repository, site = top / "repository", top / "site"

            def run(*command: str, status: int = 0) -> str:
                done = subprocess.run(command, cwd=top, env={**os.environ, "PYTHONPATH": str(site)}, capture_output=True, text=True)
                self.assertEqual(done.returncode, status, done.stdout + done.stderr)
                return done.stdout

            run(python, "-m", "pip", "install", *OFFLINE, "--target", str(site), commit_client(repository))

            self.assertEqual([p.relative_to(site).as_posix() for p in site.rglob("*.py")], ["ringkv/__init__.py"])
            self.assertEqual(run(python, "-c", "import ringkv; print(ringkv.Item('k', b'7', 1).number)"), "7\n")
            (top / "program.py").write_text("import ringkv\ntext: str = ringkv.Client().exists('k')\n")
            self.assertIn('expression has type "bool"', run("mypy", "--cache-dir", os.devnull, "program.py", status=1))


if __name__ == "__main__":
    unittest.main()
