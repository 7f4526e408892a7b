"""How long a call may wait before it is sent. After that, it is denied as overload."""

import threading

MAX_QUEUE_SECONDS = 5
MAX_MIDDLEWARE_SECONDS = 0.5
"""The bound for the call of a middleware, whose user is waiting for an HTTP response."""


class _QueuedSince(threading.local):
    """Lets a thread pool report that the next call of its thread has already waited."""

    since: float | None = None

    def take(self) -> float | None:
        since, self.since = self.since, None
        return since


queued = _QueuedSince()
