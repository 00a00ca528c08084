"""Runs the client under the web servers that docs/python.md names, with the settings of that page."""

# mypy: ignore-errors

import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request

import ringkv
import test_ringkv
from testcluster import PATIENCE, eventually

HERE = pathlib.Path(__file__).resolve().parent
PAGE = (HERE / ".." / ".." / "docs" / "python.md").read_text(encoding="utf-8")
DEBIAN_PYTHON = "/usr/bin/python3"  # Debian's packages install the servers for this one.

APPLICATION = """
import ringkv

kv = ringkv.Client(timeout=120)

def app(request, respond):
    kv.put_ephemeral("web" + request["PATH_INFO"], "", ttl=10)
    respond("200 OK", [])
    return [b"{}"]
"""

DOWNLOADS = """
import asyncio, gc
from fastapi import FastAPI
from fastapi.responses import StreamingResponse
import ringkv

gc.disable()  # as in an idle process
app, kv, akv = FastAPI(), ringkv.Client(timeout=120), ringkv.AsyncClient(timeout=120)

async def async_report(name):
    async with akv.lock(name, ttl=3), akv.put_ephemeral(name, "", ttl=3):
        while True:
            yield bytes(1 << 20)
            await asyncio.sleep(0)

def blocking_report(name):
    with kv.lock(name, ttl=3), kv.put_ephemeral(name, "", ttl=3):
        while True:
            yield bytes(1 << 20)

@app.post("/keys")
def keys():
    return kv.count("download/")

@app.get("/{kind}/{number}")
async def download(kind: str, number: int):
    return StreamingResponse(globals()[kind + "_report"](f"download/{kind}/{number}"))
"""


class TestWebServers(test_ringkv.NodesTest):
    def setUp(self):
        super().setUp()
        has_programs = all(map(shutil.which, (DEBIAN_PYTHON, "uwsgi_python3", "gunicorn")))
        if not has_programs or subprocess.run([DEBIAN_PYTHON, "-c", "import fastapi, gevent, uvicorn"]).returncode:
            self.assertFalse(os.environ.get("CI"), "install FastAPI, gevent, gunicorn, uvicorn and uWSGI (scripts/search.sh does)")
            self.skipTest("the web servers are not installed")
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)

    def serve(self, application, command, **variables):
        """Starts a server for the module web. {fd} in command stands for its socket. Returns its URL."""
        (self.directory / "web.py").write_text(application, encoding="utf-8")
        env = {**os.environ, "PYTHONPATH": str(HERE), "RINGKV_NODES": ",".join(self.cluster.addresses), **variables}
        with socket.create_server(("127.0.0.1", 0)) as listener:
            fd = listener.fileno()
            server = subprocess.Popen(command.format(fd=fd).split(), cwd=self.directory, env=env, pass_fds=[fd], stdin=subprocess.DEVNULL)
            self.addCleanup(server.wait)
            self.addCleanup(server.terminate)
            return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def post(self, url, **headers):
        request = urllib.request.Request(url, b"", {name.replace("_", "-"): value for name, value in headers.items()})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as response:
                return json.load(response)
        except urllib.error.HTTPError as e:
            with e:
                return e.code

    def test_fastapi_service_of_the_manual(self):
        [application] = re.findall(r"```py\n(from fastapi .*?)```", PAGE, re.S)
        url = self.serve(application, DEBIAN_PYTHON + " -m uvicorn --fd {fd} --log-level warning web:app")
        self.kv.put("stock/lamp", "2")
        answers = [self.post(url + "/buy/lamp", Idempotency_Key=self.at + key) for key in "aabc"]
        self.assertEqual(answers, [{"left": 1}, {"left": 1}, {"left": 0}, 409])
        self.assertEqual(self.post(url + "/buy/chair", Idempotency_Key=self.at + "a"), 422)

    def test_abandoned_downloads_give_up_their_locks(self):
        url = self.serve(DOWNLOADS, f"{DEBIAN_PYTHON} -m uvicorn --fd {{fd}} --log-level warning web:app")
        paths = [f"/{kind}/{number}" for kind in ("async", "blocking") for number in range(5)]
        with contextlib.ExitStack() as downloads:
            for path in paths:
                response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + path, timeout=PATIENCE)
                downloads.enter_context(response).read(1)
            with self.kv.watch("download/") as renewals:
                renewals.poll(PATIENCE)  # by then, the server waits for its slow readers
        eventually("the keys of the tasks are gone", lambda: not self.kv.count("download/async/"))
        # An idle thread of AnyIO still refers to its last generator. Further requests reuse that thread, or end it after 10 s.
        eventually("all keys are gone", lambda: self.post(url + "/keys") == 0)
        for path in paths:
            with self.kv.lock("download" + path, wait=PATIENCE):
                pass

    def test_uwsgi_renews_between_requests(self):
        [flag] = re.findall(r"uWSGI\*\* needs `(.*?)`", PAGE)
        url = self.serve(APPLICATION, "uwsgi_python3 --http-socket fd://{fd} --module web:app --die-on-term --logto log " + flag)
        self.assertEqual(self.post(url + "/uwsgi"), {})
        first = self.kv.get("web/uwsgi").version
        eventually("it is renewed", lambda: self.kv.get("web/uwsgi").version > first)

    def test_gevent_with_tls(self):
        secret, ca = (str(self.directory / name) for name in ("secret", "ca.pem"))
        node = test_ringkv.secured_node(self, str(self.directory), secret, ca)
        access = ("--secret-file", secret, "--node", node.http, "--timeout", "100s")
        token = test_ringkv.run("token", "create", "web", "--read", "web/", "--write", "web/", *access)
        [patch] = re.findall(r"`(from gevent import .*?)`", PAGE)
        for name, first_line, flag in (("patched", patch, "--preload"), ("late", "", "")):
            command = "gunicorn -k gevent --bind fd://{fd} --log-level warning web:app " + flag
            url = self.serve(first_line + APPLICATION, command, RINGKV_NODES=node.http, RINGKV_CA=ca, RINGKV_TOKEN=token)
            self.assertEqual(self.post(f"{url}/{name}"), {})
            with ringkv.Client(node.http, ca=ca, token=token, timeout=PATIENCE) as kv:
                first = kv.get("web/" + name).version
                eventually("it is renewed", lambda: kv.get("web/" + name).version > first)


if __name__ == "__main__":
    unittest.main()
