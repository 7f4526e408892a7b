"""Builds the decisions of the fallback, with the headers and the bodies that the service would write."""

import math
from dataclasses import replace
from http import HTTPStatus

from .._requests import MAX_UNITS, Json
from .._results import Decision

RETRY_SECONDS = 1.0
"""The wait after a denial whose end the client cannot compute."""

MIN_QUOTA_SECONDS = 2 * 3_600
"""The shortest wait for which a denial speaks of a quota, and not of too many requests."""

MAX_HEADER_SECONDS = 20 * 86_400
"""The longest wait in Retry-After. A much longer one overflows the timers of JavaScript clients."""

PROBLEM_TYPES = "https://iana.org/assignments/http-problem-types#"
SECONDS_BY_UNIT = {"days": 86_400, "hours": 3_600, "minutes": 60, "seconds": 1}


def unlimited(policy: str, key: str, source: str) -> Decision:
    """Return a decision that allows a request without counting it."""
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


def deny_for(decision: Decision, seconds: float) -> Decision:
    """Turn a decision into a denial that ends after some time."""
    reason = "Quota exceeded" if seconds >= MIN_QUOTA_SECONDS else "Too many requests"
    problem = _quota_exceeded(decision, f"{reason}. {retry_advice(seconds)}")

    headers = {"Retry-After": str(max(1, math.ceil(min(seconds, MAX_HEADER_SECONDS))))}
    if seconds > MAX_HEADER_SECONDS:
        headers["X-Should-Retry"] = "false"
    return replace(decision, allowed=False, retry_after=seconds, headers=headers, problem=problem)


def deny_too_large(decision: Decision) -> Decision:
    """Turn a decision into the denial of a cost that the limit can never allow."""
    return _deny_for_good(decision, "This request is larger than the rate limit allows.")


def deny_blocked(decision: Decision) -> Decision:
    """Turn a decision into the denial of a key that is blocked for good."""
    return _deny_for_good(decision, "Your requests are blocked.")


def deny_unavailable(decision: Decision, source: str) -> Decision:
    """Turn a decision into a denial that is the fault of the rate limiter, and not of the caller."""
    problem = {
        "type": PROBLEM_TYPES + "temporary-reduced-capacity",
        "title": "Request cannot be satisfied due to temporary server capacity constraints",
        "status": HTTPStatus.SERVICE_UNAVAILABLE.value,
        "detail": f"The rate limiter is temporarily unavailable. {retry_advice(RETRY_SECONDS)}",
    }
    return replace(deny_for(decision, RETRY_SECONDS), source=source, remaining=0, problem=problem)


def strictest(decisions: list[Decision]) -> Decision:
    """Return the decision with the longest wait, and among those the one with the fewest remaining units.

    If it is allowed, it gets the longest delay of all.
    """

    def leniency(decision: Decision) -> tuple[float, int]:
        wait = math.inf if decision.retry_after is None else decision.retry_after
        return -wait, decision.remaining

    decision = min(decisions, key=leniency)
    return replace(decision, delay=max(other.delay for other in decisions)) if decision.allowed else decision


def retry_advice(wait: float) -> str:
    """Return a sentence for people. A long wait is rounded up to minutes, hours or days."""
    if wait > MAX_HEADER_SECONDS:
        # One response must not name two waits.
        return f"Try again in more than {MAX_HEADER_SECONDS // SECONDS_BY_UNIT['days']} days."

    seconds = math.ceil(wait)
    for unit, unit_seconds in SECONDS_BY_UNIT.items():
        if seconds >= 2 * unit_seconds:
            return f"Try again in {math.ceil(seconds / unit_seconds)} {unit}."
    return "Try again in 1 second."


def _deny_for_good(decision: Decision, reason: str) -> Decision:
    problem = _quota_exceeded(decision, f"{reason} Retrying will not help.")
    return replace(decision, allowed=False, retry_after=None, headers={"X-Should-Retry": "false"}, problem=problem)


def _quota_exceeded(decision: Decision, detail: str) -> Json:
    return {
        "type": PROBLEM_TYPES + "quota-exceeded",
        "title": "Request cannot be satisfied as assigned quota has been exceeded",
        "status": HTTPStatus.TOO_MANY_REQUESTS.value,
        "detail": detail,
        "violated-policies": [decision.limit_name],
    }
