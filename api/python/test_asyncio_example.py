"""The asyncio example of docs/python.md, with more callers than asyncio's default executor has threads."""

# mypy: ignore-errors

import os
import pathlib
import re
import subprocess
import sys
import unittest

import ringkv
import testcluster

PAGE = pathlib.Path(ringkv.__file__).resolve().parents[2] / "docs" / "python.md"
CALLERS = """
async def main():
    await asyncio.gather(*(count_accounts() for _ in range(%d)))

asyncio.run(main())
"""


class TestAsyncioExample(unittest.TestCase):
    def finishes(self, callers):
        example = re.findall(r"```python\n(import asyncio\n.*?)print\(", PAGE.read_text(), re.S)[0]
        program = "import ringkv\nkv = ringkv.Client()\n" + example + CALLERS % callers
        env = {**os.environ, "RINGKV_NODES": ",".join(testcluster.shared().addresses)}
        try:
            subprocess.run([sys.executable, "-c", program], env=env, check=True, timeout=100)  # the example gives up after 60 s
        except subprocess.TimeoutExpired:
            self.fail(f"{callers} callers still hang after 100 s")

    def test_as_many_callers_as_threads(self):
        self.finishes(min(32, os.cpu_count() + 4))

    def test_one_more_caller(self):
        self.finishes(min(32, os.cpu_count() + 4) + 1)


if __name__ == "__main__":
    unittest.main()
