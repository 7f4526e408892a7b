"""The Python middlewares beside features of Flask and Django that keep, replace or drop a response.

A middleware holds a permit until the response is closed, so none of these features may lose it or release it early.
A peek at the same key shows whether the permit is free.

python.test.ts starts the service. Its policy "jobs" has one permit for each key, and "api" has 3 units.
"""

import asyncio
import gc
import os
import threading
import time
import unittest
from wsgiref.util import FileWrapper

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.test import AsyncRequestFactory
from django.test import Client as Browser
from django.urls import path
from django.views.decorators.cache import cache_page
from flask import Flask, send_file
from tidegate_client import Client
from tidegate_client.django import rate_limit
from tidegate_client.flask import limit_requests
from werkzeug.test import EnvironBuilder

settings.configure(
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    MIDDLEWARE=["django.middleware.http.ConditionalGetMiddleware"],
)
django_app = get_wsgi_application()

# These modules read the settings when they are imported.
from ninja import NinjaAPI
from rest_framework.decorators import api_view
from rest_framework.response import Response

client = Client(os.environ["URL"], timeout=20)
one_at_a_time = rate_limit(client, policy="jobs", key=lambda request: request.path)
by_path = rate_limit(client, policy="api", key=lambda request: request.path)
ninja = NinjaAPI()


@ninja.get("/list", response=list[int])
@by_path
def numbers(request, first: int):
    return [first, 2]


@ninja.get("/dict")
@by_path
async def mapping(request):
    return {"tide": 1}


@ninja.get("/job", response={202: str})
@one_at_a_time
def job(request):
    return 202, "tide"


urlpatterns = [
    path("ninja/", ninja.urls),
    path("page", rate_limit(client, policy="api", key=lambda _: 42)(lambda _: HttpResponse("tide"))),
    path("cached", cache_page(60)(one_at_a_time(lambda _: HttpResponse("tide")))),
    path("unchanged", api_view()(one_at_a_time(lambda _: Response("tide")))),
]
# An idle worker collects no cycles, so the release of a permit must not depend on the collector.
gc.disable()


def start_request(app, route, **options):
    """Returns the status and the body of a response, which is not closed yet."""
    statuses = []
    body = app(EnvironBuilder(route, **options).get_environ(), lambda status, _: statuses.append(status))
    return int(statuses[0][:3]), body


class Frameworks(unittest.TestCase):
    def test_django_caches_or_replaces_a_response(self):
        kept_in_cache = ("/cached", {}, 200)
        replaced_by_304 = ("/unchanged", {"If-None-Match": "*"}, 304)

        for route, headers, expected in kept_in_cache, replaced_by_304:
            status, body = start_request(django_app, route, headers=headers)
            body.close()

            self.assertEqual(status, expected)
            self.assertTrue(client.peek("jobs", route), "the permit is free again")

    def test_django_ninja_sends_the_body_of_the_route_with_the_headers(self):
        for route, expected in ("/ninja/list?first=1", [1, 2]), ("/ninja/dict", {"tide": 1}):
            responses = [Browser().get(route) for _ in range(4)]

            self.assertEqual([response.status_code for response in responses], [200, 200, 200, 429])
            self.assertEqual(responses[0].json(), expected)
            self.assertIn(";r=2;", responses[0]["RateLimit"])

    def test_django_ninja_holds_the_permit_until_the_response_is_closed(self):
        status, body = start_request(django_app, "/ninja/job")
        self.assertEqual(status, 202)
        self.assertFalse(client.peek("jobs", "/ninja/job"))

        body.close()
        self.assertTrue(client.peek("jobs", "/ninja/job"))

    def test_a_limit_above_a_route_of_django_ninja_is_rejected(self):
        with self.assertRaisesRegex(TypeError, "below that of Django Ninja's route"):
            by_path(numbers)

    def test_django_holds_the_permit_while_a_sync_view_outlasts_a_disconnect(self):
        has_begun, may_end = threading.Event(), threading.Event()

        def view(_):
            has_begun.set()
            may_end.wait(20)
            return HttpResponse("tide")

        async def get_response(request):
            return await sync_to_async(view)(request)

        async def disconnect():
            # Django's ASGI handler gives each request a thread, and cancels its task if the client leaves.
            async with ThreadSensitiveContext():
                task = asyncio.create_task(one_at_a_time(get_response)(AsyncRequestFactory().get("/left")))
                await asyncio.to_thread(has_begun.wait, 20)
                task.cancel()
                await asyncio.sleep(0.3)
                is_free = client.peek("jobs", "/left").allowed
                may_end.set()
                await asyncio.wait([task])
                return is_free

        self.assertFalse(asyncio.run(disconnect()))
        deadline = time.monotonic() + 20
        while not client.peek("jobs", "/left"):
            self.assertLess(time.monotonic(), deadline, "the permit is free again")

    def test_flask_holds_the_permit_while_it_sends_a_file(self):
        app = Flask(__name__)
        limit_requests(app, client, policy="jobs", key=lambda _: "file")
        app.get("/")(lambda: send_file(__file__))

        # A server may offer a wrapper to send files faster. It must get that wrapper back.
        for server_environ in {}, {"wsgi.file_wrapper": FileWrapper}:
            _, body = start_request(app, "/", environ_base=server_environ)
            self.assertEqual(type(body) is FileWrapper, bool(server_environ))

            # A release that is too early would come from the client's thread.
            time.sleep(0.2)
            self.assertFalse(client.peek("jobs", "file"))

            body.close()
            self.assertTrue(client.peek("jobs", "file"))

    def test_a_browser_gets_a_page_and_a_key_may_be_a_number(self):
        flask_app = Flask(__name__)
        limit_requests(flask_app, client, policy="api", key=lambda _: 42)
        # Use up the key "42", which both applications give as a number.
        self.assertTrue(client.check("api", "42", cost=3))

        for app in flask_app, django_app:
            status, body = start_request(app, "/page", headers={"Accept": "text/html"})
            self.assertEqual(status, 429)
            self.assertIn(b"<h1>Quota exceeded. Try again in", b"".join(body))

    def test_a_list_of_policies_is_rejected_at_the_start(self):
        with self.assertRaisesRegex(TypeError, "a middleware for each policy"):
            rate_limit(client, policy=["api", "jobs"])

    def test_flask_counts_options_only_if_a_view_answers(self):
        app = Flask(__name__)
        limit_requests(app, client, policy="api", key=lambda _: "options", cost=3)
        app.add_url_rule("/automatic", "automatic", lambda: "tide")
        app.add_url_rule("/own", "own", lambda: "tide", methods=["OPTIONS"])

        # The first request uses up the key. Flask answers the last by itself, so it is not limited.
        statuses = [app.test_client().options(route).status_code for route in ("/own", "/own", "/automatic")]

        self.assertEqual(statuses, [200, 429, 200])


unittest.main()
