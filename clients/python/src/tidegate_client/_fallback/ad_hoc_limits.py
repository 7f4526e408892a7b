"""Converts the `limits` that a request brings into the form of the catalog, so that the fallback can count them.

They are written as in the service's file: {"algorithm": "token-bucket", "capacity": 100, "refill": "10/s"} becomes a
limit of 100 in a window of 10 seconds. Parsing is lenient, because only the service validates them.
"""

import re
from typing import cast

from .._catalog import Limit
from .._requests import Json
from .durations import MS_BY_UNIT, normalize, parse_duration_ms

# Nothing has validated the limits, so any field may be missing or have the wrong type.
MALFORMED_LIMIT_ERRORS = (ArithmeticError, AttributeError, KeyError, TypeError, ValueError)


def parse_ad_hoc_limits(request: Json) -> list[Limit] | None:
    """Return the limits that are not soft. Return None if the request brings none, or if one cannot be parsed."""
    if "limits" not in request:
        return None
    try:
        return [_parse_limit(written) for written in request["limits"] if not written.get("soft")]
    except MALFORMED_LIMIT_ERRORS:
        return None


def _parse_limit(written: Json) -> Limit:
    # The period is the duration as it was written. The window is the time in which the whole limit returns.
    size = _size_of(written)
    if rate := written.get("refill") or written.get("rate"):
        units, period = re.split("/|per", normalize(rate))
        period_ms = parse_duration_ms(period)
        window_ms = period_ms * size / int(units)
    else:
        period_ms = parse_duration_ms(written.get("window") or written.get("ttl") or written["per"])
        window_ms = period_ms
    if not (size >= 0 and window_ms > 0):
        raise ValueError(written)

    name = written.get("name") or f"{written.get('unit', '')}/{_format_period(written, period_ms)}"
    return cast(Limit, written | {"name": name, "limit": size, "windowMs": window_ms, "isAdHoc": True})


def _size_of(written: Json) -> int:
    if "queue" in written:
        # A leaky bucket lets one request pass while the others queue.
        return int(written["queue"] + 1)
    return int(written.get("capacity") or written["limit"])


def _format_period(written: Json, period_ms: float) -> str:
    """Return the period as the service writes it in the id of a limit."""
    if written["algorithm"] == "concurrency":
        return "concurrency"
    if written.get("per") in ("month", "year"):
        return str(written["per"])

    for unit in "d", "h", "m", "s":
        if period_ms % MS_BY_UNIT[unit] == 0:
            return f"{period_ms / MS_BY_UNIT[unit]:.0f}{unit}"
    return f"{period_ms:.0f}ms"
