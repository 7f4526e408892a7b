"""The synchronous client. It has no event loop."""

import math
import os
import queue
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass
from ssl import SSLContext
from typing import Any, Unpack, get_args

from ._busy_keys import BusyKeys
from ._call_queue import OverloadError
from ._callers import Callers
from ._decision import (
    MAX_LIST,
    CheckRequest,
    Choice,
    Cost,
    Decision,
    Fields,
    Json,
    Key,
    OnFailure,
    Settlement,
    TidegateError,
    UnavailableError,
    Usage,
    build_body,
    present,
    read_decision,
    read_usage,
    requests_in,
    validate_cost,
)
from ._fallback import Fallback, has_permits
from ._keeper import Keeper
from ._remote import Remote
from ._turns import Job, Steps
from ._wait_queues import Waiter, WaitQueues, queue_name

Requests = str | Sequence[CheckRequest]
"""The name of a policy, or a list of requests that is decided as one."""

MAX_SLEEP_SECONDS = 0.25
CLOSE_POLL_SECONDS = 0.01
CUT_SHORT = "Jobs were still running when close() timed out, so their permits were released. Raise the timeout."
EXACT_KEY = (
    'reset and block do not support "*" patterns or IP ranges, so only the key with exactly that name was changed. '
    "To reset many keys, include a version number in them and increase it. To block many, use an override."
)
SHED = (
    'This process is too busy to make its calls in time. Some are denied with the source "overload". Make fewer calls '
    "at once."
)


@dataclass(eq=False)
class OpenJob:
    """A block of schedule() that has not ended."""

    owner: object
    """Its thread or task."""
    turn: Decision | None = None


class Process:
    """The state of a client in one process. A child must not use the connections and locks of its parent."""

    def __init__(self, remote: Remote, fallback: Fallback) -> None:
        self.remote, self.fallback, self.queues = remote, fallback, WaitQueues()
        self.id = os.urandom(12).hex()
        self.keeper = Keeper(remote, self.queues.wake)
        self.jobs: set[OpenJob] = set()
        # By event loop and policy: the calls of the current tick.
        self.batches: dict[tuple[object, str, str], list[Any]] = {}
        # For tasks. They start threads only when used. Busy keys and settlements have their own, so that a flood
        # delays no other call.
        self.callers, self.busy_callers, self.settlers = Callers(), Callers(), Callers()
        self.busy_keys = BusyKeys()


