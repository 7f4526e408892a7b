"""Links a decision to its hold: the units and permits that the service or the fallback keeps until it is settled."""

from concurrent.futures import Future
from dataclasses import dataclass, field, replace

from .._fallback.local_hold import LocalHold
from .._results import Decision
from .service_hold import ServiceHold

Hold = ServiceHold | LocalHold


@dataclass
class HoldSlot:
    """The mutable state of a reservation. It needs no lock, so the garbage collector may settle."""

    _holds: list[Hold] = field(default_factory=list)
    """One hold at most. It is a list because pop() is atomic."""
    async_settlement: Future[None] | None = None
    """Set while the settlement of an asyncio task is in flight. It is done when that has ended."""

    def peek(self) -> Hold | None:
        """Return the hold, or None if it was taken."""
        return next(iter(self._holds), None)

    def take(self) -> Hold | None:
        """Remove and return the hold. If several threads settle at once, only one of them gets it."""
        try:
            return self._holds.pop()
        except IndexError:
            return None

    def put(self, hold: Hold) -> None:
        """Fill the empty slot, when the reservation is granted, or after its settlement was rejected."""
        self._holds.append(hold)


def with_hold(decision: Decision, hold: Hold) -> Decision:
    """Return a copy of a decision that can be settled."""
    return replace(decision, _handle=HoldSlot([hold]))


def slot_of(decision: Decision) -> HoldSlot:
    """Return the slot of a reservation, or an empty slot for a decision that never had a hold."""
    return decision._handle if isinstance(decision._handle, HoldSlot) else HoldSlot()


def has_hold(decision: Decision) -> bool:
    """Return whether a decision still needs a settlement."""
    return decision._handle is not None and slot_of(decision).peek() is not None
