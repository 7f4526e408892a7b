"""The HTTP response to a request that was denied."""

import html
import json
from http import HTTPStatus
from typing import NamedTuple

from .._fallback.decisions import retry_advice
from .._requests import Json
from .._results import Decision

PAGE = (
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">'
    "<title>{message}</title><h1>{message}</h1></html>"
)


class Denial(NamedTuple):
    """A complete response."""

    status: int
    headers: dict[str, str]
    body: bytes


def build_denial(decision: Decision, accept: str) -> Denial:
    """Return a page if the Accept header is that of a browser, or else problem details (RFC 9457)."""
    assert decision.problem is not None
    status = decision.problem["status"]

    if "text/html" in accept and "json" not in accept:
        content_type = "text/html; charset=utf-8"
        body = PAGE.format(message=_message(decision.problem, decision.retry_after)).encode()
    else:
        content_type = "application/problem+json"
        body = json.dumps(decision.problem, separators=(",", ":")).encode()

    headers = {"Content-Type": content_type, "Content-Length": str(len(body)), "Cache-Control": "no-store"}
    return Denial(status, decision.headers | headers, body)


def _message(problem: Json, retry_after: float | None) -> str:
    if retry_after is None:
        return "This request is not allowed. Retrying will not help."
    if problem["status"] == HTTPStatus.TOO_MANY_REQUESTS:
        return html.escape(problem["detail"])
    return f"The service is unavailable. {retry_advice(retry_after)}"
