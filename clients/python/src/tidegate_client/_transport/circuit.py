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
        self._lock = threading.RLock()
        self._failures = 0
        self._recovered_at = float("-inf")
        self._is_stopped = False
        # Each outage has its own thread, and its own event to end it.
        self._probes_ended = threading.Event()
        # From then on, a call may replace the probe. By the wall clock, which goes on while a machine is suspended.
        self._overdue_at = 0.0

    @property
    def is_open(self) -> bool:
        """Whether calls should skip the endpoint."""
        return self._failures >= MAX_FAILURES

    def succeeded(self) -> bool:
        """Count an answer, and return whether it closes the circuit."""
        with self._lock:
            was_open = self.is_open
            self._failures = 0
            if was_open:
                self._recovered_at = time.monotonic()
                self._probes_ended.set()
            return was_open

    def failed(self, sent_at: float, *, opens_at_once: bool) -> bool:
        """Count a failure, and return whether it opens the circuit. `sent_at` is by the monotonic clock."""
        with self._lock:
            # With a long timeout, the calls of an outage may still be failing after it has ended.
            is_outdated = sent_at < self._recovered_at
            if is_outdated or self.is_open:
                return False

            self._failures += MAX_FAILURES if opens_at_once else 1
            if self._failures < MAX_FAILURES:
                return False

            self._overdue_at = time.time() + PROBE_PAUSE_SECONDS + MAX_LATENESS_SECONDS
            ended = threading.Event()
            self._probes_ended = ended

        # Python starts no thread while it exits. The probe then becomes overdue, and a call replaces it.
        with suppress(RuntimeError):
            threading.Thread(target=self._probe_until, args=(ended,), name="tidegate-probe", daemon=True).start()
        return True

    def claim_overdue_probe(self) -> bool:
        """Return whether the caller should send its call although the circuit is open.

        A serverless process is frozen between requests, so its thread may never have the time to finish a probe.
        """
        with self._lock:
            if time.time() < self._overdue_at:
                return False

            self._overdue_at = time.time() + self._timeout + PROBE_PAUSE_SECONDS
            return True

    def stop(self) -> None:
        """End the probes for good. It takes no lock, so a signal handler or the garbage collector may call it."""
        self._is_stopped = True

    def _probe_until(self, ended: threading.Event) -> None:
        while not ended.wait(PROBE_PAUSE_SECONDS):
            # Under gevent, this thread is a greenlet and survives a fork. It must not use the parent's connections.
            if self._is_stopped or os.getpid() != self._pid:
                return

            self._expect_progress_within(self._timeout)
            self._probe()
            self._expect_progress_within(PROBE_PAUSE_SECONDS)

    def _expect_progress_within(self, seconds: float) -> None:
        with self._lock:
            # An overdue probe stays overdue. After a freeze, this may run just before the call that should replace it.
            if time.time() < self._overdue_at:
                self._overdue_at = time.time() + seconds + MAX_LATENESS_SECONDS
