"""The checks that the fallback has allowed under their caller's id, so that a retry counts only once.

The service gets the units of an outage without their calls, so only this client can recognise such a retry.
"""

import time
from collections import OrderedDict
from dataclasses import dataclass

from .._requests import Json, cost_of, hash_choice, requests_in
from .._results import Decision

MAX_BYTES = 32 * 2**20
REQUEST_BYTES = 1_000
"""The memory of an answer for each of its requests, without the key."""


@dataclass(frozen=True, kw_only=True, slots=True)
class OwnAnswer:
    """An allowed check of the fallback."""

    decision: Decision
    is_owed: bool
    """Whether the backlog has got its units. It does not get them if the service may have run the check."""
    ends_at: float
    """On the monotonic clock."""

    @property
    def size(self) -> int:
        return sum(REQUEST_BYTES + 4 * len(part.key) for part in self.decision.parts or [self.decision] if part)


class OwnAnswers:
    """If it is full, the oldest answers go first. The caller must hold a lock."""

    def __init__(self) -> None:
        self._by_call: OrderedDict[int, OwnAnswer] = OrderedDict()
        self._size = 0

    def find(self, body: Json) -> OwnAnswer | None:
        answer = self._by_call.get(_hash_call(body)) if self._by_call and "id" in body else None
        return answer if answer and time.monotonic() < answer.ends_at else None

    def add(self, body: Json, answer: OwnAnswer) -> None:
        call = _hash_call(body)
        if replaced := self._by_call.pop(call, None):
            self._size -= replaced.size
        self._by_call[call] = answer
        self._size += answer.size

        now = time.monotonic()
        while self._by_call and (self._size > MAX_BYTES or next(iter(self._by_call.values())).ends_at <= now):
            self._size -= self._by_call.popitem(last=False)[1].size


def _hash_call(body: Json) -> int:
    return hash((repr(body["id"]), *map(_hash_request, requests_in(body))))


def _hash_request(request: Json) -> int:
    cost = cost_of(request)
    amounts = frozenset(cost.items()) if isinstance(cost, dict) else cost
    return hash((request["policy"], request["key"], amounts, hash_choice(request)))
