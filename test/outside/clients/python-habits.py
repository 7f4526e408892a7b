"""The parts of clients/python that clients/cases.yaml cannot describe. python.test.ts starts the service."""

import asyncio
import json
import os
import time
import unittest
from unittest import mock

from fastapi import Depends, FastAPI, Request
from flask import Flask, session
from tidegate_client import AsyncClient, Client, TidegateError, asgi, wsgi
from tidegate_client._loop import Selector, submit
from tidegate_client._remote import OverloadError
from tidegate_client.fastapi import DeniedError, rate_limit, send_denial

URL = os.environ["URL"]


async def post(app, path, user):
    """Returns the status and the body of a response."""
    sent = []

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "method": "POST", "path": path, "query_string": b"", "client": ("192.0.2.7", 1)}
    await app(scope | {"headers": [(b"x-user", user)] if user else []}, None, send)
    return sent[0]["status"], json.loads(sent[1]["body"])


class Calls(unittest.TestCase):
    client = Client(URL, deadline=20)

    def test_the_calls_of_the_page(self):
        client, call_model = self.client, lambda: 300
        decision = client.check("api", "user:42")
        if not decision.allowed:
            print(f"Try again in {decision.retry_after} seconds")

        with client.reserve("llm", "user:42", cost={"tokens": 800}) as reservation:
            if reservation.allowed:
                client.settle(reservation, {"tokens": call_model()})
        self.assertEqual(client.check("llm", "user:42", cost={"tokens": 0}).remaining, 700)

    def test_a_block_releases_its_permit_however_it_ends(self):
        with self.client.reserve("jobs", "a") as reservation:
            self.assertTrue(reservation)
            self.assertFalse(self.client.check("jobs", "a"))
        for wrong in {"used": -1}, {"outcome": "misspelt"}:
            with self.assertRaises(TidegateError), self.client.reserve("jobs", "a") as reservation:
                self.assertTrue(reservation)
                self.client.settle(reservation, **wrong)
        self.assertTrue(self.client.check("jobs", "a"))

    def test_a_process_that_is_too_busy_denies_and_opens_no_circuit(self):
        client = AsyncClient(URL, deadline=1)

        async def check_while_busy():
            task = asyncio.create_task(client._decide("check", {"policy": "api", "key": "busy", "cost": 1}))
            await asyncio.sleep(0)
            time.sleep(1.1)
            return await task

        with self.assertNoLogs("tidegate_client"):
            decision = submit(check_while_busy()).result()
        self.assertEqual((decision.allowed, decision.source, decision.problem["status"]), (False, "overload", 503))

    def test_a_late_call_is_a_denial_unless_a_call_ahead_has_failed(self):
        """In a flood, the calls ahead may all end as overload, without an answer or a failure."""

        async def check_behind(ending):
            client, request = AsyncClient(URL, deadline=1), {"policy": "api", "key": "late", "cost": 1}
            now = [0]

            async def post(*_):
                await asyncio.sleep(0)
                now[0] += 2
                Selector.idle += 2
                raise ending

            client._remote._addresses[0].is_new = False
            with mock.patch.multiple("tidegate_client._remote", monotonic=lambda: now[0], MAX_IN_FLIGHT=1):
                with mock.patch.object(client._remote, "_post", post):
                    decisions = await asyncio.gather(*(client._decide("check", request) for _ in range(2)))
            return decisions[1].source

        self.assertEqual(submit(check_behind(OverloadError("too busy"))).result(), "overload")
        self.assertEqual(submit(check_behind(TimeoutError())).result(), "fail-open")

    def test_wrong_options_are_rejected_at_once(self):
        wrong = {"url": "localhost:80", "token": "a\n", "deadline": 250, "on_service_failure": 1, "expected_clients": 0}
        for name, value in wrong.items():
            self.assertRaisesRegex(ValueError, name, Client, **{"url": URL, name: value})
        for name, value in {"trust_proxy": True, "ipv6_prefix": 8, "misspelt": 1, "key": "a", "skip": post}.items():
            with self.assertRaisesRegex((ValueError, TypeError), name):
                wsgi.RateLimitMiddleware(None, client=self.client, policy="api", **{name: value})

    def test_the_wrong_kind_of_client_is_rejected_at_once(self):
        self.assertRaisesRegex(TypeError, "AsyncClient here", asgi.RateLimitMiddleware, None, client=self.client)
        self.assertRaisesRegex(TypeError, "AsyncClient here", rate_limit, self.client)
        self.assertRaisesRegex(TypeError, "got AsyncClient", wsgi.RateLimitMiddleware, None, client=Tasks.client)

    def test_the_user_of_a_flask_session(self):
        client, app = self.client, Flask(__name__)

        @app.before_request
        def limit_user():
            if "user_id" in session:
                decision = client.check("api", f"user:{session['user_id']}")
                if not decision.allowed:
                    return decision.problem, decision.problem["status"], decision.headers

        app.secret_key = "test"
        app.add_url_rule("/", "home", lambda: "Hello")
        browser = app.test_client()
        with browser.session_transaction() as own:
            own["user_id"] = 7
        responses = [browser.get("/") for _ in range(4)]
        self.assertEqual([one.status_code for one in responses], [200, 200, 200, 429])
        self.assertIn("Retry-After", responses[3].headers)

    def test_functions_choose_plan_and_cost_or_skip(self):
        options = {"plan": lambda _: "pro", "cost": lambda _: 4, "skip": lambda environ: "free" in environ}
        app = wsgi.RateLimitMiddleware(lambda *_: [], client=self.client, policy="api", **options)
        app({"free": True}, None)
        app(environ := {"REMOTE_ADDR": "192.0.2.5"}, None)
        self.assertEqual(environ["tidegate.rate_limit"].remaining, 6)

    def test_a_request_waits_for_its_turn(self):
        app = wsgi.RateLimitMiddleware(lambda *_: [], client=self.client, policy="queue", key=lambda _: "wsgi")
        with mock.patch("time.sleep") as sleep:
            app({}, None)
            app({}, None)
        self.assertGreater(sleep.call_args.args[0], 3000)


