"""Extends and settles the reservations that the service has granted.

A background thread extends each open reservation before it expires, and retries settlements that got no answer.
"""

import atexit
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

from .._errors import TidegateError, UnavailableError
from .._log import ThrottledLog
from .._parsing import parse_crossings
from .._requests import Json
from .._results import Settlement
from .._transport.remote import Remote

EXTENSIONS_PER_TTL = 3
RETRY_SECONDS = 0.5
MIN_SLEEP_SECONDS = 0.05

MAX_PENDING_BYTES = 32 * 2**20
# The memory of a pending settlement is estimated from the length of its body.
BYTES_PER_SETTLEMENT = 2_000
BYTES_PER_CHARACTER = 4

SETTLEMENT_LOST = "A settlement was lost, because the service did not accept it in time. The estimate stays charged."
RESERVATION_GONE = (
    "The service no longer has a reservation, so its estimate stays charged and its permits are free. Its ttl has "
    "expired during an outage or a pause of this process, its key was reset, or the service has restarted."
)


@dataclass(eq=False, kw_only=True)
class ServiceHold:
    """The units and permits that the service holds for a reservation. Times are in monotonic seconds."""

    url: str
    """The endpoint that granted it."""
    body: Json
    """Identifies it in later calls."""
    ttl: float
    extend_interval: float
    expires_at: float
    due_at: float = 0
    """When the thread makes its next call."""
    settlement: Json | None = None
    """If set, the next call settles with these fields. Otherwise it extends."""
    pending_bytes: int = 0
    """Its share of MAX_PENDING_BYTES, after a settlement has failed."""


