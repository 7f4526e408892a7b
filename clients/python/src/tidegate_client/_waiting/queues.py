"""All wait queues of a process, in which the jobs of schedule() wait until a limit allows them.

There is a queue for each key. A job with several keys is in one queue at a time: that of the key that holds it up.

A job calls line_up() until it may call the service, and begin_call() when it does. After a denial, it calls
record_denial() and lines up again, or share_denial() if it cannot wait. Finally it calls leave().
"""

import math
import threading
from dataclasses import replace

from .._results import denied_index
from .reply import Reply
from .send_window import Sender, SendWindow
from .wait_queue import WaitQueue
from .waiter import QueueName, Waiter


class WaitQueues:
    """Moves jobs between queues, under one lock. A queue exists only while it has jobs.

    Only a job itself changes its queue, so it may call queue_of() without the lock.
    """

    def __init__(self) -> None:
        self.is_closed = False
        self._queues: dict[QueueName, WaitQueue] = {}
        # It must be reentrant. The garbage collector may run while a thread has the lock, and settle the reservation of
        # a dropped job. That settlement calls wake().
        self._lock = threading.RLock()

    def line_up(self, waiter: Waiter) -> float:
        """Put a job into the right queue, and return the seconds until it may call the service.

        - If older jobs hold it up at one of its keys, it moves to that queue. The result is then above 0, and is
          infinite if the job must wait to be woken.
        - Otherwise it may call at once, and the result is 0.
        - A job that another one has ended stays where it is. It must not call, so the result is infinite.
        """
        with self._lock:
            if waiter.final_denial is not None:
                return math.inf

            queues = [self._queues[name] for name in waiter.queue_names if name in self._queues]
            with_older_jobs = [queue for queue in queues if queue.waiters[0] < waiter]
            for queue in with_older_jobs:
                wait = queue.time_until_send(waiter)
                if wait > 0:
                    self._move(waiter, queue.name)
                    return wait

            self._admit(waiter, with_older_jobs)
            return 0

    def queue_of(self, waiter: Waiter) -> WaitQueue | None:
        """Return the queue that a job is in, if any."""
        return self._queues[waiter.queue_name] if waiter.queue_name else None

    def window_of(self, waiter: Waiter) -> SendWindow:
        """Return the send window of a job's queue. A job that has left its queue calls alone, in an empty window."""
        queue = self.queue_of(waiter)
        return queue.window if queue else SendWindow(self._lock)

    def begin_call(self, waiter: Waiter, window: SendWindow, sender: Sender) -> None:
        """Count the call that a job is about to make, and let the next job follow if there is room."""
        with self._lock:
            window.enter(sender)
            if queue := self.queue_of(waiter):
                follower = queue.next_to_send()
                if follower and queue.time_until_send(follower) < math.inf:
                    follower.wake()

    def record_denial(self, waiter: Waiter, reply: Reply) -> None:
        """Move a job to the queue of the key that has denied it, so that it holds up that key and no other."""
        name = waiter.queue_names[denied_index(reply.decision)]
        # Other jobs may end with this denial, so drop the fields that belong to this job.
        shared = replace(reply, decision=replace(reply.decision, parts=[], crossed=[]))
        with self._lock:
            self._move(waiter, name).record_denial(waiter, shared)

    def share_denial(self, first: Waiter, reply: Reply) -> None:
        """Also end the equal jobs right behind a job that gives up. Otherwise each would call only to be denied."""
        denial = reply.decision
        queue = self.queue_of(first)
        if not queue or denial.retry_after is None:
            return
        # Held units may return at any moment, and the denial of a list has parts that belong to this job alone.
        applies_to_others = not denial.only_held and not denial.parts
        if not applies_to_others:
            return

        allowed_at = reply.sent_at + denial.retry_after
        with self._lock:
            for waiter in queue.behind(first):
                if waiter.deadline >= allowed_at or waiter.is_newer_than(reply) or waiter.requests != first.requests:
                    return
                waiter.end_with(replace(denial, crossed=[]))

    def plan_next_call(self, waiter: Waiter, reply: Reply) -> float:
        """Plan the next call of a job's queue, and return the seconds until then."""
        queue = self.queue_of(waiter)
        return queue.plan_next_call(waiter, reply) if queue else 0

    def leave(self, waiter: Waiter) -> None:
        """Remove a job from its queue, if it is in one."""
        with self._lock:
            queue = self.queue_of(waiter)
            if queue is None:
                return
            waiter.queue_name = None
            queue.remove(waiter)
            if not queue.waiters:
                del self._queues[queue.name]

    def wake(self) -> None:
        """Wake the first job of each queue that a settlement may have helped, or of all queues after close()."""
        with self._lock:
            for queue in list(self._queues.values()):
                if queue.waiters and (self.is_closed or not queue.waits_for_refill):
                    queue.waiters[0].wake()

    def close(self) -> None:
        """End all waiting jobs. Each job that ends wakes the next."""
        self.is_closed = True
        self.wake()

    def _admit(self, waiter: Waiter, with_older_jobs: list[WaitQueue]) -> None:
        """Prepare the call of a job that nothing holds up. It needs a queue, so that later jobs line up behind it."""
        name = with_older_jobs[0].name if with_older_jobs else waiter.queue_names[0]
        queue = self.queue_of(waiter) or self._move(waiter, name)
        queue.resume()

    def _move(self, waiter: Waiter, name: QueueName) -> WaitQueue:
        if waiter.queue_name == name:
            return self._queues[name]

        self.leave(waiter)
        if name not in self._queues:
            self._queues[name] = WaitQueue(name, SendWindow(self._lock))
        queue = self._queues[name]
        waiter.queue_name = name
        queue.add(waiter)
        return queue
