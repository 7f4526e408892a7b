"""Decides without the service, by the `onStoreFailure` of each policy."""

import math
import threading
import time
from dataclasses import dataclass, replace
from itertools import chain, repeat

from ._decision import MAX_UNITS, Cost, Decision, Json, OnFailure, TidegateError, requests_in

SLOTS = 65_536
RETRY_SECONDS = 1.0
WAIT_UNITS = ("days", 86400), ("hours", 3600), ("minutes", 60), ("seconds", 1)
PROBLEM_TYPES = "https://iana.org/assignments/http-problem-types#"


@dataclass
class Bucket:
    """The count of one limit, for the keys with one hash."""

    used: float = 0
    at: float = 0

    def refill(self, per_second: float) -> None:
        now = time.monotonic()
        self.used, self.at = max(0, self.used - (now - self.at) * per_second), now


class Fallback:
    def __init__(self, mode: OnFailure | None, clients: int) -> None:
        self._mode = mode
        self._clients = clients
        self._buckets: dict[tuple[str, str, int], Bucket] = {}
        self._lock = threading.RLock()

    def decide(self, catalog: Json | None, method: str, body: Json, is_overload: bool) -> Decision:
        """Decides a request or a list, all or nothing."""
        parts: list[Decision] = []

        def settle(used: Cost | list[Cost | None] | None) -> None:
            with self._lock:
                each = chain(used, repeat(None)) if isinstance(used, list) else repeat(used)
                for part, own in zip(parts, each, strict=False):
                    while part._held:
                        part._held.pop()(own)

        with self._lock:
            try:
                parts.extend(self._decide(catalog, method, one, is_overload) for one in requests_in(body))
            except TidegateError:
                settle(0)
                raise
            decision = min(parts, key=strictness)
            if method == "peek" or not decision.allowed:
                settle(0)
        held = [settle] if any(part._held for part in parts) else []
        return replace(decision, parts=list(parts) if "requests" in body else [], _held=held)

    def _decide(self, catalog: Json | None, method: str, request: Json, is_overload: bool) -> Decision:
        name, policy, limits = find_policy(catalog, request) if catalog else ("", {}, [])
        mode = "deny" if is_overload else self._mode or policy.get("onStoreFailure", "allow")
        cost = request.get("cost", 1)
        # Only the service can read the limits of a request.
        known = [] if "limits" in request else limits
        allowed = Decision(
            allowed=True,
            policy=name or request["policy"],
            key=request["key"],
            source="fail-open",
            limit_name="unlimited",
            limit=MAX_UNITS,
            remaining=MAX_UNITS,
            retry_after=0,
        )
        if policy.get("shadow") or cost == 0 or (known and not any(amount_of(cost, limit) for limit in known)):
            return allowed
        for limit in known:
            if amount_of(cost, limit) > limit["limit"]:
                whole = replace(allowed, limit_name=limit["name"], limit=limit["limit"], remaining=limit["limit"])
                return deny(whole, None)
        if mode == "deny":
            source = "overload" if is_overload else "fail-closed"
            return deny(replace(allowed, source=source, remaining=0), RETRY_SECONDS)
        if mode == "local" and limits:
            return self._count(replace(allowed, source="fallback"), name, limits, cost, method)
        return allowed

    def _count(self, base: Decision, policy: str, limits: list[Json], cost: Cost, method: str) -> Decision:
        decisions, charges = [], []
        for limit in limits:
            size, amount = max(1, limit["limit"] // self._clients), amount_of(cost, limit)
            rate = size * 1000 / limit["windowMs"]
            slot = 0 if limit["algorithm"] == "fair-share" else hash(base.key) % SLOTS
            bucket = self._buckets.setdefault((policy, limit["name"], slot), Bucket())
            bucket.refill(rate)
            left = max(0, math.floor(size - bucket.used))
            own = replace(base, limit_name=limit["name"], limit=size, remaining=left)
            if amount > left:
                own = replace(own, only_held=has_permits(limit) and amount <= size)
                decisions.append(deny(own, RETRY_SECONDS if amount > size else (bucket.used + amount - size) / rate))
            elif method == "check" and has_permits(limit):
                decisions.append(own)
            else:
                decisions.append(replace(own, remaining=left - amount))
                charges.append((limit, bucket, amount, size))

        def settle(used: Cost | None) -> None:
            for limit, bucket, amount, size in charges:
                true = used.get(limit.get("unit", "")) if isinstance(used, dict) else used
                true = 0 if has_permits(limit) else amount if true is None else true
                bucket.used = min(max(0, bucket.used + true - amount), 2 * size)

        decision = min(decisions, key=strictness)
        if not decision.allowed:
            return decision
        for _, bucket, amount, _ in charges:
            bucket.used += amount
        return replace(decision, _held=[settle])


def strictness(decision: Decision) -> tuple[float, int]:
    return -(math.inf if decision.retry_after is None else decision.retry_after), decision.remaining


def find_policy(catalog: Json, request: Json) -> tuple[str, Json, list[Json]]:
    """Returns the name of the policy that decides, its settings, and its limits that are not soft."""
    name = request["policy"] if request["policy"] in catalog["policies"] else catalog.get("defaultPolicy")
    if name is None:
        raise TidegateError(f"policy must be one of {list(catalog['policies'])}, got {request['policy']!r}")
    limits = catalog["limits"][name].get(request.get("plan", ""))
    if limits is None:
        raise TidegateError(f"plan must be a plan of policy {name}, got {request['plan']!r}")
    # A misspelt unit would count nothing. An unknown unit alone is no mistake: its limit may have been removed.
    units = {limit["unit"] for limit in limits if "unit" in limit}
    if isinstance(cost := request.get("cost"), dict) and "limits" not in request and units - cost.keys():
        known = {limit.get("unit") for plan in catalog["limits"][name].values() for limit in plan}
        if unknown := cost.keys() - known:
            raise TidegateError(f"cost must be given in {sorted(units)}, got {sorted(unknown)}")
    return name, catalog["policies"][name], [limit for limit in limits if not limit["soft"]]


def amount_of(cost: Cost, limit: Json) -> int:
    if isinstance(cost, dict):
        return cost.get(limit["unit"], 0) if "unit" in limit else 1
    return cost


def has_permits(limit: Json) -> bool:
    return bool(limit["algorithm"] == "concurrency")


def retry_advice(wait: float) -> str:
    """Rounds a long wait up to minutes, hours or days."""
    seconds = math.ceil(wait)
    waits = (f"{math.ceil(seconds / size)} {unit}" for unit, size in WAIT_UNITS if seconds >= 2 * size)
    return f"Try again in {next(waits, '1 second')}."


def deny(decision: Decision, wait: float | None) -> Decision:
    """Returns a denial with the headers and the body that the service would write."""
    problem: Json = {
        "type": PROBLEM_TYPES + "quota-exceeded",
        "title": "Request cannot be satisfied as assigned quota has been exceeded",
        "status": 429,
        "detail": "This request is larger than the rate limit allows. Retrying will not help.",
        "violated-policies": [decision.limit_name],
    }
    if wait is None:
        return replace(decision, allowed=False, retry_after=None, headers={"X-Should-Retry": "false"}, problem=problem)
    seconds = max(1, math.ceil(wait))
    again = retry_advice(wait)
    problem["detail"] = f"Too many requests. {again}"
    if decision.source in ("fail-closed", "overload"):
        problem = {
            "type": PROBLEM_TYPES + "temporary-reduced-capacity",
            "title": "Request cannot be satisfied due to temporary server capacity constraints",
            "status": 503,
            "detail": f"The rate limiter is temporarily unavailable. {again}",
        }
    return replace(decision, allowed=False, retry_after=wait, headers={"Retry-After": str(seconds)}, problem=problem)
