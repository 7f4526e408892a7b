"""Sends a call to the first endpoint that is available."""

import json
import logging
import threading
import weakref
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from http.client import HTTPException
from ssl import SSLContext
from time import monotonic

from ._busy_keys import BusyKeys, name_of
from ._call_queue import MAX_MIDDLEWARE_SECONDS, MAX_QUEUE_SECONDS, OVERLOADED, CallQueue, OverloadError
from ._circuit import Circuit
from ._connections import Connections, Deadline, NotSentError
from ._decision import Json, TidegateError, UnavailableError

MAX_BYTES = 500_000
CALL_FAILURES = (NotSentError, HTTPException, OSError, ValueError)
BATCH = '{"ready":true,"timeoutMs":%d,"catalogVersion":%s,"calls":[%s]}'
UNAVAILABLE = (
    "The Tidegate service at %s is unavailable (%s). Unless another endpoint answers, limits are not enforced as "
    "configured. Check that the service is running, and check the client's url, token and timeout."
)
REJECTED = (
    "The Tidegate service at %s rejects the client (%s). Unless another endpoint answers, every call fails. Check the "
    "client's token or certificate."
)

log = logging.getLogger("tidegate_client")

# The service would reject the whole batch for an infinite number, and that would open the circuit.
to_json = json.JSONEncoder(allow_nan=False, separators=(",", ":")).encode

queued = threading.local()
"""`since` is set if the next call of this thread has already waited for the thread."""


class RejectedError(NotSentError):
    """The endpoint has rejected the credentials."""


def encode_call(method: str, body: Json) -> str:
    try:
        encoded = to_json({"method": method, "body": body})
    except (TypeError, ValueError) as error:
        raise TidegateError(f"a call must have only plain values and finite numbers: {error}") from None
    if len(encoded) > MAX_BYTES:
        raise TidegateError(f"a call must have at most {MAX_BYTES} bytes in JSON, got {len(encoded)}")
    return encoded


def require_result(answer: Json) -> Json:
    if problem := answer.get("problem"):
        raise (UnavailableError if problem["status"] >= 500 else TidegateError)(problem["detail"])
    return answer


class Endpoint:
    """One endpoint behind its circuit breaker."""

    def __init__(self, url: str, connections: Connections, timeout: float, probe: Callable[["Endpoint"], None]) -> None:
        self.url = url
        self.connections = connections
        self.is_new = True
        self.answered_at = 0.0
        self.last_failure: str | None = None

        # The probing thread has only weak references, so a client that is dropped without close() is still collected.
        weak_self, weak_probe = weakref.ref(self), weakref.WeakMethod(probe)

        def probe_if_alive() -> None:
            endpoint, send_probe = weak_self(), weak_probe()
            if endpoint and send_probe:
                send_probe(endpoint)

        self.circuit = Circuit(timeout, probe_if_alive)
        weakref.finalize(self, self.circuit.stop)

    def succeeded(self) -> None:
        self.is_new = False
        self.answered_at = monotonic()
        self.last_failure = None

        has_closed = self.circuit.succeeded()
        if has_closed:
            log.info("The Tidegate service at %s is available again.", self.url)

    def failed(self, reason: str, sent_at: float) -> bool:
        """Returns whether this opens the circuit. If its very first call fails, the endpoint is probably wrong."""
        was_new = self.is_new
        self.is_new = False
        self.last_failure = reason
        return self.circuit.failed(sent_at, opens_at_once=was_new)


