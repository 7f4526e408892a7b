"""Predicts the turns of the later jobs in a wait queue from the denial of the first one.

For example, the first job's turn is in one second, and the limit frees a unit every two seconds. If each job costs one
unit, the third job's turn is in five seconds.
"""

from dataclasses import dataclass

from .reply import Pace
from .waiter import QueueName, Waiter


@dataclass
class Forecast:
    """Counts the jobs of a queue in order. Instants are readings of the monotonic clock."""

    first_turn: float
    first_units: float
    pace: Pace
    units_ahead: dict[tuple[QueueName, ...], float]
    """The units of the jobs counted so far, by all their keys. A job with other keys may be held up elsewhere."""

    def turn_of(self, waiter: Waiter, units: float) -> float:
        """Return the earliest start of a job that follows those counted so far."""
        # At its turn, there is room for the first job. A job that is cheaper needs that much less to be freed.
        cheaper_by = max(self.first_units - units, 0)
        units_to_free = max(self.units_ahead.get(waiter.queue_names, 0) - cheaper_by, 0)
        return self.first_turn + self.pace.seconds * (units_to_free // max(self.pace.units, 1))

    def add(self, waiter: Waiter, units: float) -> None:
        """Count a job that stays in the queue."""
        self.units_ahead[waiter.queue_names] = self.units_ahead.get(waiter.queue_names, 0) + units
