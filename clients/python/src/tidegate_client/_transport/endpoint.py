"""One URL of the service, with its connections and its circuit breaker."""

import weakref
from collections.abc import Callable
from time import monotonic

from .._log import log
from .circuit import Circuit
from .connections import Connections


class Endpoint:
    """Records the health of one URL."""

    def __init__(self, url: str, connections: Connections, timeout: float, probe: Callable[[Endpoint], None]) -> None:
        """`probe` must be a bound method. It is called in the background while the circuit is open."""
        self.url = url
        self.connections = connections
        self.is_new = True  # no call has succeeded or failed yet
        self.answered_at = 0.0
        self.last_failure: str | None = None

        # The probing thread has only weak references, so a client that is dropped without close() is still collected.
        weak_self = weakref.ref(self)
        weak_probe = weakref.WeakMethod(probe)

        def probe_if_alive() -> None:
            endpoint, send_probe = weak_self(), weak_probe()
            if endpoint and send_probe:
                send_probe(endpoint)

        self.circuit = Circuit(timeout, probe_if_alive)
        weakref.finalize(self, self.circuit.stop)

    def succeeded(self) -> None:
        """Record an answer."""
        self.is_new = False
        self.answered_at = monotonic()
        self.last_failure = None

        has_closed = self.circuit.succeeded()
        if has_closed:
            log.info("The Tidegate service at %s is available again.", self.url)

    def failed(self, reason: str, sent_at: float) -> bool:
        """Record a failure, and return whether it opens the circuit."""
        was_new = self.is_new
        self.is_new = False
        self.last_failure = reason
        # If its very first call fails, the URL is probably wrong.
        return self.circuit.failed(sent_at, opens_at_once=was_new)

    def close(self) -> None:
        """Stop the probes, and close the idle connections."""
        self.circuit.stop()
        self.connections.close()
