"""Hands the backlog to the service, in the background and one report at a time."""

import threading
import time
from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import replace

from .._errors import TidegateError, UnavailableError
from .._log import ThrottledLog
from .._requests import Used, used_by
from .._reservations.exit_hooks import close_at_exit, hook_into_multiprocessing
from .._transport.endpoint import Endpoint
from .._transport.remote import Remote
from .backlog import Backlog, Sum

RETRY_SECONDS = 0.25
MAX_DOUBT_SECONDS = 3_600
"""The service recognises a repeated report for this long."""

UNITS_LOST = "Units from an outage of the service stay uncounted, because "

Estimates = Sequence[Sum | None]
"""By the position in a list. None for a request that the fallback has not counted."""


class Reporter:
    """Any thread may use it. Its own thread runs only while units are owed."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote
        self._backlog = Backlog()
        self._log = ThrottledLog()
        # The reservations of the fallback. The service is owed only their final cost.
        self._open: dict[Hashable, Estimates] = {}
        self._sending = threading.RLock()
        self._has_thread = threading.Lock()
        close_at_exit(self)
        remote.before_recovery(self._send_first_report)

    @property
    def owes_units(self) -> bool:
        return not self._backlog.is_empty

    def owe(self, owed: Sum) -> None:
        """Add units to the backlog."""
        if not self._backlog.add(owed):
            self._log.warn(UNITS_LOST + "the client's backlog is full.")
        self._start_thread()

    def open(self, name: Hashable, estimates: Estimates) -> None:
        """Track a reservation of the fallback until it is settled."""
        hook_into_multiprocessing()
        self._open[name] = estimates

    def settle(self, name: Hashable, used: Used) -> None:
        """Owe the final cost of a reservation, unless that has happened."""
        for index, estimate in enumerate(self._open.pop(name, ())):
            if estimate is not None:
                self.owe(replace(estimate, amounts=estimate.amounts.settled(used_by(used, index))))

    def send(self) -> bool:
        """Send all sums to the endpoints whose circuits are closed. Return False if some remain."""
        return self._send_all(self._remote.list_endpoints(only_available=True))

    def require_sent(self) -> None:
        """Raise UnavailableError if the service still lacks units of this client."""
        if not self.send():
            raise UnavailableError("the service is unavailable, and lacks units that this client has served")

    def close(self) -> None:
        """Make a last attempt. It tries every endpoint, because one may be back before a probe has shown that."""
        for name in list(self._open):
            self.settle(name, None)
        if not self._send_all(self._remote.list_endpoints(only_available=False)):
            self._backlog.clear()
            self._log.warn(UNITS_LOST + "the client was closed while the service was unavailable.")

    def _start_thread(self) -> None:
        if self.owes_units and self._has_thread.acquire(blocking=False):
            hook_into_multiprocessing()
            # No thread can start while the interpreter exits. close() then sends the sums.
            with suppress(RuntimeError):
                threading.Thread(target=self._run, name="tidegate-reporter", daemon=True).start()

    def _run(self) -> None:
        try:
            time.sleep(RETRY_SECONDS)
            while not self.send():
                time.sleep(RETRY_SECONDS)
        finally:
            self._has_thread.release()
        # Units may have been added since the last report.
        self._start_thread()

    def _send_first_report(self, endpoint: Endpoint) -> None:
        """Let the service count the oldest units before it decides further requests of this client."""
        self._send_next([endpoint])

    def _send_all(self, endpoints: list[Endpoint]) -> bool:
        # Without an endpoint, no report is made, so that its sums can still grow.
        while self.owes_units:
            with self._sending:
                if not endpoints or not self._send_next(endpoints):
                    return False
        return True

    def _send_next(self, endpoints: list[Endpoint]) -> bool:
        """Return False if the report must be sent again."""
        report = self._backlog.next_report()
        if report is None:
            return True

        now = time.time()
        if now - report.doubtful_since >= MAX_DOUBT_SECONDS:
            self._backlog.remove(report)
            self._log.warn(UNITS_LOST + "the answer to their report was lost, and it could now count twice.")
            return True

        try:
            result = self._remote.call_until_answered("report", report.to_json, endpoints)["result"]
            rejections = [rejection["detail"] for rejection in result["rejected"]]
        except UnavailableError as error:
            if error.received_by:
                report.doubtful_since = min(report.doubtful_since, now)
            return False
        except TidegateError as error:
            rejections = [str(error)]

        self._backlog.remove(report)
        if rejections:
            self._log.warn(UNITS_LOST + "the service has rejected them", rejections[0])
        return True
