"""Keeps one caller's RateLimit headers out of a response that a CDN would show to everybody."""

import re
from collections.abc import Iterable

from .._results import Decision

CACHE_FIELDS = ("cache-control", "cdn-cache-control")


def headers_to_add(decision: Decision, response_headers: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the headers of an allowed request, or none if its response is for shared caches."""
    is_shared = any(name.lower() in CACHE_FIELDS and _allows_reuse(value.lower()) for name, value in response_headers)
    return {} if is_shared else decision.headers


def _allows_reuse(directives: str) -> bool:
    """With max-age=0, a cache asks the application each time, and so gets the headers of the current caller."""
    if re.search("private|no-store|no-cache", directives):
        return False
    if re.search("max-?age=", directives):
        return re.search('max-?age="?0*[1-9]', directives) is not None
    return "public" in directives
