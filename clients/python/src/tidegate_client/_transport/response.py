"""Reads an HTTP response from a socket, with one deadline for all reads."""

import io
import socket
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from http.client import HTTPResponse
from typing import Any, NamedTuple

CHUNK_BYTES = 64 * 2**10
MAX_RESPONSE_BYTES = 64 * 2**20

Deadline = Callable[[], float]
"""Returns the monotonic time at which a wait ends. It is a function because that time may move during the wait."""


class Response(NamedTuple):
    """A complete response."""

    status: int
    body: bytes
    will_close: bool
    """Whether the connection ends with it."""


def read_response(sock: socket.socket, deadline: Deadline) -> Response:
    """Read one response, or raise TimeoutError."""
    received = _receive(sock, deadline, CHUNK_BYTES)

    # http.client would double the processor time of a check, so the usual response skips it.
    head, _, body = received.partition(b"\r\n\r\n")
    if _is_complete_ok_response(head, body):
        return Response(HTTPStatus.OK, body, will_close=False)
    return _parse_with_http_client(Reader(sock, deadline, received))


def _is_complete_ok_response(head: bytes, body: bytes) -> bool:
    """Return whether this is a whole response with status 200, on a connection that stays open.

    The test is crude, but errs only towards False, and http.client then parses the response properly.
    """
    head = head.lower() + b"\r\n"
    if not head.startswith(b"http/1.1 200 "):
        return False

    may_be_chunked_or_close = b"transfer-encoding" in head or b"close" in head
    has_whole_body = len(body) > 0 and b"\r\ncontent-length: %d\r\n" % len(body) in head
    return has_whole_body and not may_be_chunked_or_close


def _parse_with_http_client(reader: Reader) -> Response:
    # Of a socket, HTTPResponse uses only makefile().
    with HTTPResponse(reader) as response:  # type: ignore[arg-type]
        response.begin()
        body = b""
        while chunk := response.read(CHUNK_BYTES):
            body += chunk
            if len(body) > MAX_RESPONSE_BYTES:
                raise ValueError("the response is too large")
        return Response(response.status, body, response.will_close)


def _receive(sock: socket.socket, deadline: Deadline, size: int) -> bytes:
    # The deadline may have moved during a wait, so a timeout of the socket is not final.
    while (remaining := deadline() - time.monotonic()) > 0:
        with suppress(TimeoutError):
            sock.settimeout(remaining)
            return sock.recv(size)

    # Bytes that have arrived are read even after the deadline: a busy process is no outage.
    try:
        sock.settimeout(0)
        return sock.recv(size)
    except BlockingIOError, ssl.SSLWantReadError:
        raise TimeoutError("no answer within the timeout") from None


class Reader(io.RawIOBase):
    """A stand-in for the socket. It begins with the bytes that were already received, and enforces the deadline."""

    def __init__(self, sock: socket.socket, deadline: Deadline, received: bytes = b"") -> None:
        self._sock = sock
        self._deadline = deadline
        self._received = io.BytesIO(received)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._received.read(len(buffer)) or _receive(self._sock, self._deadline, len(buffer))
        buffer[: len(data)] = data
        return len(data)
