"""The requests, results and errors of calls."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache
from typing import Any, Literal, Required, TypedDict, TypeVar
from uuid import UUID

Key = str | UUID
"""Identifies a caller. A UUID is the same key as its text."""
Cost = int | dict[str, int]
"""Units for every limit, or an amount for each unit, such as {"tokens": 1200}."""
OnFailure = Literal["allow", "deny", "local", "share"]
Json = dict[str, Any]
Result = TypeVar("Result", "Decision", "Crossing", "LimitStatus", "LimitUsage", "Usage")

Limits = Sequence[Mapping[str, Any]]
"""Limits as in the service's file, such as [{"algorithm": "token-bucket", "capacity": 100, "refill": "10/s"}]."""

MAX_UNITS = 999_999_999_999_999
MAX_LIST = 256
DATE_TYPES = datetime, datetime | None


class Choice(TypedDict, total=False):
    """Replaces the policy's own limits. It needs the permission `choose`."""

    plan: str | None
    limits: Limits | None


class Fields(Choice, total=False):
    cost: Cost


class CheckRequest(Fields):
    """A request in a list."""

    policy: Required[str]
    key: Required[Key]


class TidegateError(Exception):
    """A mistake, such as an unknown policy, a wrong argument or a missing permission. Nothing was allowed."""


class UnavailableError(TidegateError):
    """The service has not answered a call that no policy can answer, such as `usage` or `ping`."""


@dataclass(frozen=True)
class Crossing:
    """A threshold that a call has reached; 0.8 is 80 %."""

    policy: str
    key: str
    limit_name: str
    threshold: float
    limit: int
    used: int
    period_start: datetime
    period_end: datetime


@dataclass(frozen=True, kw_only=True)
class LimitStatus:
    name: str
    unit: str | None = None
    limit: int
    remaining: int
    reset_after: float


@dataclass(frozen=True, kw_only=True)
class LimitUsage:
    name: str
    unit: str | None = None
    limit: int
    remaining: int
    granted: int | None = None
    """The part of `limit` that comes from grants."""
    used: int
    held: int
    """Units of open reservations, and permits. They may come back."""
    available_at: datetime | None = None
    """If `used` has reached the limit: when it has room for one unit again."""
    reset_at: datetime | None = None
    """If `used` is above 0: when the whole limit is available again."""
    period_start: datetime | None = None
    period_end: datetime | None = None
    previous: int | None = None
    """The total of the period before, if the window has `keepPrevious`."""


@dataclass(frozen=True, kw_only=True)
class Usage:
    policy: str
    key: str
    plan: str | None = None
    blocked: bool
    blocked_until: datetime | None = None
    """None if the key is not blocked, or blocked for good."""
    source: str
    limits: list[LimitUsage]


@dataclass(frozen=True, kw_only=True)
class Settlement:
    settled: bool
    """False if nothing was held any more, or if it is pending."""
    pending: bool = False
    """Whether it is sent again in the background."""
    crossed: list[Crossing] = field(default_factory=list)

    def __bool__(self) -> bool:
        return self.settled


@dataclass(frozen=True)
class Room:
    """What the limits of a request have left, right after they have allowed a job."""

    jobs: int
    """How many more requests with the same cost fit."""
    gap: float
    """The seconds that a leaky bucket keeps between two of them."""


@dataclass(frozen=True, kw_only=True)
class Decision:
    """Whether a request may proceed. Its numbers belong to the most restrictive limit; times are in seconds."""

    allowed: bool
    policy: str
    key: str
    source: str
    """Who answered. "fail-open", "fail-closed" and "fallback" are the answers of a policy during an outage."""
    limit_name: str
    limit: int
    remaining: int
    retry_after: float | None
    """None if no wait helps."""
    reset_after: float | None = None
    """Time until the limit is unused again. None if the service has not answered."""
    next_unit_after: float | None = None
    """If an allowed request leaves nothing of a sliding window or log: the time until its next unit."""
    soft: bool = False
    """Whether the request was allowed above a soft limit."""
    near_limit: bool = False
    shadow: bool = False
    """Whether only shadow mode allowed the request."""
    delay: float = 0
    """Time that an allowed request must wait, in the queue of a leaky bucket."""
    headers: dict[str, str] = field(default_factory=dict)
    problem: Json | None = None
    """The body of a denial, with its HTTP status."""
    only_held: bool = False
    """Whether a denied request lacks only permits or reserved units. `retry_after` is then a hint."""
    crossed: list[Crossing] = field(default_factory=list)
    parts: list["Decision | None"] = field(default_factory=list)
    """For a list: the decision of each request. After a denial, the others may be None."""
    limits: list[LimitStatus] = field(default_factory=list)
    """For a peek: every limit."""
    plan: str | None = None
    override: str | None = None
    """For a peek: the plan that applies, and with the permission `read`, the key or pattern of the override."""
    estimated: bool = False
    """For a peek: whether the numbers lack units that nodes have allowed on credit."""
    _held: list[Any] = field(default_factory=list, repr=False)
    """Until it is settled: the Held of the service, or the function that settles it in memory."""
    _rest: float = field(default=0, repr=False)
    """The least pause of a job that waits behind an older one."""
    _step: tuple[int, float] = field(default=(0, 0), repr=False)
    """After a denied job, its limit lets at most so many units pass in so many seconds. Zeros if that is unknown."""
    _room: list[Room] = field(default_factory=list, repr=False)
    """For an allowed job: one for each request. Empty if the service has not reported it."""
    _settling: list[Any] = field(default_factory=list, repr=False)
    """The futures of AsyncClient.settle()."""

    def __bool__(self) -> bool:
        return self.allowed


