"""The service's reply to a job: a decision, and hints about when the job and those behind it should call."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from .._requests import Json
from .._results import Decision


class Room(NamedTuple):
    """The capacity that the limits of a request have left, right after they have allowed a job."""

    jobs: int
    """How many more requests with the same cost fit."""
    gap: float
    """The seconds that a leaky bucket keeps between two of them."""


class Pace(NamedTuple):
    """At most `units` pass a limit in every `seconds`. Both are 0 if the pace is unknown."""

    units: int = 0
    seconds: float = 0


UNKNOWN_PACE = Pace()


@dataclass(frozen=True)
class Reply:
    """A decision with its hints. Those of the fallback have no hints."""

    decision: Decision
    sent_at: float
    """When the call was sent, by the monotonic clock."""
    min_pause: float = 0
    """After a denial: the seconds for which the job must leave the key to an older job of another process."""
    pace: Pace = UNKNOWN_PACE
    """After a denial: the pace of the limit that denied the job."""
    rooms: Sequence[Room] = ()
    """If the job is allowed: the room for each of its requests."""


def parse_reply(decision: Decision, sent_at: float, result: Json) -> Reply:
    """Add the hints in the service's `result` to its decision."""
    return Reply(
        decision,
        sent_at,
        min_pause=result.get("restMs", 0) / 1000,
        pace=Pace(units=result.get("stepUnits", 0), seconds=result.get("stepUs", 0) / 1e6),
        rooms=[Room(jobs=room["jobs"], gap=room["gapUs"] / 1e6) for room in result.get("room", ())],
    )