class Tasks(unittest.IsolatedAsyncioTestCase):
    """Each test has another event loop, and all share the client."""

    client = AsyncClient(URL, deadline=20)

    async def test_the_route_of_the_page(self):
        client = self.client
        app = FastAPI(exception_handlers={DeniedError: send_denial})
        per_user = rate_limit(client, policy="api", key=lambda request: request.headers.get("x-user"), cost=2)

        @app.post("/report", dependencies=[Depends(per_user)])
        def report() -> str:
            return "Done"

        statuses = [(await post(app, "/report", user))[0] for user in (b"ada", b"ada", b"bob", None, None)]
        self.assertEqual(statuses, [200, 429, 200, 200, 429])

    async def test_the_user_of_a_dependency(self):
        client, app = self.client, FastAPI()

        def current_user(request: Request):
            return {"id": request.headers["x-user"]}

        def remember_user(request: Request, user=Depends(current_user)):
            request.state.user_key = f"user:{user['id']}"

        per_user = rate_limit(client, policy="api", key=lambda request: request.state.user_key)

        @app.post("/orders", dependencies=[Depends(remember_user), Depends(per_user)])
        def order() -> str:
            return "Done"

        statuses = [(await post(app, "/orders", user))[0] for user in (b"1", b"1", b"1", b"1", b"2")]
        self.assertEqual(statuses, [200, 200, 200, 429, 200])

    async def test_a_request_waits_for_its_turn_unless_it_is_skipped(self):
        for kind in "middleware", "dependency":
            options = {"policy": "queue", "key": lambda _, key=kind: key, "skip": lambda one: one["path"] == "/free"}
            app = FastAPI(dependencies=[Depends(rate_limit(self.client, **options))] if kind == "dependency" else [])
            if kind == "middleware":
                app.add_middleware(asgi.RateLimitMiddleware, client=self.client, **options)
            app.post("/{name}")(lambda: "Done")
            with mock.patch(f"tidegate_client.{'asgi' if kind == 'middleware' else 'fastapi'}.asyncio") as fake:
                fake.sleep = mock.AsyncMock()
                for path in "/paid", "/free", "/paid":
                    self.assertEqual(await post(app, path, None), (200, "Done"))
            self.assertEqual([round(one.args[0] / 3600) for one in fake.sleep.call_args_list], [0, 1])

    async def test_a_cancelled_task_returns_its_permit(self):
        entered = asyncio.Event()

        async def work(key):
            async with self.client.reserve("jobs", key):
                entered.set()
                await asyncio.Event().wait()

        for key in "before the block", "in the block":
            task = asyncio.create_task(work(key))
            await (entered.wait() if key == "in the block" else asyncio.sleep(0))
            while Calls.client.check("jobs", key):
                pass
            task.cancel()
            async with asyncio.timeout(30):
                while not await self.client.check("jobs", key):
                    pass

    async def test_the_latency_ends_when_the_response_begins(self):
        now = [0]

        async def asgi_app(_scope, _receive, send):
            now[0] += 2
            await send({"type": "http.response.start", "status": 200})
            now[0] += 60
            await send({"type": "http.response.body", "body": b"1"})

        def wsgi_app(_environ, start):
            now[0] += 2
            start("200 OK", [])
            now[0] += 60
            return []

        options = {"policy": "jobs", "key": lambda _: "slow reader"}
        with mock.patch.object(self.client._remote, "call", wraps=self.client._remote.call) as call:
            with mock.patch.object(asgi, "monotonic", lambda: now[0]):
                await post(asgi.RateLimitMiddleware(asgi_app, client=self.client, **options), "/", None)
            self.assertEqual(call.call_args.args[1]["latencyMs"], 2000)
        with mock.patch.object(Calls.client._remote, "call", wraps=Calls.client._remote.call) as call:
            with mock.patch.object(wsgi, "time", monotonic=lambda: now[0]):
                wsgi.RateLimitMiddleware(wsgi_app, client=Calls.client, **options)({}, mock.Mock()).close()
            self.assertEqual(call.call_args.args[1]["latencyMs"], 2000)

    async def test_a_blocked_event_loop_is_no_outage(self):
        client = AsyncClient(URL, deadline=2)
        task = asyncio.create_task(client.check("api", "blocked"))
        await asyncio.sleep(0)
        time.sleep(2.1)
        self.assertEqual((await task).source, "local")


unittest.main()
