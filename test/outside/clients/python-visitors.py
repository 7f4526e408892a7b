"""The default rule for a visitor's address, with the cases of clients/visitors.json, under WSGI and under ASGI."""

import asyncio
import json
import os
import unittest
from pathlib import Path
from unittest import mock
from urllib.parse import unquote

from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware

from tidegate_client._middleware import omissions
from tidegate_client._middleware.address import address_key
from tidegate_client._middleware.address_keys import AddressKeys
from tidegate_client._middleware.origin import Origin
from tidegate_client._middleware.visitor_finder import VisitorFinder

CASES = json.loads((Path(__file__).parents[3] / "clients/visitors.json").read_text())
VISITOR = {"sec-fetch-site": "same-origin", "origin": "https://shop.example"}
FORGED = {"x-forwarded-for": "203.0.113.1"}


def from_wsgi(peer, headers, path="/"):
    fields = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in headers.items()}
    return Origin.from_environ({"REMOTE_ADDR": peer, "PATH_INFO": path, **fields})


def scope_of(peer, headers):
    fields = [(name.encode(), value.encode()) for name, value in headers.items()]
    return {"type": "http", "client": (peer, 4711), "headers": fields}


def from_asgi(peer, headers, path):
    return Origin.from_scope({**scope_of(peer, headers), "path": path})


def from_uvicorn(peer, headers):
    """By default, uvicorn believes the X-Forwarded-For of the loopback, and replaces the peer."""
    scope = scope_of(peer, headers)
    asyncio.run(ProxyHeadersMiddleware(mock.AsyncMock())(scope, None, None))
    return Origin.from_scope(scope)


class Visitors(unittest.TestCase):
    def test_the_shared_cases(self):
        for case in CASES:
            for read in from_wsgi, from_asgi:
                with mock.patch.dict(os.environ, {case.get("variable", "UNUSED"): "shop"}):
                    finder = VisitorFinder()
                for request in case["requests"]:
                    with self.subTest(case["name"], read=read.__name__, headers=request["headers"]):
                        path = unquote(request.get("path", "/").partition("?")[0])
                        visitor = finder.find(read(case["peer"], request["headers"], path))
                        self.assertEqual(address_key(visitor.address, 64), request["key"])
                        self.assertEqual(visitor.doubt, request.get("doubt"))

    def test_a_silent_proxy_before_uvicorn(self):
        finder = VisitorFinder()
        finder.find(from_uvicorn("127.0.0.1", VISITOR))

        for forged in "192.0.2.1", "192.0.2.1:999999", "10.0.0.1", "192.0.2.1, 127.0.0.1:5", "[2001:db8::1]:1", "x":
            with self.subTest(forged):
                visitor = finder.find(from_uvicorn("127.0.0.1", {"x-forwarded-for": forged}))
                self.assertEqual(visitor.address, "127.0.0.1")

    def test_a_proper_proxy_before_uvicorn(self):
        for hops in "203.0.113.1, 192.0.2.1", "192.0.2.1, 10.0.0.1", "192.0.2.1, 198.51.100.7, 35.191.0.1":
            with self.subTest(hops):
                visitor = VisitorFinder().find(from_uvicorn("127.0.0.1", {**VISITOR, "x-forwarded-for": hops}))
                self.assertEqual(address_key(visitor.address, 64), "192.0.2.1")

    def test_a_flood_of_paths_evicts_no_omission(self):
        finder = VisitorFinder()

        def find(headers, path, second):
            with mock.patch.object(omissions.time, "monotonic", lambda: second):
                return finder.find(from_wsgi("10.0.0.1", headers, path)).address

        find(VISITOR, "/login", 0)
        for index in range(3_000):
            find(VISITOR, f"/r{index}", 0)
        self.assertEqual(find(FORGED, "/login", 0), "10.0.0.1")
        self.assertEqual(find(FORGED, "/r2999", 0), "203.0.113.1")

        find(VISITOR, "/login", 1_800)
        find(VISITOR, "/signup", 3_600)
        self.assertEqual(find(FORGED, "/login", 3_600), "10.0.0.1")
        self.assertEqual(find(FORGED, "/signup", 3_600), "10.0.0.1")
        self.assertEqual(find(FORGED, "/signup", 7_200), "203.0.113.1")

    def test_a_private_address_from_any_header_is_reported_as_relayed(self):
        for headers, advice in ({"x-real-ip": "10.0.0.9"}, "in place of its"), ({}, "has named no visitor"):
            keys = AddressKeys(None, 64, self.fail)
            key = keys.resolve(from_wsgi("10.0.0.1", headers, f"/{len(headers)}"))
            with self.subTest(advice), self.assertLogs(level="WARNING") as logs:
                keys.warn_if_proxy_denied(mock.Mock(allowed=False, key=key))
                self.assertIn(advice, logs.output[0])


unittest.main()
