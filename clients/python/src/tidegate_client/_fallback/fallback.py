"""Decides without the service, by the `onStoreFailure` in the catalog, which is the client's copy of the policies.

"allow" and "deny" need no count. "local" counts the whole limit in this process, and "share" counts the limit divided
by the expected number of clients. In every mode, a denial of the service holds until its time to retry.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from itertools import chain

from .._catalog import Catalog, Limit
from .._errors import TidegateError
from .._requests import Cost, Json, OnFailure, cost_of, requests_in
from .._reservations.hold_slot import with_hold
from .._results import Decision
from .decisions import deny_too_large, deny_unavailable, strictest, unlimited
from .known_keys import KnownKeys
from .local_counts import LocalCounts, LocalRequest, amount_for
from .local_hold import Charge, LocalHold
from .rules import Rules, find_rules


class Fallback:
    """The fallback of one client in one process. Any thread may use it."""

    def __init__(
        self, forced_mode: OnFailure | None, expected_clients: int, service_answered_at: Callable[[], float] = lambda: 0
    ) -> None:
        """`forced_mode` replaces the `onStoreFailure` of all policies."""
        self.known_keys = KnownKeys()
        self._forced_mode = forced_mode
        self._expected_clients = expected_clients
        self._lock = threading.RLock()
        self._counts = LocalCounts(service_answered_at)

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
            keeps_charges = decision.allowed and method != "peek"
            if keeps_charges:
                hold.commit()
            else:
                hold.roll_back()

        if "requests" in body:
            decision = replace(decision, parts=list(parts))
        # Decisions that need no count have other sources, such as "fail-open", and leave nothing to settle.
        is_counted = any(part.source == "fallback" for part in parts)
        return with_hold(decision, hold) if keeps_charges and is_counted else decision

    def observe(self, catalog: Catalog | None, body: Json, decision: Decision) -> None:
        """Receive the service's decision of a request or a list."""
        for request, part in zip(requests_in(body), decision.parts or [decision], strict=False):
            if part is not None:
                self.known_keys.observe(catalog, request, part)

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
            rules = find_rules(catalog, request, self._forced_mode)
            if rules.limits:
                all_limits = chain(rules.limits, *catalog["limits"][rules.policy].values())
                with self._lock:
                    self._counts.reset(rules.policy, request["key"], all_limits)

    def _decide_request(
        self, catalog: Catalog | None, method: str, request: Json, *, is_overload: bool
    ) -> tuple[Decision, list[Charge]]:
        rules = self._find_rules(catalog, request)
        denial = None if rules.is_shadow else self.known_keys.find_denial(catalog, rules.policy, request)
        if denial is not None:
            return denial, []

        uncounted = _decide_uncounted(request, rules, is_overload=is_overload)
        if uncounted is not None:
            return uncounted, []
        return self._counts.take(self._to_local(request, rules), takes_permits=method != "check")

    def _to_local(self, request: Json, rules: Rules) -> LocalRequest:
        clients = self._expected_clients if rules.mode == "share" else 1
        return LocalRequest(rules.policy, request["key"], cost_of(request), rules.limits, clients)

    def _find_rules(self, catalog: Catalog | None, request: Json) -> Rules:
        return self.known_keys.with_raised_limits(request, find_rules(catalog, request, self._forced_mode))

    def _find_local_rules(self, catalog: Catalog | None, request: Json) -> Rules | None:
        try:
            rules = self._find_rules(catalog, request)
        except TidegateError:
            return None
        return rules if rules.mode == "local" and rules.limits else None


def _decide_uncounted(request: Json, rules: Rules, *, is_overload: bool) -> Decision | None:
    """Return the decision if it needs no count. The first rule that applies decides."""
    cost = cost_of(request)
    # Denials are derived from this decision, which has the policy and the key.
    allowed = unlimited(rules.policy, request["key"], "fail-open")
    # Only the service can validate the limits that a request brings, so no conclusion is drawn from them here.
    trusted_limits = [] if "limits" in request else rules.limits

    if rules.is_shadow or _is_free(cost, trusted_limits):
        return allowed
    if is_overload:
        return deny_unavailable(allowed, "overload")
    if rules.mode == "allow" or rules.is_unlimited:
        # Any cost passes, since the key may have an override or a grant that the catalog lacks.
        return allowed

    for limit in trusted_limits:
        size = limit["limit"]
        if amount_for(cost, limit) > size:
            return deny_too_large(replace(allowed, limit_name=limit["name"], limit=size, remaining=size))

    if rules.mode == "deny":
        return deny_unavailable(allowed, "fail-closed")
    if rules.mode in ("local", "share") and rules.limits:
        return None
    return allowed


def _is_free(cost: Cost, limits: list[Limit]) -> bool:
    """Return whether a cost is known to take nothing from any limit."""
    if cost == 0:
        return True
    return len(limits) > 0 and not any(amount_for(cost, limit) for limit in limits)
