"""Tests of the client's HTTP parser. They compare it with http.client on random responses, whole and damaged."""

# mypy: ignore-errors

import http.client
import io
import os
import random
import types
import unittest

import ringkv

ROUNDS = 3000


def receiver(data, draws):
    """Returns the data in random pieces, and then the end of the connection."""
    source, most = io.BytesIO(data), draws.choice([1, 7, 100, 1 << 16])
    return lambda: source.read(draws.randint(1, most))


def parse(data):
    return ringkv._read_response(receiver(data, random.Random(1)))


def reference(data):
    response = http.client.HTTPResponse(types.SimpleNamespace(makefile=lambda _: io.BytesIO(data)))
    response.begin()
    return response.status, {name.lower(): response.headers[name].strip(" \t") for name in response.headers}, response.read()


def response(draws):
    """Returns a valid response, and whether its end is marked."""
    end = draws.choice([b"\r\n", b"\r\n", b"\n"])
    status = draws.choice([200, 201, 204, 304, 404, 503])
    pieces = [b"x", b"\r\n", b"0\r\n\r\n", b"\xff", b"HTTP/1.1"]
    body = b"" if status in (204, 304) else b"".join(draws.choices(pieces, k=draws.randrange(40)))
    names, values = [b"ETag", b"etag", b"Ringkv-Cluster", b"Content-Type"], [b' "7"', b"", b"\ta: b ", b" \xc3\xa0", b" \x85x\xa0"]
    lines = [draws.choice(names) + b":" + draws.choice(values) for _ in range(draws.randrange(5))]
    framing = "none" if status in (204, 304) else draws.choice(["length", "chunks", "close"])
    if framing == "length":
        lines.append(b"Content-Length: %d" % len(body))
    if framing == "chunks":
        lines.append(b"Transfer-Encoding: " + draws.choice([b"chunked", b"Chunked"]))
        chunks = iter(receiver(body, draws), b"")
        body = b"".join(draws.choice([b"%x", b"%04X;a=b"]) % len(chunk) + b"\r\n" + chunk + b"\r\n" for chunk in chunks)
        body += b"0\r\n" + draws.choice([b"", b"Trailer: 1\r\n"]) + b"\r\n"
    draws.shuffle(lines)
    interim = draws.choice([b"", b"", b"HTTP/1.1 100 Continue" + end + end])
    return interim + end.join([b"HTTP/1.1 %d%s" % (status, draws.choice([b"", b" ", b" Any text"])), *lines, b"", body]), framing != "close"


class TestRandomResponses(unittest.TestCase):
    def setUp(self):
        self.draws = random.Random(int(os.environ.get("TEST_SEED") or "0"))

    def test_valid_ones_are_read_as_by_the_standard_library(self):
        for _ in range(ROUNDS):
            data, marked = response(self.draws)
            self.assertEqual(ringkv._read_response(receiver(data, self.draws)), (*reference(data), marked), data)

    def test_one_that_is_cut_is_never_taken_for_whole(self):
        for _ in range(ROUNDS):
            data, marked = response(self.draws)
            cut = data[: self.draws.randrange(len(data))]
            if marked:
                with self.assertRaises(OSError, msg=cut):
                    ringkv._read_response(receiver(cut, self.draws))

    def test_damage_raises_only_an_os_error_however_it_arrives(self):
        for _ in range(5 * ROUNDS):
            data = bytearray(response(self.draws)[0])
            for _ in range(self.draws.randint(1, 3)):
                at = self.draws.randrange(len(data))
                noise = self.draws.choice([b"\n", b"\r", b":", b"-", b"\xb2", b"9" * 30, b"f" * 15, self.draws.randbytes(1)])
                data[at : at + self.draws.randrange(3)] = noise
            results = []
            for _ in range(2):
                try:
                    results.append(ringkv._read_response(receiver(bytes(data), self.draws))[:3])
                except OSError:
                    results.append(None)
            self.assertEqual(*results, data)


class TestResponses(unittest.TestCase):
    def test_refused(self):
        for data in (
            b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\nx",
            b"HTTP/1.1 200 OK\r\nContent-Length: 1, 2\r\n\r\nxy",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nxy\r\n0\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\nx\r\n0\r\n\r\n",
            b"HTTP/1.1 20 OK\r\n\r\n",
            b"HTTP/2 200\r\n\r\n",
        ):
            with self.subTest(data), self.assertRaisesRegex(OSError, "does not speak HTTP"):
                parse(data)

    def test_another_protocol_is_refused_without_waiting_for_more(self):
        with self.assertRaisesRegex(OSError, "does not speak HTTP.*-ERR"):
            ringkv._read_response(iter([b"-ERR unknown command\r\n"]).__next__)

    def test_endless_lines_are_refused(self):
        for start in (b"HTTP/1.1 200 OK\r\nA: ", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;"):
            with self.subTest(start), self.assertRaisesRegex(OSError, "does not speak HTTP"):
                ringkv._read_response(iter([start] + [b"x" * 1000] * 1000).__next__)

    def test_connection_is_not_used_again(self):
        for data in (
            b"HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\nx",
            b"HTTP/1.1 200 OK\r\nConnection: Close\r\nContent-Length: 1\r\n\r\nx",
            b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nxHTTP/1.1 200 OK\r\n",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\nHTTP",
        ):
            with self.subTest(data):
                self.assertEqual(ringkv._read_response(iter([data]).__next__)[2:], (b"x", False))

    def test_header_cannot_add_a_line_to_a_request(self):
        for value in ("a\r\nB: b", "a\nb", "a\rb"):
            with self.subTest(value), self.assertRaisesRegex(ValueError, "line break"):
                ringkv._request_head("GET", "/", "n1:1", {"A": value}, None)


if __name__ == "__main__":
    unittest.main()
