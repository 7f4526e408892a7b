"""The default key of a middleware: the IP address of the client. Warns about proxies that are set up wrongly."""

from collections.abc import Callable

from .._log import log
from .._results import Decision
from .address import ClientAddress, Doubt, address_key, find_client, forwards_for_others, parse_proxies
from .known_proxies import find_proxy_kind
from .origin import Origin
from .visitor_finder import VisitorFinder

MIN_IPV6_PREFIX = 32
MAX_IPV6_PREFIX = 128

IN_NGINX = "In nginx: proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
OWN_REQUESTS = "If it is your own server, as when a page fetches its own API, pass the visitor's X-Forwarded-For on."
PROXY_DENIED: dict[Doubt, str] = {
    "named": "The trusted proxy {key} was denied as a caller, so its clients may share one limit. Trust only proxies, "
    f"and make each send X-Forwarded-For. {IN_NGINX}",
    "silent": "The proxy {key} does not name its visitors, so they share one limit. Make it send X-Forwarded-For on "
    f"every route, and then restart this process. {IN_NGINX}",
    "direct": "The private address {key} was denied as a caller, and has named no visitor. If it is a proxy, all its "
    f"visitors share one limit until it sends X-Forwarded-For. {IN_NGINX} {OWN_REQUESTS}",
    "relayed": "The private address {key} was denied as a caller. If your proxy sees that address in place of its "
    f"visitors, they share one limit. Make each proxy send X-Forwarded-For. {IN_NGINX} In Kubernetes, give the "
    f"ingress's Service externalTrafficPolicy: Local; behind a TCP balancer, use the PROXY protocol. {OWN_REQUESTS}",
    "unknown": "{key} was denied as a caller, but has forwarded the request for another address. If it is your CDN or "
    "load balancer, its visitors share one limit until you name your proxies, as in trust_proxy={depth}. Otherwise the "
    "other address is forged and was ignored.",
}
FORWARDED_FOR_IGNORED = (
    "A request has an X-Forwarded-For header, but did not come from a trusted proxy. If this application is behind a "
    'proxy, all clients share one limit until you trust it, as in trust_proxy=1 or trust_proxy=["10.0.0.0/8"]. '
    "Otherwise the header is forged and was ignored."
)

visitors = VisitorFinder()
"""All middlewares of a process learn about its proxies together."""


class AddressKeys:
    """Applies the options `trust_proxy` and `ipv6_prefix`."""

    def __init__(self, trust_proxy: object, ipv6_prefix: int, warn_once: Callable[[str], None]) -> None:
        self._proxies = parse_proxies(trust_proxy)
        if type(ipv6_prefix) is not int or not MIN_IPV6_PREFIX <= ipv6_prefix <= MAX_IPV6_PREFIX:
            expected = f"a whole number from {MIN_IPV6_PREFIX} to {MAX_IPV6_PREFIX}"
            raise ValueError(f"ipv6_prefix must be {expected}, got {ipv6_prefix!r}")

        self._ipv6_prefix = ipv6_prefix
        self._warn_once = warn_once
        self._last_doubted: tuple[str, ClientAddress] | None = None
        self._last: tuple[str, ClientAddress, Origin] | None = None
        self._reported_doubts: set[Doubt] = set()

    def resolve(self, origin: Origin) -> str:
        """Return the key of a request. Remember it for warn_if_proxy_denied()."""
        # Starlette's TestClient has this name in place of an address.
        if origin.peer == "testclient":
            origin = origin._replace(peer="127.0.0.1")

        client = visitors.find(origin) if self._proxies is None else find_client(origin, self._proxies)
        if client.address == origin.peer and forwards_for_others(origin):
            is_trusted = find_proxy_kind(origin.peer) if self._proxies is None else client.doubt == "named"
            if not is_trusted:
                self._warn_once(FORWARDED_FOR_IGNORED)

        key = address_key(client.address, self._ipv6_prefix)
        self._last = key, client, origin
        if client.doubt is not None:
            self._last_doubted = key, client
        return key

    def warn_if_proxy_denied(self, decision: Decision) -> None:
        """Warn once for each cause if the key of a denial may be the address of a proxy."""
        if decision.allowed or self._last is None:
            return

        key, client, origin = self._last
        if self._last_doubted is not None and self._last_doubted[0] == decision.key:
            key, client = self._last_doubted
        if key != decision.key:
            return

        doubt = client.doubt or _find_private_doubt(client.address, origin)
        if doubt is not None and doubt not in self._reported_doubts:
            self._reported_doubts.add(doubt)
            log.warning(PROXY_DENIED[doubt].format(key=key, depth=client.depth))


def _find_private_doubt(address: str, origin: Origin) -> Doubt | None:
    """No visitor from the internet has a private address."""
    if find_proxy_kind(address) != "private":
        return None
    # uvicorn may have taken the peer from X-Forwarded-For.
    return "direct" if address == origin.peer and address not in origin.forwarded_for else "relayed"
