"""Decides without the service, by the `onStoreFailure` in the catalog, which is the client's copy of the policies.

"allow" and "deny" need no count. "local" counts the whole limit in this process, and "share" counts the limit divided
by the expected number of clients. Both count on from the key's last answer, and owe the service their units.
In every mode, a denial of the service holds until its time to retry.
"""

import threading
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain

from .._backlog.amounts import Amounts
from .._backlog.backlog import Sum
from .._backlog.reporter import Reporter
from .._catalog import Catalog, Limit
from .._errors import TidegateError
from .._requests import Cost, Json, OnFailure, Used, cost_of, hash_choice, requests_in, used_by
from .._reservations.hold_slot import with_hold
from .._results import Decision
from .decisions import deny_too_large, deny_unavailable, strictest, unlimited
from .last_answers import LastAnswers
from .local_counts import LocalCounts, LocalRequest, amount_for
from .local_hold import Charge, LocalHold
from .rules import Rules, find_rules


class Fallback:
    """The fallback of one client in one process. Any thread may use it."""

    def __init__(self, forced_mode: OnFailure | None, expected_clients: int, reporter: Reporter) -> None:
        """`forced_mode` replaces the `onStoreFailure` of all policies."""
        self.answers = LastAnswers()
        self.reporter = reporter
        self._forced_mode = forced_mode
        self._expected_clients = expected_clients
        self._lock = threading.RLock()
        self._counts = LocalCounts()

    def decide(
        self, catalog: Catalog | None, method: str, body: Json, *, is_overload: bool, may_have_run: bool = False
    ) -> Decision:
        """Decide a request or a list. Its requests are charged one by one, and rolled back unless all are allowed.

        If the service may have charged the same call, its units are not owed, because none may count twice.
        """
        parts: list[Decision] = []
        hold = LocalHold(self._lock)
        served: list[Sum | None] = []

        with self._lock:
            self._counts.make_room()
            try:
                for index, request in enumerate(requests_in(body)):
                    rules = self._find_rules(catalog, request)
                    part, charges = self._decide_request(catalog, method, request, rules, is_overload=is_overload)
                    parts.append(part)
                    hold.add(charges)
                    is_owed = rules.is_counted and not may_have_run
                    served.append(_to_sum(method, body, index, request) if is_owed else None)
            except TidegateError:
                hold.roll_back()
                raise

            decision = strictest(parts)
            keeps_charges = decision.allowed and method != "peek"
            if not keeps_charges:
                hold.roll_back()

        if "requests" in body:
            decision = replace(decision, parts=list(parts))
        if not keeps_charges:
            return decision

        if method != "reserve":
            for owed in filter(None, served):
                self.reporter.owe(owed)
        elif any(served):
            name = body.get("id", hold)
            self.reporter.open(name, served)
            hold.on_settle = partial(self.reporter.settle, name)

        # Decisions that need no count have other sources, such as "fail-open", and leave nothing to settle.
        is_counted = hold.on_settle or any(part.source == "fallback" for part in parts)
        return with_hold(decision, hold) if is_counted else decision

    def list_counted(self, catalog: Catalog | None, body: Json) -> list[bool]:
        """Return, for each request of a call that the fallback has allowed, whether it counts the units."""
        return [self._find_rules(catalog, request).is_counted for request in requests_in(body)]

    def observe(self, catalog: Catalog | None, body: Json, answer: Json, verdict: Decision | None = None) -> None:
        """See LastAnswers.observe()."""
        if catalog:
            self.answers.observe(catalog, body, answer, verdict, is_behind=self.reporter.owes_units)

    def correct(self, catalog: Catalog | None, reservation: Json, used: Used) -> None:
        """Count the true cost of a reservation, whose estimate is in the last answer, until the service is back."""
        for index, request in enumerate(requests_in(reservation)):
            estimate = Amounts.of(cost_of(request))
            with suppress(TidegateError), self._lock:
                local = self._to_local(request, self._find_rules(catalog, request))
                self._counts.add(local, estimate.settled(used_by(used, index)) + -estimate)

    def find_used(self, catalog: Catalog | None, request: Json) -> Amounts | None:
        """Return the units that a key was seen to use, or None if it is unknown or the mode is not "local"."""
        rules = self._find_local_rules(catalog, request)
        if rules is None:
            return None
        with self._lock:
            used = self._counts.find_used(self._to_local(request, rules))
        return used if used or self.answers.find(request) else None

    def refund(self, catalog: Catalog | None, request: Json) -> Decision | None:
        """Refund in place of the service. Return None unless the mode is "local"."""
        rules = self._find_local_rules(catalog, request)
        if rules is None:
            return None
        with self._lock:
            return self._counts.refund(self._to_local(request, rules))

    def reset(self, catalog: Catalog | None, request: Json) -> None:
        """Clear the counts of a key under all plans. Do nothing if the catalog lacks its policy or plan."""
        self.answers.drop_counts(request)
        if not catalog:
            return
        with suppress(TidegateError):
            rules = self._find_rules(catalog, request)
            if rules.limits:
                all_limits = chain(rules.limits, *catalog["limits"][rules.policy].values())
                with self._lock:
                    self._counts.reset(rules.policy, request["key"], all_limits)

    def _decide_request(
        self, catalog: Catalog | None, method: str, request: Json, rules: Rules, *, is_overload: bool
    ) -> tuple[Decision, list[Charge]]:
        last = self.answers.find(request)
        known = last.denial if last and not rules.is_shadow else None
        denial = known.repeat(catalog, rules.policy, request) if catalog and known else None
        if denial is not None:
            return denial, []

        uncounted = _decide_uncounted(request, rules, is_overload=is_overload)
        if uncounted is not None:
            return uncounted, []
        return self._counts.take(self._to_local(request, rules), takes_permits=method != "check")

    def _to_local(self, request: Json, rules: Rules) -> LocalRequest:
        clients = self._expected_clients if rules.mode == "share" else 1
        last = self.answers.find(request)
        counts = last.counts if last else []
        return LocalRequest(rules.policy, request["key"], cost_of(request), rules.limits, clients, counts)

    def _find_rules(self, catalog: Catalog | None, request: Json) -> Rules:
        """Return the rules with the limits that the service has shown for the key, from an override or a grant."""
        rules = find_rules(catalog, request, self._forced_mode)
        last = self.answers.find(request)
        if last and last.is_unlimited and rules.mode != "deny":
            return replace(rules, is_unlimited=True)
        if last and last.override and last.choice == hash_choice(request):
            limits: list[Limit] = [{**limit, "isAdHoc": True} for limit in last.override if not limit.get("soft")]
            return replace(rules, limits=limits)
        return rules

    def _find_local_rules(self, catalog: Catalog | None, request: Json) -> Rules | None:
        try:
            rules = self._find_rules(catalog, request)
        except TidegateError:
            return None
        return rules if rules.mode == "local" and rules.limits else None


def _to_sum(method: str, body: Json, index: int, request: Json) -> Sum:
    """Under the id of a call, the service expects a single check. So each request of another call has its own."""
    id = body.get("id")
    if id and (method == "reserve" or "requests" in body):
        id = f"{id}#{index}"
    return Sum.of(request, Amounts.of(cost_of(request)), id)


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
