"""The units of a sliding window or log, by the time at which they return. Times are in seconds."""

import math
from dataclasses import dataclass, field
from typing import Self

SPANS_PER_WINDOW = 20
"""Sets the precision: a unit returns up to this part of the window early."""


@dataclass(slots=True)
class _Span:
    returns_at: float
    units: float


@dataclass(slots=True)
class Spans:
    """The earliest span comes first."""

    total: float = 0
    _list: list[_Span] = field(default_factory=list)

    @classmethod
    def spread(cls, units: float, start: float, end: float) -> Self:
        """Create spans whose units return evenly between two times."""
        spans = cls()
        step = (end - start) / SPANS_PER_WINDOW
        for part in range(1, SPANS_PER_WINDOW):
            spans.set_total(math.floor(units * part / SPANS_PER_WINDOW), start + step * part, window=0)
        spans.set_total(units, end, window=0)
        return spans

    def set_total(self, total: float, returns_at: float, window: float) -> None:
        """Add units that return at the given time, or remove the newest ones."""
        change = total - self.total
        self.total = total

        while change < 0 and self._list:
            removed = min(-change, self._list[-1].units)
            self._list[-1].units -= removed
            change += removed
            if self._list[-1].units == 0:
                self._list.pop()
        if change <= 0:
            return

        # The first spans stay apart, so that a small limit is exact.
        if len(self._list) >= SPANS_PER_WINDOW and returns_at - self._list[-1].returns_at < window / SPANS_PER_WINDOW:
            self._list[-1].units += change
        else:
            self._list.append(_Span(returns_at, change))

    def drop_returned(self, now: float) -> None:
        """Remove the units that have returned by now."""
        while self._list and self._list[0].returns_at <= now:
            self.total -= self._list.pop(0).units
        if not self._list:
            self.total = 0

    def returned_at(self, units: float) -> float | None:
        """Return the time by which so many units will have returned, or None if there are fewer."""
        for span in self._list:
            units -= span.units
            if units <= 0:
                return span.returns_at
        return None
