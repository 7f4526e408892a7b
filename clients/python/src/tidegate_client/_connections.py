"""HTTP with one timeout for a whole request. The HTTP libraries time each read, and no lookup of a name."""

import io
import socket
import ssl
import threading
import time
from collections import deque
from concurrent.futures import Future
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection
from typing import Any
from urllib.parse import urlsplit

MAX_IDLE = 64
IDLE_SECONDS = 15
OPEN_SECONDS = 5
MAX_RESPONSE_BYTES = 2**26


class NotSentError(Exception):
    """The endpoint has certainly not carried out the call."""


class Connections:
    """The connections to one endpoint."""

    def __init__(self, url: str, headers: dict[str, str], context: ssl.SSLContext | None) -> None:
        self._url, self._headers, self._context = urlsplit(url), headers, context
        # With the time of the wall clock, which goes on while a machine is suspended.
        self._idle: deque[tuple[HTTPConnection, float]] = deque()

    def post(self, path: str, data: bytes, end: float, least: float) -> tuple[int, bytes]:
        """Waits until `end`. Once it is sent, the service has `least` seconds, however late this process is."""
        connection = self._find_idle() or self._open(end, least)
        sock = connection.sock
        try:
            sock.settimeout(max(end - time.monotonic(), least))
            connection.request("POST", self._url.path + path, data, self._headers)
            reader: Any = Reader(sock, max(end, time.monotonic() + least))
            connection.response_class = lambda *_, **__: HTTPResponse(reader)  # type: ignore[assignment]
            body = b""
            with reader, connection.getresponse() as response:
                while chunk := response.read(2**16):
                    if len(body := body + chunk) > MAX_RESPONSE_BYTES:
                        raise ValueError("the response is too large")
        except BaseException:
            connection.close()
            raise
        self._keep(connection)
        return response.status, body

    def close(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].close()

    __del__ = close

    def _keep(self, connection: HTTPConnection) -> None:
        if connection.sock and len(self._idle) < MAX_IDLE:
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

    def _open(self, end: float, least: float) -> HTTPConnection:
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
        with suppress(TimeoutError):
            opened.exception(max(end - time.monotonic(), 0))
        try:
            # If this process has woken late, the thread has had no time either.
            return opened.result(least if time.monotonic() > end + least / 2 else 0)
        except Exception as error:
            opened.add_done_callback(lambda late: None if late.exception() else self._keep(late.result()))
            raise NotSentError(str(error) or "no connection within the timeout") from error


class Reader(io.RawIOBase):
    """Reads a socket until a deadline. Bytes that have arrived are read after it too: a busy process is no outage."""

    def __init__(self, sock: socket.socket, end: float) -> None:
        # The file keeps the socket open if http.client closes the connection before it has read the body.
        self._sock, self._end, self._file = sock, end, sock.makefile("rb", 0)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        with suppress(TimeoutError):
            if (left := self._end - time.monotonic()) > 0:
                self._sock.settimeout(left)
                return self._sock.recv_into(buffer)
        try:
            self._sock.settimeout(0)
            return self._sock.recv_into(buffer)
        except (BlockingIOError, ssl.SSLWantReadError):
            raise TimeoutError("no answer within the timeout") from None

    def close(self) -> None:
        self._file.close()
        super().close()
