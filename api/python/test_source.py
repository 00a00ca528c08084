"""Tests of the modules in src/ringkv, and of the file that generate.py makes of them."""

# mypy: ignore-errors

import ast
import collections
import graphlib
import subprocess
import sys
import unittest

import generate

MODULES = {path.name: path.read_text(encoding="utf-8") for path in (generate.HERE / "src" / "ringkv").glob("*.py")}


def imported_modules(text):
    """Yields the file of each module of the package that a source imports, even in a function or only for the type checker."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            paths = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            origin = ".".join(filter(None, ["ringkv" if node.level else "", node.module]))
            paths = [f"{origin}.{alias.name}" for alias in node.names]
        else:
            continue
        for package, *inside in (path.split(".") for path in paths):
            if package == "ringkv":
                yield f"{inside[0]}.py" if inside and f"{inside[0]}.py" in MODULES else "__init__.py"


def import_circle(modules):
    """Returns the files of one circle of imports, or [] if there is none. Each imports the next, and the last is the first."""
    graph = {name: sorted(imported_modules(text)) for name, text in modules.items()}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return []


class TestImports(unittest.TestCase):
    def test_no_module_is_part_of_a_circle(self):
        circle = import_circle(MODULES)
        self.assertFalse(circle, f"{' imports '.join(circle)}: let the lower module depend on a protocol, as in _protocols.py")

    def test_every_form_of_import_counts(self):
        forms = {
            "at the top": "from ._client import Client",
            "for the type checker": "if TYPE_CHECKING:\n    from ._client import Client",
            "in a function": "def f():\n    from ._client import Client",
            "of a whole module": "from . import _client",
            "of a name of the package": "from . import Client",
            "by the full name": "from ringkv._client import Client",
            "of a module by its full name": "import ringkv._client",
            "of the package": "import ringkv",
        }
        for form, text in forms.items():
            with self.subTest(form):
                modules = {"__init__.py": "from ._client import Client", "_client.py": "from ._lock import Lock", "_lock.py": text}
                self.assertIn("_lock.py", import_circle(modules))


class TestSource(unittest.TestCase):
    def test_generated_file_is_current(self):
        is_current = (generate.HERE / "ringkv.py").read_text(encoding="utf-8") == generate.joined()
        self.assertTrue(is_current, "ringkv.py differs from its modules: change only those, and run python3 api/python/generate.py")

    def test_every_module_is_in_the_generated_file(self):
        text = generate.joined()
        self.assertEqual([name for name in MODULES if f"- {name}\n" not in text], ["__init__.py"])

    def test_modules_work_as_a_package(self):
        program = "import ringkv; assert ringkv.__file__.endswith('__init__.py'); ringkv.AsyncClient().txn().put('k', 'v')"
        subprocess.run([sys.executable, "-B", "-c", program], cwd=generate.HERE / "src", check=True)

    def test_no_two_modules_define_one_name(self):
        """In the generated file, the later one would replace the other."""
        names = collections.Counter()
        for statement in ast.parse(generate.joined()).body:
            if hasattr(statement, "name"):
                names[statement.name] += 1
            elif isinstance(statement, (ast.Assign, ast.AnnAssign)):
                names.update(node.id for node in ast.walk(statement) if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store))
        self.assertIn("_CONNECT", names)
        self.assertEqual([name for name, count in names.items() if count > 1], [])

    def test_modules_are_short(self):
        self.assertEqual([name for name, text in MODULES.items() if text.count("\n") > 600], [])


if __name__ == "__main__":
    unittest.main()
