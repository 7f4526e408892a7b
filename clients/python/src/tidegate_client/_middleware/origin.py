"""Reads where an HTTP request has come from, under WSGI and under ASGI."""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, Self


class Origin(NamedTuple):
    """Where a request has come from."""

    peer: str
    """The other end of the connection."""
    header: Callable[[str], str]
    """Returns a header by its name in lower case, or an empty string."""
    path: str
    """The whole path, without its query and its escapes."""

    @property
    def forwarded_for(self) -> str:
        """The X-Forwarded-For header."""
        return self.header("x-forwarded-for")

    @classmethod
    def from_environ(cls, environ: Mapping[str, Any]) -> Self:
        """Read a WSGI environ."""

        def header(name: str) -> str:
            return str(environ.get(f"HTTP_{name.upper().replace('-', '_')}", ""))

        path = environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", "")
        return cls(environ.get("REMOTE_ADDR", ""), header, path)

    @classmethod
    def from_scope(cls, scope: Mapping[str, Any]) -> Self:
        """Read an ASGI scope."""

        def header(name: str) -> str:
            wanted = name.encode()
            return b",".join(value for field, value in scope["headers"] if field == wanted).decode("latin-1")

        return cls(scope["client"][0] if scope.get("client") else "", header, scope.get("path", ""))
