"""Releases the permits of a request when the WSGI server closes the body of its response."""

from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import cast
from wsgiref.types import WSGIEnvironment

from .allowed_request import AllowedRequest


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

    The request is also settled if this object is garbage collected. So both methods must keep `self` alive, and cannot
    be replaced by the iterator and the function that they wrap.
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
