"""Limits requests inside Flask.

Unlike with the WSGI middleware, the functions in the options see the session, and a denial gets Flask-CORS's headers.
"""

import time
from collections.abc import Iterable
from functools import partial
from typing import Unpack, cast

from flask import Blueprint, Flask, Request, Response, after_this_request, g, request

from ._client import Client
from ._middleware.allowed_request import AllowedRequest
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, validate_client
from ._middleware.options import Options
from ._middleware.origin import Origin
from ._middleware.shared_caches import headers_to_add
from ._middleware.wsgi_body import settle_on_close

__all__ = ["limit_requests"]


def limit_requests(app: Flask | Blueprint, client: Client, **options: Unpack[Options[Request]]) -> None:
    """Limit the requests of an application or a blueprint. The decision is in `g.rate_limit`.

    `key` runs before the decorators of a view, and before each `before_request` function that is added later.
    """
    validate_client(client, Client)
    guard = Guard(client, **options)

    @app.before_request
    def limit() -> Response | None:
        if _is_automatic_preflight():
            return None
        call = guard.build_call(request, Origin.from_environ(request.environ))
        if call is None:
            return None

        decision = guard.decide(call, request.environ)
        g.rate_limit = decision
        if not decision.allowed:
            denial = build_denial(decision, request.headers.get("accept", ""))
            return Response(denial.body, denial.status, denial.headers)

        # A request may pass several limits. Each stays in this list until it is tied to a response.
        allowed = AllowedRequest(client, decision)
        g.setdefault("tidegate_unanswered", []).append(allowed)
        after_this_request(partial(_tie_to_response, allowed))
        time.sleep(decision.delay)
        return None

    @app.teardown_request
    def settle_unanswered(_error: BaseException | None) -> None:
        """Settle the requests that got no response, because an exception has propagated."""
        for allowed in g.pop("tidegate_unanswered", ()):
            allowed.settle_later()


def _is_automatic_preflight() -> bool:
    """Flask answers such a request without a view. If it were denied, a browser could not read the real 429."""
    return request.method == "OPTIONS" and getattr(request.url_rule, "provide_automatic_options", False)


def _tie_to_response(allowed: AllowedRequest, response: Response) -> Response:
    """Add the rate-limit headers, and settle when the response is closed."""
    g.tidegate_unanswered = [other for other in g.tidegate_unanswered if other is not allowed]
    response.headers.extend(headers_to_add(allowed.decision, response.headers))

    if response.direct_passthrough:
        # Flask gives a file to the server, and drops its response.
        response.response = settle_on_close(cast(Iterable[bytes], response.response), allowed, request.environ)
    else:
        response.call_on_close(allowed.settle)
        allowed.settle_when_collected(response)
    return response
