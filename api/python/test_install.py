"""Installs the client with pip, without a network."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

import ringkv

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
    def execute(self, top: pathlib.Path, *command: str, status: int = 0) -> str:
        """Runs a command in top, with the packages in its folder site, and returns the output."""
        done = subprocess.run(command, cwd=top, env={**os.environ, "PYTHONPATH": str(top / "site")}, capture_output=True, text=True)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout

    def test_from_a_git_url(self) -> None:
        """pip makes a checkout, and installs from that."""
        python = python_with_pip(self)
        require(self, shutil.which("mypy"), "mypy")
        with tempfile.TemporaryDirectory() as directory:
            top = pathlib.Path(directory)
            repository, site = top / "repository", top / "site"

            self.execute(top, python, "-m", "pip", "install", *OFFLINE, "--target", str(site), commit_client(repository))

            self.assertEqual([p.relative_to(site).as_posix() for p in site.rglob("*.py")], ["ringkv/__init__.py"])
            self.assertEqual(self.execute(top, python, "-c", "import ringkv; print(ringkv.Item('k', b'7', 1).number)"), "7\n")
            (top / "program.py").write_text("import ringkv\ntext: str = ringkv.Client().exists('k')\n")
            self.assertIn('expression has type "bool"', self.execute(top, "mypy", "--cache-dir", os.devnull, "program.py", status=1))

    def test_from_a_wheel(self) -> None:
        python = python_with_pip(self)
        with tempfile.TemporaryDirectory() as directory:
            top = pathlib.Path(directory)
            commit_client(top / "repository")
            self.execute(top, python, "-m", "pip", "wheel", *OFFLINE, "--wheel-dir", ".", "./repository/api/python")
            wheel = f"ringkv-{ringkv.__version__}-py3-none-any.whl"
            self.execute(top, python, "-m", "pip", "install", *OFFLINE, "--target", "site", wheel)
            self.assertEqual(self.execute(top, python, "-c", "import ringkv; print(ringkv.__version__)"), ringkv.__version__ + "\n")


if __name__ == "__main__":
    unittest.main()