class Client:
    """Calls a Tidegate service, from any thread. During an outage, the policy's `onStoreFailure` decides."""

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: str | None = None,
        ssl: SSLContext | None = None,
        timeout: float = 0.25,
        on_service_failure: OnFailure | None = None,
        expected_clients: int = 1,
    ) -> None:
        """Connects at the first call. Create one client for the application, before or after a fork."""
        urls = [url] if isinstance(url, str) else list(url)
        if not urls or not all(re.fullmatch(r"https?://[^?#@\s]+", one) for one in urls):
            raise ValueError('url must be a URL such as "http://127.0.0.1:8080" without a user, or a list of them')
        placeholder = r"^(\$(\{.+\}|\(.+\)|[A-Z\d]+_[A-Z\d_]{3,})|\{\{.+\}\})$|\$[{(][A-Z][A-Z\d_]{2,}(:[-?].*)?[})]"
        if re.search(placeholder, token or ""):
            raise ValueError('token has a placeholder such as ${NAME}; pass the token itself, as in os.environ["NAME"]')
        if token is not None and not re.fullmatch("[!-~]+", token):
            raise ValueError("token must be printable ASCII without spaces; check for a trailing newline")
        if not 0 < timeout <= 60:
            raise ValueError(f"timeout must be above 0 and at most 60 seconds, got {timeout!r}")
        if on_service_failure not in (None, *get_args(OnFailure)):
            raise ValueError(f"on_service_failure must be one of {get_args(OnFailure)}, got {on_service_failure!r}")
        if expected_clients < 1:
            raise ValueError(f"expected_clients must be at least 1, got {expected_clients!r}")
        self._create: Callable[[], Process] = lambda: Process(
            Remote(urls, token, ssl, timeout), Fallback(on_service_failure, expected_clients)
        )
        self._processes: dict[int, Process] = {}
        # For the middlewares: two clients with the same URLs share their counts, and each warning is logged once.
        self._urls = frozenset(one.rstrip("/") for one in urls)
        self._logged_warnings: set[str] = set()

    def check(
        self, policy: Requests, key: Key | None = None, *, id: str | None = None, **fields: Unpack[Fields]
    ) -> Decision:
        """Takes the cost if the request is allowed. A repetition with the same id is charged once."""
        return self._decide("check", build_body(policy, key, fields) | present(id=id))

    def peek(self, policy: str, key: Key, **fields: Unpack[Fields]) -> Decision:
        """Returns the decision of a check, and takes nothing."""
        return self._decide("peek", build_body(policy, key, fields))

    def reserve(
        self, policy: Requests, key: Key | None = None, *, ttl: float | None = None, **fields: Unpack[Fields]
    ) -> AbstractContextManager[Decision]:
        """Takes an estimate and permits if the request is allowed, and settles them when the block ends."""
        body = build_body(policy, key, fields) | present(ttl=duration(ttl))
        return self._holding(lambda: self._decide("reserve", body))

    def schedule(
        self,
        policy: Requests,
        key: Key | None = None,
        *,
        max_wait: float = math.inf,
        ttl: float | None = None,
        **fields: Unpack[Fields],
    ) -> AbstractContextManager[Decision]:
        """Like reserve(), but waits for a turn. It is denied if no wait of up to `max_wait` helps."""
        body = build_body(policy, key, fields) | present(ttl=duration(ttl))

        def abandon(turn: Decision) -> None:
            # Not in the background: a forked worker that is terminated waits for no thread, and skips atexit.
            self.settle(turn, 0)

        def wait() -> Decision:
            # Unlike an Event, it is safe if a signal handler calls close().
            wakes: queue.SimpleQueue[None] = queue.SimpleQueue()
            with closing(self._find_turn(body, max_wait, wake=lambda: wakes.put(None), abandon=abandon)) as steps:
                while not isinstance(step := advance(steps), Decision):
                    pause(step, wakes)
            return step

        @contextmanager
        def run() -> Iterator[Decision]:
            with self._open_job(threading.get_ident()) as job, self._holding(wait) as job.turn:
                yield job.turn

        return run()

    def settle(self, reservation: Decision, used: Cost | list[Cost | None] | None = None) -> Settlement:
        """Replaces the estimate by `used`, and releases the permits. For a list, `used` may have one cost for each."""
        for cost in used if isinstance(used, list) else [used]:
            validate_cost("used", cost or 0)
        try:
            held = reservation._held.pop()
        except IndexError:
            return Settlement(settled=False)
        if callable(held):
            held(used)
            return Settlement(settled=True)
        try:
            return self._own.keeper.settle(held, present(used=used))
        except TidegateError:
            # The end of the with block can still release the permits.
            reservation._held.append(held)
            raise

    def extend(self, reservation: Decision) -> bool:
        """Restarts the ttl, which the client also does by itself. False if the reservation is not held any more."""
        return any(callable(held) or self._own.keeper.extend(held) for held in reservation._held)

    def usage(self, policy: str, key: Key, **choice: Unpack[Choice]) -> Usage:
        """Returns the true counts of a key, or raises UnavailableError."""
        return read_usage(self._own.remote.call("usage", build_body(policy, key, choice))[1]["result"])

    def usage_all(self, requests: Sequence[CheckRequest]) -> list[Usage]:
        """Returns the usage of any number of keys."""
        bodies = [build_body(requests[at : at + MAX_LIST], None, {}) for at in range(0, len(requests), MAX_LIST)]
        return [read_usage(one) for body in bodies for one in self._own.remote.call("usage", body)[1]["result"]]

    def refund(self, policy: str, key: Key, *, id: str | None = None, **fields: Unpack[Fields]) -> Decision:
        """Returns the units that were taken last. In an outage, "local" changes the client's own count."""
        body = build_body(policy, key, fields) | present(id=id)
        try:
            return read_decision(self._own.remote.call("refund", body)[1])
        except UnavailableError as error:
            return self._change_fallback("refund", body, error)

    def reset(
        self, policy: str, key: Key, *, limit: str | None = None, previous: bool = False, **choice: Unpack[Choice]
    ) -> None:
        """Clears the counts of a key, releases its permits and ends its block. In an outage, see refund().

        With the id of a `limit`, it clears nothing else, and fails in an outage. `previous` also clears the total
        that keepPrevious keeps.
        """
        body = build_body(policy, key, choice) | present(limit=limit, previous=previous or None)
        if limit is not None:
            self._change_key("reset", body)
            return
        try:
            self._change_key("reset", body)
        except UnavailableError as error:
            self._change_fallback("reset", body, error)
        else:
            # Otherwise the count of one outage would come back in the next.
            self._own.fallback.change(self._own.remote.catalog, "reset", body, is_outage=False)

    def block(self, policy: str, key: Key, seconds: float | str, **choice: Unpack[Choice]) -> None:
        """Denies a key on all nodes. `seconds` may be the text of a Retry-After, which blocks for a day at most."""
        self._change_key("block", build_body(policy, key, choice) | {"duration": duration(seconds)})

    def unblock(self, policy: str, key: Key, **choice: Unpack[Choice]) -> None:
        """Ends the block of a key, and keeps its counts. Raises TidegateError if an override blocks the key."""
        self._change_key("unblock", build_body(policy, key, choice))

    def ping(self) -> None:
        """Raises TidegateError unless an endpoint answers."""
        self._own.remote.send([])

    def close(self, timeout: float = 5) -> None:
        """Ends the jobs that wait with a TidegateError, and gives those that run `timeout` seconds to end.

        Then it releases the permits of the rest, sends pending settlements a last time, and closes the connections.
        """
        self._close(timeout, threading.get_ident())

    def _close(self, timeout: float, caller: object) -> None:
        own, end = self._own, time.monotonic() + timeout
        own.queues.close()
        # A job of the caller, which may be a signal handler, cannot end meanwhile. It settles later.
        while jobs := [job for job in own.jobs.copy() if job.owner != caller]:
            # A job that waits needs a moment to return its reservation, also with a timeout of 0.
            if time.monotonic() >= end + (0 if all(job.turn is not None for job in jobs) else 1):
                break
            time.sleep(CLOSE_POLL_SECONDS)
        for job in jobs:
            if job.turn:
                own.keeper.warn(CUT_SHORT)
                self.settle(job.turn)
        own.keeper.close()
        own.remote.close()

    @contextmanager
    def _open_job(self, owner: object) -> Iterator[OpenJob]:
        self._own.jobs.add(job := OpenJob(owner))
        try:
            yield job
        finally:
            self._own.jobs.discard(job)

    @property
    def _own(self) -> Process:
        """Created at the first call, so after a fork and after gevent's patches."""
        if (pid := os.getpid()) not in self._processes:
            created = self._create()
            created.remote.catalog = next(
                (one.remote.catalog for one in reversed(self._processes.copy().values())), None
            )
            self._processes.setdefault(pid, created)
        return self._processes[pid]

    def _change_fallback(self, method: str, body: Json, error: UnavailableError) -> Decision:
        own = self._own
        if isinstance(error, OverloadError):
            raise error
        if (decision := own.fallback.change(own.remote.catalog, method, body, is_outage=True)) is None:
            raise error
        return decision

    def _change_key(self, method: str, body: Json) -> None:
        self._own.remote.call(method, body)
        if re.search(r"\*|^(\d+\.){3}\d+/\d+$", body["key"]):
            self._own.keeper.warn(EXACT_KEY)

    def _decide(self, method: str, body: Json, sent: Callable[[], tuple[str, Json]] | None = None) -> Decision:
        """If the call was part of a batch, `sent` returns its answer or raises its error."""
        own = self._own
        try:
            url, answer = sent() if sent else own.remote.call(method, body)
        except UnavailableError as error:
            if is_overload := isinstance(error, OverloadError):
                own.keeper.warn(SHED)
            return own.fallback.decide(own.remote.catalog, method, body, is_overload)
        decision = read_decision(answer)
        if answer["result"].get("ttlMs"):
            decision._held.append(own.keeper.keep(url, answer["result"]))
        return decision

    def _guard(self, body: Json) -> Decision:
        """The call of a middleware. A caller whose plan does not exist is neither locked out nor unlimited."""
        if not self._lacks_plan(body):
            try:
                return self._decide("guard", body)
            except TidegateError:
                # The answer may have brought the catalog.
                if not self._lacks_plan(body):
                    raise
        self._own.keeper.warn(f"Using the default limits of policy {body['policy']} for an unknown plan.")
        return self._decide("guard", present(**body | {"plan": None}))

    def _lacks_plan(self, body: Json) -> bool:
        if "plan" not in body or not (catalog := self._own.remote.catalog):
            return False
        policy = catalog["policies"].get(body["policy"]) or catalog["policies"].get(catalog.get("defaultPolicy"))
        return policy is not None and body["plan"] not in policy.get("plans", {})

    def _may_await_permit(self, body: Json) -> bool:
        """Also true if the catalog lacks the limits of the request."""
        if "limits" in body or not (catalog := self._own.remote.catalog):
            return True
        plans = catalog["limits"].get(body["policy"]) or catalog["limits"].get(catalog.get("defaultPolicy"), {})
        limits = plans.get(body.get("plan", ""))
        return limits is None or any(map(has_permits, limits))

    def _settle_later(self, decision: Decision, used: int | None = None) -> None:
        """Makes no call, and waits for nothing."""
        with suppress(IndexError):
            held = decision._held.pop()
            held(used) if callable(held) else self._own.keeper.hand_over(held, present(used=used))

    @contextmanager
    def _holding(self, take: Callable[[], Decision]) -> Iterator[Decision]:
        reservation = take()
        try:
            yield reservation
        finally:
            self.settle(reservation)

    def _find_turn(
        self, body: Json, max_wait: float, *, wake: Callable[[], object], abandon: Callable[[Decision], object]
    ) -> Steps:
        return Job(
            client_id=self._own.id,
            body=body,
            max_wait=max_wait,
            waiter=Waiter([queue_name(request) for request in requests_in(body)], wake),
            queues=self._own.queues,
            decide=self._decide,
            abandon=abandon,
        ).find_turn()


def pause(seconds: float, wakes: "queue.SimpleQueue[None]") -> None:
    """Sleeps in short steps. An exception from another thread, such as Dramatiq's time limit, arrives between them."""
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        with suppress(queue.Empty):
            wakes.get(timeout=min(left, MAX_SLEEP_SECONDS))
            break
    while not wakes.empty():
        wakes.get()


def advance(steps: Steps) -> float | Decision:
    try:
        return next(steps)
    except StopIteration as end:
        decision: Decision = end.value
        return decision


def duration(seconds: float | str | None) -> str | None:
    return seconds if seconds is None or isinstance(seconds, str) else f"{max(round(seconds * 1000), 0)}ms"
