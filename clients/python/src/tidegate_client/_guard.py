"""The part of a middleware that is the same for each framework."""

import json
import weakref
from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from dataclasses import KW_ONLY, dataclass
from inspect import isawaitable, iscoroutinefunction
from typing import Any, Generic, Required, TypedDict, TypeVar

from ._address import address_key, client_address, is_untrusted_proxy, parse_proxies
from ._client import Client
from ._decision import Cost, Decision, Json, Key, Limits, build_body
from ._fallback import retry_advice
from ._remote import log

T = TypeVar("T")
R = TypeVar("R")
Of = Callable[[R], T | Awaitable[T]]

FUNCTIONS = "key", "cost", "plan", "limits"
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
PAGE = (
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">'
    "<title>{0}</title><h1>{0}</h1></html>"
)


class Options(TypedDict, Generic[R], total=False):
    """Functions receive the request: an ASGI scope, a WSGI environ, or the framework's request.

    They may be async, except under WSGI.
    """

    policy: Required[str]
    key: Of[R, Key | int | None]
    """Default, also for None and "": the client's IP address. To count by user, authenticate before the limit."""
    cost: Cost | Of[R, Cost]
    plan: Of[R, str | None]
    limits: Of[R, Limits | None]
    skip: Of[R, bool]
    trust_proxy: int | Sequence[str]
    """The proxies that append to X-Forwarded-For: a list of IP ranges, or their number if no request skips one."""
    ipv6_prefix: int


@dataclass
class Guard(Generic[R]):
    client: Client
    _: KW_ONLY
    policy: str
    key: Of[R, Key | int | None] = lambda _: None
    cost: Cost | Of[R, Cost] = 1
    plan: Of[R, str | None] = lambda _: None
    limits: Of[R, Limits | None] = lambda _: None
    skip: Of[R, bool] = lambda _: False
    trust_proxy: int | Sequence[str] = 0
    ipv6_prefix: int = 64

    def __post_init__(self) -> None:
        if not isinstance(self.policy, str):
            raise TypeError(f"policy must be one name, got {self.policy!r}; add a middleware for each policy")
        self._proxies = parse_proxies(self.trust_proxy)
        self._last_proxy_key, self._has_warned = "", False
        if type(self.ipv6_prefix) is not int or not 32 <= self.ipv6_prefix <= 128:
            raise ValueError(f"ipv6_prefix must be a whole number from 32 to 128, got {self.ipv6_prefix!r}")
        for name in *FUNCTIONS, "skip":
            if not (callable(value := getattr(self, name)) or name == "cost"):
                raise TypeError(f"{name} must be a function of the request, got {value!r}")

    def async_names(self) -> list[str]:
        return [name for name in (*FUNCTIONS, "skip") if iscoroutinefunction(getattr(self, name))]

    def body(self, request: R, peer: str, forwarded_for: str) -> Json | None:
        """Returns the body of the call, or None if the request is skipped."""

        def value_of(name: str) -> Any:
            # A coroutine is true, so it would skip every request.
            if isawaitable(value := self._call(name, request)):
                raise TypeError(f"{name} must not return an awaitable here")
            return value

        return (
            None if value_of("skip") else self._body({name: value_of(name) for name in FUNCTIONS}, peer, forwarded_for)
        )

    async def async_body(self, request: R, peer: str, forwarded_for: str) -> Json | None:
        async def value_of(name: str) -> Any:
            return await value if isawaitable(value := self._call(name, request)) else value

        if await value_of("skip"):
            return None
        return self._body({name: await value_of(name) for name in FUNCTIONS}, peer, forwarded_for)

    def watch(self, decision: Decision) -> Decision:
        """Warns once if a trusted proxy is denied as a caller."""
        if not decision.allowed and decision.key == self._last_proxy_key and not self._has_warned:
            self._has_warned = True
            log.warning(PROXY_DENIED, decision.key)
        return decision

    def record_count(self, body: Json, environ: MutableMapping[str, Any]) -> None:
        """Records a call in the request's WSGI environ or ASGI scope. Warns if another middleware has made it too."""
        if body.get("cost") == 0:
            return

        count = self.client._urls, self.policy, body["key"]
        earlier_counts = environ.get("tidegate.counts", ())
        if count in earlier_counts:
            self._warn_once(COUNTED_TWICE.format(self.policy))
        environ["tidegate.counts"] = (*earlier_counts, count)

    def _warn_once(self, message: str) -> None:
        if message not in self.client._logged_warnings:
            self.client._logged_warnings.add(message)
            log.warning(message)

    def _call(self, name: str, request: R) -> Any:
        return option(request) if callable(option := getattr(self, name)) else option

    def _body(self, values: Json, peer: str, forwarded_for: str) -> Json:
        key = values.pop("key")
        if key is None or key == "":
            # Starlette's TestClient has this name in place of an address.
            peer = "127.0.0.1" if peer == "testclient" else peer
            if is_untrusted_proxy(peer, forwarded_for, self._proxies):
                self._warn_once(FORWARDED_FOR_IGNORED)

            address, is_proxy = client_address(peer, forwarded_for, self._proxies)
            key = address_key(address, self.ipv6_prefix)
            if is_proxy:
                self._last_proxy_key = key
        return build_body(self.policy, str(key) if type(key) is int else key, values)


@dataclass
class Visit:
    """A request that was allowed, until its response has ended."""

    client: Client
    decision: Decision

    def end(self) -> None:
        self.client.settle(self.decision)

    def end_later(self) -> None:
        self.client._settle_later(self.decision)

    def end_with(self, response: object) -> None:
        """A response that nobody closes, as in a test, must not keep its permit for ever."""
        weakref.finalize(response, self.end_later)


def validate_client(client: object, kind: type) -> None:
    if not isinstance(client, kind):
        raise TypeError(f"client must be a tidegate_client.{kind.__name__} here, got {type(client).__name__}")


def message_of(status: int, retry_after: float | None) -> str:
    if retry_after is None:
        return "This request is not allowed. Retrying will not help."
    reason = "Too many requests" if status == 429 else "The service is unavailable"
    return f"{reason}. {retry_advice(retry_after)}"


def build_denial(decision: Decision, accept: str = "") -> tuple[int, dict[str, str], bytes]:
    """Returns a page for the Accept header of a browser, or else a problem document."""
    assert decision.problem is not None
    if "text/html" in accept and "json" not in accept:
        kind = "text/html; charset=utf-8"
        body = PAGE.format(message_of(decision.problem["status"], decision.retry_after)).encode()
    else:
        kind = "application/problem+json"
        body = json.dumps(decision.problem, separators=(",", ":")).encode()
    own = {"Content-Type": kind, "Content-Length": str(len(body)), "Cache-Control": "no-store"}
    return decision.problem["status"], decision.headers | own, body
