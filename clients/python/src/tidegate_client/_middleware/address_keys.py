"""The default key of a middleware: the IP address of the client. Warns about proxies that are set up wrongly."""

from collections.abc import Callable

from .._log import log
from .._results import Decision
from .address import address_key, find_client, is_untrusted_proxy, parse_proxies
from .origin import Origin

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


class AddressKeys:
    """Applies the options `trust_proxy` and `ipv6_prefix`."""

    def __init__(self, trust_proxy: object, ipv6_prefix: int, warn_once: Callable[[str], None]) -> None:
        self._proxies = parse_proxies(trust_proxy)
        if type(ipv6_prefix) is not int or not MIN_IPV6_PREFIX <= ipv6_prefix <= MAX_IPV6_PREFIX:
            expected = f"a whole number from {MIN_IPV6_PREFIX} to {MAX_IPV6_PREFIX}"
            raise ValueError(f"ipv6_prefix must be {expected}, got {ipv6_prefix!r}")

        self._ipv6_prefix = ipv6_prefix
        self._warn_once = warn_once
        self._last_proxy_key: str | None = None
        self._has_warned_of_denial = False

    def resolve(self, origin: Origin) -> str:
        """Return the key of a request. If it is that of a trusted proxy, remember it for warn_if_proxy_denied()."""
        # Starlette's TestClient has this name in place of an address.
        if origin.peer == "testclient":
            origin = origin._replace(peer="127.0.0.1")
        if is_untrusted_proxy(origin, self._proxies):
            self._warn_once(FORWARDED_FOR_IGNORED)

        client = find_client(origin, self._proxies)
        key = address_key(client.address, self._ipv6_prefix)
        if client.is_trusted_proxy:
            self._last_proxy_key = key
        return key

    def warn_if_proxy_denied(self, decision: Decision) -> None:
        """Warn once if the key of a denial is the address of a trusted proxy."""
        if not decision.allowed and decision.key == self._last_proxy_key and not self._has_warned_of_denial:
            self._has_warned_of_denial = True
            log.warning(PROXY_DENIED, decision.key)
