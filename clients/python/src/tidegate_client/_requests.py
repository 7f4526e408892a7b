"""The arguments of calls, and the JSON bodies that are built from them.

The client validates keys and costs itself, so that an outage hides no mistake.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Literal, Required, TypedDict
from uuid import UUID

from ._errors import TidegateError

MAX_UNITS = 999_999_999_999_999
MAX_LIST_LENGTH = 256
MAX_KEY_LENGTH = 65_536
BILLING_DAY = re.compile(r"[1-9]|((0[1-9]|1[0-2])-)?(0[1-9]|[12][0-9]|3[01])")

KEY_FIELDS = ("policy", "key", "plan", "limits", "billingDay")
"""The fields of a request that choose its key and its limits."""

Json = dict[str, Any]
OnFailure = Literal["allow", "deny", "local", "share"]
Key = str | UUID
"""Identifies a caller. A UUID is the same key as its string."""
Cost = int | dict[str, int]
"""Units for every limit, or an amount for each unit, such as {"tokens": 1200}."""
Used = Cost | list[Cost | None] | None
"""The actual cost of a reservation, or one for each request of its list. None keeps the estimate."""
Limits = Sequence[Mapping[str, Any]]
"""Limits as in the service's file, such as [{"algorithm": "token-bucket", "capacity": 100, "refill": "10/s"}]."""


class Choice(TypedDict, total=False):
    """A replacement for the policy's default limits. It needs the permission `choose`."""

    plan: str | None
    limits: Limits | None
    billing_day: int | str | None
    """The day on which monthly and yearly windows start: 1 to 31, or with a month, such as "03-15"."""


class Fields(Choice, total=False):
    """The optional fields of a request."""

    cost: Cost


class CheckRequest(Fields):
    """A request in a list."""

    policy: Required[str]
    key: Required[Key]


Requests = str | Sequence[CheckRequest]
"""The name of a policy, or a list of requests that are allowed or denied together."""


def build_body(policy: Requests, key: Key | None, fields: Mapping[str, Any]) -> Json:
    """Return the body for the arguments of a call, whose first is either a policy or a list of requests.

    A list becomes {"requests": [...]}.
    """
    if isinstance(policy, str):
        return _build_request(policy, key, fields)

    requests = policy
    has_arguments_outside_list = key is not None or bool(fields)
    if not 0 < len(requests) <= MAX_LIST_LENGTH or has_arguments_outside_list:
        raise TidegateError(f"requests must be 1 to {MAX_LIST_LENGTH}, each with its own key and fields")
    return {"requests": [build_body(request["policy"], request["key"], _fields_of(request)) for request in requests]}


def requests_in(body: Json) -> list[Json]:
    """Return the requests of a body, whether it has one or a list."""
    return list(body["requests"]) if "requests" in body else [body]


def cost_of(request: Json) -> Cost:
    """Return the cost of a request, which is 1 by default."""
    cost: Cost = request.get("cost", 1)
    return cost


def used_by(used: Used, index: int) -> Cost | None:
    """Return the actual cost of the request at this position of a list."""
    if not isinstance(used, list):
        return used
    return used[index] if index < len(used) else None


def hash_choice(request: Json) -> int:
    """Return a number that stands for the plan, the limits and the billing day that a request has chosen."""
    return hash((request.get("plan"), repr(request.get("limits")), request.get("billingDay")))


def without_none(**fields: object) -> Json:
    """Return the fields that have a value."""
    return {name: value for name, value in fields.items() if value is not None}


def format_duration(seconds: float | str | None) -> str | None:
    """Write seconds as the service expects them, such as "1500ms". Strings and None pass through."""
    if seconds is None or isinstance(seconds, str):
        return seconds
    return f"{max(round(seconds * 1000), 0)}ms"


def validate_cost(name: str, cost: Cost) -> None:
    """Raise TidegateError unless all amounts are in range. `name` is the argument's name in the message."""
    amounts = cost.values() if isinstance(cost, dict) else [cost]
    for amount in amounts:
        # isinstance() would accept True.
        if type(amount) is not int or not 0 <= amount <= MAX_UNITS:
            raise TidegateError(f"{name} must be a whole number from 0 to {MAX_UNITS}, got {amount!r}")


def _build_request(policy: str, key: Key | None, fields: Mapping[str, Any]) -> Json:
    if unknown := fields.keys() - Fields.__optional_keys__:
        raise TidegateError(f"a request may have cost, plan, limits and billing_day, got {sorted(unknown)}")
    if isinstance(key, UUID):
        key = str(key)
    _validate_key(key)

    request: Json = {"policy": policy, "key": key}
    return request | _build_fields(fields) if fields else request


def _build_fields(fields: Mapping[str, Any]) -> Json:
    validate_cost("cost", fields.get("cost", 1))
    body = without_none(**fields)

    if (day := body.pop("billing_day", None)) is not None:
        if not BILLING_DAY.fullmatch(str(day)):
            raise TidegateError(f'billing_day must be from 1 to 31, or a month and a day such as "03-15", got {day!r}')
        body["billingDay"] = day
    return body


def _fields_of(request: CheckRequest) -> Json:
    return {name: value for name, value in request.items() if name not in ("policy", "key")}


def _validate_key(key: object) -> None:
    if not isinstance(key, str):
        raise TidegateError(f"key must be a string, got {type(key).__name__}")

    # The service counts UTF-16 code units.
    length = len(key.encode("utf-16-le", "surrogatepass")) // 2
    if not 0 < length <= MAX_KEY_LENGTH:
        raise TidegateError(f"key must have 1 to {MAX_KEY_LENGTH} characters, got {length}")
