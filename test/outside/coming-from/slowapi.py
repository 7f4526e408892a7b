"""The rows of docs/coming-from/slowapi.md. slowapi.test.ts starts the service."""

import os
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import django
from django.conf import settings
from fastapi import Depends, FastAPI, Request
from fastapi.testclient import TestClient
from slowapi import Limiter
from slowapi.util import get_remote_address
from tidegate_client import AsyncClient, Client
from tidegate_client import django as ours
from tidegate_client.fastapi import rate_limit

settings.configure(INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"])
django.setup()

from django.contrib.auth.models import User
from django.utils.decorators import method_decorator
from rest_framework.decorators import api_view, throttle_classes
from rest_framework.response import Response
from rest_framework.test import APIRequestFactory, force_authenticate
from rest_framework.throttling import UserRateThrottle
from rest_framework.views import APIView

URL = os.environ["URL"]
client = Client(URL, timeout=20)


def statuses(paths, limiter=None, url=URL, **options):
    """Requests /items/C for each character C of `paths`, under slowapi's `limiter` or else under Tidegate."""

    def item(request: Request):
        return "item"

    app = FastAPI()
    if limiter:
        app.get("/items/{id}")(limiter.limit("2/hour")(item))
    else:
        limit = rate_limit(AsyncClient(url, timeout=20), policy="throttle", **options)
        app.get("/items/{id}", dependencies=[Depends(limit)])(item)
    return [TestClient(app, raise_server_exceptions=False).get(f"/items/{one}").status_code for one in paths]


class Throttle(UserRateThrottle):
    rate = "2/hour"


class Rows(unittest.TestCase):
    def test_each_url_has_its_own_count(self):
        apart = [200, 200, 429, 200]
        self.assertEqual(statuses("1112", Limiter(get_remote_address)), apart)
        self.assertEqual(statuses("1112"), [200, 200, 429, 429])
        self.assertEqual(statuses("1112", key=lambda request: request.url.path), apart)

    def test_a_window_starts_with_the_first_request(self):
        limiter, before = Limiter(get_remote_address), time.time()
        statuses("1", limiter)
        (theirs,) = limiter._storage.expirations.values()
        self.assertTrue(before <= theirs - 3600 <= time.time())

        self.assertEqual(client.usage("slowapi", "a").limits[0].period_end.timestamp() % 3600, 0)
        decisions = [client.check("throttle", "a") for _ in range(3)]
        self.assertGreater(decisions[2].retry_after, 3500)

    def test_an_outage(self):
        self.assertEqual(statuses("1", Limiter(get_remote_address, storage_uri="redis://127.0.0.1:1")), [500])
        self.assertEqual(statuses("1", url="http://127.0.0.1:1"), [200])

    def test_parallel_requests(self):
        def allowed(decorator):
            view = api_view()(decorator(lambda _: Response()))

            def get(_):
                force_authenticate(request := APIRequestFactory().get("/"), User(pk=1, username="ada"))
                return view(request).status_code

            with ThreadPoolExecutor(10) as threads:
                return list(threads.map(get, range(10))).count(200)

        # All have read the count before one writes it, as with a cache behind a network.
        together = threading.Barrier(10)

        def time_when_all_have_read(_):
            together.wait()
            return time.time()

        with mock.patch.object(Throttle, "timer", time_when_all_have_read):
            self.assertEqual(allowed(throttle_classes([Throttle])), 10)

        self.assertEqual(allowed(ours.rate_limit(client, policy="throttle", key=lambda one: one.user.username)), 2)
        self.assertEqual(client.usage("throttle", "ada").limits[0].used, 2)

    def test_a_view_that_is_a_class(self):
        class Items(APIView):
            @method_decorator(ours.rate_limit(client, policy="throttle", key=lambda one: one.user.username))
            def get(self, _):
                return Response()

        force_authenticate(request := APIRequestFactory().get("/"), User(pk=2, username="grace"))
        self.assertEqual([Items.as_view()(request).status_code for _ in range(3)], [200, 200, 429])

    def test_a_month(self):
        self.assertEqual(Throttle().parse_rate("1000/month"), (1000, 60))

        month = client.usage("month", "a").limits[0]
        self.assertGreaterEqual((month.period_end - month.period_start).days, 28)


unittest.main()
