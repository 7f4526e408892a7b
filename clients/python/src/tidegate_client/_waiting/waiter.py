"""A job of schedule(), as the wait queues see it."""

import itertools
import time
from collections.abc import Callable

from .._requests import Json, hash_choice
from .._results import Decision
from .reply import Reply

QueueName = tuple[object, ...]

_arrivals = itertools.count()


def _queue_name(request: Json) -> QueueName:
    """Identify the queue of a request. A job waits only behind jobs with the same key, limits and units."""
    cost = request.get("cost")
    units = sorted(unit for unit in cost if cost[unit]) if isinstance(cost, dict) else []
    return request["policy"], request["key"], hash_choice(request), *units


class Waiter:
    """Waiters are ordered by their arrival. `arrived_at` and `deadline` are by the monotonic clock."""

    def __init__(self, requests: list[Json], max_wait: float, wake: Callable[[], object]) -> None:
        self.requests = requests
        self.queue_names = tuple(_queue_name(request) for request in requests)
        self.arrived_at = time.monotonic()
        self.deadline = self.arrived_at + max_wait
        self.wake = wake
        self.arrival = next(_arrivals)
        self.queue_name: QueueName | None = None
        """The queue that it is in now."""
        self.final_denial: Decision | None = None

    def __lt__(self, other: Waiter) -> bool:
        return self.arrival < other.arrival

    def is_newer_than(self, reply: Reply) -> bool:
        """Return whether the job arrived after a call was sent. A reset in between may have outdated its denial."""
        return self.arrived_at > reply.sent_at

    def index_in(self, queue_name: QueueName) -> int:
        """Return the index of the request that belongs to a queue."""
        return self.queue_names.index(queue_name)

    def request_in(self, queue_name: QueueName) -> Json:
        """Return the request that belongs to a queue."""
        return self.requests[self.index_in(queue_name)]

    def end_with(self, denial: Decision) -> None:
        """Make the job give up, because its turn would come after its deadline."""
        self.final_denial = denial
        self.wake()
