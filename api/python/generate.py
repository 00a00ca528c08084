"""Joins the modules in src/ringkv into ringkv.py, the one file that users copy and pip installs. Run it after each change of a module.

The modules share one namespace in that file. So a module imports from the others only with "from ._name import", and no two define the
same name. Each module follows those that it imports, so their imports must form no circle.
"""

import ast
import pathlib
import textwrap
from typing import Dict, Iterator, List, Set

HERE = pathlib.Path(__file__).resolve().parent
WIDTH = 140
NOTICE = "# This file is generated from the modules in api/python/src/ringkv. Do not edit it: change those, and run api/python/generate.py."


class Module:
    """One source file. It begins with its docstring and all its imports."""

    def __init__(self, name: str) -> None:
        text = (HERE / "src" / "ringkv" / f"{name}.py").read_text(encoding="utf-8")
        tree = ast.parse(text)
        self.name = name
        self.doc = ast.get_docstring(tree, clean=False) or ""
        self.imports = [node for node in tree.body if isinstance(node, (ast.Import, ast.ImportFrom))]
        self.code = "\n".join(text.split("\n")[self.imports[-1].end_lineno :]).strip()


def load(name: str, loaded: Dict[str, Module]) -> None:
    """Adds a module to loaded, after the modules that it imports."""
    module = Module(name)
    for node in module.imports:
        if isinstance(node, ast.ImportFrom) and node.level and node.module not in loaded:
            load(str(node.module), loaded)
    loaded[name] = module


def standard_imports(modules: List[Module]) -> Iterator[str]:
    """Yields one statement for each module of the standard library that any of the modules imports."""
    whole: Set[str] = set()
    parts: Dict[str, Set[str]] = {}
    for node in (node for module in modules for node in module.imports):
        if isinstance(node, ast.Import):
            whole.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            parts.setdefault(str(node.module), set()).update(alias.name for alias in node.names)
    yield f"from __future__ import {', '.join(sorted(parts.pop('__future__')))}\n"
    yield from (f"import {name}" for name in sorted(whole))
    for name in sorted(parts):
        names = textwrap.wrap(", ".join(sorted(parts[name])), WIDTH, initial_indent="    ", subsequent_indent="    ")
        yield f"from {name} import " + (names[0].strip() if len(names) == 1 else "\n".join(["(", *names, ")"]))


def joined() -> str:
    """Returns the text of ringkv.py."""
    loaded: Dict[str, Module] = {}
    load("__init__", loaded)
    *modules, top = loaded.values()
    sections = [f'{NOTICE}\n\n"""{top.doc}"""\n\n' + "\n".join(standard_imports(modules)) + f"\n\n{top.code}"]
    for module in modules:
        heading = "# " + f" {module.name}.py".rjust(WIDTH - 2, "-")
        comment = "\n".join(f"# {line}".rstrip() for line in module.doc.splitlines())
        sections += [f"{heading}\n{comment}", module.code]
    return "\n\n\n".join(sections) + "\n"


if __name__ == "__main__":
    (HERE / "ringkv.py").write_bytes(joined().encode())
