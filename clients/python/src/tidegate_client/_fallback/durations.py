"""Reads durations as the service's file writes them. Parsing is lenient, because only the service validates them."""

import re

DAY_MS = 86_400_000
# A unit is recognised by its first letters: "mil" is milliseconds, "mo" months, and any other "m" minutes. Months and
# years have their shortest length.
MS_BY_UNIT = {
    "ms": 1,
    "mil": 1,
    "mo": 28 * DAY_MS,
    "s": 1000,
    "m": 60_000,
    "h": 3_600_000,
    "d": DAY_MS,
    "w": 7 * DAY_MS,
    "y": 365 * DAY_MS,
}
UNITS_LONGEST_FIRST = sorted(MS_BY_UNIT, key=len, reverse=True)
DURATION_TERM = re.compile(rf"(?P<count>[\d.]*)(?P<unit>{'|'.join(UNITS_LONGEST_FIRST)})[a-z]*")


def parse_duration_ms(duration: str | float) -> float:
    """Parse a duration such as "1h30m" or "minute". A number is in milliseconds already."""
    if not isinstance(duration, str):
        return duration
    terms = DURATION_TERM.finditer(normalize(duration))
    return sum(float(term["count"] or 1) * MS_BY_UNIT[term["unit"]] for term in terms)


def normalize(string: str) -> str:
    """Remove the spaces and the separators of thousands."""
    return re.sub(r"[\s,_]", "", string.lower())
