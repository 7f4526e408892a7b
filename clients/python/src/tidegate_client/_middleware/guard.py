"""Decides an HTTP request, in the same way for every framework.

A middleware first builds the call to the service, which runs the application's functions, and then has it decided.
"""

from collections.abc import MutableMapping, Sequence
from typing import Any, Generic, TypeVar

from .._client import Client, runtime_of
from .._requests import Cost, Json, Key, Limits, build_body
from .._results import Decision
from .address_keys import AddressKeys
from .options import FromRequest, OptionFunctions
from .origin import Origin

R = TypeVar("R")

Environ = MutableMapping[str, Any]
"""The WSGI environ or the ASGI scope of a request. All middlewares on its path share it."""

COUNTED_TWICE = (
    'The policy "{}" counted one request twice under the same key, so callers get half of its limit. '
    "The middleware is mounted twice on the path of that request, for instance on the application and on a route: "
    "remove one of them, or give each its own policy."
)


class Guard(Generic[R]):
    """Applies the options of one middleware to requests of the type R."""

    def __init__(
        self,
        client: Client,
        *,
        policy: str,
        key: FromRequest[R, Key | int | None] = lambda _: None,
        cost: Cost | FromRequest[R, Cost] = 1,
        plan: FromRequest[R, str | None] = lambda _: None,
        limits: FromRequest[R, Limits | None] = lambda _: None,
        skip: FromRequest[R, bool] = lambda _: False,
        trust_proxy: int | Sequence[str] | None = None,
        ipv6_prefix: int = 64,
    ) -> None:
        """Validate the options of a middleware. The class Options, in options.py, describes them."""
        if not isinstance(policy, str):
            raise TypeError(f"policy must be one name, got {policy!r}; add a middleware for each policy")

        self.client = client
        self._runtime = runtime_of(client)
        self._policy = policy
        self._address_keys = AddressKeys(trust_proxy, ipv6_prefix, self._runtime.warn_once)
        self._functions = OptionFunctions[R](
            key=key, cost=cost if callable(cost) else lambda _: cost, plan=plan, limits=limits, skip=skip
        )

    def build_call(self, request: R, origin: Origin, environ: Environ) -> Json | None:
        """Return the JSON of the call to the service, or None if the request is skipped."""
        fields = self._functions.evaluate(request)
        return None if fields is None else self._build_and_record_call(fields, origin, environ)

    async def build_call_async(self, request: R, origin: Origin, environ: Environ) -> Json | None:
        """Like build_call(), but await the results of async options."""
        fields = await self._functions.evaluate_async(request)
        return None if fields is None else self._build_and_record_call(fields, origin, environ)

    def decide(self, call: Json) -> Decision:
        """Send a call. If the request is allowed, the middleware must settle the decision after its response."""
        decision = self._runtime.core.guard(call)
        self._address_keys.warn_if_proxy_denied(decision)
        return decision

    async def decide_async(self, call: Json) -> Decision:
        """Like decide(), for asyncio."""
        decision = await self._runtime.async_core.guard(call)
        self._address_keys.warn_if_proxy_denied(decision)
        return decision

    def _build_and_record_call(self, fields: Json, origin: Origin, environ: Environ) -> Json:
        """`fields` are the key, cost, plan and limits that the options have chosen for the request."""
        key = fields.pop("key")
        if key is None or key == "":
            key = self._address_keys.resolve(origin)
        elif type(key) is int:  # isinstance() would accept True
            key = str(key)

        call = build_body(self._policy, key, fields)
        if call.get("cost") != 0:
            self._mark_as_counted(environ, call["key"])
        return call

    def _mark_as_counted(self, environ: Environ, key: str) -> None:
        """Note in the request which counter it is charged to. Warn if another middleware has charged the same."""
        # Two clients with the same URLs share their counters.
        counter = self._runtime.urls, self._policy, key
        earlier_counters = environ.get("tidegate.counts", ())
        if counter in earlier_counters:
            self._runtime.warn_once(COUNTED_TWICE.format(self._policy))
        environ["tidegate.counts"] = (*earlier_counters, counter)


def validate_client(client: object, expected: type) -> None:
    """Raise TypeError if a middleware gets a Client in place of an AsyncClient, or the reverse."""
    if not isinstance(client, expected):
        raise TypeError(f"client must be a tidegate_client.{expected.__name__} here, got {type(client).__name__}")
