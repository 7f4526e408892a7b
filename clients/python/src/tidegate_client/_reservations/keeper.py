"""Extends and settles the reservations that the service has granted.

A background thread extends each open reservation before it expires, and retries settlements that got no answer. The
client's record of such a reservation is called a hold. It is in one of three states:

- Open: it is in the timetable without a `settlement`. The thread extends it whenever it is due.
- Settling: begin_settlement() has taken it out of the timetable, and its caller sends the settlement.
- Pending: it is in the timetable with a `settlement`, which the thread sends until it is answered or has expired.
"""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from .._errors import TidegateError, UnavailableError
from .._log import ThrottledLog
from .._parsing import parse_crossings
from .._requests import Json
from .._results import Settlement
from .._transport.remote import Receive, Remote
from .exit_hooks import close_at_exit, hook_into_multiprocessing
from .service_hold import ServiceHold
from .timetable import Timetable

RETRY_SECONDS = 0.5

MAX_PENDING_BYTES = 32 * 2**20
# The memory of a pending settlement is estimated from the length of its body.
BYTES_PER_SETTLEMENT = 2_000
BYTES_PER_CHARACTER = 4

SETTLEMENT_LOST = "A settlement was lost, because the service did not accept it in time. The estimate stays charged."
RESERVATION_GONE = (
    "The service no longer has a reservation, so its estimate stays charged and its permits are free. Its ttl has "
    "expired during an outage or a pause of this process, its key was reset, or the service has restarted."
)


