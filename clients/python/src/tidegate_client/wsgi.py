"""Middleware for Flask and other WSGI applications."""

import time
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Unpack, cast
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._client import Client
from ._middleware.address import Origin
from ._middleware.allowed_request import AllowedRequest
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, Options, validate_client

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """Limits requests. The decision is in environ["tidegate.rate_limit"]."""

    def __init__(self, app: WSGIApplication, *, client: Client, **options: Unpack[Options[WSGIEnvironment]]) -> None:
        validate_client(client, Client)
        self._app = app
        self._client = client
        self._guard = Guard(client, **options)
        if names := self._guard.async_options():
            raise TypeError(f"{names[0]} must be a function that is not async under WSGI")

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        call = self._guard.build_call(environ, origin_of(environ))
        if call is None:
            return self._app(environ, start_response)

        self._guard.record_call(call, environ)
        decision = self._client._core.guard(call)
        self._guard.warn_if_proxy_denied(decision)
        environ["tidegate.rate_limit"] = decision
        if not decision.allowed:
            denial = build_denial(decision, environ.get("HTTP_ACCEPT", ""))
            start_response(f"{denial.status} {HTTPStatus(denial.status).phrase}", list(denial.headers.items()))
            return [denial.body]

        def start_with_headers(
            status: str, headers: list[tuple[str, str]], exc_info: Any = None
        ) -> Callable[[bytes], object]:
            return start_response(status, [*headers, *decision.headers.items()], exc_info)

        allowed = AllowedRequest(self._client, decision)
        try:
            time.sleep(decision.delay)
            return settle_on_close(self._app(environ, start_with_headers), allowed, environ)
        except BaseException:
            allowed.settle()
            raise


def origin_of(environ: WSGIEnvironment) -> Origin:
    """Return the peer and the X-Forwarded-For header of a request."""
    return Origin(environ.get("REMOTE_ADDR", ""), environ.get("HTTP_X_FORWARDED_FOR", ""))


def settle_on_close(body: Iterable[bytes], allowed: AllowedRequest, environ: WSGIEnvironment) -> Iterable[bytes]:
    """Return a response body that settles the request when the server closes it."""
    if not allowed.needs_settlement:
        return body

    # The stack runs in reverse, and settles even if closing the body fails.
    closers = ExitStack()
    closers.callback(allowed.settle)
    if hasattr(body, "close"):
        closers.callback(body.close)

    closing_body = _with_close(body, closers.close, environ)
    allowed.settle_when_collected(closing_body)
    return closing_body


def _with_close(body: Iterable[bytes], close: Callable[[], None], environ: WSGIEnvironment) -> Iterable[bytes]:
    # The server sends a file faster if it gets its own wrapper back, so patch that one if it is writable.
    if type(body) is environ.get("wsgi.file_wrapper"):
        with suppress(AttributeError):
            body.close = close  # type: ignore[attr-defined]
            return body

    if isinstance(body, Sized):
        return _SizedClosingBody(body, close)
    return _ClosingBody(body, close)


@dataclass
class _ClosingBody:
    """A response body with a close() method.

    Its permit is released once it is garbage collected. So both methods must keep `self` alive, and cannot be replaced
    by the iterator and the function that they wrap.
    """

    body: Iterable[bytes]
    on_close: Callable[[], None]

    def __iter__(self) -> Iterator[bytes]:
        yield from self.body

    def close(self) -> None:
        self.on_close()


class _SizedClosingBody(_ClosingBody):
    """Keeps the length visible, because a server sets Content-Length for a body of one chunk."""

    def __len__(self) -> int:
        return len(cast(Sized, self.body))
