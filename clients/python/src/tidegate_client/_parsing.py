"""Converts the JSON of the service into the dataclasses that the client returns.

Fields are matched by name: `limitName` fills `limit_name`, and `delayMs` fills `delay`, in seconds. A field that is
annotated as a datetime is parsed from ISO 8601. Unknown fields are ignored, since the service may be newer.
"""

import re
from collections.abc import Callable
from dataclasses import fields
from datetime import datetime
from typing import Any

from ._requests import Json
from ._results import ClosedPeriod, Crossing, Decision, LimitStatus, LimitUsage, Usage

DATETIME_TYPES = datetime, datetime | None

Reader = tuple[str, Callable[[Any], object] | None]
"""The name of a dataclass's field, and the function that converts its value, if it needs one."""


def parse_decision(answer: Json, handle: object = None) -> Decision:
    """Parse the answer to a call: its `result`, and the `headers` and the `denial` for an HTTP response."""
    result = answer["result"]
    return _parse(
        Decision,
        result,
        headers=answer.get("headers", {}),
        problem=answer.get("denial"),
        crossed=parse_crossings(result),
        parts=[parse_decision({"result": part}) if part else None for part in result.get("parts", ())],
        limits=[_parse(LimitStatus, status) for status in result.get("limits", ())],
        _handle=handle,
    )


def parse_crossings(result: Json) -> list[Crossing]:
    """Parse the thresholds that a decision or a settlement has reached."""
    return [_parse(Crossing, crossing) for crossing in result.get("crossed", ())]


def parse_usage(result: Json) -> Usage:
    """Parse the usage of one key."""
    return _parse(
        Usage,
        result,
        limits=[_parse(LimitUsage, limit) for limit in result["limits"]],
        closed_periods=[_parse(ClosedPeriod, period) for period in result.get("closedPeriods", ())],
    )


def _parse[Result: (ClosedPeriod, Decision, Crossing, LimitStatus, LimitUsage, Usage)](
    cls: type[Result], source: Json, **values: Any
) -> Result:
    """Build a dataclass from `values`, and take its other fields from `source`."""
    readers = READERS[cls]
    parsed: Json = {}
    for json_name, value in source.items():
        if json_name in readers:
            name, convert = readers[json_name]
            parsed[name] = convert(value) if convert and value else value
    return cls(**parsed | values)


def _build_readers(cls: type[Any]) -> dict[str, Reader]:
    """Return the readers of a dataclass's fields, by the names that they may have in JSON."""
    readers: dict[str, Reader] = {}
    for field in fields(cls):
        json_name = re.sub("_([a-z])", lambda match: match[1].upper(), field.name)
        readers[json_name] = field.name, datetime.fromisoformat if field.type in DATETIME_TYPES else None
        readers[f"{json_name}Ms"] = field.name, lambda ms: ms / 1000
    return readers


READERS = {cls: _build_readers(cls) for cls in (ClosedPeriod, Decision, Crossing, LimitStatus, LimitUsage, Usage)}
