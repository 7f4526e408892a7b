"""The jobs of a process that wait. Each is in the FIFO queue of one of its keys: the last that denied it."""

import itertools
import math
import threading
import time
from bisect import bisect_left, insort
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from ._decision import Decision, Json
from ._send_window import Asker, SendWindow, cost_of

Name = tuple[object, ...]

# In seconds. clients/README.md explains them.
FORECAST_PAUSE = 0.0001
PACE_VALIDITY = 1
DISTANT_TRIP = 0.005


def queue_name(request: Json) -> Name:
    """A job waits only behind jobs under the same limits."""
    cost = request.get("cost")
    units = sorted(unit for unit in cost if cost[unit]) if isinstance(cost, dict) else []
    return request["policy"], request["key"], request.get("plan"), repr(request.get("limits")), *units


@dataclass
class Forecast:
    """Finds the jobs of a queue whose turn lies beyond their max_wait."""

    first_due: float
    first_cost: float
    step: tuple[int, float]
    ahead: dict[tuple[Name, ...], float]
    """Units, by the keys of a job."""

    def add(self, waiter: "Waiter", cost: float) -> float:
        """Returns the earliest start of the next job of the queue, and counts the job if it can wait until then."""
        keys, (step_units, step_seconds) = tuple(waiter.names), self.step
        ahead = self.ahead.get(keys, 0)
        units = max(ahead - max(self.first_cost - cost, 0), 0)
        turn = self.first_due + step_seconds * (units // max(step_units, 1))
        if turn <= waiter.until:
            self.ahead[keys] = ahead + cost
        return turn


@dataclass
class WaitQueue:
    name: Name
    window: SendWindow
    waiters: list["Waiter"] = field(default_factory=list)
    denial: Decision | None = None
    """The reason why the first job waits; None while it calls the service."""
    forecast: Forecast | None = None
    """Follows from the denial, and is valid only with it."""
    next_forecast: float = 0
    unit_seconds: float = 0
    """The pace of the last denial."""
    paced_until: float = 0
    next_call: float = 0
    """A call that is sent then reaches the store with the next slot."""
    trip: float = math.inf
    """The round trip of the last call."""

    def next_to_ask(self) -> "Waiter | None":
        """Returns the first job that has no call in flight."""
        return next((waiter for waiter in self.waiters if not self.window.is_asking(waiter.arrival)), None)

    def time_until_send(self, waiter: "Waiter") -> float:
        """Returns the seconds until a job may call beside the earlier ones. It never passes one that has to wait."""
        ahead = self.next_to_ask()
        if self.denial is not None or (ahead is not None and ahead < waiter):
            return math.inf
        return self.window.time_until_send(cost_of(waiter.requests[waiter.names.index(self.name)]))

    def hold(self, waiter: "Waiter") -> float:
        """Returns the time until the timed call, if the answer to an earlier one would come too late for it."""
        if self.waiters[0] is not waiter:
            return 0
        early = self.next_call - time.monotonic()
        return early if self.trip > DISTANT_TRIP and early < self.trip else 0

    def cost_of(self, waiter: "Waiter") -> float:
        cost = waiter.requests[waiter.names.index(self.name)].get("cost")
        return cost if isinstance(cost, int) else 1

    def wake_if_late(self, waiter: "Waiter", *, can_renew: bool = False) -> None:
        """With can_renew, it wakes the first job instead, whose answer gives a new forecast."""
        if self.denial is None or self.forecast is None or waiter.late is not None:
            return
        if (turn := self.forecast.add(waiter, self.cost_of(waiter))) <= waiter.until:
            return
        if can_renew:
            self.waiters[0].wake()
        else:
            waiter.late = replace(self.denial, retry_after=max(turn - time.monotonic(), 0.001))
            waiter.wake()


@dataclass(order=True)
class Waiter:
    names: list[Name] = field(compare=False)
    wake: Callable[[], object] = field(compare=False)
    requests: list[Json] = field(compare=False, default_factory=list)
    until: float = field(compare=False, default=math.inf)
    late: Decision | None = field(compare=False, default=None)
    """Set if its turn comes after `until`."""
    queue: WaitQueue | None = field(compare=False, default=None)
    arrival: int = field(default_factory=itertools.count().__next__)


class WaitQueues:
    def __init__(self) -> None:
        self.is_closed = False
        self._queues: dict[Name, WaitQueue] = {}
        # The garbage collector may end a generator, whose block then settles, while this thread has the lock.
        self._lock = threading.RLock()

    def line_up(self, waiter: Waiter) -> float:
        """Moves a job to the queue that holds it up, if there is one.

        Returns the seconds until it may call the service, or infinity if it must wait to be woken.
        """
        with self._lock:
            if waiter.late is not None:
                return math.inf

            queues = [self._queues[name] for name in waiter.names if name in self._queues]
            behind = [queue for queue in queues if queue.waiters[0] < waiter]
            for queue in behind:
                if wait := queue.time_until_send(waiter):
                    self.join(waiter, queue.name)
                    return wait

            own = waiter.queue or self.join(waiter, behind[0].name if behind else waiter.names[0])
            own.denial = None
            return 0

    def window_of(self, waiter: Waiter) -> SendWindow:
        """A job that has left its queue makes its last call alone."""
        return waiter.queue.window if waiter.queue else SendWindow(self._lock)

    def begin_call(self, waiter: Waiter, window: SendWindow, asker: Asker) -> None:
        """Counts the call that a job is about to make, and lets the next job follow if there is room."""
        with self._lock:
            window.enter(asker)
            if queue := waiter.queue:
                follower = queue.next_to_ask()
                if follower and queue.time_until_send(follower) < math.inf:
                    follower.wake()

    def join(self, waiter: Waiter, name: Name) -> WaitQueue:
        with self._lock:
            if not waiter.queue or waiter.queue.name != name:
                self.leave(waiter)
                waiter.queue = self._queues.setdefault(name, WaitQueue(name, SendWindow(self._lock)))
                insort(waiter.queue.waiters, waiter)
                if waiter.queue.waiters[-1] is waiter:
                    # A reset, a refund or a raised limit may have come since the forecast.
                    can_renew = waiter.queue.next_forecast <= time.monotonic() < waiter.until - waiter.queue.trip
                    waiter.queue.wake_if_late(waiter, can_renew=can_renew)
            return waiter.queue

    def wait_for(self, first: Waiter, name: Name, denial: Decision, asked: float) -> None:
        """Moves a job to the queue that holds it up, and wakes later jobs that cannot wait for their turn."""
        with self._lock:
            queue, due = self.join(first, name), asked + (denial.retry_after or 0)
            queue.denial, queue.forecast = denial, None
            if denial._step[0] == 1:
                queue.unit_seconds, queue.paced_until = denial._step[1], asked + PACE_VALIDITY
            if denial.only_held or due < queue.next_forecast:
                return
            cost = queue.cost_of(first)
            queue.forecast = Forecast(due, cost, denial._step, {tuple(first.names): cost})
            queue.next_forecast = asked + FORECAST_PAUSE * len(queue.waiters)
            for waiter in queue.waiters[bisect_left(queue.waiters, first) + 1 :]:
                queue.wake_if_late(waiter)

    def share_denial(self, first: Waiter, denial: Decision, asked: float) -> None:
        """Passes a denial that ends a wait on to the equal requests right behind. They would get it one by one."""
        if not first.queue or denial.only_held or denial.retry_after is None or denial.parts:
            return
        with self._lock:
            for waiter in itertools.islice(first.queue.waiters, bisect_left(first.queue.waiters, first) + 1, None):
                if waiter.until >= asked + denial.retry_after or waiter.requests != first.requests:
                    return
                waiter.late = replace(denial, crossed=[])
                waiter.wake()

    def time_next_call(self, first: Waiter, answer: Decision, asked: float) -> float:
        """Returns the time until the next call of a queue. A wait counts from the sending of a call."""
        if not (queue := first.queue):
            return 0
        now, wait = time.monotonic(), answer.retry_after or 0
        if answer.allowed and now < queue.paced_until:
            wait = queue.cost_of(first) * queue.unit_seconds
        # If this call was slow by chance, its round trip would make the next one early.
        wait -= min(now - asked, queue.trip)
        queue.next_call, queue.trip = now + wait, now - asked
        return wait

    def leave(self, waiter: Waiter) -> None:
        with self._lock:
            if not (queue := waiter.queue):
                return
            position, waiter.queue = bisect_left(queue.waiters, waiter), None
            del queue.waiters[position]
            if waiter.late is None:
                queue.forecast = None  # it has counted the units of this job
            if not queue.waiters:
                del self._queues[queue.name]
            elif (follower := queue.next_to_ask()) and waiter < follower:
                follower.wake()

    def wake(self) -> None:
        """Call it after a settlement: a job may need its permits."""
        with self._lock:
            for queue in list(self._queues.values()):
                if queue.waiters and (self.is_closed or queue.denial is None or queue.denial.only_held):
                    queue.waiters[0].wake()

    def close(self) -> None:
        """Each job that ends wakes the next."""
        self.is_closed = True
        self.wake()
