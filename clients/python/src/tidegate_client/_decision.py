"""The results and errors of calls."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal

Cost = int | dict[str, int]
"""Units for every limit, or an amount for each unit, such as {"tokens": 1200}."""
Outcome = Literal["success", "overload", "other"]
OnFailure = Literal["allow", "deny", "local"]
Json = dict[str, Any]

MAX_UNITS = 999_999_999_999_999


class TidegateError(Exception):
    """A mistake, such as an unknown policy, a wrong argument or a missing right. Nothing was admitted."""


class UnavailableError(TidegateError):
    """No address has answered a ping."""


@dataclass(frozen=True, kw_only=True)
class Decision:
    """Whether a request may proceed. Its numbers belong to the most restrictive limit; times are in seconds."""

    allowed: bool
    key: str
    source: str
    """Who answered. "fail-open", "fail-closed" and "fallback" are the answers of a policy during an outage."""
    limit_name: str
    limit: int
    remaining: int
    retry_after: float | None
    """None if no wait helps."""
    delay: float = 0
    """Time that an admitted request must wait, in the queue of a leaky bucket."""
    headers: dict[str, str] = field(default_factory=dict)
    problem: Json | None = None
    """The body of a denial, with its HTTP status."""
    _held: list[tuple[str, Json] | Callable[[Cost | None], None]] = field(default_factory=list, repr=False)
    """Until it is settled: the address and the body of a reservation, or the function that settles it in memory."""

    def __bool__(self) -> bool:
        return self.allowed


def read_decision(url: str, answer: Json) -> Decision:
    result = answer["result"]
    return Decision(
        allowed=result["allowed"],
        key=result["key"],
        source=result["source"],
        limit_name=result["limitName"],
        limit=result["limit"],
        remaining=result["remaining"],
        retry_after=None if result["retryAfterMs"] is None else result["retryAfterMs"] / 1000,
        delay=result["delayMs"] / 1000,
        headers=answer["headers"],
        problem=answer.get("denial"),
        _held=[(url, {name: result[name] for name in ("id", "requests", "ttlMs")})] if result.get("ttlMs") else [],
    )


def validate_cost(name: str, cost: Cost) -> None:
    for amount in cost.values() if isinstance(cost, dict) else [cost]:
        if type(amount) is not int or not 0 <= amount <= MAX_UNITS:
            raise TidegateError(f"{name} must be a whole number from 0 to {MAX_UNITS}, got {amount!r}")


def validate_key(key: object) -> None:
    if not isinstance(key, str):
        raise TidegateError(f"key must be a string, got {type(key).__name__}")
    if not 0 < (length := len(key.encode("utf-16-le", "surrogatepass")) // 2) <= 65_536:
        raise TidegateError(f"key must have 1 to 65536 characters, got {length}")