class Keeper:
    """Tracks the holds of one client in one process. Its thread runs only while there are any."""

    def __init__(self, remote: Remote, log: ThrottledLog, *, on_settled: Callable[[], None]) -> None:
        self.pid = os.getpid()
        self._remote = remote
        self._log = log
        self._on_settled = on_settled
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
        # Keeps close() from repeating a settlement that the thread is sending.
        self._call_lock = threading.RLock()

        # Guards the fields below. Single operations on the set are atomic without it.
        self._lock = threading.RLock()
        self._holds: set[ServiceHold] = set()
        self._is_running = False
        self._wake_at = 0.0
        self._pending_bytes = 0

        _keepers.add(self)

    def keep(self, url: str, result: Json) -> ServiceHold:
        """Extend the reservation in `result` until it is settled."""
        ttl = result["ttlMs"] / 1000
        permit_ttl = result["permitTtlMs"] / 1000 or ttl
        hold = ServiceHold(
            url=url,
            body={name: result[name] for name in ("id", "requests", "ttlMs")},
            ttl=ttl,
            extend_interval=min(ttl, permit_ttl) / EXTENSIONS_PER_TTL,
            expires_at=time.monotonic() + ttl,
        )
        self._schedule(hold, hold.extend_interval)
        return hold

    def extend(self, hold: ServiceHold) -> bool:
        """Restart the ttl. Return False if the service no longer has the reservation."""
        sent_at = time.monotonic()
        _, answer = self._remote.call("extend", hold.body, hold.url)
        if not answer["result"]:
            return False
        hold.expires_at = sent_at + hold.ttl
        return True

    def settle(self, hold: ServiceHold, fields: Json) -> Settlement:
        """Send a settlement now, and retry it in the background if it gets no answer."""
        self._holds.discard(hold)
        try:
            return self._send_settlement(hold, fields)
        except UnavailableError:
            is_pending = self._queue_retry(hold, fields)
            return Settlement(settled=False, pending=is_pending)
        except TidegateError:
            # The service has rejected the settlement, so the reservation is still open.
            self._schedule(hold, 0)
            raise
        except BaseException as error:
            # A timeout of gevent, or a signal. A forked worker that is terminated skips atexit, so it cannot wait.
            is_pending = self._queue_retry(hold, fields)
            if is_pending and isinstance(error, SystemExit):
                self._make_due_call(hold)
            raise

    def settle_later(self, hold: ServiceHold, fields: Json) -> None:
        """Let the thread settle. This takes no lock, so the garbage collector may call it."""
        hold.settlement = fields
        hold.due_at = 0
        self._wakeups.put(None)

    def close(self) -> None:
        """Send the pending settlements a last time."""
        for hold in self._holds.copy():
            if hold.settlement is not None:
                hold.expires_at = 0  # prevents a further retry
                self._make_due_call(hold)

    def _send_settlement(self, hold: ServiceHold, fields: Json) -> Settlement:
        _, answer = self._remote.call("settle", hold.body | fields, hold.url)
        result = answer["result"]
        self._on_settled()

        is_pending = bool(result.get("pending"))
        # If an earlier attempt has released the permits, the service has forgotten them, and nothing is lost.
        is_repeated_release = hold.pending_bytes > 0 and "used" not in fields
        if not (result["settled"] or is_pending or is_repeated_release):
            self._log.warn(RESERVATION_GONE)
        return Settlement(settled=result["settled"], pending=is_pending, crossed=parse_crossings(result))

    def _queue_retry(self, hold: ServiceHold, fields: Json) -> bool:
        """Return False if too many settlements are pending."""
        size = BYTES_PER_SETTLEMENT + BYTES_PER_CHARACTER * len(repr((hold.body, fields)))
        with self._lock:
            has_room = self._pending_bytes + size <= MAX_PENDING_BYTES
            if has_room:
                self._pending_bytes += size
        if not has_room:
            self._log.warn(SETTLEMENT_LOST)
            return False

        hold.settlement = fields
        hold.pending_bytes = size
        self._schedule(hold, RETRY_SECONDS)
        return True

    def _schedule(self, hold: ServiceHold, delay: float) -> None:
        hold.due_at = time.monotonic() + delay
        with self._lock:
            self._holds.add(hold)
            was_running = self._is_running
            self._is_running = True
            would_oversleep = hold.due_at < self._wake_at

        if not was_running:
            _register_multiprocessing_exit(self.pid)
            threading.Thread(target=self._run, name="tidegate-keeper", daemon=True).start()
        elif would_oversleep:
            self._wakeups.put(None)

    def _run(self) -> None:
        while True:
            with self._lock:
                if not self._holds:
                    self._is_running = False
                    return
                self._wake_at = min((hold.due_at for hold in self._holds.copy()), default=0)

            with suppress(queue.Empty):
                self._wakeups.get(timeout=max(self._wake_at - time.monotonic(), MIN_SLEEP_SECONDS))

            for hold in self._holds.copy():
                if hold.due_at <= time.monotonic():
                    self._make_due_call(hold)

    def _make_due_call(self, hold: ServiceHold) -> None:
        with self._call_lock:
            if hold not in self._holds:
                return

            # In this order, because settle_later() may run between the two statements.
            hold.due_at = time.monotonic() + hold.extend_interval
            if (fields := hold.settlement) is None:
                self._extend_in_background(hold)
            else:
                self._settle_in_background(hold, fields)

    def _extend_in_background(self, hold: ServiceHold) -> None:
        try:
            if self.extend(hold):
                return
        except TidegateError as error:
            if _can_retry(hold, error):
                _retry_soon(hold)
                return
        self._forget(hold, sent=None, warning=RESERVATION_GONE)

    def _settle_in_background(self, hold: ServiceHold, fields: Json) -> None:
        try:
            self._send_settlement(hold, fields)
        except TidegateError as error:
            if _can_retry(hold, error):
                _retry_soon(hold)
                return
            if fields and not isinstance(error, UnavailableError):
                # Nobody can correct the mistake any more, so at least release the permits.
                with suppress(TidegateError):
                    self._send_settlement(hold, {})
            self._forget(hold, sent=fields, warning=SETTLEMENT_LOST)
        else:
            self._forget(hold, sent=fields)

    def _forget(self, hold: ServiceHold, *, sent: Json | None, warning: str | None = None) -> None:
        """Stop tracking a hold, unless a settlement other than `sent` has overtaken the last call."""
        with self._lock:
            if hold not in self._holds or hold.settlement is not sent:
                return
            self._holds.discard(hold)
            self._pending_bytes -= hold.pending_bytes

        if warning:
            self._log.warn(warning)


def _can_retry(hold: ServiceHold, error: TidegateError) -> bool:
    return isinstance(error, UnavailableError) and time.monotonic() < hold.expires_at


def _retry_soon(hold: ServiceHold) -> None:
    hold.due_at = min(hold.due_at, time.monotonic() + RETRY_SECONDS)


_keepers: WeakSet[Keeper] = WeakSet()
"""Weak, so that a client that nobody uses any more closes its connections."""


@atexit.register
def _close_keepers() -> None:
    for keeper in list(_keepers):
        if keeper.pid == os.getpid():
            keeper.close()


@cache  # once for each process
def _register_multiprocessing_exit(_pid: int) -> None:
    # A forked child of multiprocessing skips atexit. It runs only the finalizers that it has registered itself.
    if util := sys.modules.get("multiprocessing.util"):
        util.Finalize(None, _close_keepers, exitpriority=0)
