"""Remembers the service's last decisions, so that an outage continues from them. clients/README.md has the rules.

- A denial holds until its time to retry, so that a blocked or exhausted key does not start again with a whole limit.
- A key is *raised* if its limit was higher than the catalog's, from an override or a grant. Counting it by the catalog
  would deny a customer within its own limit.
"""

import copy
import math
import threading
import time
from collections import OrderedDict
from dataclasses import dataclass, replace

from .._catalog import NO_PLAN, Catalog, Limit
from .._requests import MAX_UNITS, Cost, Json, cost_of
from .._results import Decision
from .decisions import deny_blocked, deny_for, unlimited
from .local_counts import amount_in
from .rules import Rules

MAX_DENIALS = 20_000
MAX_RAISED_KEYS = 100_000
BLOCKED = "blocked"
"""The `limit_name` of a blocked key, whose `limit` is 0."""
UNCOUNTED_SOURCES = "fail-open", "fail-closed", "overload"


@dataclass(frozen=True, kw_only=True, slots=True)
class _Denial:
    limit_name: str = BLOCKED
    limit: int = 0
    remaining: int = 0
    ends_at: float
    """On the monotonic clock. Infinite if the key is blocked for good."""
    cost: Cost = 0
    unit: str | None = None
    """Of the limit that has denied, as far as the catalog shows it."""
    choice: int = 0
    catalog_version: str = ""

    @property
    def is_block(self) -> bool:
        return self.limit == 0 and self.limit_name == BLOCKED

    def covers(self, catalog: Catalog, request: Json) -> bool:
        """A block covers every request of its key. Another denial needs the same limits.

        The request must then cost more than remains, or no less than the denied one.
        """
        cost = cost_of(request)
        is_too_much = amount_in(cost, self.unit) > self.remaining or _is_at_least(cost, self.cost)
        has_same_limits = self.catalog_version == catalog["version"] and self.choice == _hash_choice(request)
        return self.is_block or (has_same_limits and is_too_much)

    def is_refuted_by(self, request: Json, allowed: Decision) -> bool:
        """An allowed request ends a block. It ends another denial only if it shows room for the denied cost."""
        room = max(amount_in(cost_of(request), self.unit), allowed.remaining)
        return self.is_block or room >= amount_in(self.cost, self.unit)


@dataclass(frozen=True, slots=True)
class _Raise:
    """The numbers of a key's last decision."""

    limit_name: str
    limit: int
    remaining: int
    """0 if it shows nothing about the other limits."""

    def size_shown(self, limit: Limit) -> int:
        """Return the least size that a limit has for the key.

        An allowed decision describes the limit with the fewest remaining units, so each other has at least as many.
        """
        return self.limit if limit["name"] == self.limit_name else self.remaining


