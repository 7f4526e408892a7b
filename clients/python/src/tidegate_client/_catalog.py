"""The catalog is the client's copy of the service's policies. It arrives with a response whenever it has changed."""

from typing import NotRequired, TypedDict

from ._requests import Json, OnFailure


class Limit(TypedDict):
    """A limit, reduced to the fields that the client needs."""

    id: NotRequired[str]
    name: str
    algorithm: str
    limit: int
    windowMs: float
    unit: NotRequired[str]
    soft: NotRequired[bool]
    start: NotRequired[str]
    """For a fixed window: "first-request" if it is not aligned with the clock."""
    isAdHoc: NotRequired[bool]
    """Set by the client if the limit comes from a request or an override, and not from the catalog."""


class Policy(TypedDict, total=False):
    """The settings of a policy."""

    onStoreFailure: OnFailure
    shadow: bool
    blockFor: str
    idTtl: str
    plans: Json


class Catalog(TypedDict):
    """The policies for which the client has a permission, without their overrides and grants."""

    version: str
    defaultPolicy: NotRequired[str]
    """Decides the requests that name an unknown policy."""
    policies: dict[str, Policy]
    limits: dict[str, dict[str, list[Limit]]]
    """By policy, and then by plan. The limits for requests without a plan are under NO_PLAN."""


NO_PLAN = ""


def has_permits(limit: Limit) -> bool:
    """Return whether the limit counts running requests. Each holds a permit until it is settled."""
    return limit["algorithm"] == "concurrency"


def lacks_plan(catalog: Catalog | None, request: Json) -> bool:
    """Return whether the catalog has the policy of a request, but not its plan."""
    if "plan" not in request or not catalog:
        return False

    policies = catalog["policies"]
    policy = policies.get(request["policy"]) or policies.get(catalog.get("defaultPolicy", ""))
    return policy is not None and request["plan"] not in policy.get("plans", {})


def find_limits(catalog: Catalog | None, request: Json) -> list[Limit] | None:
    """Return the limits of a request's policy and plan, or None if they are unknown or the request has its own."""
    if "limits" in request or not catalog:
        return None

    plans = catalog["limits"].get(request["policy"]) or catalog["limits"].get(catalog.get("defaultPolicy", ""), {})
    return plans.get(request.get("plan", NO_PLAN))