class Remote:
    def __init__(self, urls: list[str], token: str | None, ssl: SSLContext | None, timeout: float) -> None:
        self.catalog: Json | None = None
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        urls = [url.rstrip("/") for url in urls]
        self._endpoints = [Endpoint(url, Connections(url, headers, ssl), timeout, self._probe) for url in urls]
        self._quiet_queue, self._busy_queue, self._busy_keys = CallQueue(), CallQueue(), BusyKeys()
        self._timeout = timeout
        self._answered_at = self._failed_at = self._crowded_at = 0.0
        self._rejection = ""

    def call(self, method: str, body: Json, first: str = "") -> tuple[str, Json]:
        """Returns the endpoint that answered, and its answer."""
        calls = [encode_call(method, body)]
        is_busy = self._busy_keys.enter(name := None if first else name_of(body))
        try:
            url, (answer,) = self.send(calls, first, is_busy, method)
        finally:
            self._busy_keys.leave(name)
        return url, require_result(answer)

    def send(
        self, calls: list[str], first: str = "", is_busy: bool = False, method: str = ""
    ) -> tuple[str, list[Json]]:
        """`first` is for a settlement or an extension: the endpoint that granted the reservation."""
        started = vars(queued).pop("since", None) or monotonic()
        data = self._encode_batch(calls)
        queue = self._busy_queue if is_busy else self._quiet_queue
        give_up_at = started + max(MAX_MIDDLEWARE_SECONDS if method == "guard" else MAX_QUEUE_SECONDS, self._timeout)
        # A settlement does not wait, because a flood would then keep permits from returning.
        with nullcontext() if first else queue.take(len(calls) or 1, started, give_up_at, self._is_failing):
            waited = 0 if first else monotonic() - started
            if waited > self._timeout / 10 or not queue.has_free_turn():
                self._crowded_at = monotonic()
            # The wait counts towards the timeout only if a call ahead has failed since the last answer.
            silent_since = max(started, self._answered_at)
            if not (is_behind_failure := self._failed_at > silent_since):
                silent_since = monotonic()
            is_stalled = monotonic() >= silent_since + self._timeout
            for endpoint in sorted(self._endpoints, key=lambda one: one.url != first):
                # Neither a flood that has made the service fail, nor the rest of a batch in a stall, may pass.
                if (is_busy or is_stalled) and is_behind_failure and self._is_in_burst(endpoint, started):
                    raise OverloadError(OVERLOADED)
                if not self._allow_call(endpoint):
                    continue
                end = silent_since + max(self._timeout, 1 if endpoint.is_new else 0)
                if end <= monotonic() and self._failed_at > silent_since:
                    break
                sent_at = monotonic()
                try:
                    deadline = partial(self._move_deadline, endpoint, end, started, give_up_at)
                    answers = self._post(endpoint, data, len(calls), deadline)
                except CALL_FAILURES as error:
                    if isinstance(error.__cause__ or error, TimeoutError) and self._is_in_burst(endpoint, started):
                        if is_silent := monotonic() >= endpoint.answered_at + self._timeout:
                            self._failed_at = monotonic()
                        if is_busy or not is_silent:
                            raise OverloadError(OVERLOADED) from None
                    self._failed_at = monotonic()
                    self._fail(endpoint, error, sent_at)
                    if calls and not isinstance(error, NotSentError):
                        break
                else:
                    endpoint.succeeded()
                    self._answered_at = monotonic()
                    return endpoint.url, answers
        # Without policies, the fallback would allow everybody for ever.
        if self._rejection and self.catalog is None:
            raise TidegateError(self._rejection)
        reasons = "; ".join(f"{one.url}: {one.last_failure}" for one in self._endpoints if one.last_failure)
        raise UnavailableError(f"the service is unavailable ({reasons})")

    def close(self) -> None:
        for endpoint in self._endpoints:
            endpoint.circuit.stop()
            endpoint.connections.close()

    def _encode_batch(self, calls: list[str]) -> str:
        version = to_json(self.catalog["version"] if self.catalog else "")
        return BATCH % (round(self._timeout * 1000), version, ",".join(calls))

    def _allow_call(self, endpoint: Endpoint) -> bool:
        """Returns whether a call may go to the endpoint now."""
        if not endpoint.circuit.is_open:
            return True

        # A call is never risked as a probe if another endpoint can decide it.
        if any(not other.circuit.is_open for other in self._endpoints if other is not endpoint):
            return False
        return endpoint.circuit.claim_overdue_probe()

    def _probe(self, endpoint: Endpoint) -> None:
        """Sends an empty batch. Like any answer, its answer closes the circuit and brings the policies."""
        sent_at = monotonic()
        try:
            self._post(endpoint, self._encode_batch([]), 0, lambda: sent_at + self._timeout)
        except CALL_FAILURES as error:
            self._fail(endpoint, error, sent_at)
        else:
            endpoint.succeeded()
            self._answered_at = monotonic()

    def _is_failing(self) -> bool:
        return self._failed_at > self._answered_at

    def _is_in_burst(self, endpoint: Endpoint, started: float) -> bool:
        """Whether calls have waited, and the endpoint has answered, since a call started."""
        return min(self._crowded_at, endpoint.answered_at) > started

    def _move_deadline(self, endpoint: Endpoint, end: float, started: float, give_up_at: float) -> float:
        """A late call gets more time while others of its burst are answered."""
        if not self._is_in_burst(endpoint, started):
            return end
        return max(end, min(endpoint.answered_at, give_up_at) + self._timeout)

    def _fail(self, endpoint: Endpoint, error: Exception, sent_at: float) -> None:
        if is_mistake := isinstance(error, RejectedError) and self.catalog is None:
            self._rejection = REJECTED % (endpoint.url, error)

        has_opened = endpoint.failed(str(error), sent_at)
        if has_opened:
            log.warning(REJECTED if is_mistake else UNAVAILABLE, endpoint.url, error)

    def _post(self, endpoint: Endpoint, data: str, count: int, end: Deadline) -> list[Json]:
        status, text = endpoint.connections.post(data.encode(), end, self._timeout / 2)
        reply = json.loads(text) if text.startswith(b"{") else {}
        if status == 200 and isinstance(answers := reply.get("answers"), list) and len(answers) == count:
            self.catalog = reply.get("catalog", self.catalog)
            return answers
        message = f"HTTP {status}: {reply.get('detail', 'the response is not from Tidegate')}"
        raise (RejectedError if status == 401 else ValueError)(message)
