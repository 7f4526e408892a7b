"""Lets the first jobs of a wait queue call the service at once, so that they do not wait for each other's answers."""

import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Self

from .._requests import Cost, Json, cost_of
from .._results import denied_index
from .reply import Reply
from .waiter import Waiter
from .window_size import WindowSize


@dataclass(kw_only=True)
class Sender:
    """A job, from the start of its call until it takes a reply."""

    arrival: int
    body: Json
    request_index: int
    """Which request of the body belongs to the job's queue."""
    cost: Cost
    """The cost of that request."""
    wake: Callable[[], object]
    is_waiting: bool = False
    """Whether its own call has ended, and it sleeps until it can take a reply."""
    reply: Reply | None = None

    @classmethod
    def for_job(cls, waiter: Waiter, body: Json) -> Self:
        index = waiter.index_in(waiter.queue_name) if waiter.queue_name else 0
        cost = cost_of(waiter.requests[index])
        return cls(arrival=waiter.arrival, body=body, request_index=index, cost=cost, wake=waiter.wake)


class SendWindow:
    """The calls in flight of one wait queue.

    Its first job may always call. WindowSize decides whether the next one may call beside it.

    The service may deny one call and allow the next. So that no job loses its turn to a younger one, jobs with equal
    bodies pool their replies: the oldest gets an allowed one, and the youngest gets a denial. Jobs take their replies
    in the order of their arrival.

    A job calls enter(), then deliver() with the reply to its call, and then take_or_await() until it gets a reply. It
    calls withdraw() however it ends. If a job ends early, one reply is spare, and whoever gets it must abandon it.
    """

    def __init__(self, lock: threading.RLock) -> None:
        self._lock = lock
        self._senders: dict[int, Sender] = {}
        self._size = WindowSize()

    def is_sending(self, arrival: int) -> bool:
        """Return whether the job with this arrival number is in the window."""
        return arrival in self._senders

    def time_until_send(self, cost: Cost) -> float:
        """Return the seconds until a job may call beside the others; infinity if that depends on a further answer."""
        with self._lock:
            return self._size.time_until_send([cost, *(sender.cost for sender in self._senders.values())])

    def enter(self, sender: Sender) -> None:
        """Count the call that a job is about to make."""
        with self._lock:
            self._size.record_call(sender.cost, is_alone=not self._senders)
            self._senders[sender.arrival] = sender

    def deliver(self, sender: Sender, reply: Reply) -> Reply | None:
        """Put the reply to a job's call into the pool. Return it if it is spare."""
        with self._lock:
            self._resize(sender, reply)
            spare = self._hand_over(reply, sender.body)
            self._wake_oldest()
            return spare

    def take_or_await(self, sender: Sender) -> Reply | None:
        """Remove a job and return its reply. If that is not ready, return None, and wake the job when it is."""
        with self._lock:
            if sender.reply is None or sender.arrival != min(self._senders):
                sender.is_waiting = True
                return None
            del self._senders[sender.arrival]
            self._wake_oldest()
            return sender.reply

    def withdraw(self, sender: Sender) -> Reply | None:
        """Remove a job, unless it has taken its reply. Return that reply if it is spare."""
        with self._lock:
            if self._senders.pop(sender.arrival, None) is None:
                return None
            # If this job's own call was interrupted, an equal job would otherwise wait for it for ever.
            spare = self._hand_over(sender.reply, sender.body) if sender.reply else None
            self._wake_oldest()
            return spare

    def _hand_over(self, reply: Reply, body: Json) -> Reply | None:
        """Give a reply to a job that has this body and no reply yet. If there is none, return the spare reply."""
        equals = [sender for sender in self._in_order() if sender.reply is None and sender.body == body]
        if not equals:
            return reply
        receiver = equals[0] if reply.decision.allowed else equals[-1]
        receiver.reply = reply
        return None

    def _wake_oldest(self) -> None:
        """Wake the oldest job if it waits for its reply. A needless wake would cut short its pause after a denial."""
        if not self._senders:
            return
        oldest = self._senders[min(self._senders)]
        if oldest.reply and oldest.is_waiting:
            oldest.is_waiting = False
            oldest.wake()

    def _resize(self, sender: Sender, reply: Reply) -> None:
        if reply.decision.allowed:
            # The fallback reports no room.
            room = reply.rooms[sender.request_index] if reply.rooms else None
            self._size.grow(room, sender.cost)
        elif denied_index(reply.decision) == sender.request_index:
            # A denial by another key of a list says nothing about the room at this one.
            self._size.shrink(was_alone=len(self._senders) <= 1)

    def _in_order(self) -> list[Sender]:
        return [self._senders[arrival] for arrival in sorted(self._senders)]
