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
        window_ms = read_duration(period) * size / int(units)
    else:
        window_ms = read_duration(limit.get("window") or limit.get("ttl") or limit["per"])
    if not (size > 0 and window_ms > 0):
        raise ValueError(limit)
    name = f"{limit['algorithm']}-{window_ms:.0f}{limit.get('unit', '')}"
    return {"name": name} | limit | {"limit": size, "windowMs": window_ms}


def read_duration(value: str | float) -> float:
    if not isinstance(value, str):
        return value
    return sum(float(count or 1) * UNIT_MS[unit] for count, unit in DURATION_PART.findall(plain(value)))


def plain(text: str) -> str:
    return re.sub(r"[\s,_]", "", text.lower())
