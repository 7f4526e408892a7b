"""Limits requests inside Flask. So functions see the session, and a denial gets the headers of Flask-CORS."""

import time
from collections.abc import Iterable
from typing import Unpack, cast

from flask import Blueprint, Flask, Request, Response, after_this_request, g, request

from ._client import Client
from ._guard import Guard, Options, Visit, build_denial, validate_client
from .wsgi import addresses_of, ending

__all__ = ["limit_requests"]


def limit_requests(app: Flask | Blueprint, client: Client, **options: Unpack[Options[Request]]) -> None:
    """Limits the requests of an application or a blueprint. The decision is in `g.rate_limit`.

    `key` runs before the decorators of a view, and before each `before_request` function that is added later.
    """
    validate_client(client, Client)
    guard = Guard(client, **options)

    @app.teardown_request
    def end_without_response(_error: BaseException | None) -> None:
        for visit in g.pop("tidegate_visits", ()):
            visit.end_later()

    @app.before_request
    def limit() -> Response | None:
        # Flask answers this preflight without a view. If it were denied, a browser could not read the real 429.
        if request.method == "OPTIONS" and getattr(request.url_rule, "provide_automatic_options", False):
            return None
        if not (call := guard.body(request, *addresses_of(request.environ))):
            return None
        guard.record_count(call, request.environ)
        decision = g.rate_limit = guard.watch(client._guard(call))
        if not decision.allowed:
            status, headers, body = build_denial(decision, request.headers.get("accept", ""))
            return Response(body, status, headers)
        visit = Visit(client, decision)
        g.setdefault("tidegate_visits", []).append(visit)

        def finish(response: Response) -> Response:
            g.tidegate_visits = [one for one in g.tidegate_visits if one is not visit]
            response.headers.extend(decision.headers)
            if response.direct_passthrough:
                # Flask gives a file to the server, and drops its response.
                response.response = ending(cast(Iterable[bytes], response.response), visit, request.environ)
            else:
                response.call_on_close(visit.end)
                visit.end_with(response)
            return response

        after_this_request(finish)
        time.sleep(decision.delay)
        return None
