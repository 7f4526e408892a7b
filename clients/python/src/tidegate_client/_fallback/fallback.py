"""Decides without the service, by the `onStoreFailure` of each policy in the catalog.

"allow" and "deny" need no count. "local" counts the whole limit in this process, and "share" counts the limit divided
by the expected number of clients.
"""

import threading
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain

from .._catalog import NO_PLAN, Catalog, Limit
from .._errors import TidegateError
from .._requests import Json, OnFailure, cost_of, requests_in
from .._results import Decision
from .ad_hoc_limits import parse_ad_hoc_limits
from .decisions import deny_too_large, deny_unavailable, strictest, unlimited
from .local_counts import Charge, LocalCounts, LocalHold, LocalRequest, amount_for


@dataclass(frozen=True, kw_only=True)
class _Rules:
    """The settings that apply to one request."""

    policy: str
    mode: OnFailure
    is_shadow: bool
    limits: list[Limit]
    """Without the soft ones, which deny nothing."""


class Fallback:
    """The fallback of one client in one process. Any thread may use it."""

    def __init__(self, forced_mode: OnFailure | None, expected_clients: int) -> None:
        """`forced_mode` replaces the `onStoreFailure` of all policies."""
        self._forced_mode = forced_mode
        self._expected_clients = expected_clients
        self._lock = threading.RLock()
        self._counts = LocalCounts()

    def decide(self, catalog: Catalog | None, method: str, body: Json, *, is_overload: bool) -> Decision:
        """Decide a request or a list. Its requests are charged one by one, and rolled back unless all are allowed."""
        parts: list[Decision] = []
        hold = LocalHold(self._lock)

        with self._lock:
            self._counts.make_room()
            try:
                for request in requests_in(body):
                    part, charges = self._decide_request(catalog, method, request, is_overload=is_overload)
                    parts.append(part)
                    hold.add(charges)
            except TidegateError:
                hold.roll_back()
                raise

            decision = strictest(parts)
            if method == "peek" or not decision.allowed:
                hold.roll_back()

        is_counted = any(part.source == "fallback" for part in parts)
        is_held = is_counted and decision.allowed and method != "peek"
        return replace(decision, parts=list(parts) if "requests" in body else [], _holds=[hold] if is_held else [])

    def replaces_service(self, catalog: Catalog | None, request: Json) -> bool:
        """Return whether a refund or a reset in this process is enough during an outage."""
        return self._find_local_rules(catalog, request) is not None

    def refund(self, catalog: Catalog | None, request: Json) -> Decision | None:
        """Refund in place of the service. Return None unless the mode is "local"."""
        rules = self._find_local_rules(catalog, request)
        if rules is None:
            return None
        with self._lock:
            return self._counts.refund(self._to_local(request, rules))

    def reset(self, catalog: Catalog | None, request: Json) -> None:
        """Clear the counts of a key under all plans. Do nothing if the catalog lacks its policy or plan."""
        if not catalog:
            return
        with suppress(TidegateError):
            rules = self._find_rules(catalog, request)
            if rules.limits:
                all_limits = chain(rules.limits, *catalog["limits"][rules.policy].values())
                with self._lock:
                    self._counts.reset(rules.policy, request["key"], all_limits)

    def _decide_request(
        self, catalog: Catalog | None, method: str, request: Json, *, is_overload: bool
    ) -> tuple[Decision, list[Charge]]:
        rules = self._find_rules(catalog, request)
        uncounted = _decide_uncounted(request, rules, is_overload=is_overload)
        if uncounted is not None:
            return uncounted, []
        return self._counts.take(self._to_local(request, rules), takes_permits=method != "check")

    def _to_local(self, request: Json, rules: _Rules) -> LocalRequest:
        clients = self._expected_clients if rules.mode == "share" else 1
        return LocalRequest(rules.policy, request["key"], cost_of(request), rules.limits, clients)

    def _find_local_rules(self, catalog: Catalog | None, request: Json) -> _Rules | None:
        try:
            rules = self._find_rules(catalog, request)
        except TidegateError:
            return None
        return rules if rules.mode == "local" and rules.limits else None

    def _find_rules(self, catalog: Catalog | None, request: Json) -> _Rules:
        """Raise TidegateError if the catalog shows that the service would reject the request."""
        if not catalog:
            return _Rules(policy=request["policy"], mode=self._forced_mode or "allow", is_shadow=False, limits=[])

        name = request["policy"] if request["policy"] in catalog["policies"] else catalog.get("defaultPolicy")
        if name is None:
            raise TidegateError(f"policy must be one of {list(catalog['policies'])}, got {request['policy']!r}")

        plans = catalog["limits"][name]
        plan_limits = plans.get(request.get("plan", NO_PLAN))
        if plan_limits is None:
            raise TidegateError(f"plan must be a plan of policy {name}, got {request['plan']!r}")
        _validate_units(request, plan_limits, plans)

        limits = parse_ad_hoc_limits(request)
        if limits is None:
            limits = [limit for limit in plan_limits if not limit["soft"]]

        policy = catalog["policies"][name]
        mode = self._forced_mode or policy.get("onStoreFailure", "allow")
        return _Rules(policy=name, mode=mode, is_shadow=policy.get("shadow", False), limits=limits)


def _decide_uncounted(request: Json, rules: _Rules, *, is_overload: bool) -> Decision | None:
    """Return the decision if it needs no count."""
    cost = cost_of(request)
    fail_open = unlimited(rules.policy, request["key"], "fail-open")
    # Only the service can validate the limits that a request brings, so they serve for nothing but counting.
    trusted_limits = [] if "limits" in request else rules.limits

    is_free = cost == 0 or (trusted_limits and not any(amount_for(cost, limit) for limit in trusted_limits))
    if rules.is_shadow or is_free:
        return fail_open
    if is_overload:
        return deny_unavailable(fail_open, "overload")
    if rules.mode == "allow":
        # Any cost passes, since the key may have an override or a grant that the catalog lacks.
        return fail_open

    for limit in trusted_limits:
        size = limit["limit"]
        if amount_for(cost, limit) > size:
            return deny_too_large(replace(fail_open, limit_name=limit["name"], limit=size, remaining=size))

    if rules.mode == "deny":
        return deny_unavailable(fail_open, "fail-closed")
    if rules.mode in ("local", "share") and rules.limits:
        return None
    return fail_open


def _validate_units(request: Json, limits: list[Limit], plans: dict[str, list[Limit]]) -> None:
    """Reject a misspelt unit, which would count nothing.

    An unknown unit alone is no mistake, because its limit may have been removed. A needed unit must be missing too.
    """
    cost = request.get("cost")
    if not isinstance(cost, dict) or "limits" in request:
        return

    needed = {limit["unit"] for limit in limits if "unit" in limit}
    known = {limit.get("unit") for plan in plans.values() for limit in plan}
    missing = needed - cost.keys()
    unknown = cost.keys() - known
    if missing and unknown:
        raise TidegateError(f"cost must be given in {sorted(needed)}, got {sorted(unknown)}")