class Keeper:
    """Tracks the holds of one client in one process. Its thread runs only while there are any."""

    def __init__(self, remote: Remote, log: ThrottledLog, *, on_settled: Callable[[], None]) -> None:
        self._remote = remote
        self._log = log
        self._on_settled = on_settled
        self._timetable = Timetable()
        self._retry_memory = _MemoryBudget()
        # Keeps close() from repeating a settlement that the thread is sending.
        self._call_lock = threading.RLock()
        close_at_exit(self)

    def keep(self, url: str, result: Json) -> ServiceHold:
        """Extend the reservation in `result` until it is settled."""
        hold = ServiceHold.from_result(url, result)
        self._schedule(hold, hold.extend_interval)
        return hold

    def keep_lost(self, url: str, body: Json) -> ServiceHold:
        """Track the reservation of a call whose answer was lost, for settle_later(). It gets no extensions."""
        hold = ServiceHold.from_lost_call(url, body)
        size = _estimate_bytes(hold, {})
        if self._retry_memory.acquire(size):
            hold.pending_bytes = size
            self._schedule(hold, hold.extend_interval)
        else:
            self._log.warn(SETTLEMENT_LOST)
        return hold

    def extend(self, hold: ServiceHold) -> bool:
        """Restart the ttl. Return False if the service no longer has the reservation."""
        sent_at = time.monotonic()
        _, answer = self._remote.call("extend", hold.body, hold.url)
        if not answer["result"]:
            return False
        hold.expires_at = sent_at + hold.ttl
        return True

    def begin_settlement(self, hold: ServiceHold) -> None:
        """Stop extending a hold, whose settlement the caller is about to send."""
        self._timetable.discard(hold)

    def finish_settlement(self, hold: ServiceHold, fields: Json, receive: Receive) -> Settlement:
        """Return the result of a settlement. The hold becomes pending if there is no answer."""
        try:
            return self._read_settlement(hold, fields, receive)
        except UnavailableError:
            is_pending = self._queue_retry(hold, fields)
            return Settlement(settled=False, pending=is_pending)
        except TidegateError:
            raise  # a mistake, which no retry would mend
        except BaseException as error:
            self._retry_interrupted(hold, fields, error)
            raise

    def reopen(self, hold: ServiceHold) -> None:
        """Extend a hold again, after its settlement was rejected."""
        self._schedule(hold, 0)

    def settle_later(self, hold: ServiceHold, fields: Json) -> None:
        """Let the thread settle. This takes no lock, so the garbage collector may call it."""
        hold.settlement = fields
        self._timetable.make_due(hold)

    def close(self) -> None:
        """Send the pending settlements a last time."""
        for hold in self._timetable:
            if hold.settlement is not None:
                hold.stop_retries()
                self._make_due_call(hold)

    def _send_settlement(self, hold: ServiceHold, fields: Json) -> Settlement:
        return self._read_settlement(hold, fields, partial(self._remote.call, "settle", hold.body | fields, hold.url))

    def _read_settlement(self, hold: ServiceHold, fields: Json, receive: Receive) -> Settlement:
        _, answer = receive()
        result = answer["result"]
        self._on_settled()

        is_pending = bool(result.get("pending"))
        # If an earlier attempt has released the permits, the service has forgotten them, and nothing is lost.
        is_repeated_release = hold.has_failed_settlement and "used" not in fields
        if not (result["settled"] or is_pending or is_repeated_release or hold.is_lost):
            self._log.warn(RESERVATION_GONE)
        return Settlement(settled=result["settled"], pending=is_pending, crossed=parse_crossings(result))

    def _retry_interrupted(self, hold: ServiceHold, fields: Json, interruption: BaseException) -> None:
        """Repeat a settlement that a signal or a timeout of gevent has interrupted."""
        is_pending = self._queue_retry(hold, fields)
        # A forked worker that is terminated neither waits for the thread nor runs atexit, so it must retry at once.
        if is_pending and isinstance(interruption, SystemExit):
            self._make_due_call(hold)

    def _queue_retry(self, hold: ServiceHold, fields: Json) -> bool:
        """Let the thread repeat a settlement. Return False if too many are pending already."""
        size = _estimate_bytes(hold, fields)
        if not self._retry_memory.acquire(size):
            self._log.warn(SETTLEMENT_LOST)
            return False

        hold.settlement = fields
        hold.pending_bytes = size
        self._schedule(hold, RETRY_SECONDS)
        return True

    def _schedule(self, hold: ServiceHold, delay: float) -> None:
        needs_thread = self._timetable.add(hold, delay)
        if needs_thread:
            hook_into_multiprocessing()
            threading.Thread(target=self._run, name="tidegate-keeper", daemon=True).start()

    def _run(self) -> None:
        for hold in self._timetable.wait_for_due_holds():
            self._make_due_call(hold)

    def _make_due_call(self, hold: ServiceHold) -> None:
        with self._call_lock:
            if hold not in self._timetable:
                return

            # settle_later() takes no lock. It sets the settlement, and then makes the hold due. If the due time were
            # written after the settlement is read, it could overwrite that, and delay the settlement.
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
            if hold.can_retry(error):
                hold.make_due_within(RETRY_SECONDS)
                return
        self._forget(hold, sent=None, warning=RESERVATION_GONE)

    def _settle_in_background(self, hold: ServiceHold, fields: Json) -> None:
        try:
            self._send_settlement(hold, fields)
        except TidegateError as error:
            if hold.can_retry(error):
                hold.make_due_within(RETRY_SECONDS)
                return
            if fields and not isinstance(error, UnavailableError):
                # Nobody can correct the mistake any more, so at least release the permits.
                with suppress(TidegateError):
                    self._send_settlement(hold, {})
            self._forget(hold, sent=fields, warning=SETTLEMENT_LOST)
        else:
            self._forget(hold, sent=fields)

    def _forget(self, hold: ServiceHold, *, sent: Json | None, warning: str | None = None) -> None:
        """Stop tracking a hold after its last call, which has sent the settlement `sent`, or None for an extension.

        If another thread has given the hold a new settlement meanwhile, it stays pending.
        """
        pending_bytes = self._timetable.discard_if_unchanged(hold, sent)
        if pending_bytes is None:
            return

        self._retry_memory.release(pending_bytes)
        if warning:
            self._log.warn(warning)


def _estimate_bytes(hold: ServiceHold, fields: Json) -> int:
    return BYTES_PER_SETTLEMENT + BYTES_PER_CHARACTER * len(repr((hold.body, fields)))


class _MemoryBudget:
    """Bounds the memory of the settlements that wait for a retry during an outage."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._used = 0

    def acquire(self, size: int) -> bool:
        with self._lock:
            if self._used + size > MAX_PENDING_BYTES:
                return False
            self._used += size
            return True

    def release(self, size: int) -> None:
        with self._lock:
            self._used -= size
