"""Reads the `limits` of a request for the fallback. Only the service validates them."""

import re

from ._decision import Json

DAY_MS = 86_400_000
UNIT_MS = {"ms": 1, "mil": 1, "mo": 28 * DAY_MS, "s": 1000, "m": 60_000, "h": 3_600_000}
UNIT_MS |= {"d": DAY_MS, "w": 7 * DAY_MS, "y": 365 * DAY_MS}
DURATION_PART = re.compile(rf"([\d.]*)({'|'.join(UNIT_MS)})[a-z]*")


def read_own_limits(request: Json) -> list[Json] | None:
    """Returns those that are not soft, as in the catalog. None if there are none, or if one cannot be read."""
    try:
        return [read_limit(limit) for limit in request["limits"] if not limit.get("soft")]
    except (ArithmeticError, AttributeError, KeyError, TypeError, ValueError):
        return None


def read_limit(limit: Json) -> Json:
    size = int(limit["queue"] + 1 if "queue" in limit else limit.get("capacity") or limit["limit"])
    if rate := limit.get("refill") or limit.get("rate"):
        units, period = re.split("/|per", plain(rate))
        period_ms = read_duration(period)
        window_ms = period_ms * size / int(units)
    else:
        window_ms = period_ms = read_duration(limit.get("window") or limit.get("ttl") or limit["per"])
    if not (size >= 0 and window_ms > 0):
        raise ValueError(limit)
    name = limit.get("name") or f"{limit.get('unit', '')}/{format_period(limit, period_ms)}"
    return limit | {"name": name, "limit": size, "windowMs": window_ms, "isAdHoc": True}


def format_period(limit: Json, ms: float) -> str:
    """Returns the period as the service writes it in the id of a limit."""
    for word in limit["algorithm"], limit.get("per"):
        if word in ("concurrency", "month", "year"):
            return str(word)
    unit = next((unit for unit in "dhms" if ms % UNIT_MS[unit] == 0), "ms")
    return f"{ms / UNIT_MS[unit]:.0f}{unit}"


def read_duration(value: str | float) -> float:
    if not isinstance(value, str):
        return value
    return sum(float(count or 1) * UNIT_MS[unit] for count, unit in DURATION_PART.findall(plain(value)))


def plain(text: str) -> str:
    return re.sub(r"[\s,_]", "", text.lower())
