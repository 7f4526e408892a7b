"""A circuit breaker. While it is open, a thread probes the endpoint, so that no call has to wait for it."""

import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress

MAX_FAILURES = 5
PROBE_PAUSE_SECONDS = 1
MAX_LATENESS_SECONDS = 1
"""If the thread is later than this, the process probably cannot run between its requests."""


class Circuit:
    """Opens after MAX_FAILURES in a row, and closes with the next answer."""

    def __init__(self, timeout: float, probe: Callable[[], None]) -> None:
        """`probe` must end within `timeout`, and call succeeded() if the endpoint answers."""
        self._timeout = timeout
        self._probe = probe
        self._pid = os.getpid()
        self._is_stopped = False

        self._lock = threading.RLock()
        self._failures = 0
        self._outage: _Outage | None = None
        self._recovered_at = float("-inf")

    @property
    def is_open(self) -> bool:
        """Whether calls should skip the endpoint."""
        return self._outage is not None

    def succeeded(self) -> bool:
        """Count an answer, and return whether it closes the circuit."""
        with self._lock:
            self._failures = 0
            outage, self._outage = self._outage, None
            if outage is None:
                return False

            self._recovered_at = time.monotonic()
            outage.ended.set()
            return True

    def failed(self, sent_at: float, *, opens_at_once: bool) -> bool:
        """Count a failure, and return whether it opens the circuit. `sent_at` is by the monotonic clock."""
        with self._lock:
            # With a long timeout, the calls of an outage may still be failing after it has ended.
            is_outdated = sent_at < self._recovered_at
            if is_outdated or self.is_open:
                return False

            self._failures += 1
            if self._failures < MAX_FAILURES and not opens_at_once:
                return False
            outage = self._outage = _Outage()

        # Python starts no thread while it exits. The probe then becomes overdue, and a call replaces it.
        with suppress(RuntimeError):
            threading.Thread(target=self._probe_during, args=(outage,), name="tidegate-probe", daemon=True).start()
        return True

    def claim_overdue_probe(self) -> bool:
        """Return whether the caller should send its call although it has found the circuit open."""
        outage = self._outage
        if outage is None:
            return True  # the circuit has closed meanwhile
        return outage.claim_if_overdue(next_in=self._timeout + PROBE_PAUSE_SECONDS)

    def stop(self) -> None:
        """End the probes for good. It takes no lock, so a signal handler or the garbage collector may call it."""
        self._is_stopped = True

    def _probe_during(self, outage: _Outage) -> None:
        while not outage.ended.wait(PROBE_PAUSE_SECONDS):
            # Under gevent, this thread is a greenlet and survives a fork. It must not use the parent's connections.
            if self._is_stopped or os.getpid() != self._pid:
                return

            outage.expect_progress_within(self._timeout)
            self._probe()
            outage.expect_progress_within(PROBE_PAUSE_SECONDS)


class _Outage:
    """One period in which the circuit is open, with a watchdog for its probing thread.

    A serverless process is frozen between requests, so the thread may never have the time to finish a probe. Once the
    thread is overdue, a call takes the place of the probe.
    """

    def __init__(self) -> None:
        self.ended = threading.Event()
        self._lock = threading.RLock()
        # By the wall clock, which goes on while a machine is suspended.
        self._overdue_at = time.time() + PROBE_PAUSE_SECONDS + MAX_LATENESS_SECONDS

    def expect_progress_within(self, seconds: float) -> None:
        """Announce the duration of the thread's next step."""
        with self._lock:
            # After a freeze, the thread may wake before the next call arrives. It must not hide the freeze from that
            # call, so it leaves a deadline alone that has already passed.
            if time.time() < self._overdue_at:
                self._overdue_at = time.time() + seconds + MAX_LATENESS_SECONDS

    def claim_if_overdue(self, *, next_in: float) -> bool:
        """Return whether the thread is overdue. If so, no other call gets True for `next_in` seconds."""
        with self._lock:
            if time.time() < self._overdue_at:
                return False
            self._overdue_at = time.time() + next_in
            return True
