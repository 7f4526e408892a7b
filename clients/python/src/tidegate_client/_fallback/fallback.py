"""Decides without the service, by the `onStoreFailure` in the catalog, which is the client's copy of the policies.

"allow" and "deny" need no count. "local" counts the whole limit in this process, and "share" counts the limit divided
by the expected number of clients. Both count on from the key's last answer, and owe the service their units.
In every mode, a denial of the service holds until its time to retry.
"""

import threading
import time
from contextlib import suppress
from dataclasses import dataclass, replace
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
from .decisions import deny_for, deny_too_large, deny_unavailable, strictest, unlimited
from .last_answers import LastAnswers
from .local_counts import LocalCounts, LocalRequest, amount_for
from .local_hold import Charge, LocalHold
from .own_answers import OwnAnswer, OwnAnswers
from .rules import Rules, find_rules


@dataclass(frozen=True)
class _Call:
    """A call that the service has not answered."""

    method: str
    body: Json
    requests: list[tuple[Json, Rules]]
    is_overload: bool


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
        self._own_answers = OwnAnswers()

    def decide(
        self, catalog: Catalog | None, method: str, body: Json, *, is_overload: bool, may_have_run: bool = False
    ) -> Decision:
        """Decide a request or a list.

        If the service may have charged the same call, its units are not owed, because none may count twice.
        """
        with self._lock:
            all_rules = [self._find_rules(catalog, request) for request in requests_in(body)]
            call = _Call(method, body, list(zip(requests_in(body), all_rules, strict=True)), is_overload)
            earlier = self._own_answers.find(body)
            # After a lost answer, only a single check can be owed, because the service recognises its id.
            if earlier is not None and (earlier.is_owed or may_have_run or "requests" in body):
                return earlier.decision

            hold = LocalHold(self._lock)
            decision = earlier.decision if earlier else self._take(catalog, call, hold)
            if not decision.allowed or method == "peek":
                hold.roll_back()
                return decision
            if not any(rules.is_counted for rules in all_rules):
                return decision

            if "id" in body:
                ends_at = earlier.ends_at if earlier else time.monotonic() + max(rules.id_ttl for rules in all_rules)
                self._own_answers.add(body, OwnAnswer(decision=decision, is_owed=not may_have_run, ends_at=ends_at))
            if method != "check":
                hold.open()
                decision = with_hold(decision, hold)

        if not may_have_run:
            self._owe(call, hold)
        return decision

    def repeat(self, body: Json) -> Decision | None:
        """Return the decision of an earlier check with the same id, if the service would count that check again."""
        if "id" not in body:
            return None
        with self._lock:
            earlier = self._own_answers.find(body)
        return earlier.decision if earlier and earlier.is_owed else None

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

    def _take(self, catalog: Catalog | None, call: _Call, hold: LocalHold) -> Decision:
        """Charge the requests one by one, and record the charges in `hold`, even those before a denial."""
        parts: list[Decision] = []
        self._counts.make_room()
        for request, rules in call.requests:
            part = self._repeat_denial(catalog, request, rules)
            if part is None:
                part = _decide_uncounted(request, rules, is_overload=call.is_overload)
            charges: list[Charge] = []
            if part is None:
                part, charges = self._count(call, request, rules)
            parts.append(part)
            hold.add(charges)

        decision = strictest(parts)
        return replace(decision, parts=list(parts)) if "requests" in call.body else decision

    def _repeat_denial(self, catalog: Catalog | None, request: Json, rules: Rules) -> Decision | None:
        last = self.answers.find(request)
        known = last.denial if last and not rules.is_shadow else None
        return known.repeat(catalog, rules.policy, request) if catalog and known else None

    def _count(self, call: _Call, request: Json, rules: Rules) -> tuple[Decision, list[Charge]]:
        """Decide by the counts in this process. Under `blockFor`, a key that exceeds a limit is blocked."""
        local = self._to_local(request, rules)
        decision, charges = self._counts.take(local, takes_permits=call.method != "check", is_job="waiter" in call.body)
        wait = decision.retry_after
        if wait and rules.block_for and call.method != "peek" and self._counts.is_exceeded(local):
            self.answers.block(request, rules.block_for)
            return deny_for(decision, max(wait, rules.block_for)), charges
        return decision, charges

    def _owe(self, call: _Call, hold: LocalHold) -> None:
        """Add the units of an allowed call to the backlog. Those of a reservation wait for its settlement."""
        # The service can recognise only a single check by the id of its sum.
        id = None if "requests" in call.body else call.body.get("id")
        served = [
            Sum.of(request, Amounts.of(cost_of(request)), id) if rules.is_counted else None
            for request, rules in call.requests
        ]
        if call.method == "reserve":
            self.reporter.open(hold, served)
            hold.on_settle = partial(self.reporter.settle, hold)
        else:
            for owed in filter(None, served):
                self.reporter.owe(owed)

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
