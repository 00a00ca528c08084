"""Installs ringkv.py as ringkv/__init__.py: type checkers use the annotations only of a package with a py.typed (PEP 561)."""

# mypy: ignore-errors

import pathlib

from setuptools import setup
from setuptools.command.build_py import build_py


class BuildPackage(build_py):
    def run(self):
        package = pathlib.Path(self.build_lib, "ringkv")
        package.mkdir(parents=True, exist_ok=True)
        (package / "__init__.py").write_bytes(pathlib.Path("ringkv.py").read_bytes())
        (package / "py.typed").touch()


setup(cmdclass={"build_py": BuildPackage}, options={"build": {"build_base": ".build"}})  # hidden, so that linters skip it
