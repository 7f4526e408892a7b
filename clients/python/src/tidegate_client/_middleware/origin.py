"""Reads where an HTTP request has come from, under WSGI and under ASGI."""

from collections.abc import Mapping
from typing import Any, NamedTuple, Self


class Origin(NamedTuple):
    """Where a request has come from."""

    peer: str
    """The other end of the connection."""
    forwarded_for: str
    """The X-Forwarded-For header, or an empty string."""

    @classmethod
    def from_environ(cls, environ: Mapping[str, Any]) -> Self:
        """Read a WSGI environ."""
        return cls(environ.get("REMOTE_ADDR", ""), environ.get("HTTP_X_FORWARDED_FOR", ""))

    @classmethod
    def from_scope(cls, scope: Mapping[str, Any]) -> Self:
        """Read an ASGI scope."""
        peer = scope["client"][0] if scope.get("client") else ""
        forwarded_for = b",".join(value for name, value in scope["headers"] if name == b"x-forwarded-for")
        return cls(peer, forwarded_for.decode("latin-1"))
