"""Tests of the modules in src/ringkv, and of the file that generate.py makes of them."""

# mypy: ignore-errors

import ast
import collections
import subprocess
import sys
import unittest

import generate

MODULES = {path.name: path.read_text(encoding="utf-8") for path in (generate.HERE / "src" / "ringkv").glob("*.py")}


class TestSource(unittest.TestCase):
    def test_generated_file_is_current(self):
        is_current = (generate.HERE / "ringkv.py").read_text(encoding="utf-8") == generate.joined()
        self.assertTrue(is_current, "ringkv.py differs from its modules: change only those, and run python3 api/python/generate.py")

    def test_every_module_is_in_the_generated_file(self):
        text = generate.joined()
        self.assertEqual([name for name in MODULES if f"- {name}\n" not in text], ["__init__.py"])

    def test_modules_work_as_a_package(self):
        """Importing them finds import cycles."""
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
