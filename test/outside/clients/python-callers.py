"""Which key the Python middlewares count, and when they warn about a set-up that counts the wrong one.

The tests run in FastAPI, Flask and Django. An application has two limits, an outer and an inner one, and gets its
requests from a fresh peer address, which is the default key.

python.test.ts starts the service. Its policy "api" has 3 units for each key, or 10 under the plan "pro", and "llm"
has 1,000.
"""

import asyncio
import logging
import os
import unittest
from uuid import uuid4

import fastapi
import flask
from django.conf import settings
from django.http import HttpResponse
from django.test import RequestFactory
from starlette.testclient import TestClient
from tidegate_client import AsyncClient, Client, asgi, wsgi
from tidegate_client.django import rate_limit as django_limit
from tidegate_client.fastapi import rate_limit as fastapi_limit
from tidegate_client.flask import limit_requests

settings.configure()
URL = os.environ["URL"]


# Each function builds an application with an outer and an inner limit, and returns a function that sends it a request.
def build_fastapi(outer, inner, peer, response_headers=None):
    client = AsyncClient(URL, timeout=20)
    app = fastapi.FastAPI()
    app.add_middleware(asgi.RateLimitMiddleware, client=client, **outer)

    def view():
        return fastapi.Response("tide", headers=response_headers) if response_headers else "tide"

    app.get("/", dependencies=[fastapi.Depends(fastapi_limit(client, **inner))])(view)
    return lambda headers: TestClient(app, client=(peer, 1)).get("/", headers=headers)


def build_flask(outer, inner, peer, response_headers=None):
    client = Client(URL, timeout=20)
    app = flask.Flask(__name__)
    app.wsgi_app = wsgi.RateLimitMiddleware(app.wsgi_app, client=client, **outer)
    limit_requests(app, client, **inner)
    app.get("/")(lambda: ("tide", response_headers or {}))
    return lambda headers: app.test_client().get("/", headers=headers, environ_base={"REMOTE_ADDR": peer})


def build_django(outer, inner, peer, response_headers=None):
    client = Client(URL, timeout=20)
    inner_view = django_limit(client, **inner)(lambda _: HttpResponse("tide", headers=response_headers))
    view = django_limit(client, **outer)(inner_view)
    return lambda headers: view(RequestFactory().get("/", headers=headers, REMOTE_ADDR=peer))


FRAMEWORKS = build_fastapi, build_flask, build_django
PEERS = (f"10.1.0.{number}" for number in range(1, 255))
SKIPPED = {"policy": "api", "skip": lambda _: True}


class Callers(unittest.TestCase):
    def assert_warnings(self, text, warning_count, outer, inner, forwarded_for=""):
        """In each framework, two requests pass both limits, and `warning_count` lines of the log contain `text`."""
        for build in FRAMEWORKS:
            with self.subTest(build.__name__, outer=outer, inner=inner), self.assertLogs("tidegate_client") as log:
                # assertLogs fails without any line.
                logging.getLogger("tidegate_client").info("start")
                peer = next(PEERS)
                send = build(outer, inner, peer)
                headers = {"X-Forwarded-For": forwarded_for.format(peer=peer)} if forwarded_for else {}

                statuses = [send(headers).status_code for _ in range(2)]

                self.assertEqual(statuses, [200, 200])
                self.assertEqual(sum(text in line for line in log.output), warning_count)

    def test_an_untrusted_proxy_causes_one_warning(self):
        for options, forwarded_for, warning_count in (
            # The header comes from a peer that is not trusted.
            ({"trust_proxy": 0}, "192.0.2.1", 1),
            ({"trust_proxy": ["172.16.0.0/12"]}, "192.0.2.1", 1),
            # The peer is trusted: as a private address, by its range, or by the number of proxies.
            ({}, "192.0.2.3", 0),
            ({"trust_proxy": ["10.0.0.0/8"]}, "192.0.2.1", 0),
            ({"trust_proxy": 1}, "192.0.2.2", 0),
            # The header does not matter: the key is another, it ends with the peer itself, or it is absent.
            ({"key": lambda _: uuid4()}, "192.0.2.1", 0),
            ({"trust_proxy": 0}, "192.0.2.1, {peer}:443", 0),
            ({}, "", 0),
        ):
            limit = {"policy": "llm", **options}
            self.assert_warnings("not come from a trusted proxy", warning_count, limit, limit, forwarded_for)

    def test_the_header_of_a_public_peer_is_ignored(self):
        peers = (f"198.51.100.{number}" for number in range(1, 255))
        for build in FRAMEWORKS:
            for options in {}, {"trust_proxy": ["0.0.0.0/0"]}:
                with self.subTest(build.__name__, **options), self.assertLogs("tidegate_client"):
                    send = build({"policy": "api", **options}, SKIPPED, next(peers))

                    statuses = [send({"X-Forwarded-For": f"192.0.2.{host}"}).status_code for host in range(101, 111)]

                    self.assertEqual((statuses[0], statuses[-1]), (200, 429))

    def test_a_limit_that_is_mounted_twice_counts_once(self):
        for build in FRAMEWORKS:
            with self.subTest(build.__name__):
                send = build({"policy": "api"}, {"policy": "api"}, next(PEERS))

                responses = [send({}) for _ in range(4)]

                self.assertEqual([response.status_code for response in responses], [200, 200, 200, 429])
                self.assertRegex(responses[0].headers["RateLimit"], r'^"api";r=2;t=\d+$')

    def test_an_inner_limit_with_another_cost_counts_too(self):
        for build in FRAMEWORKS:
            with self.subTest(build.__name__):
                send = build({"policy": "api"}, {"policy": "api", "cost": 2}, next(PEERS))

                self.assertEqual([send({}).status_code for _ in range(2)], [200, 429])

    def test_a_response_for_shared_caches_does_not_show_the_quota(self):
        for build in FRAMEWORKS:
            for directives, is_shared in ("s-maxage=60", True), ("private, max-age=60", False), ("max-age=0", False):
                with self.subTest(build.__name__, directives=directives):
                    send = build({"policy": "api"}, {"policy": "llm"}, next(PEERS), {"Cache-Control": directives})

                    headers = send({}).headers

                    self.assertEqual("RateLimit" in headers, not is_shared)
                    self.assertEqual(headers["Cache-Control"], directives)

    def test_an_empty_key_is_the_address_and_a_uuid_is_its_text(self):
        client = Client(URL, timeout=20)
        for build in FRAMEWORKS:
            with self.subTest(build.__name__):
                peer, user = next(PEERS), uuid4()
                by_address = {"policy": "api", "cost": 3, "key": lambda _: ""}
                by_user = {"policy": "api", "cost": 3, "key": lambda _: user}
                send = build(by_address, by_user, peer)

                response = send({})

                self.assertEqual(response.status_code, 200)
                # Each limit has used up the 3 units of its key.
                self.assertFalse(client.check("api", peer))
                self.assertFalse(client.check("api", str(user)))

    def test_calls_take_a_uuid(self):
        user = uuid4()
        self.assertEqual(Client(URL, timeout=20).check("api", user).key, str(user))

        decision = asyncio.run(AsyncClient(URL, timeout=20).check([{"policy": "api", "key": user}]))
        self.assertEqual(decision.remaining, 3 - 2)


unittest.main()
