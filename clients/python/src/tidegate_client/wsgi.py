"""Middleware for Flask and other WSGI applications."""

import time
from collections.abc import Callable, Iterable
from http import HTTPStatus
from typing import Any, Unpack
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._client import Client
from ._middleware.allowed_request import AllowedRequest
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, validate_client
from ._middleware.options import Options, find_async_options
from ._middleware.origin import Origin
from ._middleware.shared_caches import headers_to_add
from ._middleware.wsgi_body import settle_on_close

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """Limits requests. The decision is in environ["tidegate.rate_limit"]."""

    def __init__(self, app: WSGIApplication, *, client: Client, **options: Unpack[Options[WSGIEnvironment]]) -> None:
        validate_client(client, Client)
        self._app = app
        self._client = client
        self._guard = Guard(client, **options)
        if names := find_async_options(options):
            raise TypeError(f"{names[0]} must be a function that is not async under WSGI")

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        call = self._guard.build_call(environ, Origin.from_environ(environ))
        if call is None:
            return self._app(environ, start_response)

        decision = self._guard.decide(call, environ)
        environ["tidegate.rate_limit"] = decision
        if not decision.allowed:
            denial = build_denial(decision, environ.get("HTTP_ACCEPT", ""))
            start_response(f"{denial.status} {HTTPStatus(denial.status).phrase}", list(denial.headers.items()))
            return [denial.body]

        def start_with_headers(
            status: str, headers: list[tuple[str, str]], exc_info: Any = None
        ) -> Callable[[bytes], object]:
            return start_response(status, [*headers, *headers_to_add(decision, headers).items()], exc_info)

        allowed = AllowedRequest(self._client, decision)
        try:
            time.sleep(decision.delay)
            return settle_on_close(self._app(environ, start_with_headers), allowed, environ)
        except BaseException:
            allowed.settle()
            raise
