"""HTTP with one timeout for a whole request. The HTTP libraries time each read, and no lookup of a name."""

import io
import socket
import ssl
import struct
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from string import punctuation
from typing import Any
from urllib.parse import quote, urlsplit

MAX_IDLE = 128
IDLE_SECONDS = 15
OPEN_SECONDS = 5
MAX_RESPONSE_BYTES = 2**26

Deadline = Callable[[], float]
"""Returns the instant at which a wait ends. It may move on meanwhile."""


class NotSentError(Exception):
    """The endpoint has certainly not carried out the call."""


class Connections:
    """The connections to one endpoint."""

    def __init__(self, url: str, headers: dict[str, str], context: ssl.SSLContext | None) -> None:
        self._url, self._context = urlsplit(url), context
        host = ":".join(
            part if part.isascii() else part.encode("idna").decode() for part in self._url.netloc.split(":")
        )
        fields = {"Host": host, "Accept-Encoding": "identity"} | headers
        lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
        self._head = f"POST {quote(self._url.path, punctuation)}/v1/batch HTTP/1.1\r\n{lines}".encode()
        # With the time of the wall clock, which goes on while a machine is suspended.
        self._idle: deque[tuple[HTTPConnection, float]] = deque()

    def post(self, data: bytes, end: Deadline, least: float) -> tuple[int, bytes]:
        """Waits until `end`. Once it is sent, the service has `least` seconds, however late this process is."""
        connection = self._find_idle() or self._open(end, least)
        sock = connection.sock
        try:
            sock.settimeout(max(end() - time.monotonic(), least))
            sock.sendall(b"%bContent-Length: %d\r\n\r\n%b" % (self._head, len(data), data))
            earliest = time.monotonic() + least
            status, body, will_close = read_response(sock, lambda: max(end(), earliest))
        except BaseException:
            reset_on_close(sock)
            connection.close()
            raise
        if will_close:
            connection.close()
        else:
            self._keep(connection)
        return status, body

    def close(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].close()

    __del__ = close

    def _keep(self, connection: HTTPConnection) -> None:
        if len(self._idle) < MAX_IDLE:
            self._idle.append((connection, time.time()))
        else:
            connection.close()

    def _find_idle(self) -> HTTPConnection | None:
        """The service may have closed a connection while this process was frozen."""
        with suppress(IndexError):
            while True:
                connection, since = self._idle.pop()
                try:
                    connection.sock.settimeout(0)
                    connection.sock.recv(1)
                except (BlockingIOError, ssl.SSLWantReadError):
                    if time.time() - since < IDLE_SECONDS:
                        return connection
                except OSError:
                    pass
                connection.close()
        return None

    def _open(self, end: Deadline, least: float) -> HTTPConnection:
        """Opens it in a thread, because a lookup has no timeout. A late connection serves the next call."""
        opened: Future[HTTPConnection] = Future()

        def connect() -> None:
            try:
                if self._url.scheme == "http":
                    connection = HTTPConnection(self._url.netloc, timeout=OPEN_SECONDS)
                else:
                    self._context = self._context or ssl.create_default_context()
                    connection = HTTPSConnection(self._url.netloc, timeout=OPEN_SECONDS, context=self._context)
                connection.connect()
                opened.set_result(connection)
            except Exception as error:
                opened.set_exception(error)

        try:
            threading.Thread(target=connect, name="tidegate-connect", daemon=True).start()
        except RuntimeError:
            # Python starts no thread while it exits.
            connect()
        while not opened.done() and (left := end() - time.monotonic()) > 0:
            with suppress(TimeoutError):
                opened.exception(left)
        try:
            # If this process has woken late, the thread has had no time either.
            return opened.result(least if time.monotonic() > end() + least / 2 else 0)
        except Exception as error:
            opened.add_done_callback(lambda late: None if late.exception() else self._keep(late.result()))
            raise NotSentError(str(error) or "no connection within the timeout") from error


def reset_on_close(sock: socket.socket) -> None:
    """Otherwise the kernel goes on sending an abandoned call, and the service may run it long after newer calls."""
    linger_for_no_time = struct.pack("ii", 1, 0)
    # Some systems reject the option if the connection is already broken.
    with suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger_for_no_time)


def read_response(sock: socket.socket, end: Deadline) -> tuple[int, bytes, bool]:
    """Returns the status, the body, and whether the connection ends.

    http.client would double the processor time of a check, so it is skipped for a plain response that is complete.
    """
    received = receive(sock, end, 2**16)
    head, _, body = received.partition(b"\r\n\r\n")
    head = head.lower() + b"\r\n"
    is_plain = head.startswith(b"http/1.1 200 ") and b"transfer-encoding" not in head and b"close" not in head
    if is_plain and body and b"\r\ncontent-length: %d\r\n" % len(body) in head:
        return 200, body, False
    reader: Any = Reader(sock, end, received)
    with HTTPResponse(reader) as response:
        response.begin()
        body = b""
        while chunk := response.read(2**16):
            if len(body := body + chunk) > MAX_RESPONSE_BYTES:
                raise ValueError("the response is too large")
        return response.status, body, response.will_close


def receive(sock: socket.socket, end: Deadline, size: int) -> bytes:
    """Waits until a deadline. Bytes that have arrived are read after it too: a busy process is no outage."""
    while (left := end() - time.monotonic()) > 0:
        with suppress(TimeoutError):
            sock.settimeout(left)
            return sock.recv(size)
    try:
        sock.settimeout(0)
        return sock.recv(size)
    except (BlockingIOError, ssl.SSLWantReadError):
        raise TimeoutError("no answer within the timeout") from None


class Reader(io.RawIOBase):
    """A socket for HTTPResponse. It begins with the bytes that were already received, and has a deadline."""

    def __init__(self, sock: socket.socket, end: Deadline, received: bytes = b"") -> None:
        self._sock, self._end, self._received = sock, end, io.BytesIO(received)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._received.read(len(buffer)) or receive(self._sock, self._end, len(buffer))
        buffer[: len(data)] = data
        return len(data)
