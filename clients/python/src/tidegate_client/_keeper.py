"""Settles reservations. In the background, it extends the open ones, and sends settlements again."""

import atexit
import logging
import os
import queue
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from weakref import WeakSet

from ._decision import Json, Settlement, TidegateError, UnavailableError, read_crossed
from ._remote import Remote

EXTENSIONS_PER_TTL = 3
RESEND_SECONDS = 0.5
TICK_SECONDS = 0.05
MAX_PENDING_BYTES = 2**25
GIVEN_UP = "A settlement was lost, because the service did not accept it in time. The estimate stays charged."
GONE = (
    "The service no longer has a reservation, so its estimate stays charged and its permits are free. Its ttl has "
    "expired during an outage or a pause of this process, its key was reset, or the service has restarted."
)

log = logging.getLogger("tidegate_client")


@dataclass(eq=False)
class Held:
    """A reservation that the service has granted."""

    url: str
    body: Json
    ttl: float
    pause: float
    """Between two extensions."""
    until: float = 0
    due: float = 0
    settlement: Json | None = None
    """Set when only the settlement is left to send."""
    size: int = 0


class Keeper:
    def __init__(self, remote: Remote, settled: Callable[[], None]) -> None:
        self._remote, self._settled = remote, settled
        self._held: set[Held] = set()
        self._lock = threading.RLock()
        self._visiting = threading.RLock()
        self._wakes: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._wake_at = 0.0
        self._is_running = False
        self._pending_bytes = 0
        self._warned: dict[str, float] = {}
        self.pid = os.getpid()
        keepers.add(self)

    def keep(self, url: str, result: Json) -> Held:
        ttl = result["ttlMs"] / 1000
        pause = min(ttl, result["permitTtlMs"] / 1000 or ttl) / EXTENSIONS_PER_TTL
        held = Held(url, {name: result[name] for name in ("id", "requests", "ttlMs")}, ttl, pause)
        held.until = time.monotonic() + ttl
        self._plan(held, pause)
        return held

    def extend(self, held: Held) -> bool:
        started = time.monotonic()
        if is_held := bool(self._remote.call("extend", held.body, held.url)[1]["result"]):
            held.until = started + held.ttl
        return is_held

    def settle(self, held: Held, fields: Json) -> Settlement:
        self._held.discard(held)
        try:
            return self._send(held, fields)
        except UnavailableError:
            return Settlement(settled=False, pending=self._send_again(held, fields))
        except TidegateError:
            self._plan(held, 0)
            raise
        except BaseException as error:
            # A timeout of gevent, or a signal. A forked worker that is terminated skips atexit, so it cannot wait.
            if self._send_again(held, fields) and isinstance(error, SystemExit):
                self._visit(held)
            raise

    def hand_over(self, held: Held, fields: Json) -> None:
        """Lets the thread settle. It takes no lock, so the garbage collector may call it."""
        held.settlement, held.due = fields, 0
        self._wakes.put(None)

    def close(self) -> None:
        for held in self._held.copy():
            if held.settlement is not None:
                held.until = 0
                self._visit(held)

    def warn(self, message: str) -> None:
        if time.monotonic() >= self._warned.get(message, 0):
            self._warned[message] = time.monotonic() + 60
            log.warning(message)

    def _send(self, held: Held, fields: Json) -> Settlement:
        result = self._remote.call("settle", held.body | fields, held.url)[1]["result"]
        self._settled()
        # If an earlier attempt has released the permits, the service has forgotten them.
        if not (result["settled"] or result.get("pending") or (held.size and "used" not in fields)):
            self.warn(GONE)
        return Settlement(settled=result["settled"], pending=bool(result.get("pending")), crossed=read_crossed(result))

    def _send_again(self, held: Held, fields: Json) -> bool:
        """Returns False if there is no room."""
        size = 2_000 + 4 * len(repr((held.body, fields)))
        with self._lock:
            if has_room := self._pending_bytes + size <= MAX_PENDING_BYTES:
                self._pending_bytes += size
        if has_room:
            held.settlement, held.size = fields, size
            self._plan(held, RESEND_SECONDS)
        else:
            self.warn(GIVEN_UP)
        return has_room

    def _plan(self, held: Held, pause: float) -> None:
        held.due = time.monotonic() + pause
        with self._lock:
            self._held.add(held)
            was_running, self._is_running = self._is_running, True
            is_early = held.due < self._wake_at
        if not was_running:
            close_with_child(self.pid)
            threading.Thread(target=self._run, name="tidegate-keeper", daemon=True).start()
        elif is_early:
            self._wakes.put(None)

    def _run(self) -> None:
        while True:
            with self._lock:
                self._is_running = bool(self._held)
                if not self._is_running:
                    return
                self._wake_at = min((held.due for held in self._held.copy()), default=0)
            with suppress(queue.Empty):
                self._wakes.get(timeout=max(self._wake_at - time.monotonic(), TICK_SECONDS))
            for held in self._held.copy():
                if held.due <= time.monotonic():
                    self._visit(held)

    def _visit(self, held: Held) -> None:
        # close() must not repeat a settlement that the thread is sending.
        with self._visiting:
            if held in self._held:
                self._extend_or_settle(held)

    def _extend_or_settle(self, held: Held) -> None:
        # In this order, because hand_over() may run between the two lines.
        held.due = time.monotonic() + held.pause
        fields, problem = held.settlement, ""
        try:
            if fields is not None:
                self._send(held, fields)
            elif self.extend(held):
                return
            else:
                problem = GONE
        except TidegateError as error:
            if isinstance(error, UnavailableError) and time.monotonic() < held.until:
                held.due = min(held.due, time.monotonic() + RESEND_SECONDS)
                return
            problem = GONE if fields is None else GIVEN_UP
            if fields and not isinstance(error, UnavailableError):
                # Nobody can correct the mistake any more, so at least release the permits.
                with suppress(TidegateError):
                    self._send(held, {})
        with self._lock:
            # A settlement may have overtaken the extension.
            if held not in self._held or held.settlement is not fields:
                return
            self._held.discard(held)
            self._pending_bytes -= held.size
        if problem:
            self.warn(problem)


keepers: WeakSet[Keeper] = WeakSet()
"""Weak, so that a client that nobody uses any more closes its connections."""


@atexit.register
def close_keepers() -> None:
    for keeper in list(keepers):
        if keeper.pid == os.getpid():
            keeper.close()


@cache
def close_with_child(_pid: int) -> None:
    """A forked child of multiprocessing skips atexit. It runs only the finalizers that it has registered itself."""
    if util := sys.modules.get("multiprocessing.util"):
        util.Finalize(None, close_keepers, exitpriority=0)
