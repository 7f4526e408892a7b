"""Middleware for Flask and other WSGI applications."""

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Unpack
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._client import Client, outcome_of
from ._guard import Guard, Options, denial_of, validate_client
from ._loop import submit

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """Limits requests. The decision is in environ["tidegate.rate_limit"]."""

    def __init__(self, app: WSGIApplication, *, client: Client, **options: Unpack[Options[WSGIEnvironment]]) -> None:
        validate_client(client, Client)
        self._app, self._client, self._guard = app, client, Guard(**options)

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if self._guard.skip(environ):
            return self._app(environ, start_response)
        fields = self._guard.fields(environ, environ.get("REMOTE_ADDR", ""), environ.get("HTTP_X_FORWARDED_FOR", ""))
        decision = environ["tidegate.rate_limit"] = submit(self._client._decide("admit", fields)).result()
        if not decision.allowed:
            status, headers, denial = denial_of(decision)
            start_response(f"{status} {HTTPStatus(status).phrase}", list(headers.items()))
            return [denial]
        status, latency, started = 500, None, time.monotonic() + decision.delay

        def start(line: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], object]:
            nonlocal status, latency
            status, latency = int(line[:3]), max(0, time.monotonic() - started)
            return start_response(line, [*headers, *decision.headers.items()], exc_info)

        def settle() -> None:
            # The denial of an inner limit is no sign of overload.
            outcome = outcome_of(status) if environ.get("tidegate.rate_limit") else "other"
            self._client.settle(decision, outcome=outcome, latency=latency)

        time.sleep(decision.delay)
        if not decision._held:
            return self._app(environ, start)
        with ExitStack() as ending:
            ending.callback(settle)
            body = self._app(environ, start)
            ending.callback(getattr(body, "close", lambda: None))
            return Closing(body, ending.pop_all().close)


@dataclass
class Closing:
    """A body that the server closes when the response has ended."""

    body: Iterable[bytes]
    close: Callable[[], None]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.body)
