"""A pool of HTTP connections with one deadline for a whole request.

The usual HTTP libraries do not fit: they time each read separately, and do not time the DNS lookup at all. So this
module writes its requests itself, and uses http.client only to open a socket, with or without TLS.
"""

import socket
import ssl
import struct
import threading
import time
from collections import deque
from concurrent.futures import Future
from contextlib import suppress
from http.client import HTTPConnection, HTTPSConnection
from string import punctuation
from typing import NamedTuple
from urllib.parse import SplitResult, quote, urlsplit

from .response import Deadline, read_response

MAX_IDLE_CONNECTIONS = 128
MAX_IDLE_SECONDS = 15
CONNECT_SECONDS = 5


class NotSentError(Exception):
    """The endpoint has certainly not carried out the call."""


class _Idle(NamedTuple):
    connection: HTTPConnection
    since: float
    """By the wall clock, which goes on while a machine is suspended."""


class Connections:
    """The connections to one endpoint. Threads share it without a lock, because append() and pop() are atomic."""

    def __init__(self, url: str, headers: dict[str, str], ssl_context: ssl.SSLContext | None) -> None:
        self._url = urlsplit(url)
        self._ssl_context = ssl_context
        self._request_head = _encode_head(self._url, headers)
        self._idle: deque[_Idle] = deque()

    def post(self, data: bytes, deadline: Deadline, grace: float) -> tuple[int, bytes]:
        """Post a batch, and return the status and the body of the response.

        Once it is sent, the service gets `grace` seconds even beyond the deadline, since this process may be late.
        """
        connection = self._take_idle() or self._open(deadline, grace)
        sock = connection.sock
        try:
            sock.settimeout(max(deadline() - time.monotonic(), grace))
            sock.sendall(b"%bContent-Length: %d\r\n\r\n%b" % (self._request_head, len(data), data))
            grace_ends_at = time.monotonic() + grace
            response = read_response(sock, lambda: max(deadline(), grace_ends_at))
        except BaseException:
            _reset_on_close(sock)
            connection.close()
            raise

        if response.will_close:
            connection.close()
        else:
            self._put_idle(connection)
        return response.status, response.body

    def close(self) -> None:
        """Close the idle connections."""
        while idle := self._pop_idle():
            idle.connection.close()

    __del__ = close

    def _take_idle(self) -> HTTPConnection | None:
        while idle := self._pop_idle():
            if _is_still_open(idle.connection.sock) and time.time() - idle.since < MAX_IDLE_SECONDS:
                return idle.connection
            idle.connection.close()
        return None

    def _pop_idle(self) -> _Idle | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _put_idle(self, connection: HTTPConnection) -> None:
        if len(self._idle) < MAX_IDLE_CONNECTIONS:
            self._idle.append(_Idle(connection, time.time()))
        else:
            connection.close()

    def _open(self, deadline: Deadline, grace: float) -> HTTPConnection:
        """Connect in a thread, because a DNS lookup has no timeout."""
        opened: Future[HTTPConnection] = Future()
        try:
            threading.Thread(target=self._connect, args=(opened,), name="tidegate-connect", daemon=True).start()
        except RuntimeError:
            # Python starts no thread while it exits.
            self._connect(opened)

        _wait_until_done(opened, deadline)

        # A wait that ends well after its deadline shows that the process was stalled, and so was the thread.
        has_overslept = time.monotonic() > deadline() + grace / 2
        try:
            return opened.result(timeout=grace if has_overslept else 0)
        except Exception as error:
            opened.add_done_callback(self._keep_late_connection)
            raise NotSentError(str(error) or "no connection within the timeout") from error

    def _connect(self, opened: Future[HTTPConnection]) -> None:
        try:
            if self._url.scheme == "http":
                connection = HTTPConnection(self._url.netloc, timeout=CONNECT_SECONDS)
            else:
                self._ssl_context = self._ssl_context or ssl.create_default_context()
                connection = HTTPSConnection(self._url.netloc, timeout=CONNECT_SECONDS, context=self._ssl_context)
            connection.connect()
            opened.set_result(connection)
        except Exception as error:
            opened.set_exception(error)

    def _keep_late_connection(self, opened: Future[HTTPConnection]) -> None:
        if not opened.exception():
            self._put_idle(opened.result())


def _wait_until_done(future: Future[HTTPConnection], deadline: Deadline) -> None:
    """Wait for a result or an error, without raising either. It loops because the deadline may move."""
    while not future.done() and (remaining := deadline() - time.monotonic()) > 0:
        with suppress(TimeoutError):
            future.exception(timeout=remaining)


def _encode_head(url: SplitResult, headers: dict[str, str]) -> bytes:
    """Return the request line and all headers but Content-Length."""
    host = ":".join(part if part.isascii() else part.encode("idna").decode() for part in url.netloc.split(":"))
    all_headers = {"Host": host, "Accept-Encoding": "identity"} | headers
    lines = "".join(f"{name}: {value}\r\n" for name, value in all_headers.items())
    return f"POST {quote(url.path, safe=punctuation)}/v1/batch HTTP/1.1\r\n{lines}".encode()


def _is_still_open(sock: socket.socket) -> bool:
    """Test an idle socket, which the service may have closed. If it is open, it has nothing to read."""
    try:
        sock.settimeout(0)
        sock.recv(1)
    except BlockingIOError, ssl.SSLWantReadError:
        return True
    except OSError:
        pass
    return False


def _reset_on_close(sock: socket.socket) -> None:
    """Keep the kernel from still sending an abandoned call, which the service might run long after newer calls."""
    linger_for_no_time = struct.pack("ii", 1, 0)
    # Some systems reject the option if the connection is already broken.
    with suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger_for_no_time)
