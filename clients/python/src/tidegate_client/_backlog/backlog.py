"""The units that the client still owes the service: signed sums, by key and by the time at which they were served.

clients/README.md has the rules, which all clients follow.
"""

import json
import math
import os
import threading
import time
from collections import OrderedDict
from dataclasses import dataclass, replace
from typing import Self

from .._requests import KEY_FIELDS, Json, without_none
from .amounts import Amounts

SLOTS_SECONDS = (1, 60, 900, 86_400)
"""Units are added up within slots of time, which are aligned with the clock so that none spans two periods of a quota.
If the backlog is full, it changes to the next longer slot."""

MAX_BYTES = 32 * 2**20
SUM_BYTES = 500
UNIT_BYTES = 100

MAX_REPORT_SUMS = 256
MAX_REPORT_BYTES = 400_000


@dataclass(frozen=True, slots=True)
class Sum:
    """Units of one key."""

    request: str
    """JSON of the fields that choose its key and its limits, and of `reset`."""
    amounts: Amounts
    served_at: float
    """On the wall clock, which goes on while a process is suspended."""
    id: str | None = None
    """The id under which the service may know the same call."""

    @classmethod
    def of(cls, request: Json, amounts: Amounts, id: str | None = None, *, is_reset: bool = False) -> Self:
        """Return units that are served now. A refund may stand for a reset."""
        fields = {name: request[name] for name in KEY_FIELDS if name in request}
        return cls(json.dumps(fields | without_none(reset=is_reset or None)), amounts, time.time(), id)

    @property
    def size(self) -> int:
        """Its memory in bytes, which also bounds its JSON."""
        return SUM_BYTES + len(self.request) + 12 * len(self.id or "") + UNIT_BYTES * len(self.amounts.cost_by_unit)

    def to_json(self) -> Json:
        age_ms = max(round(1000 * (time.time() - self.served_at)), 0)
        amounts = without_none(cost=self.amounts.cost, costByUnit=self.amounts.cost_by_unit)
        return {**json.loads(self.request), **amounts, **without_none(id=self.id, ageMs=age_ms)}


@dataclass(eq=False)
class Report:
    """Sums that no longer change, so that they can be sent again under the same id."""

    id: str
    sums: list[Sum]
    doubtful_since: float = math.inf
    """When it was first sent without an answer, so that the service may have counted it."""

    def to_json(self) -> Json:
        """Return the body of the call `report`, with the ages as of now."""
        return {"id": self.id, "sums": [owed.to_json() for owed in self.sums]}


class Backlog:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._sums: OrderedDict[tuple[object, ...], Sum] = OrderedDict()
        self._size = 0
        self._slot_index = 0
        self._report: Report | None = None

    @property
    def is_empty(self) -> bool:
        with self._lock:
            return self._report is None and not self._sums

    def add(self, owed: Sum) -> bool:
        """Return False if there was no room for the units."""
        with self._lock:
            while owed.amounts and not self._insert(owed, MAX_BYTES):
                if self._slot_index == len(SLOTS_SECONDS) - 1:
                    return False
                self._lengthen_slots()
            return True

    def next_report(self) -> Report | None:
        """Return the oldest sums. The result is the same until it is removed."""
        with self._lock:
            if self._report is None and self._sums:
                self._report = Report(os.urandom(12).hex(), self._take_oldest())
            return self._report

    def remove(self, report: Report) -> None:
        with self._lock:
            if self._report is report:
                self._report = None

    def clear(self) -> None:
        with self._lock:
            self._sums.clear()
            self._size = self._slot_index = 0
            self._report = None

    def _take_oldest(self) -> list[Sum]:
        taken: list[Sum] = []
        size = 0
        while self._sums and len(taken) < MAX_REPORT_SUMS:
            size += next(iter(self._sums.values())).size
            if taken and size > MAX_REPORT_BYTES:
                break
            taken.append(self._sums.popitem(last=False)[1])
            self._size -= taken[-1].size

        if not self._sums:
            self._size = self._slot_index = 0
        return taken

    def _insert(self, owed: Sum, max_size: float) -> bool:
        # Refunds stay apart, because they need a permission of their own. A repeated call with an id counts once.
        slot = owed.id or owed.served_at // SLOTS_SECONDS[self._slot_index]
        name = (slot, owed.amounts.is_refund, owed.request)

        earlier = self._sums.get(name)
        if earlier is None:
            if self._size + owed.size > max_size:
                return False
            self._sums[name] = owed
            self._size += owed.size
        elif not owed.id:
            self._sums[name] = replace(earlier, amounts=earlier.amounts + owed.amounts)
            # The service refunds no more than it has, so a refund moves behind the units that it may concern.
            if owed.amounts.is_refund:
                self._sums.move_to_end(name)
        return True

    def _lengthen_slots(self) -> None:
        sums, self._sums = self._sums, OrderedDict()
        self._size = 0
        self._slot_index += 1
        for owed in sums.values():
            self._insert(owed, math.inf)