class KnownKeys:
    """Keys are stored as hashes, because they may be long. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._denials: OrderedDict[int, _Denial] = OrderedDict()
        self._raised: OrderedDict[int, _Raise] = OrderedDict()

    def observe(self, catalog: Catalog | None, request: Json, decision: Decision) -> None:
        """Receive the service's decision of one request."""
        if not catalog or decision.source in UNCOUNTED_SOURCES:
            return

        key = _hash_key(request)
        with self._lock:
            if decision.allowed:
                known = self._denials.pop(key, None)
                if known and not known.is_refuted_by(request, decision):
                    self._denials[key] = replace(known, remaining=decision.remaining)
            elif denial := _to_lasting_denial(catalog, request, decision):
                _set_newest(self._denials, key, denial, MAX_DENIALS)

            if "limits" in request:
                return
            if shown := _to_raise(catalog, request, decision):
                _set_newest(self._raised, key, shown, MAX_RAISED_KEYS)
            else:
                self._raised.pop(key, None)

    def block(self, request: Json, seconds: float) -> None:
        """Remember a block that this client has made, unless a longer one is known."""
        key = _hash_key(request)
        ends_at = time.monotonic() + seconds
        with self._lock:
            known = self._denials.get(key)
            if not (known and known.is_block and known.ends_at > ends_at):
                _set_newest(self._denials, key, _Denial(ends_at=ends_at), MAX_DENIALS)

    def drop_denial(self, request: Json, *, ends_block: bool) -> None:
        """Drop the denial of a key that this client has changed, as by a refund."""
        key = _hash_key(request)
        with self._lock:
            known = self._denials.get(key)
            if known and (ends_block or not known.is_block):
                del self._denials[key]

    def find_denial(self, catalog: Catalog | None, policy: str, request: Json) -> Decision | None:
        """Return the denial that still holds for a request."""
        known = self._denials.get(_hash_key(request))
        if not catalog or known is None or not known.covers(catalog, request):
            return None

        wait = known.ends_at - time.monotonic()
        if wait <= 0:
            return None

        decision = unlimited(policy, request["key"], "cache")
        decision = replace(decision, limit_name=known.limit_name, limit=known.limit, remaining=known.remaining)
        return deny_blocked(decision) if wait == math.inf else deny_for(decision, wait)

    def with_raised_limits(self, request: Json, rules: Rules) -> Rules:
        """Return the rules with the limits of the request's key, if that is raised and the mode is "local"."""
        shown = self._raised.get(_hash_key(request))
        if shown is None or rules.mode != "local" or "limits" in request:
            return rules

        limits: list[Limit] = [
            {**limit, "limit": max(limit["limit"], shown.size_shown(limit))} for limit in rules.limits
        ]
        return replace(rules, limits=limits, is_unlimited=shown.limit == MAX_UNITS)


def _to_lasting_denial(catalog: Catalog, request: Json, decision: Decision) -> _Denial | None:
    wait = math.inf if decision.retry_after is None else decision.retry_after
    units = {limit["name"]: limit.get("unit") for limit in _common_limits(catalog, request, decision)}
    denial = _Denial(
        limit_name=decision.limit_name,
        limit=decision.limit,
        remaining=decision.remaining,
        ends_at=time.monotonic() + wait,
        cost=copy.copy(cost_of(request)),
        unit=units.get(decision.limit_name),
        choice=_hash_choice(request),
        catalog_version=catalog["version"],
    )
    # Held units may come back at any time, and a cost above the limit shows nothing about the key's count.
    is_lasting = denial.is_block or (not decision.only_held and wait < math.inf)
    return denial if is_lasting else None


def _to_raise(catalog: Catalog, request: Json, decision: Decision) -> _Raise | None:
    common = _common_limits(catalog, request, decision)
    # The remaining amounts of different units cannot be compared.
    has_units = isinstance(cost_of(request), dict) or any("unit" in limit for limit in common)
    shown = _Raise(decision.limit_name, decision.limit, decision.remaining if decision.allowed and not has_units else 0)
    return shown if any(shown.size_shown(limit) > limit["limit"] for limit in common) else None


def _common_limits(catalog: Catalog, request: Json, decision: Decision) -> list[Limit]:
    return catalog["limits"].get(decision.policy, {}).get(request.get("plan", NO_PLAN), [])


def _is_at_least(cost: Cost, other: Cost) -> bool:
    if isinstance(cost, dict):
        return isinstance(other, dict) and all(cost.get(unit, 0) >= amount for unit, amount in other.items())
    return not isinstance(other, dict) and cost >= other


def _hash_key(request: Json) -> int:
    return hash((request["policy"], request["key"]))


def _hash_choice(request: Json) -> int:
    return hash((request.get("plan"), repr(request.get("limits"))))


def _set_newest[Value](table: OrderedDict[int, Value], key: int, value: Value, max_size: int) -> None:
    table[key] = value
    table.move_to_end(key)
    if len(table) > max_size:
        table.popitem(last=False)