def read_decision(answer: Json) -> Decision:
    result = answer["result"]
    return read(
        Decision,
        result,
        headers=answer.get("headers", {}),
        problem=answer.get("denial"),
        _rest=result.get("restMs", 0) / 1000,
        _step=(result.get("stepUnits", 0), result.get("stepUs", 0) / 1e6),
        _room=[Room(one["jobs"], one["gapUs"] / 1e6) for one in result.get("room", ())],
        crossed=read_crossed(result),
        parts=[part and read_decision({"result": part}) for part in result.get("parts", ())],
        limits=[read(LimitStatus, one) for one in result.get("limits", ())],
    )


def denied_index(denial: Decision) -> int:
    """Returns the index of the request that a denial describes."""
    names = [None if part is None else (part.policy, part.key) for part in denial.parts]
    name = denial.policy, denial.key
    return names.index(name) if name in names else 0


def read_crossed(result: Json) -> list[Crossing]:
    return [read(Crossing, one) for one in result.get("crossed", ())]


def read_usage(result: Json) -> Usage:
    return read(Usage, result, limits=[read(LimitUsage, one) for one in result["limits"]])


def read(kind: type[Result], source: Json, **values: Any) -> Result:
    """Adds the fields that `kind` declares to `values`. For example, `delayMs` becomes `delay`, in seconds."""
    for name, value in source.items():
        if declared := kind.__dataclass_fields__.get(python_name(name)):
            if value and name.endswith("Ms"):
                value /= 1000
            elif value and declared.type in DATE_TYPES:
                value = datetime.fromisoformat(value)
            values.setdefault(declared.name, value)
    return kind(**values)


@lru_cache
def python_name(name: str) -> str:
    return re.sub("([A-Z])", r"_\1", name.removesuffix("Ms")).lower()


def present(**fields: object) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def build_body(policy: str | Sequence[CheckRequest], key: Key | None, fields: Mapping[str, Any]) -> Json:
    """Returns the body of a request or a list. The client tests it itself, so that an outage hides no mistake."""
    if not isinstance(policy, str):
        if not 0 < len(policy) <= MAX_LIST or key is not None or fields:
            raise TidegateError(f"requests must be 1 to {MAX_LIST}, each with its own key and fields")
        rests = [{name: value for name, value in one.items() if name not in ("policy", "key")} for one in policy]
        return {"requests": [build_body(one["policy"], one["key"], rests[at]) for at, one in enumerate(policy)]}
    if unknown := fields.keys() - Fields.__optional_keys__:
        raise TidegateError(f"a request may have cost, plan and limits, got {sorted(unknown)}")
    if isinstance(key, UUID):
        key = str(key)
    validate_key(key)
    validate_cost("cost", fields.get("cost", 1))
    return present(policy=policy, key=key, **fields)


def requests_in(body: Json) -> list[Json]:
    return list(body.get("requests", [body]))


def validate_cost(name: str, cost: Cost) -> None:
    for amount in cost.values() if isinstance(cost, dict) else [cost]:
        if type(amount) is not int or not 0 <= amount <= MAX_UNITS:
            raise TidegateError(f"{name} must be a whole number from 0 to {MAX_UNITS}, got {amount!r}")


def validate_key(key: object) -> None:
    if not isinstance(key, str):
        raise TidegateError(f"key must be a string, got {type(key).__name__}")
    if not 0 < (length := len(key.encode("utf-16-le", "surrogatepass")) // 2) <= 65_536:
        raise TidegateError(f"key must have 1 to 65536 characters, got {length}")
