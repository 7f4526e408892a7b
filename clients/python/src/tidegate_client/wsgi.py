"""Middleware for Flask and other WSGI applications."""

import time
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Unpack, cast
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._client import Client
from ._guard import Guard, Options, Visit, build_denial, validate_client

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """Limits requests. The decision is in environ["tidegate.rate_limit"]."""

    def __init__(self, app: WSGIApplication, *, client: Client, **options: Unpack[Options[WSGIEnvironment]]) -> None:
        validate_client(client, Client)
        self._app, self._client, self._guard = app, client, Guard(client, **options)
        if names := self._guard.async_names():
            raise TypeError(f"{names[0]} must be a function that is not async under WSGI")

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if not (call := self._guard.body(environ, *addresses_of(environ))):
            return self._app(environ, start_response)
        self._guard.record_count(call, environ)
        decision = environ["tidegate.rate_limit"] = self._guard.watch(self._client._guard(call))
        if not decision.allowed:
            status, headers, denial = build_denial(decision, environ.get("HTTP_ACCEPT", ""))
            start_response(f"{status} {HTTPStatus(status).phrase}", list(headers.items()))
            return [denial]
        visit = Visit(self._client, decision)

        def start(line: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], object]:
            return start_response(line, [*headers, *decision.headers.items()], exc_info)

        try:
            time.sleep(decision.delay)
            return ending(self._app(environ, start), visit, environ)
        except BaseException:
            visit.end()
            raise


def ending(body: Iterable[bytes], visit: Visit, environ: WSGIEnvironment) -> Iterable[bytes]:
    """Returns a body that ends the visit when the server closes it."""
    if not visit.decision._held:
        return body
    closers = ExitStack()
    closers.callback(visit.end)
    closers.callback(getattr(body, "close", lambda: None))
    closing: Iterable[bytes] = (SizedClosing if isinstance(body, Sized) else Closing)(body, closers.close)
    # The server sends a file faster if it finds its own wrapper.
    if type(body) is environ.get("wsgi.file_wrapper"):
        with suppress(AttributeError):
            body.close, closing = closers.close, body  # type: ignore[attr-defined]
    visit.end_with(closing)
    return closing


def addresses_of(environ: WSGIEnvironment) -> tuple[str, str]:
    """Returns the peer, and X-Forwarded-For."""
    return environ.get("REMOTE_ADDR", ""), environ.get("HTTP_X_FORWARDED_FOR", "")


@dataclass
class Closing:
    """A body that the server closes when the response has ended."""

    body: Iterable[bytes]
    end: Callable[[], None]

    # Both keep this object alive. Once it is collected, its permit is released.
    def __iter__(self) -> Iterator[bytes]:
        yield from self.body

    def close(self) -> None:
        self.end()


class SizedClosing(Closing):
    """A server sets Content-Length for a body of one chunk."""

    def __len__(self) -> int:
        return len(cast(Sized, self.body))
