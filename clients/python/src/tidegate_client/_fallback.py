"""Decides without the service, by the `onStoreFailure` of each policy."""

import math
import threading
import time
from dataclasses import replace
from itertools import chain, repeat

from ._buckets import Buckets
from ._decision import MAX_UNITS, Cost, Decision, Json, OnFailure, TidegateError, requests_in
from ._own_limits import read_own_limits

RETRY_SECONDS = 1.0
WAIT_UNITS = ("days", 86400), ("hours", 3600), ("minutes", 60), ("seconds", 1)
PROBLEM_TYPES = "https://iana.org/assignments/http-problem-types#"


class Fallback:
    def __init__(self, mode: OnFailure | None, clients: int) -> None:
        self._mode = mode
        self._clients = clients
        self._buckets = Buckets()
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
            self._buckets.make_room()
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

    def change(self, catalog: Json | None, method: str, request: Json, is_outage: bool) -> Decision | None:
        """Refunds or resets the client's own count. In place of the service, only "local" can; else returns None."""
        if not catalog:
            return None
        try:
            name, policy, limits = find_policy(catalog, request)
        except TidegateError:
            return None
        mode = self._mode or policy.get("onStoreFailure", "allow")
        if not limits or (is_outage and mode != "local"):
            return None
        with self._lock:
            if method == "refund":
                return replace(self._count(request | {"policy": name}, mode, limits, method), _held=[])
            for limit in chain(limits, *catalog["limits"][name].values()):
                self._buckets.remove(name, request["key"], limit)
        return allow(name, request["key"], "fallback")

    def _decide(self, catalog: Json | None, method: str, request: Json, is_overload: bool) -> Decision:
        name, policy, limits = find_policy(catalog, request) if catalog else ("", {}, [])
        mode = self._mode or policy.get("onStoreFailure", "allow")
        cost = request.get("cost", 1)
        # Only the service can validate the limits of a request.
        known = [] if "limits" in request else limits
        allowed = allow(name or request["policy"], request["key"], "fail-open")
        if policy.get("shadow") or cost == 0 or (known and not any(amount_of(cost, limit) for limit in known)):
            return allowed
        if is_overload:
            return deny(replace(allowed, source="overload", remaining=0), RETRY_SECONDS)
        # Any cost passes, since the key may have an override or a grant that the catalog lacks.
        if mode == "allow":
            return allowed
        for limit in known:
            if amount_of(cost, limit) > limit["limit"]:
                whole = replace(allowed, limit_name=limit["name"], limit=limit["limit"], remaining=limit["limit"])
                return deny(whole, None)
        if mode == "deny":
            return deny(replace(allowed, source="fail-closed", remaining=0), RETRY_SECONDS)
        if mode in ("local", "share") and limits:
            return self._count(request | {"policy": name}, mode, limits, method)
        return allowed

    def _count(self, request: Json, mode: str, limits: list[Json], method: str) -> Decision:
        base, clients = allow(request["policy"], request["key"], "fallback"), self._clients if mode == "share" else 1
        decisions, charges = [], []
        for limit in limits:
            size, amount = max(1, limit["limit"] // clients), amount_of(request.get("cost", 1), limit)
            if limit["limit"] == 0:
                own = replace(base, limit_name=limit["name"], limit=0, remaining=0)
                decisions.append(deny(own, None) if amount and method != "refund" else base)
                continue
            bucket, has_room = self._buckets.find(base.policy, base.key, limit)
            bucket.refill(limit, limit["limit"] / clients)
            if method == "refund":
                if not bucket.is_shared and not has_permits(limit):
                    bucket.used = max(0, bucket.used - amount)
                amount = 0
            # A cost above the share passes when the share is full, and leaves a debt.
            needed, left = min(amount, size), max(0, math.floor(size - bucket.used))
            own = replace(base, limit_name=limit["name"], limit=size, remaining=left)
            if amount > limit["limit"]:
                decisions.append(deny(own, None))
            elif needed and not has_room:
                decisions.append(deny(replace(own, remaining=0), RETRY_SECONDS))
            elif needed > left and has_permits(limit):
                decisions.append(deny(replace(own, only_held=True), RETRY_SECONDS))
            elif needed > left:
                wait = bucket.returned_at(bucket.used + needed - size) - time.monotonic()
                decisions.append(deny(own, max(wait, 0.001)))
            elif method == "check" and has_permits(limit):
                decisions.append(own)
            else:
                decisions.append(replace(own, remaining=left - needed))
                charges.append((limit, bucket, amount, size))

        def settle(used: Cost | None) -> None:
            for limit, bucket, amount, size in charges:
                true = used.get(limit.get("unit", "")) if isinstance(used, dict) else used
                true = 0 if has_permits(limit) else amount if true is None else true
                bucket.used = min(max(0, bucket.used + true - amount), size + limit["limit"])

        decision = min(decisions, key=strictness)
        if not decision.allowed:
            return decision
        for _, bucket, amount, _ in charges:
            bucket.used += amount
        return replace(decision, _held=[settle])


def allow(policy: str, key: str, source: str) -> Decision:
    return Decision(
        allowed=True,
        policy=policy,
        key=key,
        source=source,
        limit_name="unlimited",
        limit=MAX_UNITS,
        remaining=MAX_UNITS,
        retry_after=0,
    )


def strictness(decision: Decision) -> tuple[float, int]:
    return -(math.inf if decision.retry_after is None else decision.retry_after), decision.remaining


def find_policy(catalog: Json, request: Json) -> tuple[str, Json, list[Json]]:
    """Returns the name of the policy that decides, its settings, and the request's limits that are not soft."""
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
    own = read_own_limits(request)
    return name, catalog["policies"][name], [limit for limit in limits if not limit["soft"]] if own is None else own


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
