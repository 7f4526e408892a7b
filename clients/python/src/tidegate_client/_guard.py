"""The part of a middleware that is the same for each framework."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from inspect import iscoroutinefunction
from typing import Generic, Required, TypedDict, TypeVar

from ._address import address_key
from ._decision import Cost, Decision, Json

R = TypeVar("R")


class Options(TypedDict, Generic[R], total=False):
    """Functions receive the request: an ASGI scope, a WSGI environ, or FastAPI's Request."""

    policy: Required[str]
    key: Callable[[R], str | None]
    """Default, also for None: the client's address."""
    cost: Cost | Callable[[R], Cost]
    plan: Callable[[R], str | None]
    skip: Callable[[R], bool]
    trust_proxy: int
    """Number of proxies that append to X-Forwarded-For. Set it only if clients cannot reach the server directly."""
    ipv6_prefix: int


@dataclass(kw_only=True)
class Guard(Generic[R]):
    policy: str
    key: Callable[[R], str | None] = lambda _: None
    cost: Cost | Callable[[R], Cost] = 1
    plan: Callable[[R], str | None] = lambda _: None
    skip: Callable[[R], bool] = lambda _: False
    trust_proxy: int = 0
    ipv6_prefix: int = 64

    def __post_init__(self) -> None:
        for name, least, most in ("trust_proxy", 0, 16), ("ipv6_prefix", 32, 128):
            if type(value := getattr(self, name)) is not int or not least <= value <= most:
                raise ValueError(f"{name} must be a whole number from {least} to {most}, got {value!r}")
        for name in "key", "cost", "plan", "skip":
            # A coroutine is true, so an async `skip` would skip every request.
            if iscoroutinefunction(value := getattr(self, name)) or not (callable(value) or name == "cost"):
                raise TypeError(f"{name} must be a function of the request that is not async, got {value!r}")

    def fields(self, request: R, peer: str, forwarded_for: str) -> Json:
        if (key := self.key(request)) is None:
            # Each proxy appends its peer. The client may have written the entries before these.
            trusted = forwarded_for.split(",")[-self.trust_proxy :]
            key = address_key(trusted[0] if self.trust_proxy and forwarded_for else peer, self.ipv6_prefix)
        cost = self.cost(request) if callable(self.cost) else self.cost
        return {"policy": self.policy, "key": key, "cost": cost, "plan": self.plan(request)}


def validate_client(client: object, kind: type) -> None:
    if not isinstance(client, kind):
        raise TypeError(f"client must be a tidegate_client.{kind.__name__} here, got {type(client).__name__}")


def denial_of(decision: Decision) -> tuple[int, dict[str, str], bytes]:
    assert decision.problem is not None
    body = json.dumps(decision.problem, separators=(",", ":")).encode()
    own = {"Content-Type": "application/problem+json", "Content-Length": str(len(body)), "Cache-Control": "no-store"}
    return decision.problem["status"], decision.headers | own, body
