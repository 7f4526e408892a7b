"""Turns an HTTP request into a call to the service, in the same way for every framework."""

from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from dataclasses import KW_ONLY, dataclass
from inspect import isawaitable, iscoroutinefunction
from typing import Any, Generic, Required, TypedDict, TypeVar

from .._client import Client
from .._log import log
from .._requests import Cost, Json, Key, Limits, build_body
from .._results import Decision
from .address import Origin, address_key, find_client, is_untrusted_proxy, parse_proxies

T = TypeVar("T")
R = TypeVar("R")
FromRequest = Callable[[R], T | Awaitable[T]]

BODY_OPTIONS = "key", "cost", "plan", "limits"
FUNCTION_OPTIONS = *BODY_OPTIONS, "skip"
MIN_IPV6_PREFIX = 32
MAX_IPV6_PREFIX = 128

PROXY_DENIED = (
    "The trusted proxy %s was denied as a caller, so its clients may share one limit. Trust only proxies, "
    "and make each send X-Forwarded-For. In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
)
FORWARDED_FOR_IGNORED = (
    "A request has an X-Forwarded-For header, but did not come from a trusted proxy. If this application is behind a "
    'proxy, all clients share one limit until you trust it, as in trust_proxy=1 or trust_proxy=["10.0.0.0/8"]. '
    "Otherwise the header is forged and was ignored."
)
COUNTED_TWICE = (
    'The policy "{}" counted one request twice under the same key, so callers get half of its limit. '
    "The middleware is mounted twice on the path of that request, for instance on the application and on a route: "
    "remove one of them, or give each its own policy."
)


class Options(TypedDict, Generic[R], total=False):
    """The options of a middleware.

    Functions receive the request: an ASGI scope, a WSGI environ, or the framework's request. They may be async, except
    under WSGI.
    """

    policy: Required[str]
    key: FromRequest[R, Key | int | None]
    """Default, also for None and "": the client's IP address. To count by user, authenticate before the limit."""
    cost: Cost | FromRequest[R, Cost]
    plan: FromRequest[R, str | None]
    limits: FromRequest[R, Limits | None]
    skip: FromRequest[R, bool]
    trust_proxy: int | Sequence[str]
    """The proxies that append to X-Forwarded-For: a list of IP ranges, or their number if no request skips one."""
    ipv6_prefix: int


@dataclass
class Guard(Generic[R]):
    """Applies the Options of one middleware to requests of the type R, and warns about common wrong set-ups."""

    client: Client
    _: KW_ONLY
    policy: str
    key: FromRequest[R, Key | int | None] = lambda _: None
    cost: Cost | FromRequest[R, Cost] = 1
    plan: FromRequest[R, str | None] = lambda _: None
    limits: FromRequest[R, Limits | None] = lambda _: None
    skip: FromRequest[R, bool] = lambda _: False
    trust_proxy: int | Sequence[str] = 0
    ipv6_prefix: int = 64

    def __post_init__(self) -> None:
        if not isinstance(self.policy, str):
            raise TypeError(f"policy must be one name, got {self.policy!r}; add a middleware for each policy")
        self._proxies = parse_proxies(self.trust_proxy)
        if type(self.ipv6_prefix) is not int or not MIN_IPV6_PREFIX <= self.ipv6_prefix <= MAX_IPV6_PREFIX:
            expected = f"a whole number from {MIN_IPV6_PREFIX} to {MAX_IPV6_PREFIX}"
            raise ValueError(f"ipv6_prefix must be {expected}, got {self.ipv6_prefix!r}")
        for name in FUNCTION_OPTIONS:
            option = getattr(self, name)
            if name != "cost" and not callable(option):
                raise TypeError(f"{name} must be a function of the request, got {option!r}")

        self._last_proxy_key: str | None = None
        self._has_warned_of_proxy = False

    def async_options(self) -> list[str]:
        """Return the names of the options that are async functions."""
        return [name for name in FUNCTION_OPTIONS if iscoroutinefunction(getattr(self, name))]

    def build_call(self, request: R, origin: Origin) -> Json | None:
        """Return the body of the call, or None if the request is skipped."""
        if self._evaluate_sync("skip", request):
            return None
        return self._build_body({name: self._evaluate_sync(name, request) for name in BODY_OPTIONS}, origin)

    async def build_call_async(self, request: R, origin: Origin) -> Json | None:
        """Like build_call(), but await the results of async options."""
        if await self._evaluate_async("skip", request):
            return None
        return self._build_body({name: await self._evaluate_async(name, request) for name in BODY_OPTIONS}, origin)

    def record_call(self, body: Json, environ: MutableMapping[str, Any]) -> None:
        """Record a call in the request's WSGI environ or ASGI scope. Warn if another middleware has made it too."""
        if body.get("cost") == 0:
            return

        counter = self.client._urls, self.policy, body["key"]
        earlier_counters = environ.get("tidegate.counts", ())
        if counter in earlier_counters:
            self._warn_once(COUNTED_TWICE.format(self.policy))
        environ["tidegate.counts"] = (*earlier_counters, counter)

    def warn_if_proxy_denied(self, decision: Decision) -> None:
        """Warn once if the key of a denial is the address of a trusted proxy."""
        if not decision.allowed and decision.key == self._last_proxy_key and not self._has_warned_of_proxy:
            self._has_warned_of_proxy = True
            log.warning(PROXY_DENIED, decision.key)

    def _evaluate(self, name: str, request: R) -> Any:
        option = getattr(self, name)
        return option(request) if callable(option) else option

    def _evaluate_sync(self, name: str, request: R) -> Any:
        value = self._evaluate(name, request)
        # A coroutine is true, so as the result of `skip` it would skip every request.
        if isawaitable(value):
            raise TypeError(f"{name} must not return an awaitable here")
        return value

    async def _evaluate_async(self, name: str, request: R) -> Any:
        value = self._evaluate(name, request)
        return await value if isawaitable(value) else value

    def _build_body(self, fields: Json, origin: Origin) -> Json:
        key = fields.pop("key")
        if key is None or key == "":
            key = self._key_from_address(origin)
        elif type(key) is int:
            key = str(key)
        return build_body(self.policy, key, fields)

    def _key_from_address(self, origin: Origin) -> str:
        # Starlette's TestClient has this name in place of an address.
        if origin.peer == "testclient":
            origin = origin._replace(peer="127.0.0.1")
        if is_untrusted_proxy(origin, self._proxies):
            self._warn_once(FORWARDED_FOR_IGNORED)

        client = find_client(origin, self._proxies)
        key = address_key(client.address, self.ipv6_prefix)
        if client.is_trusted_proxy:
            self._last_proxy_key = key
        return key

    def _warn_once(self, message: str) -> None:
        if message not in self.client._logged_warnings:
            self.client._logged_warnings.add(message)
            log.warning(message)


def validate_client(client: object, expected: type) -> None:
    """Raise TypeError if a middleware gets a Client in place of an AsyncClient, or the reverse."""
    if not isinstance(client, expected):
        raise TypeError(f"client must be a tidegate_client.{expected.__name__} here, got {type(client).__name__}")
